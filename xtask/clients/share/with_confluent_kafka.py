"""The confluent-kafka worker of `shared_queue.py`, which describes its arguments and its output."""

import sys
import time

from confluent_kafka import AcknowledgeType, KafkaException, Message, ShareConsumer

WORK_SECONDS = 0.1


def acknowledge_type(record: Message) -> AcknowledgeType:
    if record.value().startswith(b"reject"):
        return AcknowledgeType.REJECT
    if record.value().startswith(b"release") and record.delivery_count() == 1:
        return AcknowledgeType.RELEASE
    return AcknowledgeType.ACCEPT


def commit(consumer: ShareConsumer) -> set[int]:
    """Returns the partitions whose acknowledgements the broker has confirmed."""
    try:
        results = consumer.commit_sync(10.0)
    except KafkaException as error:
        print(error, file=sys.stderr)
        return set()
    for error in filter(None, results.values()):
        print(error, file=sys.stderr)
    return {key.partition for key, error in results.items() if error is None}


def main() -> None:
    bootstrap, group, topic = sys.argv[1:]
    settings = {"bootstrap.servers": bootstrap, "group.id": group}
    consumer = ShareConsumer(settings | {"share.acknowledgement.mode": "explicit"})
    consumer.subscribe([topic])
    while True:
        records = list(consumer.poll(1.0))
        time.sleep(WORK_SECONDS)
        for record in records:
            assert record.error() is None, record.error()
            consumer.acknowledge(record, acknowledge_type(record))
        confirmed = commit(consumer)
        for record in records:
            print(
                record.partition(),
                record.offset(),
                record.value().decode(),
                acknowledge_type(record).name.lower(),
                str(record.partition() in confirmed).lower(),
                flush=True,
            )


if __name__ == "__main__":
    main()
