//! A delayed AlterPartition request adds a rejected replica.
//!
//! A leader proposes a follower for the ISR, gets no response, and retries. The controller rejects
//! the retry because that broker is fenced, and the leader goes on acknowledging records without
//! it. After the broker is unfenced, the first request arrives and is still valid. The controller
//! accepts it, and may elect a replica that lacks acknowledged records. A rejection must bump the
//! partition epoch, which invalidates the earlier request.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{ACKED_DURABLE, LEADER_COMPLETENESS};

pub(super) const BUG: Definition = Definition {
    bug: Bug::StaleAlterPartitionExpandsIsr,
    title: "A delayed AlterPartition request adds a rejected replica",
    tier: Tier::A,
    scenario: "replayed_alter_partition_does_not_expand_isr",
    properties: &[ACKED_DURABLE, LEADER_COMPLETENESS],
};
