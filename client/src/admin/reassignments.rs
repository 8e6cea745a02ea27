//! Partition reassignment (AlterPartitionReassignments and ListPartitionReassignments).

use std::collections::BTreeMap;

use protocol::{
    BrokerId, Message, TopicPartition,
    api::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        list_partition_reassignments::{
            ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
        },
    },
};

use super::{Admin, missing_from_response, operation_timeout_ms};
use crate::{by_topic::by_topic, error::Error};

/// The first AlterPartitionReassignments version that can forbid a replication factor change.
const FORBIDS_FACTOR_CHANGE_FROM: i16 = 1;

/// The target replicas of each partition, with the preferred leader first. `None` cancels the
/// partition's reassignment.
pub type ReassignmentTargets = BTreeMap<TopicPartition, Option<Vec<BrokerId>>>;

/// The result of starting or cancelling each partition's reassignment.
pub type ReassignmentResults = BTreeMap<TopicPartition, Result<(), Error>>;

/// The options of [`Admin::alter_partition_reassignments`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReassignmentOptions {
    /// Whether a target may have another number of replicas than its partition. True by default.
    pub allow_replication_factor_change: bool,
    /// Whether one refused partition leaves all partitions unchanged. Apache Kafka ignores this.
    /// False by default.
    pub atomic: bool,
}

impl Default for ReassignmentOptions {
    fn default() -> Self {
        Self { allow_replication_factor_change: true, atomic: false }
    }
}

impl ReassignmentOptions {
    /// Sets [`Self::allow_replication_factor_change`](#structfield.allow_replication_factor_change).
    #[must_use]
    pub fn allow_replication_factor_change(self, allow_replication_factor_change: bool) -> Self {
        Self { allow_replication_factor_change, ..self }
    }

    /// Sets [`Self::atomic`](#structfield.atomic).
    #[must_use]
    pub fn atomic(self, atomic: bool) -> Self {
        Self { atomic, ..self }
    }
}

/// A reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionReassignment {
    /// All current replicas: the target, followed by `removing_replicas`.
    pub replicas: Vec<BrokerId>,
    /// The replicas that the partition did not have before.
    pub adding_replicas: Vec<BrokerId>,
    /// The replicas that are removed at completion.
    pub removing_replicas: Vec<BrokerId>,
}

impl PartitionReassignment {
    /// The replicas after the reassignment.
    pub fn target_replicas(&self) -> impl Iterator<Item = BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.removing_replicas.contains(id))
    }

    /// The replicas before the reassignment, not necessarily in their order then.
    pub fn original_replicas(&self) -> impl Iterator<Item = BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.adding_replicas.contains(id))
    }
}

impl Admin {
    /// Starts, changes or cancels the reassignment of up to 10,000 partitions. It returns before the
    /// data has moved: poll [`Admin::list_partition_reassignments`] for that.
    ///
    /// ```no_run
    /// use client::{
    ///     admin::{ReassignmentOptions, ReassignmentTargets},
    ///     protocol::{BrokerId, TopicPartition},
    /// };
    ///
    /// # async fn example(admin: client::Admin, at: TopicPartition) -> Result<(), client::Error> {
    /// let targets = ReassignmentTargets::from([(at, Some(vec![BrokerId(4), BrokerId(5)]))]);
    /// let options = ReassignmentOptions::default();
    /// for (partition, result) in admin.alter_partition_reassignments(&targets, options).await? {
    ///     if let Err(error) = result {
    ///         eprintln!("{partition} stays: {error}");
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If no broker responds, or the cluster does not support reassignment. Each partition has its
    /// own result: INVALID_REPLICA_ASSIGNMENT with the reason for a refused target or cancellation,
    /// and NO_REASSIGNMENT_IN_PROGRESS if there is nothing to cancel, possibly because an earlier
    /// attempt of this call has cancelled it.
    pub async fn alter_partition_reassignments(
        &self,
        targets: &ReassignmentTargets,
        options: ReassignmentOptions,
    ) -> Result<ReassignmentResults, Error> {
        let partitions = targets.iter().map(|(at, replicas)| {
            let replicas = replicas.clone();
            (at, ReassignablePartition { partition_index: at.partition, replicas })
        });
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: operation_timeout_ms(),
            allow_replication_factor_change: options.allow_replication_factor_change,
            topics: by_topic(partitions)
                .map(|(name, partitions)| ReassignableTopic { name, partitions })
                .collect(),
            is_atomic: options.atomic,
        };
        let mut results = self.cluster.retry(|| self.send_reassignments(&request)).await?;
        for at in targets.keys() {
            results.entry(at.clone()).or_insert_with(|| Err(missing_from_response(at)));
            self.cluster.invalidate(&at.topic);
        }
        Ok(results)
    }

    /// Sends one request. Partition errors are returned as results and are not retried.
    async fn send_reassignments(
        &self,
        request: &AlterPartitionReassignmentsRequest,
    ) -> Result<ReassignmentResults, Error> {
        let connection = self.cluster.any().await?;
        let version_min =
            if request.allow_replication_factor_change { 0 } else { FORBIDS_FACTOR_CHANGE_FROM };
        let versions = version_min..=*AlterPartitionReassignmentsRequest::VERSIONS.end();
        let version = connection.version_within::<AlterPartitionReassignmentsRequest>(versions)?;
        let response = connection.call_at(request, version).await?;
        let message = response.error_message.as_deref();
        Error::check(response.error_code, "AlterPartitionReassignments", message)?;
        let mut results = ReassignmentResults::new();
        for topic in response.responses {
            for partition in topic.partitions {
                let at = TopicPartition {
                    topic: topic.name.clone(),
                    partition: partition.partition_index,
                };
                let message = partition.error_message.as_deref();
                let result = Error::check(partition.error_code, &at, message);
                results.insert(at, result);
            }
        }
        Ok(results)
    }

    /// The reassignments in progress among `partitions` or, for `None`, among all partitions.
    ///
    /// ```no_run
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// for (partition, moving) in admin.list_partition_reassignments(None).await? {
    ///     println!("{partition} is adding {:?}", moving.adding_replicas);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If no broker responds, or the cluster does not support reassignment.
    pub async fn list_partition_reassignments(
        &self,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<BTreeMap<TopicPartition, PartitionReassignment>, Error> {
        let topics = partitions.map(|partitions| {
            by_topic(partitions.iter().map(|at| (at, at.partition)))
                .map(|(name, partition_indexes)| ListPartitionReassignmentsTopics {
                    name,
                    partition_indexes,
                })
                .collect()
        });
        let request =
            ListPartitionReassignmentsRequest { timeout_ms: operation_timeout_ms(), topics };
        let response = self
            .cluster
            .retry(|| async {
                let response = self.call(&request).await?;
                let message = response.error_message.as_deref();
                Error::check(response.error_code, "ListPartitionReassignments", message)?;
                Ok(response)
            })
            .await?;
        let mut reassignments = BTreeMap::new();
        for topic in response.topics {
            for partition in topic.partitions {
                let at = TopicPartition {
                    topic: topic.name.clone(),
                    partition: partition.partition_index,
                };
                let reassignment = PartitionReassignment {
                    replicas: partition.replicas,
                    adding_replicas: partition.adding_replicas,
                    removing_replicas: partition.removing_replicas,
                };
                reassignments.insert(at, reassignment);
            }
        }
        Ok(reassignments)
    }
}
