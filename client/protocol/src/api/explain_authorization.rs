//! ExplainAuthorization (key 10030, an Ottla extension): whether the broker allows an access, and
//! why. Unlike the ACLs alone, the answer takes the broker's configuration into account.
//!
//! The codes are those of [`crate::acl`].

use crate::ErrorCode;

crate::api! {
    key ExplainAuthorization, versions 0..=0, flexible 0..;

    /// The access.
    request ExplainAuthorizationRequest {
        /// Empty means the sender, by default at its own address.
        principal: String { 0.. },
        /// An IP address. Without one, only ACLs for every host apply to a named principal.
        host: Option<String> { 0.. },
        operation: i8 { 0.. },
        resource_type: i8 { 0.. },
        resource_name: String { 0.. },
    }

    /// The result, and its cause.
    response ExplainAuthorizationResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// The principal and the address for which the access was decided.
        principal: String { 0.. },
        host: Option<String> { 0.. },
        is_allowed: bool { 0.. },
        reason: i8 { 0.. },
        /// The principal's ACLs on the resource; first those that apply.
        acls: Vec<ExplainedAcl> { 0.. },
    }

    struct ExplainedAcl {
        resource_type: i8 { 0.. },
        resource_name: String { 0.. },
        pattern_type: i8 { 0.. },
        principal: String { 0.. },
        host: String { 0.. },
        operation: i8 { 0.. },
        permission_type: i8 { 0.. },
    }
}
