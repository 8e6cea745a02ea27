//! A model-based test of `read_committed`: random transactions under rolls, truncations, retention,
//! compaction, restarts and crashes at any write. The model is the full history of the log.

use std::{
    collections::{BTreeMap, BTreeSet},
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    path::Path,
};

use bytes::Bytes;
use protocol::{
    BrokerEpoch, LeaderEpoch, Offset, ProducerEpoch, ProducerId, ProducerStateEntry, Sequence,
    Timestamp,
    records::{
        Batch, BatchBuilder, BatchHeader, BatchOptions, ControlRecord, EndTransactionMarker,
    },
};
use replica::ProducerStates;
use simdisk::{Call, Crash, Rng, SimDisk};
use storage::{
    AbortedTxn, Cleaner, CleanerStep, Error, FirstBatch, Log, LogConfig, Replay, disk::Disk as _,
    read_marker,
};

use crate::model::{DIR, check_each, config, open_dir, partition, split, sync};

/// A replica's producer state, connected to the log as the broker does it.
#[derive(Clone, Debug, Default)]
struct Producers(ProducerStates);

impl Producers {
    fn apply(&mut self, batch: &[u8]) -> Option<AbortedTxn> {
        let header = BatchHeader::parse(batch).unwrap();
        let Some(marker) = read_marker(&header, batch).unwrap() else {
            self.batch(&header);
            return None;
        };
        self.marker(&header, marker)
    }

    fn snapshot_entries(&self) -> Vec<ProducerStateEntry> {
        self.0.entries().collect()
    }

    fn open_transactions(&self) -> BTreeSet<ProducerId> {
        self.0.open_transactions().map(|producer| producer.producer_id).collect()
    }
}

impl Replay for Producers {
    fn snapshot(&mut self, entries: &mut dyn Iterator<Item = ProducerStateEntry>) {
        self.0 = ProducerStates::from_snapshot(entries);
    }

    fn batch(&mut self, header: &BatchHeader) {
        self.0.replay(header, None);
    }

    fn marker(&mut self, header: &BatchHeader, marker: EndTransactionMarker) -> Option<AbortedTxn> {
        let ended = self.0.replay(header, Some(marker)).filter(|ended| !ended.committed)?;
        Some(AbortedTxn {
            producer_id: ended.producer_id,
            first_offset: ended.first_offset,
            last_offset: ended.last_offset,
            last_stable_offset: self.0.last_stable_offset(&ended),
        })
    }

    fn state(&self) -> Option<Box<dyn storage::ProducerState>> {
        Some(Box::new(self.snapshot_entries()))
    }
}

/// The content of one offset. Every batch has one record.
#[derive(Clone, Copy, Debug)]
enum Entry {
    Record { key: u8, transaction_of: Option<ProducerId> },
    Marker { producer_id: ProducerId, committed: bool },
}

/// All entries that were appended and not truncated; the index is the offset.
#[derive(Clone, Debug, Default)]
struct History(Vec<Entry>);

impl History {
    fn entries_from(&self, from: Offset) -> impl Iterator<Item = (Offset, Entry)> {
        let entries = self.0[usize::try_from(from.0).unwrap()..].iter().copied();
        (from.0..).map(Offset).zip(entries)
    }

    /// The offset and outcome of a producer's first marker at or after `from`.
    fn next_marker(&self, producer: ProducerId, from: Offset) -> Option<(Offset, bool)> {
        self.entries_from(from).find_map(|(offset, entry)| match entry {
            Entry::Marker { producer_id, committed } if producer_id == producer => {
                Some((offset, committed))
            }
            _ => None,
        })
    }

    /// The transactional records without a marker below `end`, with their producers.
    fn undecided(&self, end: Offset) -> impl Iterator<Item = (Offset, ProducerId)> {
        self.entries_from(Offset(0)).filter_map(move |(offset, entry)| {
            let Entry::Record { transaction_of: Some(producer), .. } = entry else { return None };
            let marker = self.next_marker(producer, offset);
            marker.is_none_or(|(marker, _)| marker >= end).then_some((offset, producer))
        })
    }

