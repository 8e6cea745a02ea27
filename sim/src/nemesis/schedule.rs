//! Draws overlapping faults and injects them. The set of enabled faults changes from phase to phase.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result, bail};
use protocol::sometimes;
use tokio::{
    sync::Semaphore,
    task::JoinHandle,
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{Fault, Impact, budget, event_times, holds, is_dense, log_uniform, object_store};
use crate::{
    entity::{Entity, Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    markers,
    schedule::{CurrentPeriod, DueEvent, Event},
    workload::Flush,
    world::World,
};

/// In half of the periods, this share of the faults that can wait for a marker does so.
const WAITING_SHARE: f64 = 0.6;

/// How long a fault waits for its marker, before it is injected anyway.
const MARKER_WAIT_MAX: Duration = Duration::from_secs(8);

/// How often and at which interval a refused fault is tried.
const ATTEMPTS_MAX: usize = 20;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How often exited processes are restarted.
const SUPERVISION_INTERVAL: Duration = Duration::from_secs(1);

/// The mean duration of a phase.
const PHASE_MEAN: Duration = Duration::from_secs(20);

/// The same in a dense seed. Its quiet phases let the ISRs fill, which the budget requires for a loss.
const DENSE_PHASE_MEAN: Duration = Duration::from_secs(2);

/// The range of a dense seed's mean time between two faults.
const DENSE_GAP_MEAN_MIN: Duration = Duration::from_millis(60);
const DENSE_GAP_MEAN_MAX: Duration = Duration::from_millis(300);

/// The kinds, the rate and the concurrency of the faults to inject.
#[derive(Clone, Debug)]
pub(crate) struct FaultPlan {
    /// A fault that is listed twice occurs twice as often.
    pub(crate) faults: Vec<Fault>,
    pub(crate) gap_mean: Duration,
    pub(crate) at_once_max: usize,
    /// The flush policy, which determines the fault budget.
    pub(crate) flush: Flush,
}

impl FaultPlan {
    /// These faults, at a rate that suits a period of this length.
    pub(crate) fn new(faults: Vec<Fault>, period: Duration, flush: Flush) -> Self {
        if is_dense() {
            let gap_mean = log_uniform(DENSE_GAP_MEAN_MIN, DENSE_GAP_MEAN_MAX);
            return Self { faults, gap_mean, at_once_max: task_rng().gen_range(2..6), flush };
        }

        let gap_mean =
            log_uniform(Duration::from_millis(300), (period / 10).max(Duration::from_secs(1)));
        Self { faults, gap_mean, at_once_max: task_rng().gen_range(1..5), flush }
    }

    /// Injects faults for `duration`, then aborts those still in progress.
    ///
    /// # Errors
    /// A fault's injection failed, or a node exited unexpectedly.
    pub(crate) async fn run(&self, world: &World, duration: Duration) -> Result<()> {
        let period = world.scheduler.begin_period(duration, || self.draw(world, duration));
        self.inject(world, &period).await
    }

    /// Draws the faults of a period.
    pub(crate) fn draw(&self, world: &World, duration: Duration) -> Vec<Event> {
        let mut rng = task_rng();
        let waiting_share = if rng.gen_bool(0.5) { WAITING_SHARE } else { 0.0 };
        let mut phase = Phase::start(self, Duration::ZERO);
        let event = |at| {
            if at >= phase.end {
                phase = Phase::start(self, at);
            }
            let fault = *phase.faults.choose(&mut rng)?;
            let waits = fault.is_immediate() && rng.gen_bool(waiting_share);
            let when = waits.then(|| markers::ANY_RARE.to_owned());
            Some(Event { when, ..Event::new(at, fault.name()) })
        };
        let times = event_times(duration, || exponential(self.gap_mean));
        let mut events: Vec<_> = times.into_iter().filter_map(event).collect();
        events.extend(object_store::draw(world, duration));
        events.extend(holds::draw(world, duration));
        events
    }

    /// Injects the faults of a period, and at its end aborts those still in progress.
    pub(crate) async fn inject(&self, world: &World, period: &CurrentPeriod) -> Result<()> {
        tracing::debug!(target: "sim", "{self:?}");
        let injector = Arc::new(Injector {
            world: world.clone(),
            flush: self.flush,
            in_progress: Semaphore::new(self.at_once_max),
            deferred: Semaphore::new(1),
        });
        let mut faults = period.events(Fault::named).into_iter().peekable();
        let mut tasks = object_store::spawn(world, period);
        tasks.extend(holds::spawn(world, period));

        let mut supervise_at = Instant::now() + SUPERVISION_INTERVAL;
        loop {
            let next = faults.peek().map_or(supervise_at, |(_, due)| due.at.min(supervise_at));
            sleep_until(next.min(period.end())).await;
            tasks = unfinished(tasks).await?;
            let now = Instant::now();
            if now >= period.end() {
                tasks.iter().for_each(JoinHandle::abort);
                return Ok(());
            }
            if now >= supervise_at {
                supervise(world)?;
                supervise_at += SUPERVISION_INTERVAL;
            }
            while let Some((fault, due)) = faults.next_if(|(_, due)| due.at <= now) {
                let (entity, injector) = (due.entity(), Arc::clone(&injector));
                tasks.push(tokio::spawn(
                    entity.run(async move { injector.inject(fault, &due).await }),
                ));
            }
        }
    }
}

/// The state that the faults of one period share.
struct Injector {
    world: World,
    flush: Flush,
    in_progress: Semaphore,
    /// Held by the one fault that is being retried.
    deferred: Semaphore,
}

impl Injector {
    /// Injects a fault, unless too many are in progress, its machine stays reserved, or the budget
    /// keeps refusing it.
    async fn inject(&self, fault: Fault, due: &DueEvent) -> Result<()> {
        let (world, target) = (&self.world, self.target(fault, &due.event).await?);
        let mut deferred = None;
        for _ in 0..ATTEMPTS_MAX {
            supervise(world)?;
            let Ok(in_progress) = self.in_progress.try_acquire() else { break };
            let needs_one = fault.impact() >= Impact::Process && fault != Fault::WidePowerLoss;
            let hold = needs_one.then(|| target.try_reserve()).flatten();
            if hold.is_some() == needs_one
                && budget::allows(world, fault, target, hold.as_ref(), self.flush)
            {
                drop(deferred);
                due.mark_started(Some(target.id()));
                return fault.inject(world, target).await.with_context(|| fault.name());
            }
            drop((in_progress, hold));
            // The budget often refuses faults that lose data, so a refused fault is retried.
            deferred = deferred.or_else(|| self.deferred.try_acquire().ok());
            if deferred.is_none() {
                break;
            }
            sleep(RETRY_INTERVAL).await;
        }
        Ok(())
    }

    /// The machine that reaches the event's marker, or else the event's node.
    async fn target(&self, fault: Fault, event: &Event) -> Result<&Machine> {
        let mut machines = self.world.machines().iter();
        // Always drawn, so that the event's later draws are the same when its node is stored.
        let picked = Entity::child().enter(|| fault.pick_target(&self.world));
        if let Some(marker) = &event.when
            && let Ok(Some((node, marker))) = timeout(MARKER_WAIT_MAX, markers::next(marker)).await
            && let Some(machine) = machines.clone().find(|machine| machine.is_node(node))
        {
            sometimes!("a fault hits the node that reaches its marker");
            self.world
                .trace
                .note(format_args!("{fault:?} is due on node {}: {marker}", machine.id()));
            return Ok(machine);
        }
        let Some(id) = event.node else { return Ok(picked) };
        let stored = machines.find(|machine| machine.id().0 == id);
        stored.with_context(|| format!("the schedule names node {id}, which the cluster lacks"))
    }
}

/// A time with a fixed set of enabled faults.
#[derive(Debug)]
struct Phase {
    faults: Vec<Fault>,
    end: Duration,
}

impl Phase {
    fn start(schedule: &FaultPlan, at: Duration) -> Self {
        let mut rng = task_rng();
        let is_quiet = rng.gen_bool(0.25);
        let some = schedule.faults.iter().copied().filter(|_| !is_quiet && rng.gen_bool(0.7));
        let mean = if is_dense() { DENSE_PHASE_MEAN } else { PHASE_MEAN };
        Self { faults: some.collect(), end: at + exponential(mean) }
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

pub(crate) fn exponential(mean: Duration) -> Duration {
    let uniform: f64 = task_rng().gen_range(f64::EPSILON..1.0);
    mean.mul_f64(-uniform.ln())
}
