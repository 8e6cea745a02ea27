//! Type 10000, an Ottla extension: a group's committed offset for a partition of a deleted topic,
//! kept for an undelete. Kafka's tools skip a key of an unknown type.

use crate::{GroupId, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};

crate::versioned! {
    versions 10000..=10000, flexible never;

    message ParkedOffsetKey {
        group: GroupId { 0.. },
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    /// The fields are those of [`OffsetCommitValue`](super::OffsetCommitValue).
    message ParkedOffsetValue {
        offset: Offset { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        metadata: String { 0.. },
        commit_timestamp: Timestamp { 0.. },
        is_copied: bool { 0.. },
        rewound_from: Offset { 0.., default Offset(0) },
    }
}
