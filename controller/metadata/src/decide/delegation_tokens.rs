//! The life of a delegation token: creation, renewal, expiry and deletion (KIP-48, KIP-373).
//!
//! Principals are spelled `User:name`. The caller has found a token's id from its HMAC: this crate
//! knows neither HMACs nor the secret key.

use std::time::Duration;

use protocol::{ErrorCode, Timestamp};

use super::{DecideContext, Decision};
use crate::{
    ClusterImage, MetadataRecord,
    record::{DelegationTokenRecord, RemoveDelegationTokenRecord},
};

/// The most valid tokens that one principal may have requested. Creating a token needs no ACL, so
/// without a limit any user could fill the memory of every node.
const TOKENS_PER_REQUESTER_MAX: usize = 10_000;
/// The size limit of all principals of a token, for the same reason.
const PRINCIPAL_BYTES_MAX: usize = 4096;
/// The most expired tokens that one log entry deletes.
pub const EXPIRED_TOKENS_PER_ROUND_MAX: usize = 1000;

/// The limits on the validity of tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TokenLifetimes {
    /// `delegation.token.max.lifetime.ms`: the time after which no renewal helps.
    pub max: Duration,
    /// `delegation.token.expiry.time.ms`: the time for which a new or renewed token is valid.
    pub renewal: Duration,
}

/// A request for a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewToken {
    /// The principal that a login acts as.
    pub owner: String,
    /// The principal that sent the request.
    pub requester: String,
    /// The principals that may renew and expire the token, besides its owner.
    pub renewers: Vec<String>,
    /// The requested lifetime. The limit applies if it is lower, or if this is not positive.
    pub max_lifetime_ms: i64,
}

/// A request to renew or expire a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenChange {
    /// The token.
    pub token_id: String,
    /// The principal that sent the request.
    pub requester: String,
    /// The request's period, counted from now.
    pub period_ms: i64,
}

impl ClusterImage {
    /// Issues a token. The errors are INVALID_REQUEST and POLICY_VIOLATION.
    pub fn create_delegation_token(
        &self,
        token: NewToken,
        lifetimes: TokenLifetimes,
        now: Timestamp,
        context: &mut DecideContext<'_>,
    ) -> Decision<Result<DelegationTokenRecord, ErrorCode>> {
        let NewToken { owner, requester, renewers, max_lifetime_ms } = token;
        let principals = renewers.iter().chain([&owner, &requester]);
        if principals.map(String::len).sum::<usize>() > PRINCIPAL_BYTES_MAX {
            return Decision::unchanged(Err(ErrorCode::InvalidRequest));
        }
        // The requester's expired tokens go now, so that short lifetimes cannot evade the limit.
        let own = self.delegation_tokens().filter(|token| token.requester == requester);
        let (expired, valid): (Vec<_>, Vec<_>) = own.partition(|token| token.is_expired(now));
        if valid.len() >= TOKENS_PER_REQUESTER_MAX {
            return Decision::unchanged(Err(ErrorCode::PolicyViolation));
        }
        let surplus = (valid.len() + expired.len() + 1).saturating_sub(TOKENS_PER_REQUESTER_MAX);
        let mut records: Vec<_> = expired.into_iter().take(surplus).map(removal).collect();

        let max_timestamp = after(now, limited(max_lifetime_ms, lifetimes.max));
        let token = DelegationTokenRecord {
            token_id: (context.new_id)().to_string(),
            owner,
            requester,
            renewers,
            issue_timestamp: now,
            expiry_timestamp: after(now, millis(lifetimes.renewal)).min(max_timestamp),
            max_timestamp,
        };
        records.push(token.clone().into());
        Decision { records, response: Ok(token) }
    }

    /// Extends a token's validity, and responds with its new expiry time. The errors are
    /// DELEGATION_TOKEN_NOT_FOUND, DELEGATION_TOKEN_EXPIRED and DELEGATION_TOKEN_OWNER_MISMATCH.
    pub fn renew_delegation_token(
        &self,
        change: &TokenChange,
        lifetimes: TokenLifetimes,
        now: Timestamp,
    ) -> Decision<Result<Timestamp, ErrorCode>> {
        Decision::unchanged(Err(match self.delegation_token(&change.token_id) {
            None => ErrorCode::DelegationTokenNotFound,
            Some(token) if token.is_expired(now) => ErrorCode::DelegationTokenExpired,
            Some(token) if !token.is_renewable_by(&change.requester) => {
                ErrorCode::DelegationTokenOwnerMismatch
            }
            Some(token) => {
                return set_expiry(token, after(now, limited(change.period_ms, lifetimes.renewal)));
            }
        }))
    }

    /// Sets a token's expiry time, and responds with it. A negative period deletes the token. The
    /// errors are those of [`Self::renew_delegation_token`].
    pub fn expire_delegation_token(
        &self,
        change: &TokenChange,
        now: Timestamp,
    ) -> Decision<Result<Timestamp, ErrorCode>> {
        Decision::unchanged(Err(match self.delegation_token(&change.token_id) {
            None => ErrorCode::DelegationTokenNotFound,
            Some(token) if !token.is_renewable_by(&change.requester) => {
                ErrorCode::DelegationTokenOwnerMismatch
            }
            Some(token) if change.period_ms < 0 => {
                return Decision { records: vec![removal(token)], response: Ok(now) };
            }
            Some(token) if token.is_expired(now) => ErrorCode::DelegationTokenExpired,
            Some(token) => return set_expiry(token, after(now, change.period_ms)),
        }))
    }

    /// Deletes up to [`EXPIRED_TOKENS_PER_ROUND_MAX`] expired tokens, and responds with their number.
    pub fn remove_expired_delegation_tokens(&self, now: Timestamp) -> Decision<usize> {
        let expired = self.delegation_tokens().filter(|token| token.is_expired(now));
        let records: Vec<_> = expired.take(EXPIRED_TOKENS_PER_ROUND_MAX).map(removal).collect();
        Decision { response: records.len(), records }
    }
}

fn set_expiry(
    token: &DelegationTokenRecord,
    requested: Timestamp,
) -> Decision<Result<Timestamp, ErrorCode>> {
    let expiry_timestamp = requested.min(token.max_timestamp);
    let record = DelegationTokenRecord { expiry_timestamp, ..token.clone() };
    Decision { records: vec![record.into()], response: Ok(expiry_timestamp) }
}

fn removal(token: &DelegationTokenRecord) -> MetadataRecord {
    RemoveDelegationTokenRecord { token_id: token.token_id.clone() }.into()
}

/// A requested period, which is the limit itself unless it is positive.
fn limited(requested_ms: i64, limit: Duration) -> i64 {
    if requested_ms > 0 { requested_ms.min(millis(limit)) } else { millis(limit) }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

fn after(now: Timestamp, period_ms: i64) -> Timestamp {
    Timestamp(now.0.saturating_add(period_ms))
}

#[cfg(test)]
mod tests;
