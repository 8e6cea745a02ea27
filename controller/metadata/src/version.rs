//! The `metadata.version` feature, which gates the record types and versions that may be written.
//!
//! During a rolling upgrade, the cluster writes only what its oldest build can read. An
//! administrator raises the level after every node is upgraded. Until then, each node can be rolled
//! back to its previous build.

/// A level of `metadata.version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MetadataVersion(i16);

impl MetadataVersion {
    /// The feature's name.
    pub const FEATURE: &'static str = "metadata.version";
    /// The lowest level that this build can read. It also applies before any level is finalised.
    pub const OLDEST: Self = Self(1);
    /// The level of the last release, and the lowest at which this build serves.
    pub const PREVIOUS: Self = Self(7);
    /// The level of this release. A new cluster starts with it.
    pub const CURRENT: Self = Self(8);
    /// The first level at which records carry a fence reason.
    pub const FENCE_REASONS: Self = Self(2);
    /// The first level at which partitions can be reassigned.
    pub const REASSIGNMENT: Self = Self(3);
    /// The first level at which a registration lists cordoned log directories (KIP-1066).
    pub const CORDONED_LOG_DIRS: Self = Self(3);
    /// The first level at which a broker moves replicas between its log directories (KIP-113).
    pub const LOG_DIR_MOVES: Self = Self(3);
    /// The first level at which a silent or slow broker loses its leaderships before its session
    /// expires.
    pub const FAST_FAILOVER: Self = Self(3);
    /// The first level at which the voters can change.
    pub const VOTER_CHANGES: Self = Self(3);
    /// The first level that records the quorum's generation.
    pub const QUORUM_GENERATION: Self = Self(3);
    /// The first level with configurations of groups and of client metrics.
    pub const GROUP_AND_CLIENT_CONFIGS: Self = Self(3);
    /// The first level with ACLs, SCRAM credentials, delegation tokens and client quotas.
    pub const SECURITY: Self = Self(4);
    /// The first level at which elections compare logs, and replicas report and repair damage.
    pub const REPLICA_REPAIR: Self = Self(5);
    /// The first level with the history of the metadata log.
    pub const HISTORY: Self = Self(5);
    /// The first level with tiered topics.
    pub const TIERED_STORAGE: Self = Self(5);
    /// The first level with mirrors.
    pub const MIRRORING: Self = Self(5);
    /// The first level at which log directories have a journal.
    pub const JOURNAL: Self = Self(5);
    /// The first level at which a replica drops committed records only for a recorded reason.
    pub const PROTECTED_RECORDS: Self = Self(6);

    /// The first level that records the object store's id, and the partitions that have a manifest.
    pub const STORE_IDENTITY: Self = Self(6);
    /// The first level that stores a mirror's findings, and the differences that a promotion accepts.
    pub const MIRROR_FINDINGS: Self = Self(6);
    /// The first level that stores the blocking differences of a mirror's last comparison, for a failover.
    pub const MIRROR_DIFFERENCES: Self = Self(7);
    /// The first level at which a share-partition's state is stored as changes, with the epochs of its log.
    pub const SHARE_STATE_CHANGES: Self = Self(6);

    /// The first level at which every broker can lead `_schemas` for the schema registry, and validates records.
    pub const SCHEMA_REGISTRY: Self = Self(6);
    /// The first level at which every broker reads Protobuf schemas with groups, and all built-in types.
    pub const PROTOBUF_GROUPS: Self = Self(7);

    /// The first level at which every broker has a trash, and needs no free space to set records aside.
    /// From this level a deleted topic can be undeleted.
    pub const TRASH: Self = Self(7);
    /// The first level at which a cluster records its life, and names it in the object store.
    pub const LIVES: Self = Self(7);
    /// The first level at which a registration lists the brokers that cannot connect to it.
    pub const REACHABILITY: Self = Self(7);
    /// The first level at which every broker takes part in the restore of a backup.
    pub const BACKUP_RESTORE: Self = Self(7);
    /// The first level at which an election that may have lost records leaves a notice.
    pub const LOSS_NOTICES: Self = Self(7);

    /// Converts a level number. Returns `None` if this build does not support it.
    #[must_use]
    pub fn from_level(level: i16) -> Option<Self> {
        (Self::OLDEST.0..=Self::CURRENT.0).contains(&level).then_some(Self(level))
    }

    /// Creates any level, even one that this build does not support.
    #[cfg(test)]
    pub(crate) fn for_tests(level: i16) -> Self {
        Self(level)
    }

    /// The level's number.
    #[must_use]
    pub const fn level(self) -> i16 {
        self.0
    }
}

impl std::fmt::Display for MetadataVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
