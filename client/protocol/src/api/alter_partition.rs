//! AlterPartition (key 56): a partition leader proposes an ISR change to the controller (KIP-497).
//! The response carries the committed partition state.
//!
//! | version | change |
//! |---|---|
//! | 0, 1 | topics by name; removed in Kafka 4.0 |
//! | 2 | topics by id |
//! | 3 | the broker epochs of the in-sync replicas (KIP-903) |

use crate::{
    BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, PartitionEpoch, PartitionIndex, TopicId,
};

crate::api! {
    key AlterPartition, versions 2..=3, flexible 0..;

    /// The proposed ISR of each partition.
    request AlterPartitionRequest {
        broker_id: BrokerId { 0.. },
        broker_epoch: BrokerEpoch { 0.. },
        topics: Vec<AlterPartitionTopic> { 0.. },
    }

    struct AlterPartitionTopic {
        topic_id: TopicId { 2.. },
        partitions: Vec<AlterPartitionPartition> { 0.. },
    }

    struct AlterPartitionPartition {
        partition_index: PartitionIndex { 0.. },
        /// The sender's leader epoch.
        leader_epoch: LeaderEpoch { 0.. },
        new_isr: Vec<BrokerId> { 0..=2 },
        new_isr_with_epochs: Vec<BrokerState> { 3.. },
        /// 1 = recovering after an unclean election; 0 = recovered (KIP-704).
        leader_recovery_state: i8 { 1.. },
        /// The partition epoch on which the proposal is based.
        partition_epoch: PartitionEpoch { 0.. },
    }

    struct BrokerState {
        broker_id: BrokerId { 3.. },
        /// The broker epoch in the replica's fetch requests; -1 skips the check.
        broker_epoch: BrokerEpoch { 3.. },
    }

    /// The committed state of each partition, or an error.
    response AlterPartitionResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        topics: Vec<AlterPartitionTopicResult> { 0.. },
    }

    struct AlterPartitionTopicResult {
        topic_id: TopicId { 2.. },
        partitions: Vec<AlterPartitionPartitionResult> { 0.. },
    }

    struct AlterPartitionPartitionResult {
        partition_index: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
        leader_id: BrokerId { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        isr: Vec<BrokerId> { 0.. },
        leader_recovery_state: i8 { 1.. },
        partition_epoch: PartitionEpoch { 0.. },
    }
}
