//! ConsumerGroupHeartbeat (key 68): a consumer group member reports its subscription and owned
//! partitions to the coordinator, and receives its assignment (KIP-848).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |
//! | 1 | regex subscriptions; client-generated member ids (KIP-1082) |

use crate::{
    ErrorCode, GroupId, GroupInstanceId, MemberEpoch, MemberId, PartitionIndex, TopicId, TopicName,
};

crate::api! {
    key ConsumerGroupHeartbeat, versions 0..=1, flexible 0..;

    /// Joins, heartbeats or leaves, depending on `member_epoch`. A null field is unchanged since
    /// the last heartbeat.
    request ConsumerGroupHeartbeatRequest {
        group_id: GroupId { 0.. },
        /// In version 0, a new member sends an empty id and the coordinator generates one.
        member_id: MemberId { 0.. },
        member_epoch: MemberEpoch { 0.. },
        instance_id: Option<GroupInstanceId> { 0.. },
        rack_id: Option<String> { 0.. },
        /// The time that the member has to revoke partitions; -1 = unchanged.
        rebalance_timeout_ms: i32 { 0.., default -1 },
        subscribed_topic_names: Option<Vec<TopicName>> { 0.. },
        /// In RE2 syntax.
        subscribed_topic_regex: Option<String> { 1.. },
        /// `uniform` or `range`; null = the coordinator chooses.
        server_assignor: Option<String> { 0.. },
        /// The partitions that the member owns.
        topic_partitions: Option<Vec<TopicPartitions>> { 0.. },
    }

    struct TopicPartitions {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
    }

    /// The member's epoch and assignment.
    response ConsumerGroupHeartbeatResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// Null on errors.
        member_id: Option<MemberId> { 0.. },
        member_epoch: MemberEpoch { 0.. },
        heartbeat_interval_ms: i32 { 0.. },
        /// Null = unchanged.
        assignment: Option<Assignment> { 0.. },
    }

    struct Assignment {
        topic_partitions: Vec<TopicPartitions> { 0.. },
    }
}
