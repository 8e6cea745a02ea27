//! Each sequence of a log's file operations, with every outcome of a crash after each of them.

use protocol::{BrokerEpoch, Offset, Timestamp, Uuid};
use simdisk::{Crash, CrashOutcome};
use storage::{
    Log, LogConfig, RecoveryConfig,
    formats::JOURNAL_FILES,
    trash::{TrashReason, Trashing},
};

use super::{InFlight, Run};
use crate::{
    model::{DIR, Replayed, append, check_each, config, open_dir, open_log, partition, sync},
    trash::{ID, batches_in_trash, tail},
};

struct Fixture {
    run: Run,
    log: Log,
}

impl Fixture {
    /// A checkpointed log of three segments, each with its own leader epoch and two batches.
    fn new() -> Self {
        let run = Run::new(1, false);
        let mut fixture = Self { log: open_log(&run.disk, large_segments()).unwrap().0, run };
        fixture.append(2);
        for _ in 0..2 {
            fixture.roll();
            fixture.append(2);
        }
        fixture.sync();
        fixture.log.log_dir().checkpoint().unwrap();
        fixture
    }

    /// The same log, with two more batches that are durable only in the journal.
    fn journaled() -> Self {
        let mut fixture = Self::new();
        fixture.log.set_config(LogConfig { journal_seed: Some(1), ..large_segments() });
        fixture.log.log_dir().journal().set_bytes_max(20_000);
        fixture.append(1);
        fixture.sync();
        (0..2).for_each(|_| fixture.append_through_journal());
        assert!(fixture.log.durable_end() > fixture.log.recovery_point());
        fixture
    }

    fn append(&mut self, batches: usize) {
        for _ in 0..batches {
            append(&mut self.log, &mut self.run.model, &mut self.run.rng).unwrap();
        }
    }

    fn append_through_journal(&mut self) {
        self.append(1);
        let mut sync = self.log.log_dir().begin_journal_sync().unwrap();
        sync.run().unwrap();
        sync.finish();
        self.log.update_durable_end();
        self.run.model.durable_end = self.log.durable_end();
    }

    fn roll(&mut self) {
        self.log.roll(Timestamp(0), self.run.model.snapshot()).unwrap();
        self.run.model.epoch.0 += 1;
    }

    fn sync(&mut self) {
        sync(&mut self.log);
        self.run.model.durable_end = self.log.durable_end();
    }

    fn close(&mut self) {
        self.log.close(&self.run.model.snapshot()).unwrap();
        self.log.log_dir().close(BrokerEpoch(1)).unwrap();
        self.run.model.durable_end = self.log.log_end_offset();
    }

    fn restart(&mut self, crash: Crash) {
        self.run.disk.crash(crash);
        self.run.disk = self.run.disk.reopen();
    }

    fn open(&mut self) {
        self.log = open_log(&self.run.disk, large_segments()).unwrap().0;
        self.run.model.durable_end = self.log.log_end_offset();
    }

    fn batch_offset(&self, index: usize) -> Offset {
        *self.run.model.batches.keys().nth(index).unwrap()
    }

    /// Checks operations that truncate nothing.
    fn check(&mut self, operations: impl FnOnce(&mut Self)) {
        let durable_end = self.run.model.durable_end;
        let outcomes = self.run.disk.clone().crash_outcomes(|| operations(self));
        let mut during = self.run.clone();
        during.model.durable_end = durable_end;
        self.check_outcomes(outcomes, &during);
    }

    /// Checks a truncation, and the appends that reuse its offsets.
    fn check_truncation(&mut self, target: Offset, in_flight: InFlight) {
        let during = Run { in_flight, ..self.run.clone() };
        let disk = self.run.disk.clone();
        let outcomes = disk.crash_outcomes(|| self.run.truncate_to(&mut self.log, target).unwrap());
        self.check_outcomes(outcomes, &during);
        self.run.model.epoch.0 += 1;
        self.check(|it| it.append(2));
    }

    fn check_outcomes(&self, outcomes: Vec<CrashOutcome>, during: &Run) {
        check_each(outcomes, |outcome| {
            let mut run = if outcome.is_after_last { &self.run } else { during }.clone();
            let (log, producers) = open_log(&outcome.disk, config()).unwrap();
            assert!(log.lost_tail().is_none() && !log.needs_repair(), "a crash is no damage");
            let is_emptied = log.log_start_offset() == log.log_end_offset();
            if is_emptied && matches!(run.in_flight, InFlight::TruncatingFully) {
                run.model.batches.clear();
            }
            assert!(
                log.log_start_offset() <= self.log.log_start_offset(),
                "the log lost its start"
            );
            run.accept(&log);
            run.model.check(&log, &mut run.rng);
            // Also the producers whose batches retention has deleted.
            assert_eq!(producers, run.model.producers());
        });
    }
}

