//! DescribeDelegationToken (key 41): lists delegation tokens, with their HMACs (KIP-48).
//!
//! - v2: flexible.
//! - v3: the requester of each token (KIP-373).

use bytes::Bytes;

use crate::{ErrorCode, Secret, Timestamp};

crate::api! {
    key DescribeDelegationToken, versions 1..=3, flexible 2..;

    /// A filter on the tokens.
    request DescribeDelegationTokenRequest {
        /// Only tokens that one of these principals owns, requested or may renew. Null for all.
        owners: Option<Vec<DescribeDelegationTokenOwner>> { 1.. },
    }

    /// The tokens that the requester may see.
    response DescribeDelegationTokenResponse {
        error_code: ErrorCode { 1.. },
        tokens: Vec<DescribedDelegationToken> { 1.. },
        throttle_time_ms: i32 { 1.. },
    }

    /// A principal in the filter.
    struct DescribeDelegationTokenOwner {
        principal_type: String { 1.. },
        principal_name: String { 1.. },
    }

    /// A token.
    struct DescribedDelegationToken {
        /// The owner's type.
        principal_type: String { 1.. },
        /// The owner's name.
        principal_name: String { 1.. },
        token_requester_principal_type: String { 3.. },
        token_requester_principal_name: String { 3.. },
        issue_timestamp: Timestamp { 1.. },
        expiry_timestamp: Timestamp { 1.. },
        max_timestamp: Timestamp { 1.. },
        token_id: String { 1.. },
        /// In base64, this is the token's password.
        hmac: Secret<Bytes> { 1.. },
        renewers: Vec<DescribedDelegationTokenRenewer> { 1.. },
    }

    /// A principal that may renew and expire the token, besides its owner.
    struct DescribedDelegationTokenRenewer {
        principal_type: String { 1.. },
        principal_name: String { 1.. },
    }
}
