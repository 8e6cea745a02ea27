//! The faults that may last for ever, and what the product promises during each.

use std::{
    iter::repeat_n,
    net::{IpAddr, Ipv4Addr},
};

use anyhow::{Context, Result};
use metadata::{ClusterImage, Partition};
use protocol::{BrokerId, TopicPartition};
use simdisk::Breakdown;

use super::small_disks;
use crate::{
    choices,
    cluster_spec::CONTROLLER_PORT,
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis::full_disk,
    net::LookupFailure,
    object_store::{Effect, Fault, InjectedFault},
    workload::Flush,
    world::World,
};

/// Each fault with its weight. Those that few clusters can have weigh more.
const WEIGHTS: [(LastingFault, usize); 8] = [
    (LastingFault::NameServerDown, 3),
    (LastingFault::NoNewConnections, 1),
    (LastingFault::UnreachableBroker, 4),
    (LastingFault::FullDisk, 1),
    (LastingFault::SmallDisks, 3),
    (LastingFault::NodeGone, 1),
    (LastingFault::BucketDown, 3),
    (LastingFault::NoQuorum, 1),
];

/// The faults that only a seed with `KernelFaults` draws. Together they weigh about as much as the others.
const KERNEL_WEIGHTS: [(LastingFault, usize); 2] =
    [(LastingFault::BrokenDisk, 6), (LastingFault::NoInodes, 4)];

const BREAKDOWNS: [Breakdown; 3] = [Breakdown::ReadOnly, Breakdown::Gone, Breakdown::Unmounted];

const BUCKET_OUTAGES: [Effect; 5] =
    [Effect::Unavailable, Effect::Denied, Effect::Stalled, Effect::ReadOnly, Effect::Full];

/// The most free space of a full disk, if the reserve is smaller. A few writes use it up.
const FULL_DISK_BYTES: u32 = 2_000;

/// An address that no simulated machine has.
const NOWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 255, 1));

/// Without this setting, leadership stays on a broker that its followers cannot reach.
const DETECTION_ENABLE: &str = "ottla.unresponsive.broker.detection.enable";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LastingFault {
    /// The nodes' lookups fail or time out.
    NameServerDown,
    /// No node can open a connection to another.
    NoNewConnections,
    /// The other brokers cannot connect to one broker. Clients and controllers can, and it reaches everything.
    UnreachableBroker,
    /// One broker's disk is below its reserve, or has no space at all.
    FullDisk,
    /// All disks are little larger than their data, and a replica must set more records aside than its disk has free.
    SmallDisks,
    /// One node is dead, without power or frozen.
    NodeGone,
    /// The object store fails all requests, or all changes.
    BucketDown,
    /// Most voters are down, or no node reaches a controller.
    NoQuorum,
    /// One broker's disk is read-only, gone or unmounted.
    BrokenDisk,
    /// One broker's disk has few or no inodes.
    NoInodes,
}

/// The operations that keep working during a fault, besides the writes and reads of the partitions that worked before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Promise {
    /// All operations on the nodes that are not impaired.
    #[default]
    Everything,
    /// All but a restart. A node keeps its peers' addresses only in memory, and an unreachable broker could be the last
    /// one left to lead.
    RunningNodes,
    /// Nothing that needs a new connection. A change of the metadata may succeed, and must do no harm.
    OpenConnections,
    /// The metadata cannot change. Coordinators go on, because the voters refuse connections.
    CurrentLeadersAndGroups,
    /// The brokers' metadata cannot change. The voters are silent, so a coordinator may lack its lease.
    CurrentLeaders,
}

impl Promise {
    pub(super) fn covers_new_topics(self) -> bool {
        matches!(self, Self::Everything | Self::RunningNodes)
    }

    pub(super) fn covers_groups(self) -> bool {
        self.covers_new_topics() || self == Self::CurrentLeadersAndGroups
    }
}

/// A fault that has begun. The default is a healthy cluster.
#[derive(Default)]
pub(super) struct Outage {
    pub(super) promise: Promise,
    /// The node of which nothing is expected.
    pub(super) impaired: Option<BrokerId>,
    /// The metadata that the brokers keep, if they are cut off from the controllers. A sole voter is still a quorum: it
    /// fences them all and takes their leaderships away, but none of them learns of that.
    last_published: Option<ClusterImage>,
    /// A fault of the object store lasts until this is dropped.
    _bucket_fault: Option<InjectedFault>,
}

