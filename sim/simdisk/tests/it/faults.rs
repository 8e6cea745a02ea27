//! A disk that has power, but is full or broken.

use std::sync::Arc;

use protocol::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicPartition, Uuid};
use simdisk::{Call, Crash, Rng, SimDisk};
use storage::{Error, Log, LogConfig};

use crate::model::{Model, append, config, open_dir, open_log, read};

fn some_appends(disk: &SimDisk) -> (Log, Model, Rng) {
    let mut rng = Rng::new(3);
    let mut model = Model { epoch: LeaderEpoch(0), ..Model::default() };
    let (mut log, _) = open_log(disk, config()).unwrap();
    for _ in 0..10 {
        append(&mut log, &mut model, &mut rng).unwrap();
    }
    (log, model, rng)
}

fn is_offline(result: Result<impl Sized, Error>) -> bool {
    matches!(result, Err(Error::LogDirOffline { .. }))
}

#[test]
fn a_failed_sync_takes_the_log_directory_offline_and_is_never_retried() {
    let disk = SimDisk::new(1);
    let (mut log, mut model, mut rng) = some_appends(&disk);
    disk.fail_after(Call::Sync, 0);
    let job = log.begin_sync().unwrap();
    assert!(matches!(job.run(), Err(Error::Io { .. })));

    assert!(log.log_dir().failure().unwrap().contains("sync failed"));
    assert!(is_offline(job.run()), "not retried");
    assert!(is_offline(append(&mut log, &mut model, &mut rng)));
    assert!(is_offline(read(&log, Offset(0), 1, log.log_end_offset())));
    assert!(is_offline(log.close(&[])));
    assert!(is_offline(log.log_dir().checkpoint()));
    assert!(is_offline(log.log_dir().close(protocol::BrokerEpoch(1))), "no clean shutdown");
    assert_eq!(log.synced_end(), Offset(0));
}

#[test]
fn a_checkpoint_whose_name_finds_no_space_takes_the_log_directory_offline() {
    // The new file is synced, and then its name.
    for (syncs_before, is_unknown) in [(0, false), (1, true)] {
        let disk = SimDisk::new(1);
        let (mut log, ..) = some_appends(&disk);
        let job = log.begin_sync().unwrap();
        job.run().unwrap();
        log.finish_sync(job);
        disk.lack_space_after(Call::Sync, syncs_before);
        assert!(log.log_dir().checkpoint().is_err());
        assert_eq!(is_offline(log.log_dir().checkpoint()), is_unknown);
    }
}

#[test]
fn a_read_error_takes_the_log_directory_offline() {
    let disk = SimDisk::new(1);
    let (log, ..) = some_appends(&disk);
    disk.fail_after(Call::Read, 0);
    let end = log.log_end_offset();
    assert!(matches!(read(&log, Offset(0), 1, end), Err(Error::Io { .. })));
    assert!(is_offline(read(&log, Offset(0), 1, end)));
}

#[test]
fn a_full_disk_refuses_appends_and_nothing_else() {
    let disk = SimDisk::new(1);
    let (mut log, mut model, mut rng) = some_appends(&disk);
    disk.leave_room(30);
    let end = log.log_end_offset();
    let mut refused = model.clone();
    assert!(matches!(append(&mut log, &mut refused, &mut rng), Err(Error::Io { .. })));
    assert_eq!(log.log_end_offset(), end);
    assert_eq!(log.log_dir().failure(), None);
    model.check(&log, &mut rng);

    disk.make_room();
    for _ in 0..20 {
        append(&mut log, &mut model, &mut rng).unwrap();
    }
    model.check(&log, &mut rng);
    drop(log);
    disk.crash(Crash::Process);
    let (log, _) = open_log(&disk.reopen(), config()).unwrap();
    model.check(&log, &mut rng);
}

#[test]
fn a_disk_that_gets_full_while_a_segment_is_rolled_loses_nothing() {
    for room in 0..120 {
        let disk = SimDisk::new(1);
        let (mut log, mut model, mut rng) = some_appends(&disk);
        disk.leave_room(room);
        if log.roll(Timestamp(0), &model.snapshot()).is_err() {
            assert_eq!(log.log_dir().failure(), None);
        }
        disk.make_room();
        for _ in 0..10 {
            append(&mut log, &mut model, &mut rng).unwrap();
        }
        model.check(&log, &mut rng);
    }
}

