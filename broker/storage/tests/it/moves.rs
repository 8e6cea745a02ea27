//! Tests of a log's move to another log directory: the copy follows every change of the log, and a
//! crash or an error at any step of the switch leaves one complete log.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use protocol::{
    LeaderEpoch, Offset, ProducerId, Timestamp, TopicId, Uuid,
    records::{BatchBuilder, BatchHeader, BatchOptions},
};
use simdisk::{Call, Crash, Rng, SimDisk};
use storage::{
    AbortedTxn, Cleaner, CleanerStep, FoundLogs, Log, LogConfig, LogCopy, LogDir, MoveDir,
    MoveRole, SwitchFailure,
    disk::{CachedDisk, Disk as _},
};

use crate::model::{Model, Replayed, append, check_each, config, partition, sync};

const TOPIC_ID: TopicId = Uuid([7; 16]);
const DIRS: [&str; 2] = ["/source", "/target"];
const HIGH_WATERMARK: Offset = Offset(9);

fn open_dirs(disk: &SimDisk, paths: &[&str]) -> Vec<Arc<LogDir>> {
    let cached = Arc::new(CachedDisk::new(Arc::new(disk.clone()), 2));
    paths.iter().map(|path| LogDir::open(cached.clone(), Path::new(path)).unwrap()).collect()
}

/// The files of a partition directory, by name.
fn files(disk: &SimDisk, path: &Path) -> BTreeMap<String, Vec<u8>> {
    let names = disk.list(path).unwrap().into_iter().map(|entry| entry.name);
    names.map(|name| (name.clone(), disk.look_at(&path.join(name)).unwrap())).collect()
}

struct Run {
    rng: Rng,
    disk: SimDisk,
    dirs: Vec<Arc<LogDir>>,
    model: Model,
    log: Log,
}

impl Run {
    fn new(seed: u64, config: LogConfig) -> (Self, LogCopy) {
        let disk = SimDisk::new(seed);
        let dirs = open_dirs(&disk, &DIRS);
        let log = dirs[0].create_log(&partition(), Some(TOPIC_ID), config, Timestamp(0)).unwrap();
        let copy = LogCopy::create(&dirs[1], &partition(), TOPIC_ID).unwrap();
        let model = Model { epoch: LeaderEpoch(0), ..Model::default() };
        (Self { rng: Rng::new(seed), disk, dirs, model, log }, copy)
    }

    /// A log of a few segments with an unsynced tail, and a copy that lacks that tail.
    fn before_switch(seed: u64) -> (Self, LogCopy) {
        let (mut run, mut copy) = Self::new(seed, config());
        run.append(12);
        run.log.advance_log_start_offset(Offset(2), storage::StartReason::DeleteRecords).unwrap();
        run.dirs[0].set_high_watermark(&partition(), HIGH_WATERMARK);
        run.dirs[0].checkpoint_high_watermarks().unwrap();
        sync(&mut run.log);
        run.dirs[0].checkpoint().unwrap();
        run.model.durable_end = run.log.log_end_offset();
        while copy.step(&run.log.copy_source(), 1000).unwrap() > 0 {}
        run.model.epoch = LeaderEpoch(3);
        run.append(3);
        (run, copy)
    }

    fn append(&mut self, batches: u64) {
        for _ in 0..batches {
            append(&mut self.log, &mut self.model, &mut self.rng).unwrap();
        }
    }

    fn switch(&mut self, copy: LogCopy) -> Result<(), SwitchFailure> {
        let frozen = self.log.begin_switch();
        match copy.switch(&frozen, HIGH_WATERMARK) {
            Ok(moved) => drop(self.log.finish_switch(Some(moved))),
            Err(failure) => {
                assert!(self.log.finish_switch(None).is_none());
                return Err(failure);
            }
        }
        Ok(())
    }

    fn assert_files_are_mirrored(&self) {
        let former = MoveDir::new(&self.dirs[0], MoveRole::Source, &partition(), TOPIC_ID).path();
        assert_eq!(files(&self.disk, &former), files(&self.disk, Path::new("/target/orders-0")));
    }

