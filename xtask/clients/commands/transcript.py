"""transcript.py BROKER CONTROLLER ottla BINARY | kafka CLASS_PATH [--record]

Runs the commands of transcript.txt on a new node, as Ottla's or as Kafka's own. Both must give the
standard output and the exit codes in that file. `--record` writes them to it instead.
"""

import difflib
import os
import re
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

TRANSCRIPT = Path(__file__).with_name("transcript.txt")
TOOLS = "org.apache.kafka.tools"
CLASSES = {
    "kafka-acls": f"{TOOLS}.AclCommand",
    "kafka-broker-api-versions": f"{TOOLS}.BrokerApiVersionsCommand",
    "kafka-cluster": f"{TOOLS}.ClusterTool",
    "kafka-configs": f"{TOOLS}.ConfigCommand",
    "kafka-console-consumer": f"{TOOLS}.consumer.ConsoleConsumer",
    "kafka-console-producer": f"{TOOLS}.ConsoleProducer",
    "kafka-consumer-groups": f"{TOOLS}.consumer.group.ConsumerGroupCommand",
    "kafka-consumer-perf-test": f"{TOOLS}.ConsumerPerformance",
    "kafka-get-offsets": f"{TOOLS}.GetOffsetShell",
    "kafka-metadata-quorum": f"{TOOLS}.MetadataQuorumCommand",
    "kafka-producer-perf-test": f"{TOOLS}.ProducerPerformance",
    "kafka-reassign-partitions": f"{TOOLS}.reassign.ReassignPartitionsCommand",
    "kafka-run-class": "",
    "kafka-storage": "kafka.tools.StorageTool",
    "kafka-topics": f"{TOOLS}.TopicCommand",
}
# As in Kafka's scripts, the log stays out of the standard output.
JAVA = "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dlog4j2.level=OFF"


def install(directory, kind, program):
    for name, main in CLASSES.items():
        for file in [directory / name, directory / f"{name}.sh"]:
            if kind == "ottla":
                file.symlink_to(program)
            else:
                file.write_text(f'#!/bin/sh\nexec {JAVA} -cp {shlex.quote(program)} {main} "$@"\n')
                file.chmod(0o755)


def output_of(command, directory, broker, controller):
    variables = {
        "PATH": f"{directory}:{os.environ['PATH']}",
        "LC_ALL": "C",
        "BROKER": broker,
        "B": f"--bootstrap-server {broker}",
        "C": f"--bootstrap-controller {controller}",
    }
    done = subprocess.run(
        ["bash", "-o", "pipefail", "-c", command],
        cwd=directory,
        env=os.environ | variables,
        input="",
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    text = done.stdout.replace(str(directory), "DIR")
    for address in [broker, controller]:
        text = re.sub(rf"\b{address.split(':')[1]}\b", "PORT#", text)
    text = re.sub(r"(TopicId: |Cluster ID: |ClusterId: +|CreateTime:)\S+", r"\1ID", text)
    text = re.sub(r"(?<=console-consumer-)[\w-]{22}", "ID".ljust(22, "#"), text)
    # Kafka stores its default of this key as a dynamic one, and Ottla leaves it unset.
    text = text.replace("Configs: min.insync.replicas=1,", "Configs: ")
    text = re.sub(r"  min.insync.replicas=1 .*DYNAMIC_DEFAULT.*\n", "", text)
    lines = [line.rstrip() for line in text.splitlines()]
    return lines + [f"[exit code {done.returncode}]"] * bool(done.returncode), done.stderr


def main(broker, controller, kind, program, record=None):
    recorded, failures = [], 0
    with tempfile.TemporaryDirectory() as directory:
        install(Path(directory), kind, program)
        for entry in re.split(r"^\$ ", TRANSCRIPT.read_text(), flags=re.M)[1:]:
            command, *expected = entry.splitlines()
            lines, errors = output_of(command, directory, broker, controller)
            recorded += [f"$ {command}", *lines]
            print("ok" if lines == expected else "FAILED", command, flush=True)
            if lines != expected:
                print(*difflib.unified_diff(expected, lines, lineterm=""), errors[-1000:], sep="\n")
                failures += 1
    if record:
        TRANSCRIPT.write_text("\n".join(recorded) + "\n")
    sys.exit(f"{failures} commands differ" if failures else 0)


main(*sys.argv[1:])
