//! A SASL session serves requests after its expiry.
//!
//! Before KIP-368, a connection kept its principal for as long as it stayed open. A client whose
//! token had expired, or whose password had been deleted, only had to avoid reconnecting.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::SESSIONS_EXPIRE;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::SessionOutlivesExpiry,
    title: "A SASL session serves requests after its expiry",
    tier: Tier::Canary,
    hunting_ground: "session_is_renewed_with_requests_in_flight_or_expires",
    properties: &[SESSIONS_EXPIRE],
};
