//! Slips that leave one broker with the only copy of acknowledged records, and tempt it to delete that
//! copy. They break the guarantees of a topic, so only a run without the fault budget has them.

use std::time::Duration;

use client::admin::{Election, ReassignmentOptions, ReassignmentTargets};
use metadata::Partition;
use protocol::{BrokerId, TopicPartition};
use tokio::time::sleep;

use super::Operator;
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis::{TEARDOWN_DELAY, log_uniform, poll_until, restart::stop_or_kill},
    observer::COORDINATOR_TOPICS,
    workload::FEW_REPLICAS,
    world::World,
};

/// The range of the time that the operator leaves between two steps.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The time limit and the poll interval of the wait for a step to take effect.
const STEP_TIME_MAX: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How often and at which interval an unclean election is requested.
const ELECTIONS_MAX: usize = 20;
const ELECTION_INTERVAL: Duration = Duration::from_millis(500);

/// Moves the only replica of a partition, and unregisters its broker before the copy is complete.
pub(super) async fn unregister_moving_broker(operator: &Operator<'_>) {
    let world = operator.world;
    let Some((at, source, target)) = pick_partition(world, 1) else { return };
    let Some(_reservation) = source.try_reserve() else { return };

    let _isolation = world.isolate_from(target, [source]);
    reassign(operator, &at, Some(vec![target.id()])).await;
    if source.serves() && task_rng().gen_bool(0.7) {
        stop_or_kill(source).await;
    }

    let request = operator.admin.unregister_broker(source.id());
    operator.attempt(format!("unregister {}", source.id()), request).await;

    // The fault schedule restarts a stopped broker once it is no longer reserved.
    sleep(log_uniform(PAUSE_MIN, PAUSE_MAX)).await;
}

/// Elects a follower that lacks the last records, and removes the stopped leader that has them.
pub(super) async fn remove_lost_replica(operator: &Operator<'_>) {
    let world = operator.world;
    let Some((at, leader, spare)) = pick_partition(world, 2) else { return };
    let follower = world.view.isr_of(&at).into_iter().find(|id| *id != leader.id());
    let Some(follower) = follower.map(|id| world.machine(id)) else { return };
    let Some(_reservations) = leader.try_reserve().zip(follower.try_reserve()) else { return };

    follower.kill();
    sleep(log_uniform(PAUSE_MIN, PAUSE_MAX)).await;
    leader.kill();
    sleep(TEARDOWN_DELAY).await;
    if !follower.is_running() {
        follower.start();
    }

    for _ in 0..ELECTIONS_MAX {
        if world.view.leader_of(&at) == Some(follower.id()) {
            break;
        }
        elect_uncleanly(operator, std::slice::from_ref(&at)).await;
        sleep(ELECTION_INTERVAL).await;
    }

    reassign(operator, &at, Some(vec![follower.id(), spare.id()])).await;
    let is_removed = || {
        let mut partitions = world.view.partitions().into_iter();
        partitions.all(|(name, state)| name != at || !state.replicas.contains(&leader.id()))
    };
    poll_until(STEP_TIME_MAX, POLL_INTERVAL, is_removed).await;
}

/// Gives up the records that the offline partitions of a healed cluster wait for.
pub(super) async fn give_up_lost_replicas(operator: &Operator<'_>) {
    let offline = || {
        let partitions = operator.world.view.partitions().into_iter();
        partitions.filter(|(_, state)| state.leader.is_none()).map(|(at, _)| at).collect::<Vec<_>>()
    };

    for _ in 0..ELECTIONS_MAX {
        poll_until(STEP_TIME_MAX, POLL_INTERVAL, || offline().is_empty()).await;
        let partitions = offline();
        if partitions.is_empty() {
            return;
        }
        elect_uncleanly(operator, &partitions).await;
    }
}

/// A partition with this number of replicas, all in sync; its leader; and a broker without a replica.
fn pick_partition(world: &World, replicas: usize) -> Option<(TopicPartition, &Machine, &Machine)> {
    let is_suitable = |state: &Partition| {
        state.replicas.len() == replicas && state.isr.len() == replicas && !state.is_reassigning()
    };
    let mut partitions = world.view.partitions();
    partitions.retain(|(_, state)| is_suitable(state));
    let (at, state) = partitions.choose(&mut task_rng())?;

    let others: Vec<_> = world.brokers().filter(|it| !state.replicas.contains(&it.id())).collect();
    let other = others.choose(&mut task_rng()).copied()?;
    Some((at.clone(), world.machine(state.leader?), other))
}

/// The partitions whose workloads allow for any replication factor, and for any loss that a fault causes.
pub(super) fn exposed_partitions(world: &World) -> Vec<(TopicPartition, Partition)> {
    let mut partitions = world.view.partitions();
    partitions.retain(|(at, _)| {
        let topic = at.topic.as_str();
        COORDINATOR_TOPICS.contains(&topic) || FEW_REPLICAS.iter().any(|(name, _)| *name == topic)
    });
    partitions
}

/// Starts a move or, for `None`, cancels one.
pub(super) async fn reassign(
    operator: &Operator<'_>,
    at: &TopicPartition,
    replicas: Option<Vec<BrokerId>>,
) {
    let targets = ReassignmentTargets::from([(at.clone(), replicas)]);
    let options = ReassignmentOptions::default();
    let request = operator.admin.alter_partition_reassignments(&targets, options);
    operator.attempt(format!("reassign {targets:?}"), request).await;
}

pub(super) async fn elect_uncleanly(operator: &Operator<'_>, partitions: &[TopicPartition]) {
    for at in partitions {
        operator.world.observer.unclean_election_requested(&at.topic);
    }
    let request = operator.admin.elect_leaders(Election::Unclean, Some(partitions));
    operator.attempt(format!("elect {partitions:?} uncleanly"), request).await;
}
