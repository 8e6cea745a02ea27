//! Dropping a partition's records: a new log start offset, a truncation, a restart of the log, and the removal of
//! the replica. Each passes [`PartitionState::drop_records`] with its reason.

use std::sync::Arc;

use base::runtime::{
    log::{error, info, warn},
    observer::Event,
};
use protocol::{
    ErrorCode, Offset, Timestamp, Uuid, api::delete_records::HIGH_WATERMARK, bug, sometimes,
};
use replica::{
    DropReason, Dropped, Operation, ProducerStates, Refusal, TrashedTail, Truncation,
    TruncationPlan,
};
use storage::{
    ExpiredSegments, Log, LogDir, Removal, StartReason,
    trash::{OpenTransaction, Tail, TrashEntry, TrashReason, Trashing, UnsyncedEntry},
};

use crate::{
    log_dirs::{DiskSpaceState, ProducerStateReplay},
    partition::{Partition, PartitionState, StateGuard, jobs::drop_on_pool, log_extent},
};

/// The work that [`PartitionState::drop_records`] leaves to the caller's job.
#[derive(Debug)]
pub(super) enum DropJob {
    /// Retention deletes the files later.
    None,
    Truncate(Box<TruncationJob>),
    /// The log goes to the trash for this reason, or else is deleted.
    Remove(Option<TrashReason>),
}

/// A truncation of a working copy of the log.
#[derive(Debug)]
pub(super) struct TruncationJob {
    plan: TruncationPlan,
    /// The records that go to the trash.
    tail: Option<Tail>,
    log: Log,
}

/// A log that has left service.
#[derive(Debug)]
pub(crate) enum RemovedLog<Entry = TrashEntry> {
    Trashed(Entry),
    /// The job removes its files.
    Deleted(Removal),
}

impl PartitionState {
    /// Drops the records that the replica decides on. The caller's job removes their bytes, if it has one.
    pub(super) fn drop_records(&mut self, reason: &DropReason) -> Result<DropJob, Refusal> {
        match self.replica.decide_drop(reason, &(&self.log).into())? {
            Dropped::Before(offset, reason) => self.advance_log_start_offset(offset, reason)?,
            Dropped::RemoteBefore(offset) => {
                if self.replica.tier_mut().is_some_and(|tier| tier.request_start(offset)) {
                    self.wake_tier_task();
                }
                if bug!(DeleteRecordsSkipsManifest) {
                    self.advance_log_start_offset(offset, StartReason::DeleteRecords)?;
                }
            }
            Dropped::Truncated(plan) => {
                sometimes!("a follower starts to truncate");
                let from = match plan.truncation {
                    Truncation::To(offset) => offset,
                    Truncation::FullyAndStartAt(_) => self.log.log_start_offset(),
                };
                self.observer.emit(&Event::Truncating { from });
                self.staged_high_watermark = Offset(-1);
                self.mark_changed();

                let trashed = plan.trashed.or_else(|| self.removed_by_lowered_retention(&plan));
                let tail = trashed.map(|trashed| self.tail(trashed, plan.truncation));
                let log = self.log.begin_truncation();
                return Ok(DropJob::Truncate(Box::new(TruncationJob { plan, tail, log })));
            }
            Dropped::All(trash_reason) => {
                self.retire(ErrorCode::UnknownTopicOrPartition);
                self.log.close_files();
                return Ok(DropJob::Remove(trash_reason));
            }
        }
        Ok(DropJob::None)
    }

    /// The records that a follower drops by a restart, because a lowered retention has moved its leader's
    /// log start offset past its end.
    fn removed_by_lowered_retention(&self, plan: &TruncationPlan) -> Option<TrashedTail> {
        let (start, end) = (self.log.log_start_offset(), self.log.log_end_offset());
        let trashed = self.log.trashed_offsets();
        let from = trashed.start.max(start);

        let is_overtaken =
            matches!(plan.truncation, Truncation::FullyAndStartAt(offset) if offset >= end);
        (is_overtaken && from < trashed.end.min(end)).then_some(TrashedTail {
            from,
            reason: TrashReason::RetentionLowered,
            may_refetch: true,
        })
    }

    fn tail(&self, trashed: TrashedTail, truncation: Truncation) -> Tail {
        let TrashedTail { from, reason, may_refetch } = trashed;
        let restart_at = match truncation {
            Truncation::To(_) => None,
            Truncation::FullyAndStartAt(offset) => Some(offset),
        };
        Tail {
            from,
            reason,
            open_transactions: self.transactions_for_trash(),
            restart_at,
            may_refetch,
        }
    }

