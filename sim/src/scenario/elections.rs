//! The swarms again, with elections in quick succession on slow brokers.

use anyhow::Result;

use super::{cluster, groups, share_swarms, tiered_swarms::probed, transaction_swarms};
use crate::{nemesis::operations::Operations, world::World};

/// A replica acknowledges and leads only after the sync or the truncation in progress.
pub(super) async fn cluster_swarm_with_elections(world: World) -> Result<()> {
    cluster::swarm_with(world, &Operations::elections()).await
}

/// A coordinator that is elected before its broker publishes that image loses no offset.
pub(super) async fn group_swarm_with_elections(world: World) -> Result<()> {
    groups::swarm_with(world, &Operations::elections()).await
}

/// Markers find their partitions' leaders.
pub(super) async fn transaction_swarm_with_elections(world: World) -> Result<()> {
    transaction_swarms::atomic_writes_with(world, &Operations::elections()).await
}

/// A share-partition's state is stored and loaded across short leaderships.
pub(super) async fn share_swarm_with_elections(world: World) -> Result<()> {
    share_swarms::swarm_with(world, &Operations::elections()).await
}

/// Uploads and manifests of several leaders overlap.
pub(super) async fn tiered_swarm_with_elections(world: World) -> Result<()> {
    probed(&world, transaction_swarm_with_elections(world.clone())).await
}
