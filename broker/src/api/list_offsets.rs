//! ListOffsets: a partition's earliest or latest offset, or the first offset at or after a
//! timestamp.

use std::{collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use base::{
    metrics::Waits,
    runtime::YieldBudget,
    security::{Operation, Resource},
};
use futures_util::{StreamExt as _, stream};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicName,
    api::list_offsets::{
        ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest,
        ListOffsetsResponse, ListOffsetsTopic, ListOffsetsTopicResponse,
    },
    bug,
};
use replica::ServedBy;
use replica_manager::partition::{FetchIsolation, OffsetSpec, TimestampAndOffset};
use tokio::time::Instant;

use super::shared::topic_access;
use crate::api::{
    Broker, RequestContext,
    dispatch::{Reply, time_suspensions},
};

/// The first version whose client understands OFFSET_NOT_AVAILABLE (KIP-207).
const OFFSET_NOT_AVAILABLE_FROM: i16 = 5;

/// How many partitions are searched at once on a broker with tiered storage. Each search may wait for
/// three requests to the store.
const TIERED_LOOKUPS_MAX: usize = 32;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ListOffsetsRequest,
) -> (Reply<ListOffsetsResponse>, Waits) {
    let (started_at, mut waits) = (Instant::now(), Waits::default());
    let served_by = ServedBy::for_replica(request.replica_id);
    let isolation = match served_by {
        // Unlike its Fetch, the debugging replica's ListOffsets sees the whole log, as in Kafka.
        ServedBy::AnyReplica => FetchIsolation::LogEnd,
        ServedBy::Leader | ServedBy::InSyncReplica => {
            FetchIsolation::for_request(request.replica_id, request.isolation_level)
        }
    };
    // Only a replica sees uncommitted records. As in Fetch, it needs no right on the topic.
    let is_replica = isolation == FetchIsolation::LogEnd;
    let is_node =
        is_replica && context.allows(&broker, Operation::ClusterAction, Resource::Cluster);

    let remote_timeout =
        u64::try_from(request.timeout_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis);
    let duplicates = duplicate_partitions(&request);
    let mut budget = YieldBudget::start();
    let (broker, context, duplicates) = (&*broker, &context, &duplicates);
    let (mut topics, mut lookups) = (Vec::with_capacity(request.topics.len()), Vec::new());
    for (position, ListOffsetsTopic { name, partitions }) in request.topics.into_iter().enumerate()
    {
        let authorized = match is_replica {
            true => is_node.then_some(()).ok_or(ErrorCode::TopicAuthorizationFailed),
            false => topic_access::authorize(broker, context, Operation::Describe, &name),
        };
        lookups.extend(partitions.into_iter().map(|it| (position, name.clone(), authorized, it)));
        topics.push(ListOffsetsTopicResponse { name, partitions: Vec::new() });
    }
    let look_up = |(position, name, authorized, requested): (
        usize,
        TopicName,
        Result<(), ErrorCode>,
        ListOffsetsPartition,
    )| async move {
        let mut waits = Waits::default();
        let found = if let Err(error) = authorized {
            Err(error)
        } else if duplicates.contains(&(name.clone(), requested.partition_index)) {
            Err(ErrorCode::InvalidRequest)
        } else {
            find(
                broker,
                context,
                &name,
                &requested,
                isolation,
                served_by,
                started_at,
                remote_timeout,
                &mut waits,
            )
            .await
        };
        (position, partition_response(&requested, found), waits.remote)
    };
    let concurrency = if broker.replicas.remote.is_some() { TIERED_LOOKUPS_MAX } else { 1 };
    let mut lookups = stream::iter(lookups).map(look_up).buffered(concurrency);
    while let Some((position, response, waited)) = lookups.next().await {
        budget.maybe_yield().await;
        topics[position].partitions.push(response);
        waits.remote += waited;
    }

    (Reply::Now(ListOffsetsResponse { topics, ..ListOffsetsResponse::default() }), waits)
}

/// The partitions that a request lists more than once. They are rejected: each lookup may read from
/// disk, and one request must not trigger millions.
fn duplicate_partitions(request: &ListOffsetsRequest) -> BTreeSet<(TopicName, PartitionIndex)> {
    let mut seen = BTreeSet::new();
    let topics = request.topics.iter();
    let all = topics.flat_map(|topic| {
        topic.partitions.iter().map(|requested| (topic.name.clone(), requested.partition_index))
    });
    all.filter(|partition| !seen.insert(partition.clone())).collect()
}

async fn find(
    broker: &Broker,
    context: &RequestContext,
    topic: &TopicName,
    requested: &ListOffsetsPartition,
    isolation: FetchIsolation,
    served_by: ServedBy,
    started_at: Instant,
    remote_timeout: Option<Duration>,
    waits: &mut Waits,
) -> Result<Option<TimestampAndOffset>, ErrorCode> {
    let at = OffsetSpec::from_request(requested.timestamp, context.api_version)?;
    let partition =
        broker.replicas.partitions.by_name(&broker.image(), topic, requested.partition_index)?;
    let find = || {
        partition.find_offset(
            at,
            isolation,
            served_by,
            requested.current_leader_epoch,
            started_at,
            remote_timeout,
        )
    };
    let found = match find().await {
        // A newer leader may have a matching record. Confirm leadership before reporting none.
        Ok(None)
            if matches!(at, OffsetSpec::Time(_) | OffsetSpec::MaxTimestamp)
                && !bug!(DeposedLeaderReportsOutOfRange) =>
        {
            time_suspensions(
                pin!(broker.read_barrier.wait_unless_quorum_is_down(started_at)),
                &mut waits.remote,
            )
            .await?;
            find().await
        }
        found => found,
    };
    found.map_err(|error| match error {
        // Older clients retry this code instead.
        ErrorCode::OffsetNotAvailable if context.api_version < OFFSET_NOT_AVAILABLE_FROM => {
            ErrorCode::LeaderNotAvailable
        }
        error => error,
    })
}

fn partition_response(
    requested: &ListOffsetsPartition,
    found: Result<Option<TimestampAndOffset>, ErrorCode>,
) -> ListOffsetsPartitionResponse {
    let (error_code, found) = match found {
        Ok(found) => (ErrorCode::None, found),
        Err(error) => (error, None),
    };
    // No record at or after the timestamp is not an error: the offset and timestamp are -1.
    let found = found.unwrap_or(TimestampAndOffset {
        timestamp: Timestamp(-1),
        offset: Offset(-1),
        leader_epoch: LeaderEpoch(-1),
    });
    ListOffsetsPartitionResponse {
        partition_index: requested.partition_index,
        error_code,
        timestamp: found.timestamp,
        offset: found.offset,
        leader_epoch: found.leader_epoch,
    }
}
