//! Scenarios of a quorum on slow machines. With default settings it elects a leader, keeps it, and
//! commits.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::{Admin, NewTopic};
use protocol::ErrorCode;
use tokio::time::sleep;

use crate::{cluster_spec::ClusterSpec, machine::Machine, world::World};

const SLOW_SYNC: Duration = Duration::from_secs(2);
const SLOW_LOOKUP: Duration = Duration::from_secs(2);
const SLOW_ONE_WAY: Duration = Duration::from_millis(150);
/// Long enough for the quorum's adaptive timeouts to forget earlier latencies before each write.
const IDLE_TIME: Duration = Duration::from_secs(20);

pub(super) fn three_controllers() -> ClusterSpec {
    ClusterSpec::separate(3, 1)
}

pub(super) async fn quorum_elects_and_keeps_a_leader_with_slow_syncs(world: World) -> Result<()> {
    world.start().await?;
    world.controllers().for_each(|machine| machine.latency().slow_down_syncs(SLOW_SYNC));
    fail_over_and_commit(&world).await
}

pub(super) async fn quorum_elects_and_keeps_a_leader_with_slow_dns(world: World) -> Result<()> {
    world.start().await?;
    world.machines().iter().for_each(|machine| machine.latency().slow_down_lookups(SLOW_LOOKUP));
    fail_over_and_commit(&world).await
}

pub(super) async fn quorum_elects_and_keeps_a_leader_with_slow_links(world: World) -> Result<()> {
    world.start().await?;
    for from in world.controllers() {
        for to in world.controllers().filter(|to| to.id() != from.id()) {
            world.network.slow_down(from.address(), to.address(), SLOW_ONE_WAY);
        }
    }
    fail_over_and_commit(&world).await
}

/// The leader applies only synced entries, so its heartbeats alone must not keep it the leader.
pub(super) async fn leader_with_a_hung_disk_is_replaced(world: World) -> Result<()> {
    world.start().await?;
    let hung = world.active_controller()?.clone();
    hung.latency().stall(Duration::from_secs(600));
    create_topic(&world, "during").await?;
    wait_for_new_leader(&world, &hung).await?;
    create_topic(&world, "after").await
}

async fn fail_over_and_commit(world: &World) -> Result<()> {
    let first = world.active_controller()?.clone();
    first.kill();
    wait_for_new_leader(world, &first).await?;
    let leader = world.active_controller()?.id();
    let votes = world.view.votes_of(leader);
    for topic in ["first", "second"] {
        create_topic(world, topic).await?;
        sleep(IDLE_TIME).await;
    }
    ensure!(world.view.votes_of(leader) == votes, "controller {leader} did not keep its term");
    Ok(())
}

async fn wait_for_new_leader(world: &World, leader: &Machine) -> Result<()> {
    let is_replaced = || world.view.active_controller().is_some_and(|id| id != leader.id());
    world.wait_for("another active controller", is_replaced).await
}

pub(super) async fn create_topic(world: &World, name: &str) -> Result<()> {
    let admin = Admin::new(world.client().await?);
    let created = admin.create_topics(&[NewTopic::new(name).replication_factor(1)], false).await?;
    // The client retries a request that takes long, and its first attempt may have succeeded.
    let exists = |result: &Result<_, client::Error>| {
        result
            .as_ref()
            .err()
            .is_none_or(|error| error.code() == Some(ErrorCode::TopicAlreadyExists))
    };
    ensure!(created.values().all(exists), "topic {name} was not created: {created:?}");
    Ok(())
}