    /// The keys of the plain and the committed records in `from..to`.
    fn visible(&self, from: Offset, to: Offset) -> BTreeMap<Offset, u8> {
        let entries = self.entries_from(from).take_while(|(offset, _)| *offset < to);
        let visible = entries.filter_map(|(offset, entry)| {
            let Entry::Record { key, transaction_of } = entry else { return None };
            let is_committed = |id| self.next_marker(id, offset).is_some_and(|(_, is)| is);
            transaction_of.is_none_or(is_committed).then_some((offset, key))
        });
        visible.collect()
    }
}

#[derive(Clone)]
struct Run {
    rng: Rng,
    disk: SimDisk,
    is_compacted: bool,
    history: History,
    producers: Producers,
    high_watermark: Offset,
    /// The largest high watermark so far. A crash lowers the other, but no leader lacks these records.
    committed_end: Offset,
    now: Timestamp,
}

impl Run {
    fn new(seed: u64, is_compacted: bool) -> Self {
        Self {
            rng: Rng::new(seed),
            disk: SimDisk::new(seed),
            is_compacted,
            history: History::default(),
            producers: Producers::default(),
            high_watermark: Offset(0),
            committed_end: Offset(0),
            now: Timestamp(1),
        }
    }

    fn config(&self) -> LogConfig {
        LogConfig {
            segment_bytes: 700,
            compact: self.is_compacted,
            delete: !self.is_compacted,
            delete_retention_ms: 5,
            retention_bytes: Some(3000),
            ..config()
        }
    }

    fn open(&mut self) -> Result<Log, Error> {
        let dir = open_dir(&self.disk)?;
        self.producers = Producers::default();
        let log = match dir.has_log(&partition())? {
            true => {
                dir.open_log(&partition(), None, self.config(), self.now, &mut self.producers)?
            }
            false => dir.create_log(&partition(), None, self.config(), self.now)?,
        };
        self.history.0.truncate(usize::try_from(log.log_end_offset().0).unwrap());
        let checkpointed = dir.high_watermark(&partition()).unwrap_or(Offset(0));
        self.high_watermark = checkpointed.max(log.log_start_offset());
        self.producers.0.on_high_watermark_updated(self.high_watermark);
        Ok(log)
    }

    fn offset_in(&mut self, from: Offset, to: Offset) -> Offset {
        let choices = u64::try_from(to.0 - from.0).unwrap_or(0) + 1;
        from.plus(i64::try_from(self.rng.below(choices)).unwrap())
    }

    fn last_stable_offset(&self, log: &Log) -> Offset {
        let unstable = self.producers.0.first_unstable_offset().unwrap_or(self.high_watermark);
        unstable.max(log.log_start_offset()).min(self.high_watermark)
    }

    fn step(&mut self, log: &mut Log) -> Result<(), Error> {
        self.now.0 += 1;
        let producer_id = ProducerId(i64::try_from(self.rng.below(3)).unwrap());
        let key = u8::try_from(self.rng.below(6)).unwrap();
        match self.rng.below(100) {
            0..30 => self.append(log, Entry::Record { key, transaction_of: Some(producer_id) })?,
            30..35 => self.append(log, Entry::Record { key, transaction_of: None })?,
            35..58 => self.append(log, Entry::Marker { producer_id, committed: key < 3 })?,
            58..68 => self.sync(log)?,
            68..78 => {
                self.high_watermark = self.offset_in(self.high_watermark, log.recovery_point());
                self.producers.0.on_high_watermark_updated(self.high_watermark);
                self.committed_end = self.committed_end.max(self.high_watermark);
                log.log_dir().set_high_watermark(&partition(), self.high_watermark);
            }
            78..81 => log.log_dir().checkpoint()?,
            81..83 => log.roll(self.now, self.producers.snapshot_entries())?,
            83..86 => self.truncate(log)?,
            86..93 if self.is_compacted => self.clean(log)?,
            86..93 => {
                let (limit, snapshot) =
                    (self.last_stable_offset(log), self.producers.snapshot_entries());
                log.delete_old_segments(self.now, limit, || snapshot)?;
            }
            93..95 => {
                log.close(&self.producers.snapshot_entries())?;
                log.log_dir().close(BrokerEpoch(1))?;
                self.disk.crash(Crash::Power);
                self.disk = self.disk.reopen();
                *log = self.open().unwrap();
                self.check(log)?;
                self.disk.crash_after(self.rng.below(400));
            }
            _ => self.check(log)?,
        }
        Ok(())
    }

