//! The leader's check of a follower's first fetch in a leader epoch.
//!
//! Leader epochs show a divergence only among records that both logs still have (KIP-595). If the
//! logs have none in common, the follower starts again at the leader's log start offset.

use std::ops::Range;

use super::*;

impl Replica {
    /// Checks the offsets of a follower's log, whose last epoch shows no divergence. Returns the
    /// offset to report as the end of the diverging epoch, if the follower must discard its
    /// records.
    ///
    /// The caller skips this for a member of the ISR or the ELR. Its committed records are known to
    /// match, and its log must not become shorter than the high watermark.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR; OFFSET_OUT_OF_RANGE if the follower must
    /// restart an empty log.
    pub(super) fn check_first_fetch(
        &self,
        broker: BrokerId,
        follower_log: Range<Offset>,
    ) -> Result<Option<Offset>, ErrorCode> {
        let has_fetched = self.leader()?.follower_end_offset(broker).is_some();
        // A request without a log start offset has -1.
        if has_fetched || follower_log.start < Offset(0) {
            return Ok(None);
        }

        let start = self.log.log_start_offset;
        if follower_log.is_empty() && follower_log.end > start {
            // After an unclean election, this log may have other records at the offsets that the
            // follower has deleted.
            sometimes!("an empty follower is ahead of its leader's log start");
            return Err(ErrorCode::OffsetOutOfRange);
        }

        // The follower's records may be a deposed leader's uncommitted ones. They would stay in its
        // producer state, and return if it lost its log start offset in a crash.
        let is_deleted_here = !follower_log.is_empty() && follower_log.end == start;
        sometimes!("a follower's log ends at its leader's log start", is_deleted_here);
        Ok(is_deleted_here.then_some(follower_log.start))
    }
}
