//! The options of a run.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::PathBuf,
    time::Duration,
};

use jepsen::AnomalyKind;
use serde::Serialize;

/// A kind of operations, with its own topics, threads and checkers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Workload {
    /// Sends, and polls of manually assigned partitions.
    Assign,
    /// Sends, and polls by the members of a group.
    Subscribe,
    /// Transactions that poll, send and commit their group's offsets.
    Transactions,
    /// Committed offsets as registers.
    Offsets,
    /// Topic configurations as registers.
    Configs,
    /// Sends, and polls and acknowledgements by the members of a share group. It runs only if it is
    /// chosen, and always through the `client` crate.
    Share,
}

impl Workload {
    /// Every workload.
    pub const ALL: [Self; 6] = [
        Self::Assign,
        Self::Subscribe,
        Self::Transactions,
        Self::Offsets,
        Self::Configs,
        Self::Share,
    ];

    /// The name on the command line and in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.checked_as().name()
    }

    pub(crate) fn checked_as(self) -> jepsen::Workload {
        match self {
            Self::Assign => jepsen::Workload::Assign,
            Self::Subscribe => jepsen::Workload::Subscribe,
            Self::Transactions => jepsen::Workload::Transactions,
            Self::Offsets => jepsen::Workload::Offsets,
            Self::Configs => jepsen::Workload::Configs,
            Self::Share => jepsen::Workload::Share,
        }
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Kafka's `acks`, for the sends outside transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub enum Acks {
    /// All in-sync replicas, with idempotence and retries.
    #[default]
    #[serde(rename = "all")]
    All,
    /// The leader only. A send is not retried, so the client causes no duplicate.
    #[serde(rename = "1")]
    Leader,
}

/// Kafka's `group.protocol`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum GroupProtocol {
    /// The group leader assigns the partitions.
    #[default]
    Classic,
    /// The coordinator assigns them (KIP-848).
    Consumer,
}

/// The source of faults.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub enum Nemesis {
    /// No faults.
    #[default]
    None,
    /// The user's commands.
    Commands(FaultCommands),
    /// The parent process, which reports its faults on standard input, and closes it once the
    /// cluster is healed.
    Parent,
}

/// Shell commands that start and stop a fault.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FaultCommands {
    /// Starts the fault.
    pub start: String,
    /// Stops it. `None` if the cluster recovers by itself.
    pub stop: Option<String>,
    /// The time before each fault, and the duration of each.
    pub interval: Duration,
}

impl FaultCommands {
    /// A fault that alternates with a quiet period of the same length.
    #[must_use]
    pub fn new(start: String, stop: Option<String>, interval: Duration) -> Self {
        Self { start, stop, interval }
    }
}

/// The options of a run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// How long the workloads run.
    pub time: Duration,
    /// How long the final commits may take, including the cluster's recovery, and then the final reads.
    pub recovery_time: Duration,
    /// The workloads. If empty, all that the cluster supports, except [`Workload::Share`].
    pub workloads: BTreeSet<Workload>,
    /// The limit on a workload's operations per second. At least 1.
    pub rate: u32,
    /// The limit on a workload's operations.
    pub operations_max: u64,
    /// The number of threads per workload. At least 1.
    pub concurrency: u32,
    /// The seed of the operations. Timing differs between runs all the same.
    pub seed: u64,
    /// The acknowledgements that a send waits for.
    pub acks: Acks,
    /// The protocol of the consumer groups.
    pub group_protocol: GroupProtocol,
    /// The replication factor. `None` for 3, or the number of brokers if that is lower.
    pub replication_factor: Option<i16>,
    /// Configurations of the topics that hold records.
    pub topic_configs: BTreeMap<String, String>,
    /// The start of every name. A random id follows it.
    pub prefix: String,
    /// The directory for the history, logs and report. `None` for one that is named after the run.
    pub directory: Option<PathBuf>,
    /// A shell command that runs a client program. `None` for the `client` crate.
    pub client_program: Option<String>,
    /// The file of client properties, for the client program.
    pub command_config: Option<PathBuf>,
    /// The source of faults.
    pub nemesis: Nemesis,
    /// Anomalies that leave the history valid.
    pub tolerated: BTreeSet<AnomalyKind>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            time: Duration::from_secs(60),
            recovery_time: Duration::from_secs(120),
            workloads: BTreeSet::new(),
            rate: 100,
            operations_max: 200_000,
            concurrency: 5,
            seed: 0,
            acks: Acks::All,
            group_protocol: GroupProtocol::Classic,
            replication_factor: None,
            topic_configs: BTreeMap::new(),
            prefix: "ottla-verify".to_owned(),
            directory: None,
            client_program: None,
            command_config: None,
            nemesis: Nemesis::None,
            tolerated: BTreeSet::new(),
        }
    }
}
