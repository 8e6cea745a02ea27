//! The trash on a disk that is full, restoring under another name, and the directories of earlier
//! releases. `crashes/every_point.rs` has the crashes.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use bytes::Bytes;
use protocol::{
    BrokerEpoch, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicPartition, Uuid,
    records::BatchHeader,
};
use simdisk::{Call, Crash, Rng, SimDisk};
use storage::{
    Log, LogConfig, LogDir, LogExtent, RecoveryConfig, StartReason,
    disk::{Disk, replace_file},
    formats,
    trash::{
        Certainty, OpenTransaction, Restore, Tail, TrashClass, TrashEntry, TrashReason, Trashing,
    },
};

use crate::model::{
    DIR, Model, append, config, open_dir, open_log, partition, run_due_checks, split, sync,
};

pub(crate) const ID: Uuid = Uuid([1; 16]);
const TOPIC_ID: Uuid = Uuid([2; 16]);
const NOW: Timestamp = Timestamp(7);

pub(crate) fn tail(from: Offset) -> Tail {
    let reason = TrashReason::LossyTruncation;
    Tail { from, reason, open_transactions: Vec::new(), restart_at: None, may_refetch: false }
}

/// The batches of all entries, by base offset.
pub(crate) fn batches_in_trash(disk: &SimDisk, dir: &LogDir) -> BTreeMap<Offset, Bytes> {
    let mut batches = BTreeMap::new();
    for entry in dir.list_trash().unwrap() {
        for file in disk.list(&entry.path).unwrap() {
            let path = entry.path.join(file.name);
            if path.extension().is_some_and(|extension| extension == "log") {
                for batch in split(&disk.look_at(&path).unwrap()) {
                    batches.insert(BatchHeader::parse(&batch).unwrap().base_offset, batch);
                }
            }
        }
    }
    batches
}

/// A synced and checkpointed log of 200 batches.
fn filled_log(disk: &SimDisk, segment_bytes: u32) -> (Log, Model) {
    let config = LogConfig { segment_bytes, segment_index_bytes: 1 << 20, ..config() };
    let mut log =
        open_dir(disk).unwrap().create_log(&partition(), Some(TOPIC_ID), config, NOW).unwrap();
    let (mut model, mut rng) = (Model { epoch: LeaderEpoch(3), ..Model::default() }, Rng::new(1));
    for _ in 0..200 {
        append(&mut log, &mut model, &mut rng).unwrap();
    }
    sync(&mut log);
    log.log_dir().checkpoint().unwrap();
    (log, model)
}

fn scanned(dir: &Arc<LogDir>, id: Uuid) -> TrashEntry {
    dir.scan_trash_entry(id).unwrap();
    dir.trash_entry(id).unwrap().unwrap()
}

fn batch_offset(model: &Model, index: usize) -> Offset {
    *model.batches.keys().nth(index).unwrap()
}

/// Restores an entry under another name and id, and checks that it has the model's batches.
fn check_restored(dir: &Arc<LogDir>, id: Uuid, model: &Model) {
    let name = TopicPartition { topic: "copy".into(), partition: PartitionIndex(5) };
    let topic_id = Uuid([3; 16]);
    dir.restore_from_trash(id, &name, topic_id).unwrap();
    assert_eq!(dir.topic_id(&name).unwrap(), Some(topic_id));
    assert!(!dir.restore_topic_id(&name, TOPIC_ID).unwrap(), "the checksums have the former id");

    let recovery = RecoveryConfig { is_protected: true, leader_epoch: None };
    let config = LogConfig { recovery, ..config() };
    let mut log = dir.open_log(&name, Some(topic_id), config, NOW, &mut ()).unwrap();
    run_due_checks(&mut log).unwrap();
    assert!(log.lost_tail().is_none() && !log.needs_repair());
    assert_eq!(log.log_start_offset(), batch_offset(model, 0));
    model.check(&log, &mut Rng::new(1));
}

