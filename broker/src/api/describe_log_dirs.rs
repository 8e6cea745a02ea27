//! DescribeLogDirs: this broker's log directories, with their free space and the size of each
//! replica. A replica that is moving is also listed in its target directory, as a future replica.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, absolute},
    sync::Arc,
};

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode, PartitionIndex, TopicName,
    api::describe_log_dirs::{
        DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse,
        DescribeLogDirsResult, DescribeLogDirsTopic, SetAsideRecords,
    },
};
use replica_manager::log_dirs::{DiskSpaceState, LogDirHandle};

use crate::api::{Broker, RequestContext};

type Logs = BTreeMap<TopicName, Vec<DescribeLogDirsPartition>>;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    if !context.allows(&broker, Operation::Describe, Resource::Cluster) {
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        return DescribeLogDirsResponse { error_code, ..DescribeLogDirsResponse::default() };
    }
    let requested: Option<BTreeSet<(TopicName, PartitionIndex)>> = request.topics.map(|topics| {
        let partitions = topics.into_iter().flat_map(|topic| {
            topic.partitions.into_iter().map(move |index| (topic.topic.clone(), index))
        });
        partitions.collect()
    });
    let mut logs = logs_by_dir(&broker, requested.as_ref());
    let mut results = Vec::new();
    for path in &broker.config.log_dirs {
        let dir = broker.replicas.log_dirs.all().iter().find(|dir| dir.path() == path);
        results.push(describe(path, dir, logs.remove(path.as_path()).unwrap_or_default()));
    }
    DescribeLogDirsResponse { results, ..DescribeLogDirsResponse::default() }
}

fn logs_by_dir(
    broker: &Broker,
    requested: Option<&BTreeSet<(TopicName, PartitionIndex)>>,
) -> BTreeMap<Box<Path>, Logs> {
    let mut by_dir: BTreeMap<_, Logs> = BTreeMap::new();
    // Read before the directories, so that a replica that switches meanwhile does not look cancelled.
    let moves = broker.replicas.log_dirs.moves.all();
    for partition in broker.replicas.partitions.all() {
        let (topic, index) = (partition.topic(), partition.name().partition);
        if requested.is_some_and(|requested| !requested.contains(&(topic.clone(), index))) {
            continue;
        }
        let size = i64::try_from(partition.size_in_bytes()).unwrap_or(i64::MAX);
        let dir = partition.log_dir();
        let logs = by_dir.entry(dir.path().into()).or_default();
        logs.entry(topic.clone()).or_default().push(DescribeLogDirsPartition {
            partition_index: index,
            partition_size: size,
            offset_lag: i64::try_from(partition.status().lag()).unwrap_or(i64::MAX),
            is_future_key: false,
        });
        let Some(future) = moves.get(&partition.key()) else { continue };
        let target = future.target.map(|target| &broker.replicas.log_dirs.all()[target]);
        if let Some(target) = target.filter(|target| !Arc::ptr_eq(target, dir)) {
            let logs = by_dir.entry(target.path().into()).or_default();
            logs.entry(topic.clone()).or_default().push(DescribeLogDirsPartition {
                partition_index: index,
                partition_size: i64::try_from(future.copied_bytes).unwrap_or(i64::MAX),
                offset_lag: partition.copy_lag(future.copied_end),
                is_future_key: true,
            });
        }
    }
    by_dir
}

/// Describes a configured log directory. `dir` is `None` if it failed to open at startup.
fn describe(path: &Path, dir: Option<&Arc<LogDirHandle>>, logs: Logs) -> DescribeLogDirsResult {
    let log_dir = absolute(path).as_deref().unwrap_or(path).display().to_string();
    let Some(dir) = dir.filter(|dir| !dir.is_offline()) else {
        let error_code = ErrorCode::KafkaStorageError;
        return DescribeLogDirsResult { error_code, log_dir, ..DescribeLogDirsResult::default() };
    };
    let bytes = |bytes: Option<u64>| bytes.map_or(-1, |it| i64::try_from(it).unwrap_or(i64::MAX));
    let topics =
        logs.into_iter().map(|(name, partitions)| DescribeLogDirsTopic { name, partitions });
    let set_aside = dir.trash.set_aside().into_iter().map(|entry| SetAsideRecords {
        path: entry.path.display().to_string(),
        bytes: bytes(Some(entry.bytes)),
        expires_at_ms: entry.expires_at.map_or(-1, |at| at.0),
    });
    DescribeLogDirsResult {
        error_code: ErrorCode::None,
        log_dir,
        topics: topics.collect(),
        total_bytes: bytes(dir.space().map(|space| space.total)),
        usable_bytes: bytes(dir.space().map(|space| space.free)),
        is_cordoned: dir.is_cordoned(),
        set_aside: set_aside.collect(),
        is_full: dir.disk_space_state() < DiskSpaceState::Normal,
    }
}
