//! Consumer workloads that run during faults, and functions that read the final logs.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use client::{
    Admin, Cluster, Consumer, ConsumerOptions, ConsumerRecord, Isolation, OffsetReset, OffsetSpec,
    offsets::ListedOffset,
};
use protocol::{Offset, Timestamp, TopicPartition};
use tokio::{
    task::JoinHandle,
    time::{Instant, timeout},
};

use super::StopSignal;
use crate::{
    entity::{self, Rng, task_rng},
    history::{ClientAction, History, Kind, ProcessId, Reason},
    world::World,
};

/// The timeout of one poll.
const POLL_TIME_MAX: Duration = Duration::from_millis(300);

/// The time limit for reading all logs once faults have ended.
const READ_TIME_MAX: Duration = Duration::from_secs(60);

/// The time limit for a consumer to reach the log ends once faults have ended.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(20);

/// The results of one consumer.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    /// The records, in the order of delivery.
    pub(crate) records: Vec<ConsumerRecord>,
    /// Records delivered at an unexpected offset.
    pub(crate) unexpected: Vec<UnexpectedRecord>,
    /// Records delivered from paused partitions.
    pub(crate) while_paused: Vec<(TopicPartition, Offset)>,
    /// The first record after each seek by timestamp.
    pub(crate) found_by_time: Vec<(Timestamp, TopicPartition, Offset)>,
    /// Errors that the client does not retry.
    pub(crate) errors: Vec<client::Error>,
}

/// A record delivered at an unexpected offset.
#[derive(Debug)]
pub(crate) struct UnexpectedRecord {
    /// The record's partition.
    pub(crate) partition: TopicPartition,
    /// The record's offset.
    pub(crate) offset: Offset,
    /// The position that was expected.
    pub(crate) expected: Expected,
}

/// The next record that a consumer must receive from a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    /// The record at this offset.
    Exactly(Offset),
    /// A record at or above this offset, up to which the consumer has already read.
    AtLeast(Offset),
    /// The first record with at least this timestamp.
    Since(Timestamp),
}

impl Expected {
    fn allows(self, offset: Offset) -> bool {
        match self {
            Self::Exactly(next) => offset == next,
            Self::AtLeast(first) => offset >= first,
            // Checked later, against the final log.
            Self::Since(_) => true,
        }
    }
}

/// A consumer's access pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadPattern {
    /// Reads sequentially from the beginning.
    Straight,
    /// Seeks to a random position now and then.
    Wandering,
}

/// A running consumer.
#[derive(Debug)]
pub(crate) struct ConsumerWorkload(JoinHandle<Result<Reader>>);

impl ConsumerWorkload {
    /// Starts a consumer of these partitions, which runs until `stop` is signalled.
    #[must_use]
    pub(crate) fn start(
        world: &World,
        partitions: &[TopicPartition],
        pattern: ReadPattern,
        options: ConsumerOptions,
        stop: &StopSignal,
    ) -> Self {
        let (world, partitions, stop) = (world.clone(), partitions.to_vec(), stop.clone());
        Self(entity::spawn_as("consumer", async move {
            let mut reader = Reader::new(world, partitions, options).await?;
            while !stop.is_stopped() {
                reader.read_some().await;
                if task_rng().gen_bool(0.05) {
                    reader.pause_or_resume()?;
                }
                if pattern == ReadPattern::Wandering && task_rng().gen_bool(0.05) {
                    reader.seek_randomly()?;
                }
            }
            Ok(reader)
        }))
    }

    /// Waits for the consumer to end after the stop signal.
    ///
    /// # Errors
    /// The consumer fails or does not end in time.
    pub(crate) async fn finish(self) -> Result<Reads> {
        Ok(self.reader().await?.reads)
    }

