//! AddOffsetsToTxn: adds the `__consumer_offsets` partition of a group to a protocol 1 transaction.

use std::sync::Arc;

use base::security::Operation;
use protocol::{
    ErrorCode, TransactionProtocol,
    api::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse},
};

use super::shared::{auto_creation, group_access, transaction_access};
use crate::{
    api::{Broker, RequestContext},
    coordinators::{
        group::{OFFSETS_TOPIC, partition_for},
        transaction::AddPartitions,
    },
};

/// The first version that may return PRODUCER_FENCED.
const FENCED_FROM: i16 = 2;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AddOffsetsToTxnRequest,
) -> AddOffsetsToTxnResponse {
    let error = add(&broker, &context, request).await.err().unwrap_or_default();
    AddOffsetsToTxnResponse {
        error_code: transaction_access::fenced_for(context.api_version, FENCED_FROM, error),
        ..AddOffsetsToTxnResponse::default()
    }
}

async fn add(
    broker: &Broker,
    context: &RequestContext,
    request: AddOffsetsToTxnRequest,
) -> Result<(), ErrorCode> {
    transaction_access::check_write(broker, context, &request.transactional_id)?;
    group_access::authorize(broker, context, Operation::Read, request.group_id.as_str())?;
    // Clients look for the group's coordinator only after this request.
    auto_creation::create_internal(broker, OFFSETS_TOPIC).await;
    let partition = partition_for(&broker.image(), &request.group_id);
    let request = AddPartitions {
        transactional_id: request.transactional_id,
        producer_id: request.producer_id,
        producer_epoch: request.producer_epoch,
        partitions: [partition.ok_or(ErrorCode::CoordinatorNotAvailable)?].into(),
        protocol: TransactionProtocol::V1,
        connection: Some(transaction_access::connection_id(context)),
    };
    broker.transactions.add_partitions(request).await
}
