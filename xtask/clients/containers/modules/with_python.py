"""with_python.py kraft|zookeeper SCRIPT: runs a script with the stock module's address."""

import subprocess
import sys

from testcontainers.kafka import KafkaContainer

mode, script = sys.argv[1:]
container = KafkaContainer("ottla:8.0.0")
with container.with_kraft() if mode == "kraft" else container as kafka:
    subprocess.run(["sh", "-c", script, kafka.get_bootstrap_server()], check=True)
