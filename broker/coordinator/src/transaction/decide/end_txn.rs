//! EndTxn, in both protocols.
//!
//! | state | protocol 1 | protocol 2, current epoch | protocol 2, epoch before the bump |
//! |---|---|---|---|
//! | Ongoing | ends it | ends it, with a bump | fenced |
//! | Prepare | the same outcome waits | waits | the same outcome waits |
//! | Complete | the same outcome succeeds | an abort bumps the epoch | the same outcome succeeds |
//! | Empty | invalid | an abort bumps the epoch | fenced |
//!
//! The other outcome gets INVALID_TXN_STATE. During a backup's hold, the commit of an ongoing
//! transaction gets CONCURRENT_TRANSACTIONS.

use protocol::{ErrorCode, ProducerId, TransactionProtocol, bug};

use super::{Context, Decision, check_producer};
use crate::transaction::{
    ConnectionId, ProducerIdAndEpoch, Response, TransactionMetadata, TransactionState,
};

#[derive(Clone, Copy)]
pub(super) struct EndTxn {
    pub(super) producer: ProducerIdAndEpoch,
    pub(super) committed: bool,
    pub(super) protocol: TransactionProtocol,
    pub(super) connection: ConnectionId,
    pub(super) unused_producer_id: Option<ProducerId>,
}

pub(super) fn decide(
    current: &TransactionMetadata,
    request: EndTxn,
    context: Context<'_>,
) -> Result<Decision, ErrorCode> {
    let is_v2 = request.protocol.is_v2();
    if is_from_before_the_bump(current, request) {
        return repeat(current, request, context);
    }
    // The producer may already use the next epoch or producer id.
    if is_v2 && current.state.is_prepared() {
        return Ok(Decision::Wait);
    }
    check_producer(current, request.producer)?;
    match (current.state == TransactionState::Ongoing, is_v2) {
        // The producer has added partitions on a newer connection, so it has given up on this
        // request, which may be meant for its previous transaction (KAFKA-17754).
        (true, false) if Some(request.connection) < context.connection => {
            Ok(Decision::Retry(Response::Error(ErrorCode::NetworkException)))
        }
        (true, _) if request.committed && context.is_held => {
            Ok(Decision::Retry(Response::Error(ErrorCode::ConcurrentTransactions)))
        }
        (true, _) => Ok(prepare(current, request, context)),
        (false, false) => repeat(current, request, context),
        (false, true) if request.committed => Err(ErrorCode::InvalidTxnState),
        // An add of this epoch may still be on its way. The bump fences it.
        (false, true) => Ok(prepare(current, request, context)),
    }
}

/// Whether the request names the epoch of a transaction that has ended by protocol 2.
fn is_from_before_the_bump(current: &TransactionMetadata, request: EndTxn) -> bool {
    let Some(committed) = current.state.is_committed() else { return false };
    // After a restore, Flink repeats a protocol 2 commit in protocol 1 (FLINK-40689).
    let may_repeat = request.protocol.is_v2() || (request.committed && committed);
    may_repeat && current.protocol.is_v2() && current.bumped_from == Some(request.producer)
}

fn prepare(current: &TransactionMetadata, request: EndTxn, context: Context<'_>) -> Decision {
    let protocol = if bug!(EndTxnKeepsEpoch) { TransactionProtocol::V1 } else { request.protocol };
    let mut next = current.prepared(request.committed, protocol, context.now);
    if protocol.is_v2() && next.producer.epoch > context.settings.config.producer_epoch_max {
        let Some(id) = request.unused_producer_id else {
            return Decision::Retry(Response::NeedsProducerId);
        };
        next.next_producer_id = Some(id);
    }
    let response = Response::Producer(next.next_producer());
    Decision::Change(next, response)
}

/// Decides a request for a transaction that is not ongoing.
fn repeat(
    current: &TransactionMetadata,
    request: EndTxn,
    context: Context<'_>,
) -> Result<Decision, ErrorCode> {
    if current.state.is_committed() != Some(request.committed) {
        return Err(ErrorCode::InvalidTxnState);
    }
    if current.state.is_prepared() {
        return Ok(Decision::Wait);
    }
    let is_exhausted = current.producer.epoch > context.settings.config.producer_epoch_max;
    if !request.protocol.is_v2() || !is_exhausted {
        return Ok(Decision::Confirm(Response::Producer(current.producer)));
    }
    // A timeout used the last epoch. The new producer id is drawn only now, so that aborting a
    // transaction never depends on the controller.
    let Some(producer) = request.unused_producer_id.map(ProducerIdAndEpoch::first) else {
        return Ok(Decision::Retry(Response::NeedsProducerId));
    };
    let next = TransactionMetadata { producer, updated_at: context.now, ..current.clone() };
    Ok(Decision::Change(next, Response::Producer(producer)))
}
