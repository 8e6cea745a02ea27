//! The group consumer's commit methods, including auto-commit.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::FutureExt;
use protocol::{ErrorCode, LeaderEpoch, Offset, TopicPartition};
use tokio::time::{Instant, timeout};

use super::{
    GroupConsumer, OffsetAndMetadata, Offsets, Shared,
    offsets::{Pending, commit, fetch, is_unknown_topic},
};
use crate::{consumer::Consumer, deadline::after, error::Error};

/// How long to retry unknown-topic errors, because the coordinator's metadata may lag.
const UNKNOWN_TOPIC_RETRY_MAX: Duration = Duration::from_millis(500);

impl GroupConsumer {
    /// Commits the current positions, which marks all returned records as processed. Waits for the
    /// coordinator and retries after retriable errors.
    ///
    /// # Errors
    /// [`ErrorCode::UnknownMemberId`] or [`ErrorCode::IllegalGeneration`] if the group has removed
    /// this member, for example after a late poll. The new owners resume from the last commit; the
    /// next poll reports the lost partitions and rejoins. Also any error that outlasts the
    /// cluster's `retry_for`.
    pub async fn commit(&mut self) -> Result<(), Error> {
        self.shared.commit(&self.positions()).await
    }

    /// Commits explicit offsets, each that of the next record to consume. The partitions must be
    /// assigned to this member.
    ///
    /// ```no_run
    /// use client::{ConsumerRecord, GroupConsumer, Offsets};
    ///
    /// async fn is_done(
    ///     consumer: &mut GroupConsumer,
    ///     record: &ConsumerRecord,
    /// ) -> Result<(), client::Error> {
    ///     let next = record.offset.plus(1).into();
    ///     consumer.commit_offsets(&Offsets::from([(record.partition.clone(), next)])).await
    /// }
    /// ```
    ///
    /// # Errors
    /// As [`GroupConsumer::commit`]; [`Error::NotAssigned`].
    pub async fn commit_offsets(&mut self, offsets: &Offsets) -> Result<(), Error> {
        self.shared.commit(offsets).await
    }

    /// Queues a commit of the current positions and returns. Commits are sent in order and are not
    /// retried: a failure is logged, and the next commit supersedes it.
    ///
    /// # Errors
    /// As [`GroupConsumer::commit`], for errors that are known without a request.
    pub fn commit_async(&self) -> Result<(), Error> {
        let positions = self.positions();
        self.shared.membership.lock().commit_async(positions)?;
        self.shared.wake_task.notify_one();
        Ok(())
    }

