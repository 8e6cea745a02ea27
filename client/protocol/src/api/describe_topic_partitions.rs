//! DescribeTopicPartitions (key 75): the partitions of topics with their eligible leader replicas,
//! one page at a time (KIP-966).

use crate::{BrokerId, ErrorCode, LeaderEpoch, PartitionIndex, TopicId, TopicName};

crate::api! {
    key DescribeTopicPartitions, versions 0..=0, flexible 0..;

    /// Requests one page of partitions, ordered by topic name and partition index.
    request DescribeTopicPartitionsRequest {
        /// Empty = all topics.
        topics: Vec<TopicRequest> { 0.. },
        /// The broker lowers it to its `max.request.partition.size.limit`.
        response_partition_limit: i32 { 0.., default 2000 },
        /// The first partition to return; null = the start.
        cursor: Option<Cursor> { 0.. },
    }

    struct TopicRequest {
        name: TopicName { 0.. },
    }

    struct Cursor {
        topic_name: TopicName { 0.. },
        partition_index: PartitionIndex { 0.. },
    }

    /// One page, according to the responding broker's metadata.
    response DescribeTopicPartitionsResponse {
        throttle_time_ms: i32 { 0.. },
        topics: Vec<DescribeTopicPartitionsResponseTopic> { 0.. },
        /// The `cursor` of the next request; null after the last page.
        next_cursor: Option<Cursor> { 0.. },
    }

    struct DescribeTopicPartitionsResponseTopic {
        error_code: ErrorCode { 0.. },
        name: Option<TopicName> { 0.. },
        topic_id: TopicId { 0.. },
        is_internal: bool { 0.. },
        partitions: Vec<DescribeTopicPartitionsResponsePartition> { 0.. },
        /// A bit set of ACL operations; `i32::MIN` = not reported.
        topic_authorized_operations: i32 { 0.., default i32::MIN },
    }

    struct DescribeTopicPartitionsResponsePartition {
        error_code: ErrorCode { 0.. },
        partition_index: PartitionIndex { 0.. },
        /// -1 = no leader.
        leader_id: BrokerId { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        replica_nodes: Vec<BrokerId> { 0.. },
        isr_nodes: Vec<BrokerId> { 0.. },
        /// Replicas outside the ISR that have all committed records; null = not reported.
        eligible_leader_replicas: Option<Vec<BrokerId>> { 0.. },
        /// The last known leader of a partition whose ISR is empty; null = not reported.
        last_known_elr: Option<Vec<BrokerId>> { 0.. },
        offline_replicas: Vec<BrokerId> { 0.. },
    }
}
