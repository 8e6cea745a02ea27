//! A damaged segment is found and repaired, and a crash at any point of the repair loses no intact batch.

use protocol::{LeaderEpoch, Offset};
use simdisk::{Call, Crash, Rng, SimDisk};
use storage::{
    Error, Log, LogConfig, RecoveryConfig, RepairPlan, RepairStep,
    disk::{Disk, Mode},
};

use crate::{
    bit_flips::{log_file, write_closed_log},
    model::{DIR, Model, append, check_each, config, open_log, read, run_check, sync},
};

/// Scrubs the whole log, and returns the number of rebuilt files.
fn scrub(log: &mut Log) -> Result<usize, Error> {
    let (mut next, mut rebuilt) = (Some(Offset(0)), 0);
    while let Some(offset) = next {
        let check = log.begin_scrub(offset);
        let outcome = run_check(log, check)?;
        (next, rebuilt) = (outcome.next_segment, rebuilt + outcome.rebuilt_files.len());
    }
    Ok(rebuilt)
}

/// Fills the holes with the model's batches, one at a time.
fn repair(log: &mut Log, model: &Model) -> Result<(), Error> {
    while let Some(hole) = log.hole_after(Offset(-1)) {
        let mut repair = match log.plan_repair(&hole, Offset(0)).unwrap() {
            RepairPlan::Ready(repair) => repair,
            RepairPlan::Sync => {
                let job = log.begin_sync().unwrap();
                job.run()?;
                log.finish_sync(job);
                continue;
            }
            plan => panic!("{plan:?}"),
        };
        loop {
            match repair.step()? {
                RepairStep::Copied => {}
                RepairStep::Needs(offsets) => {
                    let header =
                        model.headers().find(|it| it.base_offset == offsets.start).unwrap();
                    let batch = &model.batches[&offsets.start];

                    // If the cache has another epoch, only the successor shows the same history.
                    let cached = log.epoch_for_offset(offsets.start);
                    let next_epoch = model
                        .headers()
                        .find(|next| next.base_offset == offsets.end)
                        .filter(|_| cached != Some(header.partition_leader_epoch))
                        .map_or(LeaderEpoch(-1), |next| next.partition_leader_epoch);
                    assert!(repair.supply(batch, header.next_offset(), next_epoch, false)?);
                }
                RepairStep::Done => break,
            }
        }
        let mut job = log.begin_repair_swap(&repair, Offset(0)).unwrap();
        let result = job.run();
        log.finish_swap(&job);
        result?;
    }
    Ok(())
}

fn readable_batches(log: &Log, model: &Model) -> Vec<Offset> {
    let is_readable = |offset: &Offset| {
        read(log, *offset, 1, log.log_end_offset())
            .is_ok_and(|bytes| bytes == model.batches[offset])
    };
    model.batches.keys().copied().filter(is_readable).collect()
}

fn reopened(disk: &SimDisk, crash: Crash) -> (SimDisk, Log) {
    disk.crash(crash);
    let disk = disk.reopen();
    let (log, _) = open_log(&disk, config()).unwrap();
    (disk, log)
}

/// A log with a closed segment that is deleted, has a flipped bit, or is cut short.
fn damaged_log(seed: u64, batches: usize) -> (SimDisk, Log, Model) {
    let (disk, mut rng) = (SimDisk::new(seed), Rng::new(seed));
    let (model, segments) = write_closed_log(&disk, batches);
    let path = log_file(segments[usize::try_from(rng.below(segments.len() as u64 - 1)).unwrap()]);
    let size = disk.file_len(&path).unwrap();
    match seed % 3 {
        0 => disk.remove_file(&path).and_then(|()| disk.sync_dir(path.parent().unwrap())),
        1 => disk.flip_bit(&path, usize::try_from(rng.below(8 * size)).unwrap()),
        _ => disk
            .open(&path, Mode::Write)
            .and_then(|file| file.truncate(rng.below(size)).and_then(|()| file.sync_data())),
    }
    .unwrap();
    let (disk, mut log) = reopened(&disk, Crash::Power);
    scrub(&mut log).unwrap();
    assert!(log.needs_repair(), "seed {seed}: the damage is not found");
    (disk, log, model)
}

/// Asserts that the batches that were readable `before` still are, and that a repair restores the others.
fn check_after_crash(mut log: Log, model: &Model, before: &[Offset]) {
    scrub(&mut log).unwrap();
    let after = readable_batches(&log, model);
    assert!(before.iter().all(|offset| after.contains(offset)), "{before:?} became {after:?}");
    repair(&mut log, model).unwrap();
    assert_eq!(readable_batches(&log, model).len(), model.batches.len());
}

