//! Adds and removes voters, so that the quorum has any size from one to all controllers.

use anyhow::Result;

use crate::{
    entity::{Rng, task_rng},
    world::World,
};

/// Makes a random controller a voter if it is an observer, and an observer if it is a voter.
pub(super) async fn change(world: &World) -> Result<()> {
    let controllers: Vec<_> = world.controllers().collect();
    let id = controllers[task_rng().gen_range(0..controllers.len())].id();
    if world.voters().any(|voter| voter.id() == id) {
        world.remove_voter(id).await?;
    } else {
        world.add_voter(id).await?;
    }
    Ok(())
}
