//! Record batches in format v2 (magic 2), as produced, stored and fetched.
//!
//! A batch is a header of [`HEADER_SIZE`] bytes followed by its records, which may be compressed.
//! The broker does not re-encode it: it validates the header ([`BatchHeader`], [`validate`]) and
//! the records ([`RecordStream`]), and patches the base offset and the leader epoch, which the CRC
//! does not cover. A consumer decodes the records in memory ([`Batch`], [`Records`]).
//!
//! The older formats, magic 0 and 1, are not supported: Kafka 4 neither accepts nor converts them
//! (KIP-724, KIP-896).

mod batch;
mod batches;
mod builder;
mod compacted;
mod compression;
mod control;
mod crc;
mod error;
mod gap;
mod header;
mod recompressed;
mod record;
mod rewrite;
mod stream;
mod validate;
mod varint;

pub use batch::Batch;
pub use batches::Batches;
pub use builder::{BatchBuilder, BatchOptions};
pub use compression::{Compression, compress, decompress};
pub use control::{ControlRecord, EndTransactionMarker, LeaderChange, Voter};
pub use crc::{Crc32c, crc32c};
pub use error::BatchError;
pub use gap::gap_batches;
pub use header::{
    Attributes, BatchHeader, HEADER_SIZE, LOG_OVERHEAD, TimestampType, set_base_offset,
    set_log_append_time, set_max_timestamp, set_partition_leader_epoch,
};
pub use record::{HeaderRefs, Record, RecordHeader, RecordRef, Records};
pub use rewrite::{Retained, recompress};
pub use stream::{DECOMPRESSED_BYTES_MAX, RECORD_TOO_LARGE, RecordField, RecordInfo, RecordStream};
pub use validate::{RecordsSummary, check_records, validate, validate_produced};

#[cfg(test)]
mod tests;
