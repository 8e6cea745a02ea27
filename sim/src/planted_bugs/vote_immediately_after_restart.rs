//! A restarted controller votes immediately.
//!
//! The leader stays active while a quorum has responded within an election timeout, because those
//! voters vote for no other candidate during that time. A voter that restarts does not remember its
//! last response. If it votes at once, two controllers are active, and the first serves metadata
//! that the second has already changed.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{ELECTION_SAFETY, METADATA_LINEARIZABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::VoteImmediatelyAfterRestart,
    title: "A restarted controller votes immediately",
    tier: Tier::A,
    scenario: "restarted_voter_respects_leader_lease",
    properties: &[ELECTION_SAFETY, METADATA_LINEARIZABLE],
};
