//! The follower side of a partition: its next fetch position, and the handling of fetch responses.

pub(super) mod changed_partitions;
pub(super) mod stall;
pub(super) mod truncation;
pub(super) mod validation;

use std::{ops::ControlFlow, sync::Arc};

use base::runtime::log::{error, warn};
use protocol::{
    BrokerId, LeaderEpoch, Offset, Timestamp,
    api::fetch::{EpochEndOffset, PartitionData},
    records::BatchHeader,
    sometimes,
};
use replica::{FetchPosition, Truncation};

use super::{ChangedPartitions, FetchedBatches, Partition, PartitionState, log_offsets};
use crate::log_dirs::DiskSpaceState;
use truncation::Cause;
use validation::first_base_offset;

/// The parameters of a follower's next fetch for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerFetch {
    pub position: FetchPosition,
    /// The leader epoch of the last record before the fetch offset, even if that record was
    /// deleted. -1 if there was none.
    pub last_fetched_epoch: LeaderEpoch,
    pub log_start_offset: Offset,
}

/// The reason why a follower cannot fetch a partition now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FetchBlocked {
    /// The replica waits for the device: for a sync of records that the fetch would acknowledge, or
    /// for a truncation, during which its role may be out of date, or for a file system that hangs.
    WaitingForDisk,
    /// The replica does not follow that leader, or is offline.
    NotFollowing,
}

/// The outcome of processing a partition's fetch response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FetchOutcome {
    /// The response was applied completely, or was discarded as stale.
    Processed,
    /// The response could not be applied. An immediate retry would fail too, so the fetcher backs
    /// off.
    Failed,
}

impl Partition {
    /// The parameters of the next fetch from `leader`. The partition is marked in `changed` when
    /// anything but a fetch response or a sync may have changed the result.
    pub(crate) fn follower_fetch(
        &self,
        leader: BrokerId,
        changed: &Arc<ChangedPartitions>,
    ) -> Result<FollowerFetch, FetchBlocked> {
        let mut state = self.state();
        if self.log_dir.is_offline() {
            state.take_offline();
        }
        state.fetchers.register(changed);
        // The controller has taken a replica on a hung file system out of the ISR. A fetch would rejoin it.
        let local = state.observer.replica_id.broker;
        let is_hung = || {
            state.assignment.as_ref().is_some_and(|it| !it.isr.contains(&local))
                && self.log_dir.is_hung()
        };
        if (state.log.is_truncating() || is_hung()) && !state.is_offline() {
            return Err(FetchBlocked::WaitingForDisk);
        }
        let position = state.replica.fetch_position().filter(|position| position.leader == leader);
        // Both checks run under one lock. If a sync finished between them, the fetcher would see
        // `NotFollowing` and never retry.
        let position = position.ok_or_else(|| match state.is_fetch_blocked_on_sync() {
            true => FetchBlocked::WaitingForDisk,
            false => FetchBlocked::NotFollowing,
        })?;
        Ok(FollowerFetch {
            position,
            last_fetched_epoch: state.log.last_epoch().unwrap_or_default(),
            log_start_offset: state.fetch_log_start_offset(),
        })
    }

    /// Processes a fetch response without an error: appends its records, or truncates to its
    /// diverging epoch. Kafka's `processPartitionData`.
    pub(crate) async fn process_partition_data(
        self: &Arc<Self>,
        requested: &FetchPosition,
        mut data: PartitionData,
        now: Timestamp,
    ) -> FetchOutcome {
        if data.diverging_epoch != EpochEndOffset::default() {
            sometimes!("a fetch response has a diverging epoch");
            // Ignore the response's high watermark: the local records below it may be the ones that
            // diverge (KAFKA-14704).
            let EpochEndOffset { epoch, end_offset } = data.diverging_epoch;
            let leader_start = data.log_start_offset;
            let decide = move |state: &PartitionState| {
                let (log, own_end) = (log_offsets(&state.log), state.log.epoch_end_offset(epoch));
                Truncation::for_diverging_epoch(log, (epoch, end_offset), own_end, leader_start)
            };
            return self
                .truncate(*requested, Cause::Divergence(epoch, end_offset), now, decide)
                .await;
        }
        if data.tombstones_removed_before > requested.offset
            && let ControlFlow::Break(outcome) = self.check_tombstones(requested, &data, now).await
        {
            return outcome;
        }
        let mut records = data.records.take().unwrap_or_default();
        // On a full disk, drop the records but keep fetching: the leader's high watermark and log
        // start offset let this replica delete segments.
        let has_space =
            records.is_empty() || self.log_dir.disk_space_state() > DiskSpaceState::Full;
        if !has_space {
            records.clear();
        }
        let first = first_base_offset(&records).filter(|first| *first < requested.offset);
        let mut position =
            FetchPosition { offset: first.unwrap_or(requested.offset), ..*requested };
        // Verify the CRCs outside the lock, because that is slow.
        let fetched = match FetchedBatches::check(records, position.offset, position.leader_epoch) {
            Ok(fetched) => fetched,
            Err(invalid) => {
                sometimes!("a follower refuses a corrupt batch");
                error!(
                    partition = %self.name,
                    leader = %requested.leader,
                    error = %invalid,
                    "fetched records are invalid; not appending them"
                );
                return FetchOutcome::Failed;
            }
        };
        if let Some(first) = first {
            let leader_start = data.log_start_offset;
            let decide = move |state: &PartitionState| {
                // Two leaders of a mirror may have skipped different offsets, in the same source epoch.
                let is_replaced = state.mirror.is_some() && first >= state.replica.high_watermark();
                Truncation::for_overlapping_batch(log_offsets(&state.log), first, leader_start)
                    .or_else(|| is_replaced.then_some(Truncation::To(first)))
            };
            if self.truncate(*requested, Cause::OutOfRange, now, decide).await
                == FetchOutcome::Failed
            {
                return FetchOutcome::Failed;
            }
            position.truncations += 1;
        }
        if let ControlFlow::Break(outcome) = self.append_fetched(&fetched, &mut position, now).await
        {
            return outcome;
        }
        let mut state = self.state();
        if !state.is_fetch_current(&position) {
            return FetchOutcome::Processed;
        }
        if let Err(error) = state.apply_leader_offsets(&data) {
            self.handle_storage_error(&mut state, &error);
            return FetchOutcome::Failed;
        }
        self.check_lost_tail(&mut state);
        if has_space { FetchOutcome::Processed } else { FetchOutcome::Failed }
    }

