//! LeaveGroup (key 13): removes members from a classic group before their sessions expire.
//!
//! | version | change |
//! |---|---|
//! | 1 | throttle time |
//! | 2 | the response is sent before throttling (KIP-219) |
//! | 3 | batched members, so that an admin client can remove static ones (KIP-345) |
//! | 4 | flexible |
//! | 5 | the reason for leaving (KIP-800) |

use crate::{ErrorCode, GroupId, GroupInstanceId, MemberId};

crate::api! {
    key LeaveGroup, versions 0..=5, flexible 4..;

    /// Removes one member, or several from version 3 on.
    request LeaveGroupRequest {
        group_id: GroupId { 0.. },
        member_id: MemberId { 0..=2 },
        members: Vec<MemberIdentity> { 3.. },
    }

    struct MemberIdentity {
        /// May be empty if `group_instance_id` is given.
        member_id: MemberId { 3.. },
        group_instance_id: Option<GroupInstanceId> { 3.. },
        /// The reason for leaving, for the coordinator's log.
        reason: Option<String> { 5.. },
    }

    /// One result for each member.
    response LeaveGroupResponse {
        throttle_time_ms: i32 { 1.. },
        error_code: ErrorCode { 0.. },
        members: Vec<MemberResponse> { 3.. },
    }

    struct MemberResponse {
        member_id: MemberId { 3.. },
        group_instance_id: Option<GroupInstanceId> { 3.. },
        error_code: ErrorCode { 3.. },
    }
}
