//! AllocateProducerIds: reserves a block of producer ids for a broker (KIP-730).

use std::sync::Arc;

use protocol::api::allocate_producer_ids::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse,
};

use super::shared::active_controller::controller_for_cluster_action;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AllocateProducerIdsRequest,
) -> AllocateProducerIdsResponse {
    let result = async {
        controller_for_cluster_action(&broker, &context)?.allocate_producer_ids(request).await
    };
    result.await.unwrap_or_else(|error_code| AllocateProducerIdsResponse {
        error_code,
        ..AllocateProducerIdsResponse::default()
    })
}
