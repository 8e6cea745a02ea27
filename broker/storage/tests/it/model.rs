//! A reference model of a log, and the checks that compare a real log with it.

use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::Arc,
};

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, ProducerStateEntry, Sequence,
    Timestamp, TopicPartition,
    records::{Batch, BatchBuilder, BatchHeader, BatchOptions, Compression},
};
use simdisk::{CrashOutcome, Rng, SimDisk};
use storage::{
    CheckOutcome, Error, FirstBatch, Log, LogConfig, LogDir, Replay, SegmentCheck, TimestampOffset,
};

pub(crate) const DIR: &str = "/data";

pub(crate) fn partition() -> TopicPartition {
    TopicPartition { topic: "orders".into(), partition: PartitionIndex(0) }
}

/// A config with limits small enough to produce many segments and index entries in a short run.
pub(crate) fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 3000,
        segment_index_bytes: 120,
        index_interval_bytes: 200,
        retention_ms: None,
        ..LogConfig::default()
    }
}

/// All batches that were appended and not truncated, by base offset.
#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    pub(crate) batches: BTreeMap<Offset, Bytes>,
    /// All records below this offset must survive any crash.
    pub(crate) durable_end: Offset,
    pub(crate) epoch: LeaderEpoch,
}

/// Each producer's epoch, last sequence and last offset.
pub(crate) type Producers = BTreeMap<ProducerId, (ProducerEpoch, Sequence, Offset)>;

#[derive(Debug, Default)]
pub(crate) struct Replayed(pub(crate) Producers);

impl Replay for Replayed {
    fn snapshot(&mut self, entries: &mut dyn Iterator<Item = ProducerStateEntry>) {
        assert!(self.0.is_empty(), "the snapshot must be replayed first, and only once");
        for entry in entries {
            let state = (entry.producer_epoch, entry.last_sequence, entry.last_offset);
            self.0.insert(entry.producer_id, state);
        }
    }

    fn batch(&mut self, header: &BatchHeader) {
        update_producer(&mut self.0, header);
    }

    /// A check writes a lost snapshot from these, and the next segment's check needs it.
    fn state(&self) -> Option<Box<dyn storage::ProducerState>> {
        Some(Box::new(snapshot_entries(self.0.clone())))
    }
}

fn snapshot_entries(producers: Producers) -> Vec<ProducerStateEntry> {
    let entry = |(id, (epoch, sequence, offset)): (ProducerId, _)| ProducerStateEntry {
        producer_id: id,
        producer_epoch: epoch,
        last_sequence: sequence,
        last_offset: offset,
        offset_delta: 0,
        timestamp: Timestamp(0),
        coordinator_epoch: -1,
        current_txn_first_offset: None,
    };
    producers.into_iter().map(entry).collect()
}

fn update_producer(producers: &mut Producers, header: &BatchHeader) {
    if header.has_producer_id() {
        let state = (header.producer_epoch, header.last_sequence(), header.last_offset());
        producers.insert(header.producer_id, state);
    }
}

impl Model {
    pub(crate) fn headers(&self) -> impl DoubleEndedIterator<Item = BatchHeader> {
        self.batches.values().map(|batch| BatchHeader::parse(batch).unwrap())
    }

    pub(crate) fn end(&self) -> Offset {
        self.headers().next_back().map_or(Offset(0), |header| header.next_offset())
    }

    pub(crate) fn producers(&self) -> Producers {
        let mut producers = Producers::new();
        self.headers().for_each(|header| update_producer(&mut producers, &header));
        producers
    }

    pub(crate) fn snapshot(&self) -> Vec<ProducerStateEntry> {
        snapshot_entries(self.producers())
    }

    /// Generates a random batch at `base_offset`.
    pub(crate) fn new_batch(&self, base_offset: Offset, rng: &mut Rng) -> Bytes {
        let mut builder = BatchBuilder::new();
        let len = if rng.percent(10) { 1500 } else { rng.below(120) };
        let value = vec![u8::try_from(rng.below(256)).unwrap(); usize::try_from(len).unwrap()];
        for _ in 0..=rng.below(4) {
            // The jitter makes timestamps mostly, but not always, ascend.
            let jitter = i64::try_from(rng.below(60)).unwrap();
            builder.append(Timestamp(base_offset.0 * 10 + jitter), None, Some(&value), &[]);
        }
        let idempotent = rng.percent(50);
        let codecs = [Compression::None, Compression::None, Compression::Zstd, Compression::Gzip];
        builder.finish(&BatchOptions {
            base_offset,
            partition_leader_epoch: self.epoch,
            compression: codecs[usize::try_from(rng.below(4)).unwrap()],
            producer_id: if idempotent {
                ProducerId(i64::try_from(rng.below(5)).unwrap())
            } else {
                ProducerId::default()
            },
            producer_epoch: ProducerEpoch(if idempotent { 1 } else { -1 }),
            base_sequence: Sequence(if idempotent {
                i32::try_from(base_offset.0).unwrap()
            } else {
                -1
            }),
            ..BatchOptions::default()
        })
    }