    /// The group's committed offsets for these partitions, which need not be assigned to this
    /// member. `None` for a partition without one.
    ///
    /// # Errors
    /// If the coordinator does not respond within the cluster's `retry_for`.
    pub async fn committed(
        &mut self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<BTreeMap<TopicPartition, Option<OffsetAndMetadata>>, Error> {
        let partitions: BTreeSet<_> = partitions.into_iter().collect();
        let Shared { cluster, coordinator, options, .. } = &*self.shared;
        let (group_id, partitions) = (&options.group_id, &partitions);
        let fetch = |connection| async move {
            fetch(&connection, group_id, Some(partitions), Pending::Refuse).await
        };
        cluster.retry(|| coordinator.call(fetch)).await
    }

    /// Auto-commits if the interval has passed. A new poll implies that earlier records are
    /// processed.
    pub(super) fn maybe_auto_commit(&mut self) {
        let now = Instant::now();
        if let Some(interval) = self.shared.options.auto_commit
            && self.next_auto_commit_at <= now
        {
            self.next_auto_commit_at = after(now, interval);
            // If the member was removed from the group, this poll reports it anyway.
            if let Err(error) = self.commit_async() {
                tracing::debug!(%error, "auto-commit skipped");
            }
        }
    }

    /// Auto-commits before partitions are revoked.
    ///
    /// # Errors
    /// As [`GroupConsumer::commit`], or a timeout at `deadline`. After a timeout, the next call
    /// continues to wait for the same commit.
    pub(super) async fn commit_before_revocation(
        &mut self,
        deadline: Instant,
    ) -> Result<(), Error> {
        if self.shared.options.auto_commit.is_none() {
            return Ok(());
        }
        let committing = self.revocation_commit.get_or_insert_with(|| {
            let (shared, offsets) = (self.shared.clone(), positions(&self.consumer));
            async move { shared.commit(&offsets).await }.boxed()
        });
        let left = deadline.saturating_duration_since(Instant::now());
        let Ok(result) = timeout(left, committing).await else {
            return Err(self.timed_out());
        };
        self.revocation_commit = None;
        result
    }

    /// Moves every assigned partition back to its committed offset, so that the input of an aborted
    /// transaction is returned again. A partition without one returns to its last seek or reset.
    /// Waits for offsets that a transaction has yet to commit or abort. Cancel-safe: a dropped call
    /// moves nothing.
    ///
    /// # Errors
    /// As [`GroupConsumer::committed`]. No position has changed then.
    pub async fn rewind_to_committed(&mut self) -> Result<(), Error> {
        let assigned: Vec<_> = self.consumer.assignment().cloned().collect();
        if assigned.is_empty() {
            return Ok(());
        }
        for (partition, committed) in self.committed(assigned).await? {
            match committed {
                Some(OffsetAndMetadata { offset, leader_epoch, .. }) => {
                    self.consumer.seek_with_epoch(&partition, offset, leader_epoch)?;
                }
                // Applying the reset policy again could skip records.
                None => self.consumer.rewind(&partition)?,
            }
        }
        Ok(())
    }

    /// The offsets that [`GroupConsumer::commit`] would commit: each known position. Pass them to
    /// [`TransactionalProducer::send_offsets`](crate::TransactionalProducer::send_offsets).
    #[must_use]
    pub fn positions(&self) -> Offsets {
        // A cancelled poll may have left the assignment of some partitions unfinished.
        let mut positions = positions(&self.consumer);
        let membership = self.shared.membership.lock();
        positions.retain(|partition, _| membership.consuming().contains(partition));
        positions
    }

    /// The error for a commit that timed out and may still succeed.
    pub(super) fn timed_out(&self) -> Error {
        let group = format_args!("group {}", self.shared.options.group_id);
        Error::from_code(ErrorCode::RequestTimedOut, group, None)
    }
}

/// The consumer's positions, as offsets to commit.
pub(super) fn positions(consumer: &Consumer) -> Offsets {
    let position = |(at, offset, leader_epoch): (&TopicPartition, Offset, LeaderEpoch)| {
        (at.clone(), OffsetAndMetadata { offset, leader_epoch, ..Default::default() })
    };
    consumer.positions().map(position).collect()
}

impl Shared {
    /// Commits offsets as this member, with retries.
    pub(super) async fn commit(&self, offsets: &Offsets) -> Result<(), Error> {
        let mut retries = self.cluster.retries(self.cluster.options().retry_for);
        let started_at = Instant::now();
        while !offsets.is_empty() {
            let request = &self.membership.lock().commit(offsets)?;
            let committing = self
                .coordinator
                .call(|connection| async move { commit(&connection, request).await });
            let Err(error) = committing.await else { break };
            let generation_id = request.generation_id_or_member_epoch.into();
            let is_rebalancing = self.membership.lock().on_commit_error(generation_id, &error);
            self.state_changed.notify_one();
            match error.code() {
                // The rebalance completes in the background, and the member keeps its partitions.
                _ if is_rebalancing => retries.back_off(error).await?,
                // The topic was probably deleted; the other topics are committed. Retry only
                // briefly, in case it is new and the coordinator has not seen it yet.
                Some(code)
                    if is_unknown_topic(code) && started_at.elapsed() > UNKNOWN_TOPIC_RETRY_MAX =>
                {
                    return Err(error);
                }
                _ => retries.back_off_if_retriable(error).await?,
            }
        }
        Ok(())
    }
}
