//! A model-based test of compaction: random operations on a log that is being cleaned, with crashes
//! at any write and during recovery, checked against all records written.

use std::{collections::BTreeMap, ops::Range, path::Path};

use bytes::Bytes;
use proptest::{collection::vec, prelude::*, sample::select};
use protocol::{
    Offset, ProducerEpoch, ProducerId, ProducerStateEntry, Sequence, Timestamp,
    records::{Batch, BatchBuilder, BatchHeader, BatchOptions, Compression, Record},
};
use simdisk::{Crash, SimDisk};
use storage::{
    Cleaner, CleanerStep, Error, FirstBatch, Log, LogConfig,
    disk::{Disk as _, read_file},
};

use crate::model::{DIR, check_each, open_log, split};

const DELETE_RETENTION_MS: i64 = 100;

#[derive(Clone, Debug)]
enum Step {
    /// Appends records, each given as a key and whether it is a tombstone.
    Write(Vec<(u8, bool)>, Compression, Option<i64>),
    Roll,
    Sync,
    Checkpoint,
    Wait(i64),
    /// Advances the high watermark to this many offsets below the log end.
    Replicate(i64),
    /// Truncates up to this many offsets, but not below the high watermark.
    Truncate(i64),
    /// Continues or starts a cleaning round. With `crash_after`, the machine crashes that many
    /// changes into a swap.
    Clean {
        steps: usize,
        memory_bytes: usize,
        crash_after: Option<u64>,
    },
    /// Runs retention, which deletes only if the policy includes `delete`.
    Retain,
    /// Advances the slow consumer by one batch.
    Read,
    /// Crashes the machine after this many changes, and again during each listed recovery.
    CrashAfter {
        changes: u64,
        recovering: Vec<(u64, bool)>,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let records = vec((0..6u8, prop::bool::weighted(0.2)), 1..5);
    let codec = select(vec![Compression::None, Compression::None, Compression::Lz4]);
    let recovering = vec((0..15u64, any::<bool>()), 0..3);
    let step = prop_oneof![
        12 => (records, codec, prop::option::of(0..3i64))
            .prop_map(|(records, codec, producer)| Step::Write(records, codec, producer)),
        4 => Just(Step::Roll),
        4 => Just(Step::Sync),
        1 => Just(Step::Checkpoint),
        4 => (0..60i64).prop_map(Step::Wait),
        4 => (0..8i64).prop_map(Step::Replicate),
        1 => (0..8i64).prop_map(Step::Truncate),
        8 => (1..8usize, select(vec![24, 100, 10_000]), prop::option::weighted(0.2, 0..16u64))
            .prop_map(|(steps, memory_bytes, crash_after)| {
                Step::Clean { steps, memory_bytes, crash_after }
            }),
        2 => Just(Step::Retain),
        8 => Just(Step::Read),
        1 => (0..40u64, recovering)
            .prop_map(|(changes, recovering)| Step::CrashAfter { changes, recovering }),
    ];
    vec(step, 1..150)
}

const RETENTION_MS: i64 = 60;

/// A log config with `cleanup.policy` set to `compact`, or to `compact,delete`.
fn config(delete: bool) -> LogConfig {
    LogConfig {
        compact: true,
        delete,
        retention_ms: Some(RETENTION_MS),
        segment_bytes: 600,
        index_interval_bytes: 100,
        delete_retention_ms: DELETE_RETENTION_MS,
        ..LogConfig::default()
    }
}

type Values = BTreeMap<Bytes, Bytes>;

fn apply(values: &mut Values, record: &Record) {
    let key = record.key.clone().unwrap();
    match &record.value {
        Some(value) => values.insert(key, value.clone()),
        None => values.remove(&key),
    };
}

fn values<'a>(records: impl IntoIterator<Item = &'a Record>) -> Values {
    let mut values = Values::new();
    records.into_iter().for_each(|record| apply(&mut values, record));
    values
}

fn decode(batch: &Bytes) -> Batch {
    Batch::decode(batch, 1 << 20).unwrap()
}

fn records(batches: &[Bytes]) -> Vec<Record> {
    let records = |batch| decode(batch).owned_records().map(Result::unwrap).collect::<Vec<_>>();
    batches.iter().flat_map(records).collect()
}

fn end_of(batch: &Bytes) -> Offset {
    BatchHeader::parse(batch).unwrap().next_offset()
}

