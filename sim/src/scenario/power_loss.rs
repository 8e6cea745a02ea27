//! Scenarios in which several or all machines lose power at once.

use std::time::Duration;

use anyhow::{Result, ensure};
use protocol::Offset;
use tokio::time::sleep;

use super::partition_fixture::{PartitionFixture, SHORT_TIMEOUT, sleep_up_to, topic};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, seq::SliceRandom, task_rng},
    history::DurabilityGuarantee,
    machine::Machine,
    workload::Flush,
    world::World,
};

/// `min.insync.replicas` for five replicas.
const MIN_INSYNC_REPLICAS: usize = 3;

/// Five brokers with a minimum ISR of three, and separate controllers.
pub(super) fn five_brokers() -> ClusterSpec {
    ClusterSpec::separate(3, 5)
        .with("replica.lag.time.max.ms=2000")
        .with(format!("min.insync.replicas={MIN_INSYNC_REPLICAS}"))
}

/// `min.insync.replicas - 1` machines lose their unsynced data at the same moment. One ISR member
/// still has every acknowledged record, even if the other replicas are offline.
pub(super) async fn acked_records_survive_power_loss_of_fewer_than_min_isr(
    world: World,
) -> Result<()> {
    let topic = topic(Flush::Sometime).replication_factor(5);
    let mut fixture = PartitionFixture::start_with(world.clone(), topic).await?;
    for _ in 0..3 {
        fixture.write(40).await?;
        let leader = world.leader(&fixture.partition).await?;
        let mut others = world.followers(&fixture.partition).await?;
        others.shuffle(&mut task_rng());
        let mut offline = Vec::new();
        if task_rng().gen_bool(0.5) {
            // Shrink the ISR to its minimum.
            offline = others.split_off(MIN_INSYNC_REPLICAS - 1);
            offline.iter().for_each(Machine::kill);
            world.wait_for_isr_size(&fixture.partition, MIN_INSYNC_REPLICAS).await?;
            fixture.write(40).await?;
        }
        if task_rng().gen_bool(0.7) {
            others.insert(0, leader);
        }
        let victims = &others[..MIN_INSYNC_REPLICAS - 1];
        victims.iter().for_each(Machine::lose_power);
        sleep_up_to(300).await;
        for machine in victims.iter().chain(&offline) {
            machine.start();
        }
        world.wait_until_all_serve().await?;
        world.wait_for_isr_size(&fixture.partition, 5).await?;
    }
    fixture.expect_acked_records().await
}

/// In a synced topic, no acknowledged record depends on a page cache.
pub(super) async fn synced_records_survive_cluster_power_loss(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world, Flush::BeforeAcknowledging).await?;
    for _ in 0..3 {
        let (lost, _) = lose_power_while_writing(&mut fixture).await?;
        ensure!(lost.is_empty(), "synced records were lost: {lost:?}");
    }
    fixture.expect_acked_records().await
}

/// In a topic that opts out, an unsynced suffix of the log may be lost. Records before it, and
/// records written afterwards, remain.
pub(super) async fn cluster_power_loss_loses_only_unsynced_tail(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world, Flush::Sometime).await?;
    fixture.world.history.set_guarantee(&fixture.partition.topic, DurabilityGuarantee::Nothing);
    for _ in 0..3 {
        let (lost, synced_end) = lose_power_while_writing(&mut fixture).await?;
        let first = lost.first().copied();
        ensure!(first >= Some(synced_end) || lost.is_empty(), "{first:?} was synced but is lost");
        let last_kept = fixture.last_acked_offset();
        ensure!(
            first.is_none() || last_kept < first,
            "{first:?} is lost but the later {last_kept:?} is not"
        );
        fixture.world.trace.note(format_args!("lost: {}", lost.len()));
    }
    fixture.expect_acked_records().await
}

/// Cuts the power of all machines during a write. Returns the offsets of the acknowledged records
/// that were lost, and the offset up to which all ISR members had synced.
async fn lose_power_while_writing(fixture: &mut PartitionFixture) -> Result<(Vec<Offset>, Offset)> {
    let world = fixture.world.clone();
    fixture.write(40).await?;
    if task_rng().gen_bool(0.3) {
        // Give closed segments time to be synced.
        sleep(Duration::from_secs(task_rng().gen_range(1..5))).await;
    }
    let partition = fixture.partition.clone();
    let power_loss = async {
        sleep_up_to(60).await;
        let synced_end = world.view.synced_end_of(&partition);
        world.lose_power();
        synced_end
    };
    let (_, synced_end) = tokio::join!(fixture.try_to_write(40, SHORT_TIMEOUT), power_loss);
    sleep_up_to(1_000).await;
    world.start().await?;
    world.wait_for_isr_size(&partition, 3).await?;
    Ok((fixture.take_lost_offsets().await?, synced_end))
}
