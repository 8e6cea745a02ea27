//! The fixture of directed scenarios: a cluster, one partition and its acknowledged records.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use client::{
    Acks, Admin, Cluster, ConsumerRecord, Error, NewTopic, ProducerOptions, ProducerRecord,
};
use protocol::{ErrorCode, Offset, TopicPartition};
use tokio::time::sleep;

use crate::{
    convergence,
    entity::{Rng, task_rng},
    history::History,
    workload::{
        Flush,
        consume::read_log,
        create,
        sender::{Sender, Sending},
        small_topic,
    },
    world::World,
};

/// The delivery timeout of sends that are expected to succeed.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout of operations that are expected to fail.
pub(super) const SHORT_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) const TOPIC: &str = "story";

/// A running cluster with one partition under test.
#[derive(Debug)]
pub(super) struct PartitionFixture {
    pub(super) world: World,
    pub(super) cluster: Cluster,
    pub(super) partition: TopicPartition,
    /// The records that must be in the log, in the order of their acknowledgement.
    acked: Vec<AckedRecord>,
    next: usize,
}

/// An acknowledged record.
#[derive(Clone, Debug)]
pub(super) struct AckedRecord {
    pub(super) value: Bytes,
    /// `None` if the batch was a duplicate whose offset the leader no longer had.
    pub(super) offset: Option<Offset>,
}

/// The value of a sent record, and the result of the send.
pub(super) type Sent = (Bytes, Result<Option<Offset>, Error>);

impl PartitionFixture {
    /// Starts the cluster and creates one partition with three replicas.
    pub(super) async fn start(world: World, flush: Flush) -> Result<Self> {
        Self::start_with(world, topic(flush)).await
    }

    /// Starts the cluster, creates a single-partition topic and waits for a full ISR.
    pub(super) async fn start_with(world: World, topic: NewTopic) -> Result<Self> {
        world.observer.watch_last_copies();
        world.start().await?;
        Self::in_running_cluster(world, topic).await
    }

    /// Creates a single-partition topic, and waits for a full ISR.
    pub(super) async fn in_running_cluster(world: World, topic: NewTopic) -> Result<Self> {
        let cluster = world.client().await?;
        let count = usize::try_from(topic.replication_factor.unwrap_or(1))?;
        let partition = create(&cluster, topic).await?.remove(0);
        world.wait_for_isr_size(&partition, count).await?;
        Ok(Self { world, cluster, partition, acked: Vec::new(), next: 0 })
    }

    /// Writes numbered records with acks=all. All must be acknowledged.
    pub(super) async fn write(&mut self, count: usize) -> Result<()> {
        for (value, result) in self.send(count, reliable_options()).await {
            let offset = result.context("a record was not acknowledged")?;
            self.acked.push(AckedRecord { value, offset });
        }
        Ok(())
    }

    /// Writes numbered records with a short timeout, and returns how many were acknowledged. Those
    /// must be in the log; the others may be.
    pub(super) async fn try_to_write(&mut self, count: usize, timeout: Duration) -> usize {
        let options =
            ProducerOptions { delivery_timeout: timeout, block_max: timeout, ..reliable_options() };
        let sent = self.send(count, options).await;
        let before = self.acked.len();
        self.acked.extend(acknowledged(sent));
        self.acked.len() - before
    }

    /// Writes numbered records with acks=1 and a short timeout. Returns the acknowledged ones,
    /// which are not required to be in the log.
    pub(super) async fn write_with_acks_1(&mut self, count: usize) -> Vec<AckedRecord> {
        let options = ProducerOptions {
            acks: Acks::Leader,
            idempotence: false,
            delivery_timeout: SHORT_TIMEOUT,
            block_max: SHORT_TIMEOUT,
            ..reliable_options()
        };
        acknowledged(self.send(count, options).await).collect()
    }

    /// Sends `count` numbered records, and returns the result of each.
    pub(super) async fn send(&mut self, count: usize, options: ProducerOptions) -> Vec<Sent> {
        let cluster = self.cluster.clone();
        self.send_through(cluster, count, options).await
    }

    /// The offset after the last acknowledged record.
    pub(super) fn end(&self) -> Offset {
        let last = self.acked.iter().filter_map(|acked| acked.offset).max();
        last.map_or(Offset(0), |last| last.plus(1))
    }

    /// Queues one numbered record without waiting for its result.
    pub(super) async fn queue(&mut self, sender: &Sender) -> Result<Sending> {
        let (_, record) = numbered(&self.partition, self.next);
        self.next += 1;
        Ok(sender.queue(record, Some(self.partition.clone())).await?)
    }

    /// Like [`Self::send`], through another client.
    pub(super) async fn send_through(
        &mut self,
        cluster: Cluster,
        count: usize,
        options: ProducerOptions,
    ) -> Vec<Sent> {
        let numbers = self.next..self.next + count;
        self.next = numbers.end;
        send(&self.world.history, cluster, &self.partition, numbers, options).await
    }

    /// Deletes the topic, creates it again and forgets the acknowledged records. Returns the number
    /// of the first record that the new topic may hold.
    pub(super) async fn recreate(&mut self, flush: Flush) -> Result<usize> {
        let admin = Admin::new(self.cluster.clone());
        let id = self.world.view.image().topics().get(TOPIC).context("no such topic")?.id;
        // Delete by id: an isolated broker may forward the request much later, when the name refers
        // to the new topic.
        let deleted = admin.delete_topics_by_id(&[id]).await?.remove(&id);
        let deleted = deleted.context("no result for the topic")?;
        let is_gone = |error: &Error| error.code() == Some(ErrorCode::UnknownTopicId);
        ensure!(deleted.as_ref().err().is_none_or(is_gone), "topic deletion failed: {deleted:?}");
        self.acked.clear();
        let is_unknown = || self.world.view.leader_epoch_of(&self.partition).is_none();
        self.world.wait_for("the topic to be deleted", is_unknown).await?;
        self.world.history.mark_recreated(&self.partition.topic);
        create(&self.cluster, topic(flush)).await?;
        Ok(self.next)
    }

