"""confluent-kafka's serializers against `ottla consume`, `ottla produce` and the console.

It starts a mock registry and one node, from the binary that OTTLA names.
"""

import json
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener
from uuid import UUID

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.serialization import MessageField, SerializationContext
from containers.checks import WAIT_MAX_SECONDS, Client, attempt, binary
from mock_registry import LOGIN, Json, MockRegistry
from protobuf_samples import VERSION_1_TEXT, protobuf
from samples import Sample, Topic, avro, json_schema
from security.stores import Stores

import ottla

KEY_DELIMITER = "|"
FIELD_CONDITION = "customer.level>2"
CONSUMER_SETTINGS = {"group.id": "unused", "enable.auto.commit": False, "fetch.wait.max.ms": 10}


def settings(registry: MockRegistry, stores: Stores, login: str, prefix: str) -> dict[str, str]:
    keys = {"url": registry.url, "basic.auth.user.info": login}
    keys |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": stores["ca.crt"]}
    return {f"{prefix}schema.registry.{key}": value for key, value in keys.items()}


class Site:
    """A node and a registry, with clients of both."""

    def __init__(self, cluster: ottla.Cluster, registry: MockRegistry, stores: Stores) -> None:
        self.cluster, self.registry, self.stores = cluster, registry, stores
        self.config = cluster.config() | {"log_level": 3}
        self.cli = self.client(LOGIN)

    def client(self, login: str) -> Client:
        file = self.stores.directory / f"{login.split(':')[1]}.properties"
        keys = settings(self.registry, self.stores, login, "")
        file.write_text("".join(f"{key}={value}\n" for key, value in keys.items()))
        return Client(self.cluster.bootstrap, file)

    def send(self, topic: str, records: list[Json]) -> None:
        self.cli.run("topic", "create", topic, "--partitions", "1")
        producer = Producer(self.config)
        for record in records:
            producer.produce(topic, **record)
        assert producer.flush(WAIT_MAX_SECONDS) == 0

    def consume(self, topic: str, *flags: str) -> list[Json]:
        output = self.cli.run(*consume_command(topic), *flags)
        return [json.loads(line) for line in output.split("\n")[:-1]]

    def browse(self, topic: str, **more: object) -> list[Json]:
        query = {"topic": topic, "from": "offset", "offset": 0, "partitions": 0, **more}
        url = f"{self.cluster.status()['nodes'][0]['admin']}/api/records?{urlencode(query)}"
        with build_opener(ProxyHandler({})).open(url, timeout=WAIT_MAX_SECONDS) as response:
            return json.load(response)["records"]


def consume_command(topic: str) -> list[str]:
    return ["consume", topic, "--from-beginning", "--exit", "--decode", "--output", "json"]


def serialize(topic: Topic, value: Sample) -> Json:
    record: Json = {"headers": []}
    for part, sample in [(MessageField.KEY, topic.key), (MessageField.VALUE, value)]:
        context = SerializationContext(topic.name, part, record["headers"])
        record[part.value] = sample.serializer(sample.data, context)
    return record


def assert_equal(found: Any, expected: Any) -> None:
    assert found == expected, f"\nfound    {found!r}\nexpected {expected!r}"


def check_reading(site: Site, topic: Topic) -> None:
    printed = site.consume(topic.name)
    assert_equal(len(printed), len(topic.values))
    for offset, (line, value) in enumerate(zip(printed, topic.values, strict=True)):
        [shown] = site.browse(topic.name, values="full", offset=offset)
        for part, sample in [("key", topic.key), ("value", value)]:
            assert line.get(f"{part}_format") == shown[part].get("format") == topic.name, line
            assert_equal(line[part], sample.document)
            assert_equal(json.loads(shown[part]["data"]), sample.document)
            schema_id = site.registry.subjects[f"{topic.name}-{part}"][sample.version - 1]
            is_in_header = part == "value" and bool(line["headers"])
            expected = str(UUID(int=schema_id) if is_in_header else schema_id)
            assert str(line[f"{part}_schema_id"]) == shown[part]["schema_id"] == expected, line
    assert any(line["headers"] for line in printed)


def check_filter_by_field(site: Site, topic: Topic) -> None:
    printed = site.consume(topic.name, "--match-field", FIELD_CONDITION)
    for found in [printed, site.browse(topic.name, field=FIELD_CONDITION)]:
        assert_equal([int(record["offset"]) for record in found], [1])


