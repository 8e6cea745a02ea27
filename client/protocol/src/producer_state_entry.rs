//! The persistent state of one producer in a partition.

use crate::{Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

/// A producer's last batch in a partition, with the fields of Kafka's `.snapshot` files. The
/// replica validates sequences with it, and the log stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerStateEntry {
    /// The producer id.
    pub producer_id: ProducerId,
    /// The producer's current epoch.
    pub producer_epoch: ProducerEpoch,
    /// The last record's sequence; -1 if no batch of this epoch remains.
    pub last_sequence: Sequence,
    /// The last record's offset; -1 if no batch of this epoch remains.
    pub last_offset: Offset,
    /// The last batch's last offset minus its base offset.
    pub offset_delta: i32,
    /// The last batch's max timestamp.
    pub timestamp: Timestamp,
    /// The epoch of the transaction coordinator that wrote the last marker; -1 = no marker.
    pub coordinator_epoch: i32,
    /// The first offset of the producer's open transaction.
    pub current_txn_first_offset: Option<Offset>,
}
