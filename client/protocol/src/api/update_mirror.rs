//! UpdateMirror (key 10062, an Ottla extension): a mirror's coordinator has the controller apply the changes
//! that it has found in the source.

use super::{
    create_acls::AclCreation,
    describe_mirrors::{MirrorComparison, MirrorDifference, MirrorFindings},
    manage_mirror::MirrorConfigEntry,
};
use crate::{ErrorCode, LeaderEpoch, PartitionIndex, TopicId, TopicName, Uuid};

crate::api! {
    key UpdateMirror, versions 0..=0, flexible 0..;

    /// The changes. They are refused with INVALID_UPDATE_VERSION unless the mirror has this id and epoch.
    request UpdateMirrorRequest {
        name: String { 0.. },
        mirror_id: Uuid { 0.. },
        mirror_epoch: i32 { 0.. },
        /// The topics to create or change.
        topics: Vec<SourceTopic> { 0.. },
        /// All ACLs that the mirror is to have copied; null leaves them unchanged.
        acls: Option<Vec<AclCreation>> { 0.. },
        /// Completes the promotion in progress, if these are exactly its read-only topics. The request then has
        /// no other change.
        promoted: Option<Vec<PromotedTopic>> { 0.. },
        /// The result of that promotion's last check.
        comparison: MirrorComparison { 0.., tag 0 },
        /// From the partitions' leaders.
        findings: Vec<PartitionFindings> { 0.., tag 1 },
        /// The blocking differences of the last comparison, to store; null leaves them unchanged.
        differences: Option<Vec<MirrorDifference>> { 0.., tag 2 },
    }

    /// The result.
    response UpdateMirrorResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// The topics whose change was refused. The other changes are applied.
        refused: Vec<RefusedTopic> { 0.. },
    }

    struct SourceTopic {
        name: TopicName { 0.. },
        /// Zero if the source has no topic ids.
        source_topic_id: TopicId { 0.. },
        partition_count: i32 { 0.. },
        /// The highest among its partitions.
        source_leader_epoch: LeaderEpoch { 0.. },
        /// The topic configs to set or remove.
        configs: Vec<MirrorConfigEntry> { 0.. },
        /// The fewest replicas among its partitions; zero if unknown.
        replication_factor: i16 { 0.., tag 0 },
    }

    struct PartitionFindings {
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        /// With the version of the findings that they replace.
        findings: MirrorFindings { 0.. },
    }

    struct PromotedTopic {
        topic_id: TopicId { 0.. },
        /// The number of partitions that the coordinator has checked.
        partition_count: i32 { 0.. },
    }

    struct RefusedTopic {
        name: TopicName { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: String { 0.. },
    }
}
