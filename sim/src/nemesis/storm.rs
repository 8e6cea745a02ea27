//! A random schedule of overlapping faults. The set of enabled faults changes from phase to phase.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use madsim::rand::{Rng, thread_rng};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep_until},
};

use super::{Chaos, between, budget};
use crate::{workload::Flush, world::World};

/// The mean duration of a phase.
const PHASE_MEAN: Duration = Duration::from_secs(20);

/// The kinds, the rate and the concurrency of the faults to inject.
#[derive(Clone, Debug)]
pub struct Storm {
    /// The enabled kinds of faults.
    pub repertoire: Vec<Chaos>,
    /// The mean time between two faults.
    pub gap_mean: Duration,
    /// The most faults in progress at once.
    pub at_once_max: usize,
    /// The flush policy, which determines the fault budget.
    pub flush: Flush,
}

impl Storm {
    /// Chooses a schedule by the seed: a random subset of `candidates`, a single kind, or no
    /// faults.
    #[must_use]
    pub fn of_the_seed(may_happen: &[Chaos], flush: Flush) -> Self {
        let mut rng = thread_rng();
        let repertoire = match rng.gen_range(0..100) {
            0..8 => Vec::new(),
            8..16 => vec![may_happen[rng.gen_range(0..may_happen.len())]],
            _ => may_happen.iter().copied().filter(|_| rng.gen_bool(0.5)).collect(),
        };
        Self {
            repertoire,
            gap_mean: between(Duration::from_millis(300), Duration::from_secs(6)),
            at_once_max: rng.gen_range(1..5),
            flush,
        }
    }

    /// Injects faults for `duration`, then aborts those still in progress.
    ///
    /// # Errors
    /// A fault's injection failed, or a node exited unexpectedly.
    pub async fn rage(&self, world: &World, lasts: Duration) -> Result<()> {
        tracing::debug!(target: "sim", "{self:?}");
        let end = Instant::now() + lasts;
        let mut under_way: Vec<JoinHandle<Result<()>>> = Vec::new();
        let mut phase = Phase::begin(self);
        let mut next = Instant::now();
        let mut wish = None;
        loop {
            next += exponential(self.gap_mean);
            if next >= end {
                break;
            }
            sleep_until(next).await;
            if Instant::now() >= phase.end {
                phase = Phase::begin(self);
                wish = None;
                world.trace.note(format_args!("nemesis: from now on {:?}", phase.repertoire));
            }
            supervise(world)?;
            under_way = still_under_way(under_way).await?;
            let wished = wish.filter(|_| thread_rng().gen_bool(0.5));
            if under_way.len() < self.at_once_max
                && let Some(chaos) = wished.or_else(|| phase.any())
            {
                let begun = self.begin(world, chaos);
                // The budget often refuses faults that lose data, so a refused fault is retried
                // later.
                wish =
                    if begun.is_some() { wish.filter(|wish| *wish != chaos) } else { Some(chaos) };
                under_way.extend(begun);
            }
        }
        sleep_until(end).await;
        for task in still_under_way(under_way).await? {
            task.abort();
        }
        Ok(())
    }

    /// Starts a fault, unless the chosen machine is reserved or the budget refuses it.
    fn begin(&self, world: &World, chaos: Chaos) -> Option<JoinHandle<Result<()>>> {
        let on = chaos.victim(world).clone();
        let needs_one = chaos.needs_the_process() && chaos != Chaos::WidePowerLoss;
        let hold = if needs_one { Some(on.take_hold()?) } else { None };
        if !budget::allows(world, chaos, &on, hold.as_ref(), self.flush) {
            return None;
        }
        let world = world.clone();
        Some(tokio::spawn(async move {
            let _hold = hold;
            chaos.strike(&world, &on).await.with_context(|| format!("{chaos:?}"))
        }))
    }
}

/// A period with a fixed set of enabled faults.
#[derive(Debug)]
struct Phase {
    repertoire: Vec<Chaos>,
    end: Instant,
}

impl Phase {
    fn begin(storm: &Storm) -> Self {
        let mut rng = thread_rng();
        let is_quiet = rng.gen_bool(0.25);
        let some = storm.repertoire.iter().copied().filter(|_| !is_quiet && rng.gen_bool(0.7));
        Self { repertoire: some.collect(), end: Instant::now() + exponential(PHASE_MEAN) }
    }

    fn any(&self) -> Option<Chaos> {
        let count = self.repertoire.len();
        (count > 0).then(|| self.repertoire[thread_rng().gen_range(0..count)])
    }
}

/// Restarts exited processes, like a supervisor. A disk fault keeps its machine reserved until it
/// ends, so an unreserved process may exit only because it found no controller at startup.
fn supervise(world: &World) -> Result<()> {
    for machine in world.machines() {
        if !machine.is_running()
            && let Some(_hold) = machine.take_hold()
        {
            if let Some(words) = machine.gave_up() {
                bail!("node {} exited unexpectedly: {words}", machine.id());
            }
            machine.start();
        }
    }
    Ok(())
}

async fn still_under_way(
    tasks: Vec<JoinHandle<Result<()>>>,
) -> Result<Vec<JoinHandle<Result<()>>>> {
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
