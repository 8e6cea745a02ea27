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

    /// Its fields start at version 0, because UpdateMirror has this struct too.
    struct AclCreation {
        resource_type: i8 { 0.. },
        resource_name: String { 0.. },
        resource_pattern_type: i8 { 0.., default 3_i8 },
        principal: String { 0.. },
        host: String { 0.. },
        operation: i8 { 0.. },
        permission_type: i8 { 0.. },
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
