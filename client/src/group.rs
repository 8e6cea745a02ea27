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
mod orders;
mod reading;
mod rebalance;
mod subscription;
mod task;

use std::{
    collections::BTreeSet,
    convert::Infallible,
    fmt,
    future::pending,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures_util::future::BoxFuture;
use protocol::TopicName;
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
    rebalance::{Rebalance, RebalanceListener, Told},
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
    has_news: bool,
    /// The time of the next auto-commit.
    commits_at: Instant,
    /// The commit in flight before a revocation.
    last_commit: Option<BoxFuture<'static, Result<(), Error>>>,
}

/// State shared by the consumer and its membership task.
struct Shared {
    cluster: Cluster,
    options: Arc<GroupOptions>,
    coordinator: Coordinator,
    membership: Mutex<Membership>,
    /// Wakes the membership task.
    work: Notify,
    /// Wakes `poll` when the membership state has changed.
    news: Notify,
}

/// The membership task, aborted on drop.
struct Task {
    handle: JoinHandle<()>,
    /// The task's result, kept because a `JoinHandle` yields it only once.
    end: Option<Result<(), JoinError>>,
}

impl Task {
    /// Never returns. If the task panics in application code, such as an assignor, panics in the
    /// caller too.
    async fn failed(&mut self) -> Infallible {
        if self.end.is_none() {
            self.end = Some((&mut self.handle).await);
        }
        match &self.end {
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
                cluster.doors().entropy.uuid(),
                Instant::now(),
            )),
            work: Notify::new(),
            news: Notify::new(),
            cluster,
            options,
        });
        let task = Task { handle: tokio::spawn(task::run(shared.clone())), end: None };
        Self {
            shared,
            consumer,
            task,
            has_news: false,
            commits_at: Instant::now(),
            last_commit: None,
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
        self.shared.membership().subscribe(subscription);
        self.has_news = true;
        self.shared.work.notify_one();
    }

    /// The member's identity and generation, for committing offsets on its behalf.
    #[must_use]
    pub fn group_metadata(&self) -> GroupMetadata {
        self.shared.membership().metadata().clone()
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
        self.commit_if_due();
        loop {
            self.say_it_polls()?;
            if self.has_news {
                if !self.obey(deadline).await? {
                    return Ok(Vec::new());
                }
                self.has_news = false;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            // Wake up in time to reset the poll timer during a long poll.
            let wait = left.min(self.shared.options.max_poll_interval / 2);
            select! {
                biased;
                never = self.task.failed() => match never {},
                () = self.shared.news.notified() => self.has_news = true,
                records = self.consumer.poll(wait) => {
                    let records = records?;
                    if !records.is_empty() || wait == left {
                        return Ok(records);
                    }
                }
            }
        }
    }

    fn say_it_polls(&mut self) -> Result<(), Error> {
        if self.shared.membership().polled(Instant::now())? {
            // The member was inactive and may have lost its partitions without a notification.
            self.has_news = true;
            self.shared.work.notify_one();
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
        self.forget_what_was_only_begun();
        let committed = self.commit_last(after(Instant::now(), at_most)).await;
        let unfinished = self.shared.membership().unfinished_commits();
        let committed =
            committed.and(match timeout(at_most, self.shared.commit(&unfinished)).await {
                Ok(result) => result,
                Err(_) => Err(self.timed_out()),
            });
        // Keep the task running: a commit in the listener may have to wait for the next generation.
        let told = self.give_up_all().await;
        self.task.handle.abort();
        let left = self.shared.membership().leave("the consumer is being closed");
        if let Step::Leave(farewell) = left {
            let leaving = self.shared.coordinator.ask(async |to| farewell.say(&to).await);
            if !matches!(timeout(at_most, leaving).await, Ok(Ok(_))) {
                tracing::debug!(group = %self.shared.options.group_id, "failed to leave the group");
            }
        }
        self.consumer.close().await;
        committed.and(told)
    }
}

impl Shared {
    fn membership(&self) -> MutexGuard<'_, Membership> {
        self.membership.lock().unwrap_or_else(PoisonError::into_inner)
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
