"""Checks `kafka-streams-groups.sh` and `kafka-groups.sh` on the group of `StreamsCounter`."""

import argparse
import subprocess

from confluent_kafka import Producer
from kafka_tools import Tool

from harness import PARTITIONS, Observer, assert_equal, eventually, passed

# The application's id, and the topics on its command line.
GROUP = "counter"
INPUT = "input"
OUTPUT = "output"
RECORDS_PER_PARTITION = 4

DESCRIBE = f"--describe --group {GROUP}"
RESET = f"--reset-offsets --group {GROUP} --input-topic {INPUT}"
DELETE = f"--delete --group {GROUP} --delete-all-internal-topics"


def for_each_partition(cell: int) -> list[list[str]]:
    return [[INPUT, str(partition), str(cell)] for partition in PARTITIONS]


class Checks:
    def __init__(self, bootstrap: str, class_path: str) -> None:
        self.tool = Tool("streams-groups", bootstrap, class_path)
        self.groups = Tool("groups", bootstrap, class_path)
        self.observer = Observer(bootstrap)
        for topic in (INPUT, OUTPUT):
            self.observer.create_topic(topic)
        producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
        for number in range(RECORDS_PER_PARTITION * len(PARTITIONS)):
            producer.produce(INPUT, str(number), str(number), number % len(PARTITIONS))
        producer.flush()

    def internal_topics(self) -> list[str]:
        return [it for it in self.observer.admin.list_topics() if it.startswith(f"{GROUP}-")]

    def input_column(self, column: str) -> list[list[str]]:
        rows = self.tool.table(f"{DESCRIBE} --offsets --verbose", "TOPIC", "PARTITION", column)
        return [row for row in rows if row[0] == INPUT]

    def await_state(self, state: str) -> None:
        self.tool.await_table("--list --state", ["GROUP", "STATE"], [[GROUP, state]])

    def while_running(self) -> None:
        self.await_state("Stable")
        assert_equal(self.tool.run("--list").split(), [GROUP])
        passed("list")
        listed = self.groups.table("--list --streams", "GROUP", "TYPE", "PROTOCOL")
        assert_equal(listed, [[GROUP, "Streams", "streams"]])
        passed("kafka-groups.sh")

        assert_equal(self.tool.table(f"{DESCRIBE} --state", "STATE", "#MEMBERS"), [["Stable", "1"]])
        tasks = ",".join(map(str, PARTITIONS))
        self.tool.says(f"{DESCRIBE} --members", f"ACTIVE: 0:[{tasks}]; 1:[{tasks}]")
        caught_up = for_each_partition(0)
        eventually(lambda: self.input_column("OFFSET-LAG") == caught_up, "the input has no lag")
        passed("describe --state, --members and --offsets")

        self.tool.says(f"{RESET} --to-earliest --execute", "inactive")
        self.tool.says(DELETE, "not EMPTY")
        assert_equal(len(self.internal_topics()), 2)
        passed("a group with a member can be neither reset nor deleted")

    def reset(self) -> None:
        columns = ("TOPIC", "PARTITION", "NEW-OFFSET")
        planned = self.tool.table(f"{RESET} --to-offset 1 --dry-run", *columns)
        assert_equal(planned, for_each_partition(1))
        assert_equal(self.tool.table(f"{RESET} --to-offset 1 --execute", *columns), planned)
        assert_equal(self.committed_input(), [1] * len(PARTITIONS))
        passed("reset-offsets")

    def committed_input(self) -> list[int]:
        offsets = self.observer.admin.list_group_offsets(GROUP)[GROUP]
        return [committed.offset for key, committed in offsets.items() if key.topic == INPUT]

    def delete(self) -> None:
        self.tool.run(f"--delete-offsets --group {GROUP} --input-topic {INPUT}")
        assert_equal(self.committed_input(), [])
        passed("delete-offsets")
        self.tool.says(DELETE, "was successful")
        assert_equal(self.tool.run("--list").split(), [])
        eventually(lambda: not self.internal_topics(), "the internal topics are deleted")
        passed("delete, with the internal topics")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bootstrap")
    parser.add_argument("class_path", help="Kafka's jars")
    parser.add_argument("application", nargs=argparse.REMAINDER, help="the application's command")
    arguments = parser.parse_args()

    checks = Checks(arguments.bootstrap, arguments.class_path)
    with subprocess.Popen(arguments.application) as application:
        try:
            checks.while_running()
        finally:
            application.kill()
    checks.await_state("Empty")
    checks.reset()
    checks.delete()


if __name__ == "__main__":
    main()
