//! Elections in quick succession on slow brokers, so that a role changes during a sync, a truncation,
//! the loading of a coordinator, or the publication of an image.

use std::time::Duration;

use client::admin::{Election, ReassignmentOptions, ReassignmentTargets};
use metadata::Partition;
use protocol::TopicPartition;

use super::Operator;
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    nemesis::log_uniform,
    world::World,
};

const DELAY_MIN: Duration = Duration::from_millis(5);
const SYNC_DELAY_MAX: Duration = Duration::from_millis(200);
const PREEMPTION_MAX: Duration = Duration::from_millis(100);

/// Reorders the replicas of some partitions, and elects the first.
pub(super) async fn elect(operator: &Operator<'_>) {
    let mut partitions = operator.world.view.partitions();
    partitions.retain(|(_, it)| !it.is_reassigning() && task_rng().gen_bool(0.4));
    let reorder = |(at, mut partition): (TopicPartition, Partition)| {
        partition.replicas.shuffle(&mut task_rng());
        (at, Some(partition.replicas))
    };
    let targets: ReassignmentTargets = partitions.into_iter().map(reorder).collect();
    let request = async {
        operator
            .admin
            .alter_partition_reassignments(&targets, ReassignmentOptions::default())
            .await?;
        operator.admin.elect_leaders(Election::Preferred, None).await
    };
    operator.attempt(format!("elect the leaders of {} partitions", targets.len()), request).await;
}

/// Sets how slow a broker's syncs and threads are, until the next change.
pub(super) fn slow_down(world: &World) {
    let brokers: Vec<_> = world.brokers().collect();
    let Some(broker) = brokers.choose(&mut task_rng()) else { return };
    let [sync, preemption] = [SYNC_DELAY_MAX, PREEMPTION_MAX].map(|max| {
        if task_rng().gen_bool(0.6) { log_uniform(DELAY_MIN, max) } else { Duration::ZERO }
    });
    let id = broker.id();
    world.trace.note(format_args!("node {id}: syncs take {sync:?}, preemptions {preemption:?}"));
    broker.latency().slow_down_syncs(sync);
    broker.latency().preempt(preemption);
}
