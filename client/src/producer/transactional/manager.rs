//! The transaction state machine of a producer. It does no I/O: the application's calls and the
//! responses are inputs, and [`TransactionManager::poll`] returns the requests, one at a time.
//!
//! 1. A transaction commits only if all of its records and offsets were acknowledged.
//! 2. EndTxn is sent only when no Produce request is in flight, and is repeated with the same
//!    outcome until the coordinator responds.
//! 3. In protocol 1, a partition or group is added to the transaction before it is written to.
//! 4. The epoch and the protocol change only between transactions. In protocol 2, EndTxn bumps the
//!    epoch. In protocol 1, InitProducerId does (KIP-360), after a transaction that failed, left a
//!    gap in a partition's sequence, or had a request without a response. Such a request could
//!    otherwise arrive late and change or end the next transaction.

mod responses;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use protocol::{ErrorCode, GroupId, TopicPartition, TransactionProtocol, TransactionalId};
use tokio::time::Instant;

use super::TransactionError;
use crate::{
    backoff::Backoff,
    error::Error,
    group::{GroupMetadata, Offsets},
    producer::batch::ProducerIdAndEpoch,
};

pub(in crate::producer) use self::responses::{Failure, Response};

/// A request to the transaction coordinator, or for `CommitOffsets` to the group coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::producer) enum Request {
    /// Gets the first epoch or bumps the current one, and selects the protocol.
    InitProducerId,
    /// Finds out whether the cluster's `transaction.version` has changed.
    CheckProtocol,
    AddPartitions(BTreeSet<TopicPartition>),
    AddOffsets(GroupId),
    CommitOffsets(Arc<PendingOffsets>),
    End {
        commit: bool,
    },
}

/// Offsets that the group coordinator has not acknowledged yet.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::producer) struct PendingOffsets {
    pub(super) group: GroupMetadata,
    pub(super) offsets: Offsets,
}

#[derive(Debug)]
enum State {
    Ready,
    Open,
    /// The transaction can only be aborted.
    Failed(Error),
    Committing,
    Aborting,
    /// The transaction has ended, and the application has not been told yet.
    Ended {
        committed: bool,
    },
}

/// The progress of one transaction.
#[derive(Debug, Default)]
struct Transaction {
    /// Whether the coordinator may know the transaction, which then needs an EndTxn.
    is_started: bool,
    /// Protocol 1: the partitions that wait for AddPartitionsToTxn.
    partitions_to_add: BTreeSet<TopicPartition>,
    /// Protocol 1: the partitions and groups that the coordinator has added.
    partitions: BTreeSet<TopicPartition>,
    groups: BTreeSet<GroupId>,
    offsets: Option<Arc<PendingOffsets>>,
    is_end_sent: bool,
    /// Whether a failed EndTxn may have committed the transaction.
    may_be_committed: bool,
    /// Whether the next transaction must not use this one's epoch.
    retires_epoch: bool,
}

/// The transaction state of a producer.
#[derive(Debug)]
pub(in crate::producer) struct TransactionManager {
    transactional_id: TransactionalId,
    backoff: Backoff,
    protocol_check_interval: Duration,
    state: State,
    transaction: Transaction,
    /// The error that made the producer unusable.
    fatal: Option<Error>,
    producer: ProducerIdAndEpoch,
    /// Whether InitProducerId must succeed before anything else is sent.
    needs_epoch: bool,
    protocol: TransactionProtocol,
    /// The protocol to switch to after this transaction, if it differs.
    next_protocol: TransactionProtocol,
    protocol_check_at: Option<Instant>,
    in_flight: Option<Request>,
    retry_at: Option<Instant>,
    /// Consecutive failed requests, and the error of the last.
    failures: u32,
    last_error: Option<Error>,
}

/// The application's calls.
impl TransactionManager {
    pub(super) fn new(
        transactional_id: TransactionalId,
        backoff: Backoff,
        protocol_check_interval: Duration,
    ) -> Self {
        Self {
            transactional_id,
            backoff,
            protocol_check_interval,
            state: State::Ready,
            transaction: Transaction::default(),
            fatal: None,
            producer: ProducerIdAndEpoch::default(),
            needs_epoch: true,
            protocol: TransactionProtocol::V1,
            next_protocol: TransactionProtocol::V1,
            protocol_check_at: None,
            in_flight: None,
            retry_at: None,
            failures: 0,
            last_error: None,
        }
    }

