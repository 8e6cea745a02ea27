//! Draws the loss to rehearse. Its nodes come from the simulator's own view, not from the rehearsal's.

use metadata::{ClusterImage, rehearsal::Target};
use protocol::BrokerId;

use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    world::World,
};

/// The most nodes that are named in one loss.
const LOST_NODES_MAX: usize = 4;

/// The weights of the losses with an exact prediction. All others weigh 1.
const ONE_NODE_WEIGHT: usize = 3;
const DISK_WEIGHT: usize = 3;

pub(super) enum Trial<'a> {
    /// One node, several, or a zone. The quorum may be lost with them.
    Nodes {
        targets: Vec<Target>,
        nodes: Vec<&'a Machine>,
    },
    /// One of this broker's log directories.
    Disk(&'a Machine),
    Roll,
}

impl<'a> Trial<'a> {
    pub(super) fn draw(world: &'a World) -> Self {
        let (image, voters) = (world.view.image(), world.view.voters());
        let mut nodes: Vec<&Machine> = world.machines().iter().collect();
        nodes.retain(|node| image.brokers().is_active(node.id()) || voters.contains(&node.id()));
        nodes.shuffle(&mut task_rng());

        let mut trials = vec![Self::Roll];
        let with_disks = nodes.iter().copied().filter(|node| can_lose_disk(&image, node.id()));
        // Only a single node has its store in a log directory, and a write error would spare the store.
        let with_disks = with_disks.filter(|_| !world.spec().is_single());
        trials.extend(with_disks.take(DISK_WEIGHT).map(Self::Disk));

        // The clients need one broker.
        if let Some(position) = nodes.iter().position(|node| image.brokers().is_active(node.id())) {
            let spared = nodes.remove(position);
            let mut zones = nodes.iter().filter_map(|node| zone_of(&image, node));
            let zone = zones.find(|zone| Some(*zone) != spared.spec().rack);
            trials.extend(zone.map(|zone| Self::of_zone(world, &image, zone)));
            trials.extend(nodes.chunks(1).take(ONE_NODE_WEIGHT).map(Self::of_nodes));

            if nodes.len() > 1 {
                let count = task_rng().gen_range(2..=nodes.len().min(LOST_NODES_MAX));
                trials.push(Self::of_nodes(&nodes[..count]));
            }
        }

        let drawn = task_rng().gen_range(0..trials.len());
        trials.swap_remove(drawn)
    }

    fn of_nodes(nodes: &[&'a Machine]) -> Self {
        let targets = nodes.iter().map(|node| Target::Node(node.id())).collect();
        Self::Nodes { targets, nodes: nodes.to_vec() }
    }

    fn of_zone(world: &'a World, image: &ClusterImage, zone: &'static str) -> Self {
        let nodes = world.brokers().filter(|node| zone_of(image, node) == Some(zone)).collect();
        Self::Nodes { targets: vec![Target::Zone(zone.to_owned())], nodes }
    }
}

/// Only registered brokers are part of a zone.
fn zone_of(image: &ClusterImage, node: &Machine) -> Option<&'static str> {
    node.spec().rack.filter(|_| image.brokers().get(node.id()).is_some())
}

/// Whether a broker has several log directories, and the controller knows that of each of its replicas.
fn can_lose_disk(image: &ClusterImage, id: BrokerId) -> bool {
    let Some(broker) = image.brokers().get(id) else { return false };
    let partitions = image.topics().iter().flat_map(|topic| topic.partitions());
    let mut assigned = partitions.filter_map(|(_, partition)| partition.directory(id));

    broker.is_active()
        && broker.log_dirs.len() > 1
        && assigned.all(|directory| broker.log_dirs.contains(&directory))
}
