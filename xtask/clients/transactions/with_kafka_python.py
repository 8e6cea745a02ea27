"""The transaction adapter of kafka-python. `adapter.py` describes the requests."""

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.errors import InvalidProducerEpochError, ProducerFencedError

from adapter import serve


class Client:
    def __init__(self, bootstrap):
        self.bootstrap = bootstrap
        self.producer = None
        self.consumer = None

    def open(self, transactional_id=None, group=None, topic=None, isolation=None):
        if transactional_id:
            self.producer = KafkaProducer(
                bootstrap_servers=self.bootstrap, transactional_id=transactional_id
            )
            self.producer.init_transactions()
        if group:
            self.consumer = KafkaConsumer(
                topic,
                bootstrap_servers=self.bootstrap,
                group_id=group,
                isolation_level=isolation,
                auto_offset_reset="earliest",
                enable_auto_commit=False,
            )
            # A member that joins before it has the topic's metadata must rejoin, and kafka-python
            # loses the assignment of a rejoin that outlasts one poll.
            self.consumer.partitions_for_topic(topic)

    def begin(self):
        self.producer.begin_transaction()

    def send(self, topic, records):
        futures = [self.producer.send(topic, value.encode(), partition=p) for p, value in records]
        for future in futures:
            future.get()

    def send_offsets(self, topic, offsets):
        positions = {TopicPartition(topic, p): OffsetAndMetadata(offset) for p, offset in offsets}
        self.producer.send_offsets_to_transaction(positions, self.consumer.group_metadata())

    def commit(self):
        self.producer.commit_transaction()

    def abort(self):
        self.producer.abort_transaction()

    def poll(self):
        batches = self.consumer.poll(timeout_ms=50).values()
        return [(r.partition, r.offset, r.value.decode()) for batch in batches for r in batch]

    def close(self):
        for client in (self.producer, self.consumer):
            if client is not None:
                client.close()


def is_fenced(error):
    return isinstance(error, InvalidProducerEpochError | ProducerFencedError)


if __name__ == "__main__":
    serve(Client, is_fenced)
