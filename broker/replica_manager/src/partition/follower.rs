//! The follower side of a partition: its next fetch position, and the handling of fetch responses.

pub(super) mod changed_partitions;
pub(super) mod stall;

use std::sync::Arc;

use base::runtime::log::error;
use protocol::{
    BrokerId, LeaderEpoch, Offset, Timestamp,
    api::fetch::{EpochEndOffset, PartitionData},
    records::BatchHeader,
    sometimes,
};
use replica::{DropReason, FetchPosition, Operation, Refusal, Replica};
use storage::StartReason;

use super::{ChangedPartitions, Partition, StateGuard};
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
        // The controller has taken a replica on a hung file system out of the ISR. A fetch would rejoin it.
        let is_hung = || {
            state.replica.assignment().is_some()
                && !state.replica.is_in_isr()
                && self.log_dir.is_hung()
        };
        if state
            .replica
            .admit(Operation::Replicate)
            .map_or_else(|it| it == Refusal::Busy, |()| is_hung())
        {
            return Err(FetchBlocked::WaitingForDisk);
        }
        let position = state.replica.fetch_position().filter(|position| position.leader == leader);
        // Both checks run under one lock. If a sync finished between them, the fetcher would see
        // `NotFollowing` and never retry.
        let position = position.ok_or_else(|| match state.is_fetch_blocked_on_sync() {
            true => FetchBlocked::WaitingForDisk,
            false => FetchBlocked::NotFollowing,
        })?;
        let log = state.replica.log();
        Ok(FollowerFetch {
            position,
            last_fetched_epoch: state.log.last_epoch().unwrap_or_default(),
            log_start_offset: state
                .replica
                .tier()
                .map_or(log.log_start_offset, |it| it.fetch_start_offset(log)),
        })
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
        if data.diverging_epoch != EpochEndOffset::default() {
            sometimes!("a fetch response has a diverging epoch");
            // Ignore the response's high watermark: the local records below it may be the ones that
            // diverge (KAFKA-14704).
            let leader_end = (data.diverging_epoch.epoch, data.diverging_epoch.end_offset);
            return self
                .truncate(DropReason::Diverged { fetch, leader_end, leader_start }, None, now)
                .await;
        }
        if data.tombstones_removed_before > fetch.offset
            && !self.inherit_removed_tombstones(&fetch, data.tombstones_removed_before)?
        {
            return self
                .truncate(DropReason::MissedTombstones { fetch, leader_start }, None, now)
                .await;
        }
        let mut records = data.records.take().unwrap_or_default();
        // On a full disk, drop the records but keep fetching: the leader's high watermark and log
        // start offset let this replica delete segments.
        let has_space =
            records.is_empty() || self.log_dir.disk_space_state() > DiskSpaceState::Full;
        if !has_space {
            records.clear();
        }
        let base_offset =
            first_base_offset(&records).map_or(fetch.offset, |it| it.min(fetch.offset));
        // Verify the CRCs outside the lock, because that is slow.
        let checked = FetchedBatches::check(records, base_offset, fetch.leader_epoch);
        let fetched = checked.map_err(|error| {
            sometimes!("a follower refuses a corrupt batch");
            let (partition, leader) = (&self.name, fetch.leader);
            error!(%partition, %leader, %error, "fetched records are invalid; not appending them");
            Refusal::Failed
        })?;
        if base_offset < fetch.offset {
            self.truncate(
                DropReason::OverlappingBatch { fetch, base_offset, leader_start },
                None,
                now,
            )
            .await?;
            fetch.truncations += 1;
        }
        let is_current = move |it: &Replica, offset| {
            it.can_apply_fetch_response(&FetchPosition { offset, ..fetch })
        };
        let end = self.append_fetched(&fetched, base_offset, is_current, now).await?;
        let has_deleted = match self.state() {
            state if !is_current(&state.replica, end) => return Err(Refusal::Obsolete),
            mut state => state.follow_offsets(&data)?,
        };
        if has_deleted {
            // The next fetch acknowledges the deletion.
            Box::pin(self.store_log_start()).await?;
        }
        if has_space { Ok(()) } else { Err(Refusal::Failed) }
    }

    /// Returns whether the log is copied after the leader's removal of tombstones, and so lacks their records too.
    fn inherit_removed_tombstones(
        &self,
        fetch: &FetchPosition,
        before: Offset,
    ) -> Result<bool, Refusal> {
        let mut state = self.state();
        if !state.replica.can_apply_fetch_response(fetch) {
            return Err(Refusal::Obsolete);
        }
        let is_later =
            state.log.size_in_bytes() == 0 || state.log.tombstones_removed_before() >= before;
        if is_later {
            state.log.inherit_tombstones_removed_before(before);
        }
        Ok(is_later)
    }

    /// Appends the batches of a leader or of a mirror's source at `end`, with rolls where needed, as long as
    /// `is_current` holds for the replica and that end. Returns the new end.
    pub(super) async fn append_fetched(
        self: &Arc<Self>,
        fetched: &FetchedBatches,
        mut end: Offset,
        is_current: impl Fn(&Replica, Offset) -> bool + Copy + Send + 'static,
        now: Timestamp,
    ) -> Result<Offset, Refusal> {
        if fetched.is_empty() {
            return Ok(end);
        }
        let bytes_max = usize::try_from(self.state().config.segment_bytes).unwrap_or(usize::MAX);
        for (bytes, headers) in fetched.runs(bytes_max) {
            end = loop {
                match self.state() {
                    state if !is_current(&state.replica, end) => return Err(Refusal::Obsolete),
                    mut state if state.can_append(headers, now) => {
                        break state.write_fetched(bytes, headers, now)?;
                    }
                    _ => {}
                }
                let headers = headers.to_vec();
                self.roll(move |it| {
                    is_current(&it.replica, end).then(|| it.begin_roll_for(&headers, now))?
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
        leader_start: Offset,
        now: Timestamp,
    ) -> FetchOutcome {
        if leader_start < Offset(0) {
            return FetchOutcome::Failed;
        }
        self.truncate(DropReason::OutOfRange { fetch, leader_start }, None, now).await.into()
    }
}

impl StateGuard<'_> {
    /// Takes over the leader's high watermark and log start offset. Returns whether a DeleteRecords has to be stored.
    fn follow_offsets(&mut self, data: &PartitionData) -> Result<bool, Refusal> {
        self.leader_high_watermark = Some(data.high_watermark);
        self.last_leader_high_watermark = Some((self.replica.leader_epoch(), data.high_watermark));
        let advance = self.replica.update_high_watermark_from_leader(data.high_watermark);
        self.complete_delayed_requests(advance);
        if data.log_start_offset > self.log.log_start_offset() {
            match self.drop_records(&DropReason::LeaderStart(
                data.log_start_offset,
                data.log_start_reason.into(),
            )) {
                Ok(_) | Err(Refusal::MustKeep) => {}
                Err(refusal) => return Err(refusal),
            }
        }
        self.check_lost_tail();
        Ok(self.log.start_reason() == StartReason::DeleteRecords
            && self.log.begin_storing_start().is_some())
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
        self.record_idle_fetches();
        let result = self.append_fetched(bytes, headers, now);
        self.check_write(result)?;
        if self.replica.leader().is_ok() {
            self.followers.progress_in_turn(bytes.len());
            headers
                .iter()
                .for_each(|it| partition.count_produced(it.size_in_bytes(), it.record_count));
        } else {
            partition.count_replicated(bytes.len());
        }
        self.request_due_syncs();
        Ok(self.log.log_end_offset())
    }
}
