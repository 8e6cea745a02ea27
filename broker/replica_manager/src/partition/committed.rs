//! The coordinators' access to a partition: reads of committed records on any replica, and appends
//! that are fenced by a leader epoch.

use std::{sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use protocol::{ErrorCode, LeaderEpoch, Offset, Timestamp, TransactionProtocol};
use replica::{AppendOrigin, Operation, ServedBy};
use storage::{EpochEnd, FirstBatch};

use super::{Acks, FetchWaiter, Partition, produce::append::Append};
use crate::{log_dirs::DiskSpaceState, validation::ProducedBatch};

/// A snapshot of a replica's offsets and leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitState {
    pub log_start_offset: Offset,
    /// The records below it are committed.
    pub high_watermark: Offset,
    /// If this broker is the leader: its leader epoch, and the log end offset including queued
    /// appends.
    pub leadership: Option<EpochEnd>,
    /// A reader below this offset may have missed a tombstone or a marker.
    pub tombstones_removed_before: Offset,
    /// Whether the log still contains the records that the caller has read.
    pub is_same_log: bool,
}

impl Partition {
    /// Takes a snapshot, and registers `waiter` for later changes. `last_epoch` is the leader
    /// epoch of the last batch that the caller has read, and `end` is the offset after it.
    pub fn commit_state(
        &self,
        waiter: &Arc<FetchWaiter>,
        last_epoch: LeaderEpoch,
        end: Offset,
    ) -> CommitState {
        let mut state = self.state();
        state.consumers.register(waiter);
        let is_leader = state.replica.leader().is_ok();
        let log_end = state.log.log_end_offset();
        // If the log was truncated below `end` and has grown again, the new records have another
        // epoch.
        let found = state.replica.epoch_end_offset(last_epoch, state.log.epochs());
        CommitState {
            log_start_offset: state.log.log_start_offset(),
            high_watermark: state.replica.high_watermark(),
            leadership: is_leader.then(|| EpochEnd {
                epoch: state.replica.leader_epoch(),
                end_offset: state.queued.end_offset(log_end),
            }),
            tombstones_removed_before: state.log.tombstones_removed_before(),
            is_same_log: end == Offset(0) || (found.epoch == last_epoch && found.end_offset >= end),
        }
    }

    /// Whether this broker is the leader, and its followers' fetches prove that it still was within
    /// the last `at_most`.
    pub fn was_followed_within(&self, at_most: Duration) -> bool {
        let mut state = self.state();
        state.record_idle_fetches();
        let since = state.age().saturating_sub(at_most);
        let min_insync_replicas = state.replica.effective_min_insync_replicas();
        let leader = state.replica.leader();
        leader.is_ok_and(|leader| leader.is_confirmed_since(since, min_insync_replicas))
    }

    /// Reads complete batches from `offset`, up to `bytes_max`. Stops at the lower of the given and
    /// the current high watermark, because the log may have been truncated since the caller's
    /// snapshot.
    pub async fn read_committed(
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
                located.map_err(|error| state.handle_storage_error(&error))?
            };
            let bytes = self.read_slice(slice.clone(), offset).await?;
            // A slice of a log that was truncated meanwhile reads as empty.
            if !slice.is_outdated() {
                return Ok(bytes);
            }
            // Wait until the truncation is finished.
            drop(self.roll_lock.lock().await);
            self.state().replica.admit(Operation::Read(ServedBy::AnyReplica))?;
        }
    }

    /// Whether synced records were missing at the end of the log when it was opened.
    pub fn was_opened_short(&self) -> bool {
        self.state().log.lost_tail().is_some()
    }

    /// See [`CommitState::tombstones_removed_before`].
    pub fn tombstones_removed_before(&self) -> Offset {
        self.state().log.tombstones_removed_before()
    }

    /// The topic's `max.message.bytes`.
    pub fn batch_bytes_max(&self) -> usize {
        usize::try_from(self.state().config.max_message_bytes).unwrap_or(usize::MAX)
    }

    /// Appends a batch, or queues it behind a roll, if this broker is still the leader in
    /// `leader_epoch`. Returns the batch's end offset: it is committed once the high watermark
    /// reaches that offset.
    pub fn append_in_epoch(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        batch: BytesMut,
        now: Timestamp,
    ) -> Result<Offset, ErrorCode> {
        let batch = self.coordinator_batch(batch, now)?;
        let protocol = TransactionProtocol::default();
        let origin = AppendOrigin::Coordinator { protocol, verification: None };
        self.append_or_queue(leader_epoch, batch, origin, now)
    }

    /// Validates a coordinator's batch, if the disk has space for it.
    pub(super) fn coordinator_batch(
        &self,
        batch: BytesMut,
        now: Timestamp,
    ) -> Result<ProducedBatch, ErrorCode> {
        if self.log_dir.disk_space_state() == DiskSpaceState::Full {
            return Err(ErrorCode::KafkaStorageError);
        }
        let config = Arc::clone(&self.state().config);
        ProducedBatch::check(batch, &config, true, now).map_err(|refused| refused.error)
    }

    /// [`Partition::append_in_epoch`] for a validated batch.
    pub(super) fn append_or_queue(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        mut batch: ProducedBatch,
        origin: AppendOrigin,
        now: Timestamp,
    ) -> Result<Offset, ErrorCode> {
        let count = batch.header.record_count;
        let mut state = self.state();
        if state.replica.leader_epoch() != leader_epoch {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if state.queued.is_empty() {
            let (base_offset, buffer_bytes) = (state.log.log_end_offset(), batch.bytes.capacity());
            let append =
                self.try_append(&mut state, &mut batch, Append::internal(Acks::All, origin, now));
            if let Some(append) = append.map_err(|refused| refused.error)? {
                self.keep_for_followers(&mut state, base_offset, batch.bytes, buffer_bytes);
                return Ok(append.appended.base_offset.plus(count.into()));
            }
        }
        self.queue_append(&mut state, batch, origin, now)
    }
}
