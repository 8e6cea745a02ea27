//! The records of `__share_group_state`. A share-partition's state is a snapshot, in the format of
//! Kafka's ShareSnapshot, and the changes since. The latest record of a key wins, and a null value is
//! a tombstone. Unlike Kafka's ShareUpdate records, each change has its own key, so the topic can be
//! compacted.

use crate::{
    GroupId, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId,
    api::read_share_group_state::{LogEpoch, StateBatch},
};

crate::versioned! {
    versions 0..=0, flexible never;

    message ShareSnapshotKey {
        group_id: GroupId { 0.. },
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ShareSnapshotValue {
        /// Unused without ShareUpdate records.
        snapshot_epoch: i32 { 0.. },
        /// Rises whenever the state is replaced.
        state_epoch: i32 { 0.. },
        /// The epoch of the last leader that read the state; -1 = none.
        leader_epoch: LeaderEpoch { 0.. },
        /// -1 = not known yet.
        start_offset: Offset { 0.. },
        /// The number of finished offsets above the start offset; -1 = unknown.
        delivery_complete_count: i32 { 0.., tag 0, default -1 },
        create_timestamp: Timestamp { 0.. },
        write_timestamp: Timestamp { 0.. },
        state_batches: Vec<StateBatch> { 0.. },
        /// Ottla's extension: the `sequence` of the last InitializeShareGroupState request.
        sequence: i64 { 0.., tag 10000, default -1 },
        /// Ottla's extension: the latest leader epochs of the log to which the offsets refer.
        log_epochs: Vec<LogEpoch> { 0.., tag 10001 },
        /// Ottla's extension: whether an unset `share.auto.offset.reset` means `earliest`. It meant
        /// `latest` when 0.4.0 or an older release created a state.
        defaults_to_earliest: bool { 0.., tag 10002 },
    }
}

crate::versioned! {
    versions 10000..=10000, flexible never;

    message ShareChangeKey {
        group_id: GroupId { 0.. },
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        /// Counts from 0. The batch of the next snapshot has a tombstone for each change.
        index: i16 { 0.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ShareChangeValue {
        /// The snapshot's. A build without these records replaces a state, and leaves them behind.
        create_timestamp: Timestamp { 0.. },
        start_offset: Offset { 0.. },
        state_batches: Vec<StateBatch> { 0.. },
    }
}
