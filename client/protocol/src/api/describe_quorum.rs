//! DescribeQuorum (key 55): the state of the controller quorum, as seen by its leader (KIP-595).
//! The metadata log is addressed as a topic partition.
//!
//! | version | change |
//! |---|---|
//! | 1 | last fetch and last caught-up timestamps (KIP-836) |
//! | 2 | directory ids, error messages, node endpoints (KIP-853) |

use crate::{
    BrokerId, DirectoryId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicName,
};

/// The topic name of the metadata log. Its only partition is 0.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

crate::api! {
    key DescribeQuorum, versions 0..=2, flexible 0..;

    /// Names partition 0 of [`METADATA_TOPIC`].
    request DescribeQuorumRequest {
        topics: Vec<DescribeQuorumTopic> { 0.. },
    }

    struct DescribeQuorumTopic {
        topic_name: TopicName { 0.. },
        partitions: Vec<DescribeQuorumPartition> { 0.. },
    }

    struct DescribeQuorumPartition {
        partition_index: PartitionIndex { 0.. },
    }

    /// The quorum's leader, voters and observers.
    response DescribeQuorumResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 2.. },
        topics: Vec<DescribeQuorumTopicResult> { 0.. },
        nodes: Vec<DescribeQuorumNode> { 2.. },
        /// Ottla's extension: the topic defaults in the leader's static configuration that elections
        /// depend on. Null without DescribeConfigs on the cluster.
        election_defaults: Option<Vec<ElectionDefault>> { 2.., tag 10960 },
    }

    struct ElectionDefault {
        name: String { 2.. },
        value: String { 2.. },
    }

    struct DescribeQuorumTopicResult {
        topic_name: TopicName { 0.. },
        partitions: Vec<DescribeQuorumPartitionResult> { 0.. },
    }

    struct DescribeQuorumPartitionResult {
        partition_index: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 2.. },
        leader_id: BrokerId { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        high_watermark: Offset { 0.. },
        current_voters: Vec<QuorumReplica> { 0.. },
        observers: Vec<QuorumReplica> { 0.. },
    }

    struct QuorumReplica {
        replica_id: BrokerId { 0.. },
        replica_directory_id: DirectoryId { 2.. },
        /// -1 = unknown.
        log_end_offset: Offset { 0.. },
        /// By the leader's clock; -1 if unknown, and for the leader itself.
        last_fetch_timestamp: Timestamp { 1.. },
        /// When the replica last reached the leader's log end, by the leader's clock; -1 = unknown.
        /// For the leader itself, the current time.
        last_caught_up_timestamp: Timestamp { 1.. },
    }

    struct DescribeQuorumNode {
        node_id: BrokerId { 2.. },
        listeners: Vec<DescribeQuorumListener> { 2.. },
    }

    struct DescribeQuorumListener {
        name: String { 2.. },
        host: String { 2.. },
        port: u16 { 2.. },
    }
}
