//! InitProducerId: assigns a producer id and an epoch.
//!
//! A transactional producer gets them from its coordinator, which fences the id's earlier instances.
//! No state is kept for a producer that is only idempotent. Its repeated request gets a new id, as
//! in Kafka: the epoch bump of KIP-360 applies only to transactional producers.

use std::sync::Arc;

use base::security::{Operation, Resource, ResourceType};
use protocol::{
    ErrorCode, ProducerEpoch, ProducerId, TransactionalId,
    api::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
};

use super::shared::auto_creation;
use super::shared::transaction_access;
use crate::{
    api::{Broker, RequestContext},
    coordinators::internal_topics::TRANSACTIONS_TOPIC,
};

/// The first version that may return PRODUCER_FENCED.
const FENCED_FROM: i16 = 4;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    match init(&broker, &context, request).await {
        Ok((producer_id, producer_epoch)) => {
            InitProducerIdResponse { producer_id, producer_epoch, ..Default::default() }
        }
        Err(error) => InitProducerIdResponse {
            error_code: transaction_access::fenced_for(context.api_version, FENCED_FROM, error),
            ..InitProducerIdResponse::default()
        },
    }
}

async fn init(
    broker: &Broker,
    context: &RequestContext,
    request: InitProducerIdRequest,
) -> Result<(ProducerId, ProducerEpoch), ErrorCode> {
    let Some(id) = request.transactional_id.map(TransactionalId::from) else {
        // KIP-679: producers are idempotent by default, so Write on any topic suffices.
        if !context.allows_any(broker, Operation::Write, ResourceType::Topic)
            && !context.allows(broker, Operation::IdempotentWrite, Resource::Cluster)
        {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        return Ok((broker.producer_ids.next().await?, ProducerEpoch(0)));
    };
    if id.as_str().is_empty() {
        transaction_access::authorize(broker, context, Operation::Write, "")?;
        return Err(ErrorCode::InvalidRequest);
    }
    transaction_access::check_write(broker, context, &id)?;
    let expected = match (request.producer_id, request.producer_epoch) {
        (ProducerId(-1), ProducerEpoch(-1)) => None,
        (ProducerId(-1), _) | (_, ProducerEpoch(-1)) => return Err(ErrorCode::InvalidRequest),
        both => Some(both),
    };
    auto_creation::await_internal(broker, TRANSACTIONS_TOPIC).await;
    broker.transactions.init_producer_id(id, request.transaction_timeout_ms, expected).await
}
