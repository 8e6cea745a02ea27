//! CreateDelegationToken (key 38): issues a delegation token (KIP-48).
//!
//! - v2: flexible.
//! - v3: a token can be requested for another owner (KIP-373).

use bytes::Bytes;

use crate::{ErrorCode, Secret, Timestamp};

crate::api! {
    key CreateDelegationToken, versions 1..=3, flexible 2..;

    /// The token to issue.
    request CreateDelegationTokenRequest {
        owner_principal_type: Option<String> { 3.. },
        /// Null or empty if the requester is the owner.
        owner_principal_name: Option<String> { 3.. },
        renewers: Vec<CreatableRenewer> { 1.. },
        /// Not positive for `delegation.token.max.lifetime.ms`.
        max_lifetime_ms: i64 { 1.. },
    }

    /// The new token.
    response CreateDelegationTokenResponse {
        error_code: ErrorCode { 1.. },
        /// The owner's type.
        principal_type: String { 1.. },
        /// The owner's name.
        principal_name: String { 1.. },
        token_requester_principal_type: String { 3.. },
        token_requester_principal_name: String { 3.. },
        issue_timestamp_ms: Timestamp { 1.. },
        expiry_timestamp_ms: Timestamp { 1.. },
        max_timestamp_ms: Timestamp { 1.. },
        token_id: String { 1.. },
        /// In base64, this is the token's password.
        hmac: Secret<Bytes> { 1.. },
        throttle_time_ms: i32 { 1.. },
    }

    /// A principal that may renew and expire the token, besides its owner.
    struct CreatableRenewer {
        principal_type: String { 1.. },
        principal_name: String { 1.. },
    }
}