#[test]
fn repair_of_any_damage_survives_a_crash() {
    for seed in 0..200 {
        eprintln!("seed {seed}");
        let ((disk, mut log, model), mut rng) = (damaged_log(seed, 40), Rng::new(!seed));
        let before = readable_batches(&log, &model);
        disk.crash_after(rng.below(25));
        assert!(repair(&mut log, &model).is_ok() || disk.is_down());
        drop(log);
        let (_disk, log) =
            reopened(&disk, if rng.percent(50) { Crash::Power } else { Crash::Process });
        check_after_crash(log, &model, &before);
    }
}

#[test]
fn full_disk_at_any_rename_of_a_repair_leaves_the_directory_online() {
    for (seed, renames) in (0..3).flat_map(|seed| (0..20).map(move |it| (seed, it))) {
        let (disk, mut log, model) = damaged_log(seed, 40);
        let before = readable_batches(&log, &model);
        disk.lack_space_after(Call::Name, renames);
        let _interrupted = repair(&mut log, &model);
        assert_eq!(log.log_dir().failure(), None);
        drop(log);
        let (_disk, log) = reopened(&disk, Crash::Power);
        check_after_crash(log, &model, &before);
    }
}

fn check_every_point(disk: &SimDisk, mut log: Log, model: &Model) {
    let before = readable_batches(&log, model);
    let all: Vec<_> = model.batches.keys().copied().collect();
    check_each(disk.crash_outcomes(|| repair(&mut log, model).unwrap()), |outcome| {
        let (opened, _) = open_log(&outcome.disk, log.config().clone()).unwrap();
        check_after_crash(opened, model, if outcome.is_after_last { &all } else { &before });
    });
}

#[test]
fn repair_of_the_only_closed_segment_survives_a_crash_at_every_point() {
    for seed in 0..3 {
        let (disk, log, model) = damaged_log(seed, 20);
        check_every_point(&disk, log, &model);
    }
}

#[test]
fn repaired_first_batch_of_an_epoch_survives_a_crash_at_every_point() {
    let recovery = RecoveryConfig { is_protected: true, leader_epoch: Some(LeaderEpoch(2)) };
    let protected = LogConfig { recovery, ..config() };
    let (disk, mut rng) = (SimDisk::new(1), Rng::new(7));
    let mut model = Model { epoch: LeaderEpoch(1), ..Model::default() };
    let (mut log, _) = open_log(&disk, protected.clone()).unwrap();
    for _ in 0..20 {
        append(&mut log, &mut model, &mut rng).unwrap();
        model.epoch = LeaderEpoch(2);
    }

    // The damage is in the last byte of the second batch, whose epoch no checkpoint has.
    let damaged = *model.batches.keys().nth(1).unwrap();
    let end: usize = model.batches.range(..=damaged).map(|(_, batch)| batch.len()).sum();
    disk.flip_bit(&log_file(Offset(0)), 8 * end - 1).unwrap();
    disk.crash(Crash::Process);
    let disk = disk.reopen();
    let (mut log, _) = open_log(&disk, protected).unwrap();

    // Recovery guesses the hole's epoch, and the sync before the repair checkpoints that guess.
    assert_eq!(log.epoch_for_offset(damaged), Some(LeaderEpoch(1)));
    sync(&mut log);
    log.log_dir().checkpoint().unwrap();
    disk.sync_file_system(DIR.as_ref()).unwrap();

    assert!(log.needs_repair());
    check_every_point(&disk, log, &model);
}

/// Only `partition.checksums` tells this gap from one that Kafka's cleaner has left.
#[test]
fn missing_segment_of_a_compacted_log_is_remembered_at_every_point_of_its_repair() {
    let disk = SimDisk::new(1);
    let (model, segments) = write_closed_log(&disk, 21);
    disk.remove_file(&log_file(segments[1])).unwrap();
    let (log, _) = open_log(&disk, LogConfig { compact: true, ..config() }).unwrap();
    disk.sync_file_system(DIR.as_ref()).unwrap();
    assert!(log.needs_repair());
    check_every_point(&disk, log, &model);
}

#[test]
fn scrub_rebuilds_a_damaged_index_once() {
    let disk = SimDisk::new(1);
    let (model, segments) = write_closed_log(&disk, 40);
    let mut indexes = segments.iter().map(|base| log_file(*base).with_extension("index"));
    let path = indexes.find(|path| disk.file_len(path).unwrap() > 0).unwrap();
    let intact = disk.look_at(&path).unwrap();
    disk.flip_bit(&path, 8 * intact.len() - 1).unwrap();
    let (disk, mut log) = reopened(&disk, Crash::Power);
    assert!(scrub(&mut log).unwrap() > 0);
    assert_eq!(scrub(&mut log).unwrap(), 0);
    assert!(!log.needs_repair());
    assert_eq!(disk.look_at(&path).unwrap(), intact);
    model.check(&log, &mut Rng::new(1));
}

