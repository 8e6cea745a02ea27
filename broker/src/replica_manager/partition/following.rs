//! The follower side of a partition: its next fetch position, and the handling of fetch responses.

use std::{ops::ControlFlow, sync::Arc};

use protocol::{
    BrokerId, LeaderEpoch, Offset, Timestamp,
    api::fetch::{EpochEndOffset, PartitionData},
    records::BatchHeader,
};
use replica::{FetchPosition, OutOfRange, Truncation, out_of_range};
use tokio::time::Instant;
use tracing::error;

use super::{FetchedBatches, Partition, State, fetched_batches::first_base_offset, log_offsets};
use crate::replica_manager::log_dirs::RoomFor;

/// The parameters of a follower's next fetch for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FollowerFetch {
    pub(crate) position: FetchPosition,
    /// The leader epoch of the last record before the fetch offset, even if that record was
    /// deleted. -1 if there was none.
    pub(crate) last_fetched_epoch: LeaderEpoch,
    pub(crate) log_start_offset: Offset,
}

/// The reason why a follower cannot fetch a partition now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoFetch {
    /// The replica waits for the device: for a sync of records that the fetch would acknowledge, or
    /// for a truncation, during which its role may be out of date.
    Unsynced,
    /// The replica does not follow that leader, or is offline.
    NotHere,
}

/// The outcome of processing a partition's fetch response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    /// The response was applied completely, or was discarded as stale.
    Done,
    /// The response could not be applied. An immediate retry would fail too, so the fetcher backs
    /// off.
    Nothing,
}

impl Partition {
    /// The parameters of the next fetch from `leader`.
    pub(crate) fn follower_fetch(&self, leader: BrokerId) -> Result<FollowerFetch, NoFetch> {
        let mut state = self.state();
        if self.log_dir.is_offline() {
            state.take_offline();
        }
        if state.log.is_truncating() && !state.is_offline() {
            return Err(NoFetch::Unsynced);
        }
        let position = state.replica.fetch_position().filter(|at| at.leader == leader);
        // Both checks run under one lock. If a sync finished between them, the fetcher would see
        // `NotFollowing` and never retry.
        let position = position.ok_or_else(|| match state.holds_up_fetcher() {
            true => NoFetch::Unsynced,
            false => NoFetch::NotHere,
        })?;
        Ok(FollowerFetch {
            position,
            last_fetched_epoch: state.log.last_epoch().unwrap_or_default(),
            log_start_offset: state.log.log_start_offset(),
        })
    }

    /// Processes a fetch response without an error: appends its records, or truncates to its
    /// diverging epoch. Kafka's `processPartitionData`.
    pub(crate) async fn take_fetched(
        self: &Arc<Self>,
        asked: &FetchPosition,
        mut data: PartitionData,
        now: Timestamp,
    ) -> Taken {
        if data.diverging_epoch != EpochEndOffset::default() {
            // Ignore the response's high watermark: the local records below it may be the ones that
            // diverge (KAFKA-14704).
            let EpochEndOffset { epoch, end_offset } = data.diverging_epoch;
            let leader_start = data.log_start_offset;
            let decide = move |state: &State| {
                let (log, own_end) = (log_offsets(&state.log), state.log.epoch_end_offset(epoch));
                Truncation::for_diverging_epoch(log, (epoch, end_offset), own_end, leader_start)
            };
            return self.truncate(*asked, now, decide).await;
        }
        let mut records = data.records.take().unwrap_or_default();
        // On a full disk, drop the records but keep fetching: the leader's high watermark and log
        // start offset let this replica delete segments.
        let has_room = records.is_empty() || self.log_dir.has_room_for() > RoomFor::Nobody;
        if !has_room {
            records.clear();
        }
        let first = first_base_offset(&records).filter(|first| *first < asked.offset);
        let mut position = FetchPosition { offset: first.unwrap_or(asked.offset), ..*asked };
        // Verify the CRCs outside the lock, because that is slow.
        let fetched = match FetchedBatches::check(records, &position) {
            Ok(fetched) => fetched,
            Err(unusable) => {
                error!(
                    partition = %self.name,
                    leader = %asked.leader,
                    error = %unusable,
                    "fetched records are invalid; not appending them"
                );
                return Taken::Nothing;
            }
        };
        if let Some(first) = first {
            let leader_start = data.log_start_offset;
            let decide = move |state: &State| {
                Truncation::for_overlapping_batch(log_offsets(&state.log), first, leader_start)
            };
            if self.truncate(*asked, now, decide).await == Taken::Nothing {
                return Taken::Nothing;
            }
            position.truncations += 1;
        }
        if let ControlFlow::Break(taken) = self.append_fetched(&fetched, &mut position, now).await {
            return taken;
        }
        let mut state = self.state();
        if !state.may_take(&position) {
            return Taken::Done;
        }
        if let Err(fault) = state.take_leader_offsets(&data) {
            self.fault(&mut state, &fault);
            return Taken::Nothing;
        }
        if has_room { Taken::Done } else { Taken::Nothing }
    }

