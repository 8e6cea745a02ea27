//! The records of deleted topics, and of the topics that come back from the trash.

use protocol::{
    BrokerId, Context, DecodeError, LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId, Reader,
    Sink, Timestamp, TopicId, TopicName, Uuid, Wire,
};

use super::{ConfigRecord, MirrorTopicRecord, PartitionRecord};

protocol::stored! {
    /// Keeps a topic's present state for an undelete. The record that removes the topic follows.
    type 100, versions 0..=0;
    TrashTopicRecord {
        topic_id: TopicId { 0.. },
        deleted_at: Timestamp { 0.. },
    }

    /// The whole state of a topic that can be undeleted. Only in snapshots.
    ///
    /// Nested records are encoded at its version, so that follows the latest of [`PartitionRecord`].
    type 101, versions 2..=2;
    DeletedTopicRecord {
        topic_id: TopicId { 0.. },
        name: TopicName { 0.. },
        deleted_at: Timestamp { 0.. },
        partitions: Vec<PartitionRecord> { 0.. },
        configs: Vec<ConfigRecord> { 0.. },
        mirror: Option<MirrorTopicRecord> { 0.. },
        former_names: Vec<TopicName> { 0.. },
        next_producer_id: ProducerId { 0.. },
    }

    /// Gives up a deleted topic, which lets brokers erase its logs. If a deletion skips the trash,
    /// it follows the record that removes the topic.
    type 102, versions 0..=0;
    PurgedTopicRecord {
        topic_id: TopicId { 0.. },
        name: TopicName { 0.. },
        deleted_at: Timestamp { 0.. },
        purged_at: Timestamp { 0.. },
        /// The brokers that had a replica, ascending.
        brokers: Vec<BrokerId> { 0.. },
        /// Only for the cluster's events. Snapshots do not keep it.
        reason: PurgeReason { 0.. },
    }

    /// Drops a purged topic, or the restoration and the outcomes of an existing one.
    type 103, versions 0..=0;
    ForgetTrashRecord {
        topic_id: TopicId { 0.. },
    }

    /// The fact that an existing topic's logs come from the trash.
    #[derive(Eq)]
    type 104, versions 0..=0;
    RestoredTopicRecord {
        topic_id: TopicId { 0.. },
        restored_at: Timestamp { 0.. },
        /// Indexed by partition number. Partitions that were added later are not listed.
        partitions: Vec<RestoredPartition> { 0.. },
        /// The other names by which a running transaction may know the topic, sorted.
        former_names: Vec<TopicName> { 0.. },
        /// The first producer id that was unallocated at the topic's latest deletion.
        next_producer_id: ProducerId { 0.. },
    }

    /// Adds outcomes of transactions that have ended while their topic was deleted.
    type 105, versions 0..=0;
    TxnOutcomesRecord {
        topic_id: TopicId { 0.. },
        outcomes: Vec<TxnOutcome> { 0.. },
        /// Whether a limit or a disaster recovery may have left out an outcome. The topic then gets
        /// no further ones, which would be mistaken for it.
        is_incomplete: bool { 0.. },
    }
}

protocol::wire_struct! {
    /// A partition whose log comes from the trash.
    #[derive(Copy, Eq)]
    RestoredPartition {
        /// The partition's first leader epoch. All restored records have lower ones, and no record
        /// that was written since.
        first_leader_epoch: LeaderEpoch { 0.. },
        /// The entry that the replica adopts. Zero after an undelete, where each replica takes its
        /// own entry of the deleted topic.
        entry_id: Uuid { 0.. },
    }
}

protocol::wire_struct! {
    /// The marker that a partition has missed while its topic was deleted.
    #[derive(Copy, Eq)]
    TxnOutcome {
        partition: PartitionIndex { 0.. },
        producer_id: ProducerId { 0.. },
        /// The partition's leader epoch at the deletion. It tells apart the deletions of a topic.
        leader_epoch: LeaderEpoch { 0.. },
        producer_epoch: ProducerEpoch { 0.. },
        is_committed: bool { 0.. },
        coordinator_epoch: i32 { 0.. },
    }
}

/// Why a deleted topic is given up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PurgeReason {
    /// A request has purged it, or its deletion has skipped the trash.
    #[default]
    Requested = 0,
    /// Its time in the trash was up.
    Expired = 1,
    /// The trash had too many topics or partitions.
    OverLimit = 2,
}

impl Wire for PurgeReason {
    fn encode(&self, out: &mut impl Sink, cx: Context) {
        (*self as i8).encode(out, cx);
    }

    fn decode(from: &mut Reader, cx: Context) -> Result<Self, DecodeError> {
        match i8::decode(from, cx)? {
            0 => Ok(Self::Requested),
            1 => Ok(Self::Expired),
            2 => Ok(Self::OverLimit),
            _ => Err(DecodeError::Invalid("unknown reason for a purge")),
        }
    }
}

impl RestoredTopicRecord {
    /// Looks up a partition by index.
    #[must_use]
    pub fn partition(&self, index: PartitionIndex) -> Option<RestoredPartition> {
        self.partitions.get(usize::try_from(index.0).ok()?).copied()
    }
}
