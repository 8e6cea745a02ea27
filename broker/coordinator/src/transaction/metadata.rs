//! The state of one transactional id, and its transitions. `decide` says when each is allowed.

use std::collections::BTreeSet;

use protocol::{ProducerEpoch, ProducerId, Timestamp, TopicPartition, TransactionProtocol};

/// The stored states of a transactional id, with Kafka's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransactionState {
    /// The producer has not begun a transaction since InitProducerId.
    Empty = 0,
    /// The transaction has partitions, and no outcome yet.
    Ongoing = 1,
    /// The transaction is committed. Some partitions may still lack the marker.
    PrepareCommit = 2,
    /// The transaction is aborted. Some partitions may still lack the marker.
    PrepareAbort = 3,
    /// All partitions have the commit marker.
    CompleteCommit = 4,
    /// All partitions have the abort marker.
    CompleteAbort = 5,
}

impl TransactionState {
    /// Every state that is stored.
    pub const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// The name in DescribeTransactions and ListTransactions.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }

    /// Whether a transaction has begun and is not complete. An id in any other state is idle.
    #[must_use]
    pub fn is_open(self) -> bool {
        self == Self::Ongoing || self.is_prepared()
    }

    pub(super) fn is_prepared(self) -> bool {
        matches!(self, Self::PrepareCommit | Self::PrepareAbort)
    }

    /// Whether the transaction was committed, if it has an outcome.
    pub(super) fn is_committed(self) -> Option<bool> {
        match self {
            Self::Empty | Self::Ongoing => None,
            Self::PrepareCommit | Self::CompleteCommit => Some(true),
            Self::PrepareAbort | Self::CompleteAbort => Some(false),
        }
    }
}

/// One incarnation of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProducerIdAndEpoch {
    /// The producer id.
    pub id: ProducerId,
    /// The producer epoch.
    pub epoch: ProducerEpoch,
}

impl ProducerIdAndEpoch {
    pub(super) fn first(id: ProducerId) -> Self {
        Self { id, epoch: ProducerEpoch(0) }
    }

    /// No producer gets the highest epoch, so only a foreign record can make this saturate.
    pub(super) fn bumped(self) -> Self {
        Self { epoch: ProducerEpoch(self.epoch.0.saturating_add(1)), ..self }
    }
}

/// The value of a transactional id's record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionMetadata {
    /// The current producer. In a Prepare state, the producer id and epoch of the markers.
    pub producer: ProducerIdAndEpoch,
    /// The producer before the last bump, as long as it may not have learnt of the bump. A request
    /// that names it is a retry. `None` if the bump was meant to fence it.
    pub bumped_from: Option<ProducerIdAndEpoch>,
    /// In a Prepare state that has used up the epochs: the producer id of the next transaction.
    pub next_producer_id: Option<ProducerId>,
    /// The producer's `transaction.timeout.ms`.
    pub timeout_ms: i32,
    /// The state.
    pub state: TransactionState,
    /// The partitions of the open transaction.
    pub partitions: BTreeSet<TopicPartition>,
    /// The start of the latest transaction; -1 in the Empty state.
    pub started_at: Timestamp,
    /// The time of the latest transition, from which an idle id expires.
    pub updated_at: Timestamp,
    /// The protocol of the latest add or end.
    pub protocol: TransactionProtocol,
}

impl TransactionMetadata {
    /// The state after InitProducerId.
    pub(super) fn empty(
        producer: ProducerIdAndEpoch,
        bumped_from: Option<ProducerIdAndEpoch>,
        timeout_ms: i32,
        now: Timestamp,
    ) -> Self {
        Self {
            producer,
            bumped_from,
            next_producer_id: None,
            timeout_ms,
            state: TransactionState::Empty,
            partitions: BTreeSet::new(),
            started_at: Timestamp::default(),
            updated_at: now,
            protocol: TransactionProtocol::V1,
        }
    }

    /// Adds partitions, and begins a transaction if the id is idle.
    pub(super) fn with_partitions(
        &self,
        partitions: &BTreeSet<TopicPartition>,
        protocol: TransactionProtocol,
        now: Timestamp,
    ) -> Self {
        Self {
            // The producer has used its current epoch, so it has nothing left to retry.
            bumped_from: None,
            state: TransactionState::Ongoing,
            partitions: &self.partitions | partitions,
            started_at: if self.state.is_open() { self.started_at } else { now },
            updated_at: now,
            protocol,
            ..*self
        }
    }

    /// Fixes the transaction's outcome. Protocol 2 also bumps the epoch.
    pub(super) fn prepared(
        &self,
        committed: bool,
        protocol: TransactionProtocol,
        now: Timestamp,
    ) -> Self {
        Self {
            producer: if protocol.is_v2() { self.producer.bumped() } else { self.producer },
            bumped_from: protocol.is_v2().then_some(self.producer),
            state: match committed {
                true => TransactionState::PrepareCommit,
                false => TransactionState::PrepareAbort,
            },
            partitions: self.partitions.clone(),
            started_at: if self.state.is_open() { self.started_at } else { now },
            updated_at: now,
            protocol,
            ..*self
        }
    }

    /// Aborts the transaction on the coordinator's own initiative. The epoch is bumped in both
    /// protocols, so that the markers fence the producer's late writes.
    pub(super) fn fenced(&self, protocol: TransactionProtocol, now: Timestamp) -> Self {
        Self { producer: self.producer.bumped(), ..self.prepared(false, protocol, now) }
    }

    /// The state once all partitions have their markers.
    pub(super) fn completed(&self, now: Timestamp) -> Self {
        Self {
            producer: self.next_producer(),
            next_producer_id: None,
            state: match self.state {
                TransactionState::PrepareCommit => TransactionState::CompleteCommit,
                _ => TransactionState::CompleteAbort,
            },
            partitions: BTreeSet::new(),
            updated_at: now,
            ..*self
        }
    }

    /// The producer id and epoch of the next transaction.
    pub(super) fn next_producer(&self) -> ProducerIdAndEpoch {
        self.next_producer_id.map_or(self.producer, ProducerIdAndEpoch::first)
    }

    /// Whether the producer has an ongoing transaction with all of these partitions.
    pub(super) fn includes(
        &self,
        producer: ProducerIdAndEpoch,
        partitions: &BTreeSet<TopicPartition>,
    ) -> bool {
        self.state == TransactionState::Ongoing
            && self.producer == producer
            && partitions.is_subset(&self.partitions)
    }
}
