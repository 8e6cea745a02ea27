//! The losses to rehearse: as the user names them, and as nodes and log directories.

use std::{collections::BTreeSet, fmt, str::FromStr};

use protocol::{BrokerId, DirectoryId};

use super::{Inputs, inputs::without_trailing_slash};
use crate::Partition;

/// The losses of one rehearsal.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Plan {
    /// Each node, each zone, and each disk of a broker that has several, one at a time.
    Each,
    /// All of these at once.
    Lose(Vec<Target>),
    /// A controlled shutdown of each live node, one at a time.
    Roll,
}

/// A part of the cluster. Its text form is `2`, `zone=b` or `disk=2:/data`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// A broker or a voter.
    Node(BrokerId),
    /// The brokers with this `broker.rack`.
    Zone(String),
    /// A broker's log directory, by path or by id.
    Disk(BrokerId, String),
}

/// A target that the cluster does not have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UnknownTarget(String);

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let id = |text: &str| text.parse::<i32>().ok().filter(|id| *id >= 0).map(BrokerId);
        let target = match text.split_once('=') {
            None => id(text).map(Self::Node),
            Some(("zone" | "rack", name)) if !name.is_empty() => Some(Self::Zone(name.to_owned())),
            Some(("disk", disk)) => disk
                .split_once(':')
                .and_then(|(broker, dir)| Some(Self::Disk(id(broker)?, dir.to_owned()))),
            Some(_) => None,
        };
        target.ok_or_else(|| "expected a node id, zone=NAME or disk=BROKER:PATH".to_owned())
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => write!(f, "{id}"),
            Self::Zone(name) => write!(f, "zone={name}"),
            Self::Disk(broker, dir) => write!(f, "disk={broker}:{dir}"),
        }
    }
}

/// The nodes and log directories that fail together.
#[derive(Debug, Default)]
pub(super) struct Loss {
    pub(super) name: String,
    /// In the order of their fencing.
    pub(super) nodes: Vec<BrokerId>,
    /// Only on brokers that keep running.
    pub(super) disks: Vec<(BrokerId, DirectoryId)>,
    /// The other disks of the nodes that stop because they lose their controller's store.
    pub(super) intact_disks: Vec<(BrokerId, DirectoryId)>,
    pub(super) is_zone: bool,
    /// Whether the node shuts down cleanly, and keeps its disks.
    pub(super) is_restart: bool,
}

impl Loss {
    fn of(inputs: &Inputs, targets: &[Target]) -> Result<Self, UnknownTarget> {
        let names: Vec<String> = targets.iter().map(Target::to_string).collect();
        let mut loss = Self { name: names.join(","), ..Self::default() };
        for target in targets {
            loss.add(inputs, target)?;
        }

        // A node exits once all its log directories have failed, or its controller's store has.
        for broker in inputs.image.brokers().iter().filter(|broker| !broker.log_dirs.is_empty()) {
            let id = broker.id;
            let mut intact: Vec<_> = broker.log_dirs.iter().map(|dir| (id, *dir)).collect();
            intact.retain(|disk| !loss.disks.contains(disk));
            let loses_store =
                inputs.store_disk(id).is_some_and(|dir| loss.disks.contains(&(id, dir)));

            if (intact.is_empty() || loses_store) && !loss.nodes.contains(&id) {
                loss.nodes.push(id);
                loss.intact_disks.extend(intact);
            }
        }

        let mut seen = BTreeSet::new();
        loss.nodes.retain(|id| seen.insert(*id));
        loss.disks.retain(|(broker, _)| !seen.contains(broker));
        Ok(loss)
    }

