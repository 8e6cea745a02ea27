//! AddPartitionsToTxn: a producer adds partitions to its transaction, or a partition leader adds or
//! verifies them on the producer's behalf (KIP-890). Either all partitions are added or none.

use std::{collections::BTreeSet, sync::Arc};

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode, TopicPartition, TransactionProtocol,
    api::add_partitions_to_txn::{
        AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
        AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult, AddPartitionsToTxnTransaction,
    },
};

use super::{metadata::is_internal, shared::transaction_access};
use crate::{
    api::{Broker, RequestContext},
    coordinators::{
        internal_topics::TRANSACTIONS_TOPIC,
        transaction::AddPartitions,
        verification::{Rejections, add_or_verify, reject_all},
    },
};

/// The first version that may return PRODUCER_FENCED.
const FENCED_FROM: i16 = 2;

/// The first version that only brokers send.
const BROKERS_FROM: i16 = 4;

/// The first version that may return TRANSACTION_ABORTABLE.
const ABORTABLE_FROM: i16 = 5;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    let mut response = AddPartitionsToTxnResponse::default();
    if context.api_version < BROKERS_FROM {
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: request.v3_and_below_transactional_id,
            producer_id: request.v3_and_below_producer_id,
            producer_epoch: request.v3_and_below_producer_epoch,
            verify_only: false,
            topics: request.v3_and_below_topics,
        };
        response.results_by_topic_v3_and_below =
            serve(&broker, &context, transaction).await.topic_results;
    } else if context.allows(&broker, Operation::ClusterAction, Resource::Cluster) {
        for transaction in request.transactions {
            response.results_by_transaction.push(serve(&broker, &context, transaction).await);
        }
    } else {
        response.error_code = ErrorCode::ClusterAuthorizationFailed;
    }
    response
}

async fn serve(
    broker: &Broker,
    context: &RequestContext,
    transaction: AddPartitionsToTxnTransaction,
) -> AddPartitionsToTxnResult {
    let rejections = add(broker, context, &transaction).await;
    let version = context.api_version;
    let topics = transaction.topics.into_iter().map(|topic| {
        let result = |partition| {
            let name = TopicPartition { topic: topic.name.clone(), partition };
            let partition_error_code = match rejections.get(&name).copied().unwrap_or_default() {
                ErrorCode::TransactionAbortable if version < ABORTABLE_FROM => {
                    ErrorCode::InvalidTxnState
                }
                error => transaction_access::fenced_for(version, FENCED_FROM, error),
            };
            AddPartitionsToTxnPartitionResult { partition_index: partition, partition_error_code }
        };
        let results_by_partition = topic.partitions.iter().copied().map(result).collect();
        AddPartitionsToTxnTopicResult { name: topic.name, results_by_partition }
    });
    AddPartitionsToTxnResult {
        transactional_id: transaction.transactional_id,
        topic_results: topics.collect(),
    }
}

async fn add(
    broker: &Broker,
    context: &RequestContext,
    transaction: &AddPartitionsToTxnTransaction,
) -> Rejections {
    let is_from_producer = context.api_version < BROKERS_FROM;
    let mut partitions = BTreeSet::new();
    for topic in &transaction.topics {
        let name = |&partition| TopicPartition { topic: topic.name.clone(), partition };
        partitions.extend(topic.partitions.iter().map(name));
    }
    if is_from_producer
        && let Err(error) =
            transaction_access::check_write(broker, context, &transaction.transactional_id)
    {
        return reject_all(partitions, error);
    }
    let check = |name: &TopicPartition| check_partition(broker, context, name, is_from_producer);
    let invalid: Rejections =
        partitions.iter().filter_map(|name| Some((name.clone(), check(name).err()?))).collect();
    if !invalid.is_empty() {
        let mut rejections = reject_all(partitions, ErrorCode::OperationNotAttempted);
        rejections.extend(invalid);
        return rejections;
    }
    let request = AddPartitions {
        transactional_id: transaction.transactional_id.clone(),
        producer_id: transaction.producer_id,
        producer_epoch: transaction.producer_epoch,
        partitions,
        protocol: match is_from_producer || transaction.verify_only {
            true => TransactionProtocol::V1,
            false => TransactionProtocol::V2,
        },
        connection: is_from_producer.then(|| transaction_access::connection_id(context)),
    };
    add_or_verify(&broker.transactions, request, transaction.verify_only).await
}

fn check_partition(
    broker: &Broker,
    context: &RequestContext,
    TopicPartition { topic, partition }: &TopicPartition,
    is_from_producer: bool,
) -> Result<(), ErrorCode> {
    // A producer adds `__consumer_offsets` through AddOffsetsToTxn, which authorizes the group.
    let is_allowed = match is_from_producer {
        true => {
            !is_internal(topic) && context.allows(broker, Operation::Write, Resource::Topic(topic))
        }
        false => topic.as_str() != TRANSACTIONS_TOPIC,
    };
    if !is_allowed {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    let image = broker.image();
    let found = image.topics().get(topic.as_str()).and_then(|topic| topic.partition(*partition));
    found.map(|_| ()).ok_or(ErrorCode::UnknownTopicOrPartition)
}
