//! A model-based test of recovery: random operations, a crash at any write or a failed sync, and
//! more crashes during recovery.

mod every_point;

use std::{
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::Arc,
};

use protocol::{BrokerEpoch, LeaderEpoch, Offset, Timestamp, records::BatchHeader};
use simdisk::{Call, Crash, Rng, SimDisk};
use storage::{Error, Log, LogConfig};

use crate::model::{Model, append, config, open_log, open_log_unsynced};

/// The operation in progress, which determines the states that a crash may leave.
#[derive(Clone, Copy, Debug)]
enum InFlight {
    Nothing,
    /// A truncation: the log may end at any offset from this one on.
    Truncating(Offset),
    /// A full truncation: the log must be intact or empty. A partial log would be mistaken for a
    /// valid one.
    TruncatingFully,
}

#[derive(Clone)]
struct Run {
    rng: Rng,
    disk: SimDisk,
    model: Model,
    in_flight: InFlight,
    /// The state at the last crash. Until the recovered log is synced, another crash may leave any
    /// state that the last one could.
    at_last_crash: (Model, InFlight),
    uses_journal: bool,
}

impl Run {
    fn new(seed: u64, uses_journal: bool) -> Self {
        let model = Model { epoch: LeaderEpoch(0), ..Model::default() };
        let (rng, disk, in_flight) = (Rng::new(seed), SimDisk::new(seed), InFlight::Nothing);
        Self {
            rng,
            disk,
            at_last_crash: (model.clone(), in_flight),
            model,
            in_flight,
            uses_journal,
        }
    }

    fn offset_below(&mut self, end: Offset) -> Offset {
        Offset(i64::try_from(self.rng.below(u64::try_from(end.0 + 1).unwrap())).unwrap())
    }

    fn step(&mut self, log: &mut Log) -> Result<(), Error> {
        let choice = self.rng.below(100);
        if std::env::var_os("TRACE").is_some() {
            let (start, end, synced) =
                (log.log_start_offset(), log.log_end_offset(), log.recovery_point());
            let segments: Vec<i64> = log.segment_base_offsets().map(|base| base.0).collect();
            eprintln!("{start}..{end} synced {synced} segments {segments:?}: step {choice}");
        }
        if self.uses_journal {
            self.journal_step(log)?;
        }
        match choice {
            // Most records should depend on the journal.
            55..70 if self.uses_journal && log.offsets_awaiting_sync() == 0 && choice > 57 => {}
            0..50 => append(log, &mut self.model, &mut self.rng)?,
            50..55 => self.append_fetched(log)?,
            55..70 => self.sync(log)?,
            70..75 => log.log_dir().checkpoint()?,
            75..78 => log.roll(Timestamp(0), self.model.snapshot())?,
            78..82 => self.retain(log)?,
            82..87 => self.truncate(log)?,
            87..89 => {
                let start = self.offset_below(log.log_end_offset());
                log.advance_log_start_offset(start, storage::StartReason::DeleteRecords)?;
            }
            89..93 => {
                self.model.epoch = LeaderEpoch(self.model.epoch.0 + 1);
                log.assign_epoch(self.model.epoch, log.log_end_offset());
            }
            93..95 => self.disk.evict(),
            95..99 => self.model.check(log, &mut self.rng),
            _ => self.restart(log)?,
        }
        Ok(())
    }

    fn journal_step(&mut self, log: &mut Log) -> Result<(), Error> {
        let dir = Arc::clone(log.log_dir());
        if log.config().journal_seed.is_none() {
            let journal_seed = Some(self.rng.below(u64::MAX));
            let (segment_bytes, segment_index_bytes) = (12_000, 600);
            log.set_config(LogConfig {
                journal_seed,
                segment_bytes,
                segment_index_bytes,
                ..config()
            });
            dir.journal().set_bytes_max(2000 + self.rng.below(30_000));
        }
        match self.rng.below(20) {
            0 => dir.journal().request_switch(),
            1 => dir.remove_drained_journal()?,
            2..14 => {
                let Some(mut sync) = dir.begin_journal_sync() else { return Ok(()) };
                match self.rng.below(10) {
                    0..3 => append(log, &mut self.model, &mut self.rng)?,
                    3 => self.truncate(log)?,
                    _ => {}
                }
                // A round that does not run stands for one that found the disk full.
                if self.rng.percent(95) {
                    sync.run()?;
                }
                sync.finish();
                log.update_durable_end();
                self.model.durable_end = self.model.durable_end.max(log.durable_end());
            }
            _ => {}
        }
        Ok(())
    }

