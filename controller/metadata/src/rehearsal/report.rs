//! The result of a rehearsal, which is also its JSON format.

use protocol::BrokerId;
use serde::Serialize;

use crate::health::ReplicationState;

/// The result of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The index of the metadata log that the predictions start from.
    pub metadata_index: i64,
    /// Whether there is no finding, neither now nor after any of the losses.
    pub survives: bool,
    /// The brokers and voters, by id.
    pub nodes: Vec<Node>,
    /// The services that have stopped already. A loss lists only those that get worse.
    pub degraded: Vec<Finding>,
    /// The losses: the worst first, or in the order of a rolling restart.
    pub losses: Vec<Outcome>,
    /// The conditions under which the predictions hold, for people.
    pub assumptions: Vec<String>,
}

/// A broker or a voter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Node {
    /// Its `node.id`.
    pub id: i32,
    /// Its `broker.rack`. A dedicated controller has none.
    pub zone: Option<String>,
    /// Whether it is a registered broker.
    pub is_broker: bool,
    /// Whether it is a voter of the controller quorum.
    pub is_voter: bool,
    /// Whether it is active as a broker and caught up as a voter, as far as it has these roles.
    pub is_live: bool,
    /// A broker's online log directories.
    pub disks: Vec<Disk>,
}

/// A log directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Disk {
    /// The directory's id.
    pub id: String,
    /// Unknown if the directory has no replica, or its broker does not respond.
    pub path: Option<String>,
}

/// The effect of one loss, or of one node's restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Outcome {
    /// The loss as a value of `--lose`, such as `2`, `zone=b` or `disk=2:/data`.
    pub loss: String,
    /// The lost nodes.
    pub nodes: Vec<i32>,
    /// The quorum without them.
    pub quorum: QuorumOutcome,
    /// The problems, in the order of [`FindingKind`]. Empty if the cluster survives the loss.
    pub findings: Vec<Finding>,
    /// The steps that remove the findings.
    pub fixes: Vec<Fix>,
    /// `None` for a restart.
    pub space: Option<Space>,
    /// For [`Plan::Lose`](super::Plan::Lose), every partition that loses a replica or stops; all
    /// others stay as they are. For the other plans, only the partitions that are part of a finding.
    pub partitions: Vec<Prediction>,
}

/// The controller quorum after a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct QuorumOutcome {
    /// Whether a majority is left.
    pub survives: bool,
    /// The number of voters.
    pub voters: usize,
    /// The number of voters that are available and not lost.
    pub left: usize,
    /// The size of a majority.
    pub needed: usize,
}

impl QuorumOutcome {
    /// `voters` has each voter, and whether it is available now.
    pub(crate) fn of(voters: impl Iterator<Item = (BrokerId, bool)>, lost: &[BrokerId]) -> Self {
        let (mut count, mut left) = (0, 0);
        for (id, is_available) in voters {
            count += 1;
            left += usize::from(is_available && !lost.contains(&id));
        }

        let needed = count / 2 + 1;
        Self { survives: left >= needed, voters: count, left, needed }
    }
}

/// The requests that a partition serves, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Service {
    /// None: the partition has no leader that serves.
    Offline,
    /// Committed records can be read, but no write with `acks=all` succeeds.
    NoAcksAll,
    /// All requests.
    Works,
}

impl Service {
    /// The service of a partition with `isr` members in its ISR.
    pub(crate) fn of(has_leader: bool, isr: usize, factor: usize, min_isr: usize) -> Self {
        match ReplicationState::of(has_leader, isr, factor, min_isr) {
            ReplicationState::Offline => Self::Offline,
            ReplicationState::UnderMinIsr => Self::NoAcksAll,
            ReplicationState::UnderReplicated | ReplicationState::Healthy => Self::Works,
        }
    }
}

/// A partition's state in the metadata, and its service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct PartitionState {
    /// Without a quorum, this stays a lost node.
    pub leader: Option<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// The eligible leader replicas.
    pub elr: Vec<i32>,
    /// The requests that the partition serves.
    pub service: Service,
}