    /// Like [`Self::finish`], and then reads up to `ends`.
    ///
    /// # Errors
    /// The consumer fails, or does not reach `ends` in time.
    pub(crate) async fn finish_at(self, ends: &BTreeMap<TopicPartition, Offset>) -> Result<Reads> {
        let mut reader = self.reader().await?;
        reader.consumer.resume(&reader.partitions)?;
        let reading = timeout(CATCH_UP_TIME_MAX, async {
            while !reader.is_at(ends) {
                reader.read_some().await;
            }
        });
        let has_caught_up = reading.await.is_ok();
        ensure!(has_caught_up, "a consumer is stuck at {:?}, before {ends:?}", reader.expected);
        Ok(reader.reads)
    }

    async fn reader(self) -> Result<Reader> {
        let ended =
            timeout(READ_TIME_MAX, self.0).await.context("timed out waiting for a consumer")?;
        ended.context("a consumer was cancelled")?
    }
}

/// A consumer and its results.
#[derive(Debug)]
struct Reader {
    world: World,
    partitions: Vec<TopicPartition>,
    consumer: Consumer,
    expected: BTreeMap<TopicPartition, Expected>,
    /// The offset after the highest record received from each partition.
    seen: BTreeMap<TopicPartition, Offset>,
    reads: Reads,
    process: ProcessId,
}

impl Reader {
    async fn new(
        world: World,
        partitions: Vec<TopicPartition>,
        options: ConsumerOptions,
    ) -> Result<Self> {
        let options = ConsumerOptions { offset_reset: OffsetReset::Earliest, ..options };
        let mut consumer = Consumer::new(world.client().await?, options);
        if let Some(rack) = world.any_broker().spec().rack {
            consumer = consumer.with_rack(rack);
        }
        consumer.assign(partitions.iter().cloned());
        let beginning = |at: &TopicPartition| (at.clone(), Expected::Exactly(Offset(0)));
        let expected = partitions.iter().map(beginning).collect();
        let seen = BTreeMap::new();
        let (process, reads) = (world.history.new_process(), Reads::default());
        let mut reader = Self { world, partitions, consumer, expected, seen, reads, process };
        reader.record_assignment(true);
        Ok(reader)
    }

    /// Continues as a new process in the history, because order is not required across a seek.
    fn record_assignment(&mut self, from_the_beginning: bool) {
        let history = &self.world.history;
        self.process = history.new_process();
        let partitions = self.partitions.clone();
        history.record_completed(
            self.process,
            ClientAction::Assign { partitions, from_the_beginning },
        );
    }

    async fn read_some(&mut self) {
        let history = self.world.history.clone();
        history.record(self.process, Kind::Invoke, ClientAction::Poll { records: Vec::new() });
        match self.consumer.poll(POLL_TIME_MAX).await {
            Err(error) => {
                self.world.trace.note(format_args!("reader: {error}"));
                let reason = Reason::of(&error);
                history.record(
                    self.process,
                    Kind::Fail(reason),
                    ClientAction::Poll { records: Vec::new() },
                );
                self.reads.errors.push(error);
            }
            Ok(records) => {
                history.record(self.process, Kind::Ok, polled(&records));
                records.into_iter().for_each(|record| self.check_and_record(record));
            }
        }
    }

    fn check_and_record(&mut self, record: ConsumerRecord) {
        let (partition, offset) = (&record.partition, record.offset);
        if self.consumer.paused().any(|paused| paused == partition) {
            self.reads.while_paused.push((partition.clone(), offset));
        }
        let next = Expected::Exactly(offset.plus(1));
        let expected = self.expected.insert(partition.clone(), next);
        let expected = expected.expect("every partition has an expected position");
        if let Expected::Since(time) = expected {
            self.reads.found_by_time.push((time, partition.clone(), offset));
        }
        if !expected.allows(offset) {
            self.reads.unexpected.push(UnexpectedRecord {
                partition: partition.clone(),
                offset,
                expected,
            });
        }
        let seen = self.seen.entry(partition.clone()).or_insert(Offset(0));
        *seen = offset.plus(1).max(*seen);
        self.reads.records.push(record);
    }

