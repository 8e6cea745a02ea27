//! The follower side of a partition: its next fetch position, and the handling of fetch responses.

pub(super) mod changed_partitions;
pub(super) mod stall;

use std::sync::Arc;

use base::runtime::log::error;
use protocol::{
    BrokerId, LeaderEpoch, Offset, Timestamp,
    api::fetch::{EpochEndOffset, PartitionData, RetentionChange},
    records::BatchHeader,
    sometimes,
};
use replica::{DropReason, FetchPosition, Operation, Refusal, Replica};
use storage::{EpochEnd, StartReason};

use super::{ChangedPartitions, Partition, StateGuard, state::LeaderHighWatermark};
use crate::{
    log_dirs::DiskSpaceState,
    validation::fetched::{FetchedBatches, first_base_offset},
};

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
    /// The replica waits for the device in one of three cases: a sync of records that the fetch
    /// would acknowledge; a truncation, during which its role may be out of date; a hung file
    /// system.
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

impl From<Result<(), Refusal>> for FetchOutcome {
    fn from(result: Result<(), Refusal>) -> Self {
        match result {
            Ok(()) | Err(Refusal::Obsolete | Refusal::Closed | Refusal::Committed(_)) => {
                Self::Processed
            }
            Err(_) => Self::Failed,
        }
    }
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

        let is_waiting_for_disk = match state.replica.admit(Operation::Replicate) {
            Err(refusal) => refusal == Refusal::Busy,
            // The controller takes a replica on a hung file system out of the ISR. A fetch would
            // make it rejoin.
            Ok(()) => {
                state.replica.assignment().is_some()
                    && !state.replica.is_in_isr()
                    && self.log_dir.is_hung()
            }
        };
        if is_waiting_for_disk {
            return Err(FetchBlocked::WaitingForDisk);
        }

        let position = state.replica.fetch_position().filter(|position| position.leader == leader);
        let Some(position) = position else {
            // The position and the sync are checked under one lock. If a sync finished in between,
            // the fetcher would see `NotFollowing` and never retry.
            if state.is_fetch_blocked_on_sync() {
                return Err(FetchBlocked::WaitingForDisk);
            }
            return Err(FetchBlocked::NotFollowing);
        };

