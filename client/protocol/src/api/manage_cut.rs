//! ManageCut (key 10110, an Ottla extension): a backup has one broker's transaction coordinators refuse new commits
//! for a moment, while it reads the offsets of groups and the ends of partitions.
//!
//! A hold is only in memory. It ends by itself, and with the leader epoch of its coordinator.

use crate::{ErrorCode, LeaderEpoch, PartitionIndex, TopicId, Uuid};

/// Starts the hold on the coordinators that are active. A repeated request does not extend it.
pub const HOLD: i8 = 0;
/// Waits briefly for the markers of earlier commits, and until the broker has the controller's metadata.
pub const CHECK: i8 = 1;
/// Ends the hold. Then confirms the coordinators' leaderships, and waits for the controller's metadata.
pub const RELEASE: i8 = 2;
/// Reports a complete and consistent backup, for the metric of its age. It needs no hold.
pub const REPORT: i8 = 3;
/// Only returns `restoring_topics`, from the broker's own metadata. It needs no hold.
pub const LIST_RESTORING: i8 = 4;

crate::api! {
    key ManageCut, versions 0..=0, flexible 0..;

    /// One step of a cut. It needs Alter on the cluster.
    request ManageCutRequest {
        /// Random, and new for each attempt.
        cut_id: Uuid { 0.. },
        /// A constant of this module.
        action: i8 { 0.. },
        /// With `REPORT`, the time since the backup's cut.
        age_ms: i64 { 0.. },
    }

    /// THROTTLING_QUOTA_EXCEEDED: another cut holds, or the last one is too recent. INVALID_TXN_STATE: this cut has no
    /// hold, or it has expired. POLICY_VIOLATION: the broker allows no holds.
    response ManageCutResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// With THROTTLING_QUOTA_EXCEEDED, the time until a hold may start.
        retry_after_ms: i32 { 0.. },
        /// The time until the hold ends by itself.
        remaining_ms: i32 { 0.. },
        /// The number of partitions of `__transaction_state`; 0 if it does not exist.
        coordinator_count: i32 { 0.. },
        /// The coordinators that have held without a break since `HOLD`.
        coordinators: Vec<HeldCoordinator> { 0.. },
        /// Whether a log on this broker has come back from the trash, and still awaits markers.
        awaits_markers: bool { 0.. },
        /// The read-only topics of mirrors. No coordinator of this cluster decides their transactions.
        read_only_topics: Vec<TopicId> { 0.. },
        /// The topics that are being restored. No client can read or write them, and a backup leaves them out.
        restoring_topics: Vec<TopicId> { 0.. },
    }

    struct HeldCoordinator {
        /// Of `__transaction_state`.
        partition: PartitionIndex { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        /// The commits that are being written, or whose markers are not all acknowledged.
        commits_in_flight: i32 { 0.. },
    }
}
