//! DescribeReplicas (an Ottla extension): the offsets and leader epochs of this broker's replicas of
//! one topic, and the state of their tiering.
//!
//! The text of a tiering problem names objects and the store's address, so it needs Describe on the
//! cluster, like the paths of DescribeLogDirs.

use std::{collections::BTreeMap, sync::Arc};

use base::{
    runtime::YieldBudget,
    security::{Operation, Resource},
};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp, TopicName, TopicPartition,
    api::describe_replicas::{
        DescribeReplicasRequest, DescribeReplicasResponse, DescribedRemoteLog, DescribedReplica,
        PARTITIONS_MAX,
    },
};
use replica::ServedBy;
use replica_manager::partition::{FetchIsolation, OffsetSpec, Partition, ReplicaStatus};
use tokio::time::Instant;

use crate::api::{Broker, RequestContext};

/// The limit on topics whose problems a response describes. The others are counted.
const PROBLEM_TOPICS_MAX: usize = 5;

const NO_STORE: &str = "has replicas of a tiered topic, but no object store: set \
    remote.log.storage.system.enable and ottla.remote.storage.url, and restart it";

const HIDDEN_PROBLEM: &str = "tiering has failed; the cause needs Describe on the cluster";

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeReplicasRequest,
) -> DescribeReplicasResponse {
    let refusal = |error_code| DescribeReplicasResponse { error_code, ..Default::default() };
    if request.lists_tiering_problems {
        if !context.allows(&broker, Operation::Describe, Resource::Cluster) {
            return refusal(ErrorCode::ClusterAuthorizationFailed);
        }
        let tiering_problems = tiering_problems(&broker, &context).await;
        let clock_skew_ms = broker.cluster.clock.lasting_skew_ms();
        return DescribeReplicasResponse {
            tiering_problems,
            clock_skew_ms,
            network_problems: network_problems(&broker),
            ..Default::default()
        };
    }

    let image = broker.cluster.metadata.owned_image();
    let Some(topic) = image.topics().by_id(request.topic_id) else {
        return refusal(ErrorCode::UnknownTopicId);
    };
    if !context.allows(&broker, Operation::Describe, Resource::Topic(&topic.name)) {
        return refusal(ErrorCode::TopicAuthorizationFailed);
    }
    if request.partitions.len() > PARTITIONS_MAX {
        return refusal(ErrorCode::InvalidRequest);
    }

    let shows_cause = context.may_see(&broker, Operation::Describe, Resource::Cluster);
    let (started_at, mut budget) = (Instant::now(), YieldBudget::start());
    let mut replicas = Vec::with_capacity(request.partitions.len());
    for partition_index in request.partitions {
        budget.maybe_yield().await;
        let partition = broker.replicas.partitions.by_id(&image, topic.id, partition_index);
        let max_timestamp = match &partition {
            Ok(partition) if request.include_max_timestamp => {
                max_timestamp(partition, started_at).await
            }
            _ => Timestamp(-1),
        };

        let described = partition.and_then(|partition| {
            let remote_log = remote_log(&partition, shows_cause);
            let described = partition.describe(request.include_epochs)?;
            Ok(DescribedReplica { remote_log, max_timestamp, ..described })
        });
        replicas.push(described.unwrap_or_else(|error_code| DescribedReplica {
            partition_index,
            error_code,
            ..DescribedReplica::default()
        }));
    }
    DescribeReplicasResponse { replicas, ..Default::default() }
}

/// The largest timestamp in this replica's log; -1 if it is empty or unreadable.
async fn max_timestamp(partition: &Arc<Partition>, started_at: Instant) -> Timestamp {
    let finding = partition.find_offset(
        OffsetSpec::MaxTimestamp,
        FetchIsolation::LogEnd,
        ServedBy::AnyReplica,
        LeaderEpoch(-1),
        started_at,
        None,
    );
    finding.await.ok().flatten().map_or(Timestamp(-1), |found| found.timestamp)
}

fn remote_log(partition: &Partition, shows_cause: bool) -> Option<DescribedRemoteLog> {
    let status = partition.tier_status()?;
    let signed = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    Some(DescribedRemoteLog {
        is_waiting: !matches!(partition.status(), ReplicaStatus::Leader { .. }),
        log_start_offset: status.log_start_offset,
        tiered_offset: status.tiered_offset.unwrap_or(Offset(-1)),
        size_bytes: signed(status.remote_bytes),
        segments: signed(status.remote_segments),
        lag_bytes: signed(status.lag_bytes),
        lag_segments: signed(status.lag_segments),
        problem: status.problem.map(|it| if shows_cause { it } else { HIDDEN_PROBLEM.to_owned() }),
    })
}