    /// Discards the log if the leader has removed a tombstone or a marker that this replica has not
    /// fetched. The records that it deletes would stay forever, and spread if this replica led. A log
    /// that was copied after the removal lacks those records too.
    async fn check_tombstones(
        self: &Arc<Self>,
        requested: &FetchPosition,
        data: &PartitionData,
        now: Timestamp,
    ) -> ControlFlow<FetchOutcome> {
        {
            let mut state = self.state();
            let removed_before = data.tombstones_removed_before;
            if !state.is_fetch_current(requested) {
                return ControlFlow::Break(FetchOutcome::Processed);
            }
            if state.log.size_in_bytes() == 0
                || state.log.tombstones_removed_before() >= removed_before
            {
                state.log.inherit_tombstones_removed_before(removed_before);
                return ControlFlow::Continue(());
            }
            // A damaged leader may need this log for its repair.
            if state.damage.damaged_replicas.contains(&requested.leader) || state.is_electable() {
                return ControlFlow::Break(FetchOutcome::Failed);
            }
        }
        warn!(partition = %self.name, "the log has missed tombstones that the leader has removed; fetching it anew");
        let start = data.log_start_offset;
        let decide = move |_: &PartitionState| Some(Truncation::FullyAndStartAt(start));
        ControlFlow::Break(self.truncate(*requested, Cause::MissedTombstones, now, decide).await)
    }

    /// Appends fetched batches, rolling the log where needed, and moves the position past them. Breaks
    /// if a write fails, or the position is out of date.
    async fn append_fetched(
        self: &Arc<Self>,
        fetched: &FetchedBatches,
        position: &mut FetchPosition,
        now: Timestamp,
    ) -> ControlFlow<FetchOutcome> {
        if fetched.is_empty() {
            return ControlFlow::Continue(());
        }
        let bytes_max = usize::try_from(self.state().config.segment_bytes).unwrap_or(usize::MAX);
        for (bytes, headers) in fetched.runs(bytes_max) {
            while !self.try_append_fetched(bytes, headers, position, now)? {
                let (headers, position) = (headers.to_vec(), *position);
                let rolled = self.roll(move |state| {
                    state
                        .is_fetch_current(&position)
                        .then(|| state.begin_roll_for(&headers, now))?
                });
                if rolled.await.is_err() {
                    return ControlFlow::Break(FetchOutcome::Failed);
                }
            }
        }
        ControlFlow::Continue(())
    }

    /// Appends batches to one segment. Continues with false if the log has to roll first.
    fn try_append_fetched(
        self: &Arc<Self>,
        bytes: &[u8],
        headers: &[BatchHeader],
        position: &mut FetchPosition,
        now: Timestamp,
    ) -> ControlFlow<FetchOutcome, bool> {
        let mut state = self.state();
        if !state.is_fetch_current(position) {
            return ControlFlow::Break(FetchOutcome::Processed);
        }
        if !state.log.can_append(headers, now) {
            return ControlFlow::Continue(false);
        }
        let _watched = self.log_dir.begin_append(bytes.len());
        if let Err(error) = state.append_fetched(bytes, headers, now) {
            self.handle_storage_error(&mut state, &error);
            return ControlFlow::Break(FetchOutcome::Failed);
        }
        position.offset = state.log.log_end_offset();
        self.count_replicated(bytes.len());
        self.request_syncs_after_append(&state);
        ControlFlow::Continue(true)
    }

    /// Handles OFFSET_OUT_OF_RANGE from the leader. Restarts the log at the leader's log start
    /// offset if this replica is behind it.
    pub(crate) async fn handle_out_of_range(
        self: &Arc<Self>,
        requested: FetchPosition,
        leader_log_start_offset: Offset,
        now: Timestamp,
    ) -> FetchOutcome {
        if leader_log_start_offset < Offset(0) {
            return FetchOutcome::Failed;
        }
        self.truncate(requested, Cause::OutOfRange, now, move |state| {
            Truncation::for_out_of_range(state.replica.log(), leader_log_start_offset)
        })
        .await
    }

    /// Returns whether the next fetch must wait for a sync, and requests that sync. A sync that
    /// found the disk full is not requested again, because it is retried periodically.
    pub(crate) fn maybe_request_sync(self: &Arc<Self>) -> bool {
        let state = self.state();
        let is_needed = state.is_fetch_blocked_on_sync();
        if is_needed && state.log.offsets_awaiting_sync() > 0 && !state.has_sync_failed() {
            self.log_dir.request_sync(Arc::clone(self));
        }
        is_needed
    }

    /// Waits until the appended records are synced and may be acknowledged, or the sync has failed.
    pub(crate) async fn wait_for_sync(&self) {
        let synced = Arc::clone(self.state().sync_ended());
        loop {
            let ended = synced.notified();
            tokio::pin!(ended);
            ended.as_mut().enable();
            let is_done = {
                let state = self.state();
                !state.is_fetch_blocked_on_sync() || state.has_sync_failed()
            };
            if is_done {
                return;
            }
            ended.await;
        }
    }
}
