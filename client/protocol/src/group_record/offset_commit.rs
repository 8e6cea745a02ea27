//! Types 0 and 1: a group's committed offset for one partition.
//!
//! | version | change |
//! |---|---|
//! | 1 | an expiry timestamp, for clients that request a retention time |
//! | 2 | no expiry timestamp; the broker's config applies (KIP-211) |
//! | 3 | the leader epoch of the last consumed record (KIP-320) |
//! | 4 | flexible; the topic's id |

use crate::{GroupId, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName};

crate::versioned! {
    versions 0..=1, flexible never;

    message OffsetCommitKey {
        group: GroupId { 0.. },
        topic: TopicName { 0.. },
        partition: PartitionIndex { 0.. },
    }
}

crate::versioned! {
    versions 0..=4, flexible 4..;

    message OffsetCommitValue {
        /// The offset of the next record to consume.
        offset: Offset { 0.. },
        leader_epoch: LeaderEpoch { 3.. },
        /// Opaque client data, returned by OffsetFetch.
        metadata: String { 0.. },
        commit_timestamp: Timestamp { 0.. },
        /// -1 = the broker's configured retention.
        expire_timestamp: Timestamp { 1..=1 },
        /// Zero = unknown.
        topic_id: TopicId { 4.., tag 0 },
        /// An Ottla extension: a mirror copied the offset from its source.
        is_copied: bool { 4.., tag 10460 },
        /// An Ottla extension, on a mirror topic: the offset from which the group was moved back, until it has reached
        /// that offset again; 0 = none.
        rewound_from: Offset { 4.., tag 10461, default Offset(0) },
    }
}
