//! Applies the assignment updates from [`super::membership`] to the consumer and calls the
//! rebalance listener.

use std::collections::{BTreeMap, BTreeSet};

use protocol::TopicPartition;
use tokio::time::Instant;

use super::{
    GroupConsumer, OffsetAndMetadata, Shared,
    membership::Order,
    rebalance::{Change, Rebalance},
};
use crate::error::Error;

impl GroupConsumer {
    /// Applies all pending updates in order. Returns false if the deadline passed first; the next
    /// poll then continues.
    ///
    /// # Errors
    /// The listener's error. The update is applied regardless.
    pub(super) async fn obey(&mut self, deadline: Instant) -> Result<bool, Error> {
        self.forget_what_was_only_begun();
        while let Some(order) = self.shared.order() {
            let told = match &order {
                Order::GiveUp { partitions, are_lost: true } => {
                    self.last_commit = None;
                    self.give_up(partitions, Change::Lost).await
                }
                Order::GiveUp { partitions, are_lost: false } => {
                    if let Err(error) = self.commit_last(deadline).await {
                        if self.last_commit.is_some() {
                            return Ok(false);
                        }
                        let group = &self.shared.options.group_id;
                        tracing::warn!(%group, %error, "commit before revocation failed");
                    }
                    self.give_up(partitions, Change::Revoked).await
                }
                Order::Take(beginnings) => self.begin(beginnings).await,
            };
            self.shared.membership().obeyed(order);
            self.shared.work.notify_one();
            told?;
        }
        self.last_commit = None;
        Ok(true)
    }

    /// Unassigns partitions whose `assigned` callback was cancelled with its poll. They may have
    /// moved to another member; if not, they are assigned again.
    pub(super) fn forget_what_was_only_begun(&mut self) {
        let read = self.shared.membership().read().clone();
        if !self.consumer.assignment().eq(&read) {
            self.consumer.assign(read);
        }
    }

    /// Revokes all partitions when closing.
    pub(super) async fn give_up_all(&mut self) -> Result<(), Error> {
        let partitions: BTreeSet<_> = self.consumer.assignment().cloned().collect();
        if partitions.is_empty() {
            return Ok(());
        }
        let is_member = self.shared.membership().is_member();
        self.give_up(&partitions, if is_member { Change::Revoked } else { Change::Lost }).await
    }

    async fn give_up(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        change: Change,
    ) -> Result<(), Error> {
        let told = self.tell(partitions, change).await;
        let others = self.consumer.assignment().filter(|at| !partitions.contains(*at));
        let others: Vec<_> = others.cloned().collect();
        self.consumer.assign(others);
        told
    }

    /// Assigns partitions and seeks to their committed offsets, if they have any.
    async fn begin(
        &mut self,
        beginnings: &BTreeMap<TopicPartition, Option<OffsetAndMetadata>>,
    ) -> Result<(), Error> {
        let all = self.consumer.assignment().chain(beginnings.keys());
        let all: Vec<_> = all.cloned().collect();
        self.consumer.assign(all);
        for (partition, committed) in beginnings {
            if let Some(OffsetAndMetadata { offset, leader_epoch, .. }) = committed {
                self.consumer.seek_behind(partition, *offset, *leader_epoch)?;
            }
        }
        self.tell(&beginnings.keys().cloned().collect(), Change::Assigned).await
    }

    async fn tell(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        change: Change,
    ) -> Result<(), Error> {
        let Self { shared, consumer, .. } = self;
        let names = || partitions.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
        tracing::info!(group = %shared.options.group_id, ?change, partitions = names(), "assignment changed");
        match &shared.options.listener {
            Some(listener) => {
                change.tell(&**listener, Rebalance { partitions, consumer, shared }).await
            }
            None => Ok(()),
        }
    }
}

impl Shared {
    fn order(&self) -> Option<Order> {
        self.membership().order()
    }
}
