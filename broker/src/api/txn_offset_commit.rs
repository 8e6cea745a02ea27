//! TxnOffsetCommit: stores a group's offsets as part of a transaction (KIP-447). Like a produced
//! batch, they are first verified with the transaction coordinator.

use std::sync::Arc;

use base::security::Operation;
use protocol::{
    ErrorCode, PartitionIndex, Sequence, TransactionProtocol,
    api::txn_offset_commit::{
        TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse,
        TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
    },
};
use replica_manager::partition::VerificationGuard;

use super::{
    offset_commit::{readable_topic, remove_unknown},
    shared::{group_access, transaction_access},
};
use crate::{
    api::{Broker, RequestContext},
    coordinators::verification::GuardedPartition,
};

/// The first version whose clients handle COORDINATOR_LOAD_IN_PROGRESS (KAFKA-7296).
const LOADING_FROM: i16 = 2;

/// The first version that may return TRANSACTION_ABORTABLE.
const ABORTABLE_FROM: i16 = 4;

/// The first version that names topics by id.
const TOPIC_ID_FROM: i16 = 6;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    mut request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    let authorized = authorize(&broker, &context, &request);
    let mut topics: Vec<_> = (request.topics.iter_mut())
        .map(|topic| remove_invalid(&broker, &context, topic, authorized))
        .collect();
    if request.topics.iter().any(|topic| !topic.partitions.is_empty()) {
        // Topics with no valid partition stay in the list, so that the results line up by index.
        let valid: Vec<Vec<_>> = request.topics.iter().map(indexes).collect();
        let results: Vec<_> = match commit(&broker, &context, request).await {
            Ok(response) => response.topics.into_iter().map(|topic| topic.partitions).collect(),
            Err(error) => {
                let failed = |indexes: Vec<_>| indexes.into_iter().map(|at| result(at, error));
                valid.into_iter().map(|indexes| failed(indexes).collect()).collect()
            }
        };
        for (topic, results) in topics.iter_mut().zip(results) {
            topic.partitions.extend(results);
        }
    }
    for partition in topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        partition.error_code = error_for(context.api_version, partition.error_code);
    }
    TxnOffsetCommitResponse { topics, ..TxnOffsetCommitResponse::default() }
}

fn authorize(
    broker: &Broker,
    context: &RequestContext,
    request: &TxnOffsetCommitRequest,
) -> Result<(), ErrorCode> {
    let id = request.transactional_id.as_str();
    transaction_access::authorize(broker, context, Operation::Write, id)?;
    group_access::authorize(broker, context, Operation::Read, request.group_id.as_str())
}

/// Resolves a topic's name and id, and moves the partitions that cannot be committed to a response.
fn remove_invalid(
    broker: &Broker,
    context: &RequestContext,
    topic: &mut TxnOffsetCommitRequestTopic,
    authorized: Result<(), ErrorCode>,
) -> TxnOffsetCommitResponseTopic {
    let image = broker.image();
    let id = (context.api_version >= TOPIC_ID_FROM).then_some(topic.topic_id);
    let found = authorized.and_then(|()| readable_topic(broker, context, &image, &topic.name, id));
    let (name, topic_id) = (topic.name.clone(), topic.topic_id);
    let removed = remove_unknown(found, &mut topic.partitions, |it| it.partition_index);
    let partitions = removed.into_iter().map(|(index, error)| result(index, error)).collect();
    if let Ok(found) = found {
        (topic.name, topic.topic_id) = (found.name.clone(), found.id);
    }
    TxnOffsetCommitResponseTopic { name, topic_id, partitions }
}

async fn commit(
    broker: &Broker,
    context: &RequestContext,
    request: TxnOffsetCommitRequest,
) -> Result<TxnOffsetCommitResponse, ErrorCode> {
    let version = context.api_version;
    let guard = verify(broker, version, &request).await?;
    let image = broker.cluster.metadata.owned_image();
    broker.groups.commit_transactional_offsets(&image, request, version, guard).await
}

async fn verify(
    broker: &Broker,
    version: i16,
    request: &TxnOffsetCommitRequest,
) -> Result<Option<VerificationGuard>, ErrorCode> {
    if !transaction_access::is_enabled(broker) {
        return Err(ErrorCode::CoordinatorNotAvailable);
    }
    let &TxnOffsetCommitRequest { producer_id, producer_epoch, .. } = request;
    if producer_id.0 < 0 || producer_epoch.0 < 0 {
        return Err(ErrorCode::InvalidProducerIdMapping);
    }
    let protocol =
        TransactionProtocol::of_request(version, TransactionProtocol::TXN_OFFSET_COMMIT_V2_FROM);
    let partition = broker.groups.partition_of(&broker.image(), &request.group_id)?;
    let now = broker.env.clock.now();
    let producer = (producer_id, producer_epoch);
    let Some(mut guarded) = GuardedPartition::start(partition, producer, Sequence(0), now)? else {
        return Ok(None);
    };
    let id = request.transactional_id.as_str();
    let mut rejections = broker.verifier.verify(id, producer, protocol, &mut [&mut guarded]).await;
    match rejections.pop_first() {
        None => Ok(Some(guarded.guard)),
        // The group's coordinator is fine, so the client should retry without looking for another.
        Some((_, ErrorCode::CoordinatorNotAvailable)) => Err(ErrorCode::CoordinatorLoadInProgress),
        Some((_, error)) => Err(error),
    }
}

fn error_for(version: i16, error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::TransactionAbortable if version < ABORTABLE_FROM => ErrorCode::InvalidTxnState,
        ErrorCode::ConcurrentTransactions
            if version < TransactionProtocol::TXN_OFFSET_COMMIT_V2_FROM =>
        {
            error_for(version, ErrorCode::CoordinatorLoadInProgress)
        }
        ErrorCode::CoordinatorLoadInProgress if version < LOADING_FROM => {
            ErrorCode::CoordinatorNotAvailable
        }
        error => error,
    }
}

fn indexes(topic: &TxnOffsetCommitRequestTopic) -> Vec<PartitionIndex> {
    topic.partitions.iter().map(|partition| partition.partition_index).collect()
}

fn result(
    partition_index: PartitionIndex,
    error_code: ErrorCode,
) -> TxnOffsetCommitResponsePartition {
    TxnOffsetCommitResponsePartition { partition_index, error_code }
}