#[test]
fn long_tail_moves_on_a_nearly_full_disk_and_becomes_a_log() {
    for segment_bytes in [3000, 1 << 20] {
        let disk = SimDisk::new(1);
        let (mut log, mut model) = filled_log(&disk, segment_bytes);
        let (from, end) = (batch_offset(&model, 50), log.log_end_offset());
        disk.limit_free_space(10_000);

        let entry = log.truncate_into_trash(&tail(from), NOW).unwrap().unwrap();
        assert!(entry.bytes > 30_000, "{}", entry.bytes);
        let extent = entry.extent.unwrap();
        assert_eq!(extent.log_start_offset..extent.log_end_offset, from..end);
        assert_eq!((entry.topic_id, extent.last_epoch), (TOPIC_ID, LeaderEpoch(3)));

        disk.restore_capacity();
        let trashed = Model { batches: model.batches.split_off(&from), ..Model::default() };
        append(&mut log, &mut model, &mut Rng::new(2)).unwrap();
        model.check(&log, &mut Rng::new(1));
        check_restored(log.log_dir(), entry.id, &trashed);
    }
}

#[test]
fn segment_that_cannot_be_split_moves_whole_only_if_its_records_can_be_refetched() {
    for (segment_bytes, may_refetch) in [(20_000, false), (20_000, true), (1 << 20, true)] {
        let disk = SimDisk::new(1);
        let (mut log, model) = filled_log(&disk, segment_bytes);
        let from = batch_offset(&model, 100);
        let base_offset = log.segment_base_offsets().filter(|base| *base <= from).last().unwrap();
        assert!(base_offset < from);
        disk.limit_free_space(300);

        let truncated = log.truncate_into_trash(&Tail { may_refetch, ..tail(from) }, NOW);
        if may_refetch {
            truncated.unwrap();
            assert_eq!(log.log_end_offset(), base_offset);
        } else {
            assert!(log.can_retry_truncation(&truncated.unwrap_err()));
            assert!(log.log_end_offset() > from);
        }

        let mut kept = model.clone();
        let trashed = kept.batches.split_off(&log.log_end_offset());
        assert_eq!(batches_in_trash(&disk, log.log_dir()), trashed);
        kept.check(&log, &mut Rng::new(1));
    }
}

#[test]
fn tail_stays_below_the_high_watermark_until_it_is_in_the_trash() {
    for calls in 0..60 {
        let disk = SimDisk::new(calls);
        let (mut log, model) = filled_log(&disk, 20_000);
        let from = batch_offset(&model, 100);
        log.log_dir().set_high_watermark(&partition(), log.log_end_offset());
        log.log_dir().checkpoint_high_watermarks().unwrap();
        disk.limit_free_space(300);
        disk.fail_after(Call::Name, calls);

        let _interrupted = log.truncate_into_trash(&Tail { may_refetch: true, ..tail(from) }, NOW);
        drop(log);
        disk.crash(Crash::Process);
        let disk = disk.reopen();
        disk.clear_faults();

        let log = open_log(&disk, config()).unwrap().0;
        let high_watermark = log.log_dir().high_watermark(&partition()).unwrap();
        let is_in_trash = batches_in_trash(&disk, log.log_dir()).contains_key(&from);
        assert!(is_in_trash || high_watermark > from, "{calls}");
        assert!(high_watermark <= log.log_end_offset(), "{calls}");
    }
}

#[test]
fn lack_of_space_at_any_step_of_a_truncation_loses_no_record() {
    for (call, calls) in (0..40).flat_map(|calls| [(Call::Name, calls), (Call::Write, calls)]) {
        let disk = SimDisk::new(calls);
        let (mut log, mut model) = filled_log(&disk, 20_000);
        let from = batch_offset(&model, 10);
        disk.lack_space_after(call, calls);

        let first_attempt = log.truncate_into_trash(&tail(from), NOW);
        if first_attempt.is_err_and(|error| !log.can_retry_truncation(&error)) {
            drop(log);
            disk.crash(Crash::Process);
            log = open_log(&disk.reopen(), config()).unwrap().0;
        }
        disk.clear_faults();
        log.truncate_into_trash(&tail(from), NOW).unwrap();

        let trashed = model.batches.split_off(&from);
        assert_eq!(batches_in_trash(&disk.reopen(), log.log_dir()), trashed, "{call:?} {calls}");
        model.check(&log, &mut Rng::new(1));
    }
}

