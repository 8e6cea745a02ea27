//! An unknown leader epoch ends where a later epoch starts.
//!
//! Leadership moves from A to B and back. B writes a record that only it has, and A later writes
//! another at the same offset. B requests the end offset of its epoch. A does not have that epoch
//! and returns the start of its own next one, which is beyond B's record. B keeps the record, and
//! the logs diverge for good. The leader must return its largest epoch that is not above the
//! requested one, with that epoch's end offset (KIP-279).

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{LOG_MATCHING, ONE_LEADER_PER_EPOCH};

pub(super) const BUG: Definition = Definition {
    bug: Bug::UnknownEpochEndsAtLaterEpoch,
    title: "An unknown leader epoch ends where a later epoch starts",
    tier: Tier::B,
    scenario: CLUSTER_SWARM,
    properties: &[ONE_LEADER_PER_EPOCH, LOG_MATCHING],
};
