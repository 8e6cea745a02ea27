//! Moves replicas of any topic, also the internal ones, between brokers and log directories.

use std::collections::BTreeMap;

use client::admin::{ReassignmentOptions, ReassignmentTargets};
use metadata::Partition;
use protocol::{BrokerId, TopicPartition};

use super::Operator;
use crate::{
    cluster_spec::{LOG_DIR, SECOND_LOG_DIR},
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    world::World,
};

/// The replication factor that the fault budget assumes. A partition that has it never gets fewer
/// replicas.
const REPLICATION_FACTOR: usize = 3;

/// Gives a few partitions new targets, or cancels their moves.
pub(super) async fn reassign(operator: &Operator<'_>) {
    let mut partitions = operator.world.view.partitions();
    partitions.shuffle(&mut task_rng());
    if task_rng().gen_bool(0.4) {
        partitions.sort_by_key(|(_, partition)| !partition.is_reassigning());
    }
    partitions.truncate(task_rng().gen_range(1..=3));
    let choose = |(at, partition): (TopicPartition, Partition)| {
        let cancels = partition.is_reassigning() && task_rng().gen_bool(0.5);
        (at, (!cancels).then(|| random_target(operator.world, &partition)))
    };
    let targets: ReassignmentTargets = partitions.into_iter().map(choose).collect();
    let options = ReassignmentOptions::default().atomic(task_rng().gen_bool(0.2));
    let request = operator.admin.alter_partition_reassignments(&targets, options);
    operator.attempt(format!("reassign {targets:?}"), request).await;
}

/// Any brokers in any order, whether or not they are up. Sometimes the replication factor changes.
fn random_target(world: &World, partition: &Partition) -> Vec<BrokerId> {
    let current = partition.target_replicas().count();
    let count = match task_rng().gen_range(0..4) {
        0 if current == REPLICATION_FACTOR => current + 1,
        0 | 1 if current > REPLICATION_FACTOR => REPLICATION_FACTOR,
        _ => current,
    };
    let mut brokers: Vec<_> = world.brokers().map(Machine::id).collect();
    brokers.shuffle(&mut task_rng());
    brokers.truncate(count);
    brokers
}

/// Moves a replica to one of the two log directories. Its current one cancels a move.
pub(super) async fn move_log_dir(operator: &Operator<'_>) {
    let partitions = operator.world.view.partitions();
    let Some((at, partition)) = partitions.choose(&mut task_rng()) else { return };
    let Some(&broker) = partition.replicas.choose(&mut task_rng()) else { return };
    let path = if task_rng().gen_bool(0.5) { LOG_DIR } else { SECOND_LOG_DIR };
    let targets = BTreeMap::from([(at.clone(), path.to_owned())]);
    let request = operator.admin.alter_replica_log_dirs(broker, &targets);
    operator.attempt(format!("move {at} on node {broker} to {path}"), request).await;
}