    fn append(&mut self, log: &mut Log, entry: Entry) -> Result<(), Error> {
        let options = |producer_id: Option<ProducerId>| BatchOptions {
            base_offset: log.log_end_offset(),
            partition_leader_epoch: LeaderEpoch(0),
            producer_id: producer_id.unwrap_or_default(),
            producer_epoch: ProducerEpoch(0),
            base_sequence: Sequence(0),
            transactional: producer_id.is_some(),
            ..BatchOptions::default()
        };
        let batch = match entry {
            Entry::Record { key, transaction_of } => {
                let mut builder = BatchBuilder::new();
                // Keys 0 and 1 equal those of the abort and the commit marker.
                builder.append(self.now, Some(&[0, 0, 0, key]), Some(b"value"), &[]);
                builder.finish(&options(transaction_of))
            }
            Entry::Marker { producer_id, committed } => {
                let marker = EndTransactionMarker { committed, coordinator_epoch: 0 };
                ControlRecord::EndTransaction(marker).to_batch(self.now, options(Some(producer_id)))
            }
        };
        // A failed append may still be in the log after a crash.
        self.history.0.push(entry);
        let header = BatchHeader::parse(&batch).unwrap();
        log.append(&batch, &header, self.now, || self.producers.snapshot_entries())?;
        if let Some(aborted) = self.producers.apply(&batch) {
            log.index_aborted(aborted);
        }
        Ok(())
    }

    fn sync(&mut self, log: &mut Log) -> Result<(), Error> {
        let Some(job) = log.begin_sync() else { return Ok(()) };
        if self.rng.percent(30) {
            self.append(log, Entry::Marker { producer_id: ProducerId(0), committed: false })?;
        }
        job.run()?;
        if self.rng.percent(10) {
            self.truncate(log)?;
        }
        log.finish_sync(job);
        Ok(())
    }

    fn truncate(&mut self, log: &mut Log) -> Result<(), Error> {
        let offset = self.offset_in(self.committed_end, log.log_end_offset());
        let end = log.truncate_to(offset, self.now)?;
        self.history.0.truncate(usize::try_from(end.0).unwrap());
        self.producers = Producers::default();
        log.replay_producers(&mut self.producers)?;
        self.producers.0.on_high_watermark_updated(self.high_watermark);
        Ok(())
    }

    fn clean(&mut self, log: &mut Log) -> Result<(), Error> {
        let dir = log.log_dir();
        dir.checkpoint_high_watermarks()?;
        let durable = dir.durable_high_watermark(&partition()).unwrap_or(Offset(0));
        let end = self.last_stable_offset(log).min(durable);
        let Some(to_clean) = log.log_to_clean(self.now, end)? else { return Ok(()) };
        let memory_bytes = if self.rng.percent(30) { 4 * 24 } else { 4096 };
        let producers = self.producers.snapshot_entries();
        let mut cleaner = Cleaner::start(to_clean, producers, memory_bytes, [3; 16])?;
        loop {
            match cleaner.step(self.now)? {
                CleanerStep::Worked(_) => {}
                CleanerStep::Cleaned(cleaned) => assert!(log.replace_segments(&cleaned)?),
                CleanerStep::Done => return Ok(()),
            }
        }
    }

