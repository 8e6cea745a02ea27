//! A vote is granted before it is synced.
//!
//! A controller grants a vote, loses power, and restarts without a record of it. It votes for
//! another candidate in the same term, and two leaders of that term write different entries at the
//! same index.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_CHANGE_DURABLE, ELECTION_SAFETY};

pub(super) const BUG: Definition = Definition {
    bug: Bug::VoteBeforeSync,
    title: "A vote is granted before it is synced",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[ELECTION_SAFETY, ACKED_CHANGE_DURABLE],
};
