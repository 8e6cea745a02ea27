//! DeleteRecords: the leader begins its log later, and answers when its followers do too.
//!
//! Where a log begins is written down now and then. If all replicas end before that, what was deleted may be there
//! again, as in Kafka.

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

/// How often it's looked whether followers have followed: they need a fetch or two.
const GLANCE: Duration = Duration::from_millis(10);

/// No request waits longer than this, whatever it says.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// What a request names beyond that is left out of its answer: it's remembered for as long as the followers need.
const PARTITIONS_MAX: usize = 100_000;

const NOT_KNOWN: Offset = Offset(-1);

/// What was deleted here, and isn't everywhere yet.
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

/// Waits until every replica in service begins at the offset or later, as long as there is time.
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
