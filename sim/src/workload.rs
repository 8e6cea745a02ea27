//! Workloads: clients that run against the cluster and record their results for the invariant
//! checks. They are independent of the faults that are injected.

pub(crate) mod access_changes;
pub(crate) mod backups;
pub(crate) mod churn;
pub(crate) mod consume;
pub(crate) mod coordinator_link;
pub(crate) mod latest;
pub(crate) mod members;
pub(crate) mod mirror;
pub(crate) mod poll_recorder;
pub(crate) mod probe;
pub(crate) mod produce;
pub(crate) mod producer_ids;
pub(crate) mod purged_topic;
pub(crate) mod queue;
pub(crate) mod registers;
pub(crate) mod registry;
pub(crate) mod sender;
pub(crate) mod shared_topics;
pub(crate) mod source_changes;
pub(crate) mod streams;
pub(crate) mod tiered_topics;
pub(crate) mod topics;
pub(crate) mod transactions;
pub(crate) mod trash;
pub(crate) mod unclean_topic;
pub(crate) mod undeletes;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::{Result, ensure};
use client::{Admin, Cluster, NewTopic, Offsets};
use protocol::{ErrorCode, GroupId, PartitionIndex, TopicPartition};
use tokio::time::sleep;

/// The topics of a run without the fault budget, each with its first replication factor.
pub(crate) const FEW_REPLICAS: [(&str, i16); 3] =
    [("one-replica", 1), ("two-replicas", 2), ("three-replicas", 3)];

/// Signals workloads to stop. Clones share the signal.
#[derive(Clone, Debug, Default)]
pub(crate) struct StopSignal(Arc<AtomicBool>);

impl StopSignal {
    /// Stops the workloads from starting new operations.
    pub(crate) fn stop(&self) {
        self.0.store(true, Ordering::SeqCst);
    }

    /// Whether [`Self::stop`] was called.
    #[must_use]
    pub(crate) fn is_stopped(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}

/// When a partition's log is synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flush {
    /// Before every commit, which is the product's default.
    BeforeAcknowledging,
    /// At the broker's discretion (`ottla.sync.enable=false`).
    Sometime,
}

/// Creates a topic with one replica and small segments.
///
/// # Errors
/// The topic could not be created.
pub(crate) async fn create_topic(
    cluster: &Cluster,
    name: &str,
    partitions: i32,
    flush: Flush,
) -> Result<Vec<TopicPartition>> {
    create(cluster, small_topic(name, partitions, flush).replication_factor(1)).await
}

/// A topic with small segments, so that logs roll often. It has the cluster's default replication
/// factor.
#[must_use]
pub(crate) fn small_topic(name: &str, partitions: i32, flush: Flush) -> NewTopic {
    let topic = NewTopic::new(name)
        .partitions(partitions)
        .config("internal.segment.bytes", "6000")
        .config("index.interval.bytes", "500");
    match flush {
        Flush::BeforeAcknowledging => topic.config(metadata::config::SYNC_ENABLE, "true"),
        Flush::Sometime => topic,
    }
}

/// Creates a topic and returns its partitions.
///
/// # Errors
/// The topic could not be created.
pub(crate) async fn create(cluster: &Cluster, topic: NewTopic) -> Result<Vec<TopicPartition>> {
    let assigned = i32::try_from(topic.assignments.as_ref().map_or(1, Vec::len))?;
    let (name, count) = (topic.name.clone(), topic.partitions.unwrap_or(assigned));
    let results = Admin::new(cluster.clone()).create_topics(&[topic], false).await?;
    for (name, result) in results {
        // No other client creates this topic, so an earlier attempt succeeded.
        let exists =
            result.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::TopicAlreadyExists));
        ensure!(exists || result.is_ok(), "creating topic {name} failed: {result:?}");
    }
    let partition =
        |index| TopicPartition { topic: name.clone(), partition: PartitionIndex(index) };
    Ok((0..count).map(partition).collect())
}

/// Commits a group's first offsets for a new topic. Retries until the topic is in the coordinator's
/// metadata.
///
/// # Errors
/// The commit fails with any error other than UNKNOWN_TOPIC_OR_PARTITION.
pub(crate) async fn commit_first(
    cluster: &Cluster,
    group: &GroupId,
    offsets: &Offsets,
) -> Result<()> {
    let admin = Admin::new(cluster.clone());
    while let Err(error) = admin.alter_consumer_group_offsets(group, offsets).await {
        ensure!(error.code() == Some(ErrorCode::UnknownTopicOrPartition), error);
        sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}
