//! The requests that name a transactional id, and their responses.

use std::collections::BTreeSet;

use protocol::{ErrorCode, ProducerId, TopicPartition, TransactionProtocol};

use super::ProducerIdAndEpoch;

/// Identifies a client connection. It increases in the order in which the broker accepted them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(pub u64);

/// A request to the coordinator of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// InitProducerId.
    InitProducerId {
        /// The producer's `transaction.timeout.ms`.
        timeout_ms: i32,
        /// The producer's current id and epoch, if it is not a new instance (KIP-360).
        expected: Option<ProducerIdAndEpoch>,
        /// See [`Response::NeedsProducerId`].
        unused_producer_id: Option<ProducerId>,
    },
    /// AddPartitionsToTxn or AddOffsetsToTxn.
    AddPartitions {
        /// The producer.
        producer: ProducerIdAndEpoch,
        /// The partitions to add.
        partitions: BTreeSet<TopicPartition>,
        /// The producer's protocol.
        protocol: TransactionProtocol,
        /// The producer's connection; `None` if a partition leader sent the request.
        connection: Option<ConnectionId>,
    },
    /// AddPartitionsToTxn with `verify_only` (KIP-890).
    VerifyPartitions {
        /// The producer.
        producer: ProducerIdAndEpoch,
        /// The partitions that the producer writes to.
        partitions: BTreeSet<TopicPartition>,
    },
    /// EndTxn.
    EndTxn {
        /// The producer.
        producer: ProducerIdAndEpoch,
        /// False = abort.
        committed: bool,
        /// The request's protocol.
        protocol: TransactionProtocol,
        /// The producer's connection.
        connection: ConnectionId,
        /// See [`Response::NeedsProducerId`].
        unused_producer_id: Option<ProducerId>,
    },
}

/// The response to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// To InitProducerId and EndTxn: the producer id and epoch of the next transaction.
    Producer(ProducerIdAndEpoch),
    /// To InitProducerId and EndTxn: nothing has changed, and the caller must repeat the request
    /// with an `unused_producer_id`.
    NeedsProducerId,
    /// To an add or a verification: the request's partitions that are not in the transaction. After
    /// an add there are none.
    MissingPartitions(BTreeSet<TopicPartition>),
    /// The error code of the request's newest version. NETWORK_EXCEPTION stands for a protocol 1
    /// EndTxn from a connection that the producer has replaced.
    Error(ErrorCode),
}

impl Response {
    /// All partitions of the request are in the transaction.
    pub(super) const INCLUDED: Self = Self::MissingPartitions(BTreeSet::new());
}
