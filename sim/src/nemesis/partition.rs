//! Network partitions: one-way or two-way, complete or partial.

use std::{net::IpAddr, time::Duration};

use tokio::time::sleep;

use super::{fault_time, random_duration};
use crate::{
    cluster_spec::CONTROLLER_PORT,
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    net::NetworkPartition,
    world::World,
};

/// The range of a partition's duration in a cluster.
const DURATION_MIN: Duration = Duration::from_millis(500);
const DURATION_MAX: Duration = Duration::from_secs(60);

impl NetworkPartition {
    /// Isolates a machine from all other nodes, but not from clients.
    #[must_use]
    pub(crate) fn around(world: &World, machine: &Machine) -> Self {
        let own = machine.address();
        let others = world.machines().iter().map(Machine::address).filter(|other| *other != own);
        let links = others.flat_map(|other| [(own, other), (other, own)]).collect();
        Self::of_links(&world.network, links)
    }

    /// Delays a broker's requests to the active controller. The controller keeps its quorum and
    /// continues to commit changes.
    #[must_use]
    pub(crate) fn of_controller_requests(world: &World, broker: &Machine) -> Self {
        let own = broker.address();
        if world.view.active_controller() == Some(broker.id()) {
            Self::of_links(&world.network, vec![(own, own)])
        } else {
            Self::of_ports(&world.network, vec![(own, CONTROLLER_PORT)])
        }
    }
}

/// Blocks some of a machine's links for a while.
pub(super) async fn inject(world: &World, target: &Machine) {
    let (network, own) = (&world.network, target.address());
    let is_alone = world.spec().is_single();
    let partition = if is_alone {
        let links = one_or_both_ways(vec![(own, world.clients())]);
        NetworkPartition::of_links(network, links)
    } else if task_rng().gen_bool(0.25) {
        NetworkPartition::of_ports(network, vec![(own, CONTROLLER_PORT)])
    } else {
        NetworkPartition::of_links(network, some_links(world, own))
    };
    world.trace.note(format_args!("cut: {:?} {:?}", partition.links, partition.ports));
    sleep(if is_alone { random_duration() } else { fault_time(DURATION_MIN, DURATION_MAX) }).await;
    drop(partition);
}

/// Cuts the active controller off from its quorum for a while. It keeps handling requests at first,
/// and must not expose changes that its successor will lack.
pub(super) async fn isolate_active_controller(world: &World) {
    let Some(active) = world.view.active_controller() else { return };
    let ports = vec![(world.machine(active).address(), CONTROLLER_PORT)];
    let partition = NetworkPartition::of_ports(&world.network, ports);
    world.trace.note(format_args!("cut: {:?}", partition.ports));
    sleep(fault_time(DURATION_MIN, DURATION_MAX)).await;
    drop(partition);
}

fn some_links(world: &World, own: IpAddr) -> Vec<(IpAddr, IpAddr)> {
    let mut rng = task_rng();
    let mut nodes: Vec<IpAddr> = world.machines().iter().map(Machine::address).collect();
    nodes.shuffle(&mut rng);
    let others: Vec<IpAddr> = nodes.iter().copied().filter(|node| *node != own).collect();
    let pairs: Vec<(IpAddr, IpAddr)> = match rng.gen_range(0..6) {
        // Isolate the node, sometimes from the clients too.
        0 | 1 => {
            let clients = rng.gen_bool(0.3).then(|| world.clients());
            others.into_iter().chain(clients).map(|other| (own, other)).collect()
        }
        // Cut it off from one other node.
        2 => vec![(own, others[0])],
        // Split the cluster in two, and sometimes cut one half off from the clients.
        3 => {
            let (some, rest) = nodes.split_at(nodes.len() / 2);
            let pairs = some.iter().flat_map(|one| rest.iter().map(|other| (*one, *other)));
            let clients = rng.gen_bool(0.5).then(|| some.iter().map(|one| (*one, world.clients())));
            pairs.chain(clients.into_iter().flatten()).collect()
        }
        // Split the other nodes in two, with this node as a bridge.
        4 => {
            let (some, rest) = others.split_at(others.len() / 2);
            some.iter().flat_map(|one| rest.iter().map(|other| (*one, *other))).collect()
        }
        _ => vec![(own, world.clients())],
    };
    one_or_both_ways(pairs)
}

fn one_or_both_ways(pairs: Vec<(IpAddr, IpAddr)>) -> Vec<(IpAddr, IpAddr)> {
    let forward = pairs.iter().copied();
    let back = pairs.iter().map(|(one, other)| (*other, *one));
    match task_rng().gen_range(0..4) {
        0 => forward.collect(),
        1 => back.collect(),
        _ => forward.chain(back).collect(),
    }
}