    fn transactions_for_trash(&self) -> Vec<OpenTransaction> {
        let producers = self.replica.producers().open_transactions();
        let transactions = producers.filter_map(|producer| {
            Some(OpenTransaction {
                producer_id: producer.producer_id,
                producer_epoch: producer.producer_epoch,
                first_offset: producer.transaction_first_offset?,
            })
        });
        transactions.collect()
    }

    /// Followers learn the offset from their next fetch response.
    fn advance_log_start_offset(
        &mut self,
        log_start_offset: Offset,
        reason: StartReason,
    ) -> Result<(), Refusal> {
        if log_start_offset <= self.log.log_start_offset() {
            return Ok(());
        }
        if let Err(error) = self.log.advance_log_start_offset(log_start_offset, reason) {
            error!(partition = %self.log.topic_partition(), error = %error, "storage failed");
            if self.log.log_dir().failure().is_some() {
                self.take_offline();
            }
            return Err(Refusal::Failed);
        }
        self.observer.emit(&Event::LogStartMoved { log_start_offset });
        let advance = self.replica.log_start_moved(log_start_offset);
        self.mark_changed();
        self.complete_delayed_requests(advance);
        Ok(())
    }

    /// Runs with each move of the high watermark, so that a mirror's consumer gets OFFSET_OUT_OF_RANGE instead of
    /// passing a gap batch.
    pub(super) fn follow_source_start(&mut self) {
        if self.replica.mirror().is_some() {
            let _nothing_due = self.drop_records(&DropReason::SourceStart);
        }
    }
}

impl Partition {
    /// As the leader, moves the log start offset up to `before`; [`HIGH_WATERMARK`] stands for the high
    /// watermark. Returns that offset. Retention deletes the files. A tiered partition writes the offset to
    /// its bucket first.
    ///
    /// Errors: NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR; OFFSET_OUT_OF_RANGE beyond the high watermark,
    /// POLICY_VIOLATION if `cleanup.policy` is only `compact`, or the topic is a read-only mirror.
    pub fn delete_records(&self, before: Offset) -> Result<Offset, ErrorCode> {
        let mut state = self.state();
        state.replica.admit(Operation::DeleteRecords)?;
        let policy = state.config.cleanup_policy;
        if policy.compact && !policy.delete {
            return Err(ErrorCode::PolicyViolation);
        }
        let before = if before == HIGH_WATERMARK { state.replica.high_watermark() } else { before };
        state.drop_records(&DropReason::DeleteRecords(before))?;
        Ok(before)
    }

    /// Makes the log start offset durable.
    pub async fn store_log_start(self: &Arc<Self>) -> Result<(), Refusal> {
        if self.state().log.begin_storing_start().is_none() {
            return Ok(());
        }
        let stored = self.job(
            Operation::Maintain,
            |state| Ok(state.log.begin_storing_start()),
            |job| job.map(|job| job.run().map(|()| job)).transpose(),
            |state, result| {
                state.check(result)?.iter().for_each(|job| state.log.finish_storing_start(job));
                Ok(())
            },
        );
        stored.await
    }

    /// Deletes the segments that retention or the log start offset has made obsolete. None above the
    /// last stable offset goes: its transaction could still commit, without its first records.
    ///
    /// Segments expire by `expiry_time`. `now` is the creation time of a new active segment. A share group
    /// has not finished the records from `held_from` on.
    pub async fn delete_old_segments(
        self: &Arc<Self>,
        expiry_time: Timestamp,
        now: Timestamp,
        held_from: Option<Offset>,
    ) {
        let must_store = self.review_retention(expiry_time);

        let mut deleted = 0;
        // Records appended meanwhile may be expired too. Leaving them for the next check bounds
        // this one.
        let end = {
            let mut state = self.state();
            // One broker's wrong clock or default must not cost a copy. A disk that fills up cannot wait for a leader.
            let has_space = self.log_dir.disk_space_state() == DiskSpaceState::Normal;
            let follows = state.replica.leader().is_err() && has_space;
            state.log.set_follows_start(follows);

            let undecided_from = state.log.check_source_start().filter(|_| has_space);
            let stable_end = state.replica.last_stable_offset();
            undecided_from.map_or(stable_end, |from| from.min(stable_end))
        };
        // Delete a few segments at a time, so that syncs can run in between.
        for (expiry_time, end) in self.retention_passes(expiry_time, end, held_from) {
            let step = async move |partition: Arc<Self>| {
                partition.delete_segment_batch(expiry_time, now, end).await
            };
            while let Ok(segments @ 1..) = self.locked(Operation::Maintain, step).await {
                deleted += segments;
            }
        }
        let _logged = self.store_log_start().await;
        if deleted > 0 {
            info!(partition = %self.name, segments = deleted, "deleted old segments");
        } else if must_store {
            self.write_checksums().await;
        }
    }