    /// Reads `from..to` as a `read_committed` consumer does. Returns the keys by offset.
    fn consume(
        &mut self,
        log: &Log,
        from: Offset,
        to: Offset,
    ) -> Result<BTreeMap<Offset, u8>, Error> {
        let (mut position, mut consumed) = (from, BTreeMap::new());
        while position < to {
            let max_bytes = usize::try_from(self.rng.below(600)).unwrap();
            let slice = log.locate(position, max_bytes, to, FirstBatch::Whole)?;
            let (lookup, batches) = (log.locate_aborted(&slice.offsets()), split(&slice.read()?));
            // Compaction may have left nothing up to `to`.
            let Some(last) = batches.last() else { break };
            let offsets = position..BatchHeader::parse(last).unwrap().next_offset();
            let mut listed = lookup.find(&offsets)?;
            assert!(lookup.find_cached(&offsets)?.is_none_or(|cached| cached == listed));
            let mut aborting = BTreeSet::new();
            for bytes in &batches {
                let batch = Batch::decode(bytes, 1 << 20).unwrap();
                let header = batch.header();
                let started = listed.extract_if(.., |txn| txn.first_offset <= header.last_offset());
                aborting.extend(started.map(|txn| txn.producer_id));
                if read_marker(header, bytes).unwrap().is_some_and(|marker| !marker.committed) {
                    aborting.remove(&header.producer_id);
                }
                if !header.attributes.is_control() && !aborting.contains(&header.producer_id) {
                    let records = batch.owned_records().map(Result::unwrap);
                    consumed.extend(records.map(|record| (record.offset, record.key.unwrap()[3])));
                }
            }
            position = offsets.end;
        }
        Ok(consumed)
    }

    fn check(&mut self, log: &Log) -> Result<(), Error> {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        let stable_end = self.last_stable_offset(log);
        let open: BTreeSet<_> = self.history.undecided(end).map(|(_, producer)| producer).collect();
        assert_eq!(self.producers.open_transactions(), open);
        let first_unstable = self.history.undecided(self.high_watermark).next().map(|(at, _)| at);
        let expected = first_unstable.unwrap_or(end).min(self.high_watermark);
        // After a crash the high watermark may be below the marker of records that are gone.
        let is_exact = !self.is_compacted && expected >= start;
        assert!(stable_end == expected || (stable_end > expected && !is_exact), "LSO {stable_end}");

        for from in [start, self.offset_in(start, stable_end)] {
            let consumed = self.consume(log, from, stable_end)?;
            let mut expected = self.history.visible(from, stable_end);
            if self.is_compacted {
                // A record may be missing only if a later committed one has its key.
                let all = self.history.visible(from, self.committed_end);
                let latest: BTreeMap<u8, Offset> =
                    all.iter().map(|(at, key)| (*key, *at)).collect();
                expected.retain(|at, key| consumed.contains_key(at) || latest[key] == *at);
            }
            assert_eq!(consumed, expected, "read of {from}..{stable_end}");
        }

        // A new follower ends up with the same open transactions.
        let (mut follower, mut position) = (Producers::default(), start);
        while position < end {
            let fetched: Bytes = log.locate(position, 1, end, FirstBatch::Whole)?.read()?;
            follower.apply(&fetched);
            position = BatchHeader::parse(&fetched).unwrap().next_offset();
        }
        assert_eq!(follower.open_transactions(), open);
        Ok(())
    }

    /// Restarts the machine, possibly with more crashes during recovery.
    fn recover(&mut self) -> Log {
        loop {
            self.disk.crash(if self.rng.percent(70) { Crash::Power } else { Crash::Process });
            self.disk = self.disk.reopen();
            if self.rng.percent(50) {
                let log = self.open().unwrap();
                self.check(&log).unwrap();
                return log;
            }
            self.disk.crash_after(self.rng.below(25));
            if let Err(error) = self.open() {
                assert!(self.disk.is_down(), "recovery failed without a crash: {error}");
            }
        }
    }
}

