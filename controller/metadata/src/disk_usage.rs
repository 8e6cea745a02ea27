//! The sizes of partitions and the free space of brokers. They are not in the metadata log: brokers
//! report them to the active controller.

use std::collections::BTreeMap;

use protocol::{BrokerId, PartitionIndex, TopicId};

/// The latest reports. A broker or partition without one has no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskUsage {
    /// The bytes that each broker can still store in the directories that take new replicas,
    /// before they count as full.
    pub free_bytes: BTreeMap<BrokerId, u64>,
    /// The size of each partition's log on its leader.
    pub partition_bytes: BTreeMap<(TopicId, PartitionIndex), u64>,
}
