//! The requests of a run that any broker can serve, their retries, and the sizes of logs.

use std::collections::BTreeMap;

use client::Connection;
use futures_util::future::join_all;
use protocol::{
    BrokerId, ErrorCode, Request, TopicPartition,
    api::describe_log_dirs::{
        DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse,
    },
};
use tokio::time::Instant;
use tracing::debug;

use super::Fault;
use crate::cut::Source;

impl Source {
    /// A connection to any broker. A retry goes to a random one, since the usual one may have stale metadata.
    pub(super) async fn any_connection(&self, is_retry: bool) -> Result<Connection, client::Error> {
        if !is_retry {
            return self.cluster.any().await;
        }

        self.cluster.refresh(&[]).await?;
        let brokers = self.cluster.brokers();
        let drawn = usize::try_from(self.cluster.env().entropy.number() >> 33).unwrap_or(0);
        match brokers.get(drawn % brokers.len().max(1)) {
            Some(broker) => self.pool.connection(broker.id).await,
            None => self.cluster.any().await,
        }
    }

    /// Sends a request until its response has no error, the error is lasting, or the timeout has passed.
    pub(super) async fn call_any<R: Request>(
        &self,
        request: &R,
        version_min: i16,
        error_of: fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, Fault> {
        let (started_at, mut failures) = (Instant::now(), 0);
        loop {
            let fault = match self.call_once(request, version_min, failures > 0).await {
                Ok(response) => match error_of(&response) {
                    ErrorCode::None => return Ok(response),
                    code => refusal(code),
                },
                Err(fault) => fault,
            };
            if matches!(fault, Fault::Lasting(_)) || started_at.elapsed() >= self.timeout() {
                return Err(fault);
            }

            failures += 1;
            self.back_off(failures).await;
        }
    }

    async fn call_once<R: Request>(
        &self,
        request: &R,
        version_min: i16,
        is_retry: bool,
    ) -> Result<R::Response, Fault> {
        let connection = self.any_connection(is_retry).await?;
        let version = connection.version_of::<R>().ok().filter(|version| *version >= version_min);
        let Some(version) = version else {
            return Err(Fault::Lasting("the cluster has no API to read them".to_owned()));
        };
        Ok(connection.call_at(request, version).await?)
    }

    /// The size of each partition's largest replica, as far as the brokers give it. `partitions` are in order.
    pub(super) async fn log_sizes(
        &self,
        partitions: &[TopicPartition],
    ) -> BTreeMap<TopicPartition, i64> {
        let mut sizes = BTreeMap::new();
        if partitions.is_empty() {
            return sizes;
        }

        let topics: Vec<_> = partitions
            .chunk_by(|left, right| left.topic == right.topic)
            .map(|of_topic| DescribableLogDirTopic {
                topic: of_topic[0].topic.clone(),
                partitions: of_topic.iter().map(|name| name.partition).collect(),
            })
            .collect();
        let request = DescribeLogDirsRequest { topics: Some(topics) };
        let mut calls = Vec::new();
        for broker in self.cluster.brokers() {
            calls.push(self.describe_log_dirs(broker.id, &request));
        }

        let responses = join_all(calls).await;
        let directories = responses.into_iter().flatten().flat_map(|response| response.results);
        for topic in directories.flat_map(|directory| directory.topics) {
            for replica in topic.partitions {
                let name = TopicPartition {
                    topic: topic.name.clone(),
                    partition: replica.partition_index,
                };
                let size: &mut i64 = sizes.entry(name).or_default();
                *size = replica.partition_size.max(*size);
            }
        }
        sizes
    }

    async fn describe_log_dirs(
        &self,
        broker: BrokerId,
        request: &DescribeLogDirsRequest,
    ) -> Option<DescribeLogDirsResponse> {
        let response = match self.pool.connection(broker).await {
            Ok(connection) => connection.call(request).await,
            Err(error) => Err(error),
        };
        response.inspect_err(|error| debug!(%broker, %error, "DescribeLogDirs failed")).ok()
    }
}

/// The fault for an error code. One that is not known to last is retried.
pub(super) fn refusal(code: ErrorCode) -> Fault {
    let reason = format!("the cluster has responded with {code}");
    match code {
        ErrorCode::ClusterAuthorizationFailed
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::TopicAuthorizationFailed
        | ErrorCode::InvalidRequest
        | ErrorCode::UnsupportedCompressionType
        | ErrorCode::UnsupportedVersion => Fault::Lasting(reason),
        _ => Fault::Transient(reason),
    }
}

impl From<client::Error> for Fault {
    fn from(error: client::Error) -> Self {
        match error {
            client::Error::UnsupportedVersion { .. } => Self::Lasting(error.to_string()),
            _ => Self::Transient(error.to_string()),
        }
    }
}