    fn pause_or_resume(&mut self) -> Result<()> {
        if self.consumer.paused().next().is_some() {
            self.world.trace.note("reader: resume");
            self.consumer.resume(&self.partitions)?;
        } else {
            let some = self.partitions.iter().filter(|_| task_rng().gen_bool(0.5));
            self.world.trace.note("reader: pause");
            self.consumer.pause(some)?;
        }
        Ok(())
    }

    fn seek_randomly(&mut self) -> Result<()> {
        self.record_assignment(false);
        let mut rng = task_rng();
        let partition = self.partitions[rng.gen_range(0..self.partitions.len())].clone();
        let seen = self.seen.get(&partition).copied().unwrap_or(Offset(0));
        let records = self.reads.records.iter().filter(|record| record.partition == partition);
        let records: Vec<&ConsumerRecord> = records.collect();
        let some = (!records.is_empty()).then(|| records[rng.gen_range(0..records.len())]);
        let (place, expected) = match (rng.gen_range(0..6), some) {
            (0, _) => (OffsetSpec::Beginning, Expected::Exactly(Offset(0))),
            (1, _) => (OffsetSpec::End, Expected::AtLeast(seen)),
            (2, Some(record)) => {
                (OffsetSpec::Time(record.timestamp), Expected::Since(record.timestamp))
            }
            (3, Some(record)) => {
                let next = record.offset.plus(1);
                self.consumer.seek_with_epoch(&partition, next, record.leader_epoch)?;
                self.expected.insert(partition, Expected::Exactly(next));
                return Ok(());
            }
            _ => {
                let offset = Offset(rng.gen_range(0..=seen.0));
                (OffsetSpec::At(offset), Expected::Exactly(offset))
            }
        };
        self.world.trace.note(format_args!(
            "reader: {} records, now {place:?} of {partition}",
            self.reads.records.len()
        ));
        self.consumer.seek(&partition, place)?;
        self.expected.insert(partition, expected);
        Ok(())
    }

    fn is_at(&self, ends: &BTreeMap<TopicPartition, Offset>) -> bool {
        ends.iter().all(|(partition, end)| {
            matches!(self.expected.get(partition), Some(Expected::Exactly(next)) if next >= end)
        })
    }
}

/// The records of each partition.
pub(crate) type Logs = BTreeMap<TopicPartition, Vec<ConsumerRecord>>;

