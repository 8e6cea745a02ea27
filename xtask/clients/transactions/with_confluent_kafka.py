"""The transaction adapter of confluent-kafka. `adapter.py` describes the requests."""

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

from adapter import serve

FENCED = (KafkaError._FENCED, KafkaError.INVALID_PRODUCER_EPOCH, KafkaError.PRODUCER_FENCED)


class Client:
    def __init__(self, bootstrap):
        self.config = {"bootstrap.servers": bootstrap}
        self.producer = None
        self.consumer = None

    def open(self, transactional_id=None, group=None, topic=None, isolation=None):
        if transactional_id:
            self.producer = Producer({**self.config, "transactional.id": transactional_id})
            self.producer.init_transactions()
        if group:
            config = {
                "group.id": group,
                "isolation.level": isolation,
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
            }
            self.consumer = Consumer({**self.config, **config})
            self.consumer.subscribe([topic])

    def begin(self):
        self.producer.begin_transaction()

    def send(self, topic, records):
        # Otherwise librdkafka looks up a new topic only on its next one-second tick.
        self.producer.list_topics(topic)
        errors = []
        for partition, value in records:
            self.producer.produce(
                topic, value, partition=partition, on_delivery=lambda error, _: errors.append(error)
            )
        self.producer.flush()
        for error in filter(None, errors):
            raise KafkaException(error)

    def send_offsets(self, topic, offsets):
        positions = [TopicPartition(topic, partition, offset) for partition, offset in offsets]
        group = self.consumer.consumer_group_metadata()
        self.producer.send_offsets_to_transaction(positions, group)

    def commit(self):
        self.producer.commit_transaction()

    def abort(self):
        self.producer.abort_transaction()

    def poll(self):
        messages = self.consumer.consume(num_messages=1000, timeout=0.05)
        for message in messages:
            if message.error():
                raise KafkaException(message.error())
        return [(one.partition(), one.offset(), one.value().decode()) for one in messages]

    def close(self):
        self.producer = None
        if self.consumer is not None:
            self.consumer.close()


def is_fenced(error):
    return isinstance(error, KafkaException) and error.args[0].code() in FENCED


if __name__ == "__main__":
    serve(Client, is_fenced)
