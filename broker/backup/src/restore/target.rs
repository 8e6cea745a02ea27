//! The cluster that a restore writes to: its connections, and the retries that last while there is progress.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use client::{Admin, Cluster, cluster::Pool};
use futures_util::future::{BoxFuture, try_join_all};
use protocol::{
    BrokerId, ErrorCode, PartitionIndex, Request, TopicId, TopicName, Uuid,
    api::{
        describe_cluster::DescribeClusterRequest,
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};
use tokio::time::{Instant, sleep};

use crate::Error;

/// The most names in an error.
const LISTED_MAX: usize = 10;

/// The partitions that have a leader.
pub(super) type Leaders = BTreeMap<(TopicId, PartitionIndex), BrokerId>;

pub(super) struct Target {
    pub(super) cluster: Cluster,
    pub(super) admin: Admin,
    pub(super) pool: Pool,
    pub(super) restore_id: Uuid,
    /// The registered brokers at the start. One that is down for a moment must not cost a replica.
    pub(super) broker_count: i16,
    timeout: Duration,
    /// Chooses the broker for [`Self::call`]. Each retry uses the next, since one may be cut off from the controller.
    retry_count: AtomicUsize,
}

/// The state of a retry loop.
pub(super) struct Retries<'a> {
    target: &'a Target,
    progress_at: Instant,
    failures: u32,
}

impl Target {
    pub(super) async fn connect(
        cluster: &Cluster,
        restore_id: Uuid,
        timeout: Duration,
    ) -> Result<Self, Error> {
        let mut target = Self {
            cluster: cluster.clone(),
            admin: Admin::new(cluster.clone()),
            pool: Pool::new(cluster.clone()),
            restore_id,
            broker_count: 0,
            timeout,
            retry_count: AtomicUsize::new(0),
        };

        let mut retries = target.retries();
        let broker_count = loop {
            match target.registered_brokers().await {
                Ok(0) => retries.wait("the cluster has no broker").await?,
                Ok(count) => break count,
                Err(error) => retries.wait_if_retriable(error).await?,
            }
        };
        target.broker_count = i16::try_from(broker_count).unwrap_or(i16::MAX);
        Ok(target)
    }

    async fn registered_brokers(&self) -> Result<usize, client::Error> {
        self.cluster.refresh(&[]).await?;

        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let response = self.call(&request).await?;
        check(response.error_code, "DescribeCluster", None)?;
        Ok(response.brokers.len())
    }

    pub(super) fn retries(&self) -> Retries<'_> {
        Retries { target: self, progress_at: Instant::now(), failures: 0 }
    }

    /// Sends a request that any broker serves, once.
    pub(super) async fn call<R: Request>(&self, request: &R) -> Result<R::Response, client::Error> {
        let (retry_count, brokers) =
            (self.retry_count.load(Ordering::Relaxed), self.cluster.brokers());
        let connection = match retry_count.checked_rem(brokers.len()) {
            Some(index) if retry_count > 0 => self.pool.connection(brokers[index].id).await?,
            _ => self.cluster.any().await?,
        };
        connection.call(request).await
    }

    /// Looks up leaders. It bypasses the client's cache, whose refresh could create a deleted topic again.
    pub(super) async fn leaders(
        &self,
        names: BTreeSet<TopicName>,
    ) -> Result<Leaders, client::Error> {
        let named = |name| MetadataRequestTopic { name: Some(name), ..Default::default() };
        let request = MetadataRequest {
            topics: Some(names.into_iter().map(named).collect()),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let response = self.call(&request).await?;
        check(response.error_code, "Metadata", None)?;

        let mut leaders = Leaders::new();
        for topic in response.topics {
            if !topic.error_code.is_retriable() {
                check(topic.error_code, format!("topic {}", topic.name.unwrap_or_default()), None)?;
            }
            for partition in topic.partitions.iter().filter(|led| led.leader_id.0 >= 0) {
                leaders.insert((topic.topic_id, partition.partition_index), partition.leader_id);
            }
        }
        Ok(leaders)
    }
}

impl Retries<'_> {
    /// Starts the timeout again.
    pub(super) fn on_progress(&mut self) {
        (self.progress_at, self.failures) = (Instant::now(), 0);
    }

    /// Sleeps until the next attempt, or fails with `problem` once the timeout has passed.
    pub(super) async fn wait(&mut self, problem: &str) -> Result<(), Error> {
        let Target { cluster, timeout, retry_count, .. } = self.target;
        if self.progress_at.elapsed() >= *timeout {
            let message = format!("the restore has made no progress for {timeout:?}: {problem}");
            return Err(Error::Unfinished(message));
        }

        self.failures = self.failures.saturating_add(1);
        let backoff = cluster.options().backoff.after(self.failures, &*cluster.env().entropy);
        sleep(backoff).await;

        retry_count.fetch_add(1, Ordering::Relaxed);
        // The pool connects only to brokers that the client's cache has.
        if let Err(error) = cluster.refresh(&[]).await {
            tracing::debug!(%error, "cannot refresh the list of brokers");
        }
        Ok(())
    }

    pub(super) async fn wait_if_retriable(&mut self, error: client::Error) -> Result<(), Error> {
        if !error.is_retriable() {
            return Err(error.into());
        }
        self.wait(&error.to_string()).await
    }
}

/// Turns a response's error code into the client's error.
pub(super) fn check(
    code: ErrorCode,
    subject: impl Display,
    message: Option<&str>,
) -> Result<(), client::Error> {
    if code.is_none() {
        return Ok(());
    }
    let (subject, message) = (subject.to_string().into(), message.map(Into::into));
    Err(client::Error::Answer { subject, code, message })
}

/// Checks that a response has one result for each entry of its request.
pub(super) fn check_count(api: &str, sent: usize, results: usize) -> Result<(), client::Error> {
    if sent == results {
        return Ok(());
    }
    let message = format!("the response has {results} results for {sent} entries");
    check(ErrorCode::UnknownServerError, api, Some(&message))
}

/// The first names, and the number of the others.
pub(super) fn listed(names: &[impl Display]) -> String {
    let shown: Vec<_> = names.iter().take(LISTED_MAX).map(ToString::to_string).collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        others => format!("{} and {others} more", shown.join(", ")),
    }
}

/// Runs futures concurrently, and returns their outputs in order. The first error drops the others.
pub(super) fn try_all<'a, T: Send + 'a>(
    futures: impl IntoIterator<Item: Future<Output = Result<T, Error>> + Send + 'a>,
) -> BoxFuture<'a, Result<Vec<T>, Error>> {
    let mut boxed: Vec<BoxFuture<'a, Result<T, Error>>> = Vec::new();
    for future in futures {
        boxed.push(Box::pin(future));
    }
    Box::pin(try_join_all(boxed))
}
