//! Produce: appends one batch to each requested partition.
//!
//! Appends run on the connection's task, in request order. With acks=all the response is deferred
//! until the high watermark passes the batch. Batches are never copied: the request frame is made
//! mutable again, and twelve bytes (base offset and leader epoch) are patched in place. Only
//! segment rolls, the validation of large compressed batches and the verification of a transaction's
//! first batch run elsewhere, and the task awaits them, which preserves the order.

mod transactional;

use std::{ops::Range, sync::Arc, time::Duration};

use base::{
    metrics::Waits,
    runtime::YieldBudget,
    security::{Operation, Resource},
};
use bytes::{Bytes, BytesMut};
use protocol::{
    ApiKey, ErrorCode, Offset, PartitionIndex, Timestamp,
    api::produce::{
        BatchIndexAndErrorMessage, PartitionProduceResponse, ProduceRequest, ProduceResponse,
        TopicProduceData, TopicProduceResponse,
    },
    records::BatchHeader,
};
use replica_manager::partition::{
    Acks, AppendInfo, AppendResult, Partition, ProduceContext, RecordError, RefusedBatch,
};
use smallvec::SmallVec;
use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until},
};

use super::shared::{
    current_leaders::add_to_produce,
    topic_access::{TopicRef, authorize_named},
};
use crate::api::{
    Broker, RequestContext,
    dispatch::{Reply, time_suspensions},
    metadata::is_internal,
};
use transactional::Verified;

/// The first version that allows zstd (KIP-110).
const ZSTD_FROM: i16 = 7;

/// The first version that names topics by id.
const TOPIC_ID_FROM: i16 = 13;

/// The only client id that may produce to internal topics, for manual repairs.
const ADMIN_CLIENT: &str = "__admin_client";

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    mut request: ProduceRequest,
    frame: Bytes,
) -> (Reply<ProduceResponse>, Waits) {
    let acks = Acks::try_from(request.acks);
    let request_bytes = frame.len();
    let batches = reclaim(frame, &mut request);

    // Clients do not retry the refusal of a read-only topic, and may have learned of its promotion, or of the
    // end of its restore, before this broker.
    if has_read_only_topic(&broker, &context, &request) {
        let barrier = broker.read_barrier.wait_unless_quorum_is_down(Instant::now());
        let _unconfirmed = Box::pin(barrier).await;
    }

    // A transactional batch needs its coordinator's confirmation that the partition is part of the
    // transaction (KIP-890).
    let mut waits = Waits::default();
    let verified = match (&request.transactional_id, acks) {
        (Some(id), Ok(_)) => {
            // Boxed, to keep the future of a produce request small.
            let mut verifying =
                Box::pin(transactional::verify(&broker, &context, &request, id, &batches));
            time_suspensions(verifying.as_mut(), &mut waits.remote).await
        }
        _ => Vec::new(),
    };

    // Append the batches in request order. Each partition succeeds or fails on its own.
    let mut verified = verified.into_iter();
    let mut batches = batches.into_iter();
    let mut budget = YieldBudget::start();
    let mut ack_waits = AckWaits::new();
    let mut responses = Vec::with_capacity(request.topic_data.len());
    for topic in request.topic_data {
        let mut partition_responses = Vec::with_capacity(topic.partition_data.len());
        let authorized = authorize_topic(&broker, &context, &topic);
        if topic.partition_data.is_empty() {
            budget.maybe_yield().await;
        }

        for partition in &topic.partition_data {
            budget.maybe_yield().await;
            let batch = batches.next().expect("`reclaim` yields one item per partition");
            let appended = match acks {
                Ok(acks) => {
                    let verified = verified.next().unwrap_or_else(|| without_id(batch.as_ref()));
                    let destination = Destination::new(&topic, partition.index, authorized);
                    let appender =
                        Appender { broker: &broker, context: &context, acks, request_bytes };
                    appender.append(&destination, batch, verified).await
                }
                Err(error) => Err(RefusedBatch::from(error)),
            };

            let PartitionOutcome { response, ack } = respond(partition.index, appended);
            if let Some(receiver) = ack {
                ack_waits.push(AckWait {
                    topic_position: responses.len(),
                    partition_position: partition_responses.len(),
                    receiver,
                });
            }
            partition_responses.push(response);
        }

        responses.push(TopicProduceResponse {
            name: topic.name,
            topic_id: topic.topic_id,
            partition_responses,
        });
    }
    let mut response = ProduceResponse { responses, ..ProduceResponse::default() };

    if acks == Ok(Acks::None) {
        return (reply_without_acks(&broker, &response), waits);
    }
    if ack_waits.is_empty() {
        add_to_produce(&broker.image(), &context.connection.listener, &mut response);
        return (Reply::Now(response), waits);
    }

    // Only the response waits for the acknowledgements: the connection's next request can start.
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let deadline = Instant::now() + timeout;
    let acknowledged = Box::pin(async move {
        wait_for_acks(&mut response, ack_waits, deadline).await;
        add_to_produce(&broker.image(), &context.connection.listener, &mut response);
        response
    });
    (Reply::Later(acknowledged), waits)
}

