//! The admin client: creates, alters and describes topics, configurations, groups, transactions
//! and the cluster.
//!
//! Most requests go to any broker, which forwards them to the controller if necessary. Retriable
//! errors are retried for the cluster's `retry_for`, so a retry may find that the first attempt has
//! already created a topic. Methods that take several resources return a result for each.

mod acls;
mod config_resources;
mod configs;
mod delegation_tokens;
mod elections;
mod features;
mod groups;
mod hanging;
mod log_dirs;
mod mirrors;
mod offsets;
mod partitions;
mod producers;
mod quorum;
mod quotas;
mod reassignments;
mod records;
mod scram_users;
mod share_groups;
mod topics;
mod transactions;
mod voters;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use protocol::{
    BrokerId, ErrorCode, Request,
    api::{
        describe_cluster::{DescribeClusterRequest, DescribeClusterResponse, ENDPOINT_CONTROLLERS},
        unregister_broker::UnregisterBrokerRequest,
    },
};

pub use self::{
    config_resources::{ResourceId, ResourceKind},
    configs::{ConfigChange, ConfigResource, Operation},
    delegation_tokens::{DelegationToken, NewDelegationToken},
    elections::{Election, ElectionResults},
    features::NewLevel,
    groups::{GroupDescription, GroupResults, MemberDescription},
    hanging::{TRANSACTION_STATE_TOPIC, TransactionSearch},
    producers::{OpenTransaction, PartitionProducers},
    quorum::Quorum,
    quotas::{QuotaChanges, Quotas},
    reassignments::{
        PartitionReassignment, ReassignmentOptions, ReassignmentResults, ReassignmentTargets,
    },
    scram_users::{NewScramCredential, ScramCredentials},
    share_groups::SharePartitionOffset,
    topics::{NewPartitions, NewTopic, TopicResults},
    transactions::{TransactionDescription, TransactionFilter, TransactionListing},
};
use crate::{
    cluster::{Cluster, Pool},
    error::Error,
};

/// How long the broker may wait for an operation to complete.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(30);

/// The admin client for one cluster.
///
/// ```no_run
/// use client::{Admin, Cluster, ClusterOptions, Env, Endpoint, NewTopic};
///
/// # async fn example() -> Result<(), client::Error> {
/// let bootstrap = Endpoint::parse_list("localhost:9092").expect("an endpoint");
/// let cluster = Cluster::connect(Env::system(), bootstrap, ClusterOptions::default()).await?;
/// let admin = Admin::new(cluster);
///
/// let positions = NewTopic::new("positions").partitions(10);
/// for (name, result) in admin.create_topics(&[positions], false).await? {
///     if let Err(error) = result {
///         eprintln!("{name} was not created: {error}");
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Admin {
    cluster: Cluster,
}

impl Admin {
    /// Creates an admin client that shares the cluster's metadata connection.
    #[must_use]
    pub fn new(cluster: Cluster) -> Self {
        Self { cluster }
    }

    /// The cluster's id and its brokers, or its controllers if the handle is connected to those.
    ///
    /// ```no_run
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let cluster = admin.describe_cluster().await?;
    /// println!("cluster {}, {} brokers", cluster.cluster_id, cluster.brokers.len());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If no broker responds.
    pub async fn describe_cluster(&self) -> Result<DescribeClusterResponse, Error> {
        let mut request = DescribeClusterRequest::default();
        if self.cluster.is_of_controllers() {
            request.endpoint_type = ENDPOINT_CONTROLLERS;
        }

        self.cluster
            .retry(|| async {
                let response = self.call(&request).await?;
                let message = response.error_message.as_deref();
                Error::check(response.error_code, "DescribeCluster", message)?;
                Ok(response)
            })
            .await
    }

