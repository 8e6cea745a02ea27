"""A commit that reports a failure may have succeeded, and the work before it is done either way.

The billing service charges for an order and then commits its offset. If anything fails, it tries
the order again. That charges twice when the commit's response is lost, until a charge has a key.
"""

import pytest
from confluent_kafka import Consumer, KafkaException, Producer


class Ledger:
    def __init__(self):
        self.charges = []

    def charge(self, order):
        self.charges.append(order.value())


class IdempotentLedger(Ledger):
    """The fix: remembers the position of each order with its charge."""

    def __init__(self):
        super().__init__()
        self.positions = set()

    def charge(self, order):
        if (position := (order.partition(), order.offset())) not in self.positions:
            self.positions.add(position)
            super().charge(order)


def bill_next_order(consumer, ledger):
    order = consumer.poll(60)
    for _ in range(20):
        try:
            ledger.charge(order)
            consumer.commit(order, asynchronous=False)
            return
        except KafkaException:
            continue
    raise RuntimeError("the order was not billed")


charges_twice = pytest.mark.xfail(strict=True, raises=AssertionError, reason="it charges twice")


@pytest.mark.parametrize("kind", [pytest.param(Ledger, marks=charges_twice), IdempotentLedger])
def test_order_is_charged_once(ottla, kind):
    producer = Producer(ottla.config())
    producer.produce("orders", b"42 EUR")
    producer.flush(60)
    settings = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer, ledger = Consumer(ottla.config() | settings), kind()
    consumer.subscribe(["orders"])

    # librdkafka repeats a commit a few times by itself before it reports the failure.
    ottla.requests("OffsetCommit", 6).lose()
    bill_next_order(consumer, ledger)
    consumer.close()

    assert ledger.charges == [b"42 EUR"]
