//! An offset commit is acknowledged before it is replicated.
//!
//! The coordinator responds as soon as it has appended the offset. If it dies before a follower
//! fetches the record, the next coordinator lacks the commit, and the group consumes the records
//! again. The response must wait for the high watermark.

use protocol::Bug;

use super::{GROUP_SWARM, Definition, Tier};
use crate::property::{COMMITTED_OFFSET_DURABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::OffsetCommitAckBeforeReplication,
    title: "An offset commit is acknowledged before it is replicated",
    tier: Tier::A,
    scenario: GROUP_SWARM,
    properties: &[COMMITTED_OFFSET_DURABLE],
};
