//! Scenarios of failures that produce no error: half-open connections and a paused process.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Admin, admin::Election};
use tokio::time::{sleep, timeout};

use super::{
    partition_fixture::{PartitionFixture, sleep_up_to},
    slow_quorum::create_topic,
};
use crate::{machine::Machine, workload::Flush, world::World};

/// How long a caught-up replica may stay outside the ISR: one session timeout plus the time to
/// rejoin.
const REJOIN_TIME_MAX: Duration = Duration::from_secs(15);

/// How long a forwarded request may take if it finds the shared connection half-open.
const FORWARDING_TIME_MAX: Duration = Duration::from_secs(4);

/// `initial.broker.registration.timeout.ms`.
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(60);

/// An idle connection does not reveal that it is half-open. A leader's connection to the controller
/// may be long dead when it needs to expand the ISR.
pub(super) async fn half_open_controller_connection_does_not_block_isr_expansion(
    world: World,
) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let leader = world.leader(&fixture.partition).await?;
    let follower = world.followers(&fixture.partition).await?.remove(0);
    // The ISR change makes the leader open a connection to the controller, which it keeps.
    restart(&follower).await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    let epoch = world.view.leader_epoch_of(&fixture.partition);
    for controller in world.controllers() {
        world.network.silence(leader.address(), controller.address());
    }
    // Heartbeats time out after half a session, and continue on a new connection of their own.
    sleep(REJOIN_TIME_MAX).await;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    let is_same_epoch = world.view.leader_epoch_of(&fixture.partition) == epoch;
    ensure!(is_same_epoch, "the leader was replaced because of a half-open connection");
    Admin::new(world.client().await?).elect_leaders(Election::Preferred, None).await?;
    world.wait_for_leadership(&fixture.partition, &leader).await?;

    restart(&follower).await?;
    let rejoined = timeout(REJOIN_TIME_MAX, world.wait_for_isr_size(&fixture.partition, 3)).await;
    rejoined.context("a caught-up replica did not rejoin the ISR in time")??;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

/// The only broker's shared connection to the active controller has become half-open while it was idle.
pub(super) async fn half_open_controller_connection_does_not_block_forwarding(
    world: World,
) -> Result<()> {
    world.start().await?;
    create_topic(&world, "before").await?;

    world.network.silence(world.any_broker().address(), world.active_controller()?.address());
    // Heartbeats and metadata polls replace their own connections meanwhile.
    sleep(REJOIN_TIME_MAX).await;

    let created = timeout(FORWARDING_TIME_MAX, create_topic(&world, "after")).await;
    created.context("a forwarded request waited on a half-open connection")?
}

/// A broker is paused while it looks for a controller, for longer than its registration timeout.
/// The pause must not count against that timeout (found by seed 1845 of the swarm).
pub(super) async fn broker_paused_before_registration_starts(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let broker = world.followers(&fixture.partition).await?.remove(0);
    broker.kill();
    let isolation = world.isolate(&broker);
    broker.start();
    sleep_up_to(500).await;
    broker.pause();
    drop(isolation);
    sleep(REGISTRATION_TIMEOUT).await;
    broker.resume();
    broker.wait_until_serving().await?;
    world.wait_for_isr_size(&fixture.partition, 3).await?;
    fixture.write(10).await?;
    fixture.expect_acked_records().await
}

async fn restart(machine: &Machine) -> Result<()> {
    machine.kill();
    sleep(Duration::from_secs(1)).await;
    machine.start();
    machine.wait_until_serving().await
}