fn run(seed: u64) {
    let mut run = Run::new(seed, seed.is_multiple_of(2));
    let mut log = run.open().unwrap();
    for _ in 0..6 {
        run.disk.crash_after(1 + run.rng.below(400));
        if run.rng.percent(20) {
            run.disk.fail_after(Call::Sync, run.rng.below(60));
        }
        while !run.disk.is_down() && !run.disk.has_failed() {
            if let Err(error) = run.step(&mut log) {
                let has_fault = run.disk.is_down() || run.disk.has_failed();
                assert!(has_fault, "a step failed without an injected fault: {error}");
            }
        }
        drop(log);
        run.disk.clear_faults();
        log = run.recover();
    }
}

#[test]
fn consumer_reads_exactly_the_committed_records() {
    let seeds = std::env::var("SEEDS").map_or(0..40, |seeds| {
        let (from, to) = seeds.split_once("..").expect("SEEDS=from..to");
        from.parse().unwrap()..to.parse().unwrap()
    });
    for seed in seeds {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| run(seed))) {
            eprintln!(
                "reproduce: SEEDS={seed}..{} cargo test -p ottla-simdisk read_committed",
                seed + 1
            );
            resume_unwind(panic);
        }
    }
}

/// A log of several segments with seven transactions, most of them aborted.
fn log_with_aborts(is_compacted: bool) -> (Run, Log) {
    let (mut run, producer_id) = (Run::new(1, is_compacted), ProducerId(0));
    let mut log = run.open().unwrap();
    for key in 0..7 {
        run.append(&mut log, Entry::Record { key, transaction_of: Some(producer_id) }).unwrap();
        run.append(&mut log, Entry::Marker { producer_id, committed: key == 2 }).unwrap();
    }
    assert!(log.segment_base_offsets().count() > 1);
    (run, log)
}

/// That log after a stop, with all indexes deleted.
fn log_without_indexes(is_clean: bool) -> Run {
    let (mut run, mut log) = log_with_aborts(false);
    log.close(&run.producers.snapshot_entries()).unwrap();
    let dir = log.log_dir();
    dir.set_high_watermark(&partition(), log.log_end_offset());
    dir.checkpoint_high_watermarks().unwrap();
    if is_clean { dir.close(BrokerEpoch(1)) } else { dir.checkpoint() }.unwrap();
    run.disk.crash(Crash::Process);
    run.disk = run.disk.reopen();
    let path = Path::new(DIR).join(partition().to_string());
    for entry in run.disk.list(&path).unwrap().iter().filter(|it| it.name.ends_with("index")) {
        run.disk.remove_file(&path.join(&entry.name)).unwrap();
    }
    run.disk.sync_dir(&path).unwrap();
    run
}

/// Opens the log of [`log_with_aborts`] on this disk, and reads it.
fn check_on(disk: &SimDisk, run: &Run) {
    let mut run = Run { disk: disk.clone(), ..run.clone() };
    let log = run.open().unwrap();
    assert!(log.lost_tail().is_none() && !log.needs_repair(), "a crash is no damage");
    assert_eq!(log.log_start_offset()..run.last_stable_offset(&log), Offset(0)..Offset(14));
    run.check(&log).unwrap();
}

#[test]
fn transaction_indexes_are_rebuilt_despite_a_crash_at_every_point() {
    for is_clean in [true, false] {
        let run = log_without_indexes(is_clean);
        let outcomes = run.disk.crash_outcomes(|| drop(run.clone().open().unwrap()));
        check_each(outcomes, |outcome| check_on(&outcome.disk, &run));
    }
}

#[test]
fn compaction_shows_no_aborted_record_after_a_crash_at_every_point() {
    let (mut run, mut log) = log_with_aborts(true);
    sync(&mut log);
    let (end, size) = (log.log_end_offset(), log.size_in_bytes());
    (run.high_watermark, run.committed_end) = (end, end);
    run.producers.0.on_high_watermark_updated(end);
    log.log_dir().set_high_watermark(&partition(), end);
    log.log_dir().checkpoint_high_watermarks().unwrap();
    let outcomes = run.disk.clone().crash_outcomes(|| run.clean(&mut log).unwrap());
    assert!(log.size_in_bytes() < size);
    check_each(outcomes, |outcome| check_on(&outcome.disk, &run));
}
