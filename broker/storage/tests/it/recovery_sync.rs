//! A log that is opened without a sync after its process was killed.

use protocol::{
    LeaderEpoch, Offset, Timestamp,
    records::{BatchBuilder, BatchHeader, BatchOptions},
};
use simdisk::{Call, Crash, SimDisk};
use storage::{Log, disk::Disk};

use crate::model::{
    Replayed, config, open_dir, open_log, open_log_unsynced, partition, read, split,
};

/// Appends a batch of exactly one sector, so that a power loss can replace it with any other.
fn append(log: &mut Log, value: u8) {
    let options = BatchOptions {
        base_offset: log.log_end_offset(),
        partition_leader_epoch: LeaderEpoch(0),
        ..BatchOptions::default()
    };
    let mut builder = BatchBuilder::new();
    builder.append(Timestamp(log.log_end_offset().0), None, Some(&[value; 442]), &[]);
    let batch = builder.finish(&options);
    assert_eq!(batch.len(), 512);
    log.append(&batch, &BatchHeader::parse(&batch).unwrap(), Timestamp(0), Vec::new).unwrap();
}

/// The value of each record.
fn values(log: &Log) -> Vec<u8> {
    let end = log.log_end_offset();
    let first_at = |offset| split(&read(log, Offset(offset), 1, end).unwrap())[0][500];
    (0..end.0).map(first_at).collect()
}

/// A log of `count` durable records with the value 0. Its index files are complete.
fn synced_log(disk: &SimDisk, count: usize) -> Log {
    let (mut log, _) = open_log(disk, config()).unwrap();
    (0..count).for_each(|_| append(&mut log, 0));
    log.close(&Vec::new()).unwrap();
    log.log_dir().checkpoint().unwrap();
    log
}

#[test]
fn intact_log_is_opened_and_read_without_a_sync() {
    let disk = SimDisk::new(1);
    let mut log = synced_log(&disk, 7);
    append(&mut log, 1);
    disk.crash(Crash::Process);
    let disk = disk.reopen();
    let dir = open_dir(&disk).unwrap();
    disk.fail_after(Call::Sync, 0);
    let replay = &mut Replayed::default();
    let log = dir.open_log_unsynced(&partition(), None, config(), Timestamp(0), replay).unwrap();
    assert_eq!(values(&log), [0, 0, 0, 0, 0, 0, 0, 1]);
    assert_eq!(log.recovery_point(), Offset(7));
    assert!(log.needs_recovery_sync() && !disk.has_failed());
}

#[test]
fn interrupted_truncation_is_durable_before_the_next_append() {
    let mut interrupted = 0;
    for (count, seed) in [4, 7].into_iter().flat_map(|count| (0..8).map(move |seed| (count, seed)))
    {
        for changes in 0.. {
            let disk = SimDisk::new(100 * seed + changes);
            let mut log = synced_log(&disk, count);
            disk.crash_after(changes);
            if log.truncate_to(Offset(1), Timestamp(0)).is_ok() {
                break;
            }
            disk.crash(Crash::Process);
            let disk = disk.reopen();
            let (mut log, _) = open_log_unsynced(&disk).unwrap();
            let kept = values(&log).len();
            interrupted += usize::from(kept < count);
            append(&mut log, 1);
            disk.crash(Crash::Power);
            let found = values(&open_log(&disk.reopen(), config()).unwrap().0);
            let expected = [vec![0; kept], vec![1]].concat();
            assert!(expected.starts_with(&found), "{found:?} is no prefix of {expected:?}");
        }
    }
    assert!(interrupted > 0, "no crash came after the first removal");
}

#[test]
fn snapshots_of_the_killed_process_are_synced_with_their_segments() {
    let disk = SimDisk::new(1);
    let mut log = synced_log(&disk, 1);
    (0..20).for_each(|_| append(&mut log, 1));
    disk.crash(Crash::Process);
    let disk = disk.reopen();
    let (log, _) = open_log(&disk, config()).unwrap();
    assert_eq!(log.recovery_point(), Offset(21));
    let directory = log.log_dir().path().join(partition().to_string());
    let mut entries = disk.list(&directory).unwrap();
    entries.retain(|entry| entry.name.ends_with(".snapshot"));
    assert!(entries.len() > 1, "the log has not rolled");
    for path in entries.iter().map(|entry| directory.join(&entry.name)) {
        assert_eq!(disk.durable(&path), disk.look_at(&path), "{}", path.display());
    }
}

#[test]
fn zeros_in_place_of_the_first_index_entry_are_not_kept() {
    let disk = SimDisk::new(1);
    let directory = synced_log(&disk, 5).log_dir().path().join(partition().to_string());
    let path = directory.join("00000000000000000000.index");
    let intact = disk.look_at(&path);
    disk.open_existing(&path).unwrap().write_all_at(&[0; 8], 0).unwrap();
    disk.crash(Crash::Process);
    let disk = disk.reopen();
    open_log(&disk, config()).unwrap().0.close(&Vec::new()).unwrap();
    assert_eq!(disk.durable(&path), intact);
}
