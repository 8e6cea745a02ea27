"""Serializers on the registry of three nodes, while the leader of `_schemas` is killed.

OTTLA names the binary. Each argument is the JSON command of a further client, which gets the
registry's URLs, and the brokers in OTTLA_BOOTSTRAP. For each name on its input it registers a
schema of that name, reads it back through another client, and prints its id.
"""

import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from itertools import count
from threading import Event

from confluent_kafka import Producer
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.serialization import MessageField, SerializationContext
from containers.checks import WAIT_MAX_SECONDS, Client, binary
from protobuf_samples import protobuf
from samples import avro, json_schema

import ottla
from with_confluent_kafka import assert_equal, consume_command, serialize


def connect(urls):
    return SchemaRegistryClient({"url": urls, "retries.wait.ms": 50})


def round_trip(cluster, language):
    """The deserializers have their own client, so they read each schema from the registry."""
    topic, reader = (language(connect(cluster.registry)) for _ in range(2))
    records, errors = [serialize(topic, value) for value in topic.values], []
    producer = Producer(cluster.config() | {"enable.idempotence": True, "log_level": 2})
    for record, sample in zip(records, reader.values, strict=True):
        producer.produce(topic.name, **record, on_delivery=lambda error, _: errors.append(error))
        context = SerializationContext(topic.name, MessageField.VALUE, record["headers"])
        assert_equal(sample.deserializer(record["value"], context), sample.data)
    assert producer.flush(WAIT_MAX_SECONDS) == 0 and not any(errors), errors
    printed = Client(cluster.bootstrap).run(*consume_command(topic.name)).split("\n")[:-1]
    assert_equal([json.loads(it)["value"] for it in printed], [it.document for it in topic.values])


def register_here(client, name):
    return client.register_schema(name, Schema(f'{{"type":"fixed","name":"{name}","size":1}}'))


def register_with(process, name):
    print(name, file=process.stdin, flush=True)
    return int(process.stdout.readline())


def keep_registering(register, prefix, stop):
    ids = {}
    for name in (f"{prefix}_{number}" for number in count()):
        ids[name] = register(name)
        if stop.wait(0.1):
            break
    return ids


def main(stack):
    os.environ |= {"OTTLA_BINARY": binary(), "no_proxy": "127.0.0.1"}
    cluster = stack.enter_context(ottla.Cluster(nodes=3))
    os.environ["OTTLA_BOOTSTRAP"] = cluster.bootstrap
    cli, stop = Client(cluster.bootstrap), Event()
    validation = [f"--config=confluent.{it}.schema.validation=true" for it in ["key", "value"]]
    cli.run("topic", "create", "avro", "protobuf", "json-schema", "--partitions=1", *validation)
    cli.run("schema", "compatibility", "--set", "NONE")
    clients = [partial(register_here, connect(cluster.registry))]
    for command in map(json.loads, sys.argv[1:]):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        process = stack.enter_context(subprocess.Popen([*command, cluster.registry], **pipes))
        clients.append(partial(register_with, process))
    pool = stack.enter_context(ThreadPoolExecutor())
    stack.callback(stop.set)
    loads = [pool.submit(keep_registering, it, f"c{at}", stop) for at, it in enumerate(clients)]
    for language in [avro, protobuf, json_schema]:
        cluster.kill(cluster.leader("_schemas"))
        round_trip(cluster, language)
        cluster.heal()
        print(f"ok {language.__name__}", flush=True)
    stop.set()
    for ids in (load.result() for load in loads):
        for client in map(connect, cluster.registry.split(",")):
            for name, schema_id in ids.items():
                assert_equal(json.loads(client.get_schema(schema_id).schema_str)["name"], name)
        print(f"ok {len(ids)} registrations", flush=True)


if __name__ == "__main__":
    with ExitStack() as resources:
        main(resources)
