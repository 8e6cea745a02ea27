//! A controller stays active without a quorum.
//!
//! The active controller is isolated from the other voters, but not from brokers and clients. It
//! keeps accepting heartbeats and serves stale metadata, so its brokers never move to the new
//! controller. A controller may act as active only while a majority has responded to it recently.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{CONTROLLER_ELECTED, ELECTION_SAFETY, METADATA_LINEARIZABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::ActiveWithoutQuorumCheck,
    title: "A controller stays active without a quorum",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[ELECTION_SAFETY, CONTROLLER_ELECTED, METADATA_LINEARIZABLE],
};
