//! SyncGroup (key 14): the leader of a classic group submits the assignment, and each member
//! receives its own.
//!
//! | version | change |
//! |---|---|
//! | 1 | throttle time |
//! | 2 | the response is sent before throttling (KIP-219) |
//! | 3 | static members (KIP-345) |
//! | 4 | flexible |
//! | 5 | protocol type and name in request and response, to detect a mismatch (KIP-559) |

use bytes::Bytes;

use crate::{ErrorCode, GenerationId, GroupId, GroupInstanceId, MemberId};

crate::api! {
    key SyncGroup, versions 0..=5, flexible 4..;

    /// The coordinator responds once the leader's SyncGroup has arrived.
    request SyncGroupRequest {
        group_id: GroupId { 0.. },
        generation_id: GenerationId { 0.. },
        member_id: MemberId { 0.. },
        group_instance_id: Option<GroupInstanceId> { 3.. },
        /// Null skips the check.
        protocol_type: Option<String> { 5.. },
        /// Null skips the check.
        protocol_name: Option<String> { 5.. },
        /// The assignments of all members from the leader; empty from the followers.
        assignments: Vec<SyncGroupRequestAssignment> { 0.. },
    }

    struct SyncGroupRequestAssignment {
        member_id: MemberId { 0.. },
        assignment: Bytes { 0.. },
    }

    /// The member's assignment.
    response SyncGroupResponse {
        throttle_time_ms: i32 { 1.. },
        error_code: ErrorCode { 0.. },
        protocol_type: Option<String> { 5.. },
        protocol_name: Option<String> { 5.. },
        assignment: Bytes { 0.. },
    }
}
