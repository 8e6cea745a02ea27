//! Deleting a partition's oldest records: retention and DeleteRecords.

use std::sync::Arc;

use base::runtime::log::info;
use protocol::{ErrorCode, Offset, Timestamp, api::delete_records::HIGH_WATERMARK};

use crate::partition::{Partition, PartitionState};

impl Partition {
    /// Deletes the segments that retention or the log start offset has made obsolete. None above the
    /// last stable offset goes: its transaction could still commit, without its first records.
    pub async fn delete_old_segments(self: &Arc<Self>, now: Timestamp) {
        let mut deleted = 0;
        // Records appended meanwhile may be expired too. Leaving them for the next check bounds
        // this one.
        let end = self.state().replica.last_stable_offset();
        // Delete a few segments at a time, so that syncs can run in between.
        let step = async move |partition: Arc<Self>| partition.delete_segment_batch(now, end).await;
        while let Some(segments @ 1..) = self.run_to_completion(step).await {
            deleted += segments;
        }
        if deleted > 0 {
            info!(partition = %self.name, segments = deleted, "deleted old segments");
        }
    }

    /// Deletes a few of the old segments before `end`. Returns how many it deleted.
    async fn delete_segment_batch(self: &Arc<Self>, now: Timestamp, end: Offset) -> Option<usize> {
        let _maintenance = self.maintenance_lock.lock().await;
        let lookup = storage::Log::age_lookup_for_retention;
        let limit = move |state: &PartitionState| state.replica.last_stable_offset().min(end);
        let is_all_deletable =
            |state: &mut PartitionState| state.log.is_all_deletable(now, limit(state));
        if self.with_segment_ages(lookup, is_all_deletable).await? {
            // If the roll finds the disk full, deleting the other segments frees space for it.
            let _logged = self.roll(move |state| state.begin_roll(now)).await;
        }
        let begin = |state: &mut PartitionState| state.begin_deletion(now, limit(state));
        let mut job = self.with_segment_ages(lookup, begin).await??;
        let (result, job) = self.on_pool(move || (job.run(), job)).await?;
        let count = self.state().log.finish_deletion(&job);
        self.delete_later(move || job.into_deleted_files()).await;
        self.ok_or_report(result).map(|()| count)
    }

    /// As the leader, moves the log start offset up to `before`; [`HIGH_WATERMARK`] stands for the high
    /// watermark. Returns that offset. Retention deletes the files. A tiered partition writes the offset to
    /// its bucket first.
    ///
    /// Errors: NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR; OFFSET_OUT_OF_RANGE beyond the high watermark,
    /// POLICY_VIOLATION if `cleanup.policy` is only `compact`, or the topic is a read-only mirror.
    pub fn delete_records(&self, before: Offset) -> Result<Offset, ErrorCode> {
        let mut state = self.state();
        if !state.is_in_use() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        state.replica.leader()?;
        let policy = state.config.cleanup_policy;
        if (policy.compact && !policy.delete) || state.is_read_only() {
            return Err(ErrorCode::PolicyViolation);
        }
        let committed = state.replica.high_watermark();
        let before = if before == HIGH_WATERMARK { committed } else { before };
        if !(Offset(0)..=committed).contains(&before) {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        if state.request_log_start(before) {
            return Ok(before);
        }
        let result = state.advance_log_start_offset(before);
        result.map_err(|error| self.handle_storage_error(&mut state, &error))?;
        Ok(before)
    }
}
