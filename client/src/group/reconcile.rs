//! Applies the assignment updates from [`super::membership`] to the consumer and calls the
//! rebalance listener.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::Ordering,
};

use protocol::TopicPartition;
use tokio::time::Instant;

use super::{
    GroupConsumer, OffsetAndMetadata, Shared,
    membership::AssignmentUpdate,
    rebalance::{Change, Rebalance},
};
use crate::{
    consumer::{OffsetReset, ResetCause},
    error::Error,
};

impl GroupConsumer {
    /// Applies all pending updates in order. Returns false if the deadline passed first; the next
    /// poll then continues.
    ///
    /// # Errors
    /// The listener's error. The update is applied regardless.
    pub(super) async fn reconcile(&mut self, deadline: Instant) -> Result<bool, Error> {
        self.drop_unfinished_assignments();
        while let Some(update) = self.shared.next_update() {
            let result = match &update {
                AssignmentUpdate::Revoke { partitions, are_lost: true } => {
                    self.revocation_commit = None;
                    self.revoke(partitions, Change::Lost).await
                }
                AssignmentUpdate::Revoke { partitions, are_lost: false } => {
                    if let Err(error) = self.commit_before_revocation(deadline).await {
                        if self.revocation_commit.is_some() {
                            return Ok(false);
                        }
                        let group = &self.shared.options.group_id;
                        tracing::warn!(%group, %error, "commit before revocation failed");
                    }
                    self.revoke(partitions, Change::Revoked).await
                }
                AssignmentUpdate::Assign(start_offsets) => {
                    self.assign_partitions(start_offsets).await
                }
            };
            self.shared.membership.lock().on_update_applied(update);
            self.shared.wake_task.notify_one();
            result?;
        }
        self.revocation_commit = None;
        Ok(true)
    }

    /// Unassigns partitions whose `assigned` callback was cancelled with its poll. They may have
    /// moved to another member; if not, they are assigned again.
    pub(super) fn drop_unfinished_assignments(&mut self) {
        let consuming = self.shared.membership.lock().consuming().clone();
        if !self.consumer.assignment().eq(&consuming) {
            self.consumer.assign(consuming);
        }
    }

    /// Revokes all partitions when closing.
    pub(super) async fn revoke_all(&mut self) -> Result<(), Error> {
        let partitions: BTreeSet<_> = self.consumer.assignment().cloned().collect();
        if partitions.is_empty() {
            return Ok(());
        }
        let is_member = self.shared.membership.lock().is_member();
        self.revoke(&partitions, if is_member { Change::Revoked } else { Change::Lost }).await
    }

    async fn revoke(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        change: Change,
    ) -> Result<(), Error> {
        let result = self.notify_listener(partitions, change).await;
        let others = self.consumer.assignment().filter(|at| !partitions.contains(*at));
        let others: Vec<_> = others.cloned().collect();
        self.consumer.assign(others);
        result
    }

    /// Assigns partitions and seeks to their committed offsets, if they have any.
    async fn assign_partitions(
        &mut self,
        start_offsets: &BTreeMap<TopicPartition, Option<OffsetAndMetadata>>,
    ) -> Result<(), Error> {
        let all = self.consumer.assignment().chain(start_offsets.keys());
        let all: Vec<_> = all.cloned().collect();
        self.consumer.assign(all);
        for (partition, committed) in start_offsets {
            if let Some(OffsetAndMetadata { offset, leader_epoch, .. }) = committed {
                self.consumer.seek_with_epoch(partition, *offset, *leader_epoch)?;
            } else if self.shared.has_read.load(Ordering::Relaxed) {
                self.consumer.reset_position(partition, ResetCause::NoCommittedOffset);
            }
        }
        let partitions = start_offsets.keys().cloned().collect();
        let notified = self.notify_listener(&partitions, Change::Assigned).await;

        // Not before the listener has returned: a cancelled assignment is applied again.
        let is_auto = self.shared.options.consumer.offset_reset == OffsetReset::Auto;
        self.shared.has_read.fetch_or(is_auto && !start_offsets.is_empty(), Ordering::Relaxed);
        notified
    }

    async fn notify_listener(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        change: Change,
    ) -> Result<(), Error> {
        let Self { shared, consumer, .. } = self;
        let names = || partitions.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
        tracing::info!(group = %shared.options.group_id, ?change, partitions = names(), "assignment changed");
        match &shared.options.listener {
            Some(listener) => {
                change.invoke(&**listener, Rebalance { partitions, consumer, shared }).await
            }
            None => Ok(()),
        }
    }
}

impl Shared {
    fn next_update(&self) -> Option<AssignmentUpdate> {
        self.membership.lock().next_update()
    }
}
