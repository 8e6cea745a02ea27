//! Log tests on a real file system: file layout, rolling, retention and reads. Crash recovery is
//! tested in `tests/it`.

use std::{fs::OpenOptions, os::unix::fs::FileExt as _, path::PathBuf, sync::Arc};

use bytes::Bytes;
use protocol::{
    BrokerEpoch, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicPartition, Uuid,
    records::{BatchBuilder, BatchHeader, BatchOptions},
};

use super::{FirstBatch, Log, SearchOutcome};
use crate::{EpochEnd, Error, LogConfig, LogDir, Replay, disk::OsDisk};

const TOPIC_ID: Uuid = Uuid([9; 16]);

fn partition() -> TopicPartition {
    TopicPartition { topic: "orders".into(), partition: PartitionIndex(3) }
}

pub(super) struct Fixture {
    root: tempfile::TempDir,
    pub(super) log: Log,
}

impl Fixture {
    pub(super) fn new(config: LogConfig) -> Self {
        let root = tempfile::tempdir().unwrap();
        let dir = LogDir::open(Arc::new(OsDisk), root.path()).unwrap();
        let log = dir.create_log(&partition(), Some(TOPIC_ID), config, Timestamp(0)).unwrap();
        Self { root, log }
    }

    pub(super) fn append(&mut self, timestamp: i64, value_len: usize) -> Result<(), Error> {
        let batch = batch(self.log.log_end_offset(), 0, timestamp, value_len);
        let header = BatchHeader::parse(&batch).unwrap();
        self.log.append(&batch, &header, Timestamp(timestamp), Vec::new)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join("orders-3").join(name)
    }

    fn bytes(&self, name: &str) -> Vec<u8> {
        crate::disk::read_file(&OsDisk, &self.path(name)).unwrap().unwrap()
    }

    fn file_names(&self) -> Vec<String> {
        use crate::disk::Disk as _;
        let names = OsDisk.list(&self.path("")).unwrap();
        names.into_iter().map(|entry| entry.name).collect()
    }

    fn segments(&self) -> Vec<i64> {
        self.log.segment_base_offsets().map(|base| base.0).collect()
    }

    pub(super) fn reopen(self, config: LogConfig, replay: &mut dyn Replay) -> Self {
        let Self { root, log } = self;
        drop(log);
        let dir = LogDir::open(Arc::new(OsDisk), root.path()).unwrap();
        let topic_id = dir.topic_id(&partition()).unwrap();
        let log = dir.open_log(&partition(), topic_id, config, Timestamp(0), replay).unwrap();
        Self { root, log }
    }
}

fn batch(base_offset: Offset, epoch: i32, timestamp: i64, value_len: usize) -> Bytes {
    let mut builder = BatchBuilder::new();
    builder.append(Timestamp(timestamp), None, Some(&vec![b'v'; value_len]), &[]);
    builder.append(Timestamp(timestamp + 1), None, Some(b"second"), &[]);
    builder.finish(&BatchOptions {
        base_offset,
        partition_leader_epoch: LeaderEpoch(epoch),
        ..BatchOptions::default()
    })
}

pub(super) fn small(segment_bytes: u32) -> LogConfig {
    LogConfig { segment_bytes, index_interval_bytes: 100, ..LogConfig::default() }
}

#[test]
fn new_log_has_only_partition_metadata() {
    let fixture = Fixture::new(LogConfig::default());
    assert_eq!(fixture.file_names(), ["partition.metadata"]);
    let text = format!("version: 0\ntopic_id: {TOPIC_ID}");
    assert_eq!(fixture.bytes("partition.metadata"), text.as_bytes());
}

#[test]
fn log_file_holds_the_appended_bytes() {
    let mut fixture = Fixture::new(LogConfig::default());
    fixture.append(1000, 10).unwrap();
    fixture.append(2000, 10).unwrap();
    let expected = [batch(Offset(0), 0, 1000, 10), batch(Offset(2), 0, 2000, 10)].concat();
    assert_eq!(fixture.bytes("00000000000000000000.log"), expected);
}

