//! Producers that write to several partitions in each transaction, and then commit, abort or let it
//! time out. The instances of a slot share a transactional id, so each fences its predecessor.

use std::sync::Arc;

use anyhow::Result;
use bytes::Bytes;
use client::{ProducerRecord, producer::DeliveryFuture};
use protocol::{Offset, TopicPartition, sync::Mutex};
use tokio::time::sleep;

use super::{
    application::{Application, Instance},
    producer::{Protocols, RecordedProducer, Transaction},
    sleep_below,
};
use crate::{
    entity::{self, Rng, task_rng},
    world::World,
};

/// The number of producers.
pub(crate) const SLOTS: u32 = 3;

/// The keys of the compacted partition are below this number.
const KEYS: u32 = 40;

/// The key and the offset of each acknowledged record in the compacted partition.
pub(crate) type KeyedWrites = Vec<(Bytes, Offset)>;

/// The workload's partitions and settings. Clones share the results.
#[derive(Clone, Debug)]
pub(crate) struct AtomicWrites {
    /// The partitions that keep all records. Every transaction writes to some of them.
    pub(crate) plain: Vec<TopicPartition>,
    pub(crate) compacted: Option<TopicPartition>,
    /// A partition with a retention limit.
    pub(crate) retained: Option<TopicPartition>,
    pub(crate) protocols: Protocols,
    pub(crate) keyed_writes: Arc<Mutex<KeyedWrites>>,
}

impl AtomicWrites {
    pub(crate) fn of(plain: Vec<TopicPartition>, protocols: Protocols) -> Self {
        Self { plain, compacted: None, retained: None, protocols, keyed_writes: Arc::default() }
    }

    pub(crate) fn start(&self, world: &World) -> Application {
        self.start_slots(world, SLOTS)
    }

    pub(crate) fn start_slots(&self, world: &World, count: u32) -> Application {
        let workload = self.clone();
        Application::start(world, count, move |instance| Box::pin(workload.clone().run(instance)))
    }

    pub(crate) fn transactional_id(slot: u32) -> String {
        format!("writer-{slot}")
    }

    pub(crate) fn take_keyed_writes(&self) -> KeyedWrites {
        std::mem::take(&mut self.keyed_writes.lock())
    }

    async fn run(self, Instance { world, slot, healed, stop, .. }: Instance) -> Result<()> {
        let options = self.protocols.options(&Self::transactional_id(slot));
        let timeout = options.timeout;
        let mut producer =
            RecordedProducer::init(&world.history, world.client().await?, options).await?;
        while !stop.is_stopped() {
            let mut transaction = producer.begin()?;
            self.write(&mut transaction).await;
            if !healed.is_stopped() && task_rng().gen_bool(0.02) {
                // The coordinator aborts the transaction before, while or after it goes on.
                sleep(timeout.mul_f64(task_rng().gen_range(0.8..1.6))).await;
                self.write(&mut transaction).await;
            }
            if task_rng().gen_bool(0.7) {
                transaction.commit().await?;
            } else {
                if task_rng().gen_bool(0.8) {
                    transaction.flush().await;
                }
                transaction.abort().await?;
            }
            // The next transaction often begins while the markers of this one are on their way.
            if task_rng().gen_bool(0.5) {
                sleep_below(300).await;
            }
        }
        Ok(())
    }

    async fn write(&self, transaction: &mut Transaction<'_>) {
        for _ in 0..task_rng().gen_range(2..6) {
            transaction.send(&self.plain[task_rng().gen_range(0..self.plain.len())], None).await;
            if task_rng().gen_bool(0.3) {
                sleep_below(80).await;
            }
        }
        if let Some(to) = self.compacted.as_ref().filter(|_| task_rng().gen_bool(0.6)) {
            let key = random_key();
            let record = padded_record(to).with_key(key.clone());
            if let Some(delivery) = transaction.send_unrecorded(record).await {
                entity::spawn(self.clone().record_keyed_write(key, delivery));
            }
        }
        if let Some(to) = self.retained.as_ref().filter(|_| task_rng().gen_bool(0.6)) {
            transaction.send_unrecorded(padded_record(to)).await;
        }
    }

    async fn record_keyed_write(self, key: Bytes, delivery: DeliveryFuture) {
        if let Some(offset) = delivery.delivery().await.ok().and_then(|delivery| delivery.offset) {
            self.keyed_writes.lock().push((key, offset));
        }
    }
}

/// A record that is large enough to fill segments soon.
fn padded_record(to: &TopicPartition) -> ProducerRecord {
    let value = Bytes::from(vec![b'.'; task_rng().gen_range(1..200)]);
    ProducerRecord::new(to.topic.clone(), value).with_partition(to.partition)
}

/// Low keys are the most frequent. Keys 0 and 1 equal those of the markers (KAFKA-14055).
fn random_key() -> Bytes {
    let number = task_rng().gen_range(0..KEYS).pow(2) / KEYS;
    Bytes::copy_from_slice(&number.to_be_bytes())
}