    pub(crate) fn insert(&mut self, batches: &[u8]) {
        for batch in split(batches) {
            let header = BatchHeader::parse(&batch).unwrap();
            self.batches.insert(header.base_offset, batch);
        }
    }

    /// Truncates the model to the log's new end offset.
    pub(crate) fn truncate(&mut self, end: Offset) {
        self.batches.retain(|_, batch| BatchHeader::parse(batch).unwrap().next_offset() <= end);
        self.durable_end = self.durable_end.min(end);
    }

    /// The expected log end offset after a truncation to `offset`.
    pub(crate) fn truncated_end(&self, offset: Offset) -> Offset {
        let header = self.headers().rfind(|header| header.base_offset <= offset);
        header.map_or(offset, |h| if h.last_offset() >= offset { h.base_offset } else { offset })
    }

    /// Asserts that the log holds exactly the model's batches from its start offset on, and that
    /// lookups find them.
    pub(crate) fn check(&self, log: &Log, rng: &mut Rng) {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        assert_eq!(end, self.end().max(start), "the log end offset differs from the model's");
        let max_bytes = [1, 100, 1000, 100_000][usize::try_from(rng.below(4)).unwrap()];
        let mut at = start;
        while at < end {
            let batch = self.batch_of(at);
            let bytes = read(log, at, max_bytes, end).unwrap();
            assert!(!bytes.is_empty(), "offset {at} of {start}..{end} is missing");
            let mut expected = self.batches.range(BatchHeader::parse(batch).unwrap().base_offset..);
            for found in split(&bytes) {
                assert_eq!(found, *expected.next().unwrap().1, "at offset {at}");
                at = BatchHeader::parse(&found).unwrap().next_offset();
            }
        }
        assert!(read(log, end, max_bytes, end).unwrap().is_empty());
        for _ in 0..5 {
            self.check_offset(log, rng);
            self.check_timestamp(log, rng);
        }
        for header in self.headers().filter(|header| header.base_offset >= start) {
            assert_eq!(
                log.epoch_for_offset(header.base_offset),
                Some(header.partition_leader_epoch)
            );
        }
    }

    fn batch_of(&self, offset: Offset) -> &Bytes {
        self.batches.range(..=offset).next_back().unwrap().1
    }

    /// Asserts that a read at a random offset returns the model's batch.
    fn check_offset(&self, log: &Log, rng: &mut Rng) {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        if start == end {
            return;
        }
        let len = u64::try_from(end.0 - start.0).unwrap();
        let offset = start.plus(i64::try_from(rng.below(len)).unwrap());
        let up_to = start.plus(i64::try_from(rng.below(len + 1)).unwrap());
        let slice = log.locate(offset, 1, up_to, FirstBatch::Whole).unwrap();
        let batch = self.batch_of(offset);
        let visible = BatchHeader::parse(batch).unwrap().next_offset() <= up_to;
        let expected = if visible { batch.clone() } else { Bytes::new() };
        if let Some(hot) = slice.read_cached().unwrap() {
            assert_eq!(hot, expected);
        }
        assert_eq!(slice.read().unwrap(), expected, "offset {offset} up to {up_to}");
    }

    fn check_timestamp(&self, log: &Log, rng: &mut Rng) {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        let target = u64::try_from(end.0 * 10 + 100).unwrap();
        let target = Timestamp(i64::try_from(rng.below(target)).unwrap());
        let records: Vec<TimestampOffset> = self.records(start).collect();
        let found = log.find_timestamp(target).run().unwrap();
        let expected = records.iter().find(|record| record.timestamp >= target);
        assert_eq!(found.as_ref(), expected, "first at or after {target}");

        // Skip this check if the log start offset is inside a segment, whose largest timestamp may
        // belong to a deleted record.
        let max = records.iter().map(|record| record.timestamp).max();
        if log.segment_base_offsets().next() == Some(start) {
            let expected = records.iter().find(|record| Some(record.timestamp) == max);
            assert_eq!(log.find_max_timestamp().run().unwrap().as_ref(), expected);
        }
    }

    fn records(&self, start: Offset) -> impl Iterator<Item = TimestampOffset> {
        let records = self.batches.values().flat_map(|bytes| {
            let batch = Batch::decode(bytes, 1 << 20).unwrap();
            let leader_epoch = Some(batch.header().partition_leader_epoch);
            let records: Vec<_> = batch.owned_records().map(Result::unwrap).collect();
            records.into_iter().map(move |record| TimestampOffset {
                timestamp: record.timestamp,
                offset: record.offset,
                leader_epoch,
            })
        });
        records.filter(move |record| record.offset >= start)
    }

