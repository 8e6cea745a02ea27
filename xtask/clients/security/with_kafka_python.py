"""The security check of kafka-python. `real_clients.py` describes the variables and the output."""

from itertools import islice
from os import environ
from typing import Any

from kafka import KafkaConsumer, KafkaProducer
from kafka.errors import TopicAuthorizationFailedError
from kafka.net.sasl.oauth import AbstractTokenProvider

TIMEOUT_SECONDS = 120


class Token(AbstractTokenProvider):
    def token(self) -> str:
        return environ["SECRET"]


def settings() -> dict[str, Any]:
    common = {"bootstrap_servers": environ["BOOTSTRAP"].split(","), "ssl_cafile": environ["CA"]}
    if not environ["MECHANISM"]:
        identity = {"ssl_certfile": environ["CERTIFICATE"], "ssl_keyfile": environ["KEY"]}
        return common | identity | {"security_protocol": "SSL"}
    common |= {"security_protocol": "SASL_SSL", "sasl_mechanism": environ["MECHANISM"]}
    if environ["MECHANISM"] == "OAUTHBEARER":
        return common | {"sasl_oauth_token_provider": Token()}
    login = {"sasl_plain_username": environ["USERNAME"], "sasl_plain_password": environ["SECRET"]}
    return common | login


def main() -> None:
    topic, values = environ["TOPIC"], environ["VALUES"].encode().split()
    producer = KafkaProducer(**settings(), acks="all")
    for sent in [producer.send(topic, value, key=value) for value in values]:
        sent.get(TIMEOUT_SECONDS)

    consumer = KafkaConsumer(
        topic,
        **settings(),
        group_id=environ["GROUP"],
        auto_offset_reset="earliest",
        consumer_timeout_ms=TIMEOUT_SECONDS * 1000,
    )
    for record in islice(consumer, len(values)):
        print("consumed", record.value.decode())
    consumer.commit()
    consumer.close()

    try:
        producer.send(environ["FORBIDDEN"], b"forbidden").get(TIMEOUT_SECONDS)
    except TopicAuthorizationFailedError:
        print("refused")
    producer.close()


main()