    /// Waits for quiescence, then checks that the log has all acknowledged records in order.
    pub(super) async fn expect_acked_records(&self) -> Result<()> {
        self.expect_acked_records_in(&self.final_log().await?)
    }

    /// Checks that `log` has all acknowledged records in order.
    pub(super) fn expect_acked_records_in(&self, log: &[ConsumerRecord]) -> Result<()> {
        let mut acked = self.acked.iter().map(|acked| &acked.value).peekable();
        for record in log {
            if record.value.as_ref() == acked.peek().copied() {
                acked.next();
            }
        }
        ensure!(
            acked.peek().is_none(),
            "{} of {} acknowledged records are missing or out of order in a log of {}; the \
             first is {:?}",
            acked.len(),
            self.acked.len(),
            log.len(),
            acked.peek().map(|value| String::from_utf8_lossy(value))
        );
        Ok(())
    }

    /// Returns the offsets of acknowledged records that are missing from the log, and stops
    /// expecting them.
    pub(super) async fn take_lost_offsets(&mut self) -> Result<Vec<Offset>> {
        let log = by_offset(self.final_log().await?);
        let is_present = |acked: &AckedRecord| {
            let record = acked.offset.and_then(|offset| log.get(&offset));
            record.is_some_and(|record| record.value.as_ref() == Some(&acked.value))
        };
        let (kept, lost): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.acked).into_iter().partition(is_present);
        self.acked = kept;
        Ok(lost.into_iter().filter_map(|acked| acked.offset).collect())
    }

    /// Stops expecting the records below `offset`.
    pub(super) fn forget_before(&mut self, offset: Offset) {
        self.acked.retain(|acked| acked.offset.is_some_and(|at| at >= offset));
    }

    /// Stops expecting the records from `offset` on.
    pub(super) fn forget_from(&mut self, offset: Offset) {
        self.acked.retain(|acked| acked.offset.is_some_and(|at| at < offset));
    }

    /// The offset of the last acknowledged record.
    pub(super) fn last_acked_offset(&self) -> Option<Offset> {
        self.acked.last()?.offset
    }

    /// Waits for quiescence, then reads the whole partition.
    pub(super) async fn final_log(&self) -> Result<Vec<ConsumerRecord>> {
        convergence::wait_for_quiescence(&self.world).await?;
        read_log(&self.world.history, &self.cluster, &self.partition).await
    }
}

/// The fixture's topic: one partition with three replicas.
pub(super) fn topic(flush: Flush) -> NewTopic {
    small_topic(TOPIC, 1, flush).replication_factor(3)
}

fn numbered(partition: &TopicPartition, number: usize) -> (Bytes, ProducerRecord) {
    let value = Bytes::from(format!("record {number} {}", ".".repeat(number * 37 % 400)));
    let record = ProducerRecord::new(partition.topic.clone(), value.clone())
        .with_partition(partition.partition);
    (value, record)
}

/// Parses the number from a record's value.
pub(super) fn number_of(record: &ConsumerRecord) -> Option<usize> {
    let value = std::str::from_utf8(record.value.as_deref()?).ok()?;
    value.strip_prefix("record ")?.split(' ').next()?.parse().ok()
}

/// Indexes a partition's records by offset.
pub(super) fn by_offset(log: Vec<ConsumerRecord>) -> BTreeMap<Offset, ConsumerRecord> {
    log.into_iter().map(|record| (record.offset, record)).collect()
}

/// Keeps the records that were acknowledged.
pub(super) fn acknowledged(sent: Vec<Sent>) -> impl Iterator<Item = AckedRecord> {
    let acked = |(value, result): Sent| Some(AckedRecord { value, offset: result.ok()? });
    sent.into_iter().filter_map(acked)
}

/// Options for an idempotent acks=all producer with a long delivery timeout.
pub(super) fn reliable_options() -> ProducerOptions {
    ProducerOptions {
        acks: Acks::All,
        idempotence: true,
        ack_timeout: Duration::from_secs(2),
        delivery_timeout: DELIVERY_TIMEOUT,
        block_max: DELIVERY_TIMEOUT,
        batch_bytes: 1 << 10,
        ..ProducerOptions::default()
    }
}

/// Sends numbered records, and returns the result of each.
pub(super) async fn send(
    history: &History,
    cluster: Cluster,
    partition: &TopicPartition,
    numbers: Range<usize>,
    options: ProducerOptions,
) -> Vec<Sent> {
    let sender = Sender::new(history, cluster, options);
    let mut waiting = Vec::new();
    for number in numbers {
        let (value, record) = numbered(partition, number);
        waiting.push((value, sender.queue(record, Some(partition.clone())).await));
    }
    let mut sent = Vec::new();
    for (value, queued) in waiting {
        let result = match queued {
            Ok(queued) => queued.delivery().await.map(|delivery| delivery.offset),
            Err(error) => Err(error),
        };
        sent.push((value, result));
    }
    sent
}

/// Sleeps for a random time of up to `max_ms` milliseconds.
pub(super) async fn sleep_up_to(max_ms: u64) {
    // A killed process stops at once, but is cleaned up slightly later.
    let cleanup_ms = 2;
    sleep(Duration::from_millis(task_rng().gen_range(cleanup_ms..=max_ms.max(cleanup_ms)))).await;
}
