//! Transaction index tests on a real file system. Crashes are tested in `tests/it`.

use std::{
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use protocol::{
    BrokerEpoch, Offset, PartitionIndex, ProducerId, ProducerStateEntry, Timestamp, TopicPartition,
    records::{BatchBuilder, BatchHeader, BatchOptions, ControlRecord, EndTransactionMarker},
};

use crate::{
    AbortedTxn, Error, Log, LogConfig, LogDir, NoWaitScope, Replay,
    disk::{Disk as _, OsDisk, read_file, replace_file},
};

const NOW: Timestamp = Timestamp(0);

/// Every transaction of these tests has one record, directly before its abort marker.
fn aborted_at(marker: Offset) -> AbortedTxn {
    AbortedTxn {
        producer_id: ProducerId(7),
        first_offset: marker.plus(-1),
        last_offset: marker,
        last_stable_offset: marker.plus(1),
    }
}

struct Aborts;

impl Replay for Aborts {
    fn snapshot(&mut self, _: &mut dyn Iterator<Item = ProducerStateEntry>) {}
    fn batch(&mut self, _: &BatchHeader) {}
    fn marker(&mut self, header: &BatchHeader, _: EndTransactionMarker) -> Option<AbortedTxn> {
        Some(aborted_at(header.base_offset))
    }
}

fn open(root: &Path) -> Log {
    open_with(root, LogConfig::default())
}

fn open_with(root: &Path, config: LogConfig) -> Log {
    let partition = TopicPartition { topic: "t".into(), partition: PartitionIndex(0) };
    let dir = LogDir::open(Arc::new(OsDisk), root).unwrap();
    match dir.has_log(&partition).unwrap() {
        true => dir.open_log(&partition, None, config, NOW, &mut Aborts).unwrap(),
        false => dir.create_log(&partition, None, config, NOW).unwrap(),
    }
}

fn abort(log: &mut Log, transactions: usize) {
    for _ in 0..transactions {
        let base_offset = log.log_end_offset();
        let options = |base_offset| BatchOptions {
            base_offset,
            producer_id: ProducerId(7),
            transactional: true,
            ..BatchOptions::default()
        };
        let mut builder = BatchBuilder::new();
        builder.append(NOW, None, None, &[]);
        let marker = EndTransactionMarker { committed: false, coordinator_epoch: 0 };
        let marker =
            ControlRecord::EndTransaction(marker).to_batch(NOW, options(base_offset.plus(1)));
        for batch in [builder.finish(&options(base_offset)), marker] {
            log.append(&batch, &BatchHeader::parse(&batch).unwrap(), NOW, Vec::new).unwrap();
        }
        let _no_wait = NoWaitScope::enter();
        log.index_aborted(aborted_at(base_offset.plus(1)));
    }
}

fn sync(log: &mut Log) {
    let job = log.begin_sync().unwrap();
    job.run().unwrap();
    log.finish_sync(job);
}

fn find(log: &Log, offsets: Range<i64>) -> Result<Vec<i64>, Error> {
    let offsets = Offset(offsets.start)..Offset(offsets.end);
    let found = log.locate_aborted(&offsets).find(&offsets)?;
    Ok(found.iter().map(|aborted| aborted.first_offset.0).collect())
}

fn first_file(root: &Path, extension: &str) -> PathBuf {
    root.join("t-0/00000000000000000000").with_extension(extension)
}

/// Writes two segments with two aborts each, and shuts down cleanly.
fn closed_log() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    let mut log = open(root.path());
    abort(&mut log, 2);
    log.roll(NOW, Vec::new()).unwrap();
    abort(&mut log, 2);
    log.close(&Vec::new()).unwrap();
    log.log_dir().close(BrokerEpoch(1)).unwrap();
    root
}

#[test]
fn sync_moves_the_entries_from_memory_to_the_file() {
    let root = tempfile::tempdir().unwrap();
    let mut log = open(root.path());
    abort(&mut log, 4095);
    assert!(!log.is_transaction_index_sync_due());
    abort(&mut log, 1);
    assert!(log.is_transaction_index_sync_due());
    assert!(!first_file(root.path(), "txnindex").exists());
    sync(&mut log);
    assert!(!log.is_transaction_index_sync_due());
    assert_eq!(OsDisk.file_len(&first_file(root.path(), "txnindex")).unwrap(), 4096 * 34);
    abort(&mut log, 2);
    for from in (0..8192).step_by(37).chain([8190]) {
        let first = from / 2 * 2;
        assert_eq!(find(&log, from..first + 5).unwrap(), [first, first + 2, first + 4]);
    }
    assert_eq!(find(&log, 0..9000).unwrap().len(), 4098);
}

