//! How the transaction manager handles responses: which errors are retried, which fail the
//! transaction, and which fail the producer.

use protocol::{ErrorCode, TransactionProtocol};
use tokio::time::Instant;

use super::{Request, TransactionManager};
use crate::{deadline::after, env::Entropy, error::Error, producer::batch::ProducerIdAndEpoch};

/// A successful response.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::producer) struct Response {
    /// The new id and epoch, from InitProducerId or a protocol 2 EndTxn.
    pub(in crate::producer::transactional) producer: Option<ProducerIdAndEpoch>,
    /// The protocol to use with this cluster, from `InitProducerId` or `CheckProtocol`.
    pub(in crate::producer::transactional) protocol: Option<TransactionProtocol>,
}

/// A failed request.
#[derive(Clone, Debug)]
pub(in crate::producer) struct Failure {
    pub(in crate::producer::transactional) error: Error,
    /// False if the coordinator could not be found or connected to.
    pub(in crate::producer::transactional) was_sent: bool,
}

impl Failure {
    /// Whether the request may still be on its way, or waiting in a broker.
    fn is_unanswered(&self) -> bool {
        self.was_sent && self.error.leaves_in_doubt()
    }

    /// Whether the request may have changed the coordinator's state. A coordinator that fails to
    /// replicate a change reports that it has moved, and its successor may still have the record.
    fn may_have_applied(&self) -> bool {
        use ErrorCode::{CoordinatorNotAvailable, NotCoordinator};
        let has_moved = matches!(self.error.code(), Some(CoordinatorNotAvailable | NotCoordinator));
        self.is_unanswered() || self.was_sent && has_moved
    }
}

impl TransactionManager {
    /// Handles a batch that failed or was discarded.
    pub(in crate::producer) fn on_batch_failed(&mut self, error: Error) {
        if is_fatal(&error) {
            self.set_fatal(error);
        } else {
            self.fail(error);
        }
    }

    /// Notes that a partition will accept no more batches in this epoch.
    pub(in crate::producer) fn on_sequence_gap(&mut self) {
        self.transaction.retires_epoch = true;
    }

    /// Handles the result of the request in flight.
    pub(in crate::producer) fn on_response(
        &mut self,
        result: Result<Response, Failure>,
        now: Instant,
        entropy: &dyn Entropy,
    ) {
        let request = self.in_flight.take().expect("a response has a request");
        if matches!(request, Request::InitProducerId | Request::CheckProtocol) {
            self.protocol_check_at = Some(after(now, self.protocol_check_interval));
        }
        let failure = match result {
            Ok(response) => {
                (self.failures, self.last_error) = (0, None);
                return self.on_success(request, response);
            }
            // The next check follows after the interval.
            Err(_) if request == Request::CheckProtocol => return,
            Err(failure) => failure,
        };
        if request != Request::InitProducerId {
            self.transaction.retires_epoch |= failure.is_unanswered();
        }
        if request == (Request::End { commit: true }) {
            self.transaction.may_be_committed |= failure.may_have_applied();
        }
        let error = failure.error;
        if error.is_retriable() || error.is_concurrent_transactions() {
            self.failures = self.failures.saturating_add(1);
            let wait = self.backoff.for_error(&error).after(self.failures, entropy);
            self.retry_at = Some(after(now, wait));
            self.last_error = Some(error);
        } else {
            (self.failures, self.last_error) = (0, None);
            self.on_refusal(&request, error);
        }
    }

    fn on_success(&mut self, request: Request, response: Response) {
        self.next_protocol = response.protocol.unwrap_or(self.next_protocol);
        if let Some(producer) = response.producer {
            self.producer = producer;
            self.transaction.retires_epoch = false;
        }
        let transaction = &mut self.transaction;
        match request {
            Request::InitProducerId => {
                (self.protocol, self.needs_epoch) = (self.next_protocol, false);
            }
            Request::CheckProtocol => {}
            Request::AddPartitions(mut added) => {
                transaction.partitions_to_add.retain(|partition| !added.contains(partition));
                transaction.partitions.append(&mut added);
            }
            Request::AddOffsets(group_id) => _ = transaction.groups.insert(group_id),
            Request::CommitOffsets(_) => transaction.offsets = None,
            Request::End { .. } => self.finish(),
        }
    }

    /// Handles an error that a retry would not fix.
    fn on_refusal(&mut self, request: &Request, error: Error) {
        use ErrorCode::{InvalidProducerEpoch, InvalidTxnState, TransactionAbortable};
        let transaction = &mut self.transaction;
        let has_added = !transaction.partitions.is_empty() || !transaction.groups.is_empty();
        let is_v2 = self.protocol.is_v2();
        match (request, error.code()) {
            (Request::End { .. }, _) if transaction.may_be_committed => self.set_fatal(error),
            (Request::End { commit: true }, Some(TransactionAbortable)) => self.set_failed(error),
            // The coordinator has aborted the transaction at its timeout. It treats our abort as a
            // retry of that, and responds with the new epoch.
            (Request::End { commit: true }, Some(InvalidTxnState)) if is_v2 => {
                self.set_failed(error);
            }
            // No attempt to add a partition took effect, so there is nothing to abort.
            (Request::End { commit: false }, Some(InvalidTxnState)) if !is_v2 && !has_added => {
                transaction.retires_epoch = true;
                self.finish();
            }
            (Request::InitProducerId | Request::End { .. }, _) => self.set_fatal(error),
            // Before PRODUCER_FENCED existed, the coordinator used this code for it (KIP-588).
            (Request::AddPartitions(_) | Request::AddOffsets(_), Some(InvalidProducerEpoch)) => {
                self.set_fatal(error);
            }
            _ if is_fatal(&error) => self.set_fatal(error),
            _ => _ = self.fail(error),
        }
    }
}

/// Whether no transaction of this producer can succeed any more. INVALID_PRODUCER_EPOCH from a
/// partition may only mean a timeout, so the abort decides about it.
fn is_fatal(error: &Error) -> bool {
    use ErrorCode::{
        ClusterAuthorizationFailed, InvalidProducerIdMapping, ProducerFenced,
        TransactionalIdAuthorizationFailed,
    };
    matches!(
        error.code(),
        Some(
            ClusterAuthorizationFailed
                | InvalidProducerIdMapping
                | ProducerFenced
                | TransactionalIdAuthorizationFailed
        )
    )
}
