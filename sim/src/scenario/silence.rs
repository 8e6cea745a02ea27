//! Stories of silence: connections that carry nothing any more, and a process that stands still.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Admin, admin::Election};
use tokio::time::{sleep, timeout};

use super::story::{Story, moments};
use crate::{machine::Machine, workload::Flush, world::World};

/// How long a replica may be kept out that has caught up: a session, and what else it takes to come back.
const KEPT_OUT_MAX: Duration = Duration::from_secs(15);

/// How long a broker tries to register before it gives up: `initial.broker.registration.timeout.ms`.
const REGISTRATION_TIME: Duration = Duration::from_secs(60);

/// Whoever has nothing to say notices nothing: a leader's way to the controllers may have been gone for long
/// when a replica waits to be taken in.
pub(super) async fn half_open_controller_connection_does_not_block_isr_expansion(
    world: World,
) -> Result<()> {
    let mut story = Story::begin(world.clone(), Flush::Sometime).await?;
    let leader = world.leader(&story.partition).await?;
    let follower = world.followers(&story.partition).await?.remove(0);
    // The leader has a word with the controllers, and keeps the connection.
    restart(&follower).await?;
    world.until_in_sync(&story.partition, 3).await?;
    let epoch = world.cast.leader_epoch_of(&story.partition);
    for controller in world.controllers() {
        world.network.silence(leader.address(), controller.address());
    }
    // Its heartbeats notice when half of its session is over, and go on over a connection of their own.
    sleep(KEPT_OUT_MAX).await;
    world.until_in_sync(&story.partition, 3).await?;
    let is_kept = world.cast.leader_epoch_of(&story.partition) == epoch;
    ensure!(is_kept, "the controller gave up a leader whose connection had fallen silent");
    Admin::new(world.client().await?).elect_leaders(Election::Preferred, None).await?;
    world.until_leads(&story.partition, &leader).await?;

    restart(&follower).await?;
    let back = timeout(KEPT_OUT_MAX, world.until_in_sync(&story.partition, 3)).await;
    back.context("a replica that has caught up isn't taken in")??;
    story.write(10).await?;
    story.expect_what_was_promised().await
}

/// It stands still while it looks for a controller, for longer than it may look. It hasn't looked then (found by
/// seed 1845 of the swarm).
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
