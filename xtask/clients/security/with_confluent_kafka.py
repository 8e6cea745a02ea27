"""The security check of confluent-kafka. `real_clients.py` describes the variables and output."""

import time
from os import environ
from typing import Any

from confluent_kafka import Consumer, KafkaError, Producer

TIMEOUT_SECONDS = 120


def settings() -> dict[str, Any]:
    common = {"bootstrap.servers": environ["BOOTSTRAP"], "ssl.ca.location": environ["CA"]}
    if not environ["MECHANISM"]:
        return common | {
            "security.protocol": "SSL",
            "ssl.certificate.location": environ["CERTIFICATE"],
            "ssl.key.location": environ["KEY"],
        }
    common |= {"security.protocol": "SASL_SSL", "sasl.mechanism": environ["MECHANISM"]}
    if environ["MECHANISM"] == "OAUTHBEARER":
        return common | {"oauth_cb": lambda _: (environ["SECRET"], time.time() + 3600)}
    return common | {"sasl.username": environ["USERNAME"], "sasl.password": environ["SECRET"]}


def produce(topic: str, values: list[str]) -> list[int]:
    """Returns the error codes of the records that failed."""
    producer, errors = Producer(settings() | {"enable.idempotence": True}), []
    for value in values:
        producer.produce(topic, value, value, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(TIMEOUT_SECONDS) == 0
    return [error.code() for error in errors if error]


def main() -> None:
    topic, values = environ["TOPIC"], environ["VALUES"].split()
    assert produce(topic, values) == []

    group = {"group.id": environ["GROUP"], "auto.offset.reset": "earliest"}
    consumer = Consumer(settings() | group)
    consumer.subscribe([topic])
    for record in consumer.consume(len(values), TIMEOUT_SECONDS):
        assert not record.error(), record.error()
        print("consumed", record.value().decode())
    # Closing commits the offsets.
    consumer.close()

    if produce(environ["FORBIDDEN"], ["forbidden"]) == [KafkaError.TOPIC_AUTHORIZATION_FAILED]:
        print("refused")


main()