    /// Restarts with these directories. Returns the log that they have, after checking it.
    fn restart(&mut self, crash: Crash, paths: &[&str]) -> (FoundLogs, Option<Log>) {
        self.disk.crash(crash);
        self.disk = self.disk.reopen();
        let dirs = open_dirs(&self.disk, paths);
        let found = FoundLogs::recover(&dirs, paths == DIRS, &|| Uuid([1; 16])).unwrap();
        assert!(found.logs.len() <= 1 && found.orphaned.is_empty(), "{found:?}");
        let Some((at, _)) = found.logs.first() else { return (found, None) };
        let (dir, mut replayed) = (&dirs[*at], Replayed::default());
        let log = dir.open_log(&partition(), Some(TOPIC_ID), config(), Timestamp(0), &mut replayed);
        let log = log.unwrap();
        assert!(log.log_end_offset() >= self.model.durable_end, "durable records are lost");
        self.model.truncate(log.log_end_offset());
        self.model.check(&log, &mut self.rng);
        self.model.check_producers(&log, &replayed.0);
        assert_eq!(log.log_start_offset(), Offset(2));
        assert_eq!(dir.high_watermark(&partition()), Some(HIGH_WATERMARK));
        (found, Some(log))
    }
}

/// Calls `check` with every outcome of a crash during a switch, and after its end.
fn after_crash_at_every_step(check: impl Fn(&mut Run, bool)) {
    let (mut run, copy) = Run::before_switch(1);
    let (model, before) = (run.model.clone(), run.disk.changes());
    let outcomes = run.disk.clone().crash_outcomes(|| run.switch(copy).unwrap());
    let changes = run.disk.changes() - before;
    assert!(changes > 20, "the switch made only {changes} changes");
    check_each(outcomes, |outcome| {
        (run.disk, run.model) = (outcome.disk.clone(), model.clone());
        check(&mut run, outcome.is_after_last);
    });
}

#[test]
fn crash_at_any_step_of_the_switch_leaves_one_complete_log() {
    after_crash_at_every_step(|run, has_switched| {
        let (found, log) = run.restart(Crash::Process, &DIRS);
        let is_in_target = log.unwrap().log_dir().path() == Path::new(DIRS[1]);
        assert!(is_in_target || !has_switched);
        // The move either resumes or has only its former log left to remove.
        let [leftover] = &found.move_dirs[..] else { panic!("{found:?}") };
        assert_eq!(leftover.role() == MoveRole::Source, is_in_target);
        leftover.remove().unwrap();
        let (found, log) = run.restart(Crash::Power, &DIRS);
        assert!(found.move_dirs.is_empty() && log.is_some(), "{found:?}");
    });
}

#[test]
fn start_without_the_target_has_the_log_or_knows_that_it_moved() {
    after_crash_at_every_step(|run, _| {
        match run.restart(Crash::Process, &DIRS[..1]) {
            (_, Some(log)) => {
                run.log = log;
                run.append(2);
                sync(&mut run.log);
                run.model.durable_end = run.log.log_end_offset();
            }
            (found, None) => assert_eq!(found.in_doubt.len(), 1),
        }
        // The copy is stale if the source was written, and must not be served on its own.
        run.restart(Crash::Power, &DIRS[1..]);
        assert!(run.restart(Crash::Power, &DIRS).1.is_some());
    });
}

#[test]
fn error_at_any_step_of_the_switch_is_undone_or_left_to_recovery() {
    let faults: [fn(&SimDisk, Call, u64); 2] = [SimDisk::fail_after, SimDisk::lack_space_after];
    for (fault, call) in faults.into_iter().flat_map(|it| [(it, Call::Name), (it, Call::Sync)]) {
        for calls in 0.. {
            let (mut run, copy) = Run::before_switch(calls);
            fault(&run.disk, call, calls);
            let Err(failure) = run.switch(copy) else { break };
            if failure.is_undone && run.dirs[0].failure().is_none() {
                run.append(2);
                sync(&mut run.log);
                run.model.durable_end = run.log.log_end_offset();
            }
            assert!(run.restart(Crash::Power, &DIRS).1.is_some(), "{failure:?}");
        }
    }
}