#[test]
fn truncation_removes_the_entries_of_truncated_markers() {
    let root = closed_log();
    let mut log = open(root.path());
    log.truncate_to(Offset(3), NOW).unwrap();
    assert_eq!(find(&log, 0..8).unwrap(), [0]);
    assert_eq!(OsDisk.file_len(&first_file(root.path(), "txnindex")).unwrap(), 34);
    log.truncate_to(Offset(1), NOW).unwrap();
    assert!(!first_file(root.path(), "txnindex").exists());
}

#[test]
fn malformed_file_of_a_closed_segment_is_rebuilt() {
    let damages: [fn(&mut Vec<u8>); 4] = [
        |bytes| bytes.truncate(40),
        |bytes| bytes.fill(0),
        |bytes| bytes.rotate_left(34),
        |bytes| bytes[59] = 100, // A marker offset beyond the segment.
    ];
    for damage in damages {
        let root = closed_log();
        let path = first_file(root.path(), "txnindex");
        let intact = read_file(&OsDisk, &path).unwrap().unwrap();
        let mut damaged = intact.clone();
        damage(&mut damaged);
        replace_file(&OsDisk, &path, &damaged).unwrap();
        assert_eq!(find(&open(root.path()), 0..8).unwrap(), [0, 2, 4, 6]);
        assert_eq!(read_file(&OsDisk, &path).unwrap().unwrap(), intact);
    }
}

#[test]
fn file_is_rebuilt_together_with_the_other_indexes() {
    let root = closed_log();
    for extension in ["txnindex", "index", "timeindex"] {
        OsDisk.remove_file(&first_file(root.path(), extension)).unwrap();
    }
    assert_eq!(find(&open(root.path()), 0..8).unwrap(), [0, 2, 4, 6]);
}

#[test]
fn file_that_is_damaged_while_in_use_fails_the_lookup() {
    let root = closed_log();
    let log = open(root.path());
    replace_file(&OsDisk, &first_file(root.path(), "txnindex"), &[]).unwrap();
    assert!(matches!(find(&log, 0..8), Err(Error::Corrupt { .. })));
}

/// A transaction may have begun in the missing segment, so its index entry needs the repair.
#[test]
fn index_is_not_verified_while_the_first_segment_is_missing() {
    let mut protected = LogConfig::default();
    protected.recovery.is_protected = true;
    let root = tempfile::tempdir().unwrap();
    let mut log = open_with(root.path(), protected.clone());
    for _ in 0..2 {
        abort(&mut log, 2);
        log.roll(NOW, Vec::new()).unwrap();
    }
    log.close(&Vec::new()).unwrap();
    log.log_dir().close(BrokerEpoch(1)).unwrap();
    drop(log);

    for entry in OsDisk.list(&root.path().join("t-0")).unwrap() {
        let name = entry.name;
        if name.starts_with(&format!("{:020}", 0)) || name.contains(".snapshot") {
            OsDisk.remove_file(&root.path().join("t-0").join(name)).unwrap();
        }
    }
    let mut log = open_with(root.path(), protected);
    assert!(log.holes().any(|hole| hole.is_before_first_segment()));
    log.segments.get_mut(&Offset(4)).unwrap().txn_index.is_verified = false;

    let mut check = log.begin_scrub(Offset(4));
    while check.step(&mut Aborts).unwrap().is_some() {}
    assert!(log.resume_check(&mut check));
    check.rebuild(&Aborts).unwrap();
    log.finish_check(&mut check, NOW);
    assert!(!log.segments[&Offset(4)].txn_index.is_verified);

    // A read gets the index from a replay around the hole, and does not wait for a check.
    let offsets = Offset(4)..Offset(8);
    log.verify_for(&log.locate_aborted(&offsets));
    assert!(log.awaits_reindex() && !log.has_suspects());
    log.reindex_around_holes(&mut Aborts).unwrap();
    assert!(log.locate_aborted(&offsets).is_verified());
    assert_eq!(find(&log, 4..8).unwrap(), [4, 6]);
}
