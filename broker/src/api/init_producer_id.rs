//! InitProducerId: assigns a unique id to an idempotent producer.
//!
//! No state is kept for a producer without a transactional id. A repeated request gets a new id, as
//! in Kafka: the epoch bump of KIP-360 applies only to transactional producers.

use std::sync::Arc;

use protocol::{
    ErrorCode, ProducerEpoch, ProducerId,
    api::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
};

use crate::{
    api::{Broker, RequestContext},
    security::{Operation, Resource},
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    match init(&broker, &context, &request).await {
        Ok(producer_id) => InitProducerIdResponse {
            producer_id,
            producer_epoch: ProducerEpoch(0),
            ..InitProducerIdResponse::default()
        },
        Err(error_code) => InitProducerIdResponse {
            error_code,
            producer_id: ProducerId(-1),
            producer_epoch: ProducerEpoch(-1),
            ..InitProducerIdResponse::default()
        },
    }
}

async fn init(
    broker: &Broker,
    context: &RequestContext,
    request: &InitProducerIdRequest,
) -> Result<ProducerId, ErrorCode> {
    match &request.transactional_id {
        Some(id) if id.is_empty() => Err(ErrorCode::InvalidRequest),
        Some(id) if !broker.authorize(context, Operation::Write, Resource::TransactionalId(id)) => {
            Err(ErrorCode::TransactionalIdAuthorizationFailed)
        }
        // There is no transaction coordinator yet.
        Some(_) => Err(ErrorCode::InvalidRequest),
        None if !broker.authorize(context, Operation::IdempotentWrite, Resource::Cluster) => {
            Err(ErrorCode::ClusterAuthorizationFailed)
        }
        None => broker.producer_ids.next().await,
    }
}
