//! The rules: what a request does to an id in a given state.
//!
//! # Responses without a transition
//!
//! A deposed coordinator may not know it yet. It can commit no transition, but a response from its
//! stale state could do harm. It could report an earlier transaction's commit as the current one's,
//! fence a live producer (which Flink takes as final, and loses the transaction), or let a protocol
//! 1 producer write while its previous transaction still lacks markers. Such responses are rare, so
//! each waits for a record of its own: see [`Decision::Confirm`].
//!
//! The exception is the frequent one, [`is_included`].

mod add_partitions;
mod end_txn;
mod init_producer_id;

use std::time::Duration;

use protocol::{ErrorCode, Timestamp, TransactionProtocol, TransactionalId};

use super::{
    ConnectionId, ProducerIdAndEpoch, Request, Response, TransactionConfig, TransactionMetadata,
};
use crate::Now;

/// The settings that a decision depends on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    pub(super) config: TransactionConfig,
    /// The protocol of the coordinator's own aborts, which follows `transaction.version`.
    pub(super) protocol: TransactionProtocol,
    /// The size limit of one write.
    pub(super) batch_bytes_max: usize,
    /// The end of a backup's hold, on the monotonic clock.
    pub(super) held_until: Duration,
}

impl Settings {
    pub(super) fn is_held(&self, now: Now) -> bool {
        now.elapsed < self.held_until
    }
}

/// The inputs of a decision, besides the id's state and the request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Context<'a> {
    pub(super) settings: &'a Settings,
    pub(super) id: &'a TransactionalId,
    /// The newest connection on which the producer added partitions to its latest transaction.
    pub(super) connection: Option<ConnectionId>,
    /// Whether a backup has new commits refused.
    pub(super) is_held: bool,
    pub(super) now: Timestamp,
}

#[derive(Debug)]
pub(super) enum Decision {
    /// Respond at once. The caller or the client will repeat the request.
    Retry(Response),
    /// Nothing changes. Respond once a commit has proved that this is still the coordinator.
    Confirm(Response),
    /// Respond once the new state is committed.
    Change(TransactionMetadata, Response),
    /// Abort the ongoing transaction with this state, and decide again when it is complete.
    Fence(TransactionMetadata),
    /// Decide again when the prepared transaction is complete.
    Wait,
}

/// Decides a request against an id's latest state. No write of the id is in flight.
pub(super) fn decide(
    current: Option<&TransactionMetadata>,
    request: &Request,
    context: Context<'_>,
) -> Decision {
    let known = current.ok_or(ErrorCode::InvalidProducerIdMapping);
    let decision = match *request {
        Request::InitProducerId { timeout_ms, expected, unused_producer_id } => {
            init_producer_id::decide(current, timeout_ms, expected, unused_producer_id, context)
        }
        Request::AddPartitions { producer, ref partitions, protocol, .. } => known
            .and_then(|known| add_partitions::add(known, producer, partitions, protocol, context)),
        Request::VerifyPartitions { producer, ref partitions } => {
            known.and_then(|known| add_partitions::verify(known, producer, partitions))
        }
        Request::EndTxn { producer, committed, protocol, connection, unused_producer_id } => {
            let request =
                end_txn::EndTxn { producer, committed, protocol, connection, unused_producer_id };
            known.and_then(|known| end_txn::decide(known, request, context))
        }
    };
    decision.unwrap_or_else(|error| Decision::Confirm(Response::Error(error)))
}

/// Whether the committed state already lets a partition leader append the producer's batch. This
/// needs no confirmation, and need not wait for a write in flight.
///
/// The partition is in a committed record of the transaction, so whichever coordinator ends the
/// transaction sends it a marker. The leader took its verification guard before it asked. A marker
/// that arrives after the guard voids it or ends the batch's transaction. A marker that arrived
/// before it is the only danger, and only a deposed coordinator can be unaware of one. If that
/// marker bumped the epoch, the leader refuses the batch. Otherwise its coordinator epoch shows the
/// leader that it must not ask this coordinator.
pub(super) fn is_included(committed: &TransactionMetadata, request: &Request) -> bool {
    match request {
        Request::VerifyPartitions { producer, partitions }
        | Request::AddPartitions {
            producer, partitions, protocol: TransactionProtocol::V2, ..
        } => committed.includes(*producer, partitions),
        _ => false,
    }
}

/// Whether a request may wait for the id's previous transition, instead of getting
/// CONCURRENT_TRANSACTIONS.
///
/// In protocol 1 consecutive transactions share an epoch, so a late request of one transaction
/// could wait until the next has begun, and act on that one. EndTxn and verification therefore
/// never wait; a producer sends neither before its adds are acknowledged. An add has to wait,
/// unless its connection shows that it is late.
pub(super) fn may_wait(request: &Request, newest: Option<ConnectionId>) -> bool {
    match request {
        Request::InitProducerId { .. } => true,
        Request::AddPartitions { protocol, connection, .. } => {
            protocol.is_v2() || *connection >= newest
        }
        Request::VerifyPartitions { .. } => false,
        Request::EndTxn { protocol, .. } => protocol.is_v2(),
    }
}

/// Requires that the request comes from the id's current producer.
fn check_producer(
    current: &TransactionMetadata,
    producer: ProducerIdAndEpoch,
) -> Result<(), ErrorCode> {
    if producer.id != current.producer.id {
        return Err(ErrorCode::InvalidProducerIdMapping);
    }
    // A transaction in the highest epoch could never be fenced (KAFKA-20090).
    if producer.epoch != current.producer.epoch || producer.epoch.0 == i16::MAX {
        return Err(ErrorCode::ProducerFenced);
    }
    Ok(())
}