#[test]
fn restart_keeps_only_the_tail() {
    let disk = SimDisk::new(1);
    let (mut log, mut model) = filled_log(&disk, 3000);
    let from = batch_offset(&model, 100);
    log.truncate_into_trash(&Tail { restart_at: Some(Offset(0)), ..tail(from) }, NOW).unwrap();
    assert_eq!(log.log_end_offset(), Offset(0));
    assert_eq!(batches_in_trash(&disk, log.log_dir()), model.batches.split_off(&from));
}

#[test]
fn unclosed_log_is_recovered_when_it_returns_after_a_clean_shutdown() {
    let disk = SimDisk::new(1);
    let (mut log, mut model) = filled_log(&disk, 3000);
    model.epoch.0 += 1;
    append(&mut log, &mut model, &mut Rng::new(2)).unwrap();

    let extent = LogExtent { log_end_offset: log.log_end_offset(), ..LogExtent::default() };
    let trashing = Trashing {
        extent: Some(extent),
        open_transactions: vec![OpenTransaction::default()],
        ..Trashing::new(ID, TrashReason::TopicDeleted, NOW)
    };
    let entry = log.log_dir().trash_log(&partition(), trashing).unwrap();
    assert_eq!((entry.extent, entry.open_transactions.len()), (Some(extent), 1));
    assert!(entry.bytes > log.size_in_bytes());
    log.log_dir().close(BrokerEpoch(1)).unwrap();
    drop(log);

    let dir = open_dir(&disk).unwrap();
    assert_eq!(dir.trash_entry(ID).unwrap().unwrap().certainty, Certainty::Unverified);
    dir.scan_trash_entry(ID).unwrap();
    assert_eq!(dir.trash_entries_of(TOPIC_ID, PartitionIndex(0)).unwrap(), [entry]);
    assert_eq!(dir.partitions().unwrap(), []);
    check_restored(&dir, ID, &model);
    assert_eq!(dir.trash_entries_of(TOPIC_ID, PartitionIndex(0)).unwrap(), []);
    assert!(dir.restore_from_trash(ID, &partition(), TOPIC_ID).unwrap_err().is_not_found());
}

#[test]
fn restoring_never_replaces_a_log() {
    let disk = SimDisk::new(1);
    let dir = Arc::clone(filled_log(&disk, 3000).0.log_dir());
    let entry = dir.trash_log(&partition(), Trashing::new(ID, TrashReason::Stray, NOW)).unwrap();
    dir.create_log(&partition(), None, config(), NOW).unwrap();
    assert!(dir.restore_from_trash(ID, &partition(), TOPIC_ID).is_err());
    assert_eq!((dir.list_trash().unwrap(), dir.failure()), (vec![entry], None));
}

#[test]
fn deleted_topic_enters_and_leaves_the_trash_of_a_full_disk() {
    let disk = SimDisk::new(1);
    let dir = Arc::clone(filled_log(&disk, 3000).0.log_dir());
    disk.limit_free_space(0);
    // The description's file is created, but the trash is not.
    disk.lack_space_after(Call::Name, 1);
    dir.trash_log(&partition(), Trashing::new(ID, TrashReason::TopicDeleted, NOW)).unwrap();
    drop(dir);

    let dir = open_dir(&disk).unwrap();
    let [entry] = &dir.list_trash().unwrap()[..] else { panic!() };
    assert_eq!((entry.class(), entry.topic_id), (TrashClass::DeletedTopic, TOPIC_ID));
    assert_eq!(entry.path.parent(), Some(Path::new(DIR)));
    assert_eq!([(); 2].map(|()| dir.erase_from_trash(ID).unwrap()), [true, false]);
    assert!(dir.space().unwrap().free >= entry.bytes);
}

