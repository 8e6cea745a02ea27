//! DescribeMirrors (key 10061, an Ottla extension): the mirrors, and the progress of their partitions. The
//! broker that receives it collects the progress from all brokers.

use super::manage_mirror::MirrorConfigEntry;
use crate::{BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName};

/// A difference that stops a promotion until it is accepted by its name.
pub const BLOCKING: i8 = 0;
/// A difference that loses nothing, or a comparison that the source does not allow.
pub const WARNING: i8 = 1;
/// A difference that the operator has accepted, or that the mirror's settings ask for.
pub const ACCEPTED: i8 = 2;

crate::api! {
    key DescribeMirrors, versions 0..=0, flexible 0..;

    /// Selects mirrors.
    request DescribeMirrorsRequest {
        /// Null selects all. An unknown name gets RESOURCE_NOT_FOUND.
        name: Option<String> { 0.. },
        /// Between brokers: describes only this broker's own work, and the partitions that it leads.
        is_local: bool { 0.. },
        /// A pattern of topics. The broker first makes every check of their promotion, and responds with the results in
        /// `promotion_waits` and `comparison`. It needs `name`, and Alter on the cluster.
        dry_run: Option<String> { 0.., tag 0 },
        /// The names of the differences that the dry run takes as accepted.
        accepted: Vec<String> { 0.., tag 1 },
    }

    /// The mirrors, by name.
    response DescribeMirrorsResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        mirrors: Vec<DescribedMirror> { 0.. },
    }

    struct DescribedMirror {
        name: String { 0.. },
        source_cluster_id: String { 0.. },
        /// The keys that are set.
        configs: Vec<MirrorConfigEntry> { 0.. },
        is_paused: bool { 0.. },
        /// Whether a promotion or a failover of all topics has ended the mirror.
        is_stopped: bool { 0.. },
        /// The regular expression of the promotion in progress.
        promotion: Option<String> { 0.. },
        /// The conditions that a promotion still waits for.
        promotion_waits: Vec<String> { 0.. },
        /// The age of the oldest of the brokers' last complete copies of group offsets; -1 = unknown.
        offsets_age_ms: i64 { 0.., default -1 },
        /// Failures that are not those of one partition.
        problems: Vec<MirrorProblem> { 0.. },
        /// By name.
        topics: Vec<MirrorTopic> { 0.. },
        /// Of the read-only topics, as of the latest copies.
        comparison: MirrorComparison { 0.., tag 0 },
        /// The last check of the last promotion; empty after a failover.
        promoted: MirrorComparison { 0.., tag 1 },
        /// The blocking differences of the last comparison that the metadata has; null if it has none.
        stored_differences: Option<Vec<MirrorDifference>> { 0.., tag 2 },
    }

    struct MirrorComparison {
        /// A kind that is not compared yet has no entry.
        counts: Vec<MirrorCount> { 0.. },
        /// The most severe first.
        differences: Vec<MirrorDifference> { 0.. },
    }

    struct MirrorCount {
        /// `topics`, `records`, `groups`, `configs` or `acls`.
        kind: String { 0.. },
        copied: i64 { 0.. },
        left_out: i64 { 0.. },
    }

    struct MirrorDifference {
        /// `KIND` or `KIND:SUBJECT`.
        name: String { 0.. },
        /// A constant of this module.
        severity: i8 { 0.. },
        cause: String { 0.. },
        remedy: String { 0.. },
    }

    struct MirrorFindings {
        /// Rises with each change.
        version: i32 { 0.. },
        /// The source may have compacted the offsets below this one before they were copied. 0 = the keys were never
        /// compared with the source's; -1 = they were compared since.
        unverified_end: Offset { 0.., default 0 },
        /// The keys that the copy has, and the source has deleted.
        deleted_keys: i64 { 0.. },
        /// Identifies those keys, also once they are accepted.
        keys_digest: i64 { 0.. },
        /// Whether the source has compacted away the marker of a transaction that is open in the copy.
        lacks_marker: bool { 0.. },
        /// The offsets that the source deleted before they were copied, and the end of the last ones.
        skipped_offsets: i64 { 0.. },
        skipped_end: Offset { 0.., default 0 },
    }

    struct MirrorProblem {
        /// The source's topic that is affected, if it is only one.
        topic: Option<TopicName> { 0.. },
        cause: String { 0.. },
        remedy: String { 0.. },
    }

    struct MirrorTopic {
        name: TopicName { 0.. },
        topic_id: TopicId { 0.. },
        /// Whether a promotion or a failover has made it writable.
        is_stopped: bool { 0.. },
        /// By index.
        partitions: Vec<MirrorPartition> { 0.. },
    }

    struct MirrorPartition {
        partition_index: PartitionIndex { 0.. },
        /// -1 if no leader has described the partition. Only `problem` is valid then.
        leader_id: BrokerId { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        /// The end of the copied records that are committed here; -1 until a new leader knows it.
        high_watermark: Offset { 0.., default -1 },
        /// The end of the copied records. It stays at its last value once the topic is writable; -1 = unknown.
        copied_end_offset: Offset { 0.., default -1 },
        /// The source's high watermark at the last contact; -1 = this leader has had none.
        source_end_offset: Offset { 0.., default -1 },
        source_leader_epoch: LeaderEpoch { 0.. },
        /// The time since the last contact; -1 = this leader has had none.
        contact_age_ms: i64 { 0.., default -1 },
        /// `source_end_offset` minus `high_watermark`; -1 = unknown.
        lag_records: i64 { 0.., default -1 },
        /// The time since the copy was last known to be complete; 0 while it is, -1 = unknown.
        lag_ms: i64 { 0.., default -1 },
        /// How long `source_end_offset` had stood still at the last contact.
        quiet_ms: i64 { 0.. },
        /// The copied transactions that have no marker yet. A writable topic accepts producers once it has
        /// aborted them.
        open_transactions: i32 { 0.. },
        /// The copied transactions that this leader has aborted after a failover.
        aborted_transactions: i32 { 0.. },
        /// The offsets that the source's retention deleted before they were copied.
        skipped_offsets: i64 { 0.. },
        /// Why the partition is not being copied.
        problem: Option<MirrorProblem> { 0.. },
        log_start_offset: Offset { 0.., tag 0, default 0 },
        findings: MirrorFindings { 0.., tag 1 },
        /// Whether the keys have yet to be compared with the source's.
        awaits_key_check: bool { 0.., tag 2 },
    }
}