def check_writing(site: Site, topic: Topic) -> None:
    for value in topic.values:
        flags = ["--key-schema", f"--value-schema={topic.name}-value:{value.version}"]
        if value.message:
            flags += ["--key-message", topic.key.message, "--value-message", value.message]
        texts = [json.dumps(it.document, ensure_ascii=False) for it in [topic.key, value]]
        line = KEY_DELIMITER.join(texts)
        site.cli.run("produce", topic.name, "-K", KEY_DELIMITER, *flags, stdin=f"{line}\n")

    consumer = Consumer(site.config | CONSUMER_SETTINGS)
    consumer.assign([TopicPartition(topic.name, 0, len(topic.values))])
    records = consumer.consume(len(topic.values), WAIT_MAX_SECONDS)
    consumer.close()
    for record, value in zip(records, topic.values, strict=True):
        # Equal keys must have equal bytes, or they would go to different partitions.
        assert_equal(record.key(), serialize(topic, value)["key"])
        for part, sample, data in [
            ("key", topic.key, record.key()),
            ("value", value, record.value()),
        ]:
            context = SerializationContext(topic.name, MessageField(part))
            assert_equal(sample.deserializer(data, context), sample.data)


def check_misfit_is_not_produced(site: Site, topic: Topic) -> None:
    misfit = json.dumps(topic.values[1].document | {"customer": {"level": "high", "address": None}})
    done = attempt(*site.cli.command("produce", topic.name, "--value-schema"), stdin=misfit)
    assert done.returncode != 0 and "level" in done.stderr, done


def check_unknown_schema_id(site: Site) -> None:
    site.send("unknown", [{"value": b"\0\0\0\x03\xe7\xff"}])
    [line], [shown] = site.consume("unknown"), site.browse("unknown")
    assert line["value_base64"] == "AAAAA+f/" and "999" in line["value_error"], line
    assert shown["value"]["data"] == "00000003e7ff" and "999" in shown["value"]["error"], shown


def check_wrong_password(site: Site) -> None:
    client = site.client("reader:wrong-secret")
    consumed = attempt(*client.command(*consume_command("avro")))
    line = json.loads(consumed.stdout.split("\n")[0])
    assert "401" in line["value_error"] and "value_base64" in line, consumed
    produced = attempt(*client.command("produce", "avro", "--value-schema"), stdin="{}\n")
    assert produced.returncode != 0 and "401" in produced.stderr, produced
    for done in [consumed, produced]:
        assert "wrong-secret" not in done.stdout + done.stderr, done


def check_url_in_a_schema_is_not_requested(site: Site) -> None:
    url = f"{site.registry.url}/outside.json"
    schema = {"schemaType": "JSON", "schema": json.dumps({"properties": {"a": {"$ref": url}}})}
    schema_id = site.registry.register("outside-value", schema)
    site.send("outside", [{"value": b"\0" + schema_id.to_bytes(4, "big") + b'{"a":1}'}])
    assert len(site.consume("outside")) == len(site.browse("outside")) == 1
    done = attempt(*site.cli.command("produce", "outside", "--value-schema"), stdin='{"a":1}\n')
    assert done.returncode != 0 and "outside.json" in done.stderr, done
    assert any(f"/schemas/ids/{schema_id}" in path for path in site.registry.paths)
    assert not any("outside.json" in path for path in site.registry.paths)


@contextmanager
def start() -> Iterator[Site]:
    os.environ |= {"OTTLA_BINARY": binary(), "no_proxy": "127.0.0.1"}
    with tempfile.TemporaryDirectory() as directory:
        stores = Stores(Path(directory) / "stores")
        stores.create_certificate_authority()
        stores.with_openssl("registry")
        registry = MockRegistry(stores["registry.crt"], stores["registry.key"])
        with ottla.Cluster(settings=settings(registry, stores, LOGIN, "ottla.console.")) as cluster:
            yield Site(cluster, registry, stores)


def main(site: Site) -> None:
    login = {"basic.auth.user.info": LOGIN, "ssl.ca.location": site.stores["ca.crt"]}
    client = SchemaRegistryClient({"url": site.registry.url, **login})
    topics = [avro(client), protobuf(client), json_schema(client)]
    for topic in topics:
        site.send(topic.name, [serialize(topic, value) for value in topic.values])
    site.registry.texts[site.registry.subjects["protobuf-value"][0]] = VERSION_1_TEXT
    for topic in topics:
        for check in [
            check_reading,
            check_filter_by_field,
            check_writing,
            check_misfit_is_not_produced,
        ]:
            check(site, topic)
            print(f"ok {check.__name__} {topic.name}", flush=True)
    assert site.registry.served_texts
    for other in [
        check_unknown_schema_id,
        check_wrong_password,
        check_url_in_a_schema_is_not_requested,
    ]:
        other(site)
        print(f"ok {other.__name__}", flush=True)


if __name__ == "__main__":
    with start() as started:
        main(started)