/// Takes the frame back from the decoded request, as one mutable slice per partition, in request
/// order. Copies only if the frame is still shared.
fn reclaim(frame: Bytes, request: &mut ProduceRequest) -> SmallVec<[Option<BytesMut>; 1]> {
    // The frame can become mutable only once the request holds no slice of it. Replace each slice
    // with its position.
    let frame_start = frame.as_ptr() as usize;
    let mut ranges = SmallVec::<[Option<Range<usize>>; 1]>::new();
    for partition in request.topic_data.iter_mut().flat_map(|topic| &mut topic.partition_data) {
        // An empty slice has no position in the frame, and is as invalid as null.
        let records = partition.records.take().filter(|records| !records.is_empty());
        ranges.push(records.map(|records| {
            let start = records.as_ptr() as usize - frame_start;
            start..start + records.len()
        }));
    }

    // Split the frame at those positions.
    let mut rest = frame.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..]));
    let mut rest_start = 0;
    let mut batches = SmallVec::with_capacity(ranges.len());
    for range in ranges {
        let Some(range) = range else {
            batches.push(None);
            continue;
        };
        let _before_batch = rest.split_to(range.start - rest_start);
        batches.push(Some(rest.split_to(range.len())));
        rest_start = range.end;
    }
    batches
}

/// The partition that a batch is for. The request names its topic either by name or by id.
struct Destination<'a> {
    topic: &'a protocol::TopicName,
    topic_id: protocol::TopicId,
    partition: PartitionIndex,
    /// The result of [`authorize_topic`].
    authorized: Result<(), ErrorCode>,
}

impl<'a> Destination<'a> {
    fn new(
        topic: &'a TopicProduceData,
        partition: PartitionIndex,
        authorized: Result<(), ErrorCode>,
    ) -> Self {
        Self { topic: &topic.name, topic_id: topic.topic_id, partition, authorized }
    }
}

/// Checks Write once for all partitions of a topic.
fn authorize_topic(
    broker: &Broker,
    context: &RequestContext,
    topic: &TopicProduceData,
) -> Result<(), ErrorCode> {
    let topic = if context.api_version >= TOPIC_ID_FROM {
        TopicRef::Id(topic.topic_id)
    } else {
        TopicRef::Name(&topic.name)
    };
    authorize_named(broker, context, Operation::Write, topic)
}

/// A request without a transactional id cannot be authorized for a transactional batch.
fn without_id(batch: Option<&BytesMut>) -> Verified {
    match transactional::header(batch) {
        Some(_) => Err(ErrorCode::TransactionalIdAuthorizationFailed.into()),
        None => Ok(None),
    }
}

/// Appends the batches of one request.
struct Appender<'a> {
    broker: &'a Broker,
    context: &'a RequestContext,
    acks: Acks,
    /// The size of the whole request.
    request_bytes: usize,
}