    /// Asserts that the replayed state matches the model, and includes every producer that has a
    /// batch in the log.
    pub(crate) fn check_producers(&self, log: &Log, replayed: &Producers) {
        let all = self.producers();
        for (id, state) in replayed {
            assert_eq!(all.get(id), Some(state), "producer {id}");
        }
        for header in self.headers().filter(|h| h.base_offset >= log.log_start_offset()) {
            if header.has_producer_id() {
                assert!(replayed.contains_key(&header.producer_id), "{header:?}");
            }
        }
    }
}

pub(crate) fn split(bytes: &[u8]) -> Vec<Bytes> {
    let mut at = 0;
    let mut batches = Vec::new();
    while at < bytes.len() {
        let len = BatchHeader::parse(&bytes[at..]).unwrap().size_in_bytes();
        batches.push(Bytes::copy_from_slice(&bytes[at..at + len]));
        at += len;
    }
    batches
}

pub(crate) fn read(
    log: &Log,
    from: Offset,
    max_bytes: usize,
    up_to: Offset,
) -> Result<Bytes, Error> {
    log.locate(from, max_bytes, up_to, FirstBatch::Whole)?.read()
}

pub(crate) fn open_dir(disk: &SimDisk) -> Result<Arc<LogDir>, Error> {
    // Fewer descriptors than a segment has files, so that crashes and faults hit evicted files.
    let cached = storage::disk::CachedDisk::new(Arc::new(disk.clone()), 2);
    LogDir::open(Arc::new(cached), Path::new(DIR))
}

pub(crate) fn open_log(disk: &SimDisk, config: LogConfig) -> Result<(Log, Producers), Error> {
    let dir = open_dir(disk)?;
    let mut replayed = Replayed::default();
    let log = if dir.partitions()?.is_empty() {
        dir.create_log(&partition(), None, config, Timestamp(0))?
    } else {
        let topic_id = dir.topic_id(&partition())?;
        dir.open_log(&partition(), topic_id, config, Timestamp(0), &mut replayed)?
    };
    Ok((log, replayed.0))
}

/// Opens an existing log as the broker does, without the sync after recovery.
pub(crate) fn open_log_unsynced(disk: &SimDisk) -> Result<(Log, Producers), Error> {
    let (dir, mut replayed) = (open_dir(disk)?, Replayed::default());
    let log = dir.open_log_unsynced(&partition(), None, config(), Timestamp(0), &mut replayed)?;
    Ok((log, replayed.0))
}

/// Runs one check of a segment to its end, as the broker does in the background.
pub(crate) fn run_check(log: &mut Log, mut check: SegmentCheck) -> Result<CheckOutcome, Error> {
    let mut replayed = Replayed::default();
    assert!(log.resume_check(&mut check));
    while check.step(&mut replayed)?.is_some() {}
    check.rebuild(&replayed)?;
    Ok(log.finish_check(&mut check, Timestamp(0)))
}

/// Verifies the transaction indexes that no checksum confirms, and runs the other checks that are due.
pub(crate) fn run_due_checks(log: &mut Log) -> Result<(), Error> {
    log.verify_txn_indexes_in(&(Offset(0)..Offset(i64::MAX)));
    while let Some(check) = log.begin_due_check() {
        run_check(log, check)?;
    }
    Ok(())
}

/// Appends a batch to a log and its model.
pub(crate) fn append(log: &mut Log, model: &mut Model, rng: &mut Rng) -> Result<(), Error> {
    let batch = model.new_batch(log.log_end_offset(), rng);
    let header = BatchHeader::parse(&batch).unwrap();
    let snapshot = || model.snapshot();
    let result = log.append(&batch, &header, Timestamp(0), snapshot);
    // A failed append may still be in the log after a crash.
    model.insert(&batch);
    result
}

/// Checks each outcome, and names the one that fails with its files.
pub(crate) fn check_each(outcomes: Vec<CrashOutcome>, mut check: impl FnMut(&CrashOutcome)) {
    eprintln!("{} crash outcomes", outcomes.len());
    assert!(outcomes.iter().any(|it| !it.is_after_last), "the operations changed no file");
    let dir = Path::new(DIR).join(partition().to_string());
    for outcome in outcomes {
        let files = outcome.disk.look_at_names(&dir, |names| names.collect::<Vec<_>>().join(" "));
        let result = catch_unwind(AssertUnwindSafe(|| check(&outcome)));
        assert!(result.is_ok(), "{outcome}, which leaves {files:?}");
    }
}

/// Returns whether the log needed a sync.
pub(crate) fn sync(log: &mut Log) -> bool {
    let Some(job) = log.begin_sync() else { return false };
    job.run().unwrap();
    log.finish_sync(job);
    true
}