/// Fetches the latest offset of each partition.
///
/// # Errors
/// ListOffsets fails or returns no offset.
pub(crate) async fn ends(
    cluster: &Cluster,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, Offset>> {
    let ends = partitions.iter().map(|partition| (partition.clone(), OffsetSpec::End)).collect();
    let ends = Admin::new(cluster.clone()).list_offsets(&ends, Isolation::ReadUncommitted).await?;
    let end = |(partition, found): (TopicPartition, ListedOffset)| {
        Ok((partition, found.offset.context("ListOffsets returned no offset")?))
    };
    ends.into_iter().map(end).collect()
}

/// Reads each partition from offset 0 to its latest offset, and records this as the final read in
/// the history. An acknowledged record that it lacks counts as lost, unless more records are sent
/// afterwards.
///
/// # Errors
/// A request fails, or reading takes too long.
pub(crate) async fn read_everything(
    history: &History,
    cluster: &Cluster,
    partitions: &[TopicPartition],
) -> Result<Logs> {
    let process = history.new_process();
    let assign = ClientAction::Assign { partitions: partitions.to_vec(), from_the_beginning: true };
    history.record_completed(process, assign);
    let logs =
        read_all(cluster, partitions, |kind, action| history.record(process, kind, action)).await?;
    history.mark_read_to_end(partitions);
    Ok(logs)
}

/// Like [`read_everything`], for one partition.
///
/// # Errors
/// A request fails, or reading takes too long.
pub(crate) async fn read_log(
    history: &History,
    cluster: &Cluster,
    partition: &TopicPartition,
) -> Result<Vec<ConsumerRecord>> {
    let mut logs = read_everything(history, cluster, std::slice::from_ref(partition)).await?;
    logs.remove(partition).context("the partition was not read")
}

/// Reads a partition up to its current latest offset, while producers may still be writing. The
/// read is not recorded in the history, whose checker does not model compaction.
///
/// # Errors
/// A request fails, or reading takes too long.
pub(crate) async fn read_without_history(
    cluster: &Cluster,
    partition: &TopicPartition,
) -> Result<Vec<ConsumerRecord>> {
    let reading = async {
        let end = ends(cluster, std::slice::from_ref(partition)).await?;
        let end = end.get(partition).copied().context("no result for the partition")?;
        let mut log = read_up_to(cluster, partition, end, &|_, _| {}).await?;
        log.retain(|record| record.offset < end);
        Ok(log)
    };
    timeout(READ_TIME_MAX, reading).await.context("timed out reading a log")?
}

async fn read_all(
    cluster: &Cluster,
    partitions: &[TopicPartition],
    note: impl Fn(Kind, ClientAction),
) -> Result<Logs> {
    let reading = async {
        note(Kind::Invoke, ClientAction::LatestOffsets { ends: BTreeMap::new() });
        let ends = ends(cluster, partitions).await?;
        note(Kind::Ok, ClientAction::LatestOffsets { ends: ends.clone() });
        let mut logs = Logs::new();
        for (partition, end) in ends {
            let log = read_partition(cluster, &partition, end, &note).await;
            logs.insert(partition.clone(), log.with_context(|| format!("reading {partition}"))?);
        }
        Ok(logs)
    };
    timeout(READ_TIME_MAX, reading).await.context("timed out reading the logs")?
}

/// Reads one partition from offset 0, and checks that it ends at `end`.
async fn read_partition(
    cluster: &Cluster,
    partition: &TopicPartition,
    end: Offset,
    note: &impl Fn(Kind, ClientAction),
) -> Result<Vec<ConsumerRecord>> {
    let records = read_up_to(cluster, partition, end, note).await?;
    match records.last() {
        Some(last) if last.offset.plus(1) != end => {
            bail!("offset {} is beyond the latest offset {end}", last.offset)
        }
        _ => Ok(records),
    }
}

/// Reads one partition from offset 0 until it has all records below `end`.
async fn read_up_to(
    cluster: &Cluster,
    partition: &TopicPartition,
    end: Offset,
    note: &impl Fn(Kind, ClientAction),
) -> Result<Vec<ConsumerRecord>> {
    let options =
        ConsumerOptions { offset_reset: OffsetReset::None, ..ConsumerOptions::kafka_defaults() };
    let mut consumer = Consumer::new(cluster.clone(), options);
    consumer.assign([partition.clone()]);
    consumer.seek(partition, OffsetSpec::At(Offset(0)))?;
    let mut records: Vec<ConsumerRecord> = Vec::new();
    let deadline = Instant::now() + READ_TIME_MAX;
    while records.last().map_or(Offset(0), |last| last.offset.plus(1)) < end {
        ensure!(Instant::now() < deadline, "timed out after reading {} records", records.len());
        note(Kind::Invoke, ClientAction::Poll { records: Vec::new() });
        let batch = consumer.poll(POLL_TIME_MAX).await?;
        note(Kind::Ok, polled(&batch));
        records.extend(batch);
    }
    Ok(records)
}

/// Converts the records of a poll into an operation of the history.
pub(super) fn polled(records: &[ConsumerRecord]) -> ClientAction {
    let read = |record: &ConsumerRecord| {
        let value = record.value.clone().unwrap_or_default();
        (record.partition.clone(), record.offset, value)
    };
    ClientAction::Poll { records: records.iter().map(read).collect() }
}
