//! Recovery trusts the length of a segment file.
//!
//! A power loss during a write leaves the last pages of a segment torn or empty, although the file
//! has its full length. Recovery accepts them as records. They are served and replicated, or occupy
//! offsets that cannot be read, and the replicas diverge.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, NO_CORRUPTION_REPLICATED, RECOVERED_LOG_VALID, REPLICAS_CONVERGE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::RecoveryTrustsFileLength,
    title: "Recovery trusts the length of a segment file",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[RECOVERED_LOG_VALID, REPLICAS_CONVERGE, ACKED_DURABLE, NO_CORRUPTION_REPLICATED],
};
