//! An operator who changes the cluster while faults are injected: reassignments, throttles, moves
//! between log directories, decommissions, voter changes, elections, and changes of addresses and settings.
//!
//! Any request may be refused or lost, so no check depends on its result. The observer and the
//! convergence checks judge the state that the requests leave.

mod addresses;
mod advice;
mod decommission;
mod elections;
mod replicas;
mod rollback;
mod slip_series;
mod slips;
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

use super::{event_times, log_uniform, schedule::FaultPlan};
use crate::{
    cluster_spec::settings,
    entity::{Rng, seq::SliceRandom, task_rng},
    schedule::{CurrentPeriod, Event},
    workload::{Flush, topics},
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
pub(crate) enum Operation {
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
    /// Sets or deletes a dynamic key of a broker, of all brokers or of a topic.
    Reconfigure,
    /// Unregisters the broker with the only replica of a partition during its move.
    UnregisterMovingBroker,
    /// Removes the replica that has the records which an unclean election has lost.
    RemoveLostReplica,
    /// Makes several random slips on one partition, each before the last has taken effect.
    SlipSeries,
    /// Takes the riskiest step that `ottla topic explain` advises for a partition.
    FollowAdvice,
    /// Puts a broker's log directories back from a snapshot.
    RollBackBroker,
}

impl Operation {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let requests = [
            Self::Reassign,
            Self::Throttle,
            Self::MoveLogDir,
            Self::Decommission,
            Self::ChangeVoters,
        ];
        requests.into_iter().chain([
            Self::Misdirect,
            Self::Elect,
            Self::SlowDown,
            Self::Reconfigure,
            Self::UnregisterMovingBroker,
            Self::RemoveLostReplica,
            Self::SlipSeries,
            Self::FollowAdvice,
            Self::RollBackBroker,
        ])
    }

    pub(crate) fn name(self) -> String {
        format!("{self:?}")
    }

    /// Draws the times at which the operation is due.
    fn draw(self, duration: Duration) -> impl Iterator<Item = Event> {
        let pause_max = match self {
            Self::Reassign | Self::MoveLogDir => Duration::from_secs(8),
            Self::Throttle | Self::ChangeVoters | Self::Misdirect => Duration::from_secs(15),
            Self::Decommission | Self::UnregisterMovingBroker | Self::RemoveLostReplica => {
                Duration::from_secs(40)
            }
            Self::Elect | Self::Reconfigure => Duration::from_secs(2),
            Self::SlowDown | Self::FollowAdvice => Duration::from_secs(5),
            Self::SlipSeries | Self::RollBackBroker => Duration::from_secs(20),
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
            Self::Reconfigure => operator.reconfigure().await,
            Self::Elect => elections::elect(operator).await,
            Self::SlowDown => elections::slow_down(operator.world),
            Self::UnregisterMovingBroker => slips::unregister_moving_broker(operator).await,
            Self::RemoveLostReplica => slips::remove_lost_replica(operator).await,
            Self::SlipSeries => slip_series::run(operator).await?,
            Self::FollowAdvice => advice::follow(operator).await,
            Self::RollBackBroker => rollback::run(operator.world).await?,
        }
        Ok(())
    }
}

/// Holds unclean elections in the partitions of a healed cluster that stay offline.
pub(crate) async fn give_up_lost_replicas(world: &World, flush: Flush) -> Result<()> {
    let operator = Operator { world, admin: Admin::new(world.client().await?), flush };
    slips::give_up_lost_replicas(&operator).await;
    Ok(())
}

/// Whether an operation has this name in a schedule.
pub(crate) fn is_operation(name: &str) -> bool {
    Operation::all().any(|operation| operation.name() == name)
}

/// The kinds of changes that a swarm makes.
#[derive(Clone, Debug)]
pub(crate) struct Operations(pub(crate) Vec<Operation>);

impl Operations {
    /// Injects faults and makes changes for `duration`, and heals the faults. Then it removes the
    /// throttles and single brokers' settings, and leaves the moves in progress to finish.
    pub(crate) async fn run_with_faults(
        &self,
        world: &World,
        faults: &FaultPlan,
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

    async fn reconfigure(&self) {
        let (key, value) = settings::draw_dynamic();
        let mut partitions = self.world.view.partitions();
        // The topic admin checks the settings of its topics, and the checks of acks=1 rely on `flush.messages`.
        partitions.retain(|(at, _)| !at.topic.as_str().starts_with(topics::PREFIX));
        let topic_key = settings::topic_key_of(key)
            .filter(|it| *it != "flush.messages" || self.flush == Flush::Sometime);
        let (resource, key) =
            match (task_rng().gen_range(0..4), topic_key, partitions.choose(&mut task_rng())) {
                (0 | 1, Some(key), Some((at, _))) => (ConfigResource::Topic(at.topic.clone()), key),
                (2, ..) => (ConfigResource::Broker(self.world.any_broker().id()), key),
                _ => (ConfigResource::EveryBroker, key),
            };
        self.configure(resource, key, task_rng().gen_bool(0.8).then_some(&value)).await;
    }

    async fn remove_limits(&self) -> Result<()> {
        let throttles = THROTTLES.map(|key| (ConfigResource::EveryBroker, key));
        let image = self.world.view.image();
        let own = self.world.brokers().flat_map(|broker| {
            let keys = image.configs().of(&metadata::ConfigResource::broker(broker.id())).iter();
            let keys = keys.map(|(key, _)| &key[..]).chain([CORDONED_LOG_DIRS]);
            keys.map(|key| (ConfigResource::Broker(broker.id()), key))
        });
        for (resource, key) in own.chain(throttles) {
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