/// Only the tests roll.
fn large_segments() -> LogConfig {
    LogConfig { segment_bytes: 100_000, ..config() }
}

#[test]
fn roll_sync_and_checkpoint() {
    let mut fixture = Fixture::new();
    fixture.check(|it| {
        it.append(1);
        it.roll();
        it.append(1);
        it.sync();
    });
    fixture.check(|it| it.log.log_dir().checkpoint().unwrap());
}

#[test]
fn retention() {
    // The second log loses its active segment too, and the third has just rolled.
    for (deletes_all, has_rolled) in [(false, false), (true, false), (true, true)] {
        let mut fixture = Fixture::new();
        let end = if deletes_all { fixture.log.log_end_offset() } else { fixture.batch_offset(4) };
        if has_rolled {
            fixture.roll();
            fixture.append(1);
        }
        fixture.log.set_config(LogConfig { retention_ms: Some(0), ..large_segments() });
        fixture.check(|it| {
            it.log.delete_old_segments(Timestamp(10_000), end, || it.run.model.snapshot()).unwrap();
        });
        assert_eq!(fixture.log.log_start_offset(), end);
    }
}

#[test]
fn lowered_retention_into_the_trash() {
    let mut fixture = Fixture::new();
    let with_trash = LogConfig { trash_ms: 100_000, ..large_segments() };
    let lowered = LogConfig { retention_ms: Some(0), ..with_trash };
    fixture.log.set_config(with_trash.clone());
    fixture.log.review_retention(Timestamp(1), Timestamp(1));
    fixture.sync();
    fixture.log.set_config(lowered);

    // The second deletion continues the first one's entry.
    let Fixture { run, mut log } = fixture;
    let ends: Vec<_> = log.segment_base_offsets().skip(1).collect();
    let outcomes = run.disk.crash_outcomes(|| {
        for (time, end) in (10_000..).zip(&ends) {
            log.delete_old_segments(Timestamp(time), *end, Vec::new).unwrap();
        }
    });
    assert_eq!(log.log_dir().list_trash().unwrap().len(), 1);

    // The mistake is corrected while the broker is down.
    check_each(outcomes, |outcome| {
        let (mut log, _) = open_log(&outcome.disk, with_trash.clone()).unwrap();
        log.delete_old_segments(Timestamp(20_000), log.log_end_offset(), Vec::new).unwrap();

        let mut removed = run.model.batches.clone();
        removed.split_off(&log.log_start_offset());
        assert_eq!(batches_in_trash(&outcome.disk, log.log_dir()), removed);
    });
}

#[test]
fn truncation_in_the_active_segment_at_its_start_and_across_segments() {
    for batch in [5, 4, 1] {
        let mut fixture = Fixture::new();
        let target = fixture.batch_offset(batch);
        fixture.check_truncation(target, InFlight::Truncating(target));
    }
}

/// XFS and ext4 can write a truncated file's last page, zeroed from the new end, and lose the length.
#[test]
fn lost_truncation_that_has_zeroed_batches_is_no_damage() {
    for (batch, first_batch) in [(5, 4), (1, 0)] {
        let mut fixture = Fixture::new();
        fixture.append(4);
        fixture.sync();
        let target = fixture.batch_offset(batch);
        let segment = crate::bit_flips::log_file(fixture.batch_offset(first_batch));
        let Fixture { mut run, mut log } = fixture;
        let before = run.disk.look_at(&segment).unwrap();
        let outcomes = run.disk.crash_outcomes(|| {
            log.truncate_to(target, Timestamp(0)).unwrap();
        });

        // A crash of the process leaves the truncation unsynced.
        let is_truncated = |outcome: &&CrashOutcome| {
            outcome.kept_power() && outcome.disk.look_at(&segment).unwrap() != before
        };
        let interrupted = &outcomes.iter().find(is_truncated).unwrap().disk;
        let mut zeroed = 0;
        for seed in 0..200 {
            let disk = interrupted.fork(seed);
            disk.crash(Crash::Power);
            let found = disk.look_at(&segment).unwrap();
            if found.len() < before.len() || found == before {
                continue;
            }
            zeroed += 1;

            let recovery = RecoveryConfig { is_protected: true, leader_epoch: None };
            let (log, _) = open_log(&disk.fork(0), LogConfig { recovery, ..config() }).unwrap();
            assert!(log.lost_tail().is_none() && log.log_end_offset() >= target, "seed {seed}");
            assert_eq!(log.holes().count(), log.undecided_holes().count(), "seed {seed}");
            assert!(log.holes().all(|hole| hole.offsets.start >= target), "seed {seed}");

            let (log, producers) = open_log(&disk.reopen(), config()).unwrap();
            assert!(log.lost_tail().is_none() && !log.needs_repair(), "seed {seed}");
            assert!(log.log_end_offset() >= target, "seed {seed}");
            let mut model = run.model.clone();
            model.truncate(log.log_end_offset());
            model.check(&log, &mut run.rng);
            assert_eq!(producers, model.producers());
        }
        assert!(zeroed > 0, "no power loss has zeroed a batch");
    }
}

