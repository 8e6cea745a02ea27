//! Type 2: a classic group, with all its members.
//!
//! | version | change |
//! |---|---|
//! | 1 | rebalance timeouts |
//! | 2 | the timestamp of the last state change (KIP-211) |
//! | 3 | static members (KIP-345) |
//! | 4 | flexible; read, but not written yet (KIP-915) |

use bytes::Bytes;

use crate::{GenerationId, GroupId, GroupInstanceId, MemberId, Timestamp};

crate::versioned! {
    versions 2..=2, flexible never;

    message GroupMetadataKey {
        group: GroupId { 2.. },
    }
}

crate::versioned! {
    versions 0..=4, flexible 4..;

    message GroupMetadataValue {
        /// Empty if no member has ever joined.
        protocol_type: String { 0.. },
        generation: GenerationId { 0.. },
        /// Null = no members.
        protocol: Option<String> { 0.. },
        /// Null = no members.
        leader: Option<MemberId> { 0.. },
        current_state_timestamp: Timestamp { 2.. },
        members: Vec<MemberMetadata> { 0.. },
    }

    struct MemberMetadata {
        member_id: MemberId { 0.. },
        group_instance_id: Option<GroupInstanceId> { 3.. },
        client_id: String { 0.. },
        client_host: String { 0.. },
        /// In milliseconds.
        rebalance_timeout: i32 { 1.. },
        /// In milliseconds.
        session_timeout: i32 { 0.. },
        /// The member's JoinGroup metadata for the selected protocol.
        subscription: Bytes { 0.. },
        assignment: Bytes { 0.. },
    }
}