        let log = state.replica.log();
        let last_fetched_epoch = state.log.last_epoch().unwrap_or_default();
        let log_start_offset = match state.replica.tier() {
            Some(tier) => tier.fetch_start_offset(log),
            None => log.log_start_offset,
        };
        Ok(FollowerFetch { position, last_fetched_epoch, log_start_offset })
    }

    /// Processes a fetch response without an error: appends its records, or truncates to its
    /// diverging epoch. Kafka's `processPartitionData`.
    pub(crate) async fn process_partition_data(
        self: &Arc<Self>,
        requested: &FetchPosition,
        data: PartitionData,
        now: Timestamp,
    ) -> FetchOutcome {
        self.apply_response(*requested, data, now).await.into()
    }

    async fn apply_response(
        self: &Arc<Self>,
        mut fetch: FetchPosition,
        mut data: PartitionData,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        let leader_start = data.log_start_offset;
        self.follow_trash(&fetch, &data);

        if data.diverging_epoch != EpochEndOffset::default() {
            sometimes!("a fetch response has a diverging epoch");
            // Ignore the response's high watermark: the local records below it may be the ones that
            // diverge (KAFKA-14704).
            let leader_end = EpochEnd {
                epoch: data.diverging_epoch.epoch,
                end_offset: data.diverging_epoch.end_offset,
            };
            let reason = DropReason::Diverged { fetch, leader_end, leader_start };
            return self.truncate(reason, None, now).await;
        }

        // The leader's compaction may have removed a tombstone that this replica has not fetched.
        // The records that it deletes would then stay here forever.
        if data.tombstones_removed_before > fetch.offset {
            let has_inherited =
                self.inherit_removed_tombstones(&fetch, data.tombstones_removed_before)?;
            if !has_inherited {
                let reason = DropReason::MissedTombstones { fetch, leader_start };
                return self.truncate(reason, None, now).await;
            }
        }

        // On a full disk, drop the records but keep fetching: the leader's high watermark and log
        // start offset let this replica delete segments.
        let mut records = data.records.take().unwrap_or_default();
        let has_space =
            records.is_empty() || self.log_dir.disk_space_state() > DiskSpaceState::Full;
        if !has_space {
            records.clear();
        }

        // Verify the CRCs outside the lock, because that is slow.
        let base_offset =
            first_base_offset(&records).map_or(fetch.offset, |first| first.min(fetch.offset));
        let fetched = match FetchedBatches::check(records, base_offset, fetch.leader_epoch) {
            Ok(fetched) => fetched,
            Err(error) => {
                sometimes!("a follower refuses a corrupt batch");
                let partition = &self.name;
                let leader = fetch.leader;
                error!(%partition, %leader, %error, "fetched records are invalid; not appending them");
                return Err(Refusal::Failed);
            }
        };

        // Batches are stored whole, so one that starts before the fetch offset replaces the end of
        // the local log.
        if base_offset < fetch.offset {
            let reason = DropReason::OverlappingBatch { fetch, base_offset, leader_start };
            self.truncate(reason, None, now).await?;
            // This truncation must not make its own response stale.
            fetch.truncations += 1;
        }

        // The lock is released between the steps below, so each checks that no election or
        // truncation has made the response stale.
        let is_current = move |replica: &Replica, offset| {
            replica.can_apply_fetch_response(&FetchPosition { offset, ..fetch })
        };
        let end =
            self.append_fetched(&fetched, base_offset, is_current, data.arrived_at, now).await?;

        let must_store_log_start = {
            let mut state = self.state();
            if !is_current(&state.replica, end) {
                return Err(Refusal::Obsolete);
            }
            state.follow_offsets(&data)?
        };
        if must_store_log_start {
            // The next fetch acknowledges the deletion.
            Box::pin(self.store_log_start()).await?;
        }

        if has_space { Ok(()) } else { Err(Refusal::Failed) }
    }

    /// Notes which records go to the trash and which must not, before this log drops them.
    fn follow_trash(&self, fetch: &FetchPosition, data: &PartitionData) {
        let trashed = data.trashed_from..data.trashed_until;
        let has_change = data.retention_change != RetentionChange::default();
        if trashed.is_empty() && data.deleted_before == Offset(0) && !has_change {
            return;
        }

        let mut state = self.state();
        if state.replica.can_apply_fetch_response(fetch) {
            state.log.exclude_from_trash(data.deleted_before);
            state.log.keep_in_trash(trashed);
            state.log.follow_retention_change(&data.retention_change);
        }
    }

    /// Adopts the offset before which the leader has removed tombstones, if this log was copied
    /// after that removal and so lacks the deleted records too. Returns whether it was.
    fn inherit_removed_tombstones(
        &self,
        fetch: &FetchPosition,
        before: Offset,
    ) -> Result<bool, Refusal> {
        let mut state = self.state();
        if !state.replica.can_apply_fetch_response(fetch) {
            return Err(Refusal::Obsolete);
        }

        let is_copied_after_removal =
            state.log.size_in_bytes() == 0 || state.log.tombstones_removed_before() >= before;
        if is_copied_after_removal {
            state.log.inherit_tombstones_removed_before(before);
        }
        Ok(is_copied_after_removal)
    }

    /// Appends the batches of a leader or of a mirror's source at `end`, and rolls the log where
    /// needed. Returns the new log end offset.
    ///
    /// Before each write, `is_current` must hold for the replica and the expected log end offset.
    pub(super) async fn append_fetched(
        self: &Arc<Self>,
        fetched: &FetchedBatches,
        mut end: Offset,
        is_current: impl Fn(&Replica, Offset) -> bool + Copy + Send + 'static,
        arrived_at: Timestamp,
        now: Timestamp,
    ) -> Result<Offset, Refusal> {
        if fetched.is_empty() {
            return Ok(end);
        }

        // Each run of batches is written to one segment.
        let bytes_max = usize::try_from(self.state().config.segment_bytes).unwrap_or(usize::MAX);
        for (bytes, headers) in fetched.runs(bytes_max) {
            end = loop {
                {
                    let mut state = self.state();
                    if !is_current(&state.replica, end) {
                        return Err(Refusal::Obsolete);
                    }
                    if state.can_append(headers, now) {
                        let end = state.write_fetched(bytes, headers, now)?;
                        state.log.record_arrival(arrived_at);
                        break end;
                    }
                }

                // A roll waits for the device, so it runs without the lock.
                let headers = headers.to_vec();
                self.roll(move |state| {
                    if !is_current(&state.replica, end) {
                        return None;
                    }
                    state.begin_roll_for(&headers, now)
                })
                .await?;
            };
        }
        Ok(end)
    }

    /// Handles OFFSET_OUT_OF_RANGE from the leader. Restarts the log at the leader's log start
    /// offset if this replica is behind it.
    pub(crate) async fn handle_out_of_range(
        self: &Arc<Self>,
        fetch: FetchPosition,
        data: PartitionData,
        now: Timestamp,
    ) -> FetchOutcome {
        let leader_start = data.log_start_offset;
        if leader_start < Offset(0) {
            return FetchOutcome::Failed;
        }

        self.follow_trash(&fetch, &data);
        self.truncate(DropReason::OutOfRange { fetch, leader_start }, None, now).await.into()
    }
}

