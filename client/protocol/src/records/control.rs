//! Control records, such as transaction markers. Brokers write them, one per batch, and
//! applications see only a gap in the offsets.
//!
//! The key is a version and a type. The value is a message of that type.

use bytes::{Buf, Bytes};

use crate::{
    BrokerId, Context, DirectoryId, Reader, Sink, Timestamp, Wire,
    records::{Batch, BatchBuilder, BatchError, BatchOptions, Compression},
};

const ABORT: i16 = 0;
const COMMIT: i16 = 1;
const LEADER_CHANGE: i16 = 2;

const KEY_VERSION: i16 = 0;
const MARKER_VERSION: i16 = 0;
const LEADER_CHANGE_VERSION: i16 = 1;

/// A decoded control record.
#[derive(Clone, Debug, PartialEq)]
pub enum ControlRecord {
    /// A producer's transaction ended in this partition.
    EndTransaction(EndTransactionMarker),
    /// A new leader was elected for a KRaft log (KIP-595).
    LeaderChange(LeaderChange),
    /// A control record of another type, which readers skip.
    Other(i16),
}

/// The end of a transaction in one partition (KIP-98).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndTransactionMarker {
    /// Whether the transaction was committed; aborted otherwise.
    pub committed: bool,
    /// The epoch of the transaction coordinator that sent the marker.
    pub coordinator_epoch: i32,
}

crate::wire_struct! {
    /// A KRaft leader change (KIP-595).
    LeaderChange {
        /// The new leader.
        leader_id: BrokerId { 0.. },
        /// The quorum's voters.
        voters: Vec<Voter> { 0.. },
        /// The voters that voted for the leader.
        granting_voters: Vec<Voter> { 0.. },
    }
}

crate::wire_struct! {
    /// A voter of a KRaft quorum.
    Voter {
        /// The voter's node id.
        voter_id: BrokerId { 0.. },
        /// The voter's directory id (KIP-853).
        voter_directory_id: DirectoryId { 1.. },
    }
}

fn leader_change_context(version: i16) -> Context {
    Context { version, flexible: true }
}

impl ControlRecord {
    /// Builds a batch with this record. Overrides `options` to set `control` and disable
    /// compression.
    ///
    /// # Panics
    /// For [`ControlRecord::Other`], which has no value to encode.
    #[must_use]
    pub fn to_batch(&self, timestamp: Timestamp, options: BatchOptions) -> Bytes {
        let mut value = Vec::new();
        let record_type = match self {
            Self::EndTransaction(marker) => {
                value.extend_from_slice(&MARKER_VERSION.to_be_bytes());
                value.extend_from_slice(&marker.coordinator_epoch.to_be_bytes());
                if marker.committed { COMMIT } else { ABORT }
            }
            Self::LeaderChange(change) => {
                value.put(&LEADER_CHANGE_VERSION.to_be_bytes());
                change.encode(&mut value, leader_change_context(LEADER_CHANGE_VERSION));
                LEADER_CHANGE
            }
            Self::Other(record_type) => panic!("control record type {record_type} has no encoder"),
        };
        let key = [KEY_VERSION.to_be_bytes(), record_type.to_be_bytes()].concat();
        let mut builder = BatchBuilder::new();
        builder.append(timestamp, Some(&key), Some(&value), &[]);
        builder.finish(&BatchOptions { control: true, compression: Compression::None, ..options })
    }

    /// Decodes the record of a control batch; `None` if compaction emptied the batch.
    ///
    /// # Errors
    /// [`BatchError::Record`].
    pub fn from_batch(batch: &Batch) -> Result<Option<Self>, BatchError> {
        match batch.owned_records().next() {
            None => Ok(None),
            Some(record) => {
                let record = record?;
                let key = record.key.ok_or(BatchError::Record("a control record has no key"))?;
                Self::read(key, record.value.unwrap_or_default()).map(Some)
            }
        }
    }

    fn read(mut key: Bytes, mut value: Bytes) -> Result<Self, BatchError> {
        const KEY: BatchError = BatchError::Record("a control record's key is malformed");
        const VALUE: BatchError = BatchError::Record("a control record's value is malformed");
        // Ignore the version: later versions only append fields.
        let _version = key.try_get_i16().map_err(|_| KEY)?;
        let record_type = key.try_get_i16().map_err(|_| KEY)?;
        match record_type {
            ABORT | COMMIT => {
                let _version = value.try_get_i16().map_err(|_| VALUE)?;
                let coordinator_epoch = value.try_get_i32().map_err(|_| VALUE)?;
                let committed = record_type == COMMIT;
                Ok(Self::EndTransaction(EndTransactionMarker { committed, coordinator_epoch }))
            }
            LEADER_CHANGE => {
                let version = value.try_get_i16().map_err(|_| VALUE)?;
                LeaderChange::decode(&mut Reader::new(value), leader_change_context(version))
                    .map(Self::LeaderChange)
                    .map_err(|_| VALUE)
            }
            other => Ok(Self::Other(other)),
        }
    }
}