    /// Appends fetched batches, rolling the log where needed, and moves the position past them. Breaks
    /// if a write fails, or the position is out of date.
    async fn append_fetched(
        self: &Arc<Self>,
        fetched: &FetchedBatches,
        position: &mut FetchPosition,
        now: Timestamp,
    ) -> ControlFlow<Taken> {
        if fetched.is_empty() {
            return ControlFlow::Continue(());
        }
        let bytes_max = usize::try_from(self.state().config.segment_bytes).unwrap_or(usize::MAX);
        for (bytes, headers) in fetched.runs(bytes_max) {
            while !self.try_append_fetched(bytes, headers, position, now)? {
                let (headers, position) = (headers.to_vec(), *position);
                let rolled = self.roll(move |state| {
                    state.may_take(&position).then(|| state.begin_roll_for(&headers, now))?
                });
                if rolled.await.is_err() {
                    return ControlFlow::Break(Taken::Nothing);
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
    ) -> ControlFlow<Taken, bool> {
        let mut state = self.state();
        if !state.may_take(position) {
            return ControlFlow::Break(Taken::Done);
        }
        if !state.log.can_append(headers, now) {
            return ControlFlow::Continue(false);
        }
        self.log_dir.take_room(bytes.len());
        if let Err(fault) = state.write_fetched(bytes, headers, now) {
            self.fault(&mut state, &fault);
            return ControlFlow::Break(Taken::Nothing);
        }
        position.offset = state.log.log_end_offset();
        self.count_replicated(bytes.len());
        if state.wants_sync(Instant::now()) {
            self.log_dir.want_sync(Arc::clone(self));
        }
        ControlFlow::Continue(true)
    }

    /// Handles OFFSET_OUT_OF_RANGE from the leader. Restarts the log at the leader's log start
    /// offset if this replica is behind it.
    pub(crate) async fn fetched_out_of_range(
        self: &Arc<Self>,
        asked: FetchPosition,
        leader_log_start_offset: Offset,
        now: Timestamp,
    ) -> Taken {
        if leader_log_start_offset < Offset(0) {
            return Taken::Nothing;
        }
        self.truncate(asked, now, move |state| {
            match out_of_range(state.replica.log(), leader_log_start_offset) {
                OutOfRange::StartAnewAt(offset) => Some(Truncation::FullyAndStartAt(offset)),
                OutOfRange::AskAgain => None,
            }
        })
        .await
    }

    /// Returns whether the next fetch must wait for a sync, and requests that sync. A sync that
    /// found the disk full is not requested again, because it is retried periodically.
    pub(crate) fn needs_sync(self: &Arc<Self>) -> bool {
        let (is_needed, is_refused) = {
            let state = self.state();
            (state.holds_up_fetcher(), state.is_sync_refused())
        };
        if is_needed && !is_refused {
            self.log_dir.want_sync(Arc::clone(self));
        }
        is_needed
    }

    /// Waits until the appended records are synced and may be acknowledged, or the sync has failed.
    pub(crate) async fn until_synced(&self) {
        let synced = Arc::clone(self.state().sync_ended());
        loop {
            let ended = synced.notified();
            tokio::pin!(ended);
            ended.as_mut().enable();
            let is_over = {
                let state = self.state();
                !state.holds_up_fetcher() || state.is_sync_refused()
            };
            if is_over {
                return;
            }
            ended.await;
        }
    }
}
