//! Pages that a read brings back from the device still count as verified.
//!
//! A small read misses the page cache, and the kernel reads ahead. A later fetch finds its pages
//! cached, and sends the device's damage with `sendfile`, unchecked.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::FETCH_RESPONSE_INTACT;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::EvictedPagesStayVerified,
    title: "Pages that return from the device still count as verified",
    tier: Tier::A,
    hunting_ground: "read_ahead_does_not_bypass_verification",
    properties: &[FETCH_RESPONSE_INTACT],
};