/// One line for the names that do not resolve, and one for the brokers that are unreachable.
fn network_problems(broker: &Broker) -> Vec<String> {
    let resolver = broker.env.net.resolver();
    let failed_lookup = |host: String| resolver?.failure(&host).map(|cause| (host, cause));
    let lookups: Vec<_> = broker.peer_hosts().into_iter().filter_map(failed_lookup).collect();
    describe_network_problems(&lookups, &broker.cluster.reachability.failures())
}

fn describe_network_problems(
    lookups: &[(String, String)],
    peers: &[(BrokerId, String)],
) -> Vec<String> {
    let others =
        |count: usize| if count > 1 { format!(" and {} more", count - 1) } else { String::new() };

    let lookups = lookups.first().map(|(host, cause)| {
        format!("cannot resolve {host}{}: {cause}; check DNS on that node", others(lookups.len()))
    });
    let peers = peers.first().map(|(id, cause)| {
        format!(
            "cannot connect to broker {id}{}: {cause}; check the advertised address, its DNS record \
             and firewalls",
            others(peers.len())
        )
    });
    lookups.into_iter().chain(peers).collect()
}

async fn tiering_problems(broker: &Broker, context: &RequestContext) -> Vec<String> {
    let hosted = broker.replicas.partitions.all();
    // A follower has no status, but needs the store as well.
    if broker.replicas.remote.is_none() {
        return Vec::from_iter(hosted.iter().any(|it| it.is_tiered()).then(|| NO_STORE.to_owned()));
    }
    let (mut budget, mut partitions) = (YieldBudget::start(), BTreeMap::new());
    for partition in hosted {
        budget.maybe_yield().await;
        if let Some(problem) = partition.tier_status().and_then(|status| status.problem)
            && context.may_see(broker, Operation::Describe, Resource::Topic(partition.topic()))
        {
            partitions.insert(partition.name().clone(), problem);
        }
    }
    describe_problems(broker.metrics.remote.failure(), &partitions)
}

/// One line for the store, and one for each topic with the problem of its first partition.
fn describe_problems(
    store_failure: Option<String>,
    partitions: &BTreeMap<TopicPartition, String>,
) -> Vec<String> {
    let mut lines = Vec::from_iter(store_failure.map(|error| {
        format!(
            "has a failing object store: {error}. Its disks grow until the store works; \
             `ottla doctor` on that node tests the bucket"
        )
    }));
    let mut topics: BTreeMap<&TopicName, (usize, &TopicPartition, &String)> = BTreeMap::new();
    for (at, problem) in partitions {
        topics.entry(&at.topic).or_insert((0, at, problem)).0 += 1;
    }
    for (topic, (count, first, problem)) in topics.iter().take(PROBLEM_TOPICS_MAX) {
        let others = if *count > 1 { format!(" and {} more", count - 1) } else { String::new() };
        lines.push(format!(
            "has a tiering problem in {topic}-{}{others}: {problem}; see `ottla topic explain {topic}`",
            first.partition
        ));
    }
    if let more @ 1.. = topics.len().saturating_sub(PROBLEM_TOPICS_MAX) {
        lines.push(format!("has tiering problems in {more} more of its topics"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use protocol::PartitionIndex;

    use super::*;

    #[test]
    fn network_problems_name_the_first_node_and_count_the_others() {
        assert!(describe_network_problems(&[], &[]).is_empty());

        let lookups = ["a", "b"].map(|host| (host.to_owned(), "no such name".to_owned()));
        let lines = describe_network_problems(&lookups, &[(BrokerId(3), "refused".to_owned())]);
        assert!(lines[0].starts_with("cannot resolve a and 1 more: no such name;"), "{lines:#?}");
        assert!(lines[1].starts_with("cannot connect to broker 3: refused;"), "{lines:#?}");
    }

    #[test]
    fn problems_are_grouped_by_topic_and_limited() {
        assert!(describe_problems(None, &BTreeMap::new()).is_empty());
        let topics = ["a", "a", "b", "c", "d", "e", "f", "g"].into_iter().zip(0..);
        let partitions = topics.map(|(topic, index)| {
            let at = TopicPartition { topic: topic.into(), partition: PartitionIndex(index) };
            (at, format!("cause {index}"))
        });
        let lines = describe_problems(Some("403".to_owned()), &partitions.collect());
        assert_eq!(lines.len(), 1 + PROBLEM_TOPICS_MAX + 1, "{lines:#?}");
        assert!(lines[0].starts_with("has a failing object store: 403."), "{lines:#?}");
        assert!(lines[1].contains("a-0 and 1 more: cause 0;"), "{lines:#?}");
        assert!(lines[2].contains("b-2: cause 2;"), "{lines:#?}");
        assert_eq!(lines[6], "has tiering problems in 2 more of its topics");
    }
}
