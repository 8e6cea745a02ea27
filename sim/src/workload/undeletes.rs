//! A workload that deletes a topic amid its writes, transactions and offset commits, and then creates
//! its name again, undeletes it or purges it. Each topic that has had the name is a generation.
//!
//! A request may take effect late, so every step starts from the controller's latest image. At the end
//! all generations that are not purged come back, and `invariant::undeletes` checks them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Result, ensure};
use bytes::Bytes;
use client::{Cluster, Delivery, Producer, ProducerOptions, ProducerRecord, TransactionalProducer};
use protocol::{
    Offset, PartitionIndex, TopicId, TopicName,
    api::offset_commit::{
        OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        OffsetCommitResponse,
    },
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    Flush, StopSignal,
    coordinator_link::CoordinatorLink,
    create, small_topic,
    tiered_topics::{REQUEST_TIMEOUT, tiered_if_possible},
    transactions::producer::Protocols,
    trash,
};
use crate::{
    entity::{Rng, seq::IteratorRandom, task_rng},
    observer::partition::PartitionId,
    world::World,
};

const NAME: &str = "revenant";
const TRANSACTIONAL_ID: &str = "revenant-writer";
pub(crate) const GROUP: &str = "revenant-readers";

const PARTITIONS: i32 = 2;

/// Beyond this number of generations, the name is only reused by undeletes.
const GENERATIONS_MAX: usize = 6;

/// The time limit and the poll interval of the wait for a transaction to end.
const TRANSACTION_TIME_MAX: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The expected contents of a topic after its undelete.
#[derive(Debug, Default)]
pub(crate) struct Generation {
    pub(crate) records: Vec<WrittenRecord>,
    /// The group's last acknowledged offset in the first partition.
    pub(crate) position: Option<Offset>,
    /// The offsets of failed commits, which may overwrite later ones.
    pub(crate) positions_in_doubt: BTreeSet<Offset>,
    /// Whether an undelete has failed. It may yet take effect while a transaction runs, and abort it.
    has_undelete_in_doubt: bool,
}

/// An acknowledged record.
#[derive(Debug)]
pub(crate) struct WrittenRecord {
    pub(crate) partition: PartitionIndex,
    pub(crate) offset: Offset,
    pub(crate) value: Bytes,
    pub(crate) outcome: Outcome,
}

/// Whether a `read_committed` consumer must receive a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    NotTransactional,
    Committed,
    Aborted,
    Unknown,
}

/// The workload's clients and results.
pub(crate) struct Undeletes {
    world: World,
    cluster: Cluster,
    flush: Flush,
    producer: Producer,
    link: CoordinatorLink,
    pub(crate) generations: BTreeMap<TopicId, Generation>,
    /// Makes values, positions and names unique.
    counter: i64,
}

/// A transaction whose records are acknowledged.
struct OpenTransaction {
    producer: TransactionalProducer,
    records: Vec<(TopicId, WrittenRecord)>,
}

impl Undeletes {
    pub(crate) fn new(world: &World, cluster: &Cluster, flush: Flush) -> Self {
        let options = ProducerOptions {
            delivery_timeout: REQUEST_TIMEOUT,
            block_max: REQUEST_TIMEOUT,
            ack_timeout: Duration::from_secs(2),
            ..ProducerOptions::default()
        };
        Self {
            world: world.clone(),
            cluster: cluster.clone(),
            flush,
            producer: Producer::new(cluster.clone(), options),
            link: CoordinatorLink::new(cluster, GROUP),
            generations: BTreeMap::new(),
            counter: 0,
        }
    }

