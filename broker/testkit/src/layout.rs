//! The plan of a cluster, from which each node gets its ports and its properties.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result};

use crate::{Listener, Node, Port, Program, Properties};

/// The key of the free space below which a broker refuses writes.
pub(crate) const FREE_BYTES_KEY: &str = "ottla.log.dir.free.bytes.min";

/// A larger quorum tolerates more failures, which is of no use on one machine.
const CONTROLLERS_MAX: u16 = 3;

/// The highest default replication factor.
const REPLICAS_MAX: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Broker,
    Controller,
    Combined,
}

impl Role {
    pub fn is_broker(self) -> bool {
        self != Self::Controller
    }

    pub fn is_controller(self) -> bool {
        self != Self::Broker
    }
}

/// How the layout's controllers form their quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quorum {
    /// All are listed in `controller.quorum.voters`.
    Voters,
    /// All are formatted with `--initial-controllers`.
    InitialControllers,
    /// The first is formatted as the only voter, and the others observe.
    Standalone,
}

#[derive(Clone, Debug)]
pub struct Layout {
    pub program: Program,
    /// The parent of each node's `node-ID`, `node-ID.properties` and `node-ID.log`.
    pub dir: PathBuf,
    pub cluster_id: String,
    /// The first nodes, by id.
    pub roles: BTreeMap<u16, Role>,
    pub quorum: Quorum,
    /// Node 1's client port, which the other nodes' follow: see [`Listener::port_offset`]. Without
    /// it, the ports are free ones on loopback.
    pub first_port: Option<u16>,
    /// The addresses of the nodes that are in network namespaces. They need `first_port`.
    pub hosts: BTreeMap<u16, IpAddr>,
    pub has_admin_ports: bool,
    pub has_registry: bool,
    /// Whether the brokers have two listeners, `CLIENTS` and `INTERNAL`, instead of `PLAINTEXT`.
    pub has_internal_listener: bool,
    /// Whether the Kafka listeners bind other ports than they advertise, where a proxy must listen.
    pub is_proxied: bool,
    /// Whether the fixed ports for clients are served on every interface, so that a container can publish them.
    pub is_published: bool,
    /// Whether the nodes' files state the replication factors and minimum ISRs that Ottla derives by
    /// itself. Apache Kafka and Ottla 0.4.0 would otherwise keep one copy.
    pub states_replication: bool,
    /// The settings of every node, which override the layout's own.
    pub settings: Properties,
}

impl Layout {
    /// Brokers with ids from 1. The first one, or the first three, are also controllers, so that
    /// the quorum's size is odd.
    pub fn new(program: impl Into<Program>, dir: &Path, nodes: u16) -> Self {
        let controllers = if nodes < CONTROLLERS_MAX { 1 } else { CONTROLLERS_MAX };
        let role = |id| if id <= controllers { Role::Combined } else { Role::Broker };
        let (program, mut settings) = (program.into(), Properties::default());
        if !program.is_kafka() {
            // Tests must pass on an almost full disk.
            settings.set(FREE_BYTES_KEY, 0);
        }
        Self {
            states_replication: program.is_kafka(),
            program,
            dir: dir.to_owned(),
            cluster_id: "b3R0bGEtdGVzdC1raXQtMQ".to_owned(),
            roles: (1..=nodes).map(|id| (id, role(id))).collect(),
            quorum: Quorum::Voters,
            first_port: None,
            hosts: BTreeMap::new(),
            has_admin_ports: false,
            has_registry: false,
            has_internal_listener: false,
            is_proxied: false,
            is_published: false,
            settings,
        }
    }

    /// Adds `key=value` settings.
    #[must_use]
    pub fn with(mut self, settings: impl IntoIterator<Item: AsRef<str>>) -> Self {
        self.settings.extend(settings);
        self
    }

    /// The ids of the initial voters.
    pub fn voters(&self) -> Vec<u16> {
        let controllers = self.roles.iter().filter(|(_, role)| role.is_controller());
        let count = if self.quorum == Quorum::Standalone { 1 } else { usize::MAX };
        controllers.map(|(id, _)| *id).take(count).collect()
    }

    /// The Kafka listeners of a node, with their names.
    fn listeners(&self, role: Role) -> Vec<(&'static str, Listener)> {
        let mut listeners = match (role.is_broker(), self.has_internal_listener) {
            (false, _) => vec![],
            (true, false) => vec![("PLAINTEXT", Listener::Client)],
            (true, true) => vec![("CLIENTS", Listener::Client), ("INTERNAL", Listener::Internal)],
        };
        listeners.extend(role.is_controller().then_some(("CONTROLLER", Listener::Controller)));
        listeners
    }

