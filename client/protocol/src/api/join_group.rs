//! JoinGroup (key 11): joins a classic group, or rejoins it during a rebalance.
//!
//! | version | change |
//! |---|---|
//! | 1 | a separate rebalance timeout |
//! | 2 | throttle time |
//! | 3 | the response is sent before throttling (KIP-219) |
//! | 4 | MEMBER_ID_REQUIRED: a new member retries with its assigned id (KIP-394) |
//! | 5 | static members (KIP-345) |
//! | 6 | flexible |
//! | 7 | the protocol type in the response; a null protocol on errors (KIP-559) |
//! | 8 | the reason for joining (KIP-800) |
//! | 9 | `skip_assignment` for a returning static leader (KIP-814) |

use bytes::Bytes;

use crate::{ErrorCode, GenerationId, GroupId, GroupInstanceId, MemberId};

crate::api! {
    key JoinGroup, versions 0..=9, flexible 6..;

    /// The coordinator responds when all members have joined, or the rebalance timeout expires.
    request JoinGroupRequest {
        group_id: GroupId { 0.. },
        /// The member is removed after this long without a heartbeat.
        session_timeout_ms: i32 { 0.. },
        /// How long a rebalance waits for members to rejoin. Version 0 uses the session timeout.
        rebalance_timeout_ms: i32 { 1.., default -1 },
        /// Empty = a new member.
        member_id: MemberId { 0.. },
        /// Null = a dynamic member.
        group_instance_id: Option<GroupInstanceId> { 5.. },
        /// The kind of group, such as `consumer` or `connect`.
        protocol_type: String { 0.. },
        /// The supported protocols, in order of preference. The coordinator selects one that all
        /// members support.
        protocols: Vec<JoinGroupRequestProtocol> { 0.. },
        /// The reason for joining, for the coordinator's log.
        reason: Option<String> { 8.. },
    }

    struct JoinGroupRequestProtocol {
        /// For consumers, an assignor name such as `range` or `cooperative-sticky`.
        name: String { 0.. },
        /// Opaque data for the group leader; for consumers, the subscription.
        metadata: Bytes { 0.. },
    }

    /// The group's new generation.
    response JoinGroupResponse {
        throttle_time_ms: i32 { 2.. },
        error_code: ErrorCode { 0.. },
        generation_id: GenerationId { 0.. },
        protocol_type: Option<String> { 7.. },
        /// The selected protocol.
        protocol_name: Option<String> { 0.., null 7.. },
        /// The member that computes the assignment.
        leader: MemberId { 0.. },
        /// Set for a returning static leader: the current assignment is still valid.
        skip_assignment: bool { 9.. },
        member_id: MemberId { 0.. },
        /// All members in the leader's response; empty in the followers'.
        members: Vec<JoinGroupResponseMember> { 0.. },
    }

    struct JoinGroupResponseMember {
        member_id: MemberId { 0.. },
        group_instance_id: Option<GroupInstanceId> { 5.. },
        metadata: Bytes { 0.. },
    }
}
