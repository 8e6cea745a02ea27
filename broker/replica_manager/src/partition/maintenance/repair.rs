//! A partition's side of a repair: it serves another replica's reads, and rewrites its own segments.

use std::{ops::Range, sync::Arc};

use base::runtime::log::info;
use protocol::{
    ErrorCode, Offset, Timestamp,
    api::read_replica::{BYTES_MAX, ReadReplicaResponse},
    records::Batches,
    sometimes,
};
use storage::{FirstBatch, Hole, Repair, RepairPlan};
use tokio::sync::OwnedMutexGuard;

use crate::log_dirs::ProducerStateReplay;
use crate::partition::Partition;

/// How often a repair rolls or syncs the log before it gives up for now. It needs one of each.
const PREPARATIONS_MAX: usize = 4;

/// How far compaction has changed a replica's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Compaction {
    pub(crate) cleaned_end: Offset,
    pub(crate) tombstones_removed_before: Offset,
}

impl Partition {
    /// Reads the first batches of a range for another replica's repair. If the range starts with
    /// records that this replica has lost, the response is complete but has CORRUPT_MESSAGE.
    ///
    /// Errors: KAFKA_STORAGE_ERROR, which is retriable.
    pub async fn read_for_repair(
        self: &Arc<Self>,
        offsets: Range<Offset>,
    ) -> Result<ReadReplicaResponse, ErrorCode> {
        let (mut response, slice) = {
            let state = self.state();
            let log = &state.log;
            if !state.is_writable() || log.is_truncating() {
                return Err(ErrorCode::KafkaStorageError);
            }
            let mut readable_from = offsets.start.max(log.log_start_offset());
            for hole in log.holes() {
                if hole.offsets.contains(&readable_from) {
                    readable_from = hole.offsets.end;
                }
            }
            let end = log.log_end_offset();
            let is_lost =
                log.holes().any(|it| it.is_certain && it.offsets.contains(&offsets.start));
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
        let records = self.read_slice(slice.clone(), offsets.start).await;
        response.records =
            records.ok().filter(|_| !slice.is_outdated()).ok_or(ErrorCode::KafkaStorageError)?;
        let last = Batches::new(&response.records).map_while(Result::ok).last();
        response.next_offset =
            last.map_or_else(|| slice.offsets().end, |(header, _)| header.next_offset());
        Ok(response)
    }

    /// See [`storage::Log::hole_after`].
    pub(crate) fn hole_after(&self, offset: Offset) -> Option<Hole> {
        let state = self.state();
        state.log.hole_after(offset).filter(|_| state.is_writable())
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
        let stepping = self.run_to_completion(async move |partition: Arc<Self>| {
            let _maintenance = partition.maintenance_lock.lock().await;
            if !partition.state().is_writable() {
                return None;
            }
            let run = move || {
                step(&mut repair).inspect_err(|_| repair.abort()).map(|result| (repair, result))
            };
            let result = partition.on_pool(run).await?;
            partition.ok_or_report(result)
        });
        stepping.await
    }

    /// Swaps in the segments of a repair that is done. Returns whether the log has them.
    pub(crate) async fn commit_repair(
        self: &Arc<Self>,
        repair: Box<Repair>,
        tombstones_removed_before: Offset,
    ) -> bool {
        let committing = self.run_to_completion(async move |partition: Arc<Self>| {
            let _maintenance = partition.maintenance_lock.lock().await;
            let job = {
                let state = partition.state();
                state
                    .is_writable()
                    .then(|| state.log.begin_repair_swap(&repair, tombstones_removed_before))?
            };
            let Some(mut job) = job else {
                return partition.on_pool(move || repair.abort()).await.and(None);
            };
            let (result, job) = partition.on_pool(move || (job.run(), job)).await?;
            {
                let mut state = partition.state();
                state.finish_swap(&job);
                state.log.verify_txn_indexes_in(&job.offsets());
                partition.holes_changed(&mut state);
            }
            partition.log_dir.signals().request_work(partition.key());
            partition.delete_later(move || job.into_deleted_files()).await;
            partition.ok_or_report(result)
        });
        committing.await.is_some()
    }

    /// Gives up the records before the first segment.
    pub(crate) fn discard_start(&self, end: Offset) -> bool {
        let mut state = self.state();
        // In a tiered log, that would leave a gap after the remote records.
        let is_possible = state.is_writable()
            && state.tier.is_none()
            && !state.log.is_truncating()
            && end <= state.replica.high_watermark();
        let is_done = is_possible && state.advance_log_start_offset(end).is_ok();
        self.holes_changed(&mut state);
        is_done
    }

    /// Replays the producer state again, if the last replay has crossed a hole that is gone.
    pub(crate) async fn reload_producers(self: &Arc<Self>) {
        if !self.state().log.has_incomplete_producer_state() {
            return;
        }
        let reloading = self.run_to_completion(async |partition: Arc<Self>| {
            let _exclusive = partition.lock_exclusive().await;
            let mut log = {
                let mut state = partition.state();
                let is_due = state.log.has_incomplete_producer_state() && !state.log.needs_repair();
                (is_due && state.is_writable()).then(|| state.log.begin_truncation())?
            };
            sometimes!("a repair replays the producer state");
            let replay = move || {
                let mut producers = ProducerStateReplay::new(log.config());
                (log.replay_producers(&mut producers).map(|()| producers.states), log)
            };
            let (result, log) = partition.on_pool(replay).await?;
            let old_log = {
                let mut state = partition.state();
                let old_log = state.log.finish_replay(log);
                match result {
                    Ok(producers) => state.producers_replayed(producers),
                    Err(error) => drop(partition.handle_storage_error(&mut state, &error)),
                }
                if let Some(assignment) = state.deferred_assignment.take() {
                    partition.apply_assignment(&mut state, &assignment);
                }
                partition.update_durability(&mut state);
                partition.report_holes(&state, &[]);
                old_log
            };
            info!(partition = %partition.name, "replayed the producer state after a repair");
            partition.on_pool(move || drop(old_log)).await
        });
        reloading.await;
    }
}