impl Appender<'_> {
    /// Appends a batch, unless it would overtake an earlier rejected batch of the same producer.
    async fn append(
        &self,
        destination: &Destination<'_>,
        batch: Option<BytesMut>,
        verified: Verified,
    ) -> Result<AppendResult, RefusedBatch> {
        // Only an idempotent producer's batches have sequences that show their order.
        let header = batch.as_ref().and_then(|batch| BatchHeader::parse(batch).ok());
        let Some(header) = header.filter(BatchHeader::has_producer_id) else {
            return self.try_append(destination, batch, verified, false).await;
        };

        let key = (
            destination.topic.clone(),
            destination.topic_id,
            destination.partition,
            header.producer_id,
        );
        let connection = &self.context.connection_state;
        let refused = || connection.refused_batches.lock();
        let follows_refused = refused().has_earlier_rejection(&key, &header, connection.age());

        let appended = self.try_append(destination, batch, verified, follows_refused).await;
        match &appended {
            Ok(_) => refused().clear(&key),
            Err(refusal) => {
                refused().record_rejection(key, &header, refusal.error, connection.age());
            }
        }
        appended
    }

    async fn try_append(
        &self,
        destination: &Destination<'_>,
        batch: Option<BytesMut>,
        verified: Verified,
        follows_refused: bool,
    ) -> Result<AppendResult, RefusedBatch> {
        let Self { broker, context, acks, request_bytes } = *self;

        // As in Kafka, the transactional id is authorized before the topic.
        let unauthorized = ErrorCode::TransactionalIdAuthorizationFailed;
        if verified.as_ref().is_err_and(|refusal| refusal.error == unauthorized) {
            return Err(unauthorized.into());
        }

        let partition = writable_partition(broker, context, destination)?;
        let Some(batch) = batch else {
            let message = "Produce requests must contain one record batch a partition";
            return Err(RefusedBatch::new(ErrorCode::InvalidRecord, message));
        };

        let (topic_id, index) = partition.key();
        let restored = broker.image().restorations().partition(topic_id, index);
        let terms = ProduceContext {
            zstd_allowed: context.api_version >= ZSTD_FROM,
            follows_refused,
            restored_in: restored.map(|restored| restored.first_leader_epoch),
            protocol: transactional::protocol(context),
            verification: verified?,
            schemas: Some(&*broker.schemas),
            request_bytes,
        };
        partition
            .append(&broker.replicas.batch_validator, batch, acks, terms, broker.env.clock.now())
            .await
    }
}

/// The hosted partition that a batch is for, if the client may write to it.
fn writable_partition(
    broker: &Broker,
    context: &RequestContext,
    destination: &Destination<'_>,
) -> Result<Arc<Partition>, RefusedBatch> {
    destination.authorized?;

    let partitions = &broker.replicas.partitions;
    let image = broker.image();
    let partition = if context.api_version >= TOPIC_ID_FROM {
        partitions.by_id(&image, destination.topic_id, destination.partition)?
    } else {
        partitions.by_name(&image, destination.topic, destination.partition)?
    };

    // While the built-in schema registry is on, its topic is protected like an internal one: a
    // second registry that wrote to it would give out the same ids.
    let is_schemas_topic = partition.topic().as_str() == ::metadata::SCHEMAS_TOPIC;
    let registry_broker = if is_schemas_topic { image.registry_broker() } else { None };
    if is_internal(partition.topic()) || registry_broker.is_some() {
        if context.client_id.as_deref() != Some(ADMIN_CLIENT) {
            let message = registry_broker.map(|id| {
                format!(
                    "Only the built-in registry writes to this topic while a broker such as {id} \
                     has ottla.registry.listener."
                )
            });
            return Err(RefusedBatch { message, ..ErrorCode::InvalidTopicException.into() });
        }

        // Any client can claim that client id, and these records set the offsets of every group and
        // the state of every transaction. Write on all topics must not be enough for that.
        if !context.allows(broker, Operation::Alter, Resource::Cluster) {
            return Err(ErrorCode::TopicAuthorizationFailed.into());
        }
    }

    // A mirror topic is read-only until its mirroring is stopped, or its restore is finished.
    let (topic_id, _) = partition.key();
    match image.mirrors().topic(topic_id).filter(|mirror| !mirror.is_stopped) {
        Some(mirror) => Err(RefusedBatch::read_only(mirror)),
        None => Ok(partition),
    }
}

