//! A Raft log entry is acknowledged before it is synced.
//!
//! A follower acknowledges an entry and loses it in a power loss. The leader has counted the
//! acknowledgement and responded to the client. With one more controller down, the remaining
//! majority can elect a leader without the entry: a topic whose creation was acknowledged does not
//! exist.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_CHANGE_DURABLE, METADATA_LOG_DURABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::AppendAckBeforeSync,
    title: "A Raft log entry is acknowledged before it is synced",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[METADATA_LOG_DURABLE, ACKED_CHANGE_DURABLE],
};
