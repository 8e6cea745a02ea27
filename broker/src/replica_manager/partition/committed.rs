//! What is committed of a partition, for those of this broker who go by it: whatever its role, and
//! appends that hold only while it leads in one epoch.

use std::{sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use protocol::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use storage::FirstBatch;

use super::{Acks, FetchWaiter, Partition, ProduceTerms, ProducedBatch};
use crate::replica_manager::log_dirs::RoomFor;

/// How far a replica is, at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Committed {
    pub(crate) log_start_offset: Offset,
    /// All before it stays.
    pub(crate) high_watermark: Offset,
    /// The epoch that this broker leads in, and where its log ends with the queued appends.
    pub(crate) leads: Option<(LeaderEpoch, Offset)>,
    /// Whether the log is still what somebody has read of it.
    pub(crate) is_same_log: bool,
}

impl Partition {
    /// How far the replica is. The waiter hears of whatever comes after. Who has read the log up to
    /// an offset, where the last batch was of that epoch, is told whether it's still the same.
    pub(crate) fn committed(
        &self,
        waiter: &Arc<FetchWaiter>,
        (epoch, end): (LeaderEpoch, Offset),
    ) -> Committed {
        let mut state = self.state();
        state.consumers.enroll(waiter);
        let leads = state.replica.leader().is_ok();
        let log_end = state.log.log_end_offset();
        // A log that was cut below that offset and has grown again did so in another epoch.
        let (found, found_end) = state.epoch_end_offset(epoch);
        Committed {
            log_start_offset: state.log.log_start_offset(),
            high_watermark: state.replica.high_watermark(),
            leads: leads.then(|| (state.replica.leader_epoch(), state.queued.end_offset(log_end))),
            is_same_log: end == Offset(0) || (found == epoch && found_end >= end),
        }
    }

    /// Whether this broker leads, and nobody else did so long ago, as far as its followers tell.
    pub(crate) fn was_followed_within(&self, at_most: Duration) -> bool {
        let state = self.state();
        let then = state.age().saturating_sub(at_most);
        let min_insync_replicas = state.replica.effective_min_insync_replicas();
        let leader = state.replica.leader();
        leader.is_ok_and(|leader| leader.was_followed_since(then, min_insync_replicas))
    }

    /// Reads whole batches from an offset on, so many bytes, and only below a high watermark that the caller has
    /// seen. The log may have been cut since.
    pub(crate) async fn read_committed(
        self: &Arc<Self>,
        offset: Offset,
        high_watermark: Offset,
        bytes_max: usize,
        first: FirstBatch,
    ) -> Result<Bytes, ErrorCode> {
        loop {
            let slice = {
                let mut state = self.state();
                let end = high_watermark.min(state.replica.high_watermark());
                let located = state.log.locate(offset, bytes_max, end, first);
                located.map_err(|fault| self.fault(&mut state, &fault))?
            };
            let bytes = self.read_slice(slice.clone(), offset).await?;
            // A log that was cut meanwhile reads as if it were empty.
            if !slice.is_outdated() {
                return Ok(bytes);
            }
            // Wait until the truncation is finished.
            drop(self.rolling.lock().await);
            if self.state().is_offline() {
                return Err(ErrorCode::KafkaStorageError);
            }
        }
    }

    /// The largest batch that it takes.
    pub(crate) fn batch_bytes_max(&self) -> usize {
        usize::try_from(self.state().config.max_message_bytes).unwrap_or(usize::MAX)
    }

    /// Appends a batch if this broker still leads in that epoch, or queues it behind a roll. Returns where
    /// the log ends with it: it is committed when the high watermark gets there.
    pub(crate) fn append_in_epoch(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        batch: BytesMut,
        now: Timestamp,
    ) -> Result<Offset, ErrorCode> {
        if self.log_dir.has_room_for() == RoomFor::Nobody {
            return Err(ErrorCode::KafkaStorageError);
        }
        let config = Arc::clone(&self.state().config);
        let mut batch =
            ProducedBatch::check(batch, &config, true, now).map_err(|refused| refused.error)?;
        let count = batch.header.record_count;
        let mut state = self.state();
        if state.replica.leader_epoch() != leader_epoch {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if state.queued.is_empty() {
            let terms = ProduceTerms::default();
            let append = self.try_append(&mut state, &mut batch, Acks::All, terms, now);
            if let Some(append) = append.map_err(|refused| refused.error)? {
                return Ok(append.appended.base_offset.plus(count.into()));
            }
        }
        self.queue_append(&mut state, batch, now)
    }
}
