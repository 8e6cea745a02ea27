//! A campaign runs many seeds on all cores, each in its own process.

use super::density::Density;
use super::seed_run::{RunOptions, SeedRun, Violation};
use crate::project::{Project, cores};
use anyhow::{Context, Result};
use std::io::{IsTerminal, Write};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The first seed and every multiple of this run twice, and both runs must have the same trace.
const TWICE_EVERY: u64 = 50;

/// The interval between progress updates, on a terminal and in logs.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
const PROGRESS_INTERVAL_IN_LOGS: Duration = Duration::from_secs(60);

/// When a campaign stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Until {
    /// After all seeds.
    LastSeed,
    /// No seed after the first failing one is started. All earlier seeds still run.
    FirstViolation,
}

/// Runs seeds of one scenario, or of the scenario that each seed selects.
#[derive(Debug)]
pub(crate) struct Campaign {
    program: PathBuf,
    logs: PathBuf,
    reports: PathBuf,
    options: RunOptions,
}

/// The result of a campaign.
#[derive(Debug)]
pub(crate) struct Report {
    /// The number of seeds that ran.
    pub(crate) seeds: usize,
    /// The violations, by ascending seed.
    pub(crate) violations: Vec<(u64, Violation)>,
    /// Simulated seconds, summed over all runs.
    pub(crate) simulated: f64,
    /// The anomalies that were traced to a late EndTxn, summed over all runs.
    pub(crate) late_end_txn_anomalies: usize,
    pub(crate) density: Density,
    /// The wall-clock duration.
    pub(crate) elapsed: Duration,
}

impl Report {
    /// Simulated seconds per second of one core.
    pub(crate) fn speed(&self) -> f64 {
        let cores = u32::try_from(cores()).map_or(1.0, f64::from);
        self.simulated / (self.elapsed.as_secs_f64() * cores).max(f64::EPSILON)
    }
}

impl Drop for Campaign {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.program);
    }
}

impl Campaign {
    pub(crate) fn new(project: &Project, options: RunOptions) -> Result<Self> {
        let program = &super::program(project);
        let logs = project.target.join("xtask-logs/seeds").join(options.name());
        // The expected failures of planted bugs stay apart from real ones.
        let reports = if options.bug.is_some() { logs.clone() } else { super::reports(project) };
        std::fs::create_dir_all(&logs).with_context(|| format!("creating {}", logs.display()))?;
        // Run a private link to the binary, because a concurrent build replaces the original.
        let private_copy = logs.join(format!("sim-{}", std::process::id()));
        // An interrupted campaign with the same process id may have left this file.
        let _ = std::fs::remove_file(&private_copy);
        if std::fs::hard_link(program, &private_copy).is_err() {
            std::fs::copy(program, &private_copy).context("copying the simulator binary")?;
        }
        Ok(Self { program: private_copy, logs, reports, options })
    }

    pub(crate) fn run(&self, seeds: RangeInclusive<u64>, until: Until) -> Result<Report> {
        let (first, last) = seeds.into_inner();
        let started_at = Instant::now();
        let next = AtomicU64::new(first);
        let tally = Mutex::new(Tally { limit: last, ..Tally::default() });
        let progress = Progress::new(last - first + 1);

        std::thread::scope(|scope| {
            for _ in 0..cores() {
                scope.spawn(|| {
                    loop {
                        let seed = next.fetch_add(1, Ordering::Relaxed);
                        if seed > tally.lock().expect("the tally lock is not poisoned").limit {
                            return;
                        }
                        let twice = seed == first || seed.is_multiple_of(TWICE_EVERY);
                        let run = self.check(seed, twice);
                        let mut tally = tally.lock().expect("the tally lock is not poisoned");
                        tally.add(seed, run, until);
                        progress.show(&tally);
                    }
                });
            }
        });

        progress.end();
        let mut tally = tally.into_inner().expect("the tally lock is not poisoned");
        if let Some(error) = tally.error {
            return Err(error);
        }
        tally.violations.retain(|(seed, _)| *seed <= tally.limit);
        tally.violations.sort_by_key(|(seed, _)| *seed);
        Ok(Report {
            seeds: tally.completed,
            violations: tally.violations,
            simulated: tally.simulated,
            late_end_txn_anomalies: tally.late_end_txn_anomalies,
            density: tally.density,
            elapsed: started_at.elapsed(),
        })
    }

