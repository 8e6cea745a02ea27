//! A workload that prefers availability to durability: acks=1 writes to a topic that allows unclean
//! elections, with two or three replicas and a random `min.insync.replicas`. Records may be lost.
//! The observer checks that the replicas agree on the rest.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use client::{Acks, Cluster, Producer, ProducerOptions, ProducerRecord};
use protocol::PartitionIndex;
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{Flush, StopSignal, create, small_topic};
use crate::entity::{self, Rng, task_rng};

pub(crate) const NAME: &str = "roulette";

/// The delivery timeout, which is short because failed sends are acceptable.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The time limit for finishing once faults have ended.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(20);

/// The running workload.
#[derive(Debug)]
pub(crate) struct UncleanTopicWriter(JoinHandle<()>);

impl UncleanTopicWriter {
    /// Creates the topic, and writes to it until `stop` is signalled.
    ///
    /// # Errors
    /// The topic could not be created.
    pub(crate) async fn start(cluster: &Cluster, stop: &StopSignal) -> Result<Self> {
        Self::start_named(NAME, cluster, stop).await
    }

    pub(crate) async fn start_named(
        name: &'static str,
        cluster: &Cluster,
        stop: &StopSignal,
    ) -> Result<Self> {
        let partitions = task_rng().gen_range(1..4);
        let replicas: i16 = if task_rng().gen_bool(0.7) { 2 } else { 3 };
        let min_isr = task_rng().gen_range(1..=replicas).to_string();
        let topic = small_topic(name, partitions, Flush::Sometime)
            .replication_factor(replicas)
            .config("unclean.leader.election.enable", "true")
            .config("min.insync.replicas", min_isr)
            // Nothing reads old records, so retention may delete them.
            .config("retention.bytes", "12000");
        create(cluster, topic).await?;
        Ok(Self(entity::spawn_as(
            "unclean writer",
            write(cluster.clone(), name, partitions, stop.clone()),
        )))
    }

    /// Waits for the workload to end after the stop signal.
    ///
    /// # Errors
    /// The workload does not end in time.
    pub(crate) async fn finish(self) -> Result<()> {
        let ended = timeout(SETTLE_TIME_MAX, self.0);
        ended
            .await
            .context("timed out waiting for the unclean topic's writer")?
            .context("cancelled")
    }
}

async fn write(cluster: Cluster, name: &'static str, partitions: i32, stop: StopSignal) {
    let options = ProducerOptions {
        acks: Acks::Leader,
        idempotence: false,
        delivery_timeout: DELIVERY_TIMEOUT,
        block_max: DELIVERY_TIMEOUT,
        ack_timeout: Duration::from_secs(1),
        ..ProducerOptions::default()
    };
    let producer = Producer::new(cluster, options);
    let mut number = 0_u64;
    while !stop.is_stopped() {
        let partition = PartitionIndex(task_rng().gen_range(0..partitions));
        let value = Bytes::from(number.to_string());
        // No check depends on the result.
        let _sent =
            producer.queue(ProducerRecord::new(name, value).with_partition(partition)).await;
        number += 1;
        sleep(Duration::from_millis(task_rng().gen_range(1..60))).await;
    }
    producer.flush().await;
}