#[test]
fn directories_of_earlier_releases_are_entries_with_stable_ids() {
    let disk = SimDisk::new(1);
    let (log, model) = filled_log(&disk, 3000);
    let end = log.log_end_offset();
    drop(log);

    let path = |name: &str| Path::new(DIR).join(name);
    disk.rename(&path("orders-0"), &path("ord-0.1f-kept")).unwrap();
    let kept = format!(
        "version=1\ntopic=orders\npartition=0\ntopic.id={TOPIC_ID}\nlog.start.offset=0\n\
         log.end.offset={end}\nhigh.watermark=7\nlast.epoch=3\nlast.epoch.start=0\n"
    );
    replace_file(&disk, &path("ord-0.1f-kept/kept.properties"), kept.as_bytes()).unwrap();
    for name in ["a-1.1f-stray", "b-2.1f-truncated", "c-3.1f-truncated", "trash/other"] {
        disk.create_dir_all(&path(name)).unwrap();
    }
    replace_file(&disk, &path("c-3.1f-truncated/set-aside-at-5"), b"").unwrap();

    let mut entries = open_dir(&disk).unwrap().list_trash().unwrap();
    let dir = open_dir(&disk).unwrap();
    assert_eq!(dir.list_trash().unwrap(), entries);
    entries.sort_by_key(|entry| entry.partition.to_string());
    let facts: Vec<_> = entries
        .iter()
        .map(|entry| format!("{}: {}, {:?}", entry.partition, entry.reason, entry.class()))
        .collect();
    let expected = [
        "a-1: stray log, UntilCommand",
        "b-2: lossy truncation, UntilCommand",
        "c-3: lossy truncation, PossibleLastCopy",
        "orders-0: kept by recovery, UntilCommand",
        "other--1: unknown, UntilCommand",
    ];
    assert_eq!(facts, expected);

    assert_eq!(entries[3].extent.unwrap().high_watermark, Offset(7));
    check_restored(&dir, entries[3].id, &model);
    assert!(dir.erase_from_trash(entries[4].id).unwrap());
    disk.remove_dir_all(&entries[0].path).unwrap();
    assert_eq!(dir.list_trash().unwrap().len(), 2);
}

#[test]
fn no_entry_id_looks_like_an_option() {
    let disk = SimDisk::new(1);
    let dir = open_dir(&disk).unwrap();
    for number in 0..500 {
        disk.create_dir_all(&Path::new(DIR).join(format!("trash/other{number}"))).unwrap();
    }

    let entries = dir.list_trash().unwrap();
    assert_eq!(entries.len(), 500);
    assert!(entries.iter().all(|entry| !entry.id.to_string().starts_with('-')));
}

#[test]
fn scan_finds_the_extent_of_a_log_that_was_not_open() {
    let disk = SimDisk::new(1);
    let (log, _) = filled_log(&disk, 3000);
    let (dir, end) = (Arc::clone(log.log_dir()), log.log_end_offset());
    drop(log);
    dir.trash_log(&partition(), Trashing::new(ID, TrashReason::TopicDeleted, NOW)).unwrap();
    disk.limit_free_space(0);

    let entry = scanned(&dir, ID);
    let extent = entry.extent.unwrap();
    assert_eq!(extent.log_start_offset..extent.log_end_offset, Offset(0)..end);
    assert_eq!((entry.certainty, extent.last_epoch), (Certainty::Scanned, LeaderEpoch(3)));
}

