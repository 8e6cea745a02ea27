//! Scenarios in which a replica's disk is full for a while.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use protocol::TopicPartition;
use tokio::time::{sleep, timeout};

use super::partition_fixture::{PartitionFixture, sleep_up_to};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    workload::Flush,
    world::World,
};

/// Whichever write hits the full disk, the follower resumes without a restart once space is freed.
pub(super) async fn follower_recovers_from_full_disk(world: World) -> Result<()> {
    let mut fixture = start_with_random_flush(&world).await?;
    for _ in 0..4 {
        fixture.write(10).await?;
        bump_leader_epoch(&world, &fixture.partition).await?;

        let follower = fill_follower_disk(&world, &fixture.partition).await?;
        fixture.write(30).await?;
        sleep_up_to(3_000).await;
        follower.disk().restore_capacity();
        sleep(Duration::from_secs(1)).await;
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    fixture.expect_acked_records().await
}

/// The free space that producers must leave; replicas leave a quarter of it.
const RESERVE_BYTES: u64 = 1_000_000;

/// No scenario lasts as long as a follower may lag here, so only its own report can shrink the ISR.
pub(super) fn three_brokers_with_endless_lag() -> ClusterSpec {
    let reserve = if task_rng().gen_bool(0.5) { RESERVE_BYTES } else { 0 };
    super::three_brokers()
        .with("replica.lag.time.max.ms=3600000")
        .with(format!("ottla.log.dir.free.bytes.min={reserve}"))
}

/// The follower hits the reserve, or ENOSPC in an append or a sync. Writes with acks=all go on
/// without it.
pub(super) async fn full_follower_leaves_the_isr_until_it_has_space(world: World) -> Result<()> {
    let mut fixture = start_with_random_flush(&world).await?;
    for _ in 0..4 {
        fixture.write(10).await?;
        if task_rng().gen_bool(0.5) {
            bump_leader_epoch(&world, &fixture.partition).await?;
        }
        let follower = fill_follower_disk(&world, &fixture.partition).await?;
        sleep_up_to(2_000).await;
        fixture.write(60).await?;

        let is_in_isr = || world.view.isr_of(&fixture.partition).contains(&follower.id());
        ensure!(!is_in_isr(), "records were acknowledged with the full follower in the ISR");
        let rejoined = timeout(Duration::from_secs(5), world.wait_for("a rejoin", is_in_isr)).await;
        ensure!(rejoined.is_err(), "the follower rejoined the ISR while its disk was full");
        follower.disk().restore_capacity();
        world.wait_for_isr_size(&fixture.partition, 3).await?;
    }
    fixture.expect_acked_records().await
}

/// A leader whose disk is below its reserve refuses writes, so the controller moves the leadership.
pub(super) async fn leader_with_a_full_disk_is_replaced(world: World) -> Result<()> {
    let mut fixture = start_with_random_flush(&world).await?;
    fixture.write(10).await?;
    let leader = world.leader(&fixture.partition).await?;
    leader.disk().limit_free_space(800_000);
    world.wait_for_new_leader(&fixture.partition, leader.id()).await?;
    fixture.write(30).await?;
    fixture.expect_acked_records().await
}

async fn start_with_random_flush(world: &World) -> Result<PartitionFixture> {
    let flush = [Flush::BeforeAcknowledging, Flush::Sometime].choose(&mut task_rng()).copied();
    PartitionFixture::start(world.clone(), flush.context("no flush policy to choose from")?).await
}

/// Kills and restarts the leader, so that a follower's next sync must also write a new leader
/// epoch.
async fn bump_leader_epoch(world: &World, partition: &TopicPartition) -> Result<()> {
    let leader = world.leader(partition).await?;
    leader.kill();
    world.wait_for_new_leader(partition, leader.id()).await?;
    leader.start();
    leader.wait_until_serving().await?;
    world.wait_for_isr_size(partition, 3).await
}

/// Leaves less than 2 KiB free on a follower's disk, and returns that follower.
async fn fill_follower_disk(world: &World, partition: &TopicPartition) -> Result<Machine> {
    let follower = world.followers(partition).await?.remove(0);
    let free = task_rng().gen_range(0..1 << task_rng().gen_range(6..12));
    world.trace.note(format_args!("node {} has {free} bytes free", follower.id()));
    follower.disk().limit_free_space(free);
    Ok(follower)
}
