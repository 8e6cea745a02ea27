//! A partition as a follower: where it fetches from, and what it does with what it gets.

use std::sync::Arc;

use protocol::{
    BrokerId, LeaderEpoch, Offset, Timestamp,
    api::fetch::{EpochEndOffset, PartitionData},
};
use replica::{Assignment, FetchPosition, OutOfRange, out_of_range, truncation_offset};
use tokio::time::Instant;
use tracing::{error, info, warn};

use super::{FetchedBatches, Partition, State, fetched_batches::first_base_offset};
use crate::log_dirs::RoomFor;

/// What a follower asks its leader for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FollowerFetch {
    pub(crate) position: FetchPosition,
    /// Of the last record before the offset, which may have been deleted; -1 = there was none.
    pub(crate) last_fetched_epoch: LeaderEpoch,
    pub(crate) log_start_offset: Offset,
}

/// Why a follower asks nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoFetch {
    /// What it has is to be synced first: the fetch would acknowledge it.
    Unsynced,
    /// That leader isn't the one to ask, or nothing can be written down.
    NotHere,
}

/// What came of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    /// All of it was used, or something newer is known here than when it was asked for.
    Done,
    /// Nothing came of it: to ask again at once would lead to the same.
    Nothing,
}

impl Partition {
    /// What to ask that leader for.
    pub(crate) fn follower_fetch(&self, leader: BrokerId) -> Result<FollowerFetch, NoFetch> {
        let mut state = self.state();
        if self.log_dir.is_offline() {
            state.take_offline();
        }
        let position = state.replica.fetch_position().filter(|at| at.leader == leader);
        // Both are found out in one moment: a sync may end in the next, and nobody would come back.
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

    /// Takes an answer without an error: records, or where the logs part.
    pub(crate) async fn take_fetched(
        self: &Arc<Self>,
        asked: &FetchPosition,
        mut data: PartitionData,
        now: Timestamp,
    ) -> Taken {
        if data.diverging_epoch != EpochEndOffset::default() {
            // The high watermark that came along is not looked at: what is here may be cut off
            // below it (KAFKA-14704).
            let EpochEndOffset { epoch, end_offset } = data.diverging_epoch;
            let leader_end = (epoch, end_offset);
            return self.cut_where_logs_part(*asked, leader_end, data.log_start_offset, now).await;
        }
        let mut records = data.records.take().unwrap_or_default();
        // It goes on asking: what it's told of high watermark and log start lets it delete.
        let has_room = records.is_empty() || self.log_dir.has_room_for() > RoomFor::Nobody;
        if !has_room {
            records.clear();
        }
        let bytes = records.len();
        let first = first_base_offset(&records).filter(|first| *first < asked.offset);
        let mut position = FetchPosition { offset: first.unwrap_or(asked.offset), ..*asked };
        // Checksums take their time: they are computed outside of the lock.
        let fetched = match FetchedBatches::check(records, &position) {
            Ok(fetched) => fetched,
            Err(unusable) => {
                error!(partition = %self.name, leader = %asked.leader, error = %unusable, "not appended");
                return Taken::Nothing;
            }
        };
        if let Some(first) = first {
            if self.begin_within_a_batch(*asked, first, data.log_start_offset, now).await
                == Taken::Nothing
            {
                return Taken::Nothing;
            }
            position.truncations += 1;
        }
        let mut state = self.state();
        if !state.is_in_use() || !state.replica.may_take(&position) {
            return Taken::Done;
        }
        self.log_dir.take_room(bytes);
        if let Err(fault) = state.take_fetched(&fetched, &data, now) {
            self.fault(&mut state, &fault);
            return Taken::Nothing;
        }
        self.count_replicated(bytes);
        if state.wants_sync(Instant::now()) {
            self.log_dir.want_sync(Arc::clone(self));
        }
        if has_room { Taken::Done } else { Taken::Nothing }
    }

    /// A leader's log may begin within a batch, where somebody has deleted records. Whoever begins there is sent the
    /// whole batch, and has to begin with it (KAFKA-6975). So does who ends there: the leader has deleted all that it
    /// has, and can't tell whether that was the same.
    async fn begin_within_a_batch(
        self: &Arc<Self>,
        asked: FetchPosition,
        first: Offset,
        leader_log_start_offset: Offset,
        now: Timestamp,
    ) -> Taken {
        self.cut(asked, now, move |state| {
            let (start, end) = (state.log.log_start_offset(), state.log.log_end_offset());
            let begins_there = start == end || end <= leader_log_start_offset;
            begins_there.then_some(Cut::StartAnewAt(first))
        })
        .await
    }

    /// Cuts the log where it parts from the leader's. What would be left is nothing to build on if the leader
    /// has deleted all of that: nobody can tell whether it was the same.
    async fn cut_where_logs_part(
        self: &Arc<Self>,
        asked: FetchPosition,
        leader_end: (LeaderEpoch, Offset),
        leader_log_start_offset: Offset,
        now: Timestamp,
    ) -> Taken {
        self.cut(asked, now, move |state| {
            let own = state.log.epoch_end_offset(leader_end.0);
            let cut = truncation_offset(leader_end, own, asked.offset);
            // Of an empty log only the epoch may be another: cutting it there forgets that.
            let start = state.log.log_start_offset();
            let is_empty = start == state.log.log_end_offset();
            let is_comparable = cut > leader_log_start_offset || start >= leader_log_start_offset;
            (cut < asked.offset || is_empty).then_some(match is_comparable {
                true => Cut::To(cut),
                false => Cut::StartAnewAt(leader_log_start_offset),
            })
        })
        .await
    }

    /// The leader doesn't have the offset that it was asked for.
    pub(crate) async fn fetched_out_of_range(
        self: &Arc<Self>,
        asked: FetchPosition,
        leader_log_start_offset: Offset,
        now: Timestamp,
    ) -> Taken {
        if leader_log_start_offset < Offset(0) {
            return Taken::Nothing;
        }
        self.cut(asked, now, move |state| {
            match out_of_range(state.replica.log(), leader_log_start_offset) {
                OutOfRange::StartAnewAt(offset) => Some(Cut::StartAnewAt(offset)),
                OutOfRange::AskAgain => None,
            }
        })
        .await
    }

    async fn cut(
        self: &Arc<Self>,
        asked: FetchPosition,
        now: Timestamp,
        decide: impl FnOnce(&State) -> Option<Cut> + Send + 'static,
    ) -> Taken {
        let done = self.blocking(move |partition| {
            let mut state = partition.state();
            if !state.is_in_use() || !state.replica.may_take(&asked) {
                return Taken::Done;
            }
            let Some(cut) = decide(&state) else {
                warn!(partition = %partition.name, ?asked, "the leader's log is another, and it isn't known where");
                return Taken::Nothing;
            };
            let (before, high_watermark) = (state.replica.log(), state.replica.high_watermark());
            if let Err(fault) = state.cut(cut, now) {
                partition.fault(&mut state, &fault);
                return Taken::Nothing;
            }
            let after = state.replica.log();
            info!(
                partition = %partition.name,
                leader_epoch = %asked.leader_epoch,
                from = %before.log_end_offset,
                to = %after.log_end_offset,
                log_start_offset = %after.log_start_offset,
                "truncated"
            );
            // What the leader has deleted as too old isn't lost. After a crash more was committed than is known.
            let (Cut::To(offset) | Cut::StartAnewAt(offset)) = cut;
            let may_lack_some = |assignment: &Assignment| assignment.is_recovering;
            let committed_end = match state.assignment.as_ref().is_some_and(may_lack_some) {
                true => before.log_end_offset,
                false => high_watermark,
            };
            let had_records = before.log_start_offset < before.log_end_offset;
            if had_records && offset < committed_end {
                warn!(
                    name: crate::log_bursts::DATA_LOSS,
                    partition = %partition.name,
                    leader_epoch = %asked.leader_epoch,
                    from = %offset,
                    to = %before.log_end_offset,
                    high_watermark = %high_watermark,
                    "records are lost that may have been acknowledged: the leader doesn't have them"
                );
            }
            Taken::Done
        });
        done.await.unwrap_or(Taken::Nothing)
    }

    /// Asks for a sync, if what was appended may not be acknowledged before. Returns whether it may not. One
    /// that found the disk full is tried again without being asked for.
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

    /// Waits until all that was appended may be acknowledged, or nobody knows when.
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

/// How to cut a log.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cut {
    To(Offset),
    StartAnewAt(Offset),
}
