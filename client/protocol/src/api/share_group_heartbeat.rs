//! ShareGroupHeartbeat (key 76): a share group member reports its subscription to the coordinator,
//! and receives its assignment (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 1 | first stable version |

use super::consumer_group_heartbeat::Assignment;
use crate::{ErrorCode, GroupId, MemberEpoch, MemberId, TopicName};

crate::api! {
    key ShareGroupHeartbeat, versions 1..=1, flexible 0..;

    /// Joins (epoch 0), heartbeats or leaves (epoch -1). A null field is unchanged since the last
    /// heartbeat.
    request ShareGroupHeartbeatRequest {
        group_id: GroupId { 1.. },
        member_id: MemberId { 1.. },
        member_epoch: MemberEpoch { 1.. },
        rack_id: Option<String> { 1.. },
        subscribed_topic_names: Option<Vec<TopicName>> { 1.. },
    }

    /// The member's epoch and assignment.
    response ShareGroupHeartbeatResponse {
        throttle_time_ms: i32 { 1.. },
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 1.. },
        member_id: Option<MemberId> { 1.. },
        member_epoch: MemberEpoch { 1.. },
        heartbeat_interval_ms: i32 { 1.. },
        /// Null = unchanged.
        assignment: Option<Assignment> { 1.. },
    }
}
