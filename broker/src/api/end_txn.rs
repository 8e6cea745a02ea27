//! EndTxn: commits or aborts a transaction. The response follows once the outcome is committed in
//! `__transaction_state`; the markers are written afterwards.

use std::sync::Arc;

use protocol::{
    ErrorCode, TransactionProtocol,
    api::end_txn::{EndTxnRequest, EndTxnResponse},
};

use super::{dispatch::Reply, shared::transaction_access};
use crate::api::{Broker, RequestContext};

/// The first version that may return PRODUCER_FENCED.
const FENCED_FROM: i16 = 2;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: EndTxnRequest,
) -> Reply<EndTxnResponse> {
    let version = context.api_version;
    let protocol = TransactionProtocol::of_request(version, TransactionProtocol::END_TXN_V2_FROM);
    let connection = transaction_access::connection_id(&context);
    let ended = match transaction_access::check_write(&broker, &context, &request.transactional_id)
    {
        Ok(()) => broker.transactions.end_transaction(request, protocol, connection).await,
        Err(error) => Err(error),
    };
    match ended {
        Ok((producer_id, producer_epoch)) => {
            Reply::Now(EndTxnResponse { producer_id, producer_epoch, ..EndTxnResponse::default() })
        }
        // If the request was not late after all, the client repeats it on a new connection.
        Err(ErrorCode::NetworkException) => Reply::Close(
            "EndTxn arrived on an older connection than the transaction's other requests"
                .to_owned(),
        ),
        Err(error) => Reply::Now(EndTxnResponse {
            error_code: transaction_access::fenced_for(version, FENCED_FROM, error),
            ..EndTxnResponse::default()
        }),
    }
}
