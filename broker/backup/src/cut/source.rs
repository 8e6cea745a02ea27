//! Requests to the cluster that is being backed up, each with a time limit.

use std::{collections::BTreeSet, fmt, ops::RangeInclusive, sync::Arc, time::Duration};

use archive::{Note, NoteKind};
use client::{Cluster, Connection, Error, cluster::Pool};
use futures_util::future::join_all;
use protocol::{
    BrokerId, ErrorCode, Request, Timestamp, TopicId, TopicPartition, Uuid,
    api::{
        manage_cut::{LIST_RESTORING, ManageCutRequest},
        metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse},
    },
};
use tokio::time::{sleep, timeout};

use super::layout::Layout;

/// A request gets this fraction of the time for retries, so that a silent broker leaves time for its successor.
const REQUESTS_PER_TIMEOUT: u32 = 3;

/// The cluster that a run copies, with the connections of its fetches or of one cut.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) cluster: Cluster,
    pub(crate) pool: Pool,
    /// The partitions that have already failed for the whole timeout. They are read, but not awaited again.
    pub(crate) given_up: BTreeSet<TopicPartition>,
    request_timeout: Duration,
}

impl Source {
    /// A source whose partitions and groups are retried for `timeout`.
    pub(crate) fn new(cluster: &Cluster, timeout: Duration) -> Self {
        Self::with_request_timeout(cluster, timeout / REQUESTS_PER_TIMEOUT)
    }

    pub(super) fn with_request_timeout(cluster: &Cluster, request_timeout: Duration) -> Self {
        Self {
            cluster: cluster.clone(),
            pool: Pool::new(cluster.clone()),
            given_up: BTreeSet::new(),
            request_timeout,
        }
    }

    /// The time for which a partition or a group is retried.
    pub(crate) fn timeout(&self) -> Duration {
        self.request_timeout * REQUESTS_PER_TIMEOUT
    }

    pub(super) fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    pub(super) fn now(&self) -> Timestamp {
        self.cluster.env().clock.now()
    }

    pub(super) fn new_cut_id(&self) -> Uuid {
        self.cluster.env().entropy.uuid()
    }

    pub(super) fn known_brokers(&self) -> Vec<BrokerId> {
        self.cluster.brokers().iter().map(|broker| broker.id).collect()
    }

    /// Sleeps until the next retry is due.
    pub(crate) async fn back_off(&self, failures: u32) {
        let wait = self.cluster.options().backoff.after(failures, &*self.cluster.env().entropy);
        sleep(wait).await;
    }

    /// The highest version of an API within `ours` that a broker serves. It connects if necessary.
    pub(crate) async fn version<R: Request>(
        &self,
        broker: BrokerId,
        ours: RangeInclusive<i16>,
    ) -> Result<i16, Error> {
        self.connection(broker).await?.version_within::<R>(ours)
    }

    /// Sends a request at the highest common version.
    pub(crate) async fn call<R: Request>(
        &self,
        broker: BrokerId,
        request: &R,
    ) -> Result<R::Response, Error> {
        let version = self.version::<R>(broker, R::VERSIONS).await?;
        self.call_at(broker, request, version).await
    }

    pub(crate) async fn call_at<R: Request>(
        &self,
        broker: BrokerId,
        request: &R,
        version: i16,
    ) -> Result<R::Response, Error> {
        let connection = self.connection(broker).await?;
        let response = timeout(self.request_timeout, connection.call_at(request, version)).await;
        response.map_err(|_elapsed| timed_out(broker))?
    }

    /// Sends one request to several brokers at once.
    pub(super) async fn call_all<R: Request>(
        &self,
        brokers: &[BrokerId],
        request: &R,
    ) -> Vec<(BrokerId, Result<R::Response, Error>)> {
        let calls = join_all(brokers.iter().map(|broker| self.call(*broker, request)));
        let results = calls.await;
        brokers.iter().copied().zip(results).collect()
    }

    async fn connection(&self, broker: BrokerId) -> Result<Connection, Error> {
        let connection = timeout(self.request_timeout, self.pool.connection(broker)).await;
        connection.map_err(|_elapsed| timed_out(broker))?
    }

    /// The layout in one broker's metadata.
    pub(super) async fn layout(&self, broker: BrokerId) -> Result<Layout, Error> {
        Layout::new(self.metadata(broker, None).await?)
    }

    /// The layout from the first broker that responds. It starts at a random one, so that a broker with
    /// stale metadata cannot spoil every retry.
    pub(super) async fn any_layout(&self) -> Result<Layout, Error> {
        // The pool takes the brokers' addresses from the cluster's cache.
        self.cluster.refresh(&[]).await?;
        let mut brokers = self.known_brokers();
        let random = usize::try_from(self.cluster.env().entropy.number() >> 32).unwrap_or(0);
        let first = random.checked_rem(brokers.len()).unwrap_or(0);
        brokers.rotate_left(first);

        let mut failure = error(ErrorCode::LeaderNotAvailable, "Metadata", Some("no live broker"));
        for broker in brokers {
            match self.layout(broker).await {
                Ok(layout) => return Ok(layout),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Whether this principal may not describe a topic, which listings then leave out.
    pub(super) async fn is_hidden(&self, broker: BrokerId, topic: &str) -> Result<bool, Error> {
        let named = MetadataRequestTopic { name: Some(topic.into()), ..Default::default() };
        let response = self.metadata(broker, Some(vec![named])).await?;

        let denied = ErrorCode::TopicAuthorizationFailed;
        Ok(response.topics.iter().any(|topic| topic.error_code == denied))
    }

    /// The topics that are being restored, in one broker's metadata.
    pub(super) async fn restoring_topics(
        &self,
        broker: BrokerId,
    ) -> Result<BTreeSet<TopicId>, Error> {
        let request = ManageCutRequest { action: LIST_RESTORING, ..ManageCutRequest::default() };
        let response = self.call(broker, &request).await?;
        check(response.error_code, "ManageCut", None)?;
        Ok(response.restoring_topics.into_iter().collect())
    }

    async fn metadata(
        &self,
        broker: BrokerId,
        topics: Option<Vec<MetadataRequestTopic>>,
    ) -> Result<MetadataResponse, Error> {
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        let response = self.call(broker, &request).await?;
        check(response.error_code, "Metadata", None)?;
        Ok(response)
    }
}

/// Turns a response's error code into an error about `subject`.
pub(crate) fn check(
    code: ErrorCode,
    subject: impl fmt::Display,
    message: Option<&str>,
) -> Result<(), Error> {
    if code.is_none() { Ok(()) } else { Err(error(code, subject, message)) }
}

pub(super) fn error(code: ErrorCode, subject: impl fmt::Display, message: Option<&str>) -> Error {
    Error::Answer { subject: subject.to_string().into(), code, message: message.map(Arc::from) }
}

/// The error for a partition or a group that a response has left out.
pub(crate) fn omitted(subject: impl fmt::Display) -> Error {
    error(ErrorCode::UnknownServerError, subject, Some("the response has no result for it"))
}

/// The note for a partition or a group that could not be read. An error's text may start with the same subject.
pub(crate) fn unavailable(subject: &str, reason: &str) -> Note {
    let rest = reason.strip_prefix(subject).and_then(|rest| rest.strip_prefix(": "));
    Note::new(NoteKind::Unavailable, subject, rest.unwrap_or(reason))
}

fn timed_out(broker: BrokerId) -> Error {
    error(ErrorCode::RequestTimedOut, format_args!("broker {broker}"), None)
}
