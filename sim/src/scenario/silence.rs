//! Scenarios of failures that produce no error: half-open connections and a paused process.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Admin, admin::Election};
use tokio::time::{sleep, timeout};

use super::story::{Story, moments};
use crate::{machine::Machine, workload::Flush, world::World};

/// How long a caught-up replica may stay outside the ISR: one session timeout plus the time to
/// rejoin.
const KEPT_OUT_MAX: Duration = Duration::from_secs(15);

/// `initial.broker.registration.timeout.ms`.
const REGISTRATION_TIME: Duration = Duration::from_secs(60);

/// An idle connection does not reveal that it is half-open. A leader's connection to the controller
/// may be long dead when it needs to expand the ISR.
pub(super) async fn half_open_controller_connection_does_not_block_isr_expansion(
    world: World,
) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    let leader = world.leader(&story.partition).await?;
    let follower = world.followers(&story.partition).await?.remove(0);
    // The ISR change makes the leader open a connection to the controller, which it keeps.
    restart(&follower).await?;
    world.until_in_sync(&story.partition, 3).await?;
    let epoch = world.cast.leader_epoch_of(&story.partition);
    for controller in world.controllers() {
        world.network.silence(leader.address(), controller.address());
    }
    // Heartbeats time out after half a session, and continue on a new connection of their own.
    sleep(KEPT_OUT_MAX).await;
    world.until_in_sync(&story.partition, 3).await?;
    let is_kept = world.cast.leader_epoch_of(&story.partition) == epoch;
    ensure!(is_kept, "the leader was replaced because of a half-open connection");
    Admin::new(world.client().await?).elect_leaders(Election::Preferred, None).await?;
    world.until_leads(&story.partition, &leader).await?;

    restart(&follower).await?;
    let back = timeout(KEPT_OUT_MAX, world.until_in_sync(&story.partition, 3)).await;
    back.context("a caught-up replica did not rejoin the ISR in time")??;
    story.write(10).await?;
    story.expect_what_was_promised().await
}

/// A broker is paused while it looks for a controller, for longer than its registration timeout.
/// The pause must not count against that timeout (found by seed 1845 of the swarm).
pub(super) async fn broker_paused_before_registration_starts(world: World) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    let broker = world.followers(&story.partition).await?.remove(0);
    broker.kill();
    let isolation = world.isolate(&broker);
    broker.start();
    moments(500).await;
    broker.pause();
    drop(isolation);
    sleep(REGISTRATION_TIME).await;
    broker.go_on();
    broker.until_it_serves().await?;
    world.until_in_sync(&story.partition, 3).await?;
    story.write(10).await?;
    story.expect_what_was_promised().await
}

async fn restart(machine: &Machine) -> Result<()> {
    machine.kill();
    sleep(Duration::from_secs(1)).await;
    machine.start();
    machine.until_it_serves().await
}
