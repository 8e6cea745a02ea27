"""The transaction checks that every client library must pass against a three-node cluster."""

import argparse

from adapter import Adapter
from harness import Client, Observer, assert_equal, assert_fenced, passed


class Scenario:
    """All checks write to one topic, which a consumer of each isolation level follows."""

    def __init__(self, name, adapter, observer):
        self.name = name
        self.adapter = adapter
        self.observer = observer
        self.topic = observer.create_topic(f"{name}-output")
        self.written = []
        self.producer = self.open_producer("producer")
        self.committed_reader = self.open_reader("tail", "read_committed")
        self.uncommitted_reader = self.open_reader("tail", "read_uncommitted")

    def open_producer(self, role, **options):
        return Client(self.adapter, transactional_id=f"{self.name}-{role}", **options)

    def open_reader(self, role, isolation):
        group = f"{self.name}-{role}-{isolation}"
        return Client(self.adapter, group=group, topic=self.topic, isolation=isolation)

    def committed(self):
        return [record for record in self.written if record[1].startswith("commit")]

    def begin_and_send(self, producer, outcome):
        producer.call("begin")
        self.written += producer.send(self.topic, outcome)

    def verify(self):
        """Checks both consumers. A final commit proves that they have read past every abort."""
        self.written += self.producer.transact(self.topic, "commit")
        self.uncommitted_reader.expect(self.written)
        self.committed_reader.expect(self.committed())

    def transaction_is_hidden_until_it_ends(self, outcome):
        visible = self.committed()
        self.begin_and_send(self.producer, outcome)
        self.uncommitted_reader.expect(self.written)
        self.committed_reader.expect(visible)
        self.producer.call(outcome)
        self.verify()
        passed(f"{self.name}: {outcome}")

    def open_transaction_hides_later_commits(self):
        visible = self.committed()
        other = self.open_producer("other")
        self.begin_and_send(other, "abort")
        for outcome in ("abort", "commit"):
            self.written += self.producer.transact(self.topic, outcome)
        self.observer.wait_for_markers(self.producer.transactional_id)
        self.committed_reader.expect(visible)
        other.call("abort")
        other.call("close")
        self.verify()
        passed(f"{self.name}: an open transaction holds the last stable offset")

    def only_protocol_2_bumps_the_epoch(self, protocol):
        outcomes = ("commit", "abort", "abort", "commit")
        before = self.observer.describe(self.producer.transactional_id)
        # Without a pause, each transaction begins while the previous markers are in flight.
        for outcome in outcomes:
            self.written += self.producer.transact(self.topic, outcome)
        after = self.observer.describe(self.producer.transactional_id)
        bumps = len(outcomes) if protocol == 2 else 0
        assert_equal(after.producer_id, before.producer_id)
        assert_equal(after.producer_epoch, before.producer_epoch + bumps)
        self.verify()
        passed(f"{self.name}: consecutive transactions in protocol {protocol}")

    def zombie_is_fenced(self, request, attempt):
        zombie = self.open_producer(f"zombie-{request}")
        self.begin_and_send(zombie, "abort")
        successor = self.open_producer(f"zombie-{request}")
        assert_fenced(lambda: attempt(zombie))
        self.written += successor.transact(self.topic, "commit")
        self.verify()
        zombie.call("close")
        successor.call("close")
        passed(f"{self.name}: a zombie's {request} is fenced")

    def offsets_commit_with_the_output(self):
        source = self.observer.create_topic(f"{self.name}-input")
        group = f"{self.name}-processor"
        unprocessed, offsets = [], {}
        # Each round is a new instance, which resumes from the group's offsets.
        for outcome in ("commit", "abort", "commit"):
            unprocessed += self.producer.transact(source, "commit")
            processor = self.open_producer(
                "processor", group=group, topic=source, isolation="read_committed"
            )
            processor.expect(unprocessed)
            self.begin_and_send(processor, outcome)
            processor.call("send_offsets", topic=source, offsets=list(processor.positions.items()))
            assert_equal(self.observer.group_offsets(group), offsets)
            processor.call(outcome)
            if outcome == "commit":
                unprocessed, offsets = [], processor.positions
            self.observer.wait_for_markers(processor.transactional_id)
            assert_equal(self.observer.group_offsets(group), offsets)
            processor.call("close")
        self.verify()
        passed(f"{self.name}: offsets commit and abort with the output")

    def new_consumer_skips_aborted_records(self):
        reader = self.open_reader("new", "read_committed")
        reader.expect(self.committed())
        reader.call("close")
        passed(f"{self.name}: a new consumer reads only the committed records")

    def close(self):
        for client in (self.producer, self.committed_reader, self.uncommitted_reader):
            client.call("close")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bootstrap")
    parser.add_argument("name", help="the prefix of topics, groups and transactional ids")
    parser.add_argument("protocol", type=int, help="the transaction protocol of the client")
    parser.add_argument("adapter", nargs=argparse.REMAINDER, help="the adapter's command")
    arguments = parser.parse_args()

    adapter = Adapter([*arguments.adapter, arguments.bootstrap])
    scenario = Scenario(arguments.name, adapter, Observer(arguments.bootstrap))
    scenario.transaction_is_hidden_until_it_ends("commit")
    scenario.transaction_is_hidden_until_it_ends("abort")
    scenario.open_transaction_hides_later_commits()
    scenario.only_protocol_2_bumps_the_epoch(arguments.protocol)
    scenario.zombie_is_fenced("commit", lambda zombie: zombie.call("commit"))
    scenario.zombie_is_fenced("send", lambda zombie: zombie.send(scenario.topic, "abort"))
    scenario.offsets_commit_with_the_output()
    scenario.new_consumer_skips_aborted_records()
    scenario.close()
    adapter.stop()


if __name__ == "__main__":
    main()
