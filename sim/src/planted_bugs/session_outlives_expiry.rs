//! A SASL session serves requests after its expiry.
//!
//! Before KIP-368, a connection kept its principal for as long as it stayed open. A client whose
//! token had expired, or whose password had been deleted, only had to avoid reconnecting.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::SESSIONS_EXPIRE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::SessionOutlivesExpiry,
    title: "A SASL session serves requests after its expiry",
    tier: Tier::Canary,
    scenario: "session_is_renewed_with_requests_in_flight_or_expires",
    properties: &[SESSIONS_EXPIRE],
};
