//! A workload that overwrites keys in a compacted topic. Some values are written with acks=all and
//! must survive; most are written with acks=1.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, Result};
use bytes::Bytes;
use client::{Acks, Cluster, Producer, ProducerOptions, ProducerRecord};
use protocol::{PartitionIndex, TopicName, TopicPartition, records::Compression};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{Flush, StopSignal, consume::read_without_history, create, small_topic};
use crate::entity::{self, Rng, task_rng};

pub(crate) const NAME: &str = "prices";

/// Enough keys that a lost value is rarely overwritten before the final check.
const KEYS: u32 = 500;

/// The value that stands for a tombstone. The others count from 1.
pub(crate) const DELETED: u64 = 0;

/// The delivery timeout. A value that times out is in doubt, and the workload moves on.
const DELIVERY_TIMEOUT: Duration = Duration::from_millis(500);

/// The time limit for finishing once faults have ended.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(20);

/// The writes to one key. All values are unique.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Latest {
    /// The last value acknowledged with acks=all, if any.
    pub(crate) acknowledged: Option<u64>,
    /// Values that may or may not be in the log, even after a later acknowledged value.
    pub(crate) in_doubt: BTreeSet<u64>,
}

/// The writes by key.
pub(crate) type Values = BTreeMap<u32, Latest>;

/// The running workload.
#[derive(Debug)]
pub(crate) struct CompactedTopicWriter(JoinHandle<Values>);

impl CompactedTopicWriter {
    /// Creates the topic, and writes to it until `stop` is signalled. `flush` must be the policy
    /// under which acknowledged records survive the injected faults.
    ///
    /// # Errors
    /// The topic could not be created.
    pub(crate) async fn start(cluster: &Cluster, flush: Flush, stop: &StopSignal) -> Result<Self> {
        let topic = small_topic(NAME, 1, flush)
            .config("cleanup.policy", "compact")
            .config("internal.segment.bytes", "2000")
            .config("min.cleanable.dirty.ratio", "0.01")
            .config("delete.retention.ms", ["500", "86400000"][task_rng().gen_range(0..2)]);
        create(cluster, topic).await?;
        Ok(Self(entity::spawn_as("compacted writer", write(cluster.clone(), stop.clone()))))
    }

    /// Waits for the workload to end after the stop signal. Returns the writes, and each key's
    /// values in log order.
    ///
    /// # Errors
    /// The workload does not end in time, or the topic cannot be read.
    pub(crate) async fn finish(
        self,
        cluster: &Cluster,
    ) -> Result<(Values, BTreeMap<u32, Vec<u64>>)> {
        let ended = timeout(SETTLE_TIME_MAX, self.0);
        let values = ended
            .await
            .context("timed out waiting for the compacted topic's writer")?
            .context("cancelled")?;
        let at = TopicPartition { topic: TopicName::from(NAME), partition: PartitionIndex(0) };
        let mut present = BTreeMap::<u32, Vec<u64>>::new();
        for record in read_without_history(cluster, &at).await? {
            let number = |bytes: Option<Bytes>| {
                std::str::from_utf8(&bytes.unwrap_or_default()).ok()?.parse::<u64>().ok()
            };
            let (key, value) =
                (number(record.key), record.value.map_or(Some(DELETED), |it| number(Some(it))));
            let key = key.and_then(|key| u32::try_from(key).ok()).context("malformed key")?;
            present.entry(key).or_default().push(value.context("malformed value")?);
        }
        Ok((values, present))
    }
}

async fn write(cluster: Cluster, stop: StopSignal) -> Values {
    let producer = |acks| {
        let options = ProducerOptions {
            acks,
            idempotence: acks == Acks::All,
            delivery_timeout: DELIVERY_TIMEOUT,
            block_max: DELIVERY_TIMEOUT,
            ack_timeout: DELIVERY_TIMEOUT,
            compression: [Compression::None, Compression::Snappy][task_rng().gen_range(0..2)],
            ..ProducerOptions::default()
        };
        Producer::new(cluster.clone(), options)
    };
    let (acks_all, acks_1) = (producer(Acks::All), producer(Acks::Leader));
    let mut values = Values::new();
    let (mut count, mut number) = (0, DELETED);
    // The final read ends at the last record, which must not expire.
    while !stop.is_stopped() || number == DELETED {
        count += 1;
        number = if task_rng().gen_bool(0.1) { DELETED } else { count };
        let key = task_rng().gen_range(0..KEYS);
        let latest = values.entry(key).or_default();
        let record = ProducerRecord::new(NAME, Bytes::from(number.to_string()));
        let mut record = record.with_key(key.to_string());
        record.value.take_if(|_| number == DELETED);
        if task_rng().gen_bool(0.2) && acks_all.send(record.clone()).await.is_ok() {
            latest.acknowledged = Some(number);
        } else {
            // After a failed acks=all send this is a second copy, and either may arrive late.
            latest.in_doubt.insert(number);
            let _result = acks_1.send(record).await;
        }
        sleep(Duration::from_millis(task_rng().gen_range(1..40))).await;
    }
    values
}
