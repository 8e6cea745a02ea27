//! DescribeTransactions: the coordinator's state of transactional ids (KIP-664).

use std::{collections::BTreeSet, sync::Arc};

use base::{
    runtime::YieldBudget,
    security::{Operation, Resource},
};
use protocol::{
    TransactionalId,
    api::describe_transactions::{
        DescribeTransactionsRequest, DescribeTransactionsResponse, TransactionState,
    },
};

use super::shared::transaction_access;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let (mut budget, mut seen) = (YieldBudget::start(), BTreeSet::new());
    let mut response = DescribeTransactionsResponse::default();
    for id in request.transactional_ids {
        budget.maybe_yield().await;
        // Duplicates are skipped: each would repeat all of the transaction's partitions.
        if seen.insert(id.clone()) {
            response.transaction_states.push(describe(&broker, &context, id).await);
        }
    }
    response
}

async fn describe(
    broker: &Broker,
    context: &RequestContext,
    transactional_id: TransactionalId,
) -> TransactionState {
    let id = transactional_id.as_str();
    if let Err(error_code) = transaction_access::authorize(broker, context, Operation::Describe, id)
    {
        return TransactionState { error_code, transactional_id, ..TransactionState::default() };
    }
    let mut state = broker.transactions.describe(transactional_id).await;
    (state.topics)
        .retain(|it| context.may_see(broker, Operation::Describe, Resource::Topic(&it.topic)));
    state
}
