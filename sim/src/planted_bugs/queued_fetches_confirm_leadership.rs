//! Two fetches of a follower confirm a leadership as of the arrival of the first.
//!
//! A follower cancels its fetch and sends another when it is assigned a further partition. Both wait
//! in the sockets of a paused leader, which resumes after it has been replaced, and serves its groups
//! for another lease. Only an incremental fetch is known to follow a response.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{COMMITTED_OFFSET_DURABLE, ONE_COORDINATOR};

pub(super) const BUG: Definition = Definition {
    bug: Bug::QueuedFetchesConfirmLeadership,
    title: "Fetches that were queued during a pause renew a coordinator's lease",
    tier: Tier::Canary,
    scenario: "queued_fetches_do_not_renew_a_paused_coordinators_lease",
    properties: &[ONE_COORDINATOR, COMMITTED_OFFSET_DURABLE],
};