    /// The expiry time and the end offset of each pass over the log. The last one also applies
    /// `retention.bytes` and the log start offset. A disk that fills up cannot wait for a hold.
    fn retention_passes(
        &self,
        expiry_time: Timestamp,
        end: Offset,
        held_from: Option<Offset>,
    ) -> Vec<(Timestamp, Offset)> {
        match held_from.filter(|_| self.log_dir.disk_space_state() == DiskSpaceState::Normal) {
            Some(from) => {
                let hold_ms = self.state().config.retention_hold_ms;
                let delayed = Timestamp(expiry_time.0.saturating_sub(hold_ms));
                vec![(expiry_time, end.min(from.max(Offset(0)))), (delayed, end)]
            }
            None => vec![(expiry_time, end)],
        }
    }

    /// Whether retention waits for the records that a share group has not finished.
    pub fn waits_for_share_groups(&self) -> bool {
        self.state().config.retention_hold_ms > 0
    }

    /// Whether this replica leads, and retention would delete a segment by `expiry_time`.
    pub async fn has_expired_segments(self: &Arc<Self>, expiry_time: Timestamp) -> bool {
        let is_due = |state: &mut PartitionState| {
            let end = state.replica.last_stable_offset();
            Ok(state.log.expired_segments(expiry_time, end)?.count > 0
                || state.log.is_all_deletable(expiry_time, end)?)
        };
        self.is_leader()
            && self.with_segment_ages(Log::age_lookup_for_retention, is_due).await.unwrap_or(false)
    }

    /// See [`Log::review_retention`].
    pub(crate) fn review_retention(&self, expiry_time: Timestamp) -> bool {
        let now = self.log_dir.cluster_now();
        now.is_some_and(|now| self.state().log.review_retention(now, expiry_time))
    }

    /// See [`Log::deleted_before`].
    pub fn deleted_before(&self) -> Offset {
        self.state().log.deleted_before()
    }

    /// Deletes a few of the old segments before `end`. Returns how many it deleted.
    async fn delete_segment_batch(
        self: &Arc<Self>,
        expiry_time: Timestamp,
        now: Timestamp,
        end: Offset,
    ) -> Result<usize, Refusal> {
        let lookup = Log::age_lookup_for_retention;
        let limit = move |state: &PartitionState| state.replica.last_stable_offset().min(end);

        // The active segment has to be rolled before it can be deleted.
        let is_all_deletable = self
            .with_segment_ages(lookup, |state| {
                state.log.is_all_deletable(expiry_time, limit(state))
            })
            .await?;
        if is_all_deletable {
            // If the roll finds the disk full, deleting the other segments frees space for it.
            let _logged = self.roll(move |state| state.begin_roll(now)).await;
        }

        // The job is prepared under the state lock, where it must not read segment ages from disk.
        self.with_segment_ages(lookup, |_| Ok(())).await?;
        let deletion = self.run_job(
            Operation::Maintain,
            |state| {
                if lookup(&state.log).is_some() {
                    // Another thread has just changed the configuration.
                    return Err(Refusal::Obsolete);
                }

                let expired = state.log.expired_segments(expiry_time, limit(state));
                let ExpiredSegments { count, log_start_offset } = state.check(expired)?;
                state.drop_records(&DropReason::Retention(log_start_offset))?;
                state
                    .log
                    .begin_deletion_of(count, self.log_dir.cluster_time(now))
                    .ok_or(Refusal::Obsolete)
            },
            |mut job| (job.run(), job),
            |state, (result, job)| Ok((state.log.finish_deletion(&job), result, job)),
        );
        let (deleted, result, job) = deletion.await?;
        if job.uses_trash() {
            // The trash may have to yield at once.
            self.log_dir.trash.request_check();
        }

        // A job that failed may still have deleted some segments, so its error is checked last.
        self.delete_later(move || job.into_deleted_files()).await;
        self.state().check(result).and(Ok(deleted))
    }

