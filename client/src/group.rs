//! The consumer as a member of a consumer group.
//!
//! The group coordinator, one of the brokers, tracks the members and the committed offsets.
//! Partitions are assigned either by the group leader, using an [`assignor`](crate::assignor), or
//! by the coordinator: see [`GroupProtocol`].

mod commits;
pub(crate) mod consumer_protocol;
mod leader;
mod membership;
pub(crate) mod offsets;
mod options;
mod reading;
mod rebalance;
mod reconcile;
mod subscription;
mod task;

use std::{
    collections::BTreeSet,
    convert::Infallible,
    fmt,
    future::pending,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use futures_util::future::BoxFuture;
use protocol::{TopicName, sync::Mutex};
use tokio::{
    select,
    sync::Notify,
    task::{JoinError, JoinHandle},
    time::{Instant, timeout},
};

use self::{
    membership::{Membership, Step},
    subscription::Subscription,
};
use crate::{
    cluster::{Cluster, Pool},
    consumer::{Consumer, ConsumerRecord},
    coordinator::Coordinator,
    deadline::after,
    error::Error,
};

pub use self::{
    membership::GroupMetadata,
    offsets::{OffsetAndMetadata, Offsets},
    options::{GroupOptions, GroupProtocol},
    rebalance::{ListenerFuture, Rebalance, RebalanceListener},
};

/// A consumer that shares its subscribed topics with a group and resumes from committed offsets.
///
/// A background task sends heartbeats. Assignment changes take effect only inside
/// [`GroupConsumer::poll`]. If the application does not poll within `max_poll_interval`, the member
/// leaves the group and its partitions are reassigned.
///
/// # At least once
///
/// With auto-commit, the default, each poll treats the previous poll's records as processed.
/// Otherwise, commit after processing. After a crash, uncommitted records are consumed again.
///
/// ```no_run
/// use std::time::Duration;
///
/// use client::{Cluster, ConsumerRecord, GroupConsumer, GroupOptions};
///
/// async fn bill(cluster: Cluster) -> Result<(), client::Error> {
///     let options = GroupOptions { auto_commit: None, ..GroupOptions::new("billing") };
///     let mut consumer = GroupConsumer::new(cluster, options);
///     consumer.subscribe(["orders"]);
///     loop {
///         for record in consumer.poll(Duration::from_secs(1)).await? {
///             write_bill(&record).await;
///         }
///         consumer.commit().await?;
///     }
/// }
/// # async fn write_bill(_: &ConsumerRecord) {}
/// ```
///
/// # At most once
///
/// Commit before processing. Records are then never consumed again, even if processing fails.
///
/// ```no_run
/// use std::time::Duration;
///
/// use client::{Cluster, ConsumerRecord, GroupConsumer, GroupOptions};
///
/// async fn remind(cluster: Cluster) -> Result<(), client::Error> {
///     let options = GroupOptions { auto_commit: None, ..GroupOptions::new("reminders") };
///     let mut consumer = GroupConsumer::new(cluster, options);
///     consumer.subscribe(["orders"]);
///     loop {
///         let records = consumer.poll(Duration::from_secs(1)).await?;
///         consumer.commit().await?;
///         for record in records {
///             ring(&record).await;
///         }
///     }
/// }
/// # async fn ring(_: &ConsumerRecord) {}
/// ```
pub struct GroupConsumer {
    shared: Arc<Shared>,
    consumer: Consumer,
    task: Task,
    /// Whether an assignment change may be pending.
    may_have_update: bool,
    /// The time of the next auto-commit.
    next_auto_commit_at: Instant,
    /// The commit in flight before a revocation.
    revocation_commit: Option<BoxFuture<'static, Result<(), Error>>>,
}

/// State shared by the consumer and its membership task.
struct Shared {
    cluster: Cluster,
    options: Arc<GroupOptions>,
    coordinator: Coordinator,
    membership: Mutex<Membership>,
    /// Whether the group is known to have read before: it had offsets, or this member has had
    /// partitions. It stays set, because the deletion of a topic also deletes its offsets.
    has_read: AtomicBool,
    /// Wakes the membership task.
    wake_task: Notify,
    /// Wakes `poll` when the membership state has changed.
    state_changed: Notify,
}

/// The membership task, aborted on drop.
struct Task {
    handle: JoinHandle<()>,
    /// The task's result, kept because a `JoinHandle` yields it only once.
    result: Option<Result<(), JoinError>>,
}

impl Task {
    /// Never returns. If the task panics in application code, such as an assignor, panics in the
    /// caller too.
    async fn propagate_panic(&mut self) -> Infallible {
        if self.result.is_none() {
            self.result = Some((&mut self.handle).await);
        }
        match &self.result {
            Some(Err(error)) if error.is_panic() => {
                panic!("group membership task panicked: {error}")
            }
            // The runtime is shutting down.
            _ => pending().await,
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

impl GroupConsumer {
    /// Creates a consumer with its own connections. It joins the group in the first
    /// [`GroupConsumer::poll`] after subscribing.
    ///
    /// # Panics
    /// If called outside a tokio runtime.
    #[must_use]
    pub fn new(cluster: Cluster, options: GroupOptions) -> Self {
        let consumer = Consumer::new(cluster.clone(), options.consumer.clone());
        let options = Arc::new(options);
        let shared = Arc::new(Shared {
            coordinator: Coordinator::new(
                cluster.clone(),
                Arc::new(Pool::new(cluster.clone())),
                options.group_id.clone(),
            ),
            membership: Mutex::new(Membership::new(
                options.clone(),
                cluster.env().entropy.uuid(),
                Instant::now(),
            )),
            has_read: AtomicBool::new(false),
            wake_task: Notify::new(),
            state_changed: Notify::new(),
            cluster,
            options,
        });
        let task = Task { handle: tokio::spawn(task::run(shared.clone())), result: None };
        Self {
            shared,
            consumer,
            task,
            may_have_update: false,
            next_auto_commit_at: Instant::now(),
            revocation_commit: None,
        }
    }

    /// Replaces the subscription. Topics that do not exist yet are consumed once they are created.
    pub fn subscribe<T: Into<TopicName>>(&mut self, topics: impl IntoIterator<Item = T>) {
        self.set_subscription(Subscription::Names(topics.into_iter().map(Into::into).collect()));
    }

    /// Subscribes to all topics that `matches` accepts, including future ones. Internal topics are
    /// excluded.
    ///
    /// ```no_run
    /// # fn example(mut consumer: client::GroupConsumer) {
    /// consumer.subscribe_matching(|topic| topic.as_str().starts_with("orders-"));
    /// # }
    /// ```
    pub fn subscribe_matching(
        &mut self,
        matches: impl Fn(&TopicName) -> bool + Send + Sync + 'static,
    ) {
        self.set_subscription(Subscription::Matching(Arc::new(matches)));
    }

    /// Subscribes to an RE2 pattern, which the coordinator matches against whole topic names.
    ///
    /// # Panics
    /// With the classic protocol, in which the coordinator does not resolve subscriptions.
    pub fn subscribe_pattern(&mut self, pattern: impl Into<String>) {
        self.set_subscription(Subscription::Pattern(pattern.into()));
    }

    /// Clears the subscription. The member leaves the group in the next poll.
    pub fn unsubscribe(&mut self) {
        self.set_subscription(Subscription::Names(BTreeSet::new()));
    }

    fn set_subscription(&mut self, subscription: Subscription) {
        self.shared.membership.lock().subscribe(subscription);
        self.may_have_update = true;
        self.shared.wake_task.notify_one();
    }

    /// The member's identity and generation, for committing offsets on its behalf, as
    /// [`TransactionalProducer::send_offsets`](crate::TransactionalProducer::send_offsets) does. A
    /// member that was removed from the group keeps its former identity until the next poll, so
    /// that the coordinator refuses its offsets.
    #[must_use]
    pub fn group_metadata(&self) -> GroupMetadata {
        self.shared.membership.lock().metadata().clone()
    }

    /// Returns the next records, like [`Consumer::poll`]. With auto-commit, treats the previous
    /// poll's records as processed. Assignment changes are applied, and the listener is called,
    /// inside this call. Cancel-safe.
    ///
    /// # Errors
    /// As [`Consumer::poll`], or a non-retriable group error, such as [`FencedInstanceId`] if
    /// another member uses the instance id, or [`GroupAuthorizationFailed`]. The next poll rejoins.
    ///
    /// # Panics
    /// If the application's topic matcher or assignor has panicked in the membership task.
    ///
    /// [`FencedInstanceId`]: protocol::ErrorCode::FencedInstanceId
    /// [`GroupAuthorizationFailed`]: protocol::ErrorCode::GroupAuthorizationFailed
    pub async fn poll(&mut self, at_most: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        let deadline = after(Instant::now(), at_most);
        self.maybe_auto_commit();
        loop {
            self.reset_poll_timer()?;
            if self.may_have_update {
                if !self.reconcile(deadline).await? {
                    return Ok(Vec::new());
                }
                self.may_have_update = false;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            // Wake up in time to reset the poll timer during a long poll.
            let wait = left.min(self.shared.options.max_poll_interval / 2);
            select! {
                biased;
                never = self.task.propagate_panic() => match never {},
                () = self.shared.state_changed.notified() => self.may_have_update = true,
                records = self.consumer.poll(wait) => {
                    let records = records?;
                    if !records.is_empty() || wait == left {
                        return Ok(records);
                    }
                }
            }
        }
    }

    fn reset_poll_timer(&mut self) -> Result<(), Error> {
        if self.shared.membership.lock().on_poll(Instant::now())? {
            // The member was inactive and may have lost its partitions without a notification.
            self.may_have_update = true;
            self.shared.wake_task.notify_one();
        }
        Ok(())
    }

    /// Commits if auto-commit is on, revokes the partitions and leaves the group, so that the other
    /// members need not wait for the session timeout. A static member keeps its assignment until
    /// that timeout (KIP-345). Dropping the consumer does none of this. Each step may take one
    /// request timeout.
    ///
    /// # Errors
    /// If the final commit or the listener fails.
    pub async fn close(mut self) -> Result<(), Error> {
        let at_most = self.shared.cluster.options().connection.request_timeout;
        self.drop_unfinished_assignments();
        let committed = self.commit_before_revocation(after(Instant::now(), at_most)).await;
        let unfinished = self.shared.membership.lock().unfinished_commits();
        let committed =
            committed.and(match timeout(at_most, self.shared.commit(&unfinished)).await {
                Ok(result) => result,
                Err(_) => Err(self.timed_out()),
            });
        // Keep the task running: a commit in the listener may have to wait for the next generation.
        let revoked = self.revoke_all().await;
        self.task.handle.abort();
        let step = self.shared.membership.lock().leave("the consumer is being closed");
        if let Step::Leave(request) = step {
            let leaving =
                self.shared.coordinator.call(async |connection| request.send(&connection).await);
            if !matches!(timeout(at_most, leaving).await, Ok(Ok(_))) {
                tracing::debug!(group = %self.shared.options.group_id, "failed to leave the group");
            }
        }
        self.consumer.close().await;
        committed.and(revoked)
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("options", &self.options).finish_non_exhaustive()
    }
}

impl fmt::Debug for GroupConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let metadata = self.group_metadata();
        f.debug_struct("GroupConsumer").field("metadata", &metadata).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
