//! The planner's output.

use std::{collections::BTreeMap, fmt};

use protocol::{BrokerId, TopicPartition};

/// The moves that reach the planner's goals.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    /// At most one move for each partition, the most urgent first.
    pub moves: Vec<Move>,
    /// The replicas that have to leave their broker, and cannot.
    pub blocked: Vec<Blocked>,
    /// Each broker's load before and after the moves.
    pub loads: BTreeMap<BrokerId, (BrokerLoad, BrokerLoad)>,
    /// Whether some moves serve only to even out bytes.
    pub evens_bytes: bool,
    /// Whether the planner stopped at its work limit. A plan made after these moves continues.
    pub is_partial: bool,
}

/// A new replica list for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Move {
    /// The partition.
    pub partition: TopicPartition,
    /// The replicas that the plan assumed. The move is void if they have changed.
    pub from: Vec<BrokerId>,
    /// The new replicas, with the preferred leader first.
    pub to: Vec<BrokerId>,
    /// The size of one replica.
    pub bytes: u64,
    /// The most urgent goal that the move serves.
    pub reason: MoveReason,
}

impl Move {
    /// The brokers that have to copy the partition.
    pub fn added(&self) -> impl Iterator<Item = BrokerId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    /// The bytes that those brokers copy in total.
    #[must_use]
    pub fn bytes_to_copy(&self) -> u64 {
        self.bytes.saturating_mul(self.added().count() as u64)
    }
}

/// Why a partition moves, from most to least urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MoveReason {
    /// A replica is on a leaving broker.
    Evacuation,
    /// A topic that grows with the cluster has too few replicas.
    Replication,
    /// The replicas use fewer racks than they could.
    Racks,
    /// Replicas or bytes are uneven.
    Balance,
    /// Leaders are uneven. Only the order of the replicas changes, so no data moves.
    Leader,
}

impl MoveReason {
    /// The name in logs and JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Evacuation => "evacuation",
            Self::Replication => "replication",
            Self::Racks => "racks",
            Self::Balance => "balance",
            Self::Leader => "leader",
        }
    }
}

/// A replica that cannot leave its broker.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Blocked {
    /// The partition.
    pub partition: TopicPartition,
    /// The leaving broker.
    pub broker: BrokerId,
    /// The reason.
    pub obstacle: Obstacle,
}

/// Why a replica cannot leave its broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The partition has no leader to copy from, and the replica may hold the only complete log.
    Offline,
    /// Every broker that takes replicas has one of this partition already.
    TooFewBrokers {
        /// The partition's replication factor.
        replication_factor: usize,
    },
    /// Every possible target would leave the partition in fewer racks.
    TooFewRacks,
    /// No possible target has the free space.
    NoSpace {
        /// The replica's size.
        bytes: u64,
    },
}

impl fmt::Display for Blocked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { partition, broker, obstacle } = self;
        match obstacle {
            Obstacle::Offline => write!(
                f,
                "{partition} has no leader, and its replica on broker {broker} may hold the only \
                 complete log"
            ),
            Obstacle::TooFewBrokers { replication_factor } => write!(
                f,
                "too few brokers: {partition} has replication factor {replication_factor}, and no \
                 other broker that is up and not cordoned can replace broker {broker}"
            ),
            Obstacle::TooFewRacks => write!(
                f,
                "too few racks: every broker that can replace broker {broker} is in a rack that \
                 already has a replica of {partition}"
            ),
            Obstacle::NoSpace { bytes } => write!(
                f,
                "full targets: no broker that can replace broker {broker} has free space for the \
                 {bytes} bytes of {partition}"
            ),
        }
    }
}

/// The replicas of one broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BrokerLoad {
    /// Their number.
    pub replicas: usize,
    /// The number of them that are preferred leaders.
    pub leaders: usize,
    /// Their total size.
    pub bytes: u64,
}