impl StateGuard<'_> {
    /// Adopts the leader's high watermark and log start offset. Returns whether a DeleteRecords has
    /// moved the log start offset, and the new one is not stored yet.
    fn follow_offsets(&mut self, data: &PartitionData) -> Result<bool, Refusal> {
        self.leader_high_watermark = Some(data.high_watermark);
        self.last_leader_high_watermark = Some(LeaderHighWatermark {
            leader_epoch: self.replica.leader_epoch(),
            offset: data.high_watermark,
        });
        let advance = self.replica.update_high_watermark_from_leader(data.high_watermark);
        self.complete_delayed_requests(advance);

        if data.log_start_offset > self.log.log_start_offset() {
            let reason =
                DropReason::LeaderStart(data.log_start_offset, data.log_start_reason.into());
            match self.drop_records(&reason) {
                Ok(_) | Err(Refusal::MustKeep) => {}
                Err(refusal) => return Err(refusal),
            }
        }

        // A log that had lost its end may have caught up by now.
        self.check_lost_tail();

        let is_deletion = self.log.start_reason() == StartReason::DeleteRecords;
        Ok(is_deletion && self.log.begin_storing_start().is_some())
    }

    /// Appends batches to one segment, and returns the log end offset.
    fn write_fetched(
        &mut self,
        bytes: &[u8],
        headers: &[BatchHeader],
        now: Timestamp,
    ) -> Result<Offset, Refusal> {
        let partition = self.partition;
        let _watched = partition.log_dir.begin_append(bytes.len());

        // Idle followers' fetches count against the old log end, so they are recorded first.
        self.record_idle_fetches();
        let result = self.append_fetched(bytes, headers, now);
        self.check_write(result)?;

        // A leader appends fetched batches only for a mirror topic. They count as produced.
        if self.replica.leader().is_ok() {
            self.followers.progress_in_turn(bytes.len());
            for header in headers {
                partition.count_produced(header.size_in_bytes(), header.record_count);
            }
        } else {
            partition.count_replicated(bytes.len());
        }

        self.request_due_syncs();
        Ok(self.log.log_end_offset())
    }
}