/// All batches from the log start offset on.
fn read_all(log: &Log) -> Vec<Bytes> {
    let (mut at, end) = (log.log_start_offset(), log.log_end_offset());
    let mut batches = Vec::new();
    while at < end {
        let bytes = log.locate(at, 500, end, FirstBatch::Whole).unwrap().read().unwrap();
        assert!(!bytes.is_empty(), "read at offset {at} returned nothing before log end {end}");
        batches.extend(split(&bytes));
        at = end_of(batches.last().unwrap());
    }
    batches
}

/// A slow consumer that reads the log from its start, one batch at a time.
struct Consumer {
    since: i64,
    at: Offset,
    values: Values,
}

struct Run {
    disk: SimDisk,
    config: LogConfig,
    now: i64,
    /// Every record that was written and not truncated since.
    written: BTreeMap<Offset, Record>,
    /// The batches in the log.
    batches: Vec<Bytes>,
    /// The batches in the log once the swap in progress completes.
    next_batches: Option<Vec<Bytes>>,
    durable_end: Offset,
    high_watermark: Offset,
    producers: BTreeMap<i64, ProducerStateEntry>,
    cleaner: Option<Cleaner>,
    consumer: Consumer,
    recovering: Vec<(u64, bool)>,
}

impl Run {
    fn new(seed: u64, delete: bool) -> Self {
        Self {
            disk: SimDisk::new(seed),
            config: config(delete),
            now: 1000,
            written: BTreeMap::new(),
            batches: Vec::new(),
            next_batches: None,
            durable_end: Offset(0),
            high_watermark: Offset(0),
            producers: BTreeMap::new(),
            cleaner: None,
            consumer: Consumer { since: 1000, at: Offset(0), values: Values::new() },
            recovering: Vec::new(),
        }
    }

    fn step(&mut self, log: &mut Log, step: &Step) -> Result<(), Error> {
        let end = log.log_end_offset();
        match step {
            Step::Write(records, codec, id) => self.write(log, records, *codec, *id)?,
            Step::Roll => log.roll(Timestamp(self.now), self.snapshot())?,
            Step::Sync => self.sync(log)?,
            Step::Checkpoint => log.log_dir().checkpoint()?,
            Step::Wait(ms) => self.now += ms,
            Step::Replicate(lag) => {
                self.high_watermark = self.high_watermark.max(end.plus(-lag));
            }
            Step::Truncate(count) => {
                let offset = self.high_watermark.max(end.plus(-count)).min(end);
                let first_removed = self.batches.iter().find(|batch| end_of(batch) > offset);
                let min_end =
                    first_removed.map_or(end, |b| BatchHeader::parse(b).unwrap().base_offset);
                self.durable_end = self.durable_end.min(min_end);
                let end = log.truncate_to(offset, Timestamp(self.now))?;
                self.on_truncation(end);
            }
            Step::Clean { steps, memory_bytes, crash_after } => {
                self.clean(log, *steps, *memory_bytes, *crash_after)?;
            }
            Step::Retain => {
                let (start, producers) = (log.log_start_offset(), self.snapshot());
                let now = Timestamp(self.now);
                log.delete_old_segments(now, self.high_watermark, || producers)?;
                assert!(log.log_start_offset() <= self.high_watermark.max(start));
                if log.log_start_offset() > start {
                    self.check_expired(log.log_start_offset());
                    self.on_log_start(log.log_start_offset());
                }
            }
            Step::Read => self.read(log),
            Step::CrashAfter { changes, recovering } => {
                self.disk.crash_after(*changes);
                self.recovering.clone_from(recovering);
            }
        }
        Ok(())
    }

    fn snapshot(&self) -> Vec<ProducerStateEntry> {
        self.producers.values().copied().collect()
    }

