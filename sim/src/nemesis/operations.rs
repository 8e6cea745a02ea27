//! An operator who changes the cluster while faults are injected: reassignments, throttles, moves
//! between log directories, decommissions, voter changes, elections, and changes of addresses.
//!
//! Any request may be refused or lost, so no check depends on its result. The observer and the
//! convergence checks judge the state that the requests leave.

mod addresses;
mod decommission;
mod elections;
mod replicas;
mod voters;

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Result, ensure};
use client::{Admin, ConfigResource, admin::ConfigChange};
use futures_util::future::try_join_all;
use metadata::CORDONED_LOG_DIRS;
use tokio::{
    select,
    time::{sleep, sleep_until, timeout},
};

use super::{event_times, log_uniform, schedule::FaultSchedule};
use crate::{
    entity::{Rng, task_rng},
    schedule::{CurrentPeriod, Event},
    workload::Flush,
    world::World,
};

/// How long the operator waits for one request, with its retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The broker keys that [`Operation::Throttle`] sets.
const THROTTLES: [&str; 2] = [
    "ottla.reassignment.throttle.bytes.per.second",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];

/// A kind of change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    /// Starts, redirects or cancels reassignments.
    Reassign,
    /// Changes a throttle, so that moves overlap with faults.
    Throttle,
    /// Moves a replica to its broker's other log directory.
    MoveLogDir,
    /// Empties a broker, alive or dead.
    Decommission,
    /// Adds or removes a voter.
    ChangeVoters,
    /// Leads the addresses of some nodes to other machines for a while.
    Misdirect,
    /// Moves leaders among their replicas.
    Elect,
    /// Changes the speed of a broker's disk and threads.
    SlowDown,
}

impl Operation {
    /// The changes that are made through the admin API.
    const REQUESTS: [Self; 5] =
        [Self::Reassign, Self::Throttle, Self::MoveLogDir, Self::Decommission, Self::ChangeVoters];

    fn all() -> impl Iterator<Item = Self> {
        Self::REQUESTS.into_iter().chain([Self::Misdirect, Self::Elect, Self::SlowDown])
    }

    fn name(self) -> String {
        format!("{self:?}")
    }

    /// Draws the times at which the operation is due.
    fn draw(self, duration: Duration) -> impl Iterator<Item = Event> {
        let pause_max = match self {
            Self::Reassign | Self::MoveLogDir => Duration::from_secs(8),
            Self::Throttle | Self::ChangeVoters | Self::Misdirect => Duration::from_secs(15),
            Self::Decommission => Duration::from_secs(40),
            Self::Elect => Duration::from_secs(2),
            Self::SlowDown => Duration::from_secs(5),
        };
        let times = event_times(duration, || log_uniform(pause_max / 30, pause_max));
        times.into_iter().map(move |at| Event::new(at, self.name()))
    }

    /// Runs the period's operations of this kind, one at a time.
    async fn run_all(self, operator: &Operator<'_>, period: &CurrentPeriod) -> Result<()> {
        for ((), due) in period.events(|action| (action == self.name()).then_some(())) {
            sleep_until(due.at).await;
            due.mark_started(None);
            due.entity().run(self.run(operator)).await?;
        }
        Ok(())
    }

    async fn run(self, operator: &Operator<'_>) -> Result<()> {
        match self {
            Self::Reassign => replicas::reassign(operator).await,
            Self::Throttle => operator.throttle().await,
            Self::MoveLogDir => replicas::move_log_dir(operator).await,
            Self::Decommission => decommission::run(operator).await?,
            Self::ChangeVoters => voters::change(operator.world).await?,
            Self::Misdirect => addresses::misdirect(operator.world).await,
            Self::Elect => elections::elect(operator).await,
            Self::SlowDown => elections::slow_down(operator.world),
        }
        Ok(())
    }
}

/// Whether an operation has this name in a schedule.
pub(crate) fn is_operation(name: &str) -> bool {
    Operation::all().any(|operation| operation.name() == name)
}