    /// Runs rounds until `stop` is signalled. No check depends on the success of a step.
    pub(crate) async fn run(&mut self, stop: &StopSignal) {
        while !stop.is_stopped() {
            if self.holder().is_none() && self.generations.len() < GENERATIONS_MAX {
                self.create().await;
            }

            let mut transaction = None;
            if let Some(id) = self.holder() {
                self.generations.entry(id).or_default();
                Box::pin(self.write()).await;
                Box::pin(self.commit_position(id)).await;
                transaction = Box::pin(self.begin_transaction()).await;
            }

            Box::pin(self.delete_one()).await;
            if let Some(transaction) = transaction {
                // The marker then also reaches the next generation.
                if self.generations.len() < GENERATIONS_MAX && task_rng().gen_bool(0.3) {
                    self.create().await;
                }
                Box::pin(self.end_transaction(transaction)).await;
            }

            sleep(Duration::from_millis(task_rng().gen_range(1..1_500))).await;
            Box::pin(self.undelete_or_purge_one()).await;
        }
    }

    /// Undeletes every generation that is in the trash, each under a new name.
    pub(crate) async fn undelete_all(&mut self) -> Result<()> {
        for id in self.restorable() {
            let name = self.new_name();
            self.undelete(id, &name).await?;
        }
        Ok(())
    }

    /// The generation that has the name now.
    fn holder(&self) -> Option<TopicId> {
        self.world.view.image().topics().get(NAME).map(|topic| topic.id)
    }

    /// The generations that are in the trash.
    pub(crate) fn restorable(&self) -> Vec<TopicId> {
        let image = self.world.view.image();
        let ids = self.generations.keys().copied();
        ids.filter(|id| image.deleted_topics().is_restorable(*id)).collect()
    }

    fn next_number(&mut self) -> i64 {
        self.counter += 1;
        self.counter
    }

    fn new_name(&mut self) -> TopicName {
        format!("{NAME}-as-{}", self.next_number()).as_str().into()
    }

    async fn create(&self) {
        let topic =
            small_topic(NAME, PARTITIONS, self.flush).config("internal.segment.bytes", "800");
        let creation = create(&self.cluster, tiered_if_possible(&self.world, topic));
        let _result = timeout(REQUEST_TIMEOUT, Box::pin(creation)).await;
    }

    fn new_record(&mut self, partition: i32) -> (Bytes, ProducerRecord) {
        let value = Bytes::from(format!("{} {}", self.next_number(), ".".repeat(100)));
        let record = ProducerRecord::new(NAME, value.clone());
        (value, record.with_partition(PartitionIndex(partition)))
    }

    /// Finds the generation that has taken a record. A broker with stale metadata may still lead an earlier one.
    fn locate(&self, value: Bytes, delivery: &Delivery) -> Option<(TopicId, WrittenRecord)> {
        let (partition, offset) = (delivery.partition, delivery.offset?);
        let has_it = |topic: &TopicId| {
            let id = PartitionId { topic: *topic, partition };
            self.world.observer.committed_timestamp(id, offset) == Some(delivery.timestamp)
        };

        let id = self.generations.keys().copied().find(has_it)?;
        Some((id, WrittenRecord { partition, offset, value, outcome: Outcome::NotTransactional }))
    }

    async fn write(&mut self) {
        for _ in 0..task_rng().gen_range(1..12) {
            let (value, record) = self.new_record(task_rng().gen_range(0..PARTITIONS));
            let Ok(delivery) = self.producer.send(record).await else { return };
            if let Some((id, written)) = self.locate(value, &delivery) {
                self.generations.entry(id).or_default().records.push(written);
            }
        }
    }

    async fn commit_position(&mut self, topic_id: TopicId) {
        let committed_offset = Offset(self.next_number());
        let partition = OffsetCommitRequestPartition {
            partition_index: PartitionIndex(0),
            committed_offset,
            ..Default::default()
        };
        let topic = OffsetCommitRequestTopic {
            topic_id,
            partitions: vec![partition],
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            topics: vec![topic],
            ..Default::default()
        };

        let error_of =
            |response: &OffsetCommitResponse| response.topics[0].partitions[0].error_code;
        let response = timeout(REQUEST_TIMEOUT, self.link.call(&request, error_of)).await;

        let generation = self.generations.entry(topic_id).or_default();
        if response.ok().flatten().is_some_and(|response| error_of(&response).is_none()) {
            generation.position = Some(committed_offset);
        } else {
            generation.positions_in_doubt.insert(committed_offset);
        }
    }

