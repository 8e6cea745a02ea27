//! Whether a read needs the leader.

use protocol::BrokerId;

/// The replica id of tools that compare replicas, such as `kafka-replica-verification.sh`.
const DEBUGGING_REPLICA: BrokerId = BrokerId(-2);

/// The replicas that serve a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServedBy {
    Leader,
    /// Followers in the ISR too: the request is a consumer's Fetch (KIP-392).
    InSyncReplica,
    /// Followers too: the request is from the `DEBUGGING_REPLICA`.
    AnyReplica,
}

impl ServedBy {
    pub fn for_replica(replica: BrokerId) -> Self {
        if replica == DEBUGGING_REPLICA { Self::AnyReplica } else { Self::Leader }
    }
}
