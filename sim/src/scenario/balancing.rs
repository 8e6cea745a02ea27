//! Scenarios of automatic balancing: when it moves replicas, and when it must not.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Result, ensure};
use client::Admin;
use protocol::{BrokerId, TopicPartition};
use tokio::time::{Instant, sleep};

use super::{checks::as_violation, partition_fixture::PartitionFixture};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, task_rng},
    property::BALANCER_RESTRAINT,
    workload::{Flush, create, small_topic},
    world::World,
};

const SETTLE_TIME: Duration = Duration::from_secs(2);
const GONE_TIME: Duration = Duration::from_secs(10);

/// The balancer's longest interval between two steps, and the time for a plan to start.
const REACTION_TIME: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

type Assignment = BTreeMap<TopicPartition, Vec<BrokerId>>;

/// Four brokers in racks a, b, c and a, and three controllers.
pub(super) fn four_brokers() -> ClusterSpec {
    ClusterSpec::separate(3, 4)
        .in_racks()
        .with("ottla.balancer.enable=true")
        .with(format!("ottla.balancer.settle.ms={}", SETTLE_TIME.as_millis()))
        .with(format!("ottla.balancer.broker.gone.ms={}", GONE_TIME.as_millis()))
        .with("ottla.balancer.moves.per.broker.max=1")
        .with("auto.leader.rebalance.enable=false")
}

/// Half of the seeds also lose the active controller in the middle of the moves.
pub(super) async fn balancer_fills_new_broker_and_then_rests(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let (new, admin) = (world.machine(BrokerId(4)), Admin::new(fixture.cluster.clone()));
    new.stop().await?;
    admin.unregister_broker(new.id()).await?;
    create(&fixture.cluster, small_topic("hot", 8, Flush::Sometime)).await?;
    fixture.write(20).await?;
    new.start();
    let in_hot = || hot_replicas_on(&world, new.id());
    world.wait_for("the first move", || in_hot() > 0).await?;
    if task_rng().gen_bool(0.5) {
        let controller = world.active_controller()?;
        controller.kill();
        controller.start();
    }
    fixture.write(20).await?;
    let leads = || world.view.leaders().contains(&new.id());
    world.wait_for("an even topic", || in_hot() == 4 && leads() && is_at_rest(&world)).await?;
    // The moves of a controller that has failed are followed by a further plan.
    sleep(SETTLE_TIME + REACTION_TIME).await;
    expect_no_move(&world, &assignment(&world), SETTLE_TIME + REACTION_TIME).await?;
    fixture.expect_acked_records().await
}

pub(super) async fn balancer_ignores_rolling_restart(world: World) -> Result<()> {
    let mut fixture = start_balanced(&world).await?;
    let before = assignment(&world);
    for broker in world.brokers() {
        match task_rng().gen_bool(0.5) {
            true => broker.kill(),
            false => broker.stop().await?,
        }
        expect_no_move(&world, &before, REACTION_TIME).await?;
        broker.start();
        broker.wait_until_serving().await?;
        world.wait_for("full ISRs", || world.view.is_fully_replicated()).await?;
        fixture.write(5).await?;
    }
    expect_no_move(&world, &before, SETTLE_TIME + REACTION_TIME).await?;
    fixture.expect_acked_records().await
}

pub(super) async fn balancer_rebuilds_replicas_of_gone_broker(world: World) -> Result<()> {
    let mut fixture = start_balanced(&world).await?;
    // Only rack a has a second broker.
    let gone = world.machine(BrokerId(if task_rng().gen_bool(0.5) { 1 } else { 4 }));
    gone.lose_power();
    fixture.write(20).await?;
    let is_empty = || !assignment(&world).values().any(|replicas| replicas.contains(&gone.id()));
    world.wait_for("the rebuilt replicas", || is_empty() && is_at_rest(&world)).await?;
    fixture.write(20).await?;
    gone.start();
    let is_refilled = || hot_replicas_on(&world, gone.id()) == 3;
    world.wait_for("the refilled broker", || is_refilled() && is_at_rest(&world)).await?;
    fixture.expect_acked_records().await
}

/// Rack b has one broker. The partitions with two replicas could be rebuilt in the other racks.
pub(super) async fn balancer_pauses_while_a_rack_is_down(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    create(&fixture.cluster, small_topic("pairs", 4, Flush::Sometime).replication_factor(2))
        .await?;
    settle(&world).await?;
    let (before, down) = (assignment(&world), world.machine(BrokerId(2)));
    down.kill();
    fixture.write(20).await?;
    expect_no_move(&world, &before, GONE_TIME + 2 * REACTION_TIME).await?;
    down.start();
    down.wait_until_serving().await?;
    expect_no_move(&world, &before, SETTLE_TIME + REACTION_TIME).await?;
    fixture.expect_acked_records().await
}

async fn start_balanced(world: &World) -> Result<PartitionFixture> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    create(&fixture.cluster, small_topic("hot", 6, Flush::Sometime)).await?;
    fixture.write(20).await?;
    settle(world).await?;
    Ok(fixture)
}

/// Waits until the balancer has had its chance to even out new topics.
async fn settle(world: &World) -> Result<()> {
    loop {
        let before = assignment(world);
        sleep(SETTLE_TIME + REACTION_TIME).await;
        world.wait_for("the end of all moves", || is_at_rest(world)).await?;
        if assignment(world) == before {
            return Ok(());
        }
    }
}

async fn expect_no_move(world: &World, before: &Assignment, time: Duration) -> Result<()> {
    let check = || {
        let now = assignment(world);
        ensure!(now == *before, "the replicas changed from {before:?} to {now:?}");
        Ok(())
    };
    let until = Instant::now() + time;
    while Instant::now() < until {
        as_violation(BALANCER_RESTRAINT, check())?;
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn is_at_rest(world: &World) -> bool {
    world.view.is_fully_replicated() && world.view.image().reassigning_partitions().count() == 0
}

fn hot_replicas_on(world: &World, id: BrokerId) -> usize {
    let assignment = assignment(world);
    let hot = assignment.iter().filter(|(name, _)| name.topic.as_str() == "hot");
    hot.filter(|(_, replicas)| replicas.contains(&id)).count()
}

fn assignment(world: &World) -> Assignment {
    let image = world.view.image();
    let partitions = image.topics().iter().flat_map(|topic| {
        topic.partitions().map(|(index, partition)| {
            (
                TopicPartition { topic: topic.name.clone(), partition: index },
                partition.replicas.clone(),
            )
        })
    });
    partitions.collect()
}