impl Outage {
    fn promising(promise: Promise) -> Self {
        Self { promise, ..Self::default() }
    }

    fn impairing(node: &Machine) -> Self {
        Self { impaired: Some(node.id()), ..Self::default() }
    }

    pub(super) fn spares(&self, node: BrokerId) -> bool {
        self.impaired != Some(node)
    }

    /// A partition's state in the latest metadata that can reach the brokers.
    pub(super) fn state_of(&self, world: &World, at: &TopicPartition) -> Option<Partition> {
        let image = self.last_published.clone().unwrap_or_else(|| world.view.image());
        image.topics().get(at.topic.as_str())?.partition(at.partition).cloned()
    }
}

impl LastingFault {
    /// One of the faults that this cluster tolerates, if there is any.
    pub(super) fn draw(world: &World, has_kernel_faults: bool) -> Option<Self> {
        let of_kernel = KERNEL_WEIGHTS.into_iter().filter(|_| has_kernel_faults);
        let tolerable =
            WEIGHTS.into_iter().chain(of_kernel).filter(|(fault, _)| fault.is_tolerable(world));
        let weighted: Vec<_> =
            tolerable.flat_map(|(fault, weight)| repeat_n(fault, weight)).collect();
        weighted.choose(&mut task_rng()).copied()
    }

    fn is_tolerable(self, world: &World) -> bool {
        let spec = world.spec();
        // The balancer's moves need new connections and free space.
        let is_balanced = spec.settings.iter().any(|it| it == "ottla.balancer.enable=true");

        match self {
            Self::BucketDown => world.bucket.is_some(),
            _ if spec.is_single() => false,
            Self::NameServerDown => spec.has_host_names() && !(spec.is_secured() && is_balanced),
            Self::NoNewConnections => !is_balanced,
            Self::UnreachableBroker => !is_balanced && tolerates_unreachable_broker(world),
            Self::FullDisk | Self::BrokenDisk | Self::NoInodes => {
                !dispensable_brokers(world).is_empty()
            }
            Self::SmallDisks => !is_balanced && small_disks::is_possible(world),
            Self::NodeGone => !dispensable_nodes(world).is_empty(),
            Self::NoQuorum => true,
        }
    }

    pub(super) async fn begin(self, world: &World, flush: Flush) -> Result<Outage> {
        match self {
            Self::NameServerDown => Ok(stop_name_server(world)),
            Self::NoNewConnections => {
                for node in world.machines() {
                    world.network.fail_new_connections(node.address());
                }
                Ok(Outage::promising(Promise::OpenConnections))
            }
            Self::UnreachableBroker => hide_broker(world),
            Self::FullDisk => fill_disk(world),
            Self::SmallDisks => {
                Box::pin(small_disks::begin(world, flush)).await?;
                Ok(Outage::default())
            }
            Self::NodeGone => lose_node(world),
            Self::BucketDown => {
                let effect = BUCKET_OUTAGES[task_rng().gen_range(0..BUCKET_OUTAGES.len())];
                world.trace.note(format_args!("the object store is {effect:?}"));
                let injected = world.bucket()?.inject(Fault::new(effect));
                Ok(Outage { _bucket_fault: Some(injected), ..Outage::default() })
            }
            Self::NoQuorum => lose_quorum(world).await,
            Self::BrokenDisk => impair_broker(world, |broker| {
                broker.break_disk(BREAKDOWNS[task_rng().gen_range(0..BREAKDOWNS.len())]);
            }),
            Self::NoInodes => impair_broker(world, |broker| {
                world.trace.note(format_args!("node {} runs out of inodes", broker.id()));
                full_disk::use_up_inodes(broker.disk());
            }),
        }
    }
}

/// The nodes without each of which the quorum works. A controller that has lost its store may not vote.
pub(super) fn dispensable_nodes(world: &World) -> Vec<&Machine> {
    let voters: Vec<_> = world.voters().collect();
    let is_dispensable = |node: &&Machine| {
        let others = voters.iter().filter(|it| it.id() != node.id() && !it.has_lost_store());
        2 * others.count() > voters.len()
    };
    world.machines().iter().filter(is_dispensable).collect()
}

