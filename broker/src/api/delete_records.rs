//! DeleteRecords: advances the leader's log start offset, and responds once the followers have
//! advanced theirs (KIP-107).
//!
//! Each replica stores the offset before it acknowledges it.

use std::{sync::Arc, time::Duration};

use base::security::{Operation, Resource};
use futures_util::{StreamExt as _, stream};
use protocol::{
    ErrorCode, Offset, PartitionIndex, TopicName,
    api::delete_records::{
        DeleteRecordsPartition, DeleteRecordsPartitionResult, DeleteRecordsRequest,
        DeleteRecordsResponse, DeleteRecordsTopicResult,
    },
};
use replica_manager::partition::Partition;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::api::{Broker, RequestContext, metadata::is_internal};

/// How often the low watermark is polled. Followers need a fetch or two to advance.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The upper limit on a request's `timeout_ms`.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// Partitions past this limit are left out of the response: each holds memory while the request
/// waits.
const PARTITIONS_MAX: usize = 100_000;

/// The partitions of one request that store their log start offsets at a time. Each takes a thread.
const CONCURRENT_WAITS_MAX: usize = 16;

const UNKNOWN_OFFSET: Offset = Offset(-1);

/// A partition and its new log start offset on the leader, which followers may not have reached
/// yet.
type LocalResult = Result<(Arc<Partition>, Offset), ErrorCode>;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let deadline = Instant::now() + timeout.min(WAIT_MAX);
    let mut pending: Vec<(TopicName, Vec<(DeleteRecordsPartition, LocalResult)>)> = Vec::new();
    let partitions: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    if partitions > PARTITIONS_MAX {
        warn!(
            peer = %context.connection.peer,
            partitions,
            limit = PARTITIONS_MAX,
            "DeleteRecords request names too many partitions: ignoring those past the limit"
        );
    }
    let mut remaining = PARTITIONS_MAX;
    for topic in request.topics {
        let mut partitions = Vec::new();
        for requested in topic.partitions.into_iter().take(remaining) {
            let pending = delete_on_leader(&broker, &context, &topic.name, &requested);
            partitions.push((requested, pending));
        }
        remaining -= partitions.len();
        pending.push((topic.name, partitions));
    }

    let counts: Vec<_> = pending.iter().map(|(name, all)| (name.clone(), all.len())).collect();
    let deletions: Vec<_> = pending.into_iter().flat_map(|(_, partitions)| partitions).collect();
    let waits = stream::iter(deletions)
        .map(|(requested, local)| result_of(requested.partition_index, local, deadline));
    let results: Vec<_> = waits.buffered(CONCURRENT_WAITS_MAX).collect().await;

    let mut results = results.into_iter();
    let topic_result = |(name, count)| DeleteRecordsTopicResult {
        name,
        partitions: results.by_ref().take(count).collect(),
    };
    let topics = counts.into_iter().map(topic_result).collect();
    DeleteRecordsResponse { topics, ..DeleteRecordsResponse::default() }
}

fn delete_on_leader(
    broker: &Broker,
    context: &RequestContext,
    topic: &TopicName,
    requested: &DeleteRecordsPartition,
) -> LocalResult {
    if !context.allows(broker, Operation::Delete, Resource::Topic(topic)) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    if is_internal(topic)
        || topic.as_str() == ::metadata::SCHEMAS_TOPIC && broker.image().has_registry()
    {
        return Err(ErrorCode::InvalidTopicException);
    }
    let image = broker.image();
    let partition = broker.replicas.partitions.by_name(&image, topic, requested.partition_index)?;
    let offset = partition.delete_records(requested.offset)?;
    Ok((partition, offset))
}

async fn result_of(
    partition_index: PartitionIndex,
    local: LocalResult,
    deadline: Instant,
) -> DeleteRecordsPartitionResult {
    let (low_watermark, error_code) = match local {
        Ok((partition, offset)) => wait_for_low_watermark(&partition, offset, deadline).await,
        Err(error_code) => (UNKNOWN_OFFSET, error_code),
    };
    DeleteRecordsPartitionResult { partition_index, low_watermark, error_code }
}

/// Waits until the low watermark (the lowest log start offset of the live replicas) reaches
/// `offset`, or the deadline passes.
async fn wait_for_low_watermark(
    partition: &Arc<Partition>,
    offset: Offset,
    deadline: Instant,
) -> (Offset, ErrorCode) {
    loop {
        match partition.low_watermark() {
            Ok(low_watermark) if low_watermark >= offset => {
                return match partition.store_log_start().await {
                    Ok(()) => (low_watermark, ErrorCode::None),
                    Err(refusal) => (UNKNOWN_OFFSET, refusal.into()),
                };
            }
            Ok(low_watermark) if Instant::now() >= deadline => {
                return (low_watermark, ErrorCode::RequestTimedOut);
            }
            Ok(_) => sleep(POLL_INTERVAL).await,
            Err(error_code) => return (UNKNOWN_OFFSET, error_code),
        }
    }
}
