//! DescribeProducers: the producers that a replica knows, with their open transactions (KIP-664).

use std::{collections::BTreeSet, sync::Arc};

use base::{
    runtime::YieldBudget,
    security::{Operation, Resource},
};
use protocol::{
    ErrorCode, Offset, PartitionIndex, TopicName,
    api::describe_producers::{
        DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState,
        TopicResponse,
    },
};
use replica_manager::partition::ActiveProducer;

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    let (mut budget, mut seen, mut topics) = (YieldBudget::start(), BTreeSet::new(), Vec::new());
    for topic in request.topics {
        let mut partitions = Vec::new();
        for partition_index in topic.partition_indexes {
            budget.maybe_yield().await;
            // Duplicates are skipped: each would repeat all of the partition's producers.
            if !seen.insert((topic.name.clone(), partition_index)) {
                continue;
            }
            let response = PartitionResponse { partition_index, ..PartitionResponse::default() };
            partitions.push(match describe(&broker, &context, &topic.name, partition_index) {
                Ok(active_producers) => PartitionResponse { active_producers, ..response },
                Err(error_code) => PartitionResponse { error_code, ..response },
            });
        }
        topics.push(TopicResponse { name: topic.name, partitions });
    }
    DescribeProducersResponse { topics, ..DescribeProducersResponse::default() }
}

fn describe(
    broker: &Broker,
    context: &RequestContext,
    topic: &TopicName,
    index: PartitionIndex,
) -> Result<Vec<ProducerState>, ErrorCode> {
    if metadata::validate_topic_name(topic.as_str()).is_err() {
        return Err(ErrorCode::InvalidTopicException);
    }
    if !context.allows(broker, Operation::Read, Resource::Topic(topic)) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    let partition = broker.replicas.partitions.by_name(&broker.image(), topic, index)?;
    let state = |producer: ActiveProducer| ProducerState {
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch.0.into(),
        last_sequence: producer.last_sequence,
        last_timestamp: producer.last_timestamp,
        coordinator_epoch: producer.coordinator_epoch,
        current_txn_start_offset: producer.transaction_first_offset.unwrap_or(Offset(-1)),
    };
    Ok(partition.active_producers()?.into_iter().map(state).collect())
}
