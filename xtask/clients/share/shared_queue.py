"""Workers of several client libraries share one queue while each node is killed in turn.

A worker is a program whose last arguments are the bootstrap address, the group and the topic. A
record's value starts with its treatment: `accept`, `reject`, or `release` for a record that is
released at its first delivery and accepted at a later one. The worker holds the records of a poll
for 100 ms, so that a kill finds some of them locked. After each commit, it prints
`PARTITION OFFSET VALUE ACKNOWLEDGEMENT IS_CONFIRMED` for every record. It runs until it is killed.
"""

import argparse
import json
import subprocess
import threading
from collections import Counter, defaultdict
from typing import NamedTuple

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from kafka_tools import Tool
from nodes import Nodes

from harness import BROKERS, PARTITIONS, assert_equal, eventually, passed

GROUP = "workers"
TOPIC = "jobs"
DEAD_LETTERS = "dlq.jobs"
GROUP_SETTINGS = [
    # A record loses at most one attempt to its release, and a few to each kill.
    "share.delivery.count.limit=10",
    f"errors.deadletterqueue.topic.name={DEAD_LETTERS}",
    "errors.deadletterqueue.copy.record.enable=true",
]
TREATMENTS = ["accept"] * 8 + ["release", "reject"]
PRODUCE_INTERVAL_SECONDS = 0.005

# How many new records each worker must accept before and after every kill.
RECORDS_PER_PHASE = 50


class Position(NamedTuple):
    partition: int
    offset: int


class Delivery(NamedTuple):
    position: Position
    value: str
    acknowledgement: str
    is_confirmed: bool


class Input:
    """Produces records at a steady rate."""

    def __init__(self, bootstrap: str) -> None:
        self.producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
        self.sent = 0
        self.records: dict[Position, str] = {}
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self._produce, daemon=True)
        self.thread.start()

    def _produce(self) -> None:
        while not self.stopped.wait(PRODUCE_INTERVAL_SECONDS):
            value = f"{TREATMENTS[self.sent % len(TREATMENTS)]}-{self.sent}"
            partition = self.sent % len(PARTITIONS)
            self.producer.produce(TOPIC, value, partition=partition, on_delivery=self._written)
            self.sent += 1
            self.producer.poll(0)

    def _written(self, error: KafkaError | None, record: Message) -> None:
        assert error is None, error
        self.records[Position(record.partition(), record.offset())] = record.value().decode()

    def finish(self) -> dict[Position, str]:
        self.stopped.set()
        self.thread.join()
        self.producer.flush()
        assert_equal(len(self.records), self.sent)
        return self.records


class Worker:
    def __init__(self, name: str, command: list[str]) -> None:
        self.name = name
        self.deliveries: list[Delivery] = []
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self.thread = threading.Thread(target=self._read, daemon=True)
        self.thread.start()

    def _read(self) -> None:
        for line in self.process.stdout:
            partition, offset, value, acknowledgement, is_confirmed = line.lower().split()
            position = Position(int(partition), int(offset))
            self.deliveries.append(
                Delivery(position, value, acknowledgement, json.loads(is_confirmed))
            )

    def accepted_from(self, number: int) -> int:
        """The count of its confirmed accepts among the records from this number on."""
        assert self.process.poll() is None, f"{self.name} exited with {self.process.returncode}"
        accepts = (it for it in self.deliveries if it.acknowledgement == "accept")
        return sum(it.is_confirmed and int(it.value.split("-")[1]) >= number for it in accepts)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()
        self.thread.join()


def create_topics(bootstrap: str) -> None:
    layout = (len(PARTITIONS), len(BROKERS))
    consent = {"errors.deadletterqueue.group.enable": "true"}
    admin = AdminClient({"bootstrap.servers": bootstrap})
    topics = [NewTopic(TOPIC, *layout), NewTopic(DEAD_LETTERS, *layout, config=consent)]
    for result in admin.create_topics(topics).values():
        result.result()


