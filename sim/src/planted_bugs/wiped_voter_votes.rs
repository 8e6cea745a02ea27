//! A controller that lost its disk votes immediately.
//!
//! A change is committed on two of three controllers. One of them gets an empty disk while the
//! other is briefly down. The wiped voter and the third controller form a quorum that lacks the
//! change. In KIP-853, such a voter has a new identity, which the quorum must admit first.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{ACKED_CHANGE_DURABLE, METADATA_LOG_DURABLE, STATE_MACHINE_SAFETY};

pub(super) const BUG: Definition = Definition {
    bug: Bug::WipedVoterVotes,
    title: "A controller that lost its disk votes immediately",
    tier: Tier::A,
    scenario: "wiped_voter_does_not_elect_stale_controller",
    properties: &[METADATA_LOG_DURABLE, STATE_MACHINE_SAFETY, ACKED_CHANGE_DURABLE],
};
