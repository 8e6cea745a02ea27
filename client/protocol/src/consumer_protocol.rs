//! The consumer protocol of classic groups: the subscriptions and assignments embedded in JoinGroup
//! and SyncGroup when `protocol_type` is `consumer`. The coordinator relays them between members.
//!
//! | version | change |
//! |---|---|
//! | 1 | owned partitions, for cooperative rebalancing (KIP-429) |
//! | 2 | the generation of the owned partitions |
//! | 3 | racks (KIP-881) |

use bytes::Bytes;

use crate::{GenerationId, PartitionIndex, TopicName};

crate::versioned! {
    versions 0..=3, append-only, flexible never;

    /// A member's subscription: the `metadata` of JoinGroup.
    message ConsumerProtocolSubscription {
        topics: Vec<TopicName> { 0.. },
        /// Opaque data from the member's assignor.
        user_data: Option<Bytes> { 0.. },
        owned_partitions: Vec<TopicPartitions> { 1.. },
        generation_id: GenerationId { 2.. },
        rack_id: Option<String> { 3.. },
    }

    struct TopicPartitions {
        topic: TopicName { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
    }
}

crate::versioned! {
    versions 0..=3, append-only, flexible never;

    /// A member's assignment: the `assignment` of SyncGroup.
    message ConsumerProtocolAssignment {
        assigned_partitions: Vec<TopicPartitions> { 0.. },
        /// Opaque data from the leader's assignor.
        user_data: Option<Bytes> { 0.. },
    }
}
