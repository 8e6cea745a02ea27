//! A workload that repeatedly deletes and recreates one topic, changes its `min.insync.replicas`
//! and writes to it. Each record names the generation of the topic that it was written to.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use client::{
    Acks, Admin, Cluster, ConfigResource, ProducerOptions, ProducerRecord, admin::ConfigChange,
};
use protocol::{ErrorCode, PartitionIndex, TopicId, TopicName, TopicPartition};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{Flush, StopSignal, consume::read_log, sender::Sender, small_topic};
use crate::{
    entity::{self, Rng, task_rng},
    history::DurabilityGuarantee,
    world::World,
};

pub(crate) const NAME: &str = "phoenix";

/// The time limit for finishing once faults have ended.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(150);

/// The contents of the topic at the end of the run.
#[derive(Debug)]
pub(crate) struct FinalTopic {
    /// The generation of the final topic, counted from 1.
    pub(crate) generation: u64,
    /// The generation named by each of its records.
    pub(crate) found: Vec<u64>,
}

/// The running workload.
#[derive(Debug)]
pub(crate) struct TopicChurn(JoinHandle<Result<FinalTopic>>);

impl TopicChurn {
    /// Starts the workload, which runs until `stop` is signalled.
    #[must_use]
    pub(crate) fn start(world: &World, stop: &StopSignal) -> Self {
        Self(entity::spawn_as("topic churn", churn(world.clone(), stop.clone())))
    }

    /// Waits for the workload to end after the stop signal.
    ///
    /// # Errors
    /// The workload fails or does not end in time.
    pub(crate) async fn finish(self) -> Result<FinalTopic> {
        let ended = timeout(SETTLE_TIME_MAX, self.0);
        ended
            .await
            .context("timed out waiting for the topic churn workload")?
            .context("cancelled")?
    }
}

impl FinalTopic {
    /// Checks that the topic holds no record of an earlier generation.
    ///
    /// # Errors
    /// A record of a deleted topic has reappeared.
    pub(crate) fn check(&self) -> Result<()> {
        for record_generation in &self.found {
            ensure!(
                *record_generation == self.generation,
                "generation {} of topic {NAME} holds a record of generation {record_generation}",
                self.generation
            );
        }
        Ok(())
    }
}

async fn churn(world: World, stop: StopSignal) -> Result<FinalTopic> {
    let cluster = world.client().await?;
    let (admin, name) = (Admin::new(cluster.clone()), TopicName::from(NAME));
    let mut generation = 0;
    let mut number = 0;
    let mut ids = BTreeSet::new();
    let mut present = None;
    while !stop.is_stopped() || present.is_none() {
        // A broker with stale metadata may still return an earlier topic id.
        if present.is_none()
            && let Some(id) = create(&admin).await.filter(|id| ids.insert(*id))
        {
            generation += 1;
            present = Some(id);
            if generation > 1 {
                world.history.mark_recreated(&name);
            }
            // `min.insync.replicas` is sometimes 1, so no record is guaranteed to survive.
            world.history.set_guarantee(&name, DurabilityGuarantee::Nothing);
            world.trace.note(format_args!("created generation {generation} of topic {NAME}"));
        }
        if let Some(id) = present {
            write_some(&world, &cluster, generation, &mut number).await;
            if !stop.is_stopped() && task_rng().gen_bool(0.5) {
                change_min_isr(&admin).await;
            } else if !stop.is_stopped() {
                delete_until_confirmed(&admin, id).await;
                present = None;
            }
        }
        pause().await;
    }
    let log = read_log(&world.history, &cluster, &only_partition()).await?;
    let found = log.iter().filter_map(|record| generation_of(record.value.as_deref()?)).collect();
    Ok(FinalTopic { generation, found })
}

fn only_partition() -> TopicPartition {
    TopicPartition { topic: TopicName::from(NAME), partition: PartitionIndex(0) }
}

/// Parses the topic generation from a record's value.
fn generation_of(value: &[u8]) -> Option<u64> {
    let (generation, _) = std::str::from_utf8(value).ok()?.split_once('/')?;
    generation.parse().ok()
}

/// Creates the topic and returns its id, or `None` if a request fails.
async fn create(admin: &Admin) -> Option<TopicId> {
    let name = TopicName::from(NAME);
    let results =
        admin.create_topics(&[small_topic(NAME, 1, Flush::Sometime)], false).await.ok()?;
    match &results[&name] {
        Ok(()) => {}
        Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
        Err(_) => return None,
    }
    admin.describe_topic(&name).await.ok()?.id
}

/// Deletes the topic, and retries until the deletion is confirmed.
///
/// The request uses the topic id (KIP-516). A broker may still forward it after the client has
/// retried elsewhere, and by then the name could refer to the next generation.
async fn delete_until_confirmed(admin: &Admin, id: TopicId) {
    loop {
        let result = admin.delete_topics_by_id(&[id]).await;
        match result.map(|mut results| results.remove(&id)) {
            Ok(Some(Ok(()))) => return,
            Ok(Some(Err(error))) if error.code() == Some(ErrorCode::UnknownTopicId) => return,
            _ => pause().await,
        }
    }
}

async fn pause() {
    sleep(Duration::from_millis(task_rng().gen_range(50..3_000))).await;
}

async fn change_min_isr(admin: &Admin) {
    let min_isr = task_rng().gen_range(1..4).to_string();
    let change = ConfigChange::set("min.insync.replicas", min_isr);
    let resource = ConfigResource::Topic(TopicName::from(NAME));
    // No check depends on the result.
    let _result =
        admin.incremental_alter_configs(&BTreeMap::from([(resource, vec![change])]), false).await;
}

/// Writes a few records, each with the topic's generation and a unique number.
async fn write_some(world: &World, cluster: &Cluster, generation: u64, number: &mut u64) {
    let options = ProducerOptions {
        acks: Acks::All,
        idempotence: true,
        delivery_timeout: Duration::from_secs(5),
        block_max: Duration::from_secs(5),
        ack_timeout: Duration::from_secs(2),
        ..ProducerOptions::default()
    };
    let sender = Sender::new(&world.history, cluster.clone(), options);
    let mut waiting = Vec::new();
    for _ in 0..task_rng().gen_range(1..30) {
        *number += 1;
        let value = Bytes::from(format!("{generation}/{number}"));
        let record = ProducerRecord::new(NAME, value).with_partition(PartitionIndex(0));
        waiting.extend(sender.queue(record, Some(only_partition())).await);
    }
    // Wait for every result before the topic is deleted, so that no record arrives late.
    for sending in waiting {
        // The history records the result.
        let _result = sending.delivery().await;
    }
}
