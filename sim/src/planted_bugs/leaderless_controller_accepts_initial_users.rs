//! A controller accepts the users that it was formatted with whenever it knows no leader.
//!
//! It needs them only until it has its first metadata, to admit the brokers. Later, each restart or
//! election would let a deleted initial user log in again, or one with its first password.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::CREDENTIALS_REVOKED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::LeaderlessControllerAcceptsInitialUsers,
    title: "A controller without a leader accepts its initial users",
    tier: Tier::Canary,
    scenario: "revoked_credential_stays_revoked",
    properties: &[CREDENTIALS_REVOKED],
};
