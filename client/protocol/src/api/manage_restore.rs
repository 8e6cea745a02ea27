//! ManageRestore (key 10111, an Ottla extension): creates the topics for the restore of a backup, or opens them to
//! clients once they are complete.

use crate::{ErrorCode, LeaderEpoch, TopicId, TopicName, Uuid};

/// Creates each topic, closed to producers and consumers. A topic that this restore has created earlier succeeds
/// unchanged, but grows to `partition_count` while it is closed: one request creates at most 10,000 partitions.
/// Each topic succeeds or fails on its own.
pub const BEGIN: i8 = 0;
/// Opens the topics, all or none. Their leaders then abort the open transactions. An open topic succeeds unchanged.
pub const FINISH: i8 = 1;

crate::api! {
    key ManageRestore, versions 0..=0, flexible 0..;

    /// It needs Alter on the cluster, and Create for each topic. Brokers forward it to the controller.
    request ManageRestoreRequest {
        /// The run id of the backup, so that a second attempt continues the first.
        restore_id: Uuid { 0.. },
        /// A constant of this module.
        action: i8 { 0.. },
        topics: Vec<RestorableTopic> { 0.. },
        validate_only: bool { 0.. },
    }

    /// An error of the whole request, or one result for each topic.
    response ManageRestoreResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// In the request's order.
        topics: Vec<RestorableTopicResult> { 0.. },
    }

    /// `FINISH` reads only `name` and `topic_id`.
    struct RestorableTopic {
        name: TopicName { 0.. },
        /// From the response to `BEGIN`, which ignores it.
        topic_id: TopicId { 0.. },
        /// The topic's name in the backup.
        source_name: TopicName { 0.. },
        /// Zero if the source had no topic ids.
        source_topic_id: TopicId { 0.. },
        /// The highest among its partitions.
        source_leader_epoch: LeaderEpoch { 0.. },
        partition_count: i32 { 0.. },
        /// -1 for the cluster's default.
        replication_factor: i16 { 0.., default -1_i16 },
        configs: Vec<RestorableConfig> { 0.. },
    }

    struct RestorableConfig {
        name: String { 0.. },
        value: String { 0.. },
    }

    /// TOPIC_ALREADY_EXISTS means that the name belongs to a topic that is not this restore's copy of that source.
    struct RestorableTopicResult {
        name: TopicName { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// Zero if `validate_only` has found no such topic.
        topic_id: TopicId { 0.. },
        /// Whether the topic is open to clients.
        is_finished: bool { 0.. },
    }
}