#[test]
fn closed_log_matches_kafka_layout() {
    let mut fixture = Fixture::new(small(600));
    for at in 0..6 {
        fixture.append(1000 + at * 10, 100).unwrap();
    }
    let size = batch(Offset(0), 0, 0, 100).len();
    assert_eq!(fixture.segments(), [0, 6], "three batches of {size} bytes fit in 600");
    fixture.log.close(&Vec::new()).unwrap();
    fixture.log.log_dir().close(BrokerEpoch(5)).unwrap();
    assert_eq!(
        fixture.file_names(),
        [
            "00000000000000000000.index",
            "00000000000000000000.log",
            "00000000000000000000.timeindex",
            "00000000000000000006.index",
            "00000000000000000006.log",
            "00000000000000000006.snapshot",
            "00000000000000000006.timeindex",
            "00000000000000000012.snapshot",
            "leader-epoch-checkpoint",
            "partition.checksums",
            "partition.metadata",
            "recent-epochs-0_0-e6ca512d.tmp",
        ]
    );
    // Each entry is a batch's last offset and its position.
    let size = u32::try_from(size).unwrap();
    let index = [[0, 0, 0, 3], size.to_be_bytes(), [0, 0, 0, 5], (2 * size).to_be_bytes()];
    assert_eq!(fixture.bytes("00000000000000000000.index"), index.concat());
    // Each entry is the largest timestamp so far and the last offset of its batch.
    let time_index =
        [[0, 0, 0, 0, 0, 0, 3, 0xf3, 0, 0, 0, 3], [0, 0, 0, 0, 0, 0, 3, 0xfd, 0, 0, 0, 5]];
    assert_eq!(fixture.bytes("00000000000000000000.timeindex"), time_index.concat());
    assert_eq!(fixture.bytes("leader-epoch-checkpoint"), b"0\n1\n0 0\n");
    let marker = crate::disk::read_file(&OsDisk, &fixture.root.path().join(".kafka_cleanshutdown"));
    assert_eq!(marker.unwrap().unwrap(), br#"{"version":0,"brokerEpoch":5}"#);
    let path = fixture.root.path().join("recovery-point-offset-checkpoint");
    let text = crate::disk::read_file(&OsDisk, &path).unwrap().unwrap();
    assert_eq!(text, b"0\n1\norders 3 12\n");
}

#[test]
fn rolls_by_record_timestamps() {
    let config = LogConfig { segment_ms: 1000, ..LogConfig::default() };
    let mut fixture = Fixture::new(config);
    for timestamp in [5000, 5999, 6000, 6003] {
        fixture.append(timestamp, 10).unwrap();
    }
    // Kafka compares the batches' max timestamps, which here are the first record's plus one.
    assert_eq!(fixture.segments(), [0, 6]);
}

#[test]
fn batch_from_the_future_does_not_stop_rolling() {
    let mut fixture = Fixture::new(LogConfig { segment_ms: 1000, ..LogConfig::default() });
    for timestamp in [5000, 9_000_000, 6500, 6600] {
        fixture.append(timestamp, 10).unwrap();
    }
    assert_eq!(fixture.segments(), [0, 2, 4]);
}

#[test]
fn rolls_when_the_index_is_full() {
    let config = LogConfig { segment_index_bytes: 24, index_interval_bytes: 1, ..small(1 << 20) };
    let mut fixture = Fixture::new(config);
    for at in 0..4 {
        fixture.append(at * 10, 10).unwrap();
    }
    assert!(fixture.segments().len() > 1);
}

#[test]
fn retention_of_restored_records_counts_from_the_restore() {
    let restored_at = Some(Timestamp(1000));
    let mut fixture =
        Fixture::new(LogConfig { retention_ms: Some(100), restored_at, ..small(300) });
    for at in [0, 50, 1200] {
        fixture.append(at, 100).unwrap();
    }

    let mut delete =
        |now| fixture.log.delete_old_segments(Timestamp(now), Offset(6), Vec::new).unwrap();
    assert_eq!((delete(1100), delete(1101)), (0, 2));
}

#[test]
fn arrival_outlasts_a_crash_once_a_check_has_stored_it() {
    let config = LogConfig { retention_ms: Some(100), ages_from_arrival: true, ..small(300) };
    let mut fixture = Fixture::new(config.clone());
    fixture.append(0, 100).unwrap();
    fixture.log.record_arrival(Timestamp(5000));

    assert!(fixture.log.review_retention(Timestamp(5050), Timestamp(5050)));
    let job = fixture.log.begin_checksums().unwrap();
    job.run().unwrap();
    fixture.log.finish_checksums(&job);
    drop(job);
    assert!(!fixture.log.review_retention(Timestamp(9000), Timestamp(9000)), "nothing is new");

    let mut fixture = fixture.reopen(config, &mut ());
    let mut delete =
        |now| fixture.log.delete_old_segments(Timestamp(now), Offset(2), Vec::new).unwrap();
    assert_eq!((delete(5100), delete(5101)), (0, 1));
}

#[test]
fn old_timestamps_that_do_not_advance_still_roll_by_time() {
    let config = LogConfig { segment_ms: 100, ages_from_arrival: true, ..LogConfig::default() };
    let mut fixture = Fixture::new(config);
    for now in [5000, 5001, 5050, 5102] {
        let batch = batch(fixture.log.log_end_offset(), 0, 7, 10);
        let header = BatchHeader::parse(&batch).unwrap();
        fixture.log.append(&batch, &header, Timestamp(now), Vec::new).unwrap();
    }
    assert_eq!(fixture.segments(), [0, 2, 6]);
}

#[test]
fn retention_deletes_old_segments_below_the_high_watermark() {
    let config = LogConfig { retention_ms: Some(100), ..small(300) };
    let mut fixture = Fixture::new(config);
    for at in 0..6 {
        fixture.append(at * 50, 100).unwrap();
    }
    assert_eq!(fixture.segments(), [0, 2, 4, 6, 8, 10]);
    let mut delete = |now, high_watermark| {
        fixture.log.delete_old_segments(Timestamp(now), Offset(high_watermark), Vec::new).unwrap()
    };
    assert_eq!(delete(1000, 3), 1, "limited by the high watermark");
    assert_eq!(delete(200, 12), 1, "limited by retention.ms");
    assert_eq!(delete(200, 12), 0);
    assert_eq!(delete(1000, 12), 4, "all segments expire, and a new one is rolled");
    assert_eq!(fixture.segments(), [12]);
    assert_eq!(fixture.log.log_start_offset(), Offset(12));
    let fixture = fixture.reopen(small(300), &mut ());
    assert_eq!(
        fixture.log.log_end_offset(),
        Offset(12),
        "the log end offset survives the deletion of all records"
    );
}

#[test]
fn retention_skips_compact_only_log() {
    let config = LogConfig {
        compact: true,
        delete: false,
        retention_ms: Some(1),
        retention_bytes: Some(1),
        ..small(300)
    };
    let mut fixture = Fixture::new(config);
    for at in 0..6 {
        fixture.append(at * 50, 100).unwrap();
    }
    let end = fixture.log.log_end_offset();
    fixture.log.delete_old_segments(Timestamp(1_000_000), end, Vec::new).unwrap();
    assert_eq!(fixture.log.log_start_offset(), Offset(0));
}

#[test]
fn size_retention_keeps_at_least_retention_bytes() {
    let mut fixture = Fixture::new(LogConfig { retention_ms: None, ..small(300) });
    for at in 0..6 {
        fixture.append(at, 100).unwrap();
    }
    let size = fixture.log.size_in_bytes() / 6;
    let config = LogConfig { retention_bytes: Some(size * 3 + 1), ..fixture.log.config().clone() };
    fixture.log.set_config(config);
    let now = Timestamp(0);
    assert_eq!(fixture.log.delete_old_segments(now, Offset(12), Vec::new).unwrap(), 2);
    assert_eq!(fixture.segments(), [4, 6, 8, 10]);
}

#[test]
fn expired_segments_count_towards_size_retention() {
    let limits = (Some(100), Some(500));
    let config = LogConfig { retention_ms: limits.0, retention_bytes: limits.1, ..small(300) };
    let mut fixture = Fixture::new(config);
    fixture.append(0, 1000).unwrap();
    fixture.append(1000, 100).unwrap();
    let deleted = fixture.log.delete_old_segments(Timestamp(1050), Offset(4), Vec::new).unwrap();
    assert_eq!(
        (deleted, fixture.segments()),
        (1, vec![2]),
        "the second segment is within both limits"
    );
}

#[test]
fn advancing_log_start_offset_deletes_earlier_segments() {
    let mut fixture = Fixture::new(LogConfig { retention_ms: None, ..small(300) });
    for at in 0..3 {
        fixture.append(at, 100).unwrap();
    }
    fixture.log.advance_log_start_offset(Offset(3), crate::StartReason::DeleteRecords).unwrap();
    assert!(fixture.log.locate(Offset(2), 1, Offset(6), FirstBatch::Whole).is_err());
    assert_eq!(fixture.log.delete_old_segments(Timestamp(0), Offset(6), Vec::new).unwrap(), 1);
    assert_eq!(fixture.segments(), [2, 4]);
    assert_eq!(fixture.log.log_start_offset(), Offset(3));
    assert!(
        fixture.log.advance_log_start_offset(Offset(7), crate::StartReason::DeleteRecords).is_err(),
        "above the log end offset"
    );
    fixture.log.log_dir().checkpoint().unwrap();
    let fixture = fixture.reopen(small(300), &mut ());
    assert_eq!(fixture.log.log_start_offset(), Offset(3));
}

#[test]
fn deleting_all_records_frees_the_active_segment() {
    let mut fixture = Fixture::new(LogConfig { retention_ms: None, ..LogConfig::default() });
    fixture.append(0, 100).unwrap();
    fixture.log.advance_log_start_offset(Offset(2), crate::StartReason::DeleteRecords).unwrap();
    assert_eq!(fixture.log.delete_old_segments(Timestamp(0), Offset(2), Vec::new).unwrap(), 1);
    assert_eq!((fixture.segments(), fixture.log.size_in_bytes()), (vec![2], 0));
}

#[test]
fn reads_respect_byte_and_offset_limits() {
    let mut fixture = Fixture::new(LogConfig::default());
    for at in 0..3 {
        fixture.append(at, 100).unwrap();
    }
    let size = batch(Offset(0), 0, 0, 100).len();
    let len = |from, max_bytes, up_to, first| {
        let slice = fixture.log.locate(Offset(from), max_bytes, Offset(up_to), first).unwrap();
        assert_eq!(slice.read_cached().unwrap().unwrap(), slice.read().unwrap());
        slice.read().unwrap().len()
    };
    assert_eq!(len(0, usize::MAX, 6, FirstBatch::Limited), 3 * size);
    assert_eq!(len(1, 2 * size, 6, FirstBatch::Limited), 2 * size);
    assert_eq!(len(1, 2 * size - 1, 6, FirstBatch::Limited), size);
    assert_eq!(len(1, 1, 6, FirstBatch::Limited), 0);
    assert_eq!(len(1, 1, 6, FirstBatch::Whole), size);
    assert_eq!(len(2, usize::MAX, 4, FirstBatch::Whole), size, "limited by up_to");
    assert_eq!(len(6, usize::MAX, 6, FirstBatch::Whole), 0, "at the log end offset");
}

#[test]
fn slice_located_before_truncation_reads_empty() {
    let mut fixture = Fixture::new(LogConfig::default());
    fixture.append(0, 10).unwrap();
    let slice = fixture.log.locate(Offset(0), 1, Offset(2), FirstBatch::Whole).unwrap();
    fixture.log.truncate_to(Offset(0), Timestamp(0)).unwrap();
    fixture.append(7, 10).unwrap();
    assert!(slice.read().unwrap().is_empty());
}

#[test]
fn search_by_time_stops_only_at_a_large_batch_that_it_has_to_read() {
    let mut fixture = Fixture::new(LogConfig::default());
    fixture.append(10, 5000).unwrap();
    fixture.append(20, 10).unwrap();
    let large_bytes = batch(Offset(0), 0, 10, 5000).len();
    let search = |timestamp| fixture.log.find_timestamp(Timestamp(timestamp));
    let finished = |timestamp| SearchOutcome::Finished(search(timestamp).run().unwrap());

    let stopped = search(11).run_up_to(large_bytes - 1).unwrap();
    assert_eq!(stopped, SearchOutcome::TooLarge(large_bytes));
    assert_eq!(search(11).run_up_to(large_bytes).unwrap(), finished(11));
    assert_eq!(search(20).run_up_to(large_bytes - 1).unwrap(), finished(20));
}

#[test]
fn large_batch_before_a_gap_is_verified_to_its_last_piece() {
    let mut fixture = Fixture::new(LogConfig { compact: true, ..LogConfig::default() });
    let batches = [batch(Offset(0), 1, 10, 3 << 20), batch(Offset(20), 1, 20, 10)];
    let headers = batches.each_ref().map(|batch| BatchHeader::parse(batch).unwrap());
    fixture.log.append_fetched(&batches.concat(), &headers, Timestamp(0), Vec::new).unwrap();
    let end = fixture.log.log_end_offset();
    let slice = fixture.log.locate(Offset(7), 1, end, FirstBatch::Whole).unwrap();
    assert_eq!(slice.read().unwrap(), batches[1]);

    let path = fixture.path("00000000000000000000.log");
    let file = OpenOptions::new().write(true).open(path).unwrap();
    let last = batches[0].len() - 1;
    file.write_all_at(&[!batches[0][last]], last as u64).unwrap();
    assert!(matches!(slice.read(), Err(Error::Corrupt { .. })));
}

#[test]
fn follower_appends_may_have_offset_gaps() {
    let mut fixture = Fixture::new(LogConfig { compact: true, ..small(300) });
    let batches = [batch(Offset(5), 1, 10, 10), batch(Offset(20), 2, 20, 10)];
    let headers = batches.each_ref().map(|batch| BatchHeader::parse(batch).unwrap());
    let log = &mut fixture.log;
    log.append_fetched(&batches.concat(), &headers, Timestamp(0), Vec::new).unwrap();
    let far = batch(Offset(1 << 33), 2, 20, 300);
    let header = BatchHeader::parse(&far).unwrap();
    log.append_fetched(&far, &[header], Timestamp(0), Vec::new).unwrap();
    let fixture = fixture.reopen(LogConfig { compact: true, ..small(300) }, &mut ());
    let read = |from: i64| {
        let end = fixture.log.log_end_offset();
        fixture.log.locate(Offset(from), 1, end, FirstBatch::Whole).unwrap().read().unwrap()
    };
    assert_eq!(read(0), batches[0]);
    assert_eq!(read(7), batches[1]);
    assert_eq!(read(22), far, "in the next segment");
    assert_eq!(
        fixture.log.epoch_end_offset(LeaderEpoch(1)),
        Some(EpochEnd { epoch: LeaderEpoch(1), end_offset: Offset(20) })
    );
}

#[test]
fn formerly_compacted_log_keeps_its_gaps() {
    for is_closed in [false, true] {
        let mut fixture = Fixture::new(small(300));
        // Gaps precede a segment's last batch, a segment's first and, after a clean shutdown, the
        // log's last.
        for base_offset in [5, 20, 30].into_iter().chain([if is_closed { 40 } else { 32 }]) {
            let batch = batch(Offset(base_offset), 1, 10, 30);
            let header = BatchHeader::parse(&batch).unwrap();
            fixture.log.append_fetched(&batch, &[header], Timestamp(0), Vec::new).unwrap();
        }
        assert_eq!(fixture.segments(), [0, 22]);
        let end = fixture.log.log_end_offset();
        if is_closed {
            fixture.log.close(&Vec::new()).unwrap();
            fixture.log.log_dir().close(BrokerEpoch(5)).unwrap();
        }
        assert_eq!(fixture.reopen(small(300), &mut ()).log.log_end_offset(), end);
    }
}

#[test]
fn rebuilds_missing_indexes_and_leader_epochs() {
    let mut fixture = Fixture::new(small(600));
    for at in 0..9 {
        fixture.append(1000 + at * 10, 100).unwrap();
    }
    fixture.log.close(&Vec::new()).unwrap();
    fixture.log.log_dir().close(BrokerEpoch(5)).unwrap();
    let derived: Vec<String> = fixture
        .file_names()
        .into_iter()
        .filter(|name| name.ends_with("index") || name.starts_with("leader"))
        .collect();
    let before: Vec<Vec<u8>> = derived.iter().map(|name| fixture.bytes(name)).collect();
    for name in &derived {
        use crate::disk::Disk as _;
        OsDisk.remove_file(&fixture.path(name)).unwrap();
    }
    let mut fixture = fixture.reopen(small(600), &mut ());
    assert_eq!(fixture.log.latest_epoch(), Some(LeaderEpoch(0)));
    assert_eq!(fixture.log.log_end_offset(), Offset(18));
    fixture.log.close(&Vec::new()).unwrap();
    for (name, bytes) in derived.iter().zip(before) {
        assert_eq!(fixture.bytes(name), bytes, "{name}");
    }
}

#[test]
fn index_rebuild_stops_at_a_corrupt_base_offset() {
    use crate::disk::Disk as _;
    let mut fixture = Fixture::new(small(600));
    for at in 0..6 {
        fixture.append(at, 100).unwrap();
    }
    fixture.log.close(&Vec::new()).unwrap();
    fixture.log.log_dir().close(BrokerEpoch(5)).unwrap();
    let mut bytes = fixture.bytes("00000000000000000000.log");
    let last = bytes.len() / 3 * 2;
    bytes[last] ^= 1;
    crate::disk::replace_file(&OsDisk, &fixture.path("00000000000000000000.log"), &bytes).unwrap();
    OsDisk.remove_file(&fixture.path("00000000000000000000.index")).unwrap();
    let fixture = fixture.reopen(small(600), &mut ());
    let read = |from| fixture.log.locate(Offset(from), 1, Offset(12), FirstBatch::Whole)?.read();
    assert_eq!(read(2).unwrap(), batch(Offset(2), 0, 1, 100));
    assert!(matches!(read(4), Err(Error::Corrupt { .. })));
}

#[test]
fn corrupt_index_loses_no_records() {
    const NOW: i64 = 1 << 40;
    let config = LogConfig { retention_ms: Some(1000), ..small(600) };
    let mut fixture = Fixture::new(config.clone());
    for at in 0..6 {
        fixture.append(NOW + at, 100).unwrap();
    }
    fixture.log.close(&Vec::new()).unwrap();
    fixture.log.log_dir().close(BrokerEpoch(5)).unwrap();
    for (name, from_end, bit) in [
        ("00000000000000000000.timeindex", 10, 0x01), // Makes the timestamp far too old.
        ("00000000000000000006.timeindex", 12, 0x40), // Makes the entry larger than any later one.
        ("00000000000000000006.index", 8, 0x40),
    ] {
        let mut bytes = fixture.bytes(name);
        let at = bytes.len() - from_end;
        bytes[at] ^= bit;
        crate::disk::replace_file(&OsDisk, &fixture.path(name), &bytes).unwrap();
    }
    let mut fixture = fixture.reopen(config, &mut ());
    let deleted = fixture.log.delete_old_segments(Timestamp(NOW + 500), Offset(12), Vec::new);
    assert_eq!(deleted.unwrap(), 0);
    for at in 6..12 {
        fixture.append(NOW + at, 100).unwrap();
    }
}

#[test]
fn truncation_lowers_the_checkpointed_high_watermark() {
    let mut fixture = Fixture::new(LogConfig::default());
    for at in 0..3 {
        fixture.append(at, 10).unwrap();
    }
    let dir = Arc::clone(fixture.log.log_dir());
    dir.set_high_watermark(&partition(), Offset(6));
    dir.checkpoint_high_watermarks().unwrap();
    fixture.log.truncate_to(Offset(2), Timestamp(0)).unwrap();
    for at in 3..6 {
        fixture.append(at, 10).unwrap();
    }
    drop(dir);
    let fixture = fixture.reopen(LogConfig::default(), &mut ());
    assert_eq!(fixture.log.log_end_offset(), Offset(8));
    assert_eq!(fixture.log.log_dir().high_watermark(&partition()), Some(Offset(2)));
}

#[test]
fn closing_an_unmodified_log_writes_nothing() {
    let mut fixture = Fixture::new(LogConfig::default());
    fixture.log.assign_epoch(LeaderEpoch(3), Offset(0));
    fixture.log.close(&Vec::new()).unwrap();
    assert_eq!(fixture.file_names(), ["partition.metadata"]);

    fixture.append(0, 10).unwrap();
    fixture.log.close(&Vec::new()).unwrap();
    fixture.log.log_dir().close(BrokerEpoch(5)).unwrap();
    let names = fixture.file_names();
    let epochs = fixture.bytes("leader-epoch-checkpoint");
    let mut fixture = fixture.reopen(LogConfig::default(), &mut ());
    fixture.log.assign_epoch(LeaderEpoch(4), fixture.log.log_end_offset());
    fixture.log.close(&Vec::new()).unwrap();
    assert_eq!(fixture.file_names(), names);
    assert_eq!(fixture.bytes("leader-epoch-checkpoint"), epochs);
    assert!(fixture.log.log_dir().is_marked_clean(), "nothing was written");
}

#[test]
fn deleted_log_is_renamed_then_removed() {
    let mut fixture = Fixture::new(LogConfig::default());
    fixture.append(0, 10).unwrap();
    let dir = Arc::clone(fixture.log.log_dir());
    let removal = dir.delete_log(fixture.log.topic_partition(), Uuid([0xab; 16])).unwrap();
    assert_eq!(dir.partitions().unwrap(), []);
    let renamed = fixture.root.path().join(format!("orders-3.{}-delete", "ab".repeat(16)));
    assert!(renamed.exists());
    removal.run().unwrap();
    assert!(!renamed.exists());
    dir.create_log(&partition(), None, LogConfig::default(), Timestamp(0)).unwrap();
}

#[test]
fn emptied_log_keeps_its_last_epoch() {
    let mut fixture = Fixture::new(LogConfig { retention_ms: Some(1), ..LogConfig::default() });
    fixture.log.assign_epoch(LeaderEpoch(3), Offset(0));
    assert_eq!(fixture.log.last_epoch(), None, "the log has no records");
    fixture.append(0, 10).unwrap();
    let end = fixture.log.log_end_offset();
    fixture.log.delete_old_segments(Timestamp(1000), end, Vec::new).unwrap();
    assert_eq!(fixture.log.log_start_offset(), end);
    let written = fixture.log.last_epoch();
    assert!(written.is_some());
    fixture.log.close(&Vec::new()).unwrap();
    fixture.log.log_dir().close(BrokerEpoch(5)).unwrap();

    let mut fixture = fixture.reopen(LogConfig::default(), &mut ());
    assert_eq!(fixture.log.last_epoch(), written);
    fixture.log.assign_epoch(LeaderEpoch(9), end);
    fixture.log.close(&Vec::new()).unwrap();
    assert!(fixture.log.log_dir().is_marked_clean(), "nothing was written");
    assert_eq!(fixture.reopen(LogConfig::default(), &mut ()).log.last_epoch(), written);
}

#[test]
fn emptied_log_does_not_take_a_truncated_epoch_from_its_checkpoint() {
    let mut fixture = Fixture::new(LogConfig::default());
    let append = |log: &mut Log, epoch| {
        let batch = batch(log.log_end_offset(), epoch, 0, 10);
        log.append(&batch, &BatchHeader::parse(&batch).unwrap(), Timestamp(0), Vec::new).unwrap();
    };
    append(&mut fixture.log, 0);
    append(&mut fixture.log, 1);
    let job = fixture.log.begin_sync().unwrap();
    job.run().unwrap();
    fixture.log.finish_sync(job);
    fixture.log.truncate_to(Offset(0), Timestamp(0)).unwrap();
    append(&mut fixture.log, 5);
    fixture.log.advance_log_start_offset(Offset(2), crate::StartReason::DeleteRecords).unwrap();
    fixture.log.close(&Vec::new()).unwrap();
    fixture.log.log_dir().close(BrokerEpoch(5)).unwrap();
    assert_eq!(
        fixture.reopen(LogConfig::default(), &mut ()).log.last_epoch(),
        Some(LeaderEpoch(5))
    );
}

#[test]
fn start_that_only_the_checkpoint_of_a_release_has_survives_the_upgrade() {
    let mut fixture = Fixture::new(LogConfig::default());
    (0..3).for_each(|_| fixture.append(1, 10).unwrap());
    fixture.log.close(&Vec::new()).unwrap();
    fixture.log.log_dir().set_log_start_offset(&partition(), Offset(2));
    fixture.log.log_dir().checkpoint().unwrap();
    remove_files(&fixture.path(""), |name| name.starts_with("recent-epochs-"));

    for _ in 0..2 {
        fixture = fixture.reopen(protected(LogConfig::default()), &mut ());
        assert_eq!(fixture.log.log_start_offset(), Offset(2));
        // The log then has the file again, and the start must survive that.
        fixture.append(1, 10).unwrap();
        fixture.log.close(&Vec::new()).unwrap();
    }
}

#[test]
fn missing_checksums_raise_doubt_only_in_a_directory_that_had_them() {
    for predates_checksums in [true, false] {
        let mut fixture = Fixture::new(small(200));
        (0..3).for_each(|_| fixture.append(1, 10).unwrap());
        fixture.log.close(&Vec::new()).unwrap();
        fixture.log.log_dir().checkpoint().unwrap();

        remove_files(&fixture.path(""), |name| {
            name == "partition.checksums" || name.starts_with("recent-epochs-")
        });
        if predates_checksums {
            remove_files(fixture.root.path(), |name| name.ends_with("-checkpoint.checksum"));
        }

        // A start that ends before it opens the logs has still written the copies.
        let Fixture { root, log } = fixture;
        drop(log);
        let dir = LogDir::open(Arc::new(OsDisk), root.path()).unwrap();
        dir.checkpoint().unwrap();
        drop(dir);

        let dir = LogDir::open(Arc::new(OsDisk), root.path()).unwrap();
        let config = protected(small(200));
        let log = dir.open_log(&partition(), Some(TOPIC_ID), config, Timestamp(0), &mut ());
        assert_eq!(log.unwrap().damage.lacks_checksums, !predates_checksums);
    }
}

fn protected(config: LogConfig) -> LogConfig {
    let recovery = crate::RecoveryConfig { is_protected: true, leader_epoch: None };
    LogConfig { recovery, ..config }
}

fn remove_files(directory: &std::path::Path, is_removed: impl Fn(&str) -> bool) {
    use crate::disk::Disk as _;

    for entry in OsDisk.list(directory).unwrap().iter().filter(|entry| is_removed(&entry.name)) {
        OsDisk.remove_file(&directory.join(&entry.name)).unwrap();
    }
}

#[test]
fn tiered_log_lacks_producers_until_its_start_snapshot_is_restored() {
    use crate::disk::Disk as _;

    let entry = |id, last_offset, first: Option<i64>| protocol::ProducerStateEntry {
        producer_id: protocol::ProducerId(id),
        producer_epoch: protocol::ProducerEpoch(0),
        last_sequence: protocol::Sequence(0),
        last_offset: Offset(last_offset),
        offset_delta: 0,
        timestamp: Timestamp(0),
        coordinator_epoch: -1,
        current_txn_first_offset: first.map(Offset),
    };
    let tiered = vec![entry(1, 5, None), entry(2, 9, Some(8))];
    let config = LogConfig { is_tiered: true, ..LogConfig::default() };

    let mut fixture = Fixture::new(config.clone());
    fixture.log.truncate_fully_and_start_at(Offset(10), Timestamp(0)).unwrap();
    fixture.log.start_with_producers(&tiered).unwrap();
    assert_eq!(fixture.log.missing_start_snapshot(), None);
    OsDisk.remove_file(&fixture.path("00000000000000000010.snapshot")).unwrap();

    // Neither a roll nor a clean shutdown may hide the loss from the next start.
    for _ in 0..3 {
        fixture = fixture.reopen(config.clone(), &mut ());
        assert_eq!(fixture.log.missing_start_snapshot(), Some(Offset(10)));
        assert!(fixture.log.has_incomplete_producer_state());

        fixture.append(0, 10).unwrap();
        fixture.log.roll(Timestamp(0), Vec::new()).unwrap();
        fixture.log.close(&Vec::new()).unwrap();
    }

    let mut fixture = fixture.reopen(config, &mut ());
    let later = [&tiered[..], &[entry(3, 10, None), entry(4, 7, Some(12))]].concat();
    fixture.log.restore_start_snapshot(Box::new(later)).unwrap();

    let mut replayed: Vec<protocol::ProducerStateEntry> = Vec::new();
    fixture.log.replay_producers(&mut replayed).unwrap();
    assert_eq!(replayed, tiered);
    assert_eq!(fixture.log.missing_start_snapshot(), None);
    assert!(!fixture.log.has_incomplete_producer_state());
}

/// The replay needs only the newest snapshot, and a scrub would report an older torn one as damage.
#[test]
fn recovery_removes_a_torn_snapshot_before_an_intact_one() {
    let mut fixture = Fixture::new(small(600));
    (0..12).for_each(|_| fixture.append(1, 100).unwrap());
    assert_eq!(fixture.segments(), [0, 6, 12, 18]);

    let torn = "00000000000000000012.snapshot";
    OpenOptions::new().write(true).open(fixture.path(torn)).unwrap().set_len(5).unwrap();

    let fixture = fixture.reopen(small(600), &mut ());
    assert!(!fixture.file_names().iter().any(|name| name == torn));
    assert_eq!(fixture.log.snapshots.iter().map(|offset| offset.0).collect::<Vec<_>>(), [6, 18]);
}

/// A failed replay after a truncation would take the replica offline, where nothing repairs it.
#[test]
fn replay_treats_a_deleted_segment_as_a_hole() {
    use crate::disk::Disk as _;

    // With only its index deleted, the segment is still whole.
    for (extensions, hole) in [(&["index"][..], None), (&["index", "log"][..], Some(0..6))] {
        let mut fixture = Fixture::new(small(600));
        (0..6).for_each(|_| fixture.append(1, 100).unwrap());
        assert_eq!(fixture.segments(), [0, 6]);

        let job = fixture.log.begin_sync().unwrap();
        job.run().unwrap();
        fixture.log.finish_sync(job);
        fixture.log.segments.get_mut_keeping_size(Offset(0)).unwrap().close_files();

        let is_deleted = |name: &String| {
            name.contains(".snapshot")
                || extensions.iter().any(|extension| *name == format!("{:020}.{extension}", 0))
        };
        for name in fixture.file_names().into_iter().filter(is_deleted) {
            OsDisk.remove_file(&fixture.path(&name)).unwrap();
        }

        fixture.log.replay_producers(&mut ()).unwrap();
        let found = fixture.log.holes().next().map(|hole| hole.offsets.start.0..hole.offsets.end.0);
        assert_eq!(found, hole);
        assert_eq!(fixture.log.has_incomplete_producer_state(), hole.is_some());
    }
}
