"""Produces with librdkafka until it has pushed its metrics to a broker (KIP-714).

Usage: telemetry.py BOOTSTRAP
"""

import json
import sys
import time

from confluent_kafka import Producer

TIMEOUT_SECONDS = 60


def main(bootstrap: str) -> None:
    pushes = 0

    def count_pushes(statistics: str) -> None:
        nonlocal pushes
        brokers = json.loads(statistics)["brokers"].values()
        pushes = sum(broker["req"].get("PushTelemetry", 0) for broker in brokers)

    producer = Producer(
        {
            "bootstrap.servers": bootstrap,
            "client.id": "pushes-librdkafka",
            "statistics.interval.ms": 100,
            "stats_cb": count_pushes,
        }
    )
    deadline = time.monotonic() + TIMEOUT_SECONDS
    # The second push is sent after the response to the first.
    while pushes < 2:
        if time.monotonic() > deadline:
            sys.exit(f"librdkafka pushed its metrics {pushes} times in {TIMEOUT_SECONDS} s")
        producer.produce("orders", b"record")
        producer.poll(0.1)
    producer.flush(TIMEOUT_SECONDS)


if __name__ == "__main__":
    main(sys.argv[1])