    fn append_fetched(&mut self, log: &mut Log) -> Result<(), Error> {
        let mut end = log.log_end_offset();
        let (mut bytes, mut headers) = (Vec::new(), Vec::new());
        for _ in 0..=self.rng.below(4) {
            let batch = self.model.new_batch(end, &mut self.rng);
            let header = BatchHeader::parse(&batch).unwrap();
            bytes.extend_from_slice(&batch);
            headers.push(header);
            end = header.next_offset();
        }
        let snapshot = || self.model.snapshot();
        let result = log.append_fetched(&bytes, &headers, Timestamp(0), snapshot);
        self.model.insert(&bytes);
        result
    }

    fn sync(&mut self, log: &mut Log) -> Result<(), Error> {
        let Some(job) = log.begin_sync() else { return Ok(()) };
        if self.rng.percent(30) {
            append(log, &mut self.model, &mut self.rng)?;
        }
        job.run()?;
        if self.rng.percent(30) {
            self.truncate(log)?;
        }
        log.finish_sync(job);
        self.model.durable_end = log.durable_end();
        Ok(())
    }

    fn retain(&mut self, log: &mut Log) -> Result<(), Error> {
        let bytes = log.size_in_bytes() / 2;
        let mut config = config();
        config.retention_bytes = self.rng.percent(80).then_some(bytes);
        config.retention_ms = self.rng.percent(10).then_some(0);
        log.set_config(config);
        let high_watermark = self.offset_below(log.log_end_offset());
        let (start, now) = (log.log_start_offset(), Timestamp(log.log_end_offset().0 * 10));
        log.delete_old_segments(now, high_watermark, || self.model.snapshot())?;
        assert!(log.log_start_offset() <= high_watermark.max(start));
        Ok(())
    }

    fn truncate(&mut self, log: &mut Log) -> Result<(), Error> {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        let target = if self.rng.percent(10) {
            self.offset_below(end.plus(50))
        } else {
            start.plus(self.offset_below(Offset(end.0 - start.0)).0)
        };
        self.truncate_to(log, target)
    }

    fn truncate_to(&mut self, log: &mut Log, target: Offset) -> Result<(), Error> {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        if target > end || target < start {
            self.in_flight = InFlight::TruncatingFully;
            log.truncate_fully_and_start_at(target, Timestamp(0))?;
            self.model.batches.clear();
            self.model.durable_end = target;
        } else {
            let expected = self.model.truncated_end(target);
            self.in_flight = InFlight::Truncating(expected);
            let found = log.truncate_to(target, Timestamp(0))?;
            assert_eq!(found, if target == end { end } else { expected });
            self.model.truncate(found);
        }
        self.in_flight = InFlight::Nothing;
        Ok(())
    }

    /// Shuts down cleanly and restarts.
    fn restart(&mut self, log: &mut Log) -> Result<(), Error> {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        log.close(&self.model.snapshot())?;
        self.model.durable_end = end;
        log.log_dir().close(BrokerEpoch(1))?;
        self.disk.crash(Crash::Power);
        self.disk = self.disk.reopen();
        let changes = self.disk.changes();
        let (opened, producers) = open_log(&self.disk, config())?;
        assert_eq!((opened.log_start_offset(), opened.log_end_offset()), (start, end));
        // Two changes are the `create_dir_all` and the sync for the existing log directory.
        assert!(
            self.disk.changes() <= changes + 2,
            "a start after a clean shutdown must not write"
        );
        assert_eq!(opened.recovery_point(), end);
        assert_eq!(opened.log_dir().previous_broker_epoch(), Some(BrokerEpoch(1)));
        self.model.check(&opened, &mut self.rng);
        self.model.check_producers(&opened, &producers);
        self.disk.crash_after(self.rng.below(150));
        *log = opened;
        Ok(())
    }