    async fn begin_transaction(&mut self) -> Option<OpenTransaction> {
        let options = Protocols::Mixed.options(TRANSACTIONAL_ID);
        let init = TransactionalProducer::init(self.cluster.clone(), options);
        let mut producer = timeout(REQUEST_TIMEOUT, init).await.ok()?.ok()?;
        producer.begin().ok()?;

        let mut records = Vec::new();
        for partition in 0..task_rng().gen_range(1..=PARTITIONS) {
            let (value, record) = self.new_record(partition);
            let Ok(delivery) = producer.send(record).await else { break };
            records.extend(self.locate(value, &delivery));
        }
        Some(OpenTransaction { producer, records })
    }

    /// Commits or aborts a transaction, or leaves it to its timeout.
    async fn end_transaction(
        &mut self,
        OpenTransaction { mut producer, records }: OpenTransaction,
    ) {
        let choice = task_rng().gen_range(0..10);
        let outcome = if choice < 6 {
            let committed = timeout(REQUEST_TIMEOUT, producer.commit()).await;
            if matches!(committed, Ok(Ok(()))) { Outcome::Committed } else { Outcome::Unknown }
        } else {
            if choice < 9 {
                let _result = timeout(REQUEST_TIMEOUT, producer.abort()).await;
            }
            Outcome::Aborted
        };

        for (id, record) in records {
            let generation = self.generations.entry(id).or_default();
            let is_in_doubt = outcome == Outcome::Committed && generation.has_undelete_in_doubt;
            let outcome = if is_in_doubt { Outcome::Unknown } else { outcome };
            generation.records.push(WrittenRecord { outcome, ..record });
        }
    }

    /// Usually deletes the holder of the name, and sometimes a generation that has another name.
    async fn delete_one(&self) {
        let image = self.world.view.image();
        let existing = self.generations.keys().filter(|id| image.topics().by_id(**id).is_some());
        let target = match task_rng().gen_range(0..10) {
            0..7 => self.holder(),
            7..9 => existing.copied().choose(&mut task_rng()),
            _ => None,
        };

        // No scrub would find the damage of a log in the trash, and the budget counts on its repair.
        let is_repaired =
            self.world.brokers().all(|it| !self.world.observer.is_under_repair(it.id()));
        if let Some(id) = target.filter(|_| is_repaired) {
            let _result =
                timeout(REQUEST_TIMEOUT, trash::delete(&self.world, &self.cluster, id)).await;
        }
    }

    async fn undelete_or_purge_one(&mut self) {
        let Some(id) = self.restorable().into_iter().choose(&mut task_rng()) else { return };
        let name = match task_rng().gen_range(0..10) {
            0 => {
                let purge = trash::purge(&self.world, &self.cluster, vec![id]);
                let _result = timeout(REQUEST_TIMEOUT, purge).await;
                return;
            }
            1..3 => self.new_name(),
            _ => NAME.into(),
        };
        let _result = self.undelete(id, &name).await;
    }

    /// Like `ottla topic undelete`, this first waits for the running transaction.
    async fn undelete(&mut self, id: TopicId, name: &TopicName) -> Result<()> {
        let deadline = Instant::now() + TRANSACTION_TIME_MAX;
        while self.world.observer.transactions(|all| all.is_running(&TRANSACTIONAL_ID.into())) {
            ensure!(Instant::now() < deadline, "the transaction does not end");
            sleep(POLL_INTERVAL).await;
        }

        let request = trash::undelete(&self.world, &self.cluster, id, name);
        let result =
            timeout(REQUEST_TIMEOUT, request).await.unwrap_or_else(|late| Err(late.into()));
        self.generations.entry(id).or_default().has_undelete_in_doubt |= result.is_err();
        result
    }
}
