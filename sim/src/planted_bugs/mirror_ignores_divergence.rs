//! A mirror continues from its log end without comparing its log with the source's.
//!
//! After an unclean election in the source, the mirror has records of two histories, and reports nothing.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{MIRROR_CONVERGES, MIRROR_MATCHES_SOURCE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::MirrorIgnoresDivergence,
    title: "a mirror continues from its log end without comparing its log with the source's",
    tier: Tier::A,
    scenario: "mirror_stops_where_its_source_diverged",
    properties: &[MIRROR_MATCHES_SOURCE, MIRROR_CONVERGES],
};
