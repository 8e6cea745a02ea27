//! The fixture of directed scenarios: a cluster, one partition and its acknowledged records.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use client::{
    Acks, Admin, Cluster, ConsumerRecord, Error, NewTopic, ProducerOptions, ProducerRecord,
};
use madsim::rand::{Rng, thread_rng};
use protocol::{ErrorCode, Offset, TopicPartition};
use tokio::time::sleep;

use crate::{
    convergence,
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
const PATIENCE: Duration = Duration::from_secs(60);

/// The timeout of operations that are expected to fail.
pub(super) const SHORTLY: Duration = Duration::from_secs(3);

const TOPIC: &str = "story";

/// A running cluster with one partition under test.
#[derive(Debug)]
pub(super) struct Story {
    pub(super) world: World,
    pub(super) cluster: Cluster,
    pub(super) partition: TopicPartition,
    /// The records that must be in the log, in the order of their acknowledgement.
    promised: Vec<Promised>,
    next: usize,
}

/// An acknowledged record.
#[derive(Clone, Debug)]
pub(super) struct Promised {
    pub(super) value: Bytes,
    /// `None` if the batch was a duplicate whose offset the leader no longer had.
    pub(super) offset: Option<Offset>,
}

/// The value of a sent record, and the result of the send.
pub(super) type Sent = (Bytes, Result<Option<Offset>, Error>);

impl Story {
    /// Starts the cluster and creates one partition with three replicas.
    pub(super) async fn begin(world: World, flush: Flush) -> Result<Self> {
        Self::begin_with(world, topic(flush)).await
    }

    /// Starts the cluster, creates a single-partition topic and waits for a full ISR.
    pub(super) async fn begin_with(world: World, topic: NewTopic) -> Result<Self> {
        world.start().await?;
        let cluster = world.client().await?;
        let count = usize::try_from(topic.replication_factor.unwrap_or(1))?;
        let partition = create(&cluster, topic).await?.remove(0);
        world.until_in_sync(&partition, count).await?;
        Ok(Self { world, cluster, partition, promised: Vec::new(), next: 0 })
    }

    /// Writes numbered records with acks=all. All must be acknowledged.
    pub(super) async fn write(&mut self, count: usize) -> Result<()> {
        for (value, answer) in self.send(count, patiently()).await {
            let offset = answer.context("a record was not acknowledged")?;
            self.promised.push(Promised { value, offset });
        }
        Ok(())
    }

    /// Writes numbered records with a short timeout, and returns how many were acknowledged. Those
    /// must be in the log; the others may be.
    pub(super) async fn try_to_write(&mut self, count: usize, patience: Duration) -> usize {
        let options =
            ProducerOptions { delivery_timeout: patience, block_max: patience, ..patiently() };
        let sent = self.send(count, options).await;
        let before = self.promised.len();
        self.promised.extend(acknowledged(sent));
        self.promised.len() - before
    }

    /// Writes numbered records with acks=1 and a short timeout. Returns the acknowledged ones,
    /// which are not required to be in the log.
    pub(super) async fn write_to_the_leader_alone(&mut self, count: usize) -> Vec<Promised> {
        let options = ProducerOptions {
            acks: Acks::Leader,
            idempotence: false,
            delivery_timeout: SHORTLY,
            block_max: SHORTLY,
            ..patiently()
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
        let last = self.promised.iter().filter_map(|promised| promised.offset).max();
        last.map_or(Offset(0), |last| last.plus(1))
    }

    /// Queues one numbered record without waiting for its result.
    pub(super) async fn begin_to_send(&mut self, sender: &Sender) -> Result<Sending> {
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
        let id = self.world.cast.image().topics().get(TOPIC).context("no such topic")?.id;
        // Delete by id: an isolated broker may forward the request much later, when the name refers
        // to the new topic.
        let deleted = admin.delete_topics_by_id(&[id]).await?.remove(&id);
        let deleted = deleted.context("no result for the topic")?;
        let is_gone = |error: &Error| error.code() == Some(ErrorCode::UnknownTopicId);
        ensure!(deleted.as_ref().err().is_none_or(is_gone), "topic deletion failed: {deleted:?}");
        self.promised.clear();
        let is_unknown = || self.world.cast.leader_epoch_of(&self.partition).is_none();
        self.world.until("the topic to be deleted", is_unknown).await?;
        self.world.history.recreated(&self.partition.topic);
        create(&self.cluster, topic(flush)).await?;
        Ok(self.next)
    }

    /// Waits for quiescence, then checks that the log has all acknowledged records in order.
    pub(super) async fn expect_what_was_promised(&self) -> Result<()> {
        self.expect_it_in(&self.settled_log().await?)
    }

    /// Checks that `log` has all acknowledged records in order.
    pub(super) fn expect_it_in(&self, log: &[ConsumerRecord]) -> Result<()> {
        let mut promised = self.promised.iter().map(|promised| &promised.value).peekable();
        for record in log {
            if record.value.as_ref() == promised.peek().copied() {
                promised.next();
            }
        }
        ensure!(
            promised.peek().is_none(),
            "{} of {} acknowledged records are missing or out of order in a log of {}; the \
             first is {:?}",
            promised.len(),
            self.promised.len(),
            log.len(),
            promised.peek().map(|value| String::from_utf8_lossy(value))
        );
        Ok(())
    }

    /// Returns the offsets of acknowledged records that are missing from the log, and stops
    /// expecting them.
    pub(super) async fn take_what_is_lost(&mut self) -> Result<Vec<Offset>> {
        let log = by_offset(self.settled_log().await?);
        let is_there = |promised: &Promised| {
            let record = promised.offset.and_then(|offset| log.get(&offset));
            record.is_some_and(|record| record.value.as_ref() == Some(&promised.value))
        };
        let (kept, lost): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.promised).into_iter().partition(is_there);
        self.promised = kept;
        Ok(lost.into_iter().filter_map(|promised| promised.offset).collect())
    }

    /// Stops expecting the records below `offset`.
    pub(super) fn forget_before(&mut self, offset: Offset) {
        self.promised.retain(|promised| promised.offset.is_some_and(|at| at >= offset));
    }

    /// The offset of the last acknowledged record.
    pub(super) fn last_promised(&self) -> Option<Offset> {
        self.promised.last()?.offset
    }

    /// Waits for quiescence, then reads the whole partition.
    pub(super) async fn settled_log(&self) -> Result<Vec<ConsumerRecord>> {
        convergence::until_at_rest(&self.world).await?;
        read_log(&self.world.history, &self.cluster, &self.partition).await
    }
}

/// The fixture's topic: one partition with three replicas.
pub(super) fn topic(flush: Flush) -> NewTopic {
    small_topic(TOPIC, 1, flush).replication_factor(3)
}

fn numbered(of: &TopicPartition, number: usize) -> (Bytes, ProducerRecord) {
    let value = Bytes::from(format!("record {number} {}", ".".repeat(number * 37 % 400)));
    let record = ProducerRecord::new(of.topic.clone(), value.clone()).with_partition(of.partition);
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
pub(super) fn acknowledged(sent: Vec<Sent>) -> impl Iterator<Item = Promised> {
    let promised = |(value, answer): Sent| Some(Promised { value, offset: answer.ok()? });
    sent.into_iter().filter_map(promised)
}

/// Options for an idempotent acks=all producer with a long delivery timeout.
pub(super) fn patiently() -> ProducerOptions {
    ProducerOptions {
        acks: Acks::All,
        idempotence: true,
        ack_timeout: Duration::from_secs(2),
        delivery_timeout: PATIENCE,
        block_max: PATIENCE,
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
        let answer = match queued {
            Ok(queued) => queued.delivery().await.map(|delivery| delivery.offset),
            Err(error) => Err(error),
        };
        sent.push((value, answer));
    }
    sent
}

/// Sleeps for a random time of up to `max_ms` milliseconds.
pub(super) async fn moments(at_most: u64) {
    // A killed process stops at once, but is cleaned up slightly later.
    let burial = 2;
    sleep(Duration::from_millis(thread_rng().gen_range(burial..=at_most.max(burial)))).await;
}
