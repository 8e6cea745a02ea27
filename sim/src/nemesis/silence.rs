//! Established connections silently stop delivering data. New connections work.

use std::net::IpAddr;

use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    world::World,
};

/// Silences the connections between a machine and some others.
pub(super) fn inject(world: &World, target: &Machine) {
    for other in random_peers(world, target) {
        world.network.silence(target.address(), other);
    }
}

/// The clients' address for a single node; in a cluster, a random subset of the other nodes and the
/// clients.
pub(super) fn random_peers(world: &World, machine: &Machine) -> Vec<IpAddr> {
    let clients = world.clients();
    if world.spec().is_single() {
        return vec![clients];
    }
    let nodes = world.machines().iter().map(Machine::address).chain([clients]);
    nodes.filter(|other| *other != machine.address() && task_rng().gen_bool(0.5)).collect()
}