/// The effect of a loss on one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Prediction {
    /// The topic's name.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The assigned replicas before the loss.
    pub replicas: Vec<i32>,
    /// The state now.
    pub before: PartitionState,
    /// The state once the controller has reacted, and before any replica has caught up. It is that
    /// of fencing the nodes in the order of [`Outcome::nodes`], unless another serves less.
    pub after: PartitionState,
    /// Whether another order of fencing gives another leader, ISR or ELR.
    pub depends_on_order: bool,
    /// Whether the new leader may lack committed records, which are then lost at once.
    pub is_unclean_election: bool,
    /// Set if every replica that has all committed records is lost.
    pub records_lost: Option<RecordLoss>,
}

impl Prediction {
    /// Whether the partition serves fewer requests than before.
    #[must_use]
    pub fn stops(&self) -> bool {
        self.after.service < self.before.service
    }

    /// Whether the partition is part of a finding.
    #[must_use]
    pub fn is_problem(&self) -> bool {
        self.stops() || self.is_unclean_election || self.records_lost.is_some()
    }
}

/// The records of a partition if the lost disks never return. The numbers are ranges of offsets,
/// which have fewer records after compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RecordLoss {
    /// The committed records that neither another replica nor the bucket is known to have. `None`
    /// if the number is unknown.
    pub records: Option<u64>,
    /// The records that tiered storage keeps.
    pub in_bucket: u64,
}

/// The disk space for new replicas in place of the lost ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Space {
    /// The size of the lost replicas that can be copied from another.
    pub needed_bytes: u64,
    /// The free space of the remaining disks, after the reassignments in progress.
    pub free_bytes: u64,
    /// Whether every remaining broker has reported its free space.
    pub is_known: bool,
    /// The replicas that fit on no broker that lacks their partition.
    pub replicas_without_space: usize,
    /// The replicas that need a new broker, because all others have their partition or are cordoned.
    pub replicas_without_broker: usize,
}

impl Space {
    pub(super) fn is_short(&self) -> bool {
        self.is_known && self.replicas_without_space > 0
    }
}

/// The kinds of findings, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum FindingKind {
    /// The voters lose their majority.
    Quorum,
    /// Replicas that may lack committed records become leaders.
    UncleanElection,
    /// Records are lost if the disks never return.
    RecordsLost,
    /// Partitions have no leader.
    Offline,
    /// Partitions refuse writes with `acks=all`.
    NoAcksAll,
    /// Partitions of `__consumer_offsets` stop.
    Groups,
    /// Partitions of `__transaction_state` stop.
    Transactions,
    /// Partitions of `__share_group_state` stop.
    ShareGroups,
    /// The schema registry's topic stops.
    Schemas,
    /// The remaining disks cannot hold the lost replicas.
    Space,
}

impl FindingKind {
    /// The name in text.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Quorum => "quorum",
            Self::UncleanElection => "unclean election",
            Self::RecordsLost => "records lost",
            Self::Offline => "offline",
            Self::NoAcksAll => "no acks=all",
            Self::Groups => "groups",
            Self::Transactions => "transactions",
            Self::ShareGroups => "share groups",
            Self::Schemas => "schemas",
            Self::Space => "space",
        }
    }
}

/// One kind of problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// The kind.
    pub kind: FindingKind,
    /// The number of partitions; of missing voters for the quorum, and of replicas for space.
    pub count: usize,
    /// For an internal topic, the share of its partitions that stop, rounded up.
    pub percent: Option<usize>,
    /// The details, for people.
    pub message: String,
}

/// A step towards surviving a loss.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Fix {
    /// The findings that need this step.
    pub findings: Vec<FindingKind>,
    /// The step, for people.
    pub advice: String,
    /// A line for a POSIX shell, without the flags that name the cluster. `None` if the step needs
    /// another machine, or a node to be started.
    pub command: Option<String>,
}
