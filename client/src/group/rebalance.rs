//! The rebalance listener, which notifies the application of assignment changes.

use std::{collections::BTreeSet, fmt, future::ready};

use futures_util::future::BoxFuture;
use protocol::{Offset, TopicPartition};

use super::{GroupMetadata, Shared, commits::positions};
use crate::{consumer::Consumer, error::Error, offsets::OffsetSpec};

/// The future that a listener returns. The calling poll returns its error, but the rebalance
/// continues.
pub type ListenerFuture<'a> = BoxFuture<'a, Result<(), Error>>;

/// Callbacks for assignment changes, like Kafka's `ConsumerRebalanceListener`.
///
/// They run inside [`GroupConsumer::poll`](super::GroupConsumer::poll), which waits for them. If
/// that poll is cancelled, the next one calls the callback again.
///
/// ```
/// use client::{GroupOptions, ListenerFuture, Rebalance, RebalanceListener};
///
/// /// Flushes its counts before another member takes over.
/// #[derive(Debug)]
/// struct Counts;
///
/// impl RebalanceListener for Counts {
///     fn revoked<'a>(&'a self, mut rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
///         Box::pin(async move {
///             // .. write the counts of rebalance.partitions() ..
///             rebalance.commit().await
///         })
///     }
/// }
///
/// let options =
///     GroupOptions { listener: Some(std::sync::Arc::new(Counts)), ..GroupOptions::new("counters") };
/// # let _ = options;
/// ```
pub trait RebalanceListener: Send + Sync + fmt::Debug + 'static {
    /// Called after partitions are assigned and before any of their records are returned. Seek here
    /// to start somewhere other than the committed offset.
    fn assigned<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        let _ = rebalance;
        Box::pin(ready(Ok(())))
    }

    /// Called before partitions are revoked: the last chance to commit their offsets. With
    /// auto-commit, they have already been committed.
    fn revoked<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        let _ = rebalance;
        Box::pin(ready(Ok(())))
    }

    /// Called when the member was removed from the group, so another member may already own these
    /// partitions. Uncommitted records will be consumed again.
    fn lost<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        let _ = rebalance;
        Box::pin(ready(Ok(())))
    }
}

/// The kind of an assignment change.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    Assigned,
    Revoked,
    Lost,
}

impl Change {
    pub(super) fn invoke<'a>(
        self,
        listener: &'a dyn RebalanceListener,
        rebalance: Rebalance<'a>,
    ) -> ListenerFuture<'a> {
        match self {
            Self::Assigned => listener.assigned(rebalance),
            Self::Revoked => listener.revoked(rebalance),
            Self::Lost => listener.lost(rebalance),
        }
    }
}

/// The argument of a listener: the affected partitions, and access to the consumer.
#[derive(Debug)]
pub struct Rebalance<'a> {
    pub(super) partitions: &'a BTreeSet<TopicPartition>,
    pub(super) consumer: &'a mut Consumer,
    pub(super) shared: &'a Shared,
}

impl Rebalance<'_> {
    /// The partitions that were assigned, revoked or lost.
    #[must_use]
    pub fn partitions(&self) -> &BTreeSet<TopicPartition> {
        self.partitions
    }

    /// As [`GroupConsumer::group_metadata`](super::GroupConsumer::group_metadata).
    #[must_use]
    pub fn group_metadata(&self) -> GroupMetadata {
        self.shared.membership.lock().metadata().clone()
    }

    /// As [`GroupConsumer::seek`](super::GroupConsumer::seek).
    ///
    /// # Errors
    /// [`Error::NotAssigned`].
    pub fn seek(&mut self, partition: &TopicPartition, spec: OffsetSpec) -> Result<(), Error> {
        self.consumer.seek(partition, spec)
    }

    /// As [`GroupConsumer::position`](super::GroupConsumer::position).
    ///
    /// # Errors
    /// [`Error::NotAssigned`], or if the offset lookup fails.
    pub async fn position(&mut self, partition: &TopicPartition) -> Result<Offset, Error> {
        self.consumer.position(partition).await
    }

    /// Commits the positions of the affected partitions.
    ///
    /// # Errors
    /// As [`GroupConsumer::commit`](super::GroupConsumer::commit).
    pub async fn commit(&mut self) -> Result<(), Error> {
        let mut offsets = positions(self.consumer);
        offsets.retain(|partition, _| self.partitions.contains(partition));
        self.shared.commit(&offsets).await
    }
}