/// The kinds of changes that a swarm makes.
#[derive(Clone, Debug)]
pub(crate) struct Operations(Vec<Operation>);

impl Operations {
    /// No changes.
    pub(crate) const NONE: Self = Self(Vec::new());

    /// Only changes of addresses.
    pub(crate) fn addresses() -> Self {
        Self(vec![Operation::Misdirect])
    }

    /// Only elections, on slow brokers.
    pub(crate) fn elections() -> Self {
        Self(vec![Operation::Elect, Operation::SlowDown])
    }

    /// A subset of the admin requests, chosen by the seed.
    pub(crate) fn random() -> Self {
        Self(Operation::REQUESTS.into_iter().filter(|_| task_rng().gen_bool(0.7)).collect())
    }

    /// Injects faults and makes changes for `duration`, and heals the faults. Then it removes the
    /// throttles and cordons, and leaves the moves in progress to finish.
    pub(crate) async fn run_with_faults(
        &self,
        world: &World,
        faults: &FaultSchedule,
        duration: Duration,
    ) -> Result<()> {
        if self.0.is_empty() {
            faults.run(world, duration).await?;
            return super::heal(world).await;
        }
        tracing::debug!(target: "sim", "{self:?}");
        let admin = Admin::new(world.client().await?);
        let operator = Operator { world, admin, flush: faults.flush };
        let period = world.scheduler.begin_period(duration, || {
            let operations = self.0.iter().flat_map(|operation| operation.draw(duration));
            faults.draw(world, duration).into_iter().chain(operations).collect()
        });
        let changes = try_join_all(Operation::all().map(|kind| kind.run_all(&operator, &period)));
        select! {
            biased;
            result = faults.inject(world, &period) => result?,
            Err(error) = changes => return Err(error),
        }
        super::heal(world).await?;
        operator.remove_limits().await
    }
}

struct Operator<'a> {
    world: &'a World,
    admin: Admin,
    /// The flush policy, for the fault budget.
    flush: Flush,
}

impl Operator<'_> {
    /// Sends a request, and writes its outcome to the trace. `None` if it failed or timed out.
    async fn attempt<R: std::fmt::Debug>(
        &self,
        action: String,
        request: impl Future<Output = Result<R, client::Error>>,
    ) -> Option<R> {
        self.world.trace.note(format_args!("operator: {action}"));
        let outcome = timeout(REQUEST_TIMEOUT, request).await;
        tracing::debug!(target: "sim", "operator: {action}: {outcome:?}");
        outcome.ok()?.ok()
    }

    /// Sets or, for `None`, deletes a broker key. Returns whether that is known to have worked.
    async fn configure(&self, resource: ConfigResource, key: &str, value: Option<&str>) -> bool {
        let action = format!("{key} of {resource:?} to {value:?}");
        let change =
            value.map_or_else(|| ConfigChange::delete(key), |value| ConfigChange::set(key, value));
        let changes = BTreeMap::from([(resource, vec![change])]);
        let results = self.attempt(action, self.admin.incremental_alter_configs(&changes, false));
        results.await.is_some_and(|results| results.values().all(Result::is_ok))
    }

    async fn throttle(&self) {
        let key = THROTTLES[task_rng().gen_range(0..THROTTLES.len())];
        let bytes_per_second = 1_u32 << task_rng().gen_range(11..20);
        self.configure(ConfigResource::EveryBroker, key, Some(&bytes_per_second.to_string())).await;
    }

    async fn remove_limits(&self) -> Result<()> {
        let throttles = THROTTLES.map(|key| (ConfigResource::EveryBroker, key));
        let brokers = self.world.brokers().map(|broker| ConfigResource::Broker(broker.id()));
        for (resource, key) in brokers.map(|broker| (broker, CORDONED_LOG_DIRS)).chain(throttles) {
            let mut attempts_left = 10;
            while !self.configure(resource.clone(), key, None).await {
                attempts_left -= 1;
                ensure!(attempts_left > 0, "a healed cluster refuses to delete {key}");
                sleep(Duration::from_secs(1)).await;
            }
        }
        Ok(())
    }
}
