"""Checks `kafka-share-groups.sh`, `kafka-groups.sh` and `kafka-console-share-consumer.sh`."""

import argparse
import subprocess

from confluent_kafka import Producer
from kafka_tools import Tool

from harness import PARTITIONS, Observer, assert_equal, passed

GROUP = "workers"
TOPIC = "jobs"
RECORDS_PER_PARTITION = 4
VALUES = [f"{p}-{offset}" for p in PARTITIONS for offset in range(RECORDS_PER_PARTITION)]

DESCRIBE = f"--describe --group {GROUP}"
RESET = f"--reset-offsets --group {GROUP} --topic {TOPIC}"
DELETE_OFFSETS = f"--delete-offsets --group {GROUP} --topic {TOPIC}"
DELETE = f"--delete --group {GROUP}"
CONSUME = f"--group {GROUP} --topic {TOPIC}"


def for_each_partition(*cells: int) -> list[list[str]]:
    return [[str(cell) for cell in (partition, *cells)] for partition in PARTITIONS]


class Checks:
    def __init__(self, bootstrap: str, class_path: str) -> None:
        self.tool = Tool("share-groups", bootstrap, class_path)
        self.groups = Tool("groups", bootstrap, class_path)
        self.console = Tool("console-share-consumer", bootstrap, class_path)
        Observer(bootstrap).create_topic(TOPIC)
        configs = Tool("configs", bootstrap, class_path)
        configs.run(f"--group {GROUP} --alter --add-config share.auto.offset.reset=earliest")
        producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
        for value in VALUES:
            producer.produce(TOPIC, value, partition=int(value.split("-")[0]))
        producer.flush()

    def await_state(self, state: str, members: int) -> None:
        self.tool.await_table(f"{DESCRIBE} --state", ["STATE", "#MEMBERS"], [[state, str(members)]])

    def await_lag(self, lag: int) -> None:
        self.tool.await_table(
            f"{DESCRIBE} --offsets", ["PARTITION", "LAG"], for_each_partition(lag)
        )

    def consume(self) -> None:
        output = self.console.run(f"{CONSUME} --max-messages {len(VALUES)}")
        assert_equal(sorted(output.split()), VALUES)
        self.await_lag(0)
        self.await_state("Empty", 0)

    def with_member(self) -> None:
        command = [*self.console.command, *CONSUME.split(), "--command-property", "client.id=idle"]
        with subprocess.Popen(command) as member:
            try:
                self.describe_and_list()
                self.tool.says(f"{RESET} --to-earliest --execute", "is not empty")
                self.tool.says(DELETE_OFFSETS, "not empty")
                self.tool.says(DELETE, "not EMPTY")
                self.await_lag(0)
                passed("a group with a member can be neither reset nor deleted")
            finally:
                member.terminate()
        self.await_state("Empty", 0)

    def describe_and_list(self) -> None:
        self.await_state("Stable", 1)
        assignment = f"{TOPIC}:{','.join(map(str, PARTITIONS))}"
        columns = ["CLIENT-ID", "ASSIGNMENT"]
        self.tool.await_table(f"{DESCRIBE} --members --verbose", columns, [["idle", assignment]])
        passed("describe --state and --members")
        assert_equal(self.tool.run("--list").split(), [GROUP])
        assert_equal(
            self.tool.table("--list --state stable", "GROUP", "STATE"), [[GROUP, "Stable"]]
        )
        assert_equal(self.tool.table("--list --state empty", "GROUP"), [])
        passed("list")
        listed = self.groups.table("--list --share", "GROUP", "TYPE", "PROTOCOL")
        assert_equal(listed, [[GROUP, "Share", "share"]])
        assert_equal(self.groups.table("--list --consumer", "GROUP"), [])
        passed("kafka-groups.sh")

    def reset(self) -> None:
        columns = ("PARTITION", "NEW-OFFSET")
        planned = self.tool.table(f"{RESET} --to-earliest --dry-run", *columns)
        assert_equal(planned, for_each_partition(0))
        self.await_lag(0)
        assert_equal(self.tool.table(f"{RESET} --to-earliest --execute", *columns), planned)
        offsets = self.tool.table(f"{DESCRIBE} --offsets", "PARTITION", "START-OFFSET", "LAG")
        assert_equal(offsets, for_each_partition(0, RECORDS_PER_PARTITION))
        self.consume()
        passed("reset-offsets, and describe --offsets")

    def delete(self) -> None:
        assert_equal(self.tool.table(DELETE_OFFSETS, "TOPIC", "STATUS"), [[TOPIC, "Successful"]])
        assert_equal(self.tool.table(f"{DESCRIBE} --offsets", "PARTITION"), [])
        self.consume()
        passed("delete-offsets")
        self.tool.says(DELETE, "was successful")
        assert_equal(self.tool.run("--list").split(), [])
        passed("delete")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bootstrap")
    parser.add_argument("class_path", help="Kafka's jars")
    arguments = parser.parse_args()

    checks = Checks(arguments.bootstrap, arguments.class_path)
    checks.consume()
    passed("kafka-console-share-consumer.sh")
    checks.with_member()
    checks.reset()
    checks.delete()


if __name__ == "__main__":
    main()
