//! Scenarios of a controller whose store has lost synced data.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::{Admin, NewTopic};
use tokio::time::sleep;

use crate::{machine::Machine, world::World};

/// Many election timeouts.
const LONG_ENOUGH_TO_ELECT: Duration = Duration::from_secs(10);

/// Only the leader and the damaged voter have a topic. With the leader gone, the other two must not
/// elect a controller that lacks it.
pub(super) async fn damaged_voter_neither_votes_nor_leads_until_refilled(
    world: World,
) -> Result<()> {
    world.start().await?;
    let leader = world.active_controller()?.clone();
    let followers: Vec<&Machine> = world.controllers().filter(|m| m.id() != leader.id()).collect();
    let (lagging, damaged) = (followers[0], followers[1]);
    lagging.kill();
    let admin = Admin::new(world.client().await?);
    let created =
        admin.create_topics(&[NewTopic::new("kept").replication_factor(1)], false).await?;
    ensure!(created.values().all(Result::is_ok), "{created:?}");
    let committed = world.view.applied();

    leader.kill();
    damaged.damage_store()?;
    sleep(Duration::from_millis(10)).await;
    lagging.start();
    damaged.start();
    sleep(LONG_ENOUGH_TO_ELECT).await;
    let active = world.view.active_controller();
    ensure!(active.is_none_or(|id| id == leader.id()), "{active:?} was elected without the topic");

    leader.start();
    let is_refilled = || damaged.serves() && world.view.applied_by(damaged.id()) > committed;
    world.wait_for("the damaged voter to be refilled", is_refilled).await?;
    sleep(LONG_ENOUGH_TO_ELECT).await;
    // The next election needs the refilled voter's vote.
    let last = world.active_controller()?.clone();
    last.kill();
    let is_replaced = || world.view.active_controller().is_some_and(|id| id != last.id());
    world.wait_for("another active controller", is_replaced).await?;
    let image = world.view.image();
    ensure!(image.topics().iter().any(|topic| topic.name.as_str() == "kept"), "the topic is lost");
    Ok(())
}
