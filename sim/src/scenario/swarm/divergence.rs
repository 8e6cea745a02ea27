//! A workload for followers' truncation (KIP-101, KIP-279, KIP-595). Random subsets of the brokers take
//! turns to run, so most elections are unclean. Each turn appends and deletes a few records in many
//! partitions, so that log starts, log ends and epoch boundaries often coincide.
//!
//! Records may be lost. The observer checks every truncation and append, and the running replicas
//! must always return to the ISR. A consumer must notice every truncation too (KIP-320).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use client::{
    Acks, Admin, Cluster, ConfigResource, Consumer, ConsumerOptions, ConsumerRecord, OffsetReset,
    OffsetSpec, Producer, ProducerOptions, ProducerRecord, admin::ConfigChange,
};
use futures_util::future::try_join_all;
use metadata::CORDONED_LOG_DIRS;
use protocol::{BrokerId, ErrorCode, Offset, TopicPartition};
use tokio::time::sleep;

use super::Site;
use crate::{
    convergence,
    entity::{
        Rng,
        seq::{IteratorRandom, SliceRandom},
        task_rng,
    },
    machine::Machine,
    nemesis::{self, Fault},
    property::{READS_MATCH_LOG, REPLICAS_CONVERGE, Violation},
    scenario::{
        checks::eventually,
        partition_fixture::{by_offset, sleep_up_to},
    },
    workload::{
        Flush, create, small_topic,
        tiered_topics::{delete_records, tiered_if_possible},
        transactions::readers::read_from,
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

/// The time for the running followers to fetch an append.
const REPLICATION_TIME: Duration = Duration::from_millis(100);

/// The number of the consumer's polls in a turn, and the timeout of each.
const POLLS: usize = 6;
const POLL_TIME_MAX: Duration = Duration::from_millis(200);

/// The time limit for the consumer to notice the last truncation.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(30);

struct Turns {
    /// Whether no other workload keeps a broker from losing its data.
    may_lose: bool,
    world: World,
    /// The partitions whose records are deleted by request.
    deleted: Vec<TopicPartition>,
    compacted: Vec<TopicPartition>,
    /// The partitions that lose records only to elections. The consumer reads them.
    kept: Vec<TopicPartition>,
    /// The offsets at which the turns began in `deleted`. Some replica's leader epoch may start at each.
    turn_starts: BTreeMap<TopicPartition, BTreeSet<Offset>>,
    records_sent: u64,
}

/// A consumer, and the logs as it has read them.
struct Reader {
    consumer: Consumer,
    logs: BTreeMap<TopicPartition, Vec<ConsumerRecord>>,
}

pub(super) async fn run(site: &Site) -> Result<()> {
    let (world, may_lose) = (&site.world, !site.plan.needs_durability());
    convergence::wait_for_replication(world.clone()).await?;
    let mut turns = Turns::start(world.clone(), site.faults.flush, may_lose).await?;
    let mut reader = Reader::new(world.client().await?, &turns.kept);

    for _ in 0..if may_lose { TURNS } else { TURNS / 3 } {
        let running = turns.run_other_brokers().await?;
        let cluster = world.client_of(&running[0]).await?;
        turns.note_turn_start();

        if running.len() > 1 && task_rng().gen_bool(0.6) {
            let has_emptied = Box::pin(turns.empty_at_former_starts(&cluster)).await?;
            // A clean shutdown checkpoints the emptied logs.
            if has_emptied && task_rng().gen_bool(0.6) {
                for broker in &running {
                    broker.stop().await?;
                }
                continue;
            }
        }

        for _ in 0..task_rng().gen_range(0..4) {
            turns.append(&cluster, 0.5).await?;
        }
        turns.delete(&cluster).await?;
        if task_rng().gen_bool(0.3) {
            turns.append(&cluster, 0.3).await?;
        }
        if task_rng().gen_bool(0.7) {
            Box::pin(reader.read()).await;
        }
        if task_rng().gen_bool(0.4) {
            sleep_up_to(PAUSE_MS_MAX).await;
        }
    }

    nemesis::heal(world).await?;
    turns.wait_for_isr(&world.brokers().cloned().collect::<Vec<_>>()).await?;
    // The logs are compared from their first common batch on.
    let cluster = world.client().await?;
    turns.append(&cluster, 1.0).await?;

    let has_final_records = async || reader.check(&cluster).await;
    eventually(READS_MATCH_LOG, CATCH_UP_TIME_MAX, has_final_records).await
}

impl Reader {
    fn new(cluster: Cluster, partitions: &[TopicPartition]) -> Self {
        let options = ConsumerOptions {
            offset_reset: OffsetReset::Earliest,
            ..ConsumerOptions::kafka_defaults()
        };
        let mut consumer = Consumer::new(cluster, options);
        consumer.assign(partitions.iter().cloned());
        Self { consumer, logs: BTreeMap::new() }
    }

    /// Polls for a while. A record replaces those that were read from its offset on.
    async fn read(&mut self) {
        for _ in 0..POLLS {
            for record in self.consumer.poll(POLL_TIME_MAX).await.unwrap_or_default() {
                let log = self.logs.entry(record.partition.clone()).or_default();
                log.retain(|earlier| earlier.offset < record.offset);
                log.push(record);
            }
        }
    }

    /// Reads on, and fails if a record that the consumer has not read again differs from the log's.
    async fn check(&mut self, cluster: &Cluster) -> Result<()> {
        self.read().await;

        for (at, read) in &self.logs {
            let log = by_offset(read_from(cluster, at, OffsetSpec::Beginning).await?);
            let stale = read.iter().find(|record| {
                log.get(&record.offset).is_some_and(|kept| kept.value != record.value)
            });
            ensure!(stale.is_none(), "the consumer has missed the truncation of {stale:?}");
        }
        Ok(())
    }
}

/// The topics need every broker, but an operator's abandoned request may have cordoned one after healing.
async fn remove_late_cordons(world: &World, cluster: &Cluster) -> Result<()> {
    let image = world.view.image();
    let cordoned = world.brokers().map(Machine::id).filter(|id| image.is_cordoned(*id));
    let removal = |id| (ConfigResource::Broker(id), vec![ConfigChange::delete(CORDONED_LOG_DIRS)]);
    let changes: BTreeMap<_, _> = cordoned.map(removal).collect();
    if changes.is_empty() {
        return Ok(());
    }

    let results = Admin::new(cluster.clone()).incremental_alter_configs(&changes, false).await?;
    ensure!(results.values().all(Result::is_ok), "removing cordons failed: {results:?}");
    Ok(())
}

impl Turns {
    async fn start(world: World, flush: Flush, may_lose: bool) -> Result<Self> {
        let replicas = i16::try_from(world.spec().brokers())?;
        let cluster = world.client().await?;
        remove_late_cordons(&world, &cluster).await?;

        let topic = |name| {
            let segment_bytes = ["200", "1000", "6000"][task_rng().gen_range(0..3)];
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

        // A consumer sees the records of a single running broker only if that broker may commit them.
        let kept = topic("kept").config("min.insync.replicas", "1").config("retention.ms", "-1");
        let kept = create(&cluster, kept).await?;

        let turn_starts = BTreeMap::new();
        Ok(Self { may_lose, world, deleted, compacted, kept, turn_starts, records_sent: 0 })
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

        // A broker that starts alone leads whatever its log, so the others must truncate.
        if !chosen.iter().any(Machine::is_running) && task_rng().gen_bool(0.5) {
            self.start_broker(&chosen[0]).await?;
            self.wait_for_isr(&chosen[..1]).await?;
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
        let lagging = || self.partitions().find(|at| world.view.isr_of(at) != expected);
        if world.wait_for("the ISR", || lagging().is_none()).await.is_err() {
            let details = format!("brokers {expected:?} run, but are not the ISR");
            let partition = lagging().cloned();
            return Err(Violation { property: REPLICAS_CONVERGE, partition, details }.into());
        }
        world.wait_for_metadata_propagation().await
    }

    fn note_turn_start(&mut self) {
        for at in &self.deleted {
            let end = self.world.observer.committed_end(at);
            self.turn_starts.entry(at.clone()).or_default().insert(end);
        }
    }

    /// Fills each log that an election has shortened up to the start of a former turn, and deletes all its records.
    /// Returns whether there was such a log.
    async fn empty_at_former_starts(&mut self, cluster: &Cluster) -> Result<bool> {
        let mut counts = BTreeMap::new();
        for (at, starts) in &self.turn_starts {
            let end = self.world.observer.committed_end(at);
            if let Some(start) = starts.range(end.plus(1)..).choose(&mut task_rng()) {
                counts.insert(at.clone(), start.0 - end.0);
            }
        }
        if counts.is_empty() {
            return Ok(false);
        }

        self.write(cluster, &counts).await?;
        sleep(REPLICATION_TIME).await;

        let ends = counts.keys().map(|at| (at.clone(), self.world.observer.committed_end(at)));
        let ends: BTreeMap<_, _> = ends.collect();
        self.delete_before(cluster, &ends).await?;
        Ok(true)
    }

    /// Writes a batch of up to three records to a `share` of the partitions.
    async fn append(&mut self, cluster: &Cluster, share: f64) -> Result<()> {
        let chosen = self.partitions().filter(|_| task_rng().gen_bool(share));
        let counts: BTreeMap<TopicPartition, i64> =
            chosen.map(|at| (at.clone(), task_rng().gen_range(1..=3))).collect();
        self.write(cluster, &counts).await
    }

    /// Writes this many records to each partition, with acks=1.
    async fn write(
        &mut self,
        cluster: &Cluster,
        counts: &BTreeMap<TopicPartition, i64>,
    ) -> Result<()> {
        let options = ProducerOptions {
            acks: Acks::Leader,
            idempotence: false,
            linger: Duration::from_secs(1),
            ..ProducerOptions::default()
        };
        let producer = Producer::new(cluster.clone(), options);
        for (at, count) in counts {
            for _ in 0..*count {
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
        self.delete_before(cluster, &before).await
    }

    async fn delete_before(
        &self,
        cluster: &Cluster,
        before: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<()> {
        let admin = Admin::new(cluster.clone());
        let deletion = delete_records(&self.world, &admin, before);
        // The leader deletes at once, but its response waits for the stopped members of the ELR.
        if self
            .world
            .view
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
        self.deleted.iter().chain(&self.compacted).chain(&self.kept)
    }
}