pub(super) fn dispensable_brokers(world: &World) -> Vec<&Machine> {
    let mut nodes = dispensable_nodes(world);
    nodes.retain(|node| world.view.active_broker_epoch(node.id()).is_some());
    nodes
}

fn stop_name_server(world: &World) -> Outage {
    let failure =
        if task_rng().gen_bool(0.5) { LookupFailure::Error } else { LookupFailure::Timeout };
    world.trace.note(format_args!("all lookups end in {failure:?}"));
    world.network.fail_lookups(failure);

    // A node sends its login to no earlier address.
    match world.spec().is_secured() {
        true => Outage::promising(Promise::OpenConnections),
        false => Outage::promising(Promise::RunningNodes),
    }
}

/// A controller on a broker's node would be unreachable too, or could not reach the broker.
fn tolerates_unreachable_broker(world: &World) -> bool {
    let image = world.view.image();
    let detects = |controller: &Machine| {
        let dynamic = image.configs().broker_value(controller.id(), DETECTION_ENABLE);
        let configured = controller.config().static_overrides.get(DETECTION_ENABLE);
        let value = dynamic.or_else(|| configured.map(String::as_str));
        value.is_none_or(|value| value == "true")
    };

    world.controllers().all(|controller| !controller.spec().is_broker && detects(controller))
        && dispensable_brokers(world).len() >= 2
}

/// The broker is not impaired: as a follower it works, so all partitions must.
fn hide_broker(world: &World) -> Result<Outage> {
    let brokers = dispensable_brokers(world);
    let hidden = *brokers.choose(&mut task_rng()).context("no broker is active")?;

    world.trace.note(format_args!("no broker can connect to node {}", hidden.id()));
    for other in world.brokers().filter(|other| other.id() != hidden.id()) {
        world.network.misdirect(other.address(), hidden.address(), &[NOWHERE]);
        world.network.reset(other.address(), hidden.address());
    }
    Ok(Outage::promising(Promise::RunningNodes))
}

fn fill_disk(world: &World) -> Result<Outage> {
    let brokers = dispensable_brokers(world);
    let broker = *brokers.choose(&mut task_rng()).context("the quorum needs every broker")?;

    let reserve = u32::try_from(broker.config().log_dir_free_bytes_min.min(1 << 30))?;
    let free = choices::number(0..=reserve.max(FULL_DISK_BYTES), &mut task_rng());
    world.trace.note(format_args!("node {} has {free} bytes free", broker.id()));
    broker.disk().limit_free_space(free.into());
    Ok(Outage::impairing(broker))
}

fn impair_broker(world: &World, impair: impl FnOnce(&Machine)) -> Result<Outage> {
    let brokers = dispensable_brokers(world);
    let broker = *brokers.choose(&mut task_rng()).context("the quorum needs every broker")?;

    impair(broker);
    Ok(Outage::impairing(broker))
}

fn lose_node(world: &World) -> Result<Outage> {
    let nodes = dispensable_nodes(world);
    let node = *nodes.choose(&mut task_rng()).context("the quorum needs every node")?;

    take_down(node);
    Ok(Outage::impairing(node))
}

/// Kills or freezes a node, or cuts its power.
pub(super) fn take_down(node: &Machine) {
    match task_rng().gen_range(0..3) {
        0 => node.kill(),
        1 => node.lose_power(),
        _ => node.pause(),
    }
}

async fn lose_quorum(world: &World) -> Result<Outage> {
    // A partition stops if only some of its replicas learn of an election.
    let is_current = |broker: &Machine| world.view.has_published(broker.id(), world.view.applied());
    world.wait_for("metadata propagation", || world.brokers().all(is_current)).await?;

    // No ISR can shrink, so every broker must keep running.
    let mut voters: Vec<_> = world.voters().collect();
    if voters.iter().any(|voter| voter.spec().is_broker) || task_rng().gen_bool(0.3) {
        world.trace.note("no node reaches a controller");
        for node in world.machines() {
            world.network.block_port(node.address(), CONTROLLER_PORT);
        }
        let last_published = Some(world.view.image());
        return Ok(Outage { last_published, ..Outage::promising(Promise::CurrentLeaders) });
    }

    voters.shuffle(&mut task_rng());
    let count = task_rng().gen_range(voters.len().div_ceil(2)..=voters.len());
    for voter in &voters[..count] {
        voter.kill();
    }
    Ok(Outage::promising(Promise::CurrentLeadersAndGroups))
}
