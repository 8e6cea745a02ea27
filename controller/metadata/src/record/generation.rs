//! The record of a disaster recovery.

use std::fmt;

use protocol::{BrokerId, Timestamp, TopicId, TopicName, Uuid};

protocol::wire_struct! {
    /// One history of the metadata log. A cluster starts in generation 0, and each disaster recovery
    /// starts the next.
    #[derive(Copy, Eq)]
    QuorumGeneration {
        number: i32 { 0.. },
        /// Random, to distinguish two recoveries that chose the same number. Zero in generation 0.
        id: Uuid { 0.. },
    }
}

impl QuorumGeneration {
    /// Whether a disaster recovery started this generation.
    #[must_use]
    pub fn is_recovered(self) -> bool {
        self.number > 0
    }

    /// Whether this generation replaces `other`. Of two with the same number, neither does.
    #[must_use]
    pub fn supersedes(self, other: Self) -> bool {
        self.number > other.number
    }
}

impl fmt::Display for QuorumGeneration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.is_recovered() {
            true => write!(f, "{} ({})", self.number, self.id),
            false => write!(f, "{}", self.number),
        }
    }
}

protocol::stored! {
    /// The whole state of the last disaster recovery. Each record replaces the previous one.
    #[derive(Eq)]
    type 65, versions 0..=0;
    RecoveryRecord {
        generation: QuorumGeneration { 0.. },
        recovered_at: Timestamp { 0.. },
        /// Whether the operator has yet to finish the recovery. Retention, compaction and automatic
        /// balancing are suspended until then.
        is_open: bool { 0.. },
        /// Whether the brokers' first log reports are incomplete. No topic or partition is created
        /// until then, because any name may belong to logs that this metadata does not know.
        is_collecting: bool { 0.. },
        /// Brokers whose reports are awaited although they are not registered.
        expected_brokers: Vec<BrokerId> { 0.. },
        /// Brokers whose reports are not awaited.
        lost_brokers: Vec<BrokerId> { 0.. },
        /// The names of unknown topics that have kept logs. No new topic may take them.
        reserved_names: Vec<TopicName> { 0.. },
        /// The topics whose kept logs the brokers delete.
        discarded_topics: Vec<TopicId> { 0.. },
        /// Whether the operator has let the cluster write to the object store while the recovery is open.
        has_store: bool { 0.., tag 0 },
    }
}
