//! The leader's side of a partition that is being restored from a backup. It appends as a mirror's leader does.

use std::sync::Arc;

use bytes::Bytes;
use protocol::{ErrorCode, Offset, Timestamp, records::gap_batches};
use replica::{MirrorLog, Operation, ServedBy};
use tokio::time::{Instant, timeout};

use super::{FetchWaiter, MirrorAppendError, Partition};
use crate::validation::{BatchValidator, RefusedBatch};

/// One partition's part of an AppendRestored request.
#[derive(Debug)]
pub struct RestoredAppend {
    pub expected_end: Offset,
    /// The backup's log start offset.
    pub backup_start: Offset,
    pub batches: Bytes,
    /// Whether the records of data batches stay unread.
    pub accepts_unreadable: bool,
}

impl Partition {
    /// See [`replica::Replica::check_open_to_consumers`].
    pub fn check_open_to_consumers(&self) -> Result<(), ErrorCode> {
        self.state().replica.check_open_to_consumers()
    }

    /// Waits until the batches that the leader has now are committed, and returns its log. `open_transactions` counts
    /// as of the call, so it is 0 only if the markers are committed too.
    ///
    /// Errors: NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR, REQUEST_TIMED_OUT.
    pub async fn committed_mirror_log(&self, deadline: Instant) -> Result<MirrorLog, ErrorCode> {
        self.state().replica.admit(Operation::Read(ServedBy::Leader))?;
        let first = self.mirror_log().ok_or(ErrorCode::NotLeaderOrFollower)?;

        loop {
            let waiter = FetchWaiter::new(1);
            self.state().consumers.register(&waiter);

            let log = self.mirror_log().filter(|log| log.leader_epoch == first.leader_epoch);
            let log = log.ok_or(ErrorCode::NotLeaderOrFollower)?;
            if log.high_watermark >= Some(first.end_offset) {
                return Ok(MirrorLog { open_transactions: first.open_transactions, ..log });
            }

            let left = deadline.saturating_duration_since(Instant::now());
            timeout(left, waiter.woken()).await.map_err(|_| ErrorCode::RequestTimedOut)?;
        }
    }

    /// Validates a backup's batches, and appends them once the earlier ones are committed. That bounds the
    /// uncommitted part of the log to one request.
    pub async fn append_restored(
        self: &Arc<Self>,
        validator: &BatchValidator,
        RestoredAppend { expected_end, backup_start, batches, accepts_unreadable }: RestoredAppend,
        deadline: Instant,
        now: Timestamp,
    ) -> Result<(), RefusedBatch> {
        // The previous append replicates meanwhile.
        let headers = validator.check_restored(batches.clone(), accepts_unreadable).await?;

        let mut log = self.committed_mirror_log(deadline).await?;
        if log.end_offset != expected_end {
            let message = format!("The log ends at {}, not at {expected_end}.", log.end_offset);
            return Err(RefusedBatch::new(ErrorCode::OffsetOutOfRange, message));
        }
        let gap = log.gap_before_restored(backup_start, &headers).map_err(invalid)?;
        let has_appends = !gap.is_empty() || !headers.is_empty();
        if has_appends && !log.has_min_isr {
            return Err(ErrorCode::NotEnoughReplicas.into());
        }

        for bytes in [gap_batches(gap, log.last_epoch), batches] {
            log.end_offset = self.append_mirrored(&log, bytes, now).await.map_err(refusal)?;
        }
        self.source_start_moved(log.leader_epoch, backup_start);
        Ok(())
    }
}

fn invalid(reason: String) -> RefusedBatch {
    RefusedBatch::new(ErrorCode::InvalidRecord, reason)
}

fn refusal(error: MirrorAppendError) -> RefusedBatch {
    match error {
        MirrorAppendError::Outdated => ErrorCode::NotLeaderOrFollower.into(),
        MirrorAppendError::Invalid(reason) => invalid(reason),
        MirrorAppendError::DiskFull => {
            RefusedBatch::new(ErrorCode::KafkaStorageError, "The leader's disk is almost full.")
        }
        MirrorAppendError::Storage => ErrorCode::KafkaStorageError.into(),
    }
}
