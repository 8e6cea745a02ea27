//! Scenarios in which new connections to a broker fail while open ones work, as in an outage of DNS
//! or with a stale record.

use std::time::Duration;

use anyhow::{Context, Result};
use client::{NewTopic, Producer, ProducerOptions, ProducerRecord};
use tokio::time::{sleep, timeout};

use super::{group_fixture::require, partition_fixture::PartitionFixture};
use crate::{
    cluster_spec::ClusterSpec,
    machine::Machine,
    property::{NO_FALSE_FAILOVER, RETRIES_SUCCEED},
    stranger::Stranger,
    workload::{Flush, create},
    world::World,
};

/// Long enough for several rounds of preferred leader election.
const FAULT_TIME: Duration = Duration::from_secs(6);

/// The time for a write that depends on no ISR shrink.
const WRITE_TIME_MAX: Duration = Duration::from_secs(10);

/// No follower leaves an ISR for its lag, so writes depend on every fetcher.
pub(super) fn three_brokers() -> ClusterSpec {
    ClusterSpec::separate(1, 3)
        .with("replica.lag.time.max.ms=60000")
        .with("auto.leader.rebalance.enable=true")
        .with("leader.imbalance.check.interval.seconds=1")
}

/// Leads the other brokers' new connections to `target` to an address at which nothing listens.
fn hide(world: &World, target: &Machine) {
    let nowhere = [Stranger::OtherCluster.address()];
    for other in world.brokers().filter(|other| other.id() != target.id()) {
        world.network.misdirect(other.address(), target.address(), &nowhere);
    }
}

async fn expect_writes(fixture: &mut PartitionFixture) -> Result<()> {
    let acknowledged = fixture.try_to_write(3, WRITE_TIME_MAX).await;
    let details = format!("only {acknowledged} of 3 records were acknowledged");
    require(acknowledged == 3, RETRIES_SUCCEED, &details)
}

/// The followers add a partition while they cannot open a connection. They keep the one that they have.
pub(super) async fn new_topic_needs_no_new_connection(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(3).await?;
    let leader = world.leader(&fixture.partition).await?;
    world.brokers().for_each(|broker| hide(&world, broker));

    let mut replicas: Vec<_> = world.brokers().map(Machine::id).collect();
    replicas.sort_by_key(|id| *id != leader.id());
    let topic = NewTopic::new("added").assignments([replicas]);
    let added = create(&fixture.cluster, topic).await?.remove(0);
    world.wait_for_metadata_propagation().await?;
    // Several fetches end meanwhile.
    sleep(Duration::from_secs(2)).await;
    expect_writes(&mut fixture).await?;

    let producer = Producer::new(fixture.cluster.clone(), ProducerOptions::default());
    let record = ProducerRecord::new(added.topic, vec![0_u8]).with_partition(added.partition);
    timeout(WRITE_TIME_MAX, producer.send(record))
        .await
        .context("the new topic is not fetched")??;
    fixture.expect_acked_records().await
}

/// A restarted broker rejoins the ISR, but the others cannot connect to it. It leads only once they can.
pub(super) async fn unreachable_preferred_replica_does_not_lead(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let at = fixture.partition.clone();
    let preferred = world.leader(&at).await?;
    preferred.stop().await?;
    hide(&world, &preferred);
    fixture.write(3).await?;
    let leader_epoch = world.view.leader_epoch_of(&at);

    preferred.start();
    world.wait_for_isr_size(&at, 3).await?;
    sleep(FAULT_TIME).await;
    let is_same_leader = world.view.leader_epoch_of(&at) == leader_epoch;
    require(is_same_leader, NO_FALSE_FAILOVER, "leadership has moved")?;
    expect_writes(&mut fixture).await?;

    world.network.heal();
    world.wait_for_leadership(&at, &preferred).await?;
    fixture.expect_acked_records().await
}

/// The followers lose their connections to the leader, and cannot open new ones. One of them takes over.
pub(super) async fn leader_that_no_follower_reaches_is_replaced(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(3).await?;
    let at = fixture.partition.clone();
    let leader = world.leader(&at).await?;

    hide(&world, &leader);
    for follower in world.followers(&at).await? {
        world.network.reset(follower.address(), leader.address());
    }
    let is_replaced = || world.view.leader_of(&at).is_some_and(|id| id != leader.id());
    world.wait_for("another leader", is_replaced).await?;
    expect_writes(&mut fixture).await?;
    fixture.expect_acked_records().await
}

/// The followers' fetches go unanswered, and they leave the ISR before they notice. One of them takes
/// over from the ELR.
pub(super) async fn unreachable_leader_is_replaced_after_its_isr_shrinks(
    world: World,
) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    fixture.write(3).await?;
    let at = fixture.partition.clone();
    let leader = world.leader(&at).await?;

    hide(&world, &leader);
    for follower in world.followers(&at).await? {
        world.network.silence(follower.address(), leader.address());
    }
    // Only a follower that lacks a record leaves the ISR.
    let _unreplicated = fixture.write_with_acks_1(3).await;

    world.wait_for_new_leader(&at, leader.id()).await?;
    world.wait_for_isr_size(&at, 3).await?;
    expect_writes(&mut fixture).await?;
    fixture.expect_acked_records().await
}
