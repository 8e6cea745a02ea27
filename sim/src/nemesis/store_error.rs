//! Failures of the device under a node's stores, which hold its controller's vote and log, and its
//! view of the committed offsets.

use anyhow::Result;
use tokio::time::sleep;

use super::{kill::start_later, random_duration};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    world::World,
};

/// The most writes that succeed before the failure.
const WRITES_MAX: u32 = 20;

/// Fails all store writes from a random point until the next restart. A controller that cannot
/// persist its vote must not grant it. Sometimes the controller's store then loses synced data too.
pub(super) async fn inject(world: &World, target: &Machine) -> Result<()> {
    target.stores().fail_after(task_rng().gen_range(0..WRITES_MAX));
    sleep(random_duration()).await;
    target.kill();
    if can_lose_store(world, target) && task_rng().gen_bool(0.5) {
        target.damage_store()?;
    }
    start_later(target).await;
    Ok(())
}

/// Whether the quorum would survive the loss of this voter's store: it has at least three voters,
/// all initialized and intact. With spare controllers the voters change, so none may lose its store:
/// a removal in progress could leave it in a quorum of two. A disaster recovery leaves one voter.
fn can_lose_store(world: &World, target: &Machine) -> bool {
    let is_intact =
        |voter: &Machine| !voter.has_lost_store() && world.view.applied_by(voter.id()) > 0;
    target.spec().is_controller
        && world.controllers().count() >= 3
        && !world.view.image().generation().is_recovered()
        && world
            .controllers()
            .all(|controller| is_intact(controller) && !controller.spec().is_spare())
}
