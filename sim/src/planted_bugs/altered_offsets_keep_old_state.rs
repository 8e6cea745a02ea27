//! A leader serves new share sessions from the state before an offset change.
//!
//! Only a write tells a leader that the state was replaced. Without one before a session's first
//! fetch, the group skips the records that it was reset to. KAFKA-20910 has the same effect.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::NO_RECORD_SKIPPED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::AlteredOffsetsKeepOldState,
    title: "A leader serves new share sessions from the state before an offset change",
    tier: Tier::A,
    scenario: "altered_share_offset_replaces_the_loaded_state",
    properties: &[NO_RECORD_SKIPPED],
};