    /// Restarts the machine, possibly with more crashes during recovery, and returns the recovered
    /// log.
    fn recover(&mut self) -> Log {
        if std::env::var_os("TRACE").is_some() {
            eprintln!(
                "crash during {:?}, durable up to {}",
                self.in_flight, self.model.durable_end
            );
        }
        let crash = if self.rng.percent(70) { Crash::Power } else { Crash::Process };
        self.disk.crash(crash);
        self.disk = self.disk.reopen();
        for _ in 0..self.rng.below(3) {
            self.disk.crash_after(self.rng.below(12));
            let opened = open_log(&self.disk, config());
            if let Err(error) = &opened {
                assert!(self.disk.is_down(), "recovery failed without a crash: {error}");
            }
            drop(opened);
            let crash = if self.rng.percent(70) { Crash::Power } else { Crash::Process };
            self.disk.crash(crash);
            self.disk = self.disk.reopen();
        }
        let is_synced = self.rng.percent(50);
        let open = |disk: &SimDisk| match is_synced {
            true => open_log(disk, config()).unwrap(),
            false => open_log_unsynced(disk).unwrap(),
        };
        let (log, producers) = open(&self.disk);
        assert!(
            !is_synced || log.recovery_point() == log.log_end_offset(),
            "the recovered log must be synced"
        );
        assert!(log.lost_tail().is_none() && !log.needs_repair(), "a crash is no damage");
        self.accept(&log);
        self.model.check(&log, &mut self.rng);
        self.model.check_producers(&log, &producers);

        // Recovery is idempotent: a second one changes nothing.
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        drop(log);
        self.disk.crash(Crash::Process);
        self.disk = self.disk.reopen();
        let (log, again) = open(&self.disk);
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (start, end));
        assert_eq!(again, producers);
        self.model.check(&log, &mut self.rng);
        log
    }

    /// Asserts that the recovered log is a permitted state, and updates the model to match.
    fn accept(&mut self, log: &Log) {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        match self.in_flight {
            InFlight::TruncatingFully => {
                let promised = self.model.durable_end;
                assert!(
                    start == end || end >= promised,
                    "partial log {start}..{end} after a full truncation, durable up to {promised}"
                );
            }
            InFlight::Truncating(least) => {
                assert!(
                    end >= least.min(self.model.durable_end),
                    "the log ends at {end}, below the truncation target {least}"
                );
            }
            InFlight::Nothing => {
                let promised = self.model.durable_end;
                assert!(
                    end >= promised,
                    "the log ends at {end}, below the durable offset {promised}"
                );
            }
        }
        self.in_flight = InFlight::Nothing;
        self.model.truncate(end);
        self.model.durable_end = self.model.durable_end.max(log.recovery_point());
    }
}

fn run(seed: u64, uses_journal: bool) {
    let mut run = Run::new(seed, uses_journal);
    let mut log = open_log(&run.disk, config()).unwrap().0;
    for _ in 0..4 {
        let changes = 1 + run.rng.below(150);
        run.disk.crash_after(changes);
        if run.rng.percent(30) {
            run.disk.fail_after(Call::Sync, run.rng.below(20));
        }
        while !run.disk.is_down() && !run.disk.has_failed() {
            if let Err(error) = run.step(&mut log) {
                let has_fault = run.disk.is_down() || run.disk.has_failed();
                assert!(has_fault, "a step failed without an injected fault: {error}");
            }
        }
        if log.needs_recovery_sync() {
            let (model, in_flight) = run.at_last_crash.clone();
            (run.model, run.in_flight) = (Model { epoch: run.model.epoch, ..model }, in_flight);
        }
        run.at_last_crash = (run.model.clone(), run.in_flight);
        drop(log);
        run.disk.clear_faults();
        log = run.recover();
    }
}

#[test]
fn recovered_log_is_a_prefix_with_all_synced_records() {
    run_seeds(false);
}

#[test]
fn recovered_log_is_a_prefix_with_all_journaled_records() {
    run_seeds(true);
}

fn run_seeds(uses_journal: bool) {
    let seeds = std::env::var("SEEDS").map_or(0..300, |seeds| {
        let (from, to) = seeds.split_once("..").expect("SEEDS=from..to");
        from.parse().unwrap()..to.parse().unwrap()
    });
    for seed in seeds {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| run(seed, uses_journal))) {
            eprintln!("reproduce: SEEDS={seed}..{} cargo test -p ottla-simdisk crashes", seed + 1);
            resume_unwind(panic);
        }
    }
}
