//! DescribeAcls (key 29): lists the ACLs that match a filter.
//!
//! | version | change |
//! |---|---|
//! | 2 | flexible |
//! | 3 | the resource type User (KIP-373) |
//!
//! The codes are those of [`crate::acl`].

use crate::ErrorCode;

crate::api! {
    key DescribeAcls, versions 1..=3, flexible 2..;

    /// The filter. A code of 1 selects any value.
    request DescribeAclsRequest {
        resource_type_filter: i8 { 1.. },
        /// Null selects any name.
        resource_name_filter: Option<String> { 1.. },
        pattern_type_filter: i8 { 1.., default 3_i8 },
        principal_filter: Option<String> { 1.. },
        host_filter: Option<String> { 1.. },
        operation: i8 { 1.. },
        permission_type: i8 { 1.. },
    }

    /// The matching ACLs, by resource pattern.
    response DescribeAclsResponse {
        throttle_time_ms: i32 { 1.. },
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 1.. },
        resources: Vec<DescribeAclsResource> { 1.. },
    }

    struct DescribeAclsResource {
        resource_type: i8 { 1.. },
        resource_name: String { 1.. },
        pattern_type: i8 { 1.., default 3_i8 },
        acls: Vec<AclDescription> { 1.. },
    }

    struct AclDescription {
        principal: String { 1.. },
        host: String { 1.. },
        operation: i8 { 1.. },
        permission_type: i8 { 1.. },
    }
}