#[test]
fn any_flipped_bit_of_a_header_costs_only_its_batch() {
    let disk = SimDisk::new(1);
    let (model, _) = write_closed_log(&disk, 20);
    let mut batches = model.batches.iter();
    let (position, (damaged, _)) = (batches.next().unwrap().1.len(), batches.next().unwrap());
    let intact: Vec<_> = model.batches.keys().copied().filter(|offset| offset != damaged).collect();
    for bit in 8 * position..8 * (position + 61) {
        disk.flip_bit(&log_file(Offset(0)), bit).unwrap();
        let (_, mut log) = reopened(&disk, Crash::Power);
        scrub(&mut log).unwrap();
        let holes: Vec<_> = log.holes().map(|hole| hole.offsets).collect();
        assert_eq!(holes, [*damaged..intact[1]], "bit {bit}");
        disk.flip_bit(&log_file(Offset(0)), bit).unwrap();
    }
}

#[test]
fn recovery_whose_checksums_are_not_stored_is_no_damage() {
    let path = log_file(Offset(0)).with_file_name("partition.checksums");
    let intervals = [config().index_interval_bytes, 0];
    let cases = (0..20).flat_map(|batches| intervals.map(|interval| (batches, interval)));
    for (checkpointed_batches, index_interval_bytes) in cases {
        let (disk, mut rng) = (SimDisk::new(1), Rng::new(7));
        let mut model = Model { epoch: LeaderEpoch(3), ..Model::default() };
        let (mut log, _) = open_log(&disk, config()).unwrap();
        for batch in 0..40 {
            if batch == checkpointed_batches {
                sync(&mut log);
                log.log_dir().checkpoint().unwrap();
            }
            append(&mut log, &mut model, &mut rng).unwrap();
        }
        sync(&mut log);
        let checksums = disk.look_at(&path).unwrap();

        // The recovery point moves past the recovered segments.
        disk.crash(Crash::Process);
        let disk = disk.reopen();
        let (log, _) = open_log(&disk, LogConfig { index_interval_bytes, ..config() }).unwrap();
        log.log_dir().checkpoint().unwrap();

        // A full disk would have left the old file in place.
        disk.remove_file(&path).unwrap();
        disk.open(&path, Mode::Write).unwrap().write_all_at(&checksums, 0).unwrap();

        let (_, mut log) = reopened(&disk, Crash::Process);
        let case = format!("{checkpointed_batches} batches, interval {index_interval_bytes}");
        assert_eq!(scrub(&mut log).unwrap(), 0, "{case}");
        model.check(&log, &mut rng);
    }
}

#[test]
fn crash_while_intact_indexes_are_replaced_is_no_damage() {
    let dense = || LogConfig { index_interval_bytes: 0, ..config() };
    for (changes, crash) in (0..40).flat_map(|it| [(it, Crash::Process), (it, Crash::Power)]) {
        let disk = SimDisk::new(changes);
        write_closed_log(&disk, 40);
        let (mut log, _) = open_log(&disk, dense()).unwrap();
        disk.crash_after(changes);
        let _interrupted = scrub(&mut log);
        disk.crash(crash);
        let (mut log, _) = open_log(&disk.reopen(), dense()).unwrap();
        assert_eq!(scrub(&mut log).unwrap(), 0, "{crash:?} after {changes} changes");
    }
}

#[test]
fn discarded_original_is_in_the_log_or_in_the_trash_at_every_point() {
    let (disk, mut log, _) = damaged_log(1, 20);
    let hole = log.hole_after(Offset(-1)).unwrap();
    let base_offsets = log.segment_base_offsets();
    let path = log_file(base_offsets.filter(|base| *base <= hole.offsets.start).last().unwrap());
    let original = disk.look_at(&path);

    sync(&mut log);
    let Some(RepairPlan::Ready(mut repair)) = log.plan_repair(&hole, Offset(0)) else { panic!() };
    loop {
        match repair.step().unwrap() {
            RepairStep::Copied => {}
            RepairStep::Needs(offsets) => {
                repair.skip_to(offsets.end, Some(protocol::Timestamp(7))).unwrap().unwrap();
            }
            RepairStep::Done => break,
        }
    }

    let mut job = log.begin_repair_swap(&repair, Offset(0)).unwrap();
    check_each(disk.crash_outcomes(|| job.run().unwrap()), |outcome| {
        let (log, _) = open_log(&outcome.disk, config()).unwrap();
        let is_trashed = log.log_dir().list_trash().unwrap().iter().any(|entry| {
            let kept = outcome.disk.look_at(&entry.path.join(path.file_name().unwrap()));
            entry.reason == storage::trash::TrashReason::DamageDiscarded
                && kept == original
                && entry.bytes >= kept.unwrap().len() as u64
        });
        assert_ne!(is_trashed, outcome.disk.look_at(&path) == original);
        assert!(is_trashed || !outcome.is_after_last);
    });
}
