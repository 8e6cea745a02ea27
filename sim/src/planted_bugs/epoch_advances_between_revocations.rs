//! A member's epoch advances between two revocations.
//!
//! The member acknowledges one revocation, and the response carries both a new epoch and the next
//! revocation. If that response is lost, the retry claims revoked partitions in the previous epoch.
//! The member is fenced, and its uncommitted records are processed twice (KAFKA-19974).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{LIVE_MEMBER_NOT_FENCED};

pub(super) const BUG: Definition = Definition {
    bug: Bug::EpochAdvancesBetweenRevocations,
    title: "A member's epoch advances between two revocations",
    tier: Tier::A,
    scenario: "lost_heartbeat_responses_fence_no_member",
    properties: &[LIVE_MEMBER_NOT_FENCED],
};