    /// Unregisters a decommissioned broker, so that its supported features no longer restrict
    /// upgrades. Its id stays in the replica lists of its partitions.
    ///
    /// ```no_run
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// admin.unregister_broker(client::protocol::BrokerId(4)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If the broker is not registered, or no broker responds.
    pub async fn unregister_broker(&self, broker_id: BrokerId) -> Result<(), Error> {
        let request = UnregisterBrokerRequest { broker_id };
        let mut retries = self.cluster.retries(self.cluster.options().retry_for);
        let mut may_have_succeeded = false;
        loop {
            let result = self.call(&request).await.and_then(|response| {
                let (subject, message) = (format!("broker {broker_id}"), response.error_message);
                Error::check(response.error_code, subject, message.as_deref())
            });
            match result {
                Ok(()) => return Ok(()),
                Err(error)
                    if error.code() == Some(ErrorCode::BrokerIdNotRegistered)
                        && may_have_succeeded =>
                {
                    return Ok(());
                }
                Err(error) => {
                    may_have_succeeded |= error.leaves_in_doubt();
                    retries.back_off_if_retriable(error).await?;
                }
            }
        }
    }

    fn pool(&self) -> Arc<Pool> {
        Arc::new(Pool::new(self.cluster.clone()))
    }

    async fn call<R: Request>(&self, request: &R) -> Result<R::Response, Error> {
        self.cluster.any().await?.call(request).await
    }

    /// Sends a request for `keys`, then retries the keys that failed with a retriable error.
    async fn call_per_resource<K, T, F>(
        &self,
        keys: impl IntoIterator<Item = K>,
        subject: impl Fn(&K) -> String,
        send: impl Fn(Vec<K>) -> F,
    ) -> Result<BTreeMap<K, Result<T, Error>>, Error>
    where
        K: Ord + Clone,
        F: Future<Output = Result<Vec<ResourceResult<K, T>>, Error>>,
    {
        let missing =
            |resource: K| (resource.clone(), Err(missing_from_response(subject(&resource))));
        let mut results: BTreeMap<K, Result<T, Error>> = keys.into_iter().map(missing).collect();
        let mut remaining: Vec<_> = results.keys().cloned().collect();
        let mut retries = self.cluster.retries(self.cluster.options().retry_for);
        while !remaining.is_empty() {
            let responses = match send(remaining.clone()).await {
                Ok(responses) => responses,
                Err(error) => {
                    retries.back_off_if_retriable(error).await?;
                    continue;
                }
            };
            let mut retriable = None;
            for ResourceResult { resource, code, message, value } in responses {
                let result = Error::check(code, subject(&resource), message.as_deref());
                match &result {
                    Err(error) if should_retry(error) => retriable = Some(error.clone()),
                    _ => remaining.retain(|other| *other != resource),
                }
                results.insert(resource, result.map(|()| value));
            }
            let Some(error) = retriable else { break };
            if self.is_throttled_beyond(&error, retries.time_left()).await
                || retries.back_off_if_retriable(error).await.is_err()
            {
                break;
            }
        }
        Ok(results)
    }
}

/// A response's result for one resource.
struct ResourceResult<K, T> {
    resource: K,
    code: ErrorCode,
    message: Option<String>,
    value: T,
}

/// Whether an admin operation should be retried. Unknown-topic errors are final here, although the
/// protocol marks them as retriable.
fn should_retry(error: &Error) -> bool {
    use ErrorCode::{UnknownTopicId, UnknownTopicOrPartition};
    let is_missing = matches!(error.code(), Some(UnknownTopicId | UnknownTopicOrPartition));
    error.is_retriable() && !is_missing
}

fn missing_from_response(subject: impl std::fmt::Display) -> Error {
    let message = "missing from the broker's response";
    Error::from_code(ErrorCode::UnknownServerError, subject, Some(message))
}

fn operation_timeout_ms() -> i32 {
    i32::try_from(OPERATION_TIMEOUT.as_millis()).expect("the timeout fits in an i32")
}

#[cfg(test)]
mod tests;
