//! Type 3: a consumer group's epoch (KIP-848).

use crate::{GroupEpoch, GroupId, Timestamp};

crate::versioned! {
    versions 3..=3, flexible never;

    message ConsumerGroupMetadataKey {
        group_id: GroupId { 3.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ConsumerGroupMetadataValue {
        epoch: GroupEpoch { 0.. },
        /// A hash of the subscribed topics' metadata, which changes with their partitions
        /// (KIP-1101).
        metadata_hash: i64 { 0.., tag 0 },
        /// An Ottla extension: when the last member left; -1 = unknown, or the group has members.
        emptied_at: Timestamp { 0.., tag 10470 },
    }
}
