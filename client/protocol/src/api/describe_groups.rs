//! DescribeGroups (key 15): describes classic groups and their members. For KIP-848 groups, see
//! [`consumer_group_describe`](super::consumer_group_describe).
//!
//! | version | change |
//! |---|---|
//! | 1 | throttle time |
//! | 2 | the response is sent before throttling (KIP-219) |
//! | 3 | authorized operations (KIP-430) |
//! | 4 | static members (KIP-345) |
//! | 5 | flexible |
//! | 6 | error messages; GROUP_ID_NOT_FOUND instead of the state `Dead` (KIP-1043) |

use bytes::Bytes;

use crate::{ErrorCode, GroupId, GroupInstanceId, MemberId};

crate::api! {
    key DescribeGroups, versions 0..=6, flexible 5..;

    /// The groups to describe.
    request DescribeGroupsRequest {
        groups: Vec<GroupId> { 0.. },
        include_authorized_operations: bool { 3.. },
    }

    /// One result for each group.
    response DescribeGroupsResponse {
        throttle_time_ms: i32 { 1.. },
        groups: Vec<DescribedGroup> { 0.. },
    }

    struct DescribedGroup {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 6.. },
        group_id: GroupId { 0.. },
        /// `PreparingRebalance`, `CompletingRebalance`, `Stable`, `Dead` or `Empty`.
        group_state: String { 0.. },
        /// The kind of group, such as `consumer` or `connect`.
        protocol_type: String { 0.. },
        /// The name of the selected protocol; empty unless the group is stable.
        protocol_data: String { 0.. },
        members: Vec<DescribedGroupMember> { 0.. },
        /// A bit set of ACL operations; `i32::MIN` = not requested.
        authorized_operations: i32 { 3.., default i32::MIN },
    }

    struct DescribedGroupMember {
        member_id: MemberId { 0.. },
        group_instance_id: Option<GroupInstanceId> { 4.. },
        client_id: String { 0.. },
        client_host: String { 0.. },
        /// The metadata from the member's JoinGroup; empty unless the group is stable.
        member_metadata: Bytes { 0.. },
        /// The assignment from the leader's SyncGroup; empty unless the group is stable.
        member_assignment: Bytes { 0.. },
    }
}
