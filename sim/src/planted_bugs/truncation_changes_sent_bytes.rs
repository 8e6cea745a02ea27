//! A truncation shortens a file in place, although a socket may hold its pages.
//!
//! After an unclean election, a slow consumer of the old leader receives zeros and the new leader's
//! batches in the middle of a response, or never receives its end.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::FETCH_RESPONSE_INTACT;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::TruncationChangesSentBytes,
    title: "A truncation changes bytes that a socket refers to",
    tier: Tier::A,
    hunting_ground: "stalled_fetch_survives_truncation",
    properties: &[FETCH_RESPONSE_INTACT],
};
