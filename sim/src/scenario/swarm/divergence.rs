//! A workload for followers' truncation (KIP-101, KIP-279, KIP-595). Random subsets of the brokers take
//! turns to run, so most elections are unclean. Each turn appends and deletes a few records in many
//! partitions, so that log starts, log ends and epoch boundaries often coincide.
//!
//! Records may be lost. The observer checks every truncation and append, and the running replicas
//! must always return to the ISR.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, Result};
use bytes::Bytes;
use client::{Acks, Admin, Cluster, Producer, ProducerOptions, ProducerRecord};
use futures_util::future::try_join_all;
use protocol::{BrokerId, ErrorCode, Offset, TopicPartition};
use tokio::time::sleep;

use super::Site;
use crate::{
    convergence,
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis::{self, Fault},
    property::{REPLICAS_CONVERGE, Violation},
    scenario::partition_fixture::sleep_up_to,
    workload::{
        Flush, create, small_topic,
        tiered_topics::{delete_records, tiered_if_possible},
    },
    world::World,
};

const TURNS: usize = 12;

/// The number of partitions of each topic.
const PARTITIONS: i32 = 8;

/// Few keys, so that compaction removes most records.
const KEYS: u32 = 4;

/// The faults that may hit a broker while it truncates.
const FAULTS: [Fault; 3] = [Fault::KillWithinChange, Fault::PowerLossWithinChange, Fault::FullDisk];

/// The longest pause after a turn, in which checkpoints, retention and compaction run.
const PAUSE_MS_MAX: u64 = 4_000;

struct Turns {
    /// Whether no other workload keeps a broker from losing its data.
    may_lose: bool,
    world: World,
    /// The partitions whose records are deleted by request.
    deleted: Vec<TopicPartition>,
    compacted: Vec<TopicPartition>,
    records_sent: u64,
}

pub(super) async fn run(site: &Site) -> Result<()> {
    let (world, may_lose) = (&site.world, !site.plan.needs_durability());
    convergence::wait_for_replication(world.clone()).await?;
    let mut turns = Turns::start(world.clone(), site.faults.flush, may_lose).await?;
    for _ in 0..if may_lose { TURNS } else { TURNS / 3 } {
        let running = turns.run_other_brokers().await?;
        let cluster = world.client_of(&running[0]).await?;
        for _ in 0..task_rng().gen_range(0..4) {
            turns.append(&cluster, 0.5).await?;
        }
        turns.delete(&cluster).await?;
        if task_rng().gen_bool(0.3) {
            turns.append(&cluster, 0.3).await?;
        }
        if task_rng().gen_bool(0.4) {
            sleep_up_to(PAUSE_MS_MAX).await;
        }
    }
    nemesis::heal(world).await?;
    turns.wait_for_isr(&world.brokers().cloned().collect::<Vec<_>>()).await?;
    // The logs are compared from their first common batch on.
    turns.append(&world.client().await?, 1.0).await
}

impl Turns {
    async fn start(world: World, flush: Flush, may_lose: bool) -> Result<Self> {
        let replicas = i16::try_from(world.spec().brokers())?;
        let cluster = world.client().await?;
        let topic = |name| {
            let segment_bytes = if task_rng().gen_bool(0.5) { "200" } else { "1000" };
            small_topic(name, PARTITIONS, flush)
                .replication_factor(replicas)
                .config("internal.segment.bytes", segment_bytes)
                .config("min.insync.replicas", task_rng().gen_range(1..=2).to_string())
                .config("unclean.leader.election.enable", "true")
        };
        // With `retention.bytes` set, the checks allow replicas to start at different offsets.
        let mut deleted =
            tiered_if_possible(&world, topic("deleted")).config("retention.bytes", "1000000000");
        if task_rng().gen_bool(0.3) {
            // Each replica applies retention by itself, so a follower may delete before its leader.
            deleted = deleted.config("retention.ms", "2000");
        }
        let compacted = topic("compacted")
            .config("cleanup.policy", "compact")
            .config("min.cleanable.dirty.ratio", "0.01");
        let (deleted, compacted) =
            (create(&cluster, deleted).await?, create(&cluster, compacted).await?);
        Ok(Self { may_lose, world, deleted, compacted, records_sent: 0 })
    }

