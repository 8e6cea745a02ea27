//! ReportDiskUsage (key 10008, an Ottla extension): a broker's free space and the sizes of the
//! partitions that it leads, for the active controller.

use crate::{BrokerEpoch, BrokerId, ErrorCode, PartitionIndex, TopicId};

crate::api! {
    key ReportDiskUsage, versions 0..=0, flexible 0..;

    /// One broker's measurements.
    request ReportDiskUsageRequest {
        broker_id: BrokerId { 0.. },
        broker_epoch: BrokerEpoch { 0.. },
        /// The bytes that the directories that take new replicas can store before they are full.
        free_bytes: i64 { 0.. },
        topics: Vec<TopicUsage> { 0.. },
        // Tag 0 is taken: release 0.4.0 sends the replication factors of internal topics in it.
    }

    struct TopicUsage {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionUsage> { 0.. },
    }

    struct PartitionUsage {
        partition_index: PartitionIndex { 0.. },
        /// The size of the log.
        bytes: i64 { 0.. },
    }

    /// The acknowledgement.
    response ReportDiskUsageResponse {
        error_code: ErrorCode { 0.. },
    }
}
