//! Elections in quick succession on a slow broker.

use std::{slice, time::Duration};

use anyhow::{Context, Result};
use client::{
    Admin, Cluster,
    admin::{Election, ReassignmentOptions},
};
use protocol::TopicPartition;
use tokio::time::timeout;

use super::partition_fixture::{PartitionFixture, SHORT_TIMEOUT};
use crate::{cluster_spec::BROKER_PORT, machine::Machine, markers, workload::Flush, world::World};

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
