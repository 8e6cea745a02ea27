//! Truncating a follower's log, off the partition lock.
//!
//! The truncation runs on a working copy of the log. Until it is finished the replica fetches nothing,
//! and a new assignment is deferred: a leader's epoch must start at the truncated log's end.

use std::sync::Arc;

use base::runtime::log::{info, warn};
use protocol::{LeaderEpoch, Offset, ProducerStateEntry, Timestamp, bug, sometimes};
use replica::{FetchPosition, ProducerStates, Truncation};
use storage::Log;

use crate::log_dirs::ProducerStateReplay;
use crate::partition::{FetchOutcome, Partition, PartitionState};

/// The reason for a truncation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The leader has other records, or none, at these offsets. Holds the end of its last common epoch.
    Divergence(LeaderEpoch, Offset),
    /// The leader's log starts elsewhere.
    OutOfRange,
    /// The log is fetched anew. The leader has all its records that still count.
    MissedTombstones,
}

/// The parts of a truncation that do not depend on the log.
#[derive(Debug)]
pub(crate) struct TruncationPlan {
    pub(crate) cause: Cause,
    /// The leader epoch that an emptied log continues from.
    pub(crate) last_epoch: LeaderEpoch,
    /// The producer state of a log that restarts at the tiered offset.
    pub(crate) producers: Option<Vec<ProducerStateEntry>>,
    pub(crate) now: Timestamp,
}

/// A truncation that failed.
#[derive(Debug)]
struct TruncationFailure {
    error: storage::Error,
    /// Whether the log is unchanged, so that it can be retried.
    is_retriable: bool,
}

/// Truncates the log and rebuilds the producer state from the rest. Blocks.
fn truncate_log(
    truncation: Truncation,
    set_aside_from: Option<Offset>,
    log: &mut Log,
    TruncationPlan { last_epoch, producers, now, .. }: TruncationPlan,
) -> Result<ProducerStates, TruncationFailure> {
    if let Some(offset) = set_aside_from {
        let path = log
            .set_aside(offset)
            .map_err(|error| TruncationFailure { error, is_retriable: true })?;
        warn!(
            partition = %log.topic_partition(),
            from = %offset,
            to = %log.log_end_offset(),
            path = %path.display(),
            "set aside the records that the leader was elected without"
        );
    }
    let truncated = match truncation {
        Truncation::To(offset) => log.truncate_to(offset, now).map(drop),
        Truncation::FullyAndStartAt(offset) => log.truncate_fully_and_start_at(offset, now),
    };
    truncated.map_err(|error| TruncationFailure {
        is_retriable: log.can_retry_truncation(&error),
        error,
    })?;
    let is_discarded = matches!(truncation, Truncation::FullyAndStartAt(_));
    let started = match producers {
        Some(producers) => log
            .start_with_producers(&producers)
            .and_then(|()| log.assign_epoch_if_emptied(last_epoch)),
        // Without an epoch, the next fetch shows the leader that the log has no producer state.
        None if is_discarded && log.config().is_tiered => Ok(()),
        None => log.assign_epoch_if_emptied(last_epoch),
    };
    match started {
        // The log is empty and has no epoch, so it is started again once the disk has space.
        Err(error) if is_discarded && error.is_resource_exhausted() => {}
        started => started.map_err(|error| TruncationFailure { error, is_retriable: false })?,
    }
    let mut producers = ProducerStateReplay::new(log.config());
    log.replay_producers(&mut producers)
        .map_err(|error| TruncationFailure { error, is_retriable: false })?;
    Ok(if bug!(ProducerStateNotRebuilt) { ProducerStates::new() } else { producers.states })
}

impl Partition {
    /// Runs the truncation that `decide` returns, if the replica is still at the position that it
    /// fetched from.
    pub(crate) async fn truncate(
        self: &Arc<Self>,
        position: FetchPosition,
        cause: Cause,
        now: Timestamp,
        decide: impl FnOnce(&PartitionState) -> Option<Truncation> + Send + 'static,
    ) -> FetchOutcome {
        let plan =
            TruncationPlan { cause, last_epoch: position.leader_epoch, producers: None, now };
        let decide = move |state: &mut PartitionState| {
            if !state.is_fetch_current(&position) {
                return Err(FetchOutcome::Processed);
            }
            decide(state).ok_or_else(|| {
                let partition = state.log.topic_partition();
                warn!(%partition, ?position, "log diverges from the leader at an unknown offset");
                FetchOutcome::Failed
            })
        };
        self.run_truncation(plan, decide).await
    }

