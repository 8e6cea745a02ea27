//! The records of SCRAM credentials and delegation tokens (KIP-900).

use bytes::Bytes;
use protocol::{Secret, Timestamp};

protocol::stored! {
    /// A user's credential for one SCRAM mechanism (RFC 5802). It replaces an earlier one.
    type 70, versions 0..=0;
    ScramCredentialRecord {
        /// The user's name.
        name: String { 0.. },
        /// A [`protocol::ScramMechanism`] code.
        mechanism: i8 { 0.. },
        /// The salt of the password.
        salt: Secret<Bytes> { 0.. },
        /// Verifies a client's proof. It lets its holder test guesses of the password.
        stored_key: Secret<Bytes> { 0.. },
        /// Proves the server to a client.
        server_key: Secret<Bytes> { 0.. },
        /// The PBKDF2 iteration count.
        iterations: i32 { 0.. },
    }

    /// Deletes a user's credential for one SCRAM mechanism.
    type 71, versions 0..=0;
    RemoveScramCredentialRecord {
        /// The user's name.
        name: String { 0.. },
        /// A [`protocol::ScramMechanism`] code.
        mechanism: i8 { 0.. },
    }

    /// A new delegation token, or one with a new expiry time. It holds no secret: each node computes
    /// the token's HMAC from the id and `delegation.token.secret.key`.
    type 72, versions 0..=0;
    DelegationTokenRecord {
        /// The user name of a login with this token.
        token_id: String { 0.. },
        /// The principal that a login acts as, such as `User:alice`.
        owner: String { 0.. },
        /// The principal that created the token.
        requester: String { 0.. },
        /// The principals that may renew and expire the token, besides its owner.
        renewers: Vec<String> { 0.. },
        /// When the token was created.
        issue_timestamp: Timestamp { 0.. },
        /// The last millisecond in which the token is valid, unless it is renewed.
        expiry_timestamp: Timestamp { 0.. },
        /// The limit of `expiry_timestamp`.
        max_timestamp: Timestamp { 0.. },
    }

    /// Deletes a delegation token.
    type 73, versions 0..=0;
    RemoveDelegationTokenRecord {
        /// The token's id.
        token_id: String { 0.. },
    }
}

impl Eq for ScramCredentialRecord {}
impl Eq for DelegationTokenRecord {}

impl DelegationTokenRecord {
    /// Whether the token can no longer log in or be renewed.
    #[must_use]
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expiry_timestamp < now
    }

    /// Whether a principal may renew and expire the token.
    #[must_use]
    pub fn is_renewable_by(&self, principal: &str) -> bool {
        self.owner == principal || self.renewers.iter().any(|renewer| renewer == principal)
    }

    /// Whether a principal is the token's owner, its requester or one of its renewers.
    #[must_use]
    pub fn involves(&self, principal: &str) -> bool {
        self.requester == principal || self.is_renewable_by(principal)
    }
}
