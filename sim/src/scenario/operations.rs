//! The swarms again, while an operator moves replicas, decommissions brokers and changes the voters.

use anyhow::Result;
use protocol::BrokerId;

use super::{cluster, groups, share_swarms, transaction_swarms};
use crate::{
    cluster_spec::{ClusterSpec, NodeSpec},
    entity::{Rng, task_rng},
    nemesis::operations::Operations,
    world::World,
};

/// Adds one or two brokers and two spare controllers to a shape. In half of the seeds, the controller
/// balances the cluster by itself, and gives up on a broker after seconds.
pub(super) fn with_spare_nodes(mut spec: ClusterSpec) -> ClusterSpec {
    let mut rng = task_rng();
    let has_racks = spec.nodes.iter().any(|node| node.rack.is_some());
    let first = i32::try_from(spec.brokers()).expect("a cluster has few brokers") + 1;
    for id in (first..first + rng.gen_range(1..=2)).map(BrokerId) {
        spec.nodes.push(NodeSpec { id, is_broker: true, is_controller: false, rack: None });
    }
    spec.nodes.sort_by_key(|node| node.id);
    let spec = if has_racks { spec.in_racks() } else { spec };
    let spec = if rng.gen_bool(0.5) { spec.with_two_log_dirs() } else { spec };
    spec.with_spare_controllers(2)
        .with(format!("ottla.balancer.enable={}", rng.gen_bool(0.5)))
        .with(format!("ottla.balancer.settle.ms={}", rng.gen_range(500..8_000)))
        .with(format!("ottla.balancer.broker.gone.ms={}", rng.gen_range(1_000..15_000)))
}

/// No acknowledged record is lost, every move ends, and no broker keeps a log that moved away.
pub(super) async fn cluster_swarm_with_operations(world: World) -> Result<()> {
    cluster::swarm_with(world, &Operations::random()).await
}

/// Committed offsets survive the moves of `__consumer_offsets`.
pub(super) async fn group_swarm_with_operations(world: World) -> Result<()> {
    groups::swarm_with(world, &Operations::random()).await
}

/// Transactions stay atomic while their partitions and those of `__transaction_state` move.
pub(super) async fn transaction_swarm_with_operations(world: World) -> Result<()> {
    transaction_swarms::atomic_writes_with(world, &Operations::random()).await
}

/// A queue loses no record while its partitions and those of `__share_group_state` move.
pub(super) async fn share_swarm_with_operations(world: World) -> Result<()> {
    share_swarms::swarm_with(world, &Operations::random()).await
}
