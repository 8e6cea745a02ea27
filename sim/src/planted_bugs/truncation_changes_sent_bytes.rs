//! A truncation shortens a file in place, although a socket may hold its pages.
//!
//! After an unclean election, a slow consumer of the old leader receives zeros and the new leader's
//! batches in the middle of a response, or never receives its end.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::FETCH_RESPONSE_INTACT;

pub(super) const BUG: Definition = Definition {
    bug: Bug::TruncationChangesSentBytes,
    title: "A truncation changes bytes that a socket refers to",
    tier: Tier::A,
    scenario: "stalled_fetch_survives_truncation",
    properties: &[FETCH_RESPONSE_INTACT],
};
