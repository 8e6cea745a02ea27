//! The steps that all transactional requests share: authorization, the feature level, and the error
//! codes of older versions.

use base::security::{Operation, Resource};
use protocol::{ErrorCode, TransactionalId};

use crate::{
    api::{Broker, RequestContext},
    coordinators::{internal_topics::transaction_version, transaction::ConnectionId},
};

/// The reason for refusing transactions at `transaction.version` 0.
pub(in crate::api) const DISABLED: &str = "Transactions are not enabled in this cluster (transaction.version \
     is 0). Upgrade every node, then run `ottla cluster upgrade`.";

pub(in crate::api) fn is_enabled(broker: &Broker) -> bool {
    transaction_version(&broker.image()) > 0
}

/// Errors: TRANSACTIONAL_ID_AUTHORIZATION_FAILED.
pub(in crate::api) fn authorize(
    broker: &Broker,
    context: &RequestContext,
    operation: Operation,
    id: &str,
) -> Result<(), ErrorCode> {
    match context.allows(broker, operation, Resource::TransactionalId(id)) {
        true => Ok(()),
        false => Err(ErrorCode::TransactionalIdAuthorizationFailed),
    }
}

/// Checks that the principal may write as a transactional id, and that transactions are enabled.
///
/// Errors: as [`authorize`], and NOT_COORDINATOR. The client then sends FindCoordinator, which finds
/// a broker that knows of the upgrade, or explains the refusal.
pub(in crate::api) fn check_write(
    broker: &Broker,
    context: &RequestContext,
    id: &TransactionalId,
) -> Result<(), ErrorCode> {
    authorize(broker, context, Operation::Write, id.as_str())?;
    if is_enabled(broker) { Ok(()) } else { Err(ErrorCode::NotCoordinator) }
}

pub(in crate::api) fn connection_id(context: &RequestContext) -> ConnectionId {
    ConnectionId(context.connection.sequence)
}

/// Replaces PRODUCER_FENCED in the versions before `fenced_from`, which lack it (KIP-588).
pub(in crate::api) fn fenced_for(version: i16, fenced_from: i16, error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::ProducerFenced if version < fenced_from => ErrorCode::InvalidProducerEpoch,
        error => error,
    }
}