    /// Ends the brokers outside a random subset, then starts those in it. Returns them once they
    /// are in sync.
    async fn run_other_brokers(&self) -> Result<Vec<Machine>> {
        let mut chosen: Vec<_> = self.world.brokers().cloned().collect();
        chosen.shuffle(&mut task_rng());
        for other in chosen.split_off([1, 1, 2, 2, 3][task_rng().gen_range(0..5)]) {
            match task_rng().gen_range(0..10) {
                _ if !other.is_running() => {}
                0 if self.may_lose => other.wipe()?,
                1..4 if self.may_lose => other.lose_power(),
                // It stays in the ELR.
                4..6 => other.stop().await?,
                _ => other.kill(),
            }
        }
        try_join_all(chosen.iter().map(|broker| self.start_broker(broker))).await?;
        self.wait_for_isr(&chosen).await?;
        Ok(chosen)
    }

    async fn start_broker(&self, broker: &Machine) -> Result<()> {
        if broker.is_running() {
            return Ok(());
        }
        sleep(nemesis::TEARDOWN_DELAY).await;
        broker.start();
        broker.wait_until_serving().await?;
        if self.may_lose && task_rng().gen_bool(0.2) {
            FAULTS[task_rng().gen_range(0..FAULTS.len())].inject(&self.world, broker).await?;
            broker.wait_until_serving().await?;
        }
        Ok(())
    }

    /// Waits until the ISR of every partition consists of these brokers.
    async fn wait_for_isr(&self, brokers: &[Machine]) -> Result<()> {
        let (world, ids) = (&self.world, brokers.iter().map(Machine::id));
        let expected: BTreeSet<BrokerId> = ids.collect();
        let lagging = || self.partitions().find(|at| world.cast.isr_of(at) != expected);
        if world.wait_for("the ISR", || lagging().is_none()).await.is_err() {
            let details = format!("brokers {expected:?} run, but are not the ISR");
            let partition = lagging().cloned();
            return Err(Violation { property: REPLICAS_CONVERGE, partition, details }.into());
        }
        world.wait_for_metadata_propagation().await
    }

    /// Writes a batch of up to three records to a `share` of the partitions, with acks=1.
    async fn append(&mut self, cluster: &Cluster, share: f64) -> Result<()> {
        let options = ProducerOptions {
            acks: Acks::Leader,
            idempotence: false,
            linger: Duration::from_secs(1),
            ..ProducerOptions::default()
        };
        let producer = Producer::new(cluster.clone(), options);
        let chosen: Vec<_> =
            self.partitions().filter(|_| task_rng().gen_bool(share)).cloned().collect();
        for at in chosen {
            for _ in 0..task_rng().gen_range(1..=3) {
                self.records_sent += 1;
                let value = Bytes::from(self.records_sent.to_string());
                let record = ProducerRecord::new(at.topic.clone(), value)
                    .with_key(task_rng().gen_range(0..KEYS).to_string())
                    .with_partition(at.partition);
                // No check depends on the result.
                let _delivery = producer.queue(record).await?;
            }
        }
        producer.flush().await;
        Ok(())
    }

    /// Deletes all records of some partitions, or all but the last few.
    async fn delete(&self, cluster: &Cluster) -> Result<()> {
        let mut before = BTreeMap::new();
        for at in self.deleted.iter().filter(|_| task_rng().gen_bool(0.3)) {
            let kept = [0, 0, 1, 2, 3, 5][task_rng().gen_range(0..6)];
            let end = self.world.observer.last_stable_offset(at);
            before.insert(at.clone(), Offset((end.0 - kept).max(0)));
        }
        let admin = Admin::new(cluster.clone());
        let deletion = delete_records(&self.world, &admin, &before);
        // The leader deletes at once, but its response waits for the stopped members of the ELR.
        if self
            .world
            .cast
            .partitions()
            .iter()
            .any(|(at, it)| before.contains_key(at) && !it.elr.is_empty())
        {
            let _unacknowledged = tokio::time::timeout(Duration::from_secs(1), deletion).await;
            return Ok(());
        }
        let errors = deletion.await?;
        // Below `min.insync.replicas`, a new leader's high watermark stays behind.
        let unexpected =
            errors.into_iter().find(|error| error.code() != Some(ErrorCode::OffsetOutOfRange));
        unexpected.map_or(Ok(()), Err).context("deleting records")
    }

    fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.deleted.iter().chain(&self.compacted)
    }
}