    fn write(
        &mut self,
        log: &mut Log,
        records: &[(u8, bool)],
        compression: Compression,
        id: Option<i64>,
    ) -> Result<(), Error> {
        let base_offset = log.log_end_offset();
        let mut builder = BatchBuilder::new();
        for (key, is_deleted) in records {
            let value = Some(base_offset.0.to_be_bytes()).filter(|_| !is_deleted);
            let value = value.as_ref().map(|value| &value[..]);
            builder.append(Timestamp(self.now), Some(&[*key]), value, &[]);
        }
        let batch = builder.finish(&BatchOptions {
            compression,
            base_offset,
            producer_id: id.map_or_else(ProducerId::default, ProducerId),
            producer_epoch: ProducerEpoch(if id.is_some() { 0 } else { -1 }),
            base_sequence: Sequence(id.map_or(-1, |_| i32::try_from(base_offset.0).unwrap())),
            ..BatchOptions::default()
        });
        // A failed append may still be in the log after a crash.
        let header = BatchHeader::parse(&batch).unwrap();
        let producers = self.snapshot();
        for record in decode(&batch).owned_records() {
            let record = record.unwrap();
            self.written.insert(record.offset, record);
        }
        self.batches.push(batch.clone());
        log.append(&batch, &header, Timestamp(self.now), || producers)?;
        self.update_producer(&header);
        Ok(())
    }

    fn update_producer(&mut self, header: &BatchHeader) {
        if header.has_producer_id() {
            self.producers.insert(
                header.producer_id.0,
                ProducerStateEntry {
                    producer_id: header.producer_id,
                    producer_epoch: header.producer_epoch,
                    last_sequence: header.last_sequence(),
                    last_offset: header.last_offset(),
                    offset_delta: header.last_offset_delta,
                    timestamp: header.max_timestamp,
                    coordinator_epoch: -1,
                    current_txn_first_offset: None,
                },
            );
        }
    }

    fn sync(&mut self, log: &mut Log) -> Result<(), Error> {
        if let Some(job) = log.begin_sync() {
            job.run()?;
            log.finish_sync(job);
            self.durable_end = log.recovery_point();
        }
        Ok(())
    }

    fn clean(
        &mut self,
        log: &mut Log,
        steps: usize,
        memory_bytes: usize,
        crash_after: Option<u64>,
    ) -> Result<(), Error> {
        if self.cleaner.is_none() {
            crate::model::run_due_checks(log)?;
            let to_clean = log.log_to_clean(Timestamp(self.now), self.high_watermark)?;
            let Some(to_clean) = to_clean else { return Ok(()) };
            let producers = self.snapshot();
            self.cleaner = Some(Cleaner::start(to_clean, producers, memory_bytes, [3; 16])?);
        }
        for _ in 0..steps {
            let cleaner = self.cleaner.as_mut().expect("a round is in progress");
            match cleaner.step(Timestamp(self.now))? {
                CleanerStep::Worked(_) => {}
                CleanerStep::Cleaned(cleaned) => {
                    self.next_batches =
                        Some(self.batches_after_replacement(log.log_start_offset()));
                    if let Some(changes) = crash_after {
                        self.disk.crash_after(changes);
                    }
                    let is_swapped = log.replace_segments(&cleaned)?;
                    let next = self.next_batches.take();
                    if !is_swapped {
                        self.cleaner = None;
                        break;
                    }
                    self.batches.clone_from(&next.unwrap());
                    self.check(log);
                }
                CleanerStep::Done => {
                    self.cleaner = None;
                    break;
                }
            }
        }
        Ok(())
    }

    /// The batches in the log once the `.cleaned` segment is swapped in. After a crash during retention, that
    /// segment may begin below the log `start`.
    fn batches_after_replacement(&self, start: Offset) -> Vec<Bytes> {
        let dir = Path::new(DIR).join("orders-0");
        let names = self.disk.list(&dir).unwrap().into_iter().map(|entry| entry.name);
        let name = names.into_iter().find(|name| name.ends_with(".log.cleaned")).unwrap();
        let cleaned = split(&read_file(&self.disk, &dir.join(&name)).unwrap().unwrap());
        let base_offset = Offset(name.split('.').next().unwrap().parse().unwrap());
        let end = end_of(cleaned.last().unwrap());
        let before = self.batches.iter().filter(|batch| end_of(batch) <= base_offset);
        let after = self.batches.iter().filter(|batch| end_of(batch) > end);
        before.chain(&cleaned).chain(after).filter(|batch| end_of(batch) > start).cloned().collect()
    }

