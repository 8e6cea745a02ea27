//! ExpireDelegationToken (key 40): sets a delegation token's expiry time, or deletes
//! the token (KIP-48).
//!
//! - v2: flexible.

use bytes::Bytes;

use crate::{ErrorCode, Secret, Timestamp};

crate::api! {
    key ExpireDelegationToken, versions 1..=2, flexible 2..;

    /// The token, identified by its HMAC.
    request ExpireDelegationTokenRequest {
        hmac: Secret<Bytes> { 1.. },
        /// The time from now until the token expires. Negative to delete it at once.
        expiry_time_period_ms: i64 { 1.. },
    }

    /// The token's new expiry time.
    response ExpireDelegationTokenResponse {
        error_code: ErrorCode { 1.. },
        expiry_timestamp_ms: Timestamp { 1.. },
        throttle_time_ms: i32 { 1.. },
    }
}