    /// The command line that reproduces a seed.
    pub(crate) fn reproduce(&self, seed: u64) -> String {
        self.options.reproduce(seed)
    }

    /// Each failure of a report, with the command that reproduces it.
    pub(crate) fn failures(&self, report: &Report) -> Vec<String> {
        let failure = |(seed, violation): &(u64, Violation)| {
            format!("seed {seed}: {violation}\n{}", self.reproduce(*seed))
        };
        report.violations.iter().map(failure).collect()
    }

    fn check(&self, seed: u64, twice: bool) -> Result<SeedRun> {
        let run_once = || {
            let mut command = self.options.command(&self.program, seed);
            SeedRun::run(command.env(super::REPORTS_VARIABLE, &self.reports), seed, &self.logs)
        };
        let mut result = run_once()?;
        if twice {
            let again = run_once()?;
            if result.trace != again.trace {
                let message = format!(
                    "two runs of the seed have different traces: {:?}, then {:?}",
                    result.trace, again.trace
                );
                let property = Some("determinism".to_owned());
                result.violation =
                    Some(Violation { property, history: None, schedule: None, message });
            }
        }
        Ok(result)
    }
}

#[derive(Debug, Default)]
struct Tally {
    completed: usize,
    simulated: f64,
    late_end_txn_anomalies: usize,
    density: Density,
    violations: Vec<(u64, Violation)>,
    /// The highest seed to run.
    limit: u64,
    /// The error that aborted the campaign: a run could not be started or read.
    error: Option<anyhow::Error>,
}

impl Tally {
    fn add(&mut self, seed: u64, run: Result<SeedRun>, until: Until) {
        match run {
            Ok(run) => {
                self.completed += 1;
                self.simulated += run.simulated;
                self.density.add(run.density);
                self.late_end_txn_anomalies += run.late_end_txn_anomalies;
                if let Some(violation) = run.violation {
                    self.violations.push((seed, violation));
                    if until == Until::FirstViolation {
                        self.limit = self.limit.min(seed);
                    }
                }
            }
            Err(error) => {
                self.limit = 0;
                self.error.get_or_insert(error);
            }
        }
    }
}

/// Prints a campaign's progress to stderr.
struct Progress {
    total: u64,
    started_at: Instant,
    last_shown: Mutex<Instant>,
    is_terminal: bool,
}

impl Progress {
    fn new(total: u64) -> Self {
        let started_at = Instant::now();
        let is_terminal = std::io::stderr().is_terminal();
        Self { total, started_at, last_shown: Mutex::new(started_at), is_terminal }
    }

    fn show(&self, tally: &Tally) {
        let mut last_shown = self.last_shown.lock().expect("the progress lock is not poisoned");
        let interval = if self.is_terminal { PROGRESS_INTERVAL } else { PROGRESS_INTERVAL_IN_LOGS };
        if last_shown.elapsed() < interval {
            return;
        }
        *last_shown = Instant::now();
        let elapsed = self.started_at.elapsed().as_secs_f64();
        let rate = f64::from(u32::try_from(tally.completed).unwrap_or(u32::MAX)) / elapsed;
        let line = format!(
            "{} of {} seeds, {} failures, {rate:.1} seeds/s, {:.0} simulated s/s",
            tally.completed,
            self.total,
            tally.violations.len(),
            tally.simulated / elapsed
        );
        if self.is_terminal {
            eprint!("\r\x1b[K{line}");
            // A failed progress update must not fail the campaign.
            let _ = std::io::stderr().flush();
        } else {
            eprintln!("{line}");
        }
    }

    fn end(&self) {
        if self.is_terminal {
            eprint!("\r\x1b[K");
        }
    }
}