    /// A consumer that reaches the high watermark within `delete.retention.ms` must have the
    /// correct value of every key.
    fn read(&mut self, log: &Log) {
        let up_to = self.high_watermark;
        let Consumer { since, at, values: seen } = &mut self.consumer;
        let bytes = log.locate(*at, 1, up_to, FirstBatch::Whole).unwrap().read().unwrap();
        if !bytes.is_empty() {
            decode(&bytes).owned_records().for_each(|record| apply(seen, &record.unwrap()));
            *at = end_of(&bytes);
            return;
        }
        if self.now - *since < DELETE_RETENTION_MS {
            assert_eq!(*seen, values(self.written.range(..*at).map(|(_, record)| record)));
        }
        self.restart_consumer(log.log_start_offset());
    }

    /// Asserts that retention deleted only expired records, and only under the `delete` policy. A
    /// batch that compaction emptied does not delay deletion.
    fn check_expired(&self, start: Offset) {
        assert!(self.config.delete, "retention deleted from a compact-only log");
        for record in records(&self.batches).iter().filter(|record| record.offset < start) {
            assert!(self.now - record.timestamp.0 > RETENTION_MS, "deleted too early: {record:?}");
        }
    }

    fn on_log_start(&mut self, start: Offset) {
        for batches in [Some(&mut self.batches), self.next_batches.as_mut()].into_iter().flatten() {
            batches.retain(|batch| end_of(batch) > start);
        }
        self.written = self.written.split_off(&start);
        self.producers.retain(|_, producer| producer.last_offset >= start);
        self.high_watermark = self.high_watermark.max(start);
        self.restart_consumer(start);
    }

    fn restart_consumer(&mut self, at: Offset) {
        self.consumer = Consumer { since: self.now, at, values: Values::new() };
    }

    fn on_truncation(&mut self, end: Offset) {
        self.batches.retain(|batch| end_of(batch) <= end);
        self.written.split_off(&end);
        self.durable_end = self.durable_end.min(end);
        self.high_watermark = self.high_watermark.min(end);
        self.producers.retain(|_, producer| producer.last_offset < end);
        for header in self.batches.clone().iter().map(|batch| BatchHeader::parse(batch).unwrap()) {
            self.update_producer(&header);
        }
        if self.consumer.at > end {
            self.restart_consumer(end);
        }
    }

    /// Asserts that the log yields the same value for every key as the uncompacted records, both at
    /// the log end and at the high watermark.
    fn check(&self, log: &Log) {
        assert_eq!(read_all(log), self.batches);
        let records = records(&self.batches);
        for record in &records {
            assert_eq!(*record, self.written[&record.offset]);
        }
        assert!(records.is_sorted_by(|a, b| a.offset < b.offset));
        for end in [log.log_end_offset(), self.high_watermark] {
            let left = values(records.iter().filter(|record| record.offset < end));
            assert_eq!(left, values(self.written.range(..end).map(|(_, record)| record)));
        }
        let headers = self.batches.iter().map(|batch| BatchHeader::parse(batch).unwrap());
        for producer in self.producers.values() {
            let last = headers.clone().rfind(|header| header.producer_id == producer.producer_id);
            assert_eq!(last.unwrap().last_sequence(), producer.last_sequence);
        }
    }

    /// Restarts the machine, possibly with more crashes during recovery. The log must be in the
    /// state before or after the interrupted change.
    fn recover(&mut self, power_lost: bool) -> Log {
        self.cleaner = None;
        let crash = |is_power| if is_power { Crash::Power } else { Crash::Process };
        self.disk.crash(crash(power_lost));
        self.disk = self.disk.reopen();
        for (changes, is_power) in std::mem::take(&mut self.recovering) {
            self.disk.crash_after(changes);
            if let Err(error) = open_log(&self.disk, self.config.clone()) {
                assert!(self.disk.is_down(), "recovery failed without a crash: {error}");
            }
            self.disk.crash(crash(is_power));
            self.disk = self.disk.reopen();
        }
        let log = open_log(&self.disk, self.config.clone()).unwrap().0;
        // In a new log, the first segment may be lost while the second survives.
        self.on_log_start(log.log_start_offset());
        let (found, end) = (read_all(&log), log.log_end_offset());
        assert!(
            end >= self.durable_end,
            "the log ends at {end}, below the durable offset {}",
            self.durable_end
        );
        let candidates = [Some(&self.batches), self.next_batches.as_ref()];
        let is_candidate = |batches: &&Vec<Bytes>| batches.starts_with(&found);
        assert!(
            candidates.into_iter().flatten().any(|b| is_candidate(&b)),
            "the log matches neither the old nor the new batches"
        );
        let names = self.disk.list(&Path::new(DIR).join("orders-0")).unwrap();
        let is_leftover = |name: &str| name.ends_with(".cleaned") || name.ends_with(".swap");
        assert!(!names.iter().any(|entry| is_leftover(&entry.name)), "{names:?}");

        self.next_batches = None;
        self.batches = found;
        self.on_truncation(end);
        self.durable_end = end;
        self.check(&log);
        log
    }

