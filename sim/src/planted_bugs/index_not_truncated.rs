//! An index is not truncated with its log.
//!
//! After a follower truncates its log, the index still points to the positions of the removed
//! batches. New batches are written at other positions. An offset lookup then lands inside a batch,
//! or beyond the requested offset.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{INDEX_MATCHES_LOG, NO_UNCOMMITTED_READ};

pub(super) const BUG: Definition = Definition {
    bug: Bug::IndexNotTruncated,
    title: "An index is not truncated with its log",
    tier: Tier::B,
    scenario: CLUSTER_SWARM,
    properties: &[INDEX_MATCHES_LOG, NO_UNCOMMITTED_READ],
};