    /// Takes the log out of service; its waiters fail. The replica decides whether it goes to the trash. `id` is
    /// random, and `stamp_time` is the cluster clock's. The caller syncs a move into the trash. Returns `None` after a
    /// failure, which is logged.
    pub(crate) async fn delete(
        self: &Arc<Self>,
        reason: DropReason,
        id: Uuid,
        stamp_time: Timestamp,
    ) -> Option<RemovedLog<UnsyncedEntry>> {
        let prepare = move |state: &mut StateGuard<'_>| {
            // Dropping the replica may discard this state.
            let extent = Some(log_extent(&state.log, state.replica.high_watermark()));
            let open_transactions = state.transactions_for_trash();
            let dir = Arc::clone(state.log.log_dir());

            let DropJob::Remove(trash_reason) = state.drop_records(&reason)? else {
                unreachable!("the reason is one for a removal");
            };
            let trashing = trash_reason.map(|reason| Trashing {
                id,
                reason,
                time: stamp_time,
                extent,
                open_transactions,
            });
            Ok((dir, trashing))
        };
        let name = self.name.clone();
        let remove = move |(dir, trashing): (Arc<LogDir>, Option<Trashing>)| match trashing {
            Some(trashing) => dir.trash_log_unsynced(&name, trashing).map(RemovedLog::Trashed),
            None => dir.delete_log(&name, id).map(RemovedLog::Deleted),
        };
        let removed = self.job(Operation::Delete, prepare, remove, |_, result| Ok(result));
        let removed = removed.await.ok()?;

        let partition = &self.name;
        match &removed {
            Ok(RemovedLog::Trashed(_)) => {}
            Ok(RemovedLog::Deleted(_)) => info!(%partition, "log deleted"),
            Err(error) => error!(%partition, %error, "failed to delete the log"),
        }
        removed.ok()
    }

    /// Truncates or restarts the log. `producers` is the state of a log that restarts at the tiered offset.
    ///
    /// `now` is the cluster clock's stamp time: records that go to the trash expire from it.
    pub(super) async fn truncate(
        self: &Arc<Self>,
        reason: DropReason,
        producers: Option<Box<dyn storage::ProducerState>>,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        {
            // The fetcher retries this refusal, and must not wait for the locks each time.
            let state = self.state();
            if state.replica.decide_drop(&reason, &(&state.log).into()) == Err(Refusal::MustKeep) {
                return Err(Refusal::MustKeep);
            }
        }

        let prepare = move |state: &mut StateGuard<'_>| {
            let (begun, partition) = (state.drop_records(&reason), &state.partition.name);
            if let Err(Refusal::UnknownDivergence) = begun {
                warn!(%partition, ?reason, "log diverges from the leader at an unknown offset");
            } else if let Err(Refusal::Committed(from)) = begun {
                state.refuse_leader(from);
            } else if let (Ok(_), DropReason::MissedTombstones { .. }) = (&begun, &reason) {
                warn!(%partition, "the log has missed tombstones that the leader has removed; fetching it again");
            }
            let DropJob::Truncate(mut job) = begun? else {
                unreachable!("the reason is one for a truncation");
            };

            // The restart must free a disk that fills up.
            let is_short = state.partition.log_dir.disk_space_state() < DiskSpaceState::Normal;
            job.tail.take_if(|tail| is_short && tail.reason == TrashReason::RetentionLowered);
            Ok(job)
        };

        let truncated = self.job(
            Operation::Truncate,
            prepare,
            move |mut job: Box<TruncationJob>| (job.run(producers, now), job),
            |state, (result, job)| state.finish_truncation(*job, result),
        );
        truncated.await
    }
}