#[test]
fn scan_corrects_an_extent_whose_records_are_gone() {
    let disk = SimDisk::new(1);
    let (log, _) = filled_log(&disk, 3000);
    let end = log.log_end_offset();
    let recorded = end.plus(10);
    let extent =
        LogExtent { log_end_offset: recorded, high_watermark: recorded, ..LogExtent::default() };
    let trashing =
        Trashing { extent: Some(extent), ..Trashing::new(ID, TrashReason::TopicDeleted, NOW) };
    log.log_dir().trash_log(&partition(), trashing).unwrap();
    drop(log);

    let extent = scanned(&open_dir(&disk).unwrap(), ID).extent.unwrap();
    assert_eq!((extent.log_end_offset, extent.high_watermark), (end, recorded));
}

#[test]
fn tail_without_a_description_is_restored_from_its_first_intact_batch() {
    for damaged_batches in [0, 1, 2] {
        let disk = SimDisk::new(1);
        let (log, mut model) = filled_log(&disk, 3000);
        let end = log.log_end_offset();
        drop(log);

        let (from, intact) = (batch_offset(&model, 50), batch_offset(&model, 50 + damaged_batches));
        let mut bytes = Vec::new();
        for (offset, batch) in model.batches.range(from..) {
            bytes.extend_from_slice(batch);
            if *offset < intact {
                *bytes.last_mut().unwrap() ^= 1;
            }
        }
        let path = Path::new(DIR).join("orders-0.1f-truncated");
        disk.create_dir_all(&path).unwrap();
        replace_file(&disk, &path.join(formats::segment_file_name(from, "log")), &bytes).unwrap();

        let dir = open_dir(&disk).unwrap();
        let id = dir.list_trash().unwrap()[0].id;
        let extent = scanned(&dir, id).extent.unwrap();
        assert_eq!(extent.log_start_offset..extent.log_end_offset, intact..end);
        assert_eq!(extent.last_epoch, LeaderEpoch(3));

        let readable = Model { batches: model.batches.split_off(&intact), ..Model::default() };
        check_restored(&dir, id, &readable);
        assert_eq!(dir.list_trash().unwrap(), []);
    }
}

#[test]
fn restores_that_share_the_checkpoints_fail_independently() {
    let disk = SimDisk::new(1);
    let dir = open_dir(&disk).unwrap();
    let mut restores = Vec::new();
    for number in 1..=3_u8 {
        let partition = TopicPartition { partition: PartitionIndex(number.into()), ..partition() };
        let id = Uuid([number; 16]);
        drop(dir.create_log(&partition, Some(TOPIC_ID), config(), NOW).unwrap());
        dir.set_high_watermark(&partition, Offset(number.into()));
        dir.trash_log(&partition, Trashing::new(id, TrashReason::TopicDeleted, NOW)).unwrap();
        restores.push(Restore { id, partition, topic_id: TOPIC_ID });
    }
    dir.erase_from_trash(restores[1].id).unwrap();

    let results = dir.restore_all_from_trash(&restores).unwrap();
    assert_eq!(Vec::from_iter(results.iter().map(Result::is_ok)), [true, false, true]);
    let durable = restores.iter().map(|restore| dir.durable_high_watermark(&restore.partition));
    assert_eq!(Vec::from_iter(durable), [Some(Offset(1)), None, Some(Offset(3))]);
    assert_eq!(dir.partitions().unwrap().len(), 2);
}

#[test]
fn logs_that_share_a_sync_keep_their_checkpoint_entries_until_it() {
    let disk = SimDisk::new(1);
    let dir = open_dir(&disk).unwrap();
    let name =
        |number: u8| TopicPartition { partition: PartitionIndex(number.into()), ..partition() };
    for number in 1..=3 {
        drop(dir.create_log(&name(number), Some(TOPIC_ID), config(), NOW).unwrap());
        dir.set_high_watermark(&name(number), Offset(5));
    }

    let trash = |number: u8| {
        let trashing = Trashing::new(Uuid([number; 16]), TrashReason::TopicDeleted, NOW);
        dir.trash_log_unsynced(&name(number), trashing).unwrap()
    };
    let unsynced = (1..=3).map(trash).collect();
    assert_eq!(dir.list_trash().unwrap(), []);
    assert_eq!(dir.high_watermark(&name(1)), Some(Offset(5)));

    let entries = dir.sync_trashed_logs(unsynced).unwrap();
    assert_eq!(dir.list_trash().unwrap(), entries);
    assert_eq!(dir.high_watermark(&name(1)), None);

    drop(dir);
    disk.crash(Crash::Power);
    let dir = open_dir(&disk.reopen()).unwrap();
    assert_eq!((dir.partitions().unwrap().len(), dir.list_trash().unwrap().len()), (0, 3));
}

