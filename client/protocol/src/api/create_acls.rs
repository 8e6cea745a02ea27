//! CreateAcls (key 30): adds ACLs.
//!
//! | version | change |
//! |---|---|
//! | 2 | flexible |
//! | 3 | the resource type User (KIP-373) |
//!
//! The codes are those of [`crate::acl`].

use crate::ErrorCode;

crate::api! {
    key CreateAcls, versions 1..=3, flexible 2..;

    /// The ACLs to add.
    request CreateAclsRequest {
        creations: Vec<AclCreation> { 1.. },
    }

    struct AclCreation {
        resource_type: i8 { 1.. },
        resource_name: String { 1.. },
        resource_pattern_type: i8 { 1.., default 3_i8 },
        principal: String { 1.. },
        host: String { 1.. },
        operation: i8 { 1.. },
        permission_type: i8 { 1.. },
    }

    /// One result for each ACL, in the request's order.
    response CreateAclsResponse {
        throttle_time_ms: i32 { 1.. },
        results: Vec<AclCreationResult> { 1.. },
    }

    struct AclCreationResult {
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 1.. },
    }
}
