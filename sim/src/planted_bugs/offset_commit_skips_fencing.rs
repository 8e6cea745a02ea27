//! OffsetCommit does not fence a zombie member.
//!
//! A member is paused for longer than its session timeout. Another member takes over its
//! partitions, consumes and commits. The first member resumes and commits its old position, so the
//! next consumer reads those records again. A commit must carry the member id and generation, and
//! the coordinator must reject stale ones.

use protocol::Bug;

use super::{GROUP_SWARM, Definition, Tier};
use crate::property::{COMMITTED_OFFSET_DURABLE, COMMIT_FENCING};

pub(super) const BUG: Definition = Definition {
    bug: Bug::OffsetCommitSkipsFencing,
    title: "OffsetCommit does not fence a zombie member",
    tier: Tier::A,
    scenario: GROUP_SWARM,
    properties: &[COMMIT_FENCING, COMMITTED_OFFSET_DURABLE],
};