#[test]
fn kept_log_remembers_its_torn_write() {
    let disk = SimDisk::new(1);
    let (log, _) = filled_log(&disk, 3000);
    let dir = Arc::clone(log.log_dir());
    drop(log);

    let extent = Some(LogExtent { is_undecided: true, ..LogExtent::default() });
    let trashing = Trashing { extent, ..Trashing::new(ID, TrashReason::Kept, NOW) };
    assert_eq!(dir.trash_log(&partition(), trashing).unwrap().extent, extent);
}

#[test]
fn lowered_retention_fills_one_entry_without_the_deleted_records() {
    let disk = SimDisk::new(1);
    let (mut log, mut model) = filled_log(&disk, 3000);
    let (first, end) = (batch_offset(&model, 1), log.log_end_offset());
    log.advance_log_start_offset(first, StartReason::DeleteRecords).unwrap();

    log.set_config(LogConfig { trash_ms: 1000, retention_bytes: Some(0), ..config() });
    let mut now = NOW;
    while log.size_in_bytes() > 0 {
        now.0 += 1;
        log.delete_old_segments(now, end, Vec::new).unwrap();
    }

    let entries = log.log_dir().list_trash().unwrap();
    let [entry] = &entries[..] else { panic!("{entries:?}") };
    assert_eq!((entry.reason, entry.time), (TrashReason::RetentionLowered, Some(now)));

    let extent = scanned(log.log_dir(), entry.id).extent.unwrap();
    assert_eq!(extent.log_start_offset..extent.log_end_offset, first..end);
    assert_eq!(extent.last_epoch, LeaderEpoch(3));
    model.batches = model.batches.split_off(&first);
    check_restored(log.log_dir(), entry.id, &model);
}

#[test]
fn retention_erases_again_a_day_after_it_was_lowered() {
    let disk = SimDisk::new(1);
    let (mut log, _) = filled_log(&disk, 3000);
    log.set_config(LogConfig { trash_ms: 1000, retention_bytes: Some(0), ..config() });
    for now in [Timestamp(5000), Timestamp(6000)] {
        log.review_retention(now, now);
    }

    assert!(log.delete_old_segments(Timestamp(6000), log.log_end_offset(), Vec::new).unwrap() > 0);
    assert_eq!(log.log_dir().list_trash().unwrap(), []);
}

#[test]
fn outage_after_a_crash_does_not_make_records_younger() {
    let disk = SimDisk::new(1);
    let config = LogConfig { ages_from_arrival: true, ..config() };
    let dir = open_dir(&disk).unwrap();
    dir.renew_arrival_bound(NOW).unwrap();
    let mut log = dir.create_log(&partition(), Some(TOPIC_ID), config.clone(), NOW).unwrap();
    append(&mut log, &mut Model::default(), &mut Rng::new(1)).unwrap();
    log.record_arrival(NOW);

    disk.crash(Crash::Process);
    let dir = open_dir(&disk.reopen()).unwrap();
    let days_later = Timestamp(500_000_000);
    let log = dir.open_log(&partition(), Some(TOPIC_ID), config, days_later, &mut ()).unwrap();

    let arrival = log.arrival_of(&(Offset(0)..Offset(1)));
    assert!((NOW..Timestamp(300_000)).contains(&arrival), "{arrival}");
}
