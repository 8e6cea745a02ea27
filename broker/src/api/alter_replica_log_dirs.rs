//! AlterReplicaLogDirs: starts to move replicas to other log directories of this broker (KIP-113).
//! DescribeLogDirs shows the progress.

use std::{collections::BTreeMap, sync::Arc};

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode, TopicName, TopicPartition,
    api::alter_replica_log_dirs::{
        AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
        AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse,
    },
};

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    // As in Kafka, the last directory wins for a partition that is listed twice.
    let mut paths = BTreeMap::new();
    for dir in &request.dirs {
        for topic in &dir.topics {
            let name = |index: &_| TopicPartition { topic: topic.name.clone(), partition: *index };
            paths.extend(topic.partitions.iter().map(|index| (name(index), dir.path.as_str())));
        }
    }
    let mut topics: BTreeMap<TopicName, Vec<_>> = BTreeMap::new();
    let mut respond = |name: TopicPartition, error_code, reason: &str| {
        topics.entry(name.topic).or_default().push(AlterReplicaLogDirPartitionResult {
            partition_index: name.partition,
            error_code,
            refusal_reason: reason.to_owned(),
        });
    };
    if context.allows(&broker, Operation::Alter, Resource::Cluster) {
        let (image, replicas) = (broker.image(), &broker.replicas);
        for (name, result) in replicas.log_dirs.request_moves(&image, &replicas.partitions, paths) {
            match result {
                Ok(()) => respond(name, ErrorCode::None, ""),
                Err(refusal) => respond(name, refusal.error_code(), refusal.reason()),
            }
        }
    } else {
        paths.into_keys().for_each(|name| respond(name, ErrorCode::ClusterAuthorizationFailed, ""));
    }
    let result =
        |(topic_name, partitions)| AlterReplicaLogDirTopicResult { topic_name, partitions };
    let results = topics.into_iter().map(result).collect();
    AlterReplicaLogDirsResponse { results, ..AlterReplicaLogDirsResponse::default() }
}
