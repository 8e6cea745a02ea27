//! A transactional offset takes effect before its marker.
//!
//! The offset stays when its transaction aborts, so the group skips input whose output was
//! discarded.

use protocol::Bug;

use super::{PIPELINE_SWARM, Definition, Tier};
use crate::property::EXACTLY_ONCE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::TransactionalOffsetAppliedAtOnce,
    title: "A transactional offset takes effect before its marker",
    tier: Tier::A,
    scenario: PIPELINE_SWARM,
    properties: &[EXACTLY_ONCE],
};
