//! A partition's side of a repair: it serves another replica's reads, and rewrites its own segments.

use std::{ops::Range, sync::Arc};

use base::runtime::log::{info, warn};
use protocol::{
    ErrorCode, Offset, Timestamp,
    api::read_replica::{BYTES_MAX, ReadReplicaResponse},
    records::Batches,
    sometimes,
};
use replica::{DropReason, Operation, ProducerStates, Refusal};
use storage::{FirstBatch, Hole, HoleSearch, Repair, RepairPlan};
use tokio::sync::OwnedMutexGuard;

use crate::{
    log_dirs::ProducerStateReplay,
    partition::{Partition, StateGuard, jobs::drop_on_pool},
};

/// How often a repair rolls or syncs the log before it gives up for now. It needs one of each.
const PREPARATIONS_MAX: usize = 4;

/// The free space that a repair leaves above the reserve, for its next step and for the appends meanwhile.
const SPACE_MARGIN_BYTES: u64 = 4 << 20;

/// How far compaction has changed a replica's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Compaction {
    pub(crate) cleaned_end: Offset,
    pub(crate) tombstones_removed_before: Offset,
}

impl Compaction {
    /// Whether batches of both logs from `start` on can be spliced without reviving a key: each log has dropped the
    /// records that the other's removed tombstones deleted.
    pub(crate) fn can_splice(self, other: Self, start: Offset) -> bool {
        self.tombstones_removed_before <= start.max(other.cleaned_end)
            && other.tombstones_removed_before <= start.max(self.cleaned_end)
    }
}

impl Partition {
    /// Reads the first batches of a range for another replica's repair. If the range starts with
    /// records that this replica has lost, the response is complete but has CORRUPT_MESSAGE.
    ///
    /// Errors: REPLICA_NOT_AVAILABLE if the replica is offline, and otherwise KAFKA_STORAGE_ERROR.
    pub async fn read_for_repair(
        self: &Arc<Self>,
        offsets: Range<Offset>,
    ) -> Result<ReadReplicaResponse, ErrorCode> {
        let search = self.search_unlisted_hole(offsets.start).await;
        let (mut response, slice) = {
            let state = self.state();
            let log = &state.log;
            state.replica.admit(Operation::Inspect).map_err(|refusal| match refusal {
                Refusal::Failed => ErrorCode::ReplicaNotAvailable,
                _ => ErrorCode::KafkaStorageError,
            })?;

            let unlisted = search.and_then(|search| log.finish_hole_search(search));
            let holes = Vec::from_iter(log.holes().chain(unlisted));
            let mut readable_from = offsets.start.max(log.log_start_offset());
            for hole in &holes {
                if hole.offsets.contains(&readable_from) {
                    readable_from = hole.offsets.end;
                }
            }

            let end = log.log_end_offset();
            let is_lost =
                holes.iter().any(|it| it.is_certain && it.offsets.contains(&offsets.start));
            let response = ReadReplicaResponse {
                error_code: if is_lost { ErrorCode::CorruptMessage } else { ErrorCode::None },
                next_offset: offsets.start,
                readable_from: if readable_from < end { readable_from } else { Offset(-1) },
                next_epoch: log
                    .epoch_for_offset(offsets.end)
                    .filter(|_| offsets.end < end)
                    .unwrap_or_default(),
                cleaned_end: log.cleaned_end(),
                tombstones_removed_before: log.tombstones_removed_before(),
                ..ReadReplicaResponse::default()
            };
            if response.readable_from != offsets.start || offsets.is_empty() {
                return Ok(response);
            }
            let slice =
                log.locate(offsets.start, BYTES_MAX, offsets.end.min(end), FirstBatch::Whole);
            (response, slice.map_err(|_| ErrorCode::KafkaStorageError)?)
        };

        let memory = &self.log_dir.large_batches.replication;
        let records = self.read_slice_in_turn(&slice, offsets.start, memory).await;
        response.records =
            records.ok().filter(|_| !slice.is_outdated()).ok_or(ErrorCode::KafkaStorageError)?;
        let last = Batches::new(&response.records).map_while(Result::ok).last();
        response.next_offset =
            last.map_or_else(|| slice.offsets().end, |(header, _)| header.next_offset());
        Ok(response)
    }

    /// `None` if no search is needed, or if it fails. A read from the hole then fails too.
    async fn search_unlisted_hole(&self, offset: Offset) -> Option<HoleSearch> {
        let mut search = self.state().log.begin_hole_search(offset)?;
        self.on_pool(move || search.run().map(|()| search)).await.ok()?.ok()
    }

    /// See [`storage::Log::hole_after`].
    pub(crate) fn hole_after(&self, offset: Offset) -> Option<Hole> {
        let state = self.state();
        state.replica.admit(Operation::Maintain).ok()?;
        state.log.hole_after(offset)
    }

    pub(crate) fn compaction(&self) -> Compaction {
        let log = &self.state().log;
        Compaction {
            cleaned_end: log.cleaned_end(),
            tombstones_removed_before: log.tombstones_removed_before(),
        }
    }

