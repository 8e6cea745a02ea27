//! The effects that the state machine returns: responses, a write and markers.

use std::collections::BTreeSet;

use protocol::{TopicPartition, TransactionProtocol, TransactionalId};

use super::{ProducerIdAndEpoch, Response, TransactionMetadata, TransactionRecord};
use crate::RequestId;

/// The result of one call to the state machine.
#[derive(Debug, Default)]
#[must_use]
pub struct Effects {
    /// Responses to send now.
    pub responses: Vec<(RequestId, Response)>,
    /// Records to append now, as one batch.
    pub write: Option<Write>,
    /// Markers to send, until all partitions have them or the coordinator resigns.
    pub markers: Option<Markers>,
    /// A transaction whose outcome has just been committed, for metrics and logs.
    pub ended: Option<(TransactionalId, Outcome)>,
}

impl Effects {
    pub(super) fn respond(request_id: RequestId, response: Response) -> Self {
        Self { responses: vec![(request_id, response)], ..Self::default() }
    }
}

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The producer committed it.
    Committed,
    /// The producer aborted it, or an InitProducerId did.
    Aborted,
    /// The coordinator aborted it after its timeout.
    TimedOut,
}

/// The markers of a prepared transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    /// The transactional id.
    pub id: TransactionalId,
    /// The markers' producer id and epoch.
    pub producer: ProducerIdAndEpoch,
    /// False = abort.
    pub committed: bool,
    /// The protocol by which the transaction ended.
    pub protocol: TransactionProtocol,
    /// The partitions that need a marker.
    pub partitions: BTreeSet<TopicPartition>,
}

impl Markers {
    pub(super) fn new(id: &TransactionalId, prepared: &TransactionMetadata) -> Self {
        Self {
            id: id.clone(),
            producer: prepared.producer,
            committed: prepared.state.is_committed() == Some(true),
            protocol: prepared.protocol,
            partitions: prepared.partitions.clone(),
        }
    }
}

/// Records, with the responses that wait for their commit. The caller returns each write to the
/// state machine exactly once.
#[derive(Debug)]
pub struct Write {
    pub(super) kind: WriteKind,
    pub(super) records: Vec<TransactionRecord>,
    pub(super) responses: Vec<(RequestId, Response)>,
    /// Whether the records are in the log already, from an attempt that timed out.
    pub(super) is_appended: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteKind {
    /// New states of one id.
    Transition,
    /// A transition that aborts a transaction after its timeout.
    Timeout,
    /// An id's current record again. It changes nothing, but its commit proves that no other
    /// coordinator had taken over when the responses were decided.
    Confirmation,
    /// Tombstones of idle ids.
    Expiration,
}

impl Write {
    pub(super) fn new(
        kind: WriteKind,
        records: Vec<TransactionRecord>,
        responses: Vec<(RequestId, Response)>,
    ) -> Self {
        Self { kind, records, responses, is_appended: false }
    }

    /// The records to append. A write without records is committed once all earlier writes are.
    #[must_use]
    pub fn records(&self) -> &[TransactionRecord] {
        if self.is_appended { &[] } else { &self.records }
    }
}
