"""The transaction adapter of aiokafka. `adapter.py` describes the requests."""

import asyncio
import functools
import threading

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.errors import ProducerFenced

from adapter import serve

# The loop has its own thread, so that heartbeats and fetches continue between requests.
LOOP = asyncio.new_event_loop()


def blocking(method):
    @functools.wraps(method)
    def run(*args, **kwargs):
        return asyncio.run_coroutine_threadsafe(method(*args, **kwargs), LOOP).result()

    return run


class Client:
    def __init__(self, bootstrap):
        self.bootstrap = bootstrap
        self.producer = None
        self.consumer = None
        self.group = None

    @blocking
    async def open(self, transactional_id=None, group=None, topic=None, isolation=None):
        if transactional_id:
            self.producer = AIOKafkaProducer(
                bootstrap_servers=self.bootstrap, transactional_id=transactional_id
            )
            await self.producer.start()
        if group:
            self.group = group
            self.consumer = AIOKafkaConsumer(
                topic,
                bootstrap_servers=self.bootstrap,
                group_id=group,
                isolation_level=isolation,
                auto_offset_reset="earliest",
                enable_auto_commit=False,
            )
            await self.consumer.start()

    @blocking
    async def begin(self):
        await self.producer.begin_transaction()

    @blocking
    async def send(self, topic, records):
        futures = [
            await self.producer.send(topic, value.encode(), partition=partition)
            for partition, value in records
        ]
        await asyncio.gather(*futures)

    @blocking
    async def send_offsets(self, topic, offsets):
        positions = {TopicPartition(topic, partition): offset for partition, offset in offsets}
        await self.producer.send_offsets_to_transaction(positions, self.group)

    @blocking
    async def commit(self):
        await self.producer.commit_transaction()

    @blocking
    async def abort(self):
        await self.producer.abort_transaction()

    @blocking
    async def poll(self):
        batches = (await self.consumer.getmany(timeout_ms=50)).values()
        return [(r.partition, r.offset, r.value.decode()) for batch in batches for r in batch]

    @blocking
    async def close(self):
        for client in (self.producer, self.consumer):
            if client is not None:
                await client.stop()


def is_fenced(error):
    return isinstance(error, ProducerFenced)


if __name__ == "__main__":
    threading.Thread(target=LOOP.run_forever, daemon=True).start()
    serve(Client, is_fenced)
