//! Reads topics together with others: a member of a consumer group.
//!
//! The group's coordinator, one of the brokers, keeps who is a member and how far the group has read.
//! The members share out the partitions among themselves, by an [`assignor`](crate::assignor), or the
//! coordinator does: see [`GroupProtocol`].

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

/// Reads its part of some topics, and goes on where the group left off.
///
/// A task keeps the member in its group while the application works; what comes and goes takes effect
/// within [`GroupConsumer::poll`]. An application that doesn't poll for `max_poll_interval` is taken
/// for stuck, and its partitions go to others.
///
/// # At least once
///
/// With automatic commits, which is the default, each poll takes the records of the one before for
/// done. Whoever commits by hand says so itself. After a crash, what wasn't committed is read again.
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
/// What is committed before it's worked on is never read again, done or not.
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
    /// Whether the group may want something of the application.
    has_news: bool,
    /// When to commit without being told.
    commits_at: Instant,
    /// The commit before partitions are given up, while it's under way.
    last_commit: Option<BoxFuture<'static, Result<(), Error>>>,
}

/// What the consumer shares with the member's task.
struct Shared {
    cluster: Cluster,
    options: Arc<GroupOptions>,
    coordinator: Coordinator,
    membership: Mutex<Membership>,
    /// Told when the task has something new to do.
    work: Notify,
    /// Told when the application's side may have.
    news: Notify,
}

/// Ends with its consumer.
struct Task {
    handle: JoinHandle<()>,
    /// Why it has ended: a handle says so only once.
    end: Option<Result<(), JoinError>>,
}

impl Task {
    /// Never, but for a panic within an application's own function, such as its assignor: that is for the application.
    async fn failed(&mut self) -> Infallible {
        if self.end.is_none() {
            self.end = Some((&mut self.handle).await);
        }
        match &self.end {
            Some(Err(error)) if error.is_panic() => panic!("a group's member has ended: {error}"),
            // The runtime ends.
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
    /// A member to be, with connections of its own. It joins its group with the first
    /// [`GroupConsumer::poll`] after it has subscribed to something.
    ///
    /// # Panics
    /// Outside a tokio runtime.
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

    /// Says which topics to read from now on, in place of those before. Those that don't exist yet
    /// are read once they do.
    pub fn subscribe<T: Into<TopicName>>(&mut self, topics: impl IntoIterator<Item = T>) {
        self.set_subscription(Subscription::Names(topics.into_iter().map(Into::into).collect()));
    }

    /// Reads all topics whose names match from now on, also those that are created later. The
    /// brokers' own topics don't count.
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

    /// The same with a pattern in RE2's notation, which the coordinator matches with whole names.
    ///
    /// # Panics
    /// In the classic protocol, whose coordinator knows nothing of topics.
    pub fn subscribe_pattern(&mut self, pattern: impl Into<String>) {
        self.set_subscription(Subscription::Pattern(pattern.into()));
    }

    /// Reads nothing from now on, and leaves the group with the next poll.
    pub fn unsubscribe(&mut self) {
        self.set_subscription(Subscription::Names(BTreeSet::new()));
    }

    fn set_subscription(&mut self, subscription: Subscription) {
        self.shared.membership().subscribe(subscription);
        self.has_news = true;
        self.shared.work.notify_one();
    }

    /// Who this member is to its group, for whoever commits offsets in its name.
    #[must_use]
    pub fn group_metadata(&self) -> GroupMetadata {
        self.shared.membership().metadata().clone()
    }

    /// The next records of its partitions, as [`Consumer::poll`]; the records of the poll before
    /// count as done, where commits are automatic. Here the application's listener is called, and
    /// partitions come and go. A call that is dropped loses nothing.
    ///
    /// # Errors
    /// As [`Consumer::poll`]; what keeps the member from joining and won't pass by itself, such as
    /// [`FencedInstanceId`] where another one uses its instance id, or
    /// [`GroupAuthorizationFailed`]: another poll joins again.
    ///
    /// # Panics
    /// After a panic in what the application has said of topics or assignors: its member is no more.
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
            // A long poll isn't stuck: it says so often enough.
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
            // Its partitions aren't its own any more, whether or not a step told so.
            self.has_news = true;
            self.shared.work.notify_one();
        }
        Ok(())
    }

    /// Commits, where that is automatic, gives up its partitions, and leaves the group, so that the
    /// others needn't wait for its session to end. A static member keeps its place for as long
    /// (KIP-345). A consumer that is dropped does none of this. Each thing may take a request's timeout.
    ///
    /// # Errors
    /// The listener's, or why the last offsets could not be committed.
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
        // What the application commits now may have to wait for the group's next generation.
        let told = self.give_up_all().await;
        self.task.handle.abort();
        let left = self.shared.membership().leave("it closes");
        if let Step::Leave(farewell) = left {
            let leaving = self.shared.coordinator.ask(async |to| farewell.say(&to).await);
            if !matches!(timeout(at_most, leaving).await, Ok(Ok(_))) {
                tracing::debug!(group = %self.shared.options.group_id, "left without a word");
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