    /// Runs the truncation that `decide` returns, or ends with its outcome.
    pub(crate) async fn run_truncation(
        self: &Arc<Self>,
        mut plan: TruncationPlan,
        decide: impl FnOnce(&mut PartitionState) -> Result<Truncation, FetchOutcome> + Send + 'static,
    ) -> FetchOutcome {
        let cause = plan.cause;
        let outcome = self.run_to_completion(async move |partition: Arc<Self>| {
            let _exclusive = partition.lock_exclusive().await;
            let (requested, truncation, set_aside_from, mut log) = {
                let mut state = partition.state();
                let requested = match decide(&mut state) {
                    Ok(requested) => requested,
                    Err(outcome) => return Some(outcome),
                };
                let common_epoch = match cause {
                    Cause::Divergence(epoch, end) if requested == Truncation::To(end) => epoch,
                    _ => LeaderEpoch(0),
                };
                plan.last_epoch = state.epoch_of_emptied_log(plan.last_epoch, common_epoch);
                let truncation = match state.config.cleanup_policy.compact {
                    true => requested.of_compacted_log(
                        state.log.log_start_offset(),
                        state.replica.high_watermark(),
                    ),
                    false => requested,
                };
                let (Truncation::To(offset) | Truncation::FullyAndStartAt(offset)) = requested;
                // A truncation within a hole removes all of it, and so perhaps committed records.
                if state.is_electable()
                    && state
                        .log
                        .holes()
                        .any(|hole| hole.offsets.start < offset && offset <= hole.offsets.end)
                {
                    return Some(FetchOutcome::Failed);
                }
                let is_set_aside = matches!(cause, Cause::Divergence(..))
                    && offset < state.log.log_end_offset()
                    && state.log.last_epoch().is_some_and(|epoch| epoch < state.damage.lossy_epoch);
                (
                    requested,
                    truncation,
                    is_set_aside.then_some(offset),
                    state.begin_truncation(truncation),
                )
            };
            sometimes!("a follower starts to truncate");
            let job = move || (truncate_log(truncation, set_aside_from, &mut log, plan), log);
            let (result, log) = partition.on_pool(job).await?;
            let (outcome, old_log) = {
                let mut state = partition.state();
                let old_log = state.log.finish_truncation(log);
                let outcome = partition.finish_truncation(&mut state, requested, cause, result);
                if old_log.needs_repair() || state.log.needs_repair() {
                    partition.holes_changed(&mut state);
                    partition.log_dir.signals().request_work(partition.key());
                }
                if let Some(assignment) = state.deferred_assignment.take() {
                    partition.apply_assignment(&mut state, &assignment);
                }
                partition.update_durability(&mut state);
                (outcome, old_log)
            };
            partition.on_pool(move || drop(old_log)).await?;
            Some(outcome)
        });
        outcome.await.unwrap_or(FetchOutcome::Failed)
    }

    /// Applies the result of a truncation to the replica, and logs it.
    fn finish_truncation(
        &self,
        state: &mut PartitionState,
        requested: Truncation,
        cause: Cause,
        result: Result<ProducerStates, TruncationFailure>,
    ) -> FetchOutcome {
        let (before, high_watermark) = (state.replica.log(), state.replica.high_watermark());
        match result {
            Ok(_) if state.is_offline() => return FetchOutcome::Failed,
            Ok(producers) => state.truncated(producers),
            Err(TruncationFailure { error, is_retriable }) => {
                if !is_retriable {
                    // Only recovery can determine how much of the log is left.
                    state.take_offline_until_recovery();
                }
                self.handle_storage_error(state, &error);
                return FetchOutcome::Failed;
            }
        }
        let (after, leader_epoch) = (state.replica.log(), state.replica.leader_epoch());
        info!(
            partition = %self.name,
            %leader_epoch,
            from = %before.log_end_offset,
            to = %after.log_end_offset,
            log_start_offset = %after.log_start_offset,
            "truncated"
        );
        let is_recovering = state.assignment.as_ref().is_some_and(|current| current.is_recovering);
        let lost = requested.first_lost_offset(before, high_watermark, is_recovering);
        if let Some(offset) = lost.filter(|_| cause != Cause::MissedTombstones) {
            warn!(
                name: base::runtime::log_levels::DATA_LOSS,
                partition = %self.name,
                %leader_epoch,
                from = %offset,
                to = %before.log_end_offset,
                high_watermark = %high_watermark,
                "records are lost: truncated possibly acknowledged records that the leader does \
                 not have"
            );
        }
        FetchOutcome::Processed
    }

    /// The rule that KIP-101 replaced: a new follower truncates to its high watermark, which may lag.
    pub(crate) fn truncate_to_high_watermark(self: &Arc<Self>, state: &PartitionState) {
        let Some(position) = state.replica.fetch_position() else { return };
        let partition = Arc::clone(self);
        let decide = move |_: &PartitionState| Some(Truncation::To(position.high_watermark));
        tokio::spawn(async move {
            let cause = Cause::Divergence(position.leader_epoch, position.high_watermark);
            partition.truncate(position, cause, Timestamp(0), decide).await
        });
    }
}