    /// Excludes other cleaning rounds and repairs, whose temporary files have the same names.
    pub(crate) async fn lock_rewrite(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.rewrite_lock).lock_owned().await
    }

    /// Starts the repair of a hole, after a roll and a sync if it needs them. `None` if it cannot start.
    pub(crate) async fn begin_repair(
        self: &Arc<Self>,
        hole: &Hole,
        cleaned_end: Offset,
        now: Timestamp,
    ) -> Option<Box<Repair>> {
        for _ in 0..PREPARATIONS_MAX {
            let plan = self.state().log.plan_repair(hole, cleaned_end)?;
            match plan {
                RepairPlan::Ready(repair) => return Some(repair),
                RepairPlan::Roll => self.roll(move |state| state.begin_roll(now)).await.ok()?,
                RepairPlan::Sync => {
                    tokio::spawn(Arc::clone(self).sync_after_maintenance()).await.ok()?
                }
                RepairPlan::CatchUp => return None,
            }
        }
        None
    }

    /// Runs one step of a repair on the blocking pool. `None` after a failure, which ends the repair.
    pub(crate) async fn repair_step<T: Send + 'static>(
        self: &Arc<Self>,
        mut repair: Box<Repair>,
        step: impl FnOnce(&mut Repair) -> Result<T, storage::Error> + Send + 'static,
    ) -> Option<(Box<Repair>, T)> {
        let run =
            move |()| step(&mut repair).inspect_err(|_| repair.abort()).map(|it| (repair, it));
        self.job(Operation::Maintain, |_| Ok(()), run, |state, it| state.check(it)).await.ok()
    }

    /// Swaps in the segments of a repair that is done. Returns whether the log has them.
    pub(crate) async fn commit_repair(
        self: &Arc<Self>,
        repair: Box<Repair>,
        tombstones_removed_before: Offset,
    ) -> bool {
        let committed = self.locked(Operation::Maintain, async move |this: Arc<Self>| {
            let swap = this.swap(
                |log| log.begin_repair_swap(&repair, tombstones_removed_before),
                |state, job, _| {
                    state.log.verify_txn_indexes_in(&job.offsets());
                    state.holes_changed();
                    state.partition.request_work();
                },
            );
            let swapped = swap.await;
            if let Err(Refusal::Obsolete) = swapped {
                this.on_pool(move || repair.abort()).await?;
            }
            this.state().check(swapped?)
        });
        committed.await.is_ok()
    }

    /// Gives up the records before the first segment.
    pub(crate) fn discard_start(&self, end: Offset, reason: storage::StartReason) -> bool {
        let mut state = self.state();
        let is_done = state.drop_records(&DropReason::DiscardedDamage(end, reason)).is_ok();
        state.holes_changed();
        is_done
    }

    /// Whether a repair that has written these bytes may go on, and leave the disk's reserve alone. One that has
    /// failed for lack of space starts again only when it can get further.
    pub(crate) async fn has_space_to_repair(&self, written: u64) -> bool {
        let awaited = self.state().replica.damage_mut().space_needed_mut().unwrap_or(0);
        let (dir, needed) =
            (Arc::clone(&self.log_dir), awaited.saturating_sub(written).max(SPACE_MARGIN_BYTES));
        if self.on_pool(move || dir.has_space_to_repair(needed)).await == Ok(true) {
            return true;
        }
        let needed = (written + written / 4 + SPACE_MARGIN_BYTES).max(awaited);
        if self.state().replica.damage_mut().space_needed_mut().replace(needed).is_none() {
            warn!(partition = %self.name, path = %self.log_dir.path().display(), bytes_at_least = needed, "the repair lacks free space beyond the reserve (ottla.log.dir.free.bytes.min); free some, or move the replica");
            self.report_damage();
        }
        false
    }

    /// Rebuilds the transaction indexes that a `read_committed` consumer needs, although the log has holes.
    pub(crate) async fn reindex_around_holes(self: &Arc<Self>) {
        if !self.state().log.awaits_reindex() {
            return;
        }
        let rebuilt = self.job(
            Operation::Replay,
            |state| Ok(state.log.begin_truncation()),
            |mut log| (log.reindex_around_holes(&mut ProducerStateReplay::new(log.config())), log),
            |state, (result, log)| {
                drop_on_pool(state.log.finish_replay(log));
                state.mark_changed();
                state.check(result)
            },
        );
        let _logged = rebuilt.await;
    }

    /// Replays the producer state again, if the last replay has crossed a hole that is gone.
    pub(crate) async fn reload_producers(self: &Arc<Self>) {
        if !self.state().log.has_incomplete_producer_state() {
            return;
        }
        let replayed = self.job(
            Operation::Replay,
            |state| {
                let is_due = state.log.has_incomplete_producer_state()
                    && !state.log.needs_repair()
                    && state.log.missing_start_snapshot().is_none();
                sometimes!("a repair replays the producer state", is_due);
                is_due.then(|| state.log.begin_truncation()).ok_or(Refusal::Obsolete)
            },
            |mut log| {
                let mut producers = ProducerStateReplay::new(log.config());
                (log.replay_producers(&mut producers).map(|()| producers.states), log)
            },
            |state, (result, log)| {
                drop_on_pool(state.log.finish_replay(log));
                state.adopt_replayed_producers(result)
            },
        );
        if replayed.await.is_ok() {
            info!(partition = %self.name, "replayed the producer state after a repair");
        }
    }
}

impl StateGuard<'_> {
    /// Takes over the result of a replay, once the working copy has replaced the log.
    pub(crate) fn adopt_replayed_producers(
        &mut self,
        result: Result<ProducerStates, storage::Error>,
    ) -> Result<(), Refusal> {
        self.report_holes(&self.holes());
        self.mark_changed();

        let producers = self.check(result)?;
        let advance = self.replica.producers_replayed(producers);
        self.complete_delayed_requests(advance);
        Ok(())
    }
}