    /// Whether the producer has a usable epoch, or will never get one.
    pub(super) fn is_epoch_settled(&self) -> bool {
        !self.needs_epoch || self.fatal.is_some()
    }

    /// Whether the first InitProducerId has succeeded.
    pub(super) fn init_result(&self) -> Result<(), Error> {
        match &self.fatal {
            Some(error) => Err(error.clone()),
            None if self.needs_epoch => Err(self.timeout_error()),
            None => Ok(()),
        }
    }

    pub(super) fn begin(&mut self) -> Result<(), TransactionError> {
        match self.state {
            State::Ready if self.fatal.is_none() => self.state = State::Open,
            _ => return Err(self.refusal("begin a transaction")),
        }
        Ok(())
    }

    /// Checks that the transaction accepts records and offsets.
    pub(super) fn check_open(&self, operation: &'static str) -> Result<(), TransactionError> {
        match self.state {
            State::Open if self.fatal.is_none() => Ok(()),
            _ => Err(self.refusal(operation)),
        }
    }

    /// Adds offsets to the transaction. No others may be pending.
    pub(super) fn send_offsets(&mut self, pending: PendingOffsets) -> Result<(), TransactionError> {
        self.check_open("send offsets")?;
        assert!(!self.has_pending_offsets(), "the earlier offsets would be lost");
        self.transaction.offsets = (!pending.offsets.is_empty()).then(|| Arc::new(pending));
        Ok(())
    }

    pub(super) fn has_pending_offsets(&self) -> bool {
        self.transaction.offsets.is_some()
    }

    /// Starts the commit, unless it has started.
    pub(super) fn commit(&mut self) -> Result<(), TransactionError> {
        match self.state {
            State::Ended { committed: true } => {}
            State::Open | State::Committing if self.fatal.is_none() => {
                self.state = State::Committing;
            }
            _ => return Err(self.refusal("commit")),
        }
        Ok(())
    }

    /// Starts the abort, unless it has started.
    pub(super) fn abort(&mut self) -> Result<(), TransactionError> {
        match self.state {
            State::Ended { committed: false } => {}
            State::Open | State::Failed(_) | State::Aborting if self.fatal.is_none() => {
                self.transaction.offsets = None;
                self.state = State::Aborting;
            }
            _ => return Err(self.refusal("abort")),
        }
        Ok(())
    }

    /// Whether the commit or abort has a result, and any epoch bump after it has finished.
    pub(super) fn is_end_settled(&self) -> bool {
        match self.state {
            State::Committing | State::Aborting => self.fatal.is_some(),
            State::Ended { .. } => self.is_epoch_settled(),
            State::Ready | State::Open | State::Failed(_) => true,
        }
    }

    /// The result of a commit or abort that has settled or timed out. A failed epoch bump does not
    /// hide the outcome; the next call reports it.
    pub(super) fn take_end_result(&mut self) -> Result<(), TransactionError> {
        match self.state {
            State::Ended { .. } => {
                self.state = State::Ready;
                Ok(())
            }
            _ if self.fatal.is_some() => Err(self.refusal("end the transaction")),
            State::Committing if self.transaction.is_end_sent => {
                Err(TransactionError::OutcomeUnknown(self.timeout_error()))
            }
            _ => Err(self.fail(self.timeout_error())),
        }
    }

    /// Fails the transaction, unless it has failed or its end is decided. Returns the error for the
    /// application, which names the first cause.
    pub(in crate::producer) fn fail(&mut self, error: Error) -> TransactionError {
        let is_undecided = match self.state {
            State::Open => true,
            State::Committing => !self.transaction.is_end_sent,
            _ => false,
        };
        if is_undecided {
            self.set_failed(error.clone());
        }
        self.failure().unwrap_or(TransactionError::Abortable(error))
    }

    /// The error for a call that has waited too long.
    pub(super) fn timeout_error(&self) -> Error {
        self.last_error.clone().unwrap_or_else(|| {
            let subject = format_args!("transactional id {}", self.transactional_id);
            Error::from_code(ErrorCode::RequestTimedOut, subject, None)
        })
    }

    pub(super) fn failure(&self) -> Option<TransactionError> {
        let in_doubt = self.transaction.may_be_committed;
        match (&self.fatal, &self.state) {
            (Some(source), _) => Some(TransactionError::Fatal { source: source.clone(), in_doubt }),
            (None, State::Failed(error)) => Some(TransactionError::Abortable(error.clone())),
            (None, _) => None,
        }
    }

