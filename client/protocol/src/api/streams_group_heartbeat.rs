//! StreamsGroupHeartbeat (key 88): a Kafka Streams thread reports its topology and tasks to the
//! coordinator, and receives its assignment (KIP-1071).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |
//! | 1 | a 64-bit recovery lag; topology descriptions (KIP-1331); status 6 |

use crate::{
    ErrorCode, GroupId, GroupInstanceId, MemberEpoch, MemberId, Offset, PartitionIndex, TopicName,
};

/// The member's topology epoch is below the group's.
pub const STATUS_STALE_TOPOLOGY: i8 = 0;
/// A source topic does not exist.
pub const STATUS_MISSING_SOURCE_TOPICS: i8 = 1;
/// A topic has a partition count that the topology cannot use.
pub const STATUS_INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
/// A repartition or changelog topic does not exist yet.
pub const STATUS_MISSING_INTERNAL_TOPICS: i8 = 3;
/// A member has requested that all members shut down.
pub const STATUS_SHUTDOWN_APPLICATION: i8 = 4;
/// The next target assignment waits for a delay.
pub const STATUS_ASSIGNMENT_DELAYED: i8 = 5;
/// The member lacks a required tag. Clients of version 0 fail on this status.
pub const STATUS_MISSING_CLIENT_TAGS: i8 = 6;

crate::api! {
    key StreamsGroupHeartbeat, versions 0..=1, flexible 0..;

    /// Joins (epoch 0), heartbeats or leaves (epoch -1, or -2 for a static member that returns). A
    /// null field is unchanged since the last heartbeat.
    request StreamsGroupHeartbeatRequest {
        group_id: GroupId { 0.. },
        member_id: MemberId { 0.. },
        member_epoch: MemberEpoch { 0.. },
        endpoint_information_epoch: i32 { 0.. },
        instance_id: Option<GroupInstanceId> { 0.. },
        rack_id: Option<String> { 0.. },
        rebalance_timeout_ms: i32 { 0.., default -1 },
        /// Only in a join.
        topology: Option<Topology> { 0.. },
        /// The three lists of tasks are all null, or all present.
        active_tasks: Option<Vec<TaskIds>> { 0.. },
        standby_tasks: Option<Vec<TaskIds>> { 0.. },
        warmup_tasks: Option<Vec<TaskIds>> { 0.. },
        /// Shared by the threads of one instance, which share a state directory.
        process_id: Option<String> { 0.. },
        user_endpoint: Option<Endpoint> { 0.. },
        client_tags: Option<Vec<KeyValue>> { 0.. },
        task_offsets: Option<Vec<TaskOffset>> { 0.. },
        task_end_offsets: Option<Vec<TaskOffset>> { 0.. },
        shutdown_application: bool { 0.. },
    }

    struct Topology {
        epoch: i32 { 0.. },
        subtopologies: Vec<Subtopology> { 0.. },
    }

    struct Subtopology {
        subtopology_id: String { 0.. },
        source_topics: Vec<TopicName> { 0.. },
        source_topic_regex: Vec<String> { 0.. },
        state_changelog_topics: Vec<TopicInfo> { 0.. },
        repartition_sink_topics: Vec<TopicName> { 0.. },
        repartition_source_topics: Vec<TopicInfo> { 0.. },
        copartition_groups: Vec<CopartitionGroup> { 0.. },
    }

    struct TopicInfo {
        name: TopicName { 0.. },
        /// 0 = derived from the inputs.
        partitions: i32 { 0.. },
        /// 0 = the broker's default.
        replication_factor: i16 { 0.. },
        topic_configs: Vec<KeyValue> { 0.. },
    }

    struct KeyValue {
        key: String { 0.. },
        value: String { 0.. },
    }

    /// Topics that need equal partition counts, as indexes into the subtopology's lists.
    struct CopartitionGroup {
        source_topics: Vec<i16> { 0.. },
        source_topic_regex: Vec<i16> { 0.. },
        repartition_source_topics: Vec<i16> { 0.. },
    }

    struct TaskIds {
        subtopology_id: String { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
    }

    struct Endpoint {
        host: String { 0.. },
        port: u16 { 0.. },
    }

    struct TaskOffset {
        subtopology_id: String { 0.. },
        partition: PartitionIndex { 0.. },
        offset: Offset { 0.. },
    }

    /// The member's epoch and tasks, and the group's statuses.
    response StreamsGroupHeartbeatResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        member_id: MemberId { 0.. },
        member_epoch: MemberEpoch { 0.. },
        heartbeat_interval_ms: i32 { 0.. },
        acceptable_recovery_lag_legacy: i32 { 0..=0 },
        task_offset_interval_ms: i32 { 0.. },
        acceptable_recovery_lag: i64 { 1.., default -1 },
        status: Option<Vec<Status>> { 0.. },
        /// The three lists of tasks are all null, or all present.
        active_tasks: Option<Vec<TaskIds>> { 0.. },
        standby_tasks: Option<Vec<TaskIds>> { 0.. },
        warmup_tasks: Option<Vec<TaskIds>> { 0.. },
        topology_description_required: bool { 1.. },
        endpoint_information_epoch: i32 { 0.. },
        /// Null if the request has the group's `endpoint_information_epoch`.
        partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>> { 0.. },
    }

    struct Status {
        /// A `STATUS_*` constant.
        status_code: i8 { 0.. },
        status_detail: String { 0.. },
    }

    struct EndpointToPartitions {
        user_endpoint: Endpoint { 0.. },
        active_partitions: Vec<TopicPartition> { 0.. },
        standby_partitions: Vec<TopicPartition> { 0.. },
    }

    struct TopicPartition {
        topic: TopicName { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
    }
}
