//! The device under a node's stores fails: what its controller has voted and knows, and its view of consumers' offsets.

use anyhow::Result;
use madsim::rand::{Rng, thread_rng};
use tokio::time::sleep;

use super::{a_while, kill::start_later};
use crate::{machine::Machine, world::World};

/// How many writes may still succeed, at most.
const WRITES_MAX: u32 = 20;

/// Lets no store write any more, from some moment on, until the next process opens it. One that can't keep its vote
/// mustn't give it. At times the controller's store then loses synced data too.
pub(super) async fn strike(world: &World, on: &Machine) -> Result<()> {
    on.stores().fail_after(thread_rng().gen_range(0..WRITES_MAX));
    sleep(a_while()).await;
    on.kill();
    if can_be_refilled(world, on) && thread_rng().gen_bool(0.5) {
        on.damage_store()?;
    }
    start_later(on).await;
    Ok(())
}

/// A quorum survives the loss of one voter's store, once it has begun.
fn can_be_refilled(world: &World, on: &Machine) -> bool {
    let is_whole =
        |voter: &Machine| !voter.has_lost_store() && world.cast.applied_by(voter.id()) > 0;
    on.shape().is_controller
        && world.controllers().count() >= 3
        && world.controllers().all(is_whole)
}
