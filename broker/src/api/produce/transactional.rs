//! The verification of a Produce request's transactional batches (KIP-890).
//!
//! One question to the coordinator covers all partitions on which the transaction is not yet open.
//! The connection's task awaits the answer, so the producer's later requests cannot overtake this one.

use base::{runtime::YieldBudget, security::Operation};
use bytes::BytesMut;
use protocol::{
    ErrorCode, ProducerEpoch, ProducerId, TransactionProtocol, api::produce::ProduceRequest,
    records::BatchHeader,
};
use replica_manager::partition::{RefusedBatch, VerificationGuard};

use super::{Destination, authorize_topic, writable_partition};
use crate::{
    api::{Broker, RequestContext, metadata::is_internal, shared::transaction_access},
    coordinators::{
        markers::OpenTransaction,
        verification::{GuardedPartition, Rejections},
    },
};

/// The first version that may return TRANSACTION_ABORTABLE.
const ABORTABLE_FROM: i16 = 11;

/// Whether a batch may be appended, with its guard if it opens the transaction on its partition.
pub(super) type Verified = Result<Option<VerificationGuard>, RefusedBatch>;

pub(super) fn protocol(context: &RequestContext) -> TransactionProtocol {
    TransactionProtocol::of_request(context.api_version, TransactionProtocol::PRODUCE_V2_FROM)
}

/// The header of a batch that belongs to a transaction.
pub(super) fn header(batch: Option<&BytesMut>) -> Option<BatchHeader> {
    let header = BatchHeader::parse(batch?).ok()?;
    // Validation refuses a control batch.
    (header.attributes.is_transactional() && !header.attributes.is_control()).then_some(header)
}

/// Returns one result for each of the request's batches, in order.
pub(super) async fn verify(
    broker: &Broker,
    context: &RequestContext,
    request: &ProduceRequest,
    transactional_id: &str,
    batches: &[Option<BytesMut>],
) -> Vec<Verified> {
    let mut destinations = Vec::with_capacity(batches.len());
    for topic in &request.topic_data {
        let authorized = authorize_topic(broker, context, topic);
        let partitions = topic.partition_data.iter();
        destinations.extend(partitions.map(|it| Destination::new(topic, it.index, authorized)));
    }
    let mut id_authorized = None;
    let (mut budget, mut producer) = (YieldBudget::start(), None);
    let mut started = Vec::with_capacity(batches.len());
    for (destination, batch) in destinations.into_iter().zip(batches) {
        budget.maybe_yield().await;
        started.push(header(batch.as_ref()).map_or(Ok(None), |header| {
            (*id_authorized.get_or_insert_with(|| {
                transaction_access::authorize(broker, context, Operation::Write, transactional_id)
            }))?;
            start(broker, context, &destination, &header, &mut producer)
        }));
    }
    let mut guarded: Vec<_> = started.iter_mut().flatten().flatten().collect();
    let rejections = match producer.filter(|_| !guarded.is_empty()) {
        Some(producer) => {
            let protocol = protocol(context);
            broker.verifier.verify(transactional_id, producer, protocol, &mut guarded).await
        }
        None => Rejections::new(),
    };
    let finish = |started: Result<Option<GuardedPartition>, _>| {
        let Some(partition) = started? else { return Ok(None) };
        match rejections.get(partition.name()) {
            Some(&error) => Err(refusal(context, error)),
            None => Ok(Some(partition.guard)),
        }
    };
    started.into_iter().map(finish).collect()
}

/// Takes a guard from the partition, unless the transaction is open there. `producer` is that of the
/// request's first transactional batch.
fn start(
    broker: &Broker,
    context: &RequestContext,
    destination: &Destination<'_>,
    header: &BatchHeader,
    producer: &mut Option<(ProducerId, ProducerEpoch)>,
) -> Result<Option<GuardedPartition>, RefusedBatch> {
    let partition = writable_partition(broker, context, destination)?;
    if is_internal(partition.topic()) {
        return Err(ErrorCode::InvalidTopicException.into());
    }
    if !transaction_access::is_enabled(broker) {
        return Err(RefusedBatch::new(ErrorCode::InvalidTxnState, transaction_access::DISABLED));
    }
    let (id, epoch) = (header.producer_id, header.producer_epoch);
    if !header.has_producer_id() || *producer.get_or_insert((id, epoch)) != (id, epoch) {
        let message = "The transactional batches of a request must have one producer id and epoch";
        return Err(RefusedBatch::new(ErrorCode::InvalidProducerIdMapping, message));
    }

    // The batch would join a transaction that ended while the topic was deleted. Its marker is due.
    if OpenTransaction::ended(&broker.image(), &partition, id).is_some() {
        return Err(refusal(context, ErrorCode::ConcurrentTransactions));
    }

    Ok(GuardedPartition::start(
        partition,
        (id, epoch),
        header.base_sequence,
        broker.env.clock.now(),
    )?)
}

/// Translates the coordinator's rejection into an error that the client's version handles.
fn refusal(context: &RequestContext, error: ErrorCode) -> RefusedBatch {
    match error {
        ErrorCode::TransactionAbortable => {
            let is_known = context.api_version >= ABORTABLE_FROM;
            let error = if is_known { error } else { ErrorCode::InvalidTxnState };
            RefusedBatch::new(error, "The partition was not added to the transaction")
        }
        ErrorCode::ConcurrentTransactions if protocol(context).is_v2() => error.into(),
        // Every client retries this code, and without a metadata refresh.
        ErrorCode::ConcurrentTransactions | ErrorCode::CoordinatorNotAvailable => {
            let message = format!("The transaction could not be verified: {error}");
            RefusedBatch::new(ErrorCode::NotEnoughReplicas, message)
        }
        error => error.into(),
    }
}
