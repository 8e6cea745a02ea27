//! DeleteAcls (key 31): removes the ACLs that match filters.
//!
//! | version | change |
//! |---|---|
//! | 2 | flexible |
//! | 3 | the resource type User (KIP-373) |
//!
//! The codes are those of [`crate::acl`].

use crate::ErrorCode;

crate::api! {
    key DeleteAcls, versions 1..=3, flexible 2..;

    /// The filters.
    request DeleteAclsRequest {
        filters: Vec<DeleteAclsFilter> { 1.. },
    }

    /// A code of 1 selects any value.
    struct DeleteAclsFilter {
        resource_type_filter: i8 { 1.. },
        /// Null selects any name.
        resource_name_filter: Option<String> { 1.. },
        pattern_type_filter: i8 { 1.., default 3_i8 },
        principal_filter: Option<String> { 1.. },
        host_filter: Option<String> { 1.. },
        operation: i8 { 1.. },
        permission_type: i8 { 1.. },
    }

    /// One result for each filter, in the request's order.
    response DeleteAclsResponse {
        throttle_time_ms: i32 { 1.. },
        filter_results: Vec<DeleteAclsFilterResult> { 1.. },
    }

    struct DeleteAclsFilterResult {
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 1.. },
        matching_acls: Vec<DeleteAclsMatchingAcl> { 1.. },
    }

    struct DeleteAclsMatchingAcl {
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 1.. },
        resource_type: i8 { 1.. },
        resource_name: String { 1.. },
        pattern_type: i8 { 1.., default 3_i8 },
        principal: String { 1.. },
        host: String { 1.. },
        operation: i8 { 1.. },
        permission_type: i8 { 1.. },
    }
}
