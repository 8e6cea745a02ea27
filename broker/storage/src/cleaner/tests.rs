//! Log cleaner tests on a real file system. Crashes during cleaning are tested in `tests/it`.

mod transactions;

use std::{path::PathBuf, sync::Arc};

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, ProducerStateEntry, Sequence,
    Timestamp, TopicPartition,
    records::{Batch, BatchBuilder, BatchHeader, BatchOptions, Batches, Compression, Record},
};

use super::{Cleaner, CleanerStep};
use crate::{
    EpochEnd, Error, FirstBatch, Log, LogConfig, LogDir,
    disk::{Disk as _, OsDisk, read_file},
};

/// An offset map size that fits the keys of every test.
const MEMORY_BYTES: usize = 1 << 16;

fn partition() -> TopicPartition {
    TopicPartition { topic: "users".into(), partition: PartitionIndex(0) }
}

fn compacted() -> LogConfig {
    LogConfig {
        compact: true,
        delete: false,
        delete_retention_ms: 100,
        min_cleanable_dirty_ratio: 0.5,
        ..LogConfig::default()
    }
}

/// A key and its value; `None` is a tombstone.
type Write<'a> = (&'a str, Option<&'a str>);

struct Fixture {
    root: tempfile::TempDir,
    log: Log,
    now: Timestamp,
    producers: Vec<ProducerStateEntry>,
}

impl Fixture {
    fn new(config: LogConfig) -> Self {
        let root = tempfile::tempdir().unwrap();
        let dir = LogDir::open(Arc::new(OsDisk), root.path()).unwrap();
        let log = dir.create_log(&partition(), None, config, Timestamp(0)).unwrap();
        Self { root, log, now: Timestamp(1000), producers: Vec::new() }
    }

    fn append(&mut self, batch: &Bytes) {
        let header = BatchHeader::parse(batch).unwrap();
        self.log.append(batch, &header, self.now, Vec::new).unwrap();
    }

