//! The record of the metadata log's history.

use protocol::Uuid;

protocol::wire_struct! {
    /// The records that one active controller wrote.
    #[derive(Copy, Eq)]
    HistoryEpoch {
        /// Random, because a controller that is restored from a snapshot uses Raft terms again.
        id: Uuid { 0.. },
        /// The length of the history before the epoch's first record.
        start: i64 { 0.. },
        /// The last index of the metadata log before that record.
        after_index: i64 { 0.. },
    }
}

protocol::stored! {
    /// Replaces the history. Every other record then adds one to its length.
    #[derive(Eq)]
    type 66, versions 0..=0;
    HistoryRecord {
        /// The latest epochs, oldest first.
        epochs: Vec<HistoryEpoch> { 0.. },
        /// The number of records since the first epoch of all.
        length: i64 { 0.. },
        /// The highest `metadata.version` that the writer supports; 0 from 0.4.0 and earlier.
        writer_level: i16 { 0.., tag 0 },
    }
}
