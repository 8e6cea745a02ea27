//! A retried heartbeat advances the member's epoch again.
//!
//! The coordinator remembers one previous epoch. If it reconciles a member that retries with that
//! epoch, it overwrites the only epoch that the member knows, and a second lost response gets the
//! member fenced. The retry must get the lost response again.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{LIVE_MEMBER_NOT_FENCED};

pub(super) const BUG: Definition = Definition {
    bug: Bug::RetriedHeartbeatAdvancesEpoch,
    title: "A retried heartbeat advances the member's epoch again",
    tier: Tier::A,
    scenario: "lost_heartbeat_responses_fence_no_member",
    properties: &[LIVE_MEMBER_NOT_FENCED],
};
