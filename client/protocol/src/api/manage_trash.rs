//! ManageTrash (key 10100, an Ottla extension): describes, undeletes and purges deleted topics, and creates a
//! topic from trash entries. A broker forwards it to the controller.

use crate::{
    BrokerId, DirectoryId, ErrorCode, LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId,
    Timestamp, TopicId, TopicName, Uuid,
};

/// Describes the topics that can be undeleted: those among `topic_ids`, or else those that had the name `name`,
/// or else all.
pub const DESCRIBE: i8 = 0;
/// Undeletes the one topic in `topic_ids`, as `name` if that is set. Uses `replace`.
pub const UNDELETE: i8 = 1;
/// Creates the topic `name`, with one partition for each of `entries`.
pub const RESTORE_ENTRIES: i8 = 2;
/// Gives up the deleted topics among `topic_ids`. It skips the ids that are unknown or already purged, and is
/// refused if one belongs to an existing topic.
pub const PURGE: i8 = 3;

crate::api! {
    key ManageTrash, versions 0..=0, flexible 0..;

    /// One action, with the fields that its constant names.
    request ManageTrashRequest {
        action: i8 { 0.. },
        validate_only: bool { 0.. },
        topic_ids: Vec<TopicId> { 0.. },
        name: Option<TopicName> { 0.. },
        /// Whether to delete the topic that has the name now, into the trash.
        replace: bool { 0.. },
        entries: Vec<EntryToRestore> { 0.. },
        /// Whether the descriptions include the partitions and the configuration. Those of an undelete always do.
        include_details: bool { 0.. },
    }

    /// The result.
    response ManageTrashResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// How long a topic that is deleted now can be undeleted; 0 if it cannot.
        retention_ms: i64 { 0.. },
        /// The topics that were described, undeleted or purged, in their state before the action. The latest
        /// deletion is first.
        topics: Vec<DeletedTopicDescription> { 0.. },
        /// The topic that was undeleted or created.
        topic_id: TopicId { 0.. },
        /// The topic that an undelete has replaced; zero if none.
        replaced_topic_id: TopicId { 0.. },
    }

    /// A trash entry that becomes a partition, with the values of DescribeTrash.
    struct EntryToRestore {
        entry_id: Uuid { 0.. },
        broker_id: BrokerId { 0.. },
        directory_id: DirectoryId { 0.. },
        /// The entry's last leader epoch. The partition starts with a higher one.
        last_epoch: LeaderEpoch { 0.. },
    }

    /// A deleted topic.
    struct DeletedTopicDescription {
        topic_id: TopicId { 0.. },
        name: TopicName { 0.. },
        deleted_at: Timestamp { 0.. },
        /// When it is purged. A broker whose volume is filling up erases its logs earlier.
        expires_at: Timestamp { 0.. },
        partition_count: i32 { 0.. },
        /// The topic that has this name now; zero if none.
        current_topic_id: TopicId { 0.. },
        /// Whether it has objects in tiered storage, which stay until it is purged.
        is_tiered: bool { 0.. },
        /// The mirror that was copying it. It comes back as a writable topic.
        mirror: Option<String> { 0.. },
        /// Whether a limit or a disaster recovery may have left out the outcomes of some transactions.
        lacks_outcomes: bool { 0.. },
        configs: Vec<DeletedTopicConfig> { 0.. },
        partitions: Vec<DeletedPartitionDescription> { 0.. },
    }

    /// One of the topic's own configuration values.
    struct DeletedTopicConfig {
        name: String { 0.. },
        value: String { 0.. },
    }

    /// A partition at the time of the deletion.
    struct DeletedPartitionDescription {
        partition_index: PartitionIndex { 0.. },
        replicas: Vec<BrokerId> { 0.. },
        /// The log directory of each of `replicas`; zero if unassigned.
        directories: Vec<DirectoryId> { 0.. },
        /// -1 if it had none.
        leader: BrokerId { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        isr: Vec<BrokerId> { 0.. },
        elr: Vec<BrokerId> { 0.. },
        /// The replicas that cannot report their log now. The election waits for them until its time limit.
        offline_replicas: Vec<BrokerId> { 0.. },
        outcomes: Vec<RecordedOutcome> { 0.. },
    }

    /// How a producer's first transaction to end after a deletion has ended.
    struct RecordedOutcome {
        producer_id: ProducerId { 0.. },
        /// The epoch of the marker.
        producer_epoch: ProducerEpoch { 0.. },
        is_committed: bool { 0.. },
        /// The partition's leader epoch at that deletion. It is below the partition's `leader_epoch` if the topic
        /// has been undeleted and deleted again since.
        leader_epoch: LeaderEpoch { 0.. },
    }
}