#[test]
fn a_log_that_found_no_room_is_created_when_there_is_some() {
    let mut refused = 0;
    for room in 0..60 {
        let disk = SimDisk::new(1);
        let (log, ..) = some_appends(&disk);
        let dir = log.log_dir();
        let create = || {
            let (next, id) = ("next", Some(Uuid([1; 16])));
            let partition = TopicPartition { topic: next.into(), partition: PartitionIndex(0) };
            dir.create_log(&partition, id, config(), Timestamp(1))
        };
        disk.leave_room(room);
        if create().is_err() {
            refused += 1;
            disk.make_room();
            create().unwrap();
        }
    }
    assert!(refused > 0, "there was room");
}

#[test]
fn a_log_that_could_not_be_cut_on_a_full_disk_is_cut_when_there_is_room() {
    let mut refused = 0;
    for (room, offset) in (0..60).flat_map(|room| [(room, Offset(3)), (room, Offset(0))]) {
        let disk = SimDisk::new(1);
        let (mut log, mut model, mut rng) = some_appends(&disk);
        if let Some(job) = log.begin_sync() {
            job.run().unwrap();
            log.finish_sync(job);
        }
        log.log_dir().checkpoint().unwrap();
        disk.leave_room(room);
        let end = model.truncated_end(offset);
        if let Err(fault) = log.truncate_to(offset, Timestamp(1)) {
            refused += 1;
            assert!(log.can_be_cut_later(&fault));
            model.check(&log, &mut rng);
            disk.make_room();
            assert_eq!(log.truncate_to(offset, Timestamp(1)).unwrap(), end);
        }
        model.truncate(end);
        model.check(&log, &mut rng);
    }
    assert!(refused > 0, "there was room");
}

#[test]
fn deleted_records_stay_deleted_when_a_log_finds_no_room_to_start_anew() {
    let mut refused = 0;
    for room in 0..60 {
        let disk = SimDisk::new(1);
        let (mut log, ..) = some_appends(&disk);
        let start = Offset(log.log_end_offset().0 - 1);
        log.advance_log_start_offset(start).unwrap();
        let dir = Arc::clone(log.log_dir());
        dir.checkpoint().unwrap();
        disk.leave_room(room);
        if log.truncate_fully_and_start_at(Offset(0), Timestamp(1)).is_ok() {
            continue;
        }
        refused += 1;
        disk.make_room();
        dir.checkpoint().unwrap();
        drop((log, dir));
        disk.crash(Crash::Process);
        let (log, _) = open_log(&disk.reopen(), config()).unwrap();
        assert_eq!(log.log_start_offset(), start);
    }
    assert!(refused > 0, "there was room");
}

#[test]
fn a_full_disk_keeps_nobody_from_deleting() {
    for room in (0..100).step_by(5) {
        let disk = SimDisk::new(1);
        let mut rng = Rng::new(3);
        let mut model = Model { epoch: LeaderEpoch(0), ..Model::default() };
        let config = LogConfig { retention_ms: Some(1), ..config() };
        let (mut log, _) = open_log(&disk, config).unwrap();
        for _ in 0..60 {
            append(&mut log, &mut model, &mut rng).unwrap();
        }
        let dir = Arc::clone(log.log_dir());
        dir.checkpoint().unwrap();
        disk.leave_room(room);
        let (later, end) = (Timestamp(1 << 40), log.log_end_offset());
        for _ in 0..2 {
            log.delete_old_segments(later, end, || model.snapshot()).unwrap();
        }
        assert_eq!(log.log_start_offset(), end, "the first ones make room");

        disk.leave_room(room);
        dir.delete_log(log.topic_partition(), Uuid([7; 16])).unwrap().run().unwrap();
        assert!(dir.partitions().unwrap().is_empty());
    }
}

#[test]
fn a_power_loss_takes_the_end_of_a_young_log_and_never_its_beginning() {
    for seed in 0..100 {
        let disk = SimDisk::new(seed);
        let mut rng = Rng::new(seed);
        let mut model = Model { epoch: LeaderEpoch(0), ..Model::default() };
        let (mut log, _) = open_log(&disk, config()).unwrap();
        for _ in 0..30 {
            append(&mut log, &mut model, &mut rng).unwrap();
        }
        drop(log);
        disk.crash(Crash::Power);
        let (log, _) = open_log(&disk.reopen(), config()).unwrap();
        assert_eq!(log.log_start_offset(), Offset(0), "seed {seed}");
    }
}

#[test]
fn a_second_process_is_refused_and_a_dead_one_holds_no_lock() {
    let disk = SimDisk::new(1);
    let dir = open_dir(&disk).unwrap();
    assert!(matches!(open_dir(&disk), Err(Error::Locked { .. })));
    disk.crash(Crash::Process);
    let disk = disk.reopen();
    let second = open_dir(&disk).unwrap();
    drop(dir);
    assert!(matches!(open_dir(&disk), Err(Error::Locked { .. })), "the dead hold nothing back");
    drop(second);
    open_dir(&disk).unwrap();
}
