//! ListGroups (key 16): the groups that a broker coordinates.
//!
//! | version | change |
//! |---|---|
//! | 1 | throttle time |
//! | 2 | the response is sent before throttling (KIP-219) |
//! | 3 | flexible |
//! | 4 | group states, and a filter on them (KIP-518) |
//! | 5 | group types, and a filter on them (KIP-848) |

use std::sync::Arc;

use crate::{ErrorCode, GroupId};

crate::api! {
    key ListGroups, versions 0..=5, flexible 3..;

    /// Lists the groups of one broker. To list all groups, a client queries every broker.
    request ListGroupsRequest {
        /// Empty = all states.
        states_filter: Vec<String> { 4.. },
        /// Empty = all types.
        types_filter: Vec<String> { 5.. },
    }

    /// The broker's groups.
    response ListGroupsResponse {
        throttle_time_ms: i32 { 1.. },
        error_code: ErrorCode { 0.. },
        groups: Vec<ListedGroup> { 0.. },
    }

    /// The strings are `Arc<str>`: thousands of groups share a few values, and empty ones, which
    /// take only a byte on the wire, then allocate nothing.
    struct ListedGroup {
        group_id: GroupId { 0.. },
        /// The kind of group, such as `consumer` or `connect`.
        protocol_type: Arc<str> { 0.. },
        group_state: Arc<str> { 4.. },
        /// The group type, such as `classic` or `consumer`.
        group_type: Arc<str> { 5.. },
    }
}
