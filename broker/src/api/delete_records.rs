//! DeleteRecords: advances the leader's log start offset, and responds once the followers have
//! advanced theirs (KIP-107).
//!
//! The log start offset is checkpointed periodically. If all replicas crash before the next
//! checkpoint, deleted records can reappear, as in Kafka.

use std::{sync::Arc, time::Duration};

use protocol::{
    ErrorCode, Offset, TopicName,
    api::delete_records::{
        DeleteRecordsPartition, DeleteRecordsPartitionResult, DeleteRecordsRequest,
        DeleteRecordsResponse, DeleteRecordsTopicResult,
    },
};
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::{
    api::{Broker, RequestContext, metadata::is_internal},
    replica_manager::partition::Partition,
    security::{Operation, Resource},
};

/// How often the low watermark is polled. Followers need a fetch or two to advance.
const GLANCE: Duration = Duration::from_millis(10);

/// The upper limit on a request's `timeout_ms`.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// Partitions past this limit are left out of the response: each holds memory while the request
/// waits.
const PARTITIONS_MAX: usize = 100_000;

const NOT_KNOWN: Offset = Offset(-1);

/// A partition and its new log start offset on the leader, which followers may not have reached
/// yet.
type Begun = Result<(Arc<Partition>, Offset), ErrorCode>;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let patience = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let deadline = Instant::now() + patience.min(WAIT_MAX);
    let mut begun: Vec<(TopicName, Vec<(DeleteRecordsPartition, Begun)>)> = Vec::new();
    let partitions: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    if partitions > PARTITIONS_MAX {
        warn!(
            peer = %context.connection.peer,
            partitions,
            limit = PARTITIONS_MAX,
            "DeleteRecords request names too many partitions: ignoring those past the limit"
        );
    }
    let mut left = PARTITIONS_MAX;
    for topic in request.topics {
        let mut partitions = Vec::new();
        for wanted in topic.partitions.into_iter().take(left) {
            let begun = begin(&broker, &context, &topic.name, &wanted);
            partitions.push((wanted, begun));
        }
        left -= partitions.len();
        begun.push((topic.name, partitions));
    }
    let mut topics = Vec::with_capacity(begun.len());
    for (name, begun) in begun {
        let mut partitions = Vec::with_capacity(begun.len());
        for (DeleteRecordsPartition { partition_index, .. }, begun) in begun {
            let (low_watermark, error_code) = match begun {
                Ok((partition, offset)) => until_deleted(&partition, offset, deadline).await,
                Err(error_code) => (NOT_KNOWN, error_code),
            };
            partitions.push(DeleteRecordsPartitionResult {
                partition_index,
                low_watermark,
                error_code,
            });
        }
        topics.push(DeleteRecordsTopicResult { name, partitions });
    }
    DeleteRecordsResponse { topics, ..DeleteRecordsResponse::default() }
}

fn begin(
    broker: &Broker,
    context: &RequestContext,
    topic: &TopicName,
    wanted: &DeleteRecordsPartition,
) -> Begun {
    if !broker.authorize(context, Operation::Delete, Resource::Topic(topic)) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    if is_internal(topic) {
        return Err(ErrorCode::InvalidTopicException);
    }
    let image = broker.image();
    let partition = broker.replicas.partitions.by_name(&image, topic, wanted.partition_index)?;
    let offset = partition.delete_records(wanted.offset)?;
    Ok((partition, offset))
}

/// Waits until the low watermark (the lowest log start offset of the live replicas) reaches
/// `offset`, or the deadline passes.
async fn until_deleted(
    partition: &Partition,
    offset: Offset,
    deadline: Instant,
) -> (Offset, ErrorCode) {
    loop {
        match partition.low_watermark() {
            Ok(low_watermark) if low_watermark >= offset => {
                return (low_watermark, ErrorCode::None);
            }
            Ok(low_watermark) if Instant::now() >= deadline => {
                return (low_watermark, ErrorCode::RequestTimedOut);
            }
            Ok(_) => sleep(GLANCE).await,
            Err(error_code) => return (NOT_KNOWN, error_code),
        }
    }
}
