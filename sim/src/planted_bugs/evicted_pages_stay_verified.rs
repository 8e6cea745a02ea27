//! Pages that a read brings back from the device still count as verified.
//!
//! A small read misses the page cache, and the kernel reads ahead. A later fetch finds its pages
//! cached, and sends the device's damage with `sendfile`, unchecked.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::FETCH_RESPONSE_INTACT;

pub(super) const BUG: Definition = Definition {
    bug: Bug::EvictedPagesStayVerified,
    title: "Pages that return from the device still count as verified",
    tier: Tier::A,
    scenario: "read_ahead_does_not_bypass_verification",
    properties: &[FETCH_RESPONSE_INTACT],
};
