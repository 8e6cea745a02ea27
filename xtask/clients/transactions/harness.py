"""Producers and consumers of the client under test, and an admin client that observes them."""

import itertools
import time

from kafka import KafkaAdminClient, TopicPartition
from kafka.errors import KafkaError

from adapter import FencedError

BROKERS = (1, 2, 3)
# One for each broker, so that a transaction has participants besides its coordinator.
PARTITIONS = range(len(BROKERS))
WAIT_SECONDS_MAX = 60

_serial_numbers = itertools.count()


def eventually(condition, description):
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {description}"
        time.sleep(0.01)


def passed(check):
    """Prints a line that `cargo xtask test` counts."""
    print(f"ok {check}", flush=True)


def assert_equal(actual, expected):
    assert actual == expected, f"expected {expected}, got {actual}"


def assert_fenced(action):
    try:
        action()
    except FencedError:
        return
    raise AssertionError("the producer was not fenced")


class Observer:
    """Uses kafka-python for every client, because most have no admin calls for transactions."""

    def __init__(self, bootstrap):
        self.admin = KafkaAdminClient(bootstrap_servers=bootstrap)

    def create_topic(self, topic):
        """Creates a topic, and waits until every broker hosts all of its partitions."""
        layout = {"num_partitions": len(PARTITIONS), "replication_factor": len(BROKERS)}
        self.admin.create_topics({topic: layout})
        eventually(lambda: self._is_hosted(topic), f"every broker hosts {topic}")
        return topic

    def _is_hosted(self, topic):
        partitions = [TopicPartition(topic, partition) for partition in PARTITIONS]
        try:
            for broker in BROKERS:
                self.admin.describe_producers(partitions, broker_id=broker)
        except KafkaError:
            return False
        return True

    def describe(self, transactional_id):
        return self.admin.describe_transactions([transactional_id])[transactional_id]

    def wait_for_markers(self, transactional_id):
        """Waits until the last transaction is complete. EndTxn responds before that."""
        eventually(
            lambda: self.describe(transactional_id).state.value.startswith("Complete"),
            f"the transaction of {transactional_id} is complete",
        )

    def group_offsets(self, group):
        offsets = self.admin.list_group_offsets(group)[group]
        return {key.partition: committed.offset for key, committed in offsets.items()}


class Client:
    """A producer, a consumer or both. The options are those of the adapter's `open`."""

    def __init__(self, adapter, **options):
        self.adapter = adapter
        self.name = f"client-{next(_serial_numbers)}"
        self.transactional_id = options.get("transactional_id")
        # Every record that the consumer has returned, as `(partition, value)`.
        self.received = []
        # The offset after the last of them, by partition.
        self.positions = {}
        self.call("open", **options)

    def call(self, op, **arguments):
        return self.adapter.call(op, self.name, **arguments)

    def send(self, topic, outcome):
        """Sends two records to each partition. Their values start with the intended outcome."""
        records = [(p, f"{outcome}-{next(_serial_numbers)}") for p in [*PARTITIONS, *PARTITIONS]]
        self.call("send", topic=topic, records=records)
        return records

    def transact(self, topic, outcome):
        """Runs a whole transaction that ends in `commit` or `abort`, and returns its records."""
        self.call("begin")
        records = self.send(topic, outcome)
        self.call(outcome)
        return records

    def expect(self, records):
        """Asserts that the consumer has returned exactly `records`, in order in each partition."""

        def has_enough():
            for partition, offset, value in self.call("poll"):
                self.received.append((partition, value))
                self.positions[partition] = offset + 1
            return len(self.received) >= len(records)

        eventually(has_enough, f"the consumer has returned {len(records)} records")
        assert_equal(_by_partition(self.received), _by_partition(records))


def _by_partition(records):
    return sorted(records, key=lambda record: record[0])