#[test]
fn full_truncation() {
    Fixture::new().check_truncation(Offset(100), InFlight::TruncatingFully);
}

#[test]
fn clean_stop_and_the_first_append_after_it() {
    let mut fixture = Fixture::journaled();
    fixture.append(1);
    fixture.check(Fixture::close);
    fixture.restart(Crash::Power);
    fixture.open();
    fixture.check(|it| it.append(2));
}

#[test]
fn recovery_with_a_journal_and_an_unsynced_tail() {
    let mut fixture = Fixture::journaled();
    fixture.append(1);
    fixture.restart(Crash::Process);
    fixture.check(Fixture::open);
}

#[test]
fn journal_switch_and_truncation() {
    let mut fixture = Fixture::journaled();
    fixture.log.log_dir().journal().request_switch();
    for _ in 0..2 {
        fixture.check(Fixture::append_through_journal);
    }
    assert!(fixture.run.disk.durable(&std::path::Path::new(DIR).join(JOURNAL_FILES[1])).is_some());
    let target = fixture.batch_offset(8);
    fixture.check_truncation(target, InFlight::Truncating(target));
}

#[test]
fn deletion_leaves_the_whole_log_or_none() {
    let Fixture { mut run, log } = Fixture::journaled();
    let delete = || log.log_dir().delete_log(&partition(), Uuid::ZERO).unwrap().run().unwrap();
    check_each(run.disk.crash_outcomes(delete), |outcome| {
        let is_left = open_dir(&outcome.disk).unwrap().has_log(&partition()).unwrap();
        let (log, _) = open_log(&outcome.disk, config()).unwrap();
        assert_eq!(log.log_start_offset(), Offset(0));
        if is_left {
            assert!(!outcome.is_after_last, "the deleted log is back");
            run.model.check(&log, &mut run.rng);
        } else {
            assert!(log.log_end_offset() == Offset(0) && log.lost_tail().is_none());
        }
    });
}

#[test]
fn trashing_leaves_the_log_or_an_entry_that_restores_it() {
    for reason in [TrashReason::TopicDeleted, TrashReason::Stray] {
        let Fixture { mut run, log } = Fixture::journaled();
        let trashing = Trashing::new(ID, reason, Timestamp(7));
        let trash = || drop(log.log_dir().trash_log(&partition(), trashing).unwrap());

        check_each(run.disk.crash_outcomes(trash), |outcome| {
            let dir = open_dir(&outcome.disk).unwrap();
            let entries = dir.list_trash().unwrap();
            if dir.has_log(&partition()).unwrap() {
                assert!(entries.is_empty() && !outcome.is_after_last);
            } else {
                let facts = Vec::from_iter(entries.iter().map(|entry| (entry.reason, entry.time)));
                assert_eq!(facts, [(reason, Some(Timestamp(7)))]);
                dir.restore_from_trash(ID, &partition(), Uuid([9; 16])).unwrap();
            }
            drop(dir);
            run.model.check(&open_log(&outcome.disk, config()).unwrap().0, &mut run.rng);
        });
    }
}

