//! The specification of a cluster: its nodes, their roles and their settings.

mod host_names;
mod security;
pub(crate) mod settings;
mod tiered_storage;
mod user;

use std::net::{IpAddr, Ipv4Addr};

use broker::{InitialController, InitialControllers, config::Address};
use metadata::MetadataVersion;
use protocol::{BrokerId, DirectoryId, Uuid};

use crate::entity::{Rng, task_rng};

pub(crate) use host_names::address_of_name;
pub(crate) use security::{SUPER_USER, password_of};
pub(crate) use tiered_storage::{LONG_ORPHAN_GRACE, SHORT_ORPHAN_GRACE};
pub(crate) use user::RACKS;

/// The port of the broker listener.
pub(crate) const BROKER_PORT: u16 = 9092;

/// The port of the controller listener.
pub(crate) const CONTROLLER_PORT: u16 = 9093;

/// The log directory.
pub(crate) const LOG_DIR: &str = "/data";

/// The second log directory, on machines that have two.
pub(crate) const SECOND_LOG_DIR: &str = "/more-data";

/// The metadata log directory. It is separate, so that the log directories can be wiped alone.
pub(crate) const METADATA_DIR: &str = "/metadata";

/// The id of the first spare controller.
const FIRST_SPARE: i32 = 151;

/// The settings of every node. Intervals are shortened from minutes to seconds.
const SETTINGS: &[&str] = &[
    "log.retention.check.interval.ms=3000",
    "log.flush.offset.checkpoint.interval.ms=2000",
    "replica.high.watermark.checkpoint.interval.ms=1000",
    "broker.heartbeat.interval.ms=500",
    "auto.create.topics.enable=false",
    "ottla.log.dir.free.bytes.min=1000000",
    // Batches and segments are small here.
    "ottla.fetch.zero.copy.min.bytes=300",
    "ottla.log.journal.bytes=32768",
    // Unsynced tails make logs diverge, which most scenarios need. The others opt in.
    "ottla.log.sync.enable=false",
];

/// The additional settings of a node in a multi-node cluster.
const CLUSTER_SETTINGS: &[&str] = &[
    "log.cleaner.backoff.ms=1000",
    "leader.imbalance.check.interval.seconds=10",
    // A silent connection must time out well within the 20 s that clients wait.
    "replica.socket.timeout.ms=5000",
];

/// The values that a multi-node cluster sets, unless it [leaves them unset](ClusterSpec::with_unset_replication).
const REPLICATION_SETTINGS: [&str; 5] = [
    "default.replication.factor=3",
    "min.insync.replicas=2",
    "offsets.topic.replication.factor=3",
    "share.coordinator.state.topic.replication.factor=3",
    "transaction.state.log.replication.factor=3",
];

/// The nodes and settings of a cluster to simulate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSpec {
    /// The nodes, ordered by id.
    pub(crate) nodes: Vec<NodeSpec>,
    /// Settings for all nodes, which override the simulator's defaults.
    pub(crate) settings: Vec<String>,
    /// Whether the initial voters are set at format time instead of by `controller.quorum.voters`.
    pub(crate) has_initial_controllers: bool,
    /// The level at which the cluster is formatted.
    pub(crate) metadata_version: MetadataVersion,
    /// Whether the nodes have [`REPLICATION_SETTINGS`].
    pub(crate) sets_replication: bool,
}

/// The id, roles and rack of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeSpec {
    /// The node id.
    pub(crate) id: BrokerId,
    /// Whether it has the broker role.
    pub(crate) is_broker: bool,
    /// Whether it has the controller role.
    pub(crate) is_controller: bool,
    /// Its `broker.rack`.
    pub(crate) rack: Option<&'static str>,
}

impl NodeSpec {
    const fn new(id: i32, is_broker: bool, is_controller: bool) -> Self {
        Self { id: BrokerId(id), is_broker, is_controller, rack: None }
    }

    /// Whether it is a controller that starts as an observer, not as an initial voter.
    #[must_use]
    pub(crate) fn is_spare(&self) -> bool {
        self.is_controller && self.id.0 >= FIRST_SPARE
    }

    /// The machine's address.
    #[must_use]
    pub(crate) fn address(&self) -> IpAddr {
        address_of(self.id)
    }

    /// The controller's directory id, if the initial voters are set at format time.
    #[must_use]
    pub(crate) fn controllers_directory(&self) -> DirectoryId {
        let number = u128::try_from(self.id.0).expect("node ids are not negative");
        Uuid((1 << 64 | number).to_be_bytes())
    }
}

