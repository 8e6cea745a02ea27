//! DeleteGroups (key 42).
//!
//! | version | change |
//! |---|---|
//! | 1 | the response is sent before throttling (KIP-219) |
//! | 2 | flexible |
//! | 3 | an error message for each group |

use crate::{ErrorCode, GroupId};

crate::api! {
    key DeleteGroups, versions 0..=3, flexible 2..;

    /// Deletes groups and their committed offsets. A group that has members is not deleted.
    request DeleteGroupsRequest {
        groups_names: Vec<GroupId> { 0.. },
    }

    /// One result for each group.
    response DeleteGroupsResponse {
        throttle_time_ms: i32 { 0.. },
        results: Vec<DeletableGroupResult> { 0.. },
    }

    struct DeletableGroupResult {
        group_id: GroupId { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 3.. },
    }
}
