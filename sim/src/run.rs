//! Runs one scenario with one seed on its own thread, and reports the result.

mod scenario;

use std::{
    any::Any,
    cell::{Cell, OnceCell},
    panic::{AssertUnwindSafe, catch_unwind},
    time::Duration,
};

use anyhow::{Result, anyhow};
use futures_util::future::{FutureExt, LocalBoxFuture};
use madsim::{Config, runtime::Runtime};
use protocol::Bug;
use tokio::select;

pub(crate) use self::scenario::Scenario;
use crate::{
    checker::HistoryReport,
    choices,
    cluster_spec::ClusterSpec,
    entity::{self, Entity},
    history::History,
    journal::{self, Change},
    logs, markers,
    observer::{Observer, Reached},
    property::Violation,
    schedule::{Schedule, Scheduler, UserCluster},
    trace::{Trace, now},
    world::World,
};

/// A run that exceeds this simulated time counts as hung.
const SIMULATED_TIME_MAX: Duration = Duration::from_secs(1_200);

/// One thread polls all nodes, and an unoptimised build has large frames.
const STACK_BYTES: usize = 64 << 20;

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    /// The scenario to run.
    pub(crate) scenario: &'static Scenario,
    /// The seed of all randomness.
    pub(crate) seed: u64,
    /// The planted bug to enable.
    pub(crate) bug: Option<Bug>,
    /// Whether only the client history is checked. The observer's violations and the scenario's own
    /// result are then ignored.
    pub(crate) is_blind: bool,
}

#[cfg(test)]
impl Plan {
    /// Creates a plan with all checks and no planted bug.
    #[must_use]
    pub(crate) fn new(scenario: &'static Scenario, seed: u64) -> Self {
        Self { scenario, seed, bug: None, is_blind: false }
    }
}

/// The result of a successful run.
#[derive(Debug)]
pub(crate) struct Outcome {
    /// The hash of the trace.
    pub(crate) trace: u64,
    /// The simulated duration.
    pub(crate) simulated: Duration,
    /// The checked client history.
    pub(crate) history_report: HistoryReport,
    /// The failure that a blind run ignored.
    pub(crate) ignored_error: Option<anyhow::Error>,
}

/// The result of a failed run.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The violation, or the error that stopped the run.
    pub(crate) error: anyhow::Error,
    /// The number of times that the planted bug's code ran.
    pub(crate) times_met: u64,
    /// The client history up to the failure.
    pub(crate) history_report: Option<HistoryReport>,
}

impl Failure {
    /// The name of the violated property, if the failure is a violation.
    #[must_use]
    pub(crate) fn property(&self) -> Option<&'static str> {
        self.error.downcast_ref::<Violation>().map(|violation| violation.property)
    }
}

/// Like [`record`], but returns only the result.
///
/// # Errors
/// A property is violated, the scenario failed, or a task panicked.
#[cfg(test)]
pub(crate) fn run(plan: Plan) -> Result<Outcome, Failure> {
    record(plan, None).result
}

/// A run's result, with all that is needed to replay and to explain it.
#[derive(Debug)]
pub(crate) struct Recording {
    /// The outcome, or the violation or error that ended the run.
    pub(crate) result: Result<Outcome, Failure>,
    /// The schedule that the run followed.
    pub(crate) schedule: Schedule,
    /// How often each coverage marker was reached.
    pub(crate) reached: Reached,
    /// The planted bugs whose switches were reached. No other bug can change this run.
    pub(crate) switches: Vec<Bug>,
    pub(crate) journal: Vec<journal::Entry>,
}

/// Runs a scenario with a seed. The client history is checked even if all other checks pass. With a
/// user's own cluster, the scenario must be the swarm.
#[must_use]
pub(crate) fn record(plan: Plan, cluster: Option<UserCluster>) -> Recording {
    let header = Schedule {
        scenario: plan.scenario.name.to_owned(),
        seed: plan.seed,
        task_order: plan.seed,
        bug: plan.bug.map(|bug| format!("{bug:?}")),
        blind: plan.is_blind,
        cluster,
        ..Schedule::default()
    };
    record_scenario(plan.scenario, plan.bug, Scheduler::drawing(header))
}

pub(crate) fn record_scenario(
    scenario: &'static Scenario,
    bug: Option<Bug>,
    scheduler: Scheduler,
) -> Recording {
    let (spec, body) = (&|| scenario.spec(), &|world| scenario.run(world).boxed_local());
    Setup { spec, body, bug, scheduler }.record()
}