/// The address of the node with this id.
///
/// # Panics
/// If the id is outside 0 to 255.
#[must_use]
pub(crate) fn address_of(id: BrokerId) -> IpAddr {
    let host = u8::try_from(id.0).expect("node ids fit a byte");
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, host))
}

impl ClusterSpec {
    /// A single node, which formats itself.
    #[must_use]
    pub(crate) fn single() -> Self {
        Self::of(vec![NodeSpec::new(1, true, true)])
    }

    /// A cluster of nodes that are both broker and controller.
    #[must_use]
    pub fn combined(nodes: i32) -> Self {
        Self::of((1..=nodes).map(|id| NodeSpec::new(id, true, true)).collect())
    }

    /// A cluster of dedicated controllers, with ids from 101, and dedicated brokers.
    #[must_use]
    pub fn separate(controllers: i32, brokers: i32) -> Self {
        let brokers = (1..=brokers).map(|id| NodeSpec::new(id, true, false));
        let controllers = (101..=100 + controllers).map(|id| NodeSpec::new(id, false, true));
        Self::of(brokers.chain(controllers).collect())
    }

    fn of(nodes: Vec<NodeSpec>) -> Self {
        Self {
            nodes,
            settings: Vec::new(),
            has_initial_controllers: false,
            metadata_version: MetadataVersion::CURRENT,
            sets_replication: true,
        }
    }

    /// A cluster chosen by the seed: three or five combined nodes, or separate roles. Only separate
    /// roles let the controller elect a leader while most brokers are down.
    #[must_use]
    pub(crate) fn random() -> Self {
        let mut rng = task_rng();
        let spec = match rng.gen_range(0..20) {
            0 => Self::separate(7, 3),
            1..3 => Self::combined(5),
            3..8 => Self::separate(3, 3),
            8..10 => Self::separate(1, 3),
            _ => Self::combined(3),
        };
        let lag = if rng.gen_bool(0.5) { 1_000 } else { rng.gen_range(1_000..10_000) };
        let session = if rng.gen_bool(0.5) { 9_000 } else { rng.gen_range(2_000..9_000) };
        // Either the broker stops writing before the disk is full, or it runs into ENOSPC.
        let free = if rng.gen_bool(0.5) { 1_000_000 } else { 0 };
        let spec = spec
            .with(format!("ottla.log.dir.free.bytes.min={free}"))
            .with(format!("ottla.fetch.verify.every.read={}", rng.gen_bool(0.25)))
            .with(format!("replica.lag.time.max.ms={lag}"))
            .with(format!("broker.session.timeout.ms={session}"))
            .with_snapshots(rng.gen_range(5..200), rng.gen_range(0..50));
        let spec = if rng.gen_bool(0.25) { spec.with_two_log_dirs() } else { spec };
        let spec = if rng.gen_bool(0.5) { spec.in_racks() } else { spec };
        if rng.gen_bool(0.5) { spec.with_unset_replication() } else { spec }
    }

    /// Leaves the replication factor and the minimum ISR to the cluster.
    #[must_use]
    pub(crate) fn with_unset_replication(self) -> Self {
        Self { sets_replication: false, ..self }
    }

    /// Gives every node two log directories, which can fail independently.
    #[must_use]
    pub fn with_two_log_dirs(self) -> Self {
        self.with(format!("log.dirs={LOG_DIR},{SECOND_LOG_DIR}"))
    }

    /// Adds a `key=value` setting for every node.
    #[must_use]
    pub fn with(mut self, setting: impl Into<String>) -> Self {
        self.settings.push(setting.into());
        self
    }

    /// Takes a metadata snapshot every `entries` entries, and keeps `kept` entries before it in the
    /// log. A node that lags further receives the snapshot.
    #[must_use]
    pub(crate) fn with_snapshots(self, entries: u64, kept: u64) -> Self {
        let spec = self.with(format!("ottla.metadata.snapshot.entries={entries}"));
        spec.with(format!("ottla.metadata.log.entries.kept={kept}"))
    }

    /// Formats the cluster at the `metadata.version` of the previous release.
    pub(crate) fn at_previous_level(self) -> Self {
        Self { metadata_version: MetadataVersion::PREVIOUS, ..self }
    }

    /// Spreads the nodes over three racks.
    #[must_use]
    pub fn in_racks(mut self) -> Self {
        for (node, rack) in self.nodes.iter_mut().zip(["a", "b", "c"].into_iter().cycle()) {
            node.rack = Some(rack);
        }
        self
    }

