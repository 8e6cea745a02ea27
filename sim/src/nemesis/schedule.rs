//! A random schedule of overlapping faults. The set of enabled faults changes from phase to phase.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use madsim::rand::{Rng, thread_rng};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep_until},
};

use super::{FaultKind, budget, log_uniform};
use crate::{workload::Flush, world::World};

/// The mean duration of a phase.
const PHASE_MEAN: Duration = Duration::from_secs(20);

/// The kinds, the rate and the concurrency of the faults to inject.
#[derive(Clone, Debug)]
pub struct FaultSchedule {
    /// The enabled kinds of faults.
    pub repertoire: Vec<FaultKind>,
    /// The mean time between two faults.
    pub gap_mean: Duration,
    /// The most faults in progress at once.
    pub at_once_max: usize,
    /// The flush policy, which determines the fault budget.
    pub flush: Flush,
}

impl FaultSchedule {
    /// Chooses a schedule by the seed: a random subset of `candidates`, a single kind, or no
    /// faults.
    #[must_use]
    pub fn random(candidates: &[FaultKind], flush: Flush) -> Self {
        let mut rng = thread_rng();
        let repertoire = match rng.gen_range(0..100) {
            0..8 => Vec::new(),
            8..16 => vec![candidates[rng.gen_range(0..candidates.len())]],
            _ => candidates.iter().copied().filter(|_| rng.gen_bool(0.5)).collect(),
        };
        Self {
            repertoire,
            gap_mean: log_uniform(Duration::from_millis(300), Duration::from_secs(6)),
            at_once_max: rng.gen_range(1..5),
            flush,
        }
    }

    /// Injects faults for `duration`, then aborts those still in progress.
    ///
    /// # Errors
    /// A fault's injection failed, or a node exited unexpectedly.
    pub async fn run(&self, world: &World, duration: Duration) -> Result<()> {
        tracing::debug!(target: "sim", "{self:?}");
        let end = Instant::now() + duration;
        let mut in_progress: Vec<JoinHandle<Result<()>>> = Vec::new();
        let mut phase = Phase::start(self);
        let mut next = Instant::now();
        let mut deferred = None;
        loop {
            next += exponential(self.gap_mean);
            if next >= end {
                break;
            }
            sleep_until(next).await;
            if Instant::now() >= phase.end {
                phase = Phase::start(self);
                deferred = None;
                world.trace.note(format_args!("nemesis: from now on {:?}", phase.faults));
            }
            supervise(world)?;
            in_progress = unfinished(in_progress).await?;
            let retried = deferred.filter(|_| thread_rng().gen_bool(0.5));
            if in_progress.len() < self.at_once_max
                && let Some(fault) = retried.or_else(|| phase.pick_fault())
            {
                let started = self.start(world, fault);
                // The budget often refuses faults that lose data, so a refused fault is retried
                // later.
                deferred = if started.is_some() {
                    deferred.filter(|deferred| *deferred != fault)
                } else {
                    Some(fault)
                };
                in_progress.extend(started);
            }
        }
        sleep_until(end).await;
        for task in unfinished(in_progress).await? {
            task.abort();
        }
        Ok(())
    }

    /// Starts a fault, unless the chosen machine is reserved or the budget refuses it.
    fn start(&self, world: &World, fault: FaultKind) -> Option<JoinHandle<Result<()>>> {
        let target = fault.pick_target(world).clone();
        let needs_one = fault.needs_the_process() && fault != FaultKind::WidePowerLoss;
        let hold = if needs_one { Some(target.try_reserve()?) } else { None };
        if !budget::allows(world, fault, &target, hold.as_ref(), self.flush) {
            return None;
        }
        let world = world.clone();
        Some(tokio::spawn(async move {
            let _hold = hold;
            fault.inject(&world, &target).await.with_context(|| format!("{fault:?}"))
        }))
    }
}

/// A period with a fixed set of enabled faults.
#[derive(Debug)]
struct Phase {
    faults: Vec<FaultKind>,
    end: Instant,
}

impl Phase {
    fn start(schedule: &FaultSchedule) -> Self {
        let mut rng = thread_rng();
        let is_quiet = rng.gen_bool(0.25);
        let some = schedule.repertoire.iter().copied().filter(|_| !is_quiet && rng.gen_bool(0.7));
        Self { faults: some.collect(), end: Instant::now() + exponential(PHASE_MEAN) }
    }

    fn pick_fault(&self) -> Option<FaultKind> {
        let count = self.faults.len();
        (count > 0).then(|| self.faults[thread_rng().gen_range(0..count)])
    }
}

/// Restarts exited processes, like a supervisor. A disk fault keeps its machine reserved until it
/// ends, so an unreserved process may exit only because it found no controller at startup.
fn supervise(world: &World) -> Result<()> {
    for machine in world.machines() {
        if !machine.is_running()
            && let Some(_hold) = machine.try_reserve()
        {
            if let Some(error) = machine.fatal_error() {
                bail!("node {} exited unexpectedly: {error}", machine.id());
            }
            machine.start();
        }
    }
    Ok(())
}

async fn unfinished(tasks: Vec<JoinHandle<Result<()>>>) -> Result<Vec<JoinHandle<Result<()>>>> {
    let mut left = Vec::new();
    for task in tasks {
        if task.is_finished() {
            task.await.context("a fault task was cancelled")??;
        } else {
            left.push(task);
        }
    }
    Ok(left)
}

fn exponential(mean: Duration) -> Duration {
    let uniform: f64 = thread_rng().gen_range(f64::EPSILON..1.0);
    mean.mul_f64(-uniform.ln())
}