    fn add(&mut self, inputs: &Inputs, target: &Target) -> Result<(), UnknownTarget> {
        let brokers = inputs.image.brokers();
        match target {
            Target::Node(id) => {
                if !inputs.node_ids().contains(id) && !inputs.observers.contains(id) {
                    let message = format!("the cluster has no broker or controller {id}");
                    return Err(UnknownTarget(message));
                }
                self.nodes.push(*id);
            }
            Target::Zone(name) => {
                let known = zones(inputs);
                if !known.contains(name.as_str()) {
                    let message =
                        format!("no broker has the rack {name:?}; the racks are {known:?}");
                    return Err(UnknownTarget(message));
                }
                let members = brokers.iter().filter(|broker| broker.rack.as_ref() == Some(name));
                self.nodes.extend(members.map(|broker| broker.id));
                self.is_zone = true;
            }
            Target::Disk(id, name) => {
                let is_named = |dir: &DirectoryId| {
                    dir.to_string() == *name
                        || inputs.path(*id, *dir) == Some(without_trailing_slash(name))
                };
                let dirs = brokers.get(*id).map(|broker| broker.log_dirs.as_slice());
                let Some(dir) = dirs.unwrap_or_default().iter().copied().find(is_named) else {
                    let message =
                        format!("broker {id} has no online log directory {name:?} with replicas");
                    return Err(UnknownTarget(message));
                };
                self.disks.push((*id, dir));
            }
        }
        Ok(())
    }

    pub(super) fn has_node(&self, id: i32) -> bool {
        self.nodes.contains(&BrokerId(id))
    }

    /// Whether the partition's replica on `broker` is lost, or would be if it had one.
    pub(super) fn takes(&self, partition: &Partition, broker: BrokerId) -> bool {
        let holds_replica = |&(id, dir): &(BrokerId, DirectoryId)| {
            id == broker && partition.directory(broker) == Some(dir)
        };
        self.nodes.contains(&broker) || self.disks.iter().any(holds_replica)
    }

    /// Whether the partition loses a replica.
    pub(super) fn touches(&self, partition: &Partition) -> bool {
        partition.replicas.iter().any(|id| self.takes(partition, *id))
    }

    /// Whether the replica is lost with its records. One on an intact disk returns with its node.
    pub(super) fn destroys(&self, partition: &Partition, broker: BrokerId) -> bool {
        let is_intact = |dir: DirectoryId| self.intact_disks.contains(&(broker, dir));
        self.takes(partition, broker) && !partition.directory(broker).is_some_and(is_intact)
    }
}

impl Plan {
    pub(super) fn losses(&self, inputs: &Inputs) -> Result<Vec<Loss>, UnknownTarget> {
        match self {
            Self::Lose(targets) => Ok(vec![Loss::of(inputs, targets)?]),
            Self::Each => {
                each_target(inputs).into_iter().map(|target| Loss::of(inputs, &[target])).collect()
            }
            Self::Roll => {
                let restart = |id: BrokerId| Loss {
                    name: id.to_string(),
                    nodes: vec![id],
                    is_restart: true,
                    ..Loss::default()
                };
                let ids = inputs.node_ids().into_iter();
                Ok(ids.filter(|id| inputs.is_live(*id)).map(restart).collect())
            }
        }
    }
}

fn each_target(inputs: &Inputs) -> Vec<Target> {
    let mut targets: Vec<Target> = inputs.node_ids().into_iter().map(Target::Node).collect();
    targets.extend(zones(inputs).into_iter().map(|name| Target::Zone(name.to_owned())));

    // The loss of a broker's only disk is that of the node.
    for broker in inputs.image.brokers().iter().filter(|broker| broker.log_dirs.len() > 1) {
        for dir in &broker.log_dirs {
            // `--lose` splits its value at commas.
            let path = inputs.path(broker.id, *dir);
            let path = path.filter(|path| !path.contains(','));
            let name = path.map_or_else(|| dir.to_string(), str::to_owned);
            targets.push(Target::Disk(broker.id, name));
        }
    }
    targets
}

pub(super) fn zones(inputs: &Inputs) -> BTreeSet<&str> {
    inputs.image.brokers().iter().filter_map(|broker| broker.rack.as_deref()).collect()
}
