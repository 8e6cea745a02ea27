//! A leader needs no acknowledgement for its lease whenever the quorum has one voter.
//!
//! That voter is another controller while the leader of two voters removes itself. If the two are
//! then cut off from each other, the other elects itself, and both are active.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::ELECTION_SAFETY;

pub(super) const BUG: Definition = Definition {
    bug: Bug::LeaseAssumesSoleVoterIsLeader,
    title: "A leader that is removing itself keeps its lease without the remaining voter",
    tier: Tier::A,
    scenario: "leader_cut_off_during_its_removal_loses_its_lease",
    properties: &[ELECTION_SAFETY],
};