impl StateGuard<'_> {
    fn refuse_leader(&mut self, from: Offset) {
        sometimes!("a follower refuses to truncate committed records");
        let (partition, to, leader_epoch) =
            (&self.partition.name, self.replica.high_watermark(), self.replica.leader_epoch());
        error!(%partition, %leader_epoch, %from, %to, "the leader lacks committed records; keeping them until the controller has compared the logs");
        self.replica.damage_mut().refuse_leader(from..to);
        self.partition.report_damage();
    }

    fn finish_truncation(
        &mut self,
        TruncationJob { plan, log, .. }: TruncationJob,
        result: Result<ProducerStates, TruncationFailure>,
    ) -> Result<(), Refusal> {
        let (end, high_watermark) = (self.log.log_end_offset(), self.replica.high_watermark());
        let (had_holes, known_holes) = (self.log.needs_repair(), self.holes());
        drop_on_pool(self.log.finish_truncation(log));
        if had_holes || self.log.needs_repair() {
            self.report_holes(&known_holes);
            self.holes_changed();
            self.partition.request_work();
        }

        if let Err(TruncationFailure { error, is_retriable: false }) = &result {
            // Only recovery can determine how much of the log is left.
            let cause = format!("a truncation failed halfway: {error}");
            error!(partition = %self.partition.name, cause, "replica is offline until the broker restarts");
            self.take_offline_until_recovery();
        }
        let producers = self.check(result.map_err(|failure| failure.error))?;
        self.truncated(producers);

        let (partition, leader_epoch) = (&self.partition.name, self.replica.leader_epoch());
        let (log_start_offset, to) = (self.log.log_start_offset(), self.log.log_end_offset());
        info!(%partition, %leader_epoch, from = %end, %to, %log_start_offset, "truncated");
        if let Some(from) = plan.first_lost {
            warn!(
                name: base::runtime::log_levels::DATA_LOSS,
                %partition, %leader_epoch, %from, to = %end, %high_watermark,
                "records are lost: truncated possibly acknowledged records that the leader does not have"
            );
        }
        Ok(())
    }
}

/// A truncation that failed.
#[derive(Debug)]
struct TruncationFailure {
    error: storage::Error,
    /// Whether the log is unchanged, so that it can be retried.
    is_retriable: bool,
}

impl TruncationJob {
    /// Truncates the log and rebuilds the producer state from the rest. Blocks.
    fn run(
        &mut self,
        producers: Option<Box<dyn storage::ProducerState>>,
        now: Timestamp,
    ) -> Result<ProducerStates, TruncationFailure> {
        let fatal = |error| TruncationFailure { error, is_retriable: false };
        let end_before = self.log.log_end_offset();

        match self.truncate(now) {
            Ok(()) => self.start_if_emptied(producers).map_err(fatal)?,
            Err(error) if !self.log.can_retry_truncation(&error) => return Err(fatal(error)),
            Err(error) if self.log.log_end_offset() == end_before => {
                return Err(TruncationFailure { error, is_retriable: true });
            }
            // The replica must learn the log's new end. It then finds the rest of the tail again.
            Err(error) => {
                let partition = self.log.topic_partition();
                warn!(%partition, %error, "moved only a part of the truncated records to the trash");
            }
        }

        let mut producers = ProducerStateReplay::new(self.log.config());
        self.log.replay_producers(&mut producers).map_err(fatal)?;
        Ok(if bug!(ProducerStateNotRebuilt) { ProducerStates::new() } else { producers.states })
    }

    fn truncate(&mut self, now: Timestamp) -> Result<(), storage::Error> {
        let Some(tail) = &self.tail else {
            return match self.plan.truncation {
                Truncation::To(offset) => self.log.truncate_to(offset, now).map(drop),
                Truncation::FullyAndStartAt(offset) => {
                    self.log.truncate_fully_and_start_at(offset, now)
                }
            };
        };

        let to = self.log.log_end_offset();
        if let Some(TrashEntry { id, partition, path, reason, .. }) =
            self.log.truncate_into_trash(tail, now)?
        {
            warn!(%partition, from = %tail.from, %to, entry = %id, %reason, path = %path.display(), "set truncated records aside in the trash");
        }
        Ok(())
    }

    /// Gives a log without records its leader epoch, and the producer state of the remote log.
    fn start_if_emptied(
        &mut self,
        producers: Option<Box<dyn storage::ProducerState>>,
    ) -> Result<(), storage::Error> {
        let (log, last_epoch) = (&mut self.log, self.plan.last_epoch);
        let is_discarded = matches!(self.plan.truncation, Truncation::FullyAndStartAt(_));

        let started = match producers {
            Some(producers) => log
                .start_with_producers(&*producers)
                .and_then(|()| log.assign_epoch_if_emptied(last_epoch)),
            // Without an epoch, the next fetch shows the leader that the log has no producer state.
            None if is_discarded && log.config().is_tiered => Ok(()),
            None => log.assign_epoch_if_emptied(last_epoch),
        };
        match started {
            // The log is empty and has no epoch, so it is started again once the disk has space.
            Err(error) if is_discarded && error.is_resource_exhausted() => Ok(()),
            started => started,
        }
    }
}