/// Whether the request is for a topic that only a mirror or a restore writes to.
fn has_read_only_topic(
    broker: &Broker,
    context: &RequestContext,
    request: &ProduceRequest,
) -> bool {
    let image = broker.image();
    if image.mirrors().topics().next().is_none() {
        return false;
    }

    let mut topic_ids = request.topic_data.iter().filter_map(|topic| {
        if context.api_version >= TOPIC_ID_FROM {
            Some(topic.topic_id)
        } else {
            Some(image.topics().get(topic.name.as_str())?.id)
        }
    });

    topic_ids.any(|id| image.mirrors().is_read_only(id))
}

/// Receives the final error code of an append whose acknowledgement is pending.
type AckReceiver = oneshot::Receiver<ErrorCode>;

/// An append that awaits its acknowledgement, and the position of its entry in the response.
struct AckWait {
    topic_position: usize,
    partition_position: usize,
    receiver: AckReceiver,
}

type AckWaits = SmallVec<[AckWait; 1]>;

/// A partition's entry in the response. It is provisional while `ack` is pending.
struct PartitionOutcome {
    response: PartitionProduceResponse,
    ack: Option<AckReceiver>,
}

fn respond(
    index: PartitionIndex,
    appended: Result<AppendResult, RefusedBatch>,
) -> PartitionOutcome {
    match appended {
        Ok(AppendResult {
            appended: AppendInfo { base_offset, log_append_time, log_start_offset },
            wait,
        }) => {
            let response = PartitionProduceResponse {
                index,
                base_offset,
                log_append_time_ms: log_append_time.unwrap_or(Timestamp(-1)),
                log_start_offset,
                ..PartitionProduceResponse::default()
            };
            PartitionOutcome { response, ack: wait }
        }
        Err(RefusedBatch { error, message, records }) => {
            let record_error = |RecordError { index, message }| BatchIndexAndErrorMessage {
                batch_index: index,
                batch_index_error_message: message,
            };
            let response = PartitionProduceResponse {
                index,
                error_code: error,
                base_offset: Offset(-1),
                error_message: message,
                record_errors: records.into_iter().map(record_error).collect(),
                ..PartitionProduceResponse::default()
            };
            PartitionOutcome { response, ack: None }
        }
    }
}

/// With acks=0 there is no response, so an error closes the connection, as in Kafka.
fn reply_without_acks(broker: &Broker, response: &ProduceResponse) -> Reply<ProduceResponse> {
    // The connection counts only the errors of responses that it sends, so these are counted here.
    let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let mut first_error = None;
    for error in partitions.map(|partition| partition.error_code).filter(|error| !error.is_none()) {
        broker.metrics.requests.record_errors(ApiKey::Produce, error, 1);
        first_error.get_or_insert(error);
    }

    match first_error {
        None => Reply::None,
        Some(error) => Reply::Close(format!("Produce with acks=0 failed: {error}")),
    }
}

/// Waits for the acknowledgement of each append, until the request's timeout.
async fn wait_for_acks(response: &mut ProduceResponse, ack_waits: AckWaits, deadline: Instant) {
    let timer = sleep_until(deadline);
    tokio::pin!(timer);
    let mut timed_out = false;

    for AckWait { topic_position, partition_position, mut receiver } in ack_waits {
        let error = if timed_out {
            // An append that is already acknowledged still succeeds.
            receiver.try_recv().unwrap_or(ErrorCode::RequestTimedOut)
        } else {
            tokio::select! {
                biased;
                // A dropped sender means that this broker no longer hosts the partition.
                error = &mut receiver => error.unwrap_or(ErrorCode::NotLeaderOrFollower),
                () = &mut timer => {
                    timed_out = true;
                    ErrorCode::RequestTimedOut
                }
            }
        };

        if !error.is_none() {
            let topic_response = &mut response.responses[topic_position];
            let partition_response = &mut topic_response.partition_responses[partition_position];
            partition_response.error_code = error;
            partition_response.base_offset = Offset(-1);
            partition_response.log_append_time_ms = Timestamp(-1);
            partition_response.log_start_offset = Offset(-1);
        }
    }
}
