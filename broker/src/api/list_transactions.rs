//! ListTransactions: the transactional ids that this broker coordinates (KIP-664).

use std::sync::Arc;

use protocol::api::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};

use super::transaction_access::authorize;
use crate::{
    api::{Broker, RequestContext},
    security::Operation,
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let mut response = broker.transactions.list(request).await;
    response.transaction_states.retain(|state| {
        authorize(&broker, &context, Operation::Describe, state.transactional_id.as_str()).is_ok()
    });
    response
}
