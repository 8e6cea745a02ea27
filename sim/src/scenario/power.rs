//! Scenarios in which several or all machines lose power at once.

use std::time::Duration;

use anyhow::{Result, ensure};
use madsim::rand::{Rng, seq::SliceRandom, thread_rng};
use protocol::Offset;
use tokio::time::sleep;

use super::story::{SHORTLY, Story, moments, topic};
use crate::{history::Pledge, machine::Machine, shape::Shape, workload::Flush, world::World};

/// `min.insync.replicas` for five replicas.
const MIN_INSYNC_REPLICAS: usize = 3;

/// Five brokers with a minimum ISR of three, and separate controllers.
pub(super) fn five_brokers() -> Shape {
    Shape::separate(3, 5)
        .with("replica.lag.time.max.ms=2000")
        .with(format!("min.insync.replicas={MIN_INSYNC_REPLICAS}"))
}

/// `min.insync.replicas - 1` machines lose their unsynced data at the same moment. One ISR member
/// still has every acknowledged record, even if the other replicas are offline.
pub(super) async fn acked_records_survive_power_loss_of_fewer_than_min_isr(
    world: World,
) -> Result<()> {
    let topic = topic(Flush::Sometime).replication_factor(5);
    let mut story = Story::begin_with(world.clone(), topic).await?;
    for _ in 0..3 {
        story.write(40).await?;
        let leader = world.leader(&story.partition).await?;
        let mut others = world.followers(&story.partition).await?;
        others.shuffle(&mut thread_rng());
        let mut away = Vec::new();
        if thread_rng().gen_bool(0.5) {
            // Shrink the ISR to its minimum.
            away = others.split_off(MIN_INSYNC_REPLICAS - 1);
            away.iter().for_each(Machine::kill);
            world.until_in_sync(&story.partition, MIN_INSYNC_REPLICAS).await?;
            story.write(40).await?;
        }
        if thread_rng().gen_bool(0.7) {
            others.insert(0, leader);
        }
        let unlucky = &others[..MIN_INSYNC_REPLICAS - 1];
        unlucky.iter().for_each(Machine::lose_power);
        moments(300).await;
        for machine in unlucky.iter().chain(&away) {
            machine.start();
        }
        world.until_all_serve().await?;
        world.until_in_sync(&story.partition, 5).await?;
    }
    story.expect_what_was_promised().await
}

/// With `flush.messages=1`, no acknowledged record depends on a page cache.
pub(super) async fn synced_records_survive_cluster_power_loss(world: World) -> Result<()> {
    let mut story = Story::begin(world, Flush::BeforeAcknowledging).await?;
    for _ in 0..3 {
        let (lost, _) = lose_everything_that_is_not_synced(&mut story).await?;
        ensure!(lost.is_empty(), "synced records were lost: {lost:?}");
    }
    story.expect_what_was_promised().await
}

/// Without `flush.messages=1`, an unsynced suffix of the log may be lost. Records before it, and
/// records written afterwards, remain.
pub(super) async fn cluster_power_loss_loses_only_unsynced_tail(world: World) -> Result<()> {
    let mut story = Story::begin(world, Flush::Sometime).await?;
    story.world.history.pledge(&story.partition.topic, Pledge::Nothing);
    for _ in 0..3 {
        let (lost, synced_end) = lose_everything_that_is_not_synced(&mut story).await?;
        let first = lost.first().copied();
        ensure!(first >= Some(synced_end) || lost.is_empty(), "{first:?} was synced but is lost");
        let last_kept = story.last_promised();
        ensure!(
            first.is_none() || last_kept < first,
            "{first:?} is lost but the later {last_kept:?} is not"
        );
        story.world.trace.note(format_args!("lost: {}", lost.len()));
    }
    story.expect_what_was_promised().await
}

/// Cuts the power of all machines during a write. Returns the offsets of the acknowledged records
/// that were lost, and the offset up to which all ISR members had synced.
async fn lose_everything_that_is_not_synced(story: &mut Story) -> Result<(Vec<Offset>, Offset)> {
    let world = story.world.clone();
    story.write(40).await?;
    if thread_rng().gen_bool(0.3) {
        // Give closed segments time to be synced.
        sleep(Duration::from_secs(thread_rng().gen_range(1..5))).await;
    }
    let partition = story.partition.clone();
    let failing = async {
        moments(60).await;
        let synced_end = world.cast.synced_end_of(&partition);
        world.lose_power();
        synced_end
    };
    let (_, synced_end) = tokio::join!(story.try_to_write(40, SHORTLY), failing);
    moments(1_000).await;
    world.start().await?;
    world.until_in_sync(&partition, 3).await?;
    Ok((story.take_what_is_lost().await?, synced_end))
}
