//! Heartbeat (key 12): keeps a classic group member's session alive, and signals rebalances.
//!
//! | version | change |
//! |---|---|
//! | 1 | throttle time |
//! | 2 | the response is sent before throttling (KIP-219) |
//! | 3 | static members (KIP-345) |
//! | 4 | flexible |

use crate::{ErrorCode, GenerationId, GroupId, GroupInstanceId, MemberId};

crate::api! {
    key Heartbeat, versions 0..=4, flexible 4..;

    /// Resets the member's session timeout.
    request HeartbeatRequest {
        group_id: GroupId { 0.. },
        generation_id: GenerationId { 0.. },
        member_id: MemberId { 0.. },
        group_instance_id: Option<GroupInstanceId> { 3.. },
    }

    /// REBALANCE_IN_PROGRESS means that the member must rejoin.
    response HeartbeatResponse {
        throttle_time_ms: i32 { 1.. },
        error_code: ErrorCode { 0.. },
    }
}