    /// The error for an operation that the state does not allow.
    fn refusal(&self, operation: &'static str) -> TransactionError {
        let state = match self.state {
            State::Ready => "no transaction is open",
            State::Open | State::Failed(_) => "a transaction is open",
            State::Committing | State::Ended { committed: true } => {
                "a commit is under way; call commit again for its result"
            }
            State::Aborting | State::Ended { committed: false } => {
                "an abort is under way; call abort again for its result"
            }
        };
        self.failure().unwrap_or(TransactionError::InvalidState { operation, state })
    }
}

/// The sender task's calls.
impl TransactionManager {
    /// The producer id and epoch; -1 before the first InitProducerId.
    pub(in crate::producer) fn producer(&self) -> ProducerIdAndEpoch {
        self.producer
    }

    pub(in crate::producer) fn protocol(&self) -> TransactionProtocol {
        self.protocol
    }

    /// Whether the records that are not in flight must be discarded.
    pub(in crate::producer) fn discards_records(&self) -> bool {
        self.fatal.is_some() || matches!(self.state, State::Failed(_) | State::Aborting)
    }

    /// Whether a batch may be sent to a partition now. If not, ask again after the next response.
    pub(in crate::producer) fn admit(&mut self, partition: &TopicPartition) -> bool {
        if self.needs_epoch || self.discards_records() {
            return false;
        }
        let transaction = &mut self.transaction;
        if self.protocol.is_v2() {
            transaction.is_started = true;
        } else if !transaction.partitions.contains(partition) {
            transaction.partitions_to_add.insert(partition.clone());
            return false;
        }
        true
    }

    /// The next request to send. `is_drained` says that no record is queued or in flight.
    pub(in crate::producer) fn poll(&mut self, now: Instant, is_drained: bool) -> Option<Request> {
        if self.fatal.is_some() || self.in_flight.is_some() {
            return None;
        }
        if !self.transaction.is_started && self.due_end(is_drained).is_some() {
            self.finish();
        }
        if self.retry_at.is_some_and(|at| now < at) {
            return None;
        }
        self.retry_at = None;
        let request = self.next_request(now, is_drained)?;
        match request {
            Request::InitProducerId | Request::CheckProtocol => {}
            Request::End { .. } => self.transaction.is_end_sent = true,
            _ => self.transaction.is_started = true,
        }
        self.in_flight = Some(request.clone());
        Some(request)
    }

    /// When to poll again even if nothing else happens.
    pub(in crate::producer) fn wake_at(&self) -> Option<Instant> {
        self.retry_at.filter(|_| self.fatal.is_none())
    }

    fn next_request(&self, now: Instant, is_drained: bool) -> Option<Request> {
        let Transaction { partitions_to_add, groups, offsets, .. } = &self.transaction;
        if self.needs_epoch {
            return Some(Request::InitProducerId);
        }
        if let Some(commit) = self.due_end(is_drained) {
            return Some(Request::End { commit });
        }
        if !matches!(self.state, State::Open | State::Committing) {
            return None;
        }
        if !partitions_to_add.is_empty() {
            return Some(Request::AddPartitions(partitions_to_add.clone()));
        }
        if let Some(pending) = offsets {
            let group_id = &pending.group.group_id;
            return Some(match self.protocol.is_v2() || groups.contains(group_id) {
                true => Request::CommitOffsets(pending.clone()),
                false => Request::AddOffsets(group_id.clone()),
            });
        }
        self.protocol_check_at.is_some_and(|at| at <= now).then_some(Request::CheckProtocol)
    }

    /// Whether to commit, if the transaction is ready to end.
    fn due_end(&self, is_drained: bool) -> Option<bool> {
        match self.state {
            State::Committing if is_drained && !self.has_pending_offsets() => Some(true),
            State::Aborting if is_drained => Some(false),
            _ => None,
        }
    }

    /// Completes the commit or abort.
    fn finish(&mut self) {
        let transaction = std::mem::take(&mut self.transaction);
        self.needs_epoch |= transaction.retires_epoch || self.next_protocol != self.protocol;
        self.state = State::Ended { committed: matches!(self.state, State::Committing) };
    }

    fn set_failed(&mut self, error: Error) {
        self.transaction.offsets = None;
        self.transaction.retires_epoch |= self.transaction.is_started;
        self.state = State::Failed(error);
    }

    fn set_fatal(&mut self, error: Error) {
        self.transaction.offsets = None;
        self.fatal.get_or_insert(error);
    }
}

#[cfg(test)]
mod tests;