    /// Asserts that cleaning is idempotent, even after the cleaner checkpoint is lost.
    fn clean_twice(&mut self, mut log: Log) {
        let once = self.clean_all(&mut log);
        drop(log);
        self.disk.crash(Crash::Process);
        self.disk = self.disk.reopen();
        let checkpoint = Path::new(DIR).join("cleaner-offset-checkpoint");
        if self.disk.exists(&checkpoint).unwrap() {
            self.disk.remove_file(&checkpoint).unwrap();
        }
        let mut log = open_log(&self.disk, self.config.clone()).unwrap().0;
        assert_eq!(self.clean_all(&mut log), once);
        let mut keys: Vec<_> = once.iter().map(|record| &record.key).collect();
        keys.sort();
        assert!(keys.is_sorted_by(|a, b| a < b), "a key occurs twice: {once:?}");
    }

    fn clean_all(&mut self, log: &mut Log) -> Vec<Record> {
        self.cleaner = None;
        log.roll(Timestamp(self.now), self.snapshot()).unwrap();
        self.sync(log).unwrap();
        self.high_watermark = log.log_end_offset();
        self.clean(log, usize::MAX, 10_000, None).unwrap();
        assert!(log.log_to_clean(Timestamp(self.now), self.high_watermark).unwrap().is_none());
        records(&self.batches)
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn compaction_preserves_latest_values_across_crashes(
        seed: u64,
        steps in steps(),
        power_lost: bool,
        delete: bool,
    ) {
        check_steps(seed, &steps, power_lost, delete);
    }
}

fn check_steps(seed: u64, steps: &[Step], power_lost: bool, delete: bool) {
    let mut run = Run::new(seed, delete);
    let mut log = open_log(&run.disk, run.config.clone()).unwrap().0;
    for step in steps {
        if let Err(error) = run.step(&mut log, step) {
            assert!(run.disk.is_down(), "a step failed without a crash: {error}");
            drop(log);
            log = run.recover(power_lost);
        }
    }
    run.disk.clear_faults();
    if run.disk.is_down() {
        drop(log);
        log = run.recover(power_lost);
    }
    run.clean_twice(log);
}

/// The cleaner waits for the check of a transaction index, which waits for the rebuilt snapshot.
#[test]
fn log_is_cleaned_after_the_loss_of_a_producer_snapshot() {
    let write = |keys: &[u8]| {
        Step::Write(keys.iter().map(|key| (*key, false)).collect(), Compression::None, None)
    };
    let clean = |steps, crash_after| Step::Clean { steps, memory_bytes: 24, crash_after };
    let crash = Step::CrashAfter { changes: 2, recovering: vec![(6, false), (6, true)] };
    let steps = [
        vec![write(&[2, 3, 0]), write(&[1]), Step::Roll, write(&[0]), crash],
        vec![write(&[0]), write(&[0]), Step::Roll, write(&[0]), write(&[0])],
        vec![Step::Replicate(0), Step::Roll, clean(1, None), write(&[0]), Step::Checkpoint],
        vec![clean(2, None), clean(2, Some(0))],
    ];
    check_steps(1_100_076_184_241_574_972, &steps.concat(), false, false);
}

/// Two segments become one. After a crash of the process, the power also fails at every point of
/// the recovery.
#[test]
fn swap_leaves_the_old_or_the_new_segments_after_a_crash_at_every_point() {
    let mut run = Run::new(1, false);
    let (mut log, _) = open_log(&run.disk, run.config.clone()).unwrap();
    let write = |key, is_deleted| Step::Write(vec![(key, is_deleted)], Compression::None, Some(0));
    let steps = [write(0, false), write(1, false), Step::Roll, write(0, true), write(2, false)];
    let closing = [Step::Roll, write(2, false), Step::Sync, Step::Replicate(0), Step::Checkpoint];
    steps.iter().chain(&closing).for_each(|step| run.step(&mut log, step).unwrap());
    let old = run.batches.clone();
    let outcomes =
        run.disk.clone().crash_outcomes(|| run.clean(&mut log, usize::MAX, 10_000, None).unwrap());
    assert_eq!(log.segment_base_offsets().count(), 2);
    let check = |disk: &SimDisk| {
        let (log, _) = open_log(disk, run.config.clone()).unwrap();
        assert!(log.lost_tail().is_none() && !log.needs_repair(), "a crash is no damage");
        assert!([&old, &run.batches].contains(&&read_all(&log)));
    };
    check_each(outcomes, |first| match first.kept_power() {
        true => check_each(first.disk.crash_outcomes(|| check(&first.disk)), |second| {
            check(&second.disk)
        }),
        false => check(&first.disk),
    });
}

/// An unclean election can truncate a log at any offset, even in its clean section.
#[test]
fn truncated_clean_log_keeps_its_end_offset_after_reopen() {
    for offset in (0..35).map(Offset) {
        let mut run = Run::new(1, false);
        let (mut log, _) = open_log(&run.disk, run.config.clone()).unwrap();
        let write = |key| Step::Write(vec![(key, false)], Compression::None, None);
        let keys = [5].into_iter().chain((0..30).map(|index| index % 4));
        let all_steps =
            keys.map(write).chain([Step::Roll, Step::Sync, Step::Replicate(0)]).chain([
                Step::Clean { steps: 1000, memory_bytes: 10_000, crash_after: None },
                write(0),
                write(1),
                Step::Sync,
            ]);
        all_steps.for_each(|step| run.step(&mut log, &step).unwrap());
        let end = log.truncate_to(offset, Timestamp(run.now)).unwrap();
        assert!(end <= offset);
        drop(log);
        run.disk.crash(Crash::Process);
        let (log, _) = open_log(&run.disk.reopen(), run.config.clone()).unwrap();
        assert_eq!(log.log_end_offset(), end, "truncated to {offset}");
    }
}

/// The first segment is too large to merge with the next, and ends in an emptied batch that is
/// newer than its remaining records.
#[test]
fn cleaned_segment_ages_by_its_newest_retained_record() {
    let mut run = Run::new(1, true);
    let (mut log, _) = open_log(&run.disk, run.config.clone()).unwrap();
    let write = |keys: Range<u8>| {
        let records = keys.map(|key| (key, false)).collect();
        Step::Write(records, Compression::None, None)
    };
    let close = || [Step::Roll, Step::Sync, Step::Replicate(0)];
    let first = [write(1..28), Step::Wait(RETENTION_MS), write(0..1)].into_iter().chain(close());
    let steps = first.chain([write(0..1)]).chain(close()).chain([
        Step::Clean { steps: 1000, memory_bytes: 10_000, crash_after: None },
        Step::Retain,
    ]);
    steps.for_each(|step| run.step(&mut log, &step).unwrap());
    assert_eq!(log.log_start_offset(), Offset(0), "the first records are exactly retention.ms old");
    assert_eq!(records(&run.batches).len(), 28, "compaction removed one record");

    run.step(&mut log, &Step::Wait(1)).unwrap();
    run.step(&mut log, &Step::Retain).unwrap();
    assert_eq!(log.log_start_offset(), Offset(28), "the last record has not expired");
}

/// A roll writes the time index, and a truncation makes its segment active again before any sync. If
/// the next sync skips that index, a power loss empties it, and the segment ages by its first batch.
#[test]
fn time_index_of_a_reactivated_segment_survives_a_power_loss() {
    let write = |key| Step::Write(vec![(key, false)], Compression::None, None);
    for seed in 0..20 {
        let mut run = Run::new(seed, true);
        let (mut log, _) = open_log(&run.disk, run.config.clone()).unwrap();
        let steps = [write(0), Step::Wait(RETENTION_MS + 1)].into_iter().chain((1..5).map(write));
        let steps = steps.chain([Step::Roll, Step::Truncate(1), Step::Roll, write(5)]);
        let steps = steps.chain([Step::Sync, Step::Replicate(0), Step::Checkpoint]);
        steps.for_each(|step| run.step(&mut log, &step).unwrap());
        drop(log);
        let mut log = run.recover(true);
        run.step(&mut log, &Step::Retain).unwrap();
        assert_eq!(log.log_start_offset(), Offset(0), "seed {seed}");
    }
}
