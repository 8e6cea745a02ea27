//! ListTransactions: the transactional ids that this broker coordinates (KIP-664).

use std::sync::Arc;

use base::security::{Operation, Resource};
use protocol::api::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let _turn = broker.socket_server.listing_turn().await;
    let mut response = broker.transactions.list(request).await;
    response.transaction_states.retain(|state| {
        let id = Resource::TransactionalId(state.transactional_id.as_str());
        context.may_see(&broker, Operation::Describe, id)
    });
    response
}
