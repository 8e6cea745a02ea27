//! CreateTopics (key 19).
//!
//! | version | change |
//! |---|---|
//! | 2 | throttle time |
//! | 3 | the response is sent before throttling (KIP-219) |
//! | 4 | -1 selects the default partition count or replication factor (KIP-464) |
//! | 5 | flexible; the response has the topic's configs (KIP-525) |
//! | 6 | may return THROTTLING_QUOTA_EXCEEDED (KIP-599) |
//! | 7 | the response has the topic's id (KIP-516) |

use crate::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, ProducerId, TopicId, TopicName,
};

crate::api! {
    key CreateTopics, versions 2..=7, flexible 5..;

    /// The topics to create.
    request CreateTopicsRequest {
        topics: Vec<CreatableTopic> { 2.. },
        timeout_ms: i32 { 2.., default 60_000 },
        /// Validates the request without applying it.
        validate_only: bool { 2.. },
    }

    struct CreatableTopic {
        name: TopicName { 2.. },
        /// -1 = the broker's default (from version 4), or given by `assignments`.
        num_partitions: i32 { 2.. },
        /// -1 = the broker's default (from version 4), or given by `assignments`.
        replication_factor: i16 { 2.. },
        /// Empty = the controller places the replicas.
        assignments: Vec<CreatableReplicaAssignment> { 2.. },
        configs: Vec<CreatableTopicConfig> { 2.. },
        /// Ottla's extension: restores the topic from the bucket of tiered storage. It needs `Alter`
        /// on the cluster. The default creates an empty topic.
        restore: RestoreSource { 5.., tag 10451 },
    }

    /// The remote log that a restored topic continues.
    struct RestoreSource {
        /// Its prefix in the bucket: `CLUSTER_ID/TOPIC_ID`, with `.GENERATION` after the first.
        source: String { 5.. },
        /// The prefixes whose objects the topic may delete, by retention or with itself.
        owned: Vec<String> { 5.. },
        /// The first leader epoch of all partitions, above those of the source.
        leader_epoch: LeaderEpoch { 5.. },
        /// The cluster allocates no lower producer id from now on.
        next_producer_id: ProducerId { 5.. },
        /// The partitions that continue the source, ascending. The others start empty. With null, each leader
        /// goes by the objects that it finds.
        source_partitions: Option<Vec<SourcePartition>> { 5.., tag 0 },
    }

    /// The records with which a partition is restored. Its fields start at version 0, because the metadata has it too.
    #[derive(Copy, Eq)]
    struct SourcePartition {
        source_index: PartitionIndex { 0.. },
        start_offset: Offset { 0.. },
        end_offset: Offset { 0.. },
    }

    struct CreatableReplicaAssignment {
        partition_index: PartitionIndex { 2.. },
        /// The preferred leader first.
        broker_ids: Vec<BrokerId> { 2.. },
    }

    struct CreatableTopicConfig {
        name: String { 2.. },
        value: Option<String> { 2.. },
    }

    /// One result for each topic.
    response CreateTopicsResponse {
        throttle_time_ms: i32 { 2.. },
        topics: Vec<CreatableTopicResult> { 2.. },
    }

    struct CreatableTopicResult {
        name: TopicName { 2.. },
        topic_id: TopicId { 7.. },
        error_code: ErrorCode { 2.. },
        error_message: Option<String> { 2.. },
        /// The reason why `configs` is null although the topic was created.
        topic_config_error_code: ErrorCode { 5.., tag 0 },
        num_partitions: i32 { 5.., default -1 },
        replication_factor: i16 { 5.., default -1_i16 },
        configs: Option<Vec<CreatableTopicConfigs>> { 5.. },
    }

    struct CreatableTopicConfigs {
        name: String { 5.. },
        /// Null if the config is sensitive.
        value: Option<String> { 5.. },
        read_only: bool { 5.. },
        /// A `SOURCE_*` constant of [`describe_configs`](super::describe_configs).
        config_source: i8 { 5.., default -1 },
        is_sensitive: bool { 5.. },
    }
}
