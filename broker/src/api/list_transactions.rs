//! ListTransactions: the transactional ids that this broker coordinates (KIP-664).

use std::sync::Arc;

use base::{
    runtime::offload::{self, Lane},
    security::{Operation, Resource},
};
use protocol::{
    ErrorCode,
    api::list_transactions::{ListTransactionsRequest, ListTransactionsResponse},
};

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    // A broker aborts a restored transaction that is not listed, so no ACL may hide one from it.
    let is_from_broker = !request.coordinator_partitions.is_empty();
    if is_from_broker && !context.allows(&broker, Operation::ClusterAction, Resource::Cluster) {
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        return ListTransactionsResponse { error_code, ..ListTransactionsResponse::default() };
    }

    let _turn = broker.socket_server.listing_turn().await;
    let mut response = broker.transactions.list(request).await;

    offload::leave_worker(Lane::Listings).await;
    response.transaction_states.retain(|state| {
        let id = Resource::TransactionalId(state.transactional_id.as_str());
        is_from_broker || context.may_see(&broker, Operation::Describe, id)
    });
    response
}