    /// Sets the initial voters at format time, so that a controller with a lost disk can be
    /// replaced.
    #[must_use]
    pub(crate) fn with_initial_controllers(mut self) -> Self {
        self.has_initial_controllers = true;
        self
    }

    /// Adds dedicated controllers, with ids from 151, that start as observers. No other node's
    /// configuration names them.
    #[must_use]
    pub(crate) fn with_spare_controllers(mut self, count: i32) -> Self {
        let ids = FIRST_SPARE..FIRST_SPARE + count;
        self.nodes.extend(ids.map(|id| NodeSpec::new(id, false, true)));
        self
    }

    fn initial_voters(&self) -> impl Iterator<Item = &NodeSpec> {
        self.nodes.iter().filter(|node| node.is_controller && !node.is_spare())
    }

    /// The initial controllers with which a node is formatted.
    #[must_use]
    pub(crate) fn initial_controllers(&self, to: &NodeSpec) -> InitialControllers {
        if to.is_spare() {
            // A newcomer with a known directory id, so that its disk can be replaced too.
            return InitialControllers::Replaced(to.controllers_directory());
        }
        if !self.has_initial_controllers || !to.is_controller {
            return InitialControllers::Configured;
        }
        let controllers = self.initial_voters().map(|node| InitialController {
            id: node.id,
            address: Address::new(&self.host_of(node), CONTROLLER_PORT),
            directory_id: node.controllers_directory(),
        });
        InitialControllers::Known(controllers.collect())
    }

    /// Whether the cluster has one node.
    #[must_use]
    pub(crate) fn is_single(&self) -> bool {
        self.nodes.len() == 1
    }

    /// The number of brokers.
    #[must_use]
    pub(crate) fn brokers(&self) -> usize {
        self.nodes.iter().filter(|node| node.is_broker).count()
    }

    /// All settings of a node, as `key=value` strings.
    #[must_use]
    pub(crate) fn settings_of(&self, node: &NodeSpec) -> Vec<String> {
        let host = self.host_of(node);
        let mut settings = vec![format!("node.id={}", node.id)];
        let name = if self.is_secured() { security::BROKER_LISTENER } else { "PLAINTEXT" };
        let listeners = [
            (node.is_broker, format!("{name}://{host}:{BROKER_PORT}")),
            (node.is_controller, format!("CONTROLLER://{host}:{CONTROLLER_PORT}")),
        ];
        let listeners = listeners.into_iter().filter(|(is_enabled, _)| *is_enabled);
        let listeners: Vec<String> = listeners.map(|(_, listener)| listener).collect();
        settings.push(format!("listeners={}", listeners.join(",")));
        settings.push(format!("log.dirs={LOG_DIR}"));
        settings.extend(SETTINGS.iter().map(|set| (*set).to_owned()));
        if !self.is_single() {
            settings.extend(self.cluster_settings(node));
        }
        settings.extend(self.settings.iter().filter(|it| *it != host_names::MARKER).cloned());
        settings
    }

    fn cluster_settings(&self, node: &NodeSpec) -> Vec<String> {
        let roles = match (node.is_broker, node.is_controller) {
            (true, true) => "broker,controller",
            (true, false) => "broker",
            _ => "controller",
        };
        let voters = self.initial_voters();
        let server = |node: &NodeSpec| format!("{}:{CONTROLLER_PORT}", self.host_of(node));
        let (key, voters): (_, Vec<_>) = match self.has_initial_controllers || node.is_spare() {
            true => ("bootstrap.servers", voters.map(server).collect()),
            false => {
                ("voters", voters.map(|node| format!("{}@{}", node.id, server(node))).collect())
            }
        };
        let mut settings = vec![
            format!("process.roles={roles}"),
            "controller.listener.names=CONTROLLER".to_owned(),
            format!("controller.quorum.{key}={}", voters.join(",")),
            format!("metadata.log.dir={METADATA_DIR}"),
        ];
        settings.extend(CLUSTER_SETTINGS.iter().map(|set| (*set).to_owned()));
        // At the previous level, an unset minimum ISR is 1.
        if self.sets_replication || self.metadata_version < MetadataVersion::CURRENT {
            settings.extend(REPLICATION_SETTINGS.map(str::to_owned));
        }
        settings.extend(node.rack.map(|rack| format!("broker.rack={rack}")));
        settings
    }
}
