"""Checks every command of Kafka's `kafka-transactions.sh` against a three-node cluster."""

import argparse
import subprocess

from adapter import Adapter
from harness import (
    BROKERS,
    PARTITIONS,
    Client,
    Observer,
    assert_equal,
    assert_fenced,
    eventually,
    passed,
)

TOPIC = "orders"


class Checks:
    """Each partition starts with two committed records, their marker, and an open transaction."""

    OPEN_OFFSET = 3

    def __init__(self, bootstrap, class_path, adapter):
        self.command = ["java", "-cp", class_path, "org.apache.kafka.tools.TransactionsCommand"]
        self.command += ["--bootstrap-server", bootstrap]
        self.adapter = adapter
        self.observer = Observer(bootstrap)
        self.observer.create_topic(TOPIC)
        self.reader = Client(adapter, group="reader", topic=TOPIC, isolation="read_committed")
        self.finished = Client(adapter, transactional_id="finished")
        self.committed = []
        self.commit()
        self.ongoing = self.leave_open("ongoing")

    def commit(self):
        self.committed += self.finished.transact(TOPIC, "commit")
        self.observer.wait_for_markers("finished")

    def leave_open(self, transactional_id):
        producer = Client(self.adapter, transactional_id=transactional_id)
        producer.call("begin")
        producer.send(TOPIC, "abort")
        return producer

    def run(self, arguments, *columns):
        """Runs the tool, and returns the given columns of its table, with the rows sorted."""
        command = [*self.command, *arguments.split()]
        output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
        print(f"$ kafka-transactions.sh {arguments}\n{output}", end="", flush=True)
        table = [[cell.strip() for cell in line.split("\t")] for line in output.splitlines()]
        return sorted([row[table[0].index(column)] for column in columns] for row in table[1:])

    def producer_id(self, transactional_id):
        return str(self.observer.describe(transactional_id).producer_id)

    def list(self):
        columns = ("TransactionalId", "ProducerId", "TransactionState")
        finished = ["finished", self.producer_id("finished"), "CompleteCommit"]
        ongoing = ["ongoing", self.producer_id("ongoing"), "Ongoing"]
        assert_equal(self.run("list", *columns), [finished, ongoing])
        assert_equal(self.run("list --transactional-id-pattern on.*", *columns), [ongoing])
        assert_equal(self.run("list --duration-filter 3600000", *columns), [])
        passed("list")

    def describe(self):
        columns = ("ProducerId", "ProducerEpoch", "TransactionState", "TopicPartitions")
        [[*state, partitions]] = self.run("describe --transactional-id ongoing", *columns)
        assert_equal(state, [self.producer_id("ongoing"), "0", "Ongoing"])
        assert_equal(sorted(partitions.split(",")), [f"{TOPIC}-{p}" for p in PARTITIONS])
        passed("describe")

    def describe_producers(self):
        finished = [self.producer_id("finished"), "None"]
        ongoing = [self.producer_id("ongoing"), str(self.OPEN_OFFSET)]
        for broker in BROKERS:
            arguments = f"describe-producers --topic {TOPIC} --partition 0 --broker-id {broker}"
            rows = self.run(arguments, "ProducerId", "CurrentTransactionStartOffset")
            assert_equal(rows, sorted([finished, ongoing]))
        passed("describe-producers on every replica")

    def find_hanging(self):
        arguments = f"find-hanging --topic {TOPIC} --max-transaction-timeout 0"
        return self.run(arguments, "Partition", "ProducerId", "StartOffset")

    def force_terminate(self):
        assert_equal(self.find_hanging(), [])
        passed("find-hanging ignores a transaction that its coordinator knows")
        self.commit()
        self.run("forceTerminateTransaction --transactionalId ongoing")
        self.reader.expect(self.committed)
        assert_fenced(lambda: self.ongoing.call("commit"))
        passed("forceTerminateTransaction")

    def abort_hanging(self):
        visible = [*self.committed]
        self.leave_open("hanging")
        producer_id = self.producer_id("hanging")
        self.commit()
        # Verification keeps a producer from causing a hanging transaction, so the coordinators
        # have to lose their state.
        self.observer.admin.delete_topics(["__transaction_state"])
        eventually(
            lambda: not any(self.observer.admin.list_transactions().values()), "no id is left"
        )
        hanging = self.find_hanging()
        assert_equal([row[:2] for row in hanging], [[str(p), producer_id] for p in PARTITIONS])
        self.reader.expect(visible)
        passed("find-hanging")
        for partition, _, offset in hanging:
            self.run(f"abort --topic {TOPIC} --partition {partition} --start-offset {offset}")
        self.reader.expect(self.committed)
        assert_equal(self.find_hanging(), [])
        passed("abort")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bootstrap")
    parser.add_argument("class_path", help="Kafka's jars")
    parser.add_argument("adapter", nargs=argparse.REMAINDER, help="the adapter's command")
    arguments = parser.parse_args()

    adapter = Adapter([*arguments.adapter, arguments.bootstrap])
    checks = Checks(arguments.bootstrap, arguments.class_path, adapter)
    checks.list()
    checks.describe()
    checks.describe_producers()
    checks.force_terminate()
    checks.abort_hanging()
    adapter.stop()


if __name__ == "__main__":
    main()