#[test]
fn former_log_goes_to_the_trash_if_the_target_is_replaced() {
    let (mut run, copy) = Run::before_switch(0);
    run.log.begin_storing_start().unwrap().run().unwrap();
    run.switch(copy).unwrap();
    let dirs = [Arc::clone(&run.dirs[0]), open_dirs(&run.disk, &["/new"]).remove(0)];
    let found = FoundLogs::recover(&dirs, true, &|| Uuid([1; 16])).unwrap();
    assert!(found.logs.is_empty() && found.move_dirs.is_empty());
    assert_eq!(
        files(&run.disk, &found.orphaned[0]),
        files(&run.disk, Path::new("/target/orders-0"))
    );
}

#[test]
fn copy_follows_appends_truncation_and_retention() {
    for seed in 0..10 {
        let (mut run, mut copy) =
            Run::new(seed, LogConfig { retention_bytes: Some(6000), ..config() });
        for _ in 0..60 {
            // Taken before the change, like a step that runs during a job.
            let source = run.log.copy_source();
            let end = run.log.log_end_offset();
            match run.rng.below(10) {
                0..5 => run.append(3),
                5..7 => _ = sync(&mut run.log),
                7 => _ = run.log.delete_old_segments(Timestamp(0), end, || run.model.snapshot()),
                8 => {
                    let target = end.plus(-9).max(run.log.log_start_offset());
                    let end = run.log.truncate_to(target, Timestamp(0)).unwrap();
                    run.model.truncate(end);
                    run.append(4);
                }
                _ => {}
            }
            let _may_conflict = copy.step(&source, 1 + run.rng.below(4000));
        }
        run.switch(copy).unwrap();
        run.assert_files_are_mirrored();
        run.append(8);
        run.model.check(&run.log, &mut run.rng);
    }
}

#[test]
fn copy_follows_compaction_and_keeps_the_transaction_index() {
    let (mut run, mut copy) = Run::new(0, LogConfig { compact: true, ..config() });
    let write = |log: &mut Log| {
        let mut builder = BatchBuilder::new();
        builder.append(Timestamp(1), Some(b"key"), Some(&[0; 700]), &[]);
        let batch = builder.finish(&BatchOptions {
            base_offset: log.log_end_offset(),
            partition_leader_epoch: LeaderEpoch(0),
            ..BatchOptions::default()
        });
        log.append(&batch, &BatchHeader::parse(&batch).unwrap(), Timestamp(1), Vec::new).unwrap();
    };
    (0..12).for_each(|_| write(&mut run.log));
    sync(&mut run.log);
    while copy.step(&run.log.copy_source(), 1000).unwrap() > 0 {}
    assert_eq!(copy.progress(&run.log.copy_source()).remaining_bytes, 0);

    let size = run.log.size_in_bytes();
    let to_clean = run.log.log_to_clean(Timestamp(1), Offset(12)).unwrap().unwrap();
    let mut cleaner = Cleaner::start(to_clean, Vec::new(), 10_000, [3; 16]).unwrap();
    loop {
        match cleaner.step(Timestamp(1)).unwrap() {
            CleanerStep::Worked(_) => {}
            CleanerStep::Cleaned(cleaned) => assert!(run.log.replace_segments(&cleaned).unwrap()),
            CleanerStep::Done => break,
        }
    }
    assert!(run.log.size_in_bytes() < size);
    // One entry is in its file, and one only in memory.
    let aborted = [12, 13].map(Offset).map(|offset| AbortedTxn {
        producer_id: ProducerId(1),
        first_offset: offset.plus(-1),
        last_offset: offset,
        last_stable_offset: offset.plus(1),
    });
    for entry in aborted {
        sync(&mut run.log);
        write(&mut run.log);
        run.log.index_aborted(entry);
    }
    let backlog = run.log.cleaner_backlog();
    run.switch(copy).unwrap();
    run.assert_files_are_mirrored();
    assert_eq!(run.log.cleaner_backlog(), backlog);
    let offsets = Offset(0)..Offset(14);
    assert_eq!(run.log.locate_aborted(&offsets).find(&offsets).unwrap(), aborted);
}
