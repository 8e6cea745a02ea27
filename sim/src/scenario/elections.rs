//! Elections in quick succession on slow brokers: the swarms again, and one directed case.

use std::{slice, time::Duration};

use anyhow::{Context, Result};
use client::{
    Admin, Cluster,
    admin::{Election, ReassignmentOptions},
};
use protocol::TopicPartition;
use tokio::time::timeout;

use super::{
    cluster, groups,
    partition_fixture::{PartitionFixture, SHORT_TIMEOUT},
    share_swarms,
    tiered_swarms::probed,
    transaction_swarms,
};
use crate::{
    cluster_spec::BROKER_PORT, machine::Machine, markers, nemesis::operations::Operations,
    workload::Flush, world::World,
};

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

/// A deposed leader is elected again while it truncates its unreplicated records. Its epoch must start at the
/// end of the truncated log.
pub(super) async fn follower_elected_during_its_truncation_leads_after_it(
    world: World,
) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(10).await?;
    let (cluster, at) = (fixture.cluster.clone(), fixture.partition.clone());
    let (leader, followers) = (world.leader(&at).await?, world.followers(&at).await?);
    followers.iter().for_each(|it| world.network.block_port(it.address(), BROKER_PORT));
    // The waiting fetches may still get the first write.
    for _ in 0..2 {
        fixture.write_with_acks_1(3).await;
    }
    leader.latency().slow_down_syncs(Duration::from_millis(300));
    let truncating = timeout(SHORT_TIMEOUT, markers::next("a follower starts to truncate"));
    let (truncating, moved) =
        tokio::join!(truncating, move_leader((&world, &cluster), &at, &followers[0]));
    moved.and_then(|()| truncating.context("the deposed leader does not truncate"))?;
    move_leader((&world, &cluster), &at, &leader).await?;
    world.network.heal();
    fixture.write(10).await?;
    leader.latency().reset();
    fixture.expect_acked_records().await
}

/// Makes a broker the preferred replica of a partition on all brokers, and elects it. It need not know yet.
pub(super) async fn move_leader(
    (world, cluster): (&World, &Cluster),
    at: &TopicPartition,
    to: &Machine,
) -> Result<()> {
    let mut replicas: Vec<_> = world.brokers().map(Machine::id).collect();
    replicas.sort_by_key(|id| *id != to.id());
    let (admin, targets) = (Admin::new(cluster.clone()), [(at.clone(), Some(replicas))].into());
    admin.alter_partition_reassignments(&targets, ReassignmentOptions::default()).await?;
    admin.elect_leaders(Election::Preferred, Some(slice::from_ref(at))).await?;
    world.wait_for_leadership(at, to).await
}
