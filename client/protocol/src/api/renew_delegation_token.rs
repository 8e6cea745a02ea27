//! RenewDelegationToken (key 39): extends a delegation token's validity (KIP-48).
//!
//! - v2: flexible.

use bytes::Bytes;

use crate::{ErrorCode, Secret, Timestamp};

crate::api! {
    key RenewDelegationToken, versions 1..=2, flexible 2..;

    /// The token, identified by its HMAC.
    request RenewDelegationTokenRequest {
        hmac: Secret<Bytes> { 1.. },
        /// Not positive for `delegation.token.expiry.time.ms`.
        renew_period_ms: i64 { 1.. },
    }

    /// The token's new expiry time.
    response RenewDelegationTokenResponse {
        error_code: ErrorCode { 1.. },
        expiry_timestamp_ms: Timestamp { 1.. },
        throttle_time_ms: i32 { 1.. },
    }
}
