//! A broker's log directories, and moves of its replicas between them (KIP-113).

use std::collections::BTreeMap;

use protocol::{
    BrokerId, TopicPartition,
    api::{
        alter_replica_log_dirs::{
            AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
        },
        describe_log_dirs::{
            DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResult,
        },
    },
};

use super::{Admin, missing_from_response};
use crate::{by_topic::by_topic, error::Error};

impl Admin {
    /// Describes a broker's log directories, with its replicas of `partitions` or, for `None`, all
    /// its replicas. A replica that is moving is also listed in its target, with `is_future_key`.
    ///
    /// # Errors
    /// If the broker does not respond. An offline directory has an error code in its result.
    pub async fn describe_log_dirs(
        &self,
        broker: BrokerId,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<Vec<DescribeLogDirsResult>, Error> {
        let topics = partitions.map(|partitions| {
            let topics = by_topic(partitions.iter().map(|at| (at, at.partition)));
            topics.map(|(topic, partitions)| DescribableLogDirTopic { topic, partitions }).collect()
        });
        let (pool, request) = (self.pool(), DescribeLogDirsRequest { topics });
        let describe = || async {
            let response = self.connection_to(&pool, Some(broker)).await?.call(&request).await?;
            Error::check(response.error_code, format!("broker {broker}"), None)?;
            Ok(response.results)
        };
        self.cluster.retry(describe).await
    }

    /// Starts to move a broker's replicas, each to the log directory with that absolute path. A
    /// replica's current directory cancels its move. [`Admin::describe_log_dirs`] shows the progress.
    ///
    /// # Errors
    /// If the broker does not respond. Each partition has its own result, which is not retried:
    /// LOG_DIR_NOT_FOUND; KAFKA_STORAGE_ERROR if the replica is offline, or the target is offline or
    /// full; INVALID_REPLICA_ASSIGNMENT if the target is cordoned; REPLICA_NOT_AVAILABLE if the
    /// broker has no such replica yet, in which case it remembers the directory.
    pub async fn alter_replica_log_dirs(
        &self,
        broker: BrokerId,
        targets: &BTreeMap<TopicPartition, String>,
    ) -> Result<BTreeMap<TopicPartition, Result<(), Error>>, Error> {
        let mut by_path: BTreeMap<&String, Vec<_>> = BTreeMap::new();
        for (at, path) in targets {
            by_path.entry(path).or_default().push((at, at.partition));
        }
        let dirs = by_path.into_iter().map(|(path, partitions)| {
            let topics = by_topic(partitions);
            let topics =
                topics.map(|(name, partitions)| AlterReplicaLogDirTopic { name, partitions });
            AlterReplicaLogDir { path: path.clone(), topics: topics.collect() }
        });
        let (pool, request) = (self.pool(), AlterReplicaLogDirsRequest { dirs: dirs.collect() });
        let alter =
            || async { self.connection_to(&pool, Some(broker)).await?.call(&request).await };
        let response = self.cluster.retry(alter).await?;

        let missing = targets.keys().map(|at| (at.clone(), Err(missing_from_response(at))));
        let mut results: BTreeMap<_, _> = missing.collect();
        for topic in response.results {
            for result in topic.partitions {
                let (topic, partition) = (topic.topic_name.clone(), result.partition_index);
                let at = TopicPartition { topic, partition };
                let reason = Some(result.refusal_reason.as_str()).filter(|it| !it.is_empty());
                let checked = Error::check(result.error_code, &at, reason);
                results.insert(at, checked);
            }
        }
        Ok(results)
    }
}
