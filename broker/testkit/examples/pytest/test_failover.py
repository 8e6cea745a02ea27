"""Records that were acknowledged survive the loss of their partition's leader."""

import pytest
from confluent_kafka import Consumer, Producer

from ottla import ClusterError


def produce(ottla, value):
    errors = []
    producer = Producer(ottla.config() | {"enable.idempotence": True})
    producer.produce("orders", value, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(60) == 0 and errors == [None]


def consume(ottla, count):
    consumer = Consumer(ottla.config() | {"group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    values = [record.value() for record in consumer.consume(count, timeout=60)]
    consumer.close()
    return values


@pytest.mark.ottla(nodes=3)
def test_records_survive_a_killed_leader(ottla):
    produce(ottla, b"before")
    leader = ottla.leader("orders")
    ottla.kill(leader)
    produce(ottla, b"after")
    assert ottla.leader("orders") != leader
    assert consume(ottla, 2) == [b"before", b"after"]


@pytest.mark.ottla(flags=["--secure"], settings={"auto.create.topics.enable": True})
def test_producer_retries_over_tls(ottla):
    ottla.requests("Produce", 2).fail("NOT_ENOUGH_REPLICAS")
    produce(ottla, b"once")
    assert ottla.status()["request_faults"] == []
    assert consume(ottla, 1) == [b"once"]


def test_unknown_node_is_refused(ottla):
    with pytest.raises(ClusterError, match="node 2"):
        ottla.kill(2)
