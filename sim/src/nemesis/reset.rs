//! Connection resets, which both ends see.

use crate::{machine::Machine, nemesis::silence::random_peers, world::World};

/// Resets the connections between a machine and some others.
pub(super) fn inject(world: &World, target: &Machine) {
    for other in random_peers(world, target) {
        world.network.reset(target.address(), other);
    }
}