/// A run of any function: a scenario's, or that of a user's test.
pub(crate) struct Setup<'a> {
    pub(crate) spec: &'a (dyn Fn() -> ClusterSpec + Sync),
    pub(crate) body: &'a (dyn Fn(World) -> LocalBoxFuture<'a, Result<()>> + Sync),
    pub(crate) bug: Option<Bug>,
    pub(crate) scheduler: Scheduler,
}

impl Setup<'_> {
    pub(crate) fn record(&self) -> Recording {
        // The simulator's state and the switches of planted bugs are thread-local, so a new thread
        // isolates the run from earlier ones.
        let listener = logs::listener();
        std::thread::scope(|scope| {
            let thread =
                std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, || {
                    let _listening = tracing::dispatcher::set_default(&listener);
                    self.record_on_this_thread()
                });
            thread.expect("a thread can be started").join().expect("the thread catches its panics")
        })
    }

    fn record_on_this_thread(&self) -> Recording {
        let header = self.scheduler.recorded();
        Bug::arm(self.bug);
        entity::begin_run(header.seed);
        markers::begin_run();
        choices::begin_run(&self.scheduler);
        let state = RunState::default();
        let result = catch_unwind(AssertUnwindSafe(|| self.simulate(&header, &state)));
        let result = result.unwrap_or_else(|panic| Err(state.cause_of(&*panic)));
        let times_met = Bug::times_met();
        let switches = Bug::reached();
        Bug::arm(None);
        let failure = |(error, history_report)| Failure { error, times_met, history_report };
        Recording {
            result: state.finish(header.blind, result).map_err(failure),
            schedule: self.scheduler.recorded(),
            reached: markers::end_run(),
            switches,
            journal: journal::take(),
        }
    }

    fn simulate(&self, header: &Schedule, state: &RunState) -> Result<()> {
        let directory = tempfile::Builder::new().prefix("ottla-sim-").tempdir()?;
        let mut runtime = Runtime::with_seed_and_config(header.task_order, Config::default());
        runtime.set_time_limit(SIMULATED_TIME_MAX);
        runtime.block_on(Entity::named("scenario").run(async {
            let mut world = World::new(directory.path(), (self.spec)(), state.trace.clone())?;
            (world.history, world.is_blind) = (state.history.clone(), header.blind);
            world.scheduler = self.scheduler.clone();
            let observer = state.observer.get_or_init(|| world.observer.clone());
            let result = select! {
                biased;
                violation = observer.violated(), if !header.blind => Err(violation.into()),
                result = (self.body)(world) => result,
            };
            for (point, times) in observer.reached() {
                tracing::info!(target: "sim", "reached {times} times: {point}");
            }
            journal::record(Change::Note(format!("{:.6} the run ends", now().as_secs_f64())));
            state.simulated.set(now());
            result
        }))
    }
}

/// The state of a run that survives a panic.
#[derive(Default)]
struct RunState {
    trace: Trace,
    history: History,
    simulated: Cell<Duration>,
    observer: OnceCell<Observer>,
}

impl RunState {
    /// The cause of a panic. The observer's violation takes precedence, since the node probably
    /// panicked on the same defect.
    fn cause_of(&self, panic: &(dyn Any + Send)) -> anyhow::Error {
        match self.observer.get().and_then(Observer::violation) {
            Some(violation) => violation.into(),
            None => anyhow!("panic: {}", message(panic)),
        }
    }

    fn finish(
        &self,
        is_blind: bool,
        result: Result<()>,
    ) -> Result<Outcome, (anyhow::Error, Option<HistoryReport>)> {
        let report = match HistoryReport::check(&self.history.take()) {
            Ok(report) => report,
            Err(error) => return Err((result.err().unwrap_or(error), None)),
        };
        let (error, ignored_error) = match result {
            Err(error) if !is_blind => (Some(error), None),
            result => (report.violation().map(anyhow::Error::from), result.err()),
        };
        match error {
            Some(error) => Err((error, Some(report))),
            None => {
                let (trace, simulated) = (self.trace.hash(), self.simulated.get());
                Ok(Outcome { trace, simulated, history_report: report, ignored_error })
            }
        }
    }
}

fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}

#[cfg(test)]
mod tests;