def await_progress(source: Input, workers: list[Worker], phase: str) -> None:
    first = source.sent
    for worker in workers:
        eventually(
            lambda worker=worker: worker.accepted_from(first) >= RECORDS_PER_PHASE,
            f"{worker.name} accepts new records {phase}",
        )
    passed(f"every worker accepts new records {phase}")


def read_dead_letters(bootstrap: str) -> set[tuple[Position, str]]:
    settings = {"bootstrap.servers": bootstrap, "group.id": "unused", "enable.partition.eof": True}
    consumer = Consumer(settings | {"enable.auto.commit": False})
    consumer.assign([TopicPartition(DEAD_LETTERS, partition, 0) for partition in PARTITIONS])
    letters, ended = set(), set()
    while len(ended) < len(PARTITIONS):
        letter = consumer.poll()
        if letter.error():
            assert_equal(letter.error().code(), KafkaError._PARTITION_EOF)
            ended.add(letter.partition())
            continue
        headers = dict(letter.headers())
        source = (int(headers[f"__dlq.errors.{field}"]) for field in Position._fields)
        letters.add((Position(*source), letter.value().decode()))
    consumer.close()
    return letters


def endings(workers: list[Worker]) -> dict[Position, list[Delivery]]:
    """The accepts and rejects of each record. An unconfirmed one may have taken effect too."""
    found = defaultdict(list)
    for worker in workers:
        for delivery in worker.deliveries:
            if delivery.acknowledgement != "release":
                found[delivery.position].append(delivery)
    return found


def check_endings(records: dict[Position, str], found: dict[Position, list[Delivery]]) -> None:
    for position, deliveries in found.items():
        assert_equal({it.value for it in deliveries}, {records[position]})
        confirmed = [it for it in deliveries if it.is_confirmed]
        assert len(confirmed) <= 1, f"delivered again after a confirmed {confirmed[0]}"
    repeated = sum(len(deliveries) > 1 for deliveries in found.values())
    passed(f"{len(found)} records were finished; {repeated} came again after a failed commit")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bootstrap", required=True)
    parser.add_argument("class_path", help="Kafka's jars")
    parser.add_argument("workers", type=json.loads, help="a JSON object of names and commands")
    arguments = parser.parse_args()
    bootstrap, nodes = arguments.bootstrap, Nodes.given()

    create_topics(bootstrap)
    configs = Tool("configs", bootstrap, arguments.class_path)
    configs.run(f"--group {GROUP} --alter --add-config {','.join(GROUP_SETTINGS)}")
    source, workers = Input(bootstrap), []
    try:
        for name, command in arguments.workers.items():
            workers.append(Worker(name, [*command, bootstrap, GROUP, TOPIC]))
        await_progress(source, workers, "at the start")
        for node in nodes.ids():
            nodes.kill(node)
            await_progress(source, workers, f"without node {node}")
            nodes.until_back()
            await_progress(source, workers, f"after the restart of node {node}")
        records = source.finish()
        ends = Counter(position.partition for position in records)
        Tool("share-groups", bootstrap, arguments.class_path).await_table(
            f"--describe --group {GROUP} --offsets",
            ["PARTITION", "START-OFFSET", "LAG"],
            [[str(partition), str(ends[partition]), "0"] for partition in PARTITIONS],
        )
        passed("the start offsets have reached the ends of the logs")
        # A worker prints a record only after the response to its acknowledgement.
        eventually(lambda: endings(workers).keys() >= records.keys(), "no record is missing")
    finally:
        for worker in workers:
            worker.stop()

    check_endings(records, endings(workers))
    rejected = {record for record in records.items() if record[1].startswith("reject")}
    assert_equal(read_dead_letters(bootstrap) ^ rejected, set())
    passed(f"the dead letters are the {len(rejected)} rejected records")


if __name__ == "__main__":
    main()