#[test]
fn restoring_leaves_the_entry_or_the_log() {
    let Fixture { mut run, log } = Fixture::journaled();
    let (dir, topic_id) = (log.log_dir(), Uuid([9; 16]));
    dir.trash_log(&partition(), Trashing::new(ID, TrashReason::Kept, Timestamp(7))).unwrap();
    let restore = || dir.restore_from_trash(ID, &partition(), topic_id).unwrap();

    check_each(run.disk.crash_outcomes(restore), |outcome| {
        let dir = open_dir(&outcome.disk).unwrap();
        if !dir.has_log(&partition()).unwrap() {
            assert!(!outcome.is_after_last, "the restored log is gone");
            dir.restore_from_trash(ID, &partition(), topic_id).unwrap();
        }
        assert_eq!(dir.list_trash().unwrap(), []);
        drop(dir);

        let (log, producers) = open_log(&outcome.disk, config()).unwrap();
        assert_eq!((log.topic_id(), log.lost_tail()), (Some(topic_id), None));
        run.model.check(&log, &mut run.rng);
        assert_eq!(producers, run.model.producers());
    });
}

#[test]
fn erasing_leaves_the_whole_entry_or_none() {
    let Fixture { run, log } = Fixture::new();
    let dir = log.log_dir();
    dir.trash_log(&partition(), Trashing::new(ID, TrashReason::Stray, Timestamp(7))).unwrap();
    let erase = || assert!(dir.erase_from_trash(ID).unwrap());

    check_each(run.disk.crash_outcomes(erase), |outcome| {
        let dir = open_dir(&outcome.disk).unwrap();
        if !dir.list_trash().unwrap().is_empty() {
            assert!(!outcome.is_after_last, "the erased entry is back");
            assert_eq!(batches_in_trash(&outcome.disk, &dir), run.model.batches);
        }
    });
}

#[test]
fn truncation_into_the_trash_loses_no_record() {
    // With little free space, the first segment of the tail moves in pieces.
    for (batch, free_bytes) in [(8, None), (4, None), (1, None), (5, Some(2500))] {
        let mut fixture = Fixture::journaled();
        fixture.append(8);
        fixture.sync();
        let target = fixture.batch_offset(batch);
        let Fixture { mut run, mut log } = fixture;
        if let Some(bytes) = free_bytes {
            run.disk.limit_free_space(bytes);
        }
        let truncate = || drop(log.truncate_into_trash(&tail(target), Timestamp(7)).unwrap());

        check_each(run.disk.crash_outcomes(truncate), |outcome| {
            let (log, _) = open_log(&outcome.disk, config()).unwrap();
            assert!(log.lost_tail().is_none() && !log.needs_repair(), "a crash is no damage");
            let end = log.log_end_offset();
            assert!(if outcome.is_after_last { end == target } else { end >= target });

            let mut kept = run.model.clone();
            let truncated = kept.batches.split_off(&end);
            kept.check(&log, &mut run.rng);
            let trashed = batches_in_trash(&outcome.disk, log.log_dir());
            assert!(truncated.iter().all(|(offset, batch)| trashed.get(offset) == Some(batch)));
        });
    }
}

#[test]
fn recovery_moves_a_damaged_end_into_the_trash() {
    let mut fixture = Fixture::new();
    let (last, segment) =
        (fixture.batch_offset(5), crate::bit_flips::log_file(fixture.batch_offset(4)));
    fixture.close();
    let mut bytes = fixture.run.disk.look_at(&segment).unwrap();
    let damaged = bytes.split_off(bytes.len() - fixture.run.model.batches[&last].len());
    // The magic byte.
    fixture.run.disk.flip_bit(&segment, 8 * (bytes.len() + 16)).unwrap();
    fixture.restart(Crash::Power);

    let open = |disk: &simdisk::SimDisk| {
        let recovery = RecoveryConfig { is_protected: true, leader_epoch: None };
        let (config, replay) = (LogConfig { recovery, ..config() }, &mut Replayed::default());
        open_dir(disk).unwrap().open_log(&partition(), None, config, Timestamp(7), replay).unwrap()
    };
    let disk = &fixture.run.disk;
    check_each(disk.crash_outcomes(|| drop(open(disk))), |outcome| {
        let log = open(&outcome.disk);
        assert_eq!(log.log_end_offset(), last);
        let has_copy = log.log_dir().list_trash().unwrap().iter().any(|entry| {
            let copy = entry.path.join(storage::formats::segment_file_name(last, "log"));
            entry.reason == TrashReason::TornTail
                && outcome.disk.look_at(&copy).is_some_and(|copy| copy[17..] == damaged[17..])
        });
        assert!(has_copy);
    });
}
