//! An unclean election happens although it is disabled.
//!
//! All ISR members of a partition are down, and an out-of-sync replica is up. The controller elects
//! it, which loses everything committed since it fell behind. With
//! `unclean.leader.election.enable=false`, the partition must stay offline.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, UNCLEAN_ONLY_IF_ALLOWED};

pub(super) const BUG: Definition = Definition {
    bug: Bug::UncleanElectionWhileDisabled,
    title: "An unclean election happens although it is disabled",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[UNCLEAN_ONLY_IF_ALLOWED, ACKED_DURABLE],
};