    /// A node with its ports, but without properties.
    pub(crate) fn node(&self, id: u16, role: Role) -> Result<Node> {
        let host = self.hosts.get(&id).copied().unwrap_or_else(|| Ipv4Addr::LOCALHOST.into());
        let (mut ports, mut proxied) = (BTreeMap::new(), BTreeMap::new());
        for listener in Listener::ALL {
            let is_used = match listener {
                Listener::Internal => self.has_internal_listener,
                // A first port that leaves no space for the registry's gets a free one.
                Listener::Registry => {
                    self.has_registry
                        && self
                            .first_port
                            .is_some_and(|it| it.checked_add(listener.port_offset() + id).is_some())
                }
                _ => true,
            };
            let port = match self.first_port.filter(|_| is_used) {
                Some(first) => {
                    let port = first.checked_add(listener.port_offset() + id - 1);
                    let port =
                        Port::fixed(host, port.context("the ports must lie between 1 and 65535")?);
                    let is_for_nodes =
                        matches!(listener, Listener::Controller | Listener::Internal);
                    if self.is_published && !is_for_nodes {
                        port.on_every_interface()
                    } else {
                        port
                    }
                }
                None => Port::reserve()?,
            };
            ports.insert(listener, port);
        }
        for (_, listener) in self.listeners(role).into_iter().filter(|_| self.is_proxied) {
            proxied.insert(listener, Port::reserve()?);
        }
        let data_dir = self.dir.join(format!("node-{id}"));
        Ok(Node::new(id, role, self.program.clone(), data_dir, ports, proxied))
    }

    /// The properties of a node, given the addresses of the initial voters.
    pub(crate) fn properties(&self, node: &Node, voters: &[(u16, SocketAddr)]) -> Properties {
        let mut properties = Properties::default();
        properties.set("node.id", node.id);
        let roles = match node.role {
            Role::Broker => "broker",
            Role::Controller => "controller",
            Role::Combined => "broker,controller",
        };
        properties.set("process.roles", roles);
        let listeners = |address: &dyn Fn(Listener) -> SocketAddr| {
            let listeners = self.listeners(node.role).into_iter();
            join(listeners.map(|(name, listener)| format!("{name}://{}", address(listener))))
        };
        let bound = |it| node.proxied_address(it).unwrap_or_else(|| node.bind_address(it));
        properties.set("listeners", listeners(&bound));
        if self.is_proxied || self.is_published {
            properties.set("advertised.listeners", listeners(&|it| node.address(it)));
        }
        properties.set("controller.listener.names", "CONTROLLER");
        match self.quorum {
            Quorum::Voters => properties.set(
                "controller.quorum.voters",
                join(voters.iter().map(|(id, address)| format!("{id}@{address}"))),
            ),
            Quorum::InitialControllers | Quorum::Standalone => properties.set(
                "controller.quorum.bootstrap.servers",
                join(voters.iter().map(|(_, address)| address.to_string())),
            ),
        }
        if self.has_admin_ports {
            properties.set("ottla.admin.listener", node.bind_address(Listener::Admin));
        }
        if self.has_registry {
            properties.set("ottla.registry.listener", node.bind_address(Listener::Registry));
        }
        properties.set("log.dirs", node.data_dir().display());
        if self.states_replication {
            self.state_replication(&mut properties);
        }
        properties.extend(self.settings.lines());
        properties
    }

    fn state_replication(&self, properties: &mut Properties) {
        let brokers = self.roles.values().filter(|role| role.is_broker()).count();
        let replicas = brokers.clamp(1, REPLICAS_MAX);
        // With three replicas, one may be down, and an acknowledged record is still on two disks.
        let min_isr = if replicas < REPLICAS_MAX { 1 } else { replicas - 1 };
        properties.set("default.replication.factor", replicas);
        properties.set("min.insync.replicas", min_isr);
        properties.set("offsets.topic.replication.factor", replicas);
        properties.set("share.coordinator.state.topic.replication.factor", replicas);
        properties.set("share.coordinator.state.topic.min.isr", min_isr);
        properties.set("transaction.state.log.replication.factor", replicas);
        properties.set("transaction.state.log.min.isr", min_isr);
    }
}

pub(crate) fn join(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cluster;

    fn layout(nodes: u16) -> Layout {
        Layout { first_port: Some(9092), ..Layout::new("ottla", Path::new("dir"), nodes) }
    }

    #[test]
    fn quorum_size_is_always_odd() {
        for (nodes, controllers) in [(1, 1), (2, 1), (3, 3), (4, 3), (9, 3)] {
            assert_eq!(layout(nodes).voters().len(), controllers);
        }
    }

    #[test]
    fn settings_override_the_defaults_for_the_number_of_brokers() {
        let stated = Layout { states_replication: true, ..layout(4) };
        let cluster = Cluster::new(stated.with(["min.insync.replicas=3"])).unwrap();
        let get = |id, key| cluster.node(id).properties.get(key).unwrap();
        assert_eq!(get(4, "listeners"), "PLAINTEXT://127.0.0.1:9095");
        assert_eq!(get(2, "listeners"), "PLAINTEXT://127.0.0.1:9093,CONTROLLER://127.0.0.1:10093");
        assert_eq!(get(4, "default.replication.factor"), "3");
        assert_eq!(get(4, "transaction.state.log.min.isr"), "2");
        assert_eq!(get(4, "min.insync.replicas"), "3");
    }

    #[test]
    fn proxied_node_advertises_the_public_ports_and_binds_others() {
        let cluster = Cluster::new(Layout { is_proxied: true, ..layout(1) }).unwrap();
        let get = |key| cluster.node(1).properties.get(key).unwrap();
        let public = "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:10092";
        assert_eq!(get("advertised.listeners"), public);
        assert_eq!(get("controller.quorum.voters"), "1@127.0.0.1:10092");
        assert_ne!(get("listeners"), public);
    }
}