    fn write_with(&mut self, writes: &[Write<'_>], options: BatchOptions) {
        let mut builder = BatchBuilder::new();
        for (key, value) in writes {
            let key = Some(key.as_bytes()).filter(|key| !key.is_empty());
            builder.append(self.now, key, value.map(str::as_bytes), &[]);
        }
        let base_offset = self.log.log_end_offset();
        self.append(&builder.finish(&BatchOptions { base_offset, ..options }));
    }

    /// Appends a batch and rolls the segment.
    fn write(&mut self, writes: &[Write<'_>]) {
        self.write_with(writes, BatchOptions::default());
        self.roll_and_sync();
    }

    fn roll_and_sync(&mut self) {
        self.log.roll(self.now, Vec::new()).unwrap();
        self.sync();
    }

    fn sync(&mut self) {
        if let Some(job) = self.log.begin_sync() {
            job.run().unwrap();
            self.log.finish_sync(job);
        }
    }

    fn cleaner(&self, memory_bytes: usize) -> Option<Cleaner> {
        let log = self.log.log_to_clean(self.now, self.log.log_end_offset()).unwrap()?;
        Some(Cleaner::start(log, self.producers.clone(), memory_bytes, [1; 16]).unwrap())
    }

    /// Runs one cleaning round. Returns false if there was nothing to clean.
    fn clean(&mut self) -> bool {
        let Some(mut cleaner) = self.cleaner(MEMORY_BYTES) else { return false };
        finish(&mut self.log, &mut cleaner).unwrap();
        true
    }

    /// Runs one cleaning round as the broker does.
    fn clean_keeping_originals(&mut self) {
        let mut cleaner = self.cleaner(MEMORY_BYTES).unwrap();
        loop {
            let cleaned = match cleaner.step(self.now).unwrap() {
                CleanerStep::Worked(_) => continue,
                CleanerStep::Cleaned(cleaned) => cleaned,
                CleanerStep::Done => break,
            };
            let job = self.log.begin_swap(&cleaned).unwrap();
            let mut job = self.log.keep_originals(job, self.now);
            job.run().unwrap();
            self.log.finish_swap(&job);
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join("users-0").join(name)
    }

    fn file_names(&self) -> Vec<String> {
        let names = OsDisk.list(&self.path("")).unwrap();
        names.into_iter().map(|entry| entry.name).collect()
    }

    /// All batches from the log start offset on.
    fn batches(&self) -> Vec<Batch> {
        let (mut at, end) = (self.log.log_start_offset(), self.log.log_end_offset());
        let mut batches = Vec::new();
        while at < end {
            let bytes = self.log.locate(at, 1, end, FirstBatch::Whole).unwrap().read().unwrap();
            assert!(!bytes.is_empty(), "read at offset {at} returned nothing before log end {end}");
            let batch = Batch::decode(&bytes, 1 << 20).unwrap();
            at = batch.header().next_offset();
            batches.push(batch);
        }
        batches
    }

    fn records(&self) -> Vec<Record> {
        let batches = self.batches();
        batches.iter().flat_map(|batch| batch.owned_records().map(Result::unwrap)).collect()
    }

    /// All records, each formatted as `offset key=value`.
    fn dump(&self) -> String {
        let text = |bytes: Option<Bytes>| {
            bytes.map_or_else(|| "null".into(), |b| String::from_utf8(b.to_vec()).unwrap())
        };
        let show = |record: Record| {
            format!("{} {}={}", record.offset, text(record.key), text(record.value))
        };
        self.records().into_iter().map(show).collect::<Vec<_>>().join(", ")
    }
}

/// Runs a cleaner to completion. Returns false if the log rejected a cleaned segment.
fn finish(log: &mut Log, cleaner: &mut Cleaner) -> Result<bool, Error> {
    finish_at(log, cleaner, Timestamp::default())
}

/// Like `finish`, with the clock at `now`.
fn finish_at(log: &mut Log, cleaner: &mut Cleaner, now: Timestamp) -> Result<bool, Error> {
    loop {
        match cleaner.step(now)? {
            CleanerStep::Worked(_) => {}
            CleanerStep::Cleaned(cleaned) => {
                if !log.replace_segments(&cleaned)? {
                    return Ok(false);
                }
            }
            CleanerStep::Done => return Ok(true),
        }
    }
}

fn producer(id: i64, sequence: i32) -> BatchOptions {
    BatchOptions {
        producer_id: ProducerId(id),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(sequence),
        ..BatchOptions::default()
    }
}

fn last_batch(options: BatchOptions, last_offset: i64) -> ProducerStateEntry {
    ProducerStateEntry {
        producer_id: options.producer_id,
        producer_epoch: options.producer_epoch,
        last_sequence: options.base_sequence,
        last_offset: Offset(last_offset),
        offset_delta: 0,
        timestamp: Timestamp(0),
        coordinator_epoch: -1,
        current_txn_first_offset: None,
    }
}

#[test]
fn keeps_latest_record_of_each_key_at_its_offset() {
    let mut fixture = Fixture::new(compacted());
    fixture.write(&[("a", Some("1")), ("b", Some("1")), ("c", Some("1"))]);
    fixture.write(&[("a", Some("2")), ("d", Some("1")), ("a", Some("3"))]);
    fixture.write(&[("b", Some("2"))]);
    assert!(fixture.clean());
    assert_eq!(fixture.dump(), "2 c=1, 4 d=1, 5 a=3, 6 b=2");
    assert!(!fixture.clean(), "the log is already clean");
}

#[test]
fn merges_small_segments_into_kafka_layout() {
    let mut fixture = Fixture::new(compacted());
    for at in 0..4 {
        fixture.write(&[("a", Some("1")), (&at.to_string(), Some("1"))]);
    }
    assert!(fixture.clean());
    assert_eq!(fixture.dump(), "1 0=1, 3 1=1, 5 2=1, 6 a=1, 7 3=1");
    let segments: Vec<Offset> = fixture.log.segment_base_offsets().collect();
    assert_eq!(segments, [Offset(0), Offset(8)]);
    assert_eq!(
        fixture.file_names(),
        [
            "00000000000000000000.index",
            "00000000000000000000.log",
            "00000000000000000000.timeindex",
            "00000000000000000008.index",
            "00000000000000000008.log",
            "00000000000000000008.snapshot",
            "00000000000000000008.timeindex",
            "partition.checksums",
        ]
    );
    fixture.log.log_dir().checkpoint().unwrap();
    let checkpoint = fixture.root.path().join("cleaner-offset-checkpoint");
    assert_eq!(read_file(&OsDisk, &checkpoint).unwrap().unwrap(), b"0\n1\nusers 0 8\n");
}

#[test]
fn skips_unstable_young_and_active_segments() {
    let mut fixture = Fixture::new(compacted());
    for _ in 0..3 {
        fixture.write(&[("a", Some("1"))]);
    }
    fixture.write_with(&[("a", Some("1"))], BatchOptions::default());
    fixture.sync();
    let bases = |last_stable_offset: i64, now: i64| {
        let log = fixture.log.log_to_clean(Timestamp(now), Offset(last_stable_offset)).unwrap();
        log.map_or(0, |log| log.segments.len())
    };
    assert_eq!([0, 1, 2, 3, 4].map(|stable| bases(stable, 1000)), [0, 1, 2, 3, 3]);

    fixture.log.set_config(LogConfig { min_compaction_lag_ms: 50, ..compacted() });
    let bases = |now| {
        let log = fixture.log.log_to_clean(Timestamp(now), Offset(4)).unwrap();
        log.map_or(0, |log| log.segments.len())
    };
    assert_eq!((bases(1049), bases(1050)), (0, 3));
    fixture.log.set_config(LogConfig { compact: false, ..compacted() });
    assert!(fixture.log.log_to_clean(Timestamp(5000), Offset(4)).unwrap().is_none());
}

#[test]
fn cleaning_is_due_by_dirty_ratio_or_max_compaction_lag() {
    let mut fixture = Fixture::new(compacted());
    for at in 0..6 {
        fixture.write(&[(&format!("{at:02}"), Some("1"))]);
    }
    assert!(fixture.clean());
    for at in 6..13 {
        let log = fixture.log.log_to_clean(fixture.now, Offset(at)).unwrap();
        let ratio = (at - 6) as f64 / at as f64;
        assert_eq!(log.as_ref().map_or(0.0, |log| log.dirty_ratio()), ratio);
        assert_eq!(log.is_some_and(|log| log.is_due().unwrap()), at > 12, "{ratio}");
        fixture.write(&[(&format!("{at:02}"), Some("1"))]);
    }
    let config =
        LogConfig { min_cleanable_dirty_ratio: 1.0, max_compaction_lag_ms: 500, ..compacted() };
    fixture.log.set_config(config);
    let is_due = |now| {
        let log = fixture.log.log_to_clean(Timestamp(now), Offset(13)).unwrap();
        log.unwrap().is_due().unwrap()
    };
    assert!(!is_due(1500) && is_due(1501));
}

#[test]
fn tombstone_is_retained_for_delete_retention_ms() {
    let mut fixture = Fixture::new(compacted());
    fixture.write(&[("a", Some("1")), ("b", Some("1"))]);
    fixture.write(&[("a", None), ("c", Some("1"))]);
    fixture.now = Timestamp(5000);
    assert!(fixture.clean());
    assert_eq!(fixture.dump(), "1 b=1, 2 a=null, 3 c=1");
    let horizon = fixture.batches()[1].header().delete_horizon();
    assert_eq!(
        horizon,
        Some(Timestamp(5100)),
        "the horizon counts from the round that removed the deleted record"
    );

    fixture.now = Timestamp(5099);
    fixture.write(&[("d", Some("1"))]);
    assert!(fixture.clean());
    assert_eq!(fixture.dump(), "1 b=1, 2 a=null, 3 c=1, 4 d=1");
    fixture.now = Timestamp(5100);
    fixture.write(&[("e", Some("1"))]);
    assert!(fixture.clean());
    assert_eq!(fixture.dump(), "1 b=1, 3 c=1, 4 d=1, 5 e=1");
}

#[test]
fn delete_horizon_counts_from_the_rewrite() {
    let mut fixture = Fixture::new(compacted());
    fixture.write(&[("a", None), ("b", Some("1"))]);
    let mut cleaner = fixture.cleaner(MEMORY_BYTES).unwrap();
    finish_at(&mut fixture.log, &mut cleaner, Timestamp(7000)).unwrap();
    assert_eq!(fixture.batches()[0].header().delete_horizon(), Some(Timestamp(7100)));
}

#[test]
fn later_time_for_new_horizons_removes_no_tombstone() {
    let mut fixture = Fixture::new(compacted());
    fixture.write(&[("a", None), ("b", Some("1"))]);
    assert!(fixture.clean());

    fixture.write(&[("c", Some("1"))]);
    let mut cleaner = fixture.cleaner(MEMORY_BYTES).unwrap();
    finish_at(&mut fixture.log, &mut cleaner, Timestamp(9000)).unwrap();
    assert_eq!(fixture.dump(), "0 a=null, 1 b=1, 2 c=1");
}

#[test]
fn keep_tombstones_overrides_the_delete_horizon() {
    let mut fixture = Fixture::new(compacted());
    fixture.write(&[("a", None), ("b", Some("1"))]);
    assert!(fixture.clean());
    fixture.now = Timestamp(9000);
    fixture.write(&[("c", Some("1"))]);
    let end = fixture.log.log_end_offset();
    let mut log = fixture.log.log_to_clean(fixture.now, end).unwrap().unwrap();
    log.keep_tombstones();
    let mut cleaner = Cleaner::start(log, Vec::new(), MEMORY_BYTES, [1; 16]).unwrap();
    finish(&mut fixture.log, &mut cleaner).unwrap();
    assert_eq!(fixture.dump(), "0 a=null, 1 b=1, 2 c=1");
    fixture.write(&[("d", Some("1"))]);
    assert!(fixture.clean());
    assert_eq!(fixture.dump(), "1 b=1, 2 c=1, 3 d=1");
}

#[test]
fn follower_resets_the_leaders_delete_horizon() {
    let mut leader = Fixture::new(compacted());
    leader.write(&[("a", None), ("c", Some("1"))]);
    assert!(leader.clean());
    let batch = leader.batches()[0].clone();
    assert_eq!(batch.header().delete_horizon(), Some(Timestamp(1100)));

    let mut follower = Fixture::new(compacted());
    follower.write(&[("a", Some("1"))]);
    let records: Vec<_> = batch.records().map(Result::unwrap).collect();
    let mut bytes = batch.compacted(&records, Some(Timestamp(1100))).to_vec();
    protocol::records::set_base_offset(&mut bytes, Offset(1));
    follower.append(&bytes.into());
    follower.roll_and_sync();
    follower.now = Timestamp(9000);
    assert!(follower.clean());
    assert_eq!(follower.dump(), "1 a=null, 2 c=1");
    assert_eq!(follower.batches()[0].header().delete_horizon(), Some(Timestamp(9100)));
}

#[test]
fn keeps_empty_last_batch_of_active_producer() {
    let mut fixture = Fixture::new(compacted());
    let (known, expired) = (producer(7, 3), producer(8, 0));
    for options in [producer(7, 2), known, expired] {
        fixture.write_with(&[("a", Some("1"))], options);
    }
    fixture.write(&[("a", Some("2"))]);
    fixture.producers = vec![last_batch(known, 1)];
    assert!(fixture.clean());
    assert_eq!(fixture.dump(), "3 a=2");
    let batches = fixture.batches();
    let header = batches[0].header();
    assert_eq!(batches.len(), 2);
    assert_eq!((header.producer_id, header.last_sequence()), (ProducerId(7), Sequence(3)));
    assert_eq!((header.base_offset, header.record_count), (Offset(1), 0));
}

#[test]
fn drops_records_without_a_key() {
    let mut fixture = Fixture::new(compacted());
    fixture.write(&[("", Some("1")), ("a", Some("1"))]);
    assert!(fixture.clean());
    assert_eq!(fixture.dump(), "1 a=1");
}

#[test]
fn keeps_first_batch_of_each_leader_epoch() {
    let mut fixture = Fixture::new(compacted());
    for (epoch, count) in [(0, 2), (3, 1), (4, 3), (7, 2)] {
        let options =
            BatchOptions { partition_leader_epoch: LeaderEpoch(epoch), ..BatchOptions::default() };
        for _ in 0..count {
            fixture.write_with(&[("a", Some("1")), ("a", Some("2"))], options);
        }
    }
    fixture.roll_and_sync();
    let ends = |log: &Log| [0, 3, 4, 7].map(|epoch| log.epoch_end_offset(LeaderEpoch(epoch)));
    let before = ends(&fixture.log);
    assert_eq!(before[1], Some(EpochEnd { epoch: LeaderEpoch(3), end_offset: Offset(6) }));
    assert!(fixture.clean());
    assert_eq!(fixture.dump(), "15 a=2");

    // A follower rebuilds its leader epoch cache from the batches alone.
    let slice = fixture.log.locate(Offset(0), 1 << 20, Offset(16), FirstBatch::Whole).unwrap();
    let headers: Vec<BatchHeader> = fixture.batches().iter().map(|batch| *batch.header()).collect();
    let mut copy = Fixture::new(compacted());
    copy.log.append_fetched(&slice.read().unwrap(), &headers, copy.now, Vec::new).unwrap();
    assert_eq!(ends(&copy.log), before);
}

#[test]
fn full_offset_map_defers_keys_to_the_next_round() {
    let mut fixture = Fixture::new(compacted());
    let keys: Vec<String> = (0..20).map(|key| key.to_string()).collect();
    for value in ["1", "2"] {
        let writes: Vec<Write<'_>> = keys.iter().map(|key| (&**key, Some(value))).collect();
        fixture.write(&writes);
    }
    let mut rounds = 0;
    while let Some(mut cleaner) = fixture.cleaner(10 * 24) {
        assert!(finish(&mut fixture.log, &mut cleaner).unwrap());
        rounds += 1;
    }
    assert!((6..=8).contains(&rounds), "{rounds} rounds");
    // A record is removed in the round that maps a later record of its key.
    assert!(fixture.records().iter().rev().take(20).all(|record| record.offset >= Offset(20)));
    assert_eq!(fixture.records().len(), 20);
}

#[test]
fn replaced_segment_stays_readable_for_existing_slices() {
    let mut fixture = Fixture::new(compacted());
    for _ in 0..3 {
        fixture.write(&[("a", Some("1"))]);
    }
    // Two retention passes close the idle files.
    for _ in 0..2 {
        fixture.log.delete_old_segments(fixture.now, Offset(0), Vec::new).unwrap();
    }
    let slice = |from| fixture.log.locate(Offset(from), 1, Offset(3), FirstBatch::Whole).unwrap();
    let slices = [slice(0), slice(1), slice(2)];
    assert!(fixture.clean());
    for (from, slice) in (0..).zip(&slices) {
        let batch = Batch::decode(&slice.read().unwrap(), 1 << 20).unwrap();
        assert_eq!(batch.header().base_offset, Offset(from));
    }
    assert_eq!(fixture.dump(), "2 a=1");
}

#[test]
fn swap_is_rejected_if_the_log_changed() {
    let changes: [fn(&mut Log); 3] = [
        |log| {
            log.truncate_to(Offset(2), Timestamp(0)).unwrap();
        },
        |log| log.set_config(LogConfig { compact: false, ..compacted() }),
        |log| {
            log.advance_log_start_offset(Offset(1), crate::StartReason::DeleteRecords).unwrap();
            log.delete_old_segments(Timestamp(0), Offset(3), Vec::new).unwrap();
        },
    ];
    for change in changes {
        let mut fixture = Fixture::new(compacted());
        for _ in 0..3 {
            fixture.write(&[("a", Some("1"))]);
        }
        let mut cleaner = fixture.cleaner(MEMORY_BYTES).unwrap();
        change(&mut fixture.log);
        let before = fixture.dump();
        finish(&mut fixture.log, &mut cleaner).unwrap();
        assert_eq!(fixture.dump(), before);
    }
}

#[test]
fn swap_of_slower_concurrent_cleaner_is_rejected() {
    let mut fixture = Fixture::new(compacted());
    fixture.write(&[("a", Some("1"))]);
    fixture.write(&[("a", Some("2"))]);
    let mut slower = fixture.cleaner(MEMORY_BYTES).unwrap();
    fixture.write(&[("b", Some("1"))]);
    assert!(fixture.clean());
    assert!(!finish(&mut fixture.log, &mut slower).unwrap());
    assert_eq!(fixture.dump(), "1 a=2, 2 b=1");
}

#[test]
fn truncation_lowers_the_first_dirty_offset() {
    let mut fixture = Fixture::new(compacted());
    for _ in 0..3 {
        fixture.write(&[("a", Some("1"))]);
    }
    assert!(fixture.clean());
    fixture.log.truncate_to(Offset(1), fixture.now).unwrap();
    for _ in 0..3 {
        fixture.write(&[("b", Some("1"))]);
    }
    assert!(fixture.clean());
    assert_eq!(fixture.records().len(), 1);
}

#[test]
fn corrupt_batch_is_not_rewritten() {
    let mut fixture = Fixture::new(compacted());
    fixture.write(&[("a", Some("1"))]);
    let name = fixture.path("00000000000000000000.log");
    let mut bytes = read_file(&OsDisk, &name).unwrap().unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    let file = OsDisk.open(&name, crate::disk::Mode::Write).unwrap();
    file.write_all_at(&bytes, 0).unwrap();
    let mut cleaner = fixture.cleaner(MEMORY_BYTES).unwrap();
    assert!(matches!(finish(&mut fixture.log, &mut cleaner), Err(Error::Corrupt { .. })));
    assert!(!fixture.file_names().iter().any(|name| name.ends_with(".cleaned")));
}

#[test]
fn compressed_batches_stay_compressed() {
    let mut fixture = Fixture::new(compacted());
    for compression in Compression::ALL {
        let options = BatchOptions { compression, ..BatchOptions::default() };
        let own = compression.name();
        fixture.write_with(&[("a", Some("1")), (own, Some("1"))], options);
    }
    fixture.roll_and_sync();
    assert!(fixture.clean());
    let codecs = fixture.batches();
    let codecs = codecs.iter().map(|batch| batch.header().attributes.compression().unwrap());
    assert_eq!(codecs.collect::<Vec<_>>(), Compression::ALL);
    assert_eq!(fixture.records().len(), 6);
    let bytes = read_file(&OsDisk, &fixture.path("00000000000000000000.log")).unwrap().unwrap();
    assert_eq!(Batches::new(&bytes).count(), 5);
}

#[test]
fn malformed_batch_is_kept_and_supersedes_nothing() {
    let mut fixture = Fixture::new(compacted());
    fixture.write(&[("a", Some("1")), ("b", Some("1"))]);
    let mut builder = BatchBuilder::new();
    builder.append(fixture.now, Some(b"a"), Some(b"2"), &[]);
    builder.append(fixture.now, Some(b"c"), Some(b"2"), &[]);
    let (compression, base_offset) = (Compression::Gzip, Offset(2));
    let options = BatchOptions { compression, base_offset, ..BatchOptions::default() };
    let mut malformed = builder.finish(&options).to_vec();
    // Set the header's record count to 1, although there are two records.
    malformed[57..61].copy_from_slice(&1_i32.to_be_bytes());
    let crc = protocol::records::crc32c(&malformed[21..]);
    malformed[17..21].copy_from_slice(&crc.to_be_bytes());
    fixture.append(&Bytes::from(malformed));
    fixture.write(&[("b", Some("3"))]);
    assert!(fixture.clean());
    let batches = fixture.batches();
    let records = batches.iter().flat_map(|batch| batch.owned_records());
    let offsets: Vec<_> = records.map(|record| record.ok().map(|record| record.offset.0)).collect();
    assert_eq!(offsets, [Some(0), Some(2), None, Some(4)]);
}

#[test]
fn new_compaction_keeps_each_original_once_in_one_entry() {
    let mut fixture = Fixture::new(LogConfig { trash_ms: 1000, ..LogConfig::default() });
    let mut written = 0;
    for value in ["1", "2", "3"] {
        let before = fixture.log.size_in_bytes();
        fixture.write(&[("a", Some(value))]);
        fixture.write(&[("a", Some(value))]);
        written += fixture.log.size_in_bytes() - before;

        fixture.log.set_config(LogConfig { trash_ms: 1000, ..compacted() });
        fixture.clean_keeping_originals();
    }

    let entries = fixture.log.log_dir().list_trash().unwrap();
    let [entry] = &entries[..] else { panic!("{entries:?}") };
    let files =
        OsDisk.list(&entry.path).unwrap().into_iter().map(|file| entry.path.join(file.name));
    let segments =
        files.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
    let kept: u64 = segments.map(|path| OsDisk.file_len(&path).unwrap()).sum();
    assert_eq!((kept, entry.extent.unwrap().log_end_offset), (written, Offset(6)));
    assert!(fixture.log.size_in_bytes() < written / 2);
}

#[test]
fn records_from_before_compaction_are_kept_at_their_first_however_late() {
    let mut fixture = Fixture::new(LogConfig { trash_ms: 1000, ..LogConfig::default() });
    fixture.write_with(&[("a", Some("1")), ("a", Some("2"))], BatchOptions::default());
    fixture.log.set_config(LogConfig { trash_ms: 1000, ..compacted() });
    for now in [Timestamp(1000), Timestamp(9000)] {
        fixture.log.review_retention(now, now);
    }

    fixture.now = Timestamp(9000);
    fixture.roll_and_sync();
    fixture.clean_keeping_originals();
    let entries = fixture.log.log_dir().list_trash().unwrap();
    assert_eq!(entries[0].extent.unwrap().log_end_offset, Offset(2));

    fixture.write(&[("a", Some("3"))]);
    fixture.clean_keeping_originals();
    assert_eq!(fixture.log.log_dir().list_trash().unwrap(), entries);
}
