//! Record batch errors, and their error codes in a produce response.

use crate::{ErrorCode, Offset, records::Compression};

/// The reason why a record batch is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The input is shorter than a header, or than the header's batch length.
    #[error("truncated batch: {needed} bytes needed, {left} available")]
    Truncated {
        /// The number of bytes needed.
        needed: usize,
        /// The number of bytes available.
        left: usize,
    },
    /// A batch length too small for a header.
    #[error("batch length {0} is shorter than a header")]
    Length(i32),
    /// A format other than magic 2.
    #[error("magic {0} is not supported")]
    Magic(i8),
    /// Extra bytes where exactly one batch is expected.
    #[error("{0} trailing bytes after the batch")]
    TrailingBytes(usize),
    /// The CRC does not match the batch's content.
    #[error("checksum mismatch: stored {stored:#010x}, computed {computed:#010x}")]
    Crc {
        /// The CRC in the header.
        stored: u32,
        /// The CRC of the content.
        computed: u32,
    },
    /// The offset range is negative, reversed, or overflows 2^63 - 1.
    #[error(
        "invalid offset range: base offset {base_offset}, last offset delta {last_offset_delta}"
    )]
    OffsetRange {
        /// The header's base offset.
        base_offset: Offset,
        /// The header's last offset delta.
        last_offset_delta: i32,
    },
    /// The record count exceeds the offset range or, in a produced batch, differs from it.
    #[error("record count {record_count} does not match the range of {offsets} offsets")]
    RecordCount {
        /// The header's record count.
        record_count: i32,
        /// The number of offsets in the batch's range.
        offsets: i64,
    },
    /// A producer's batch must start at offset 0.
    #[error("a produced batch must have base offset 0, not {0}")]
    BaseOffset(Offset),
    /// A producer sent a control batch, which only brokers may write.
    #[error("a producer may not write control records")]
    Control,
    /// A producer id without a sequence.
    #[error("a batch with a producer id has the invalid sequence {0}")]
    Sequence(i32),
    /// A producer set LogAppendTime, which only brokers may do.
    #[error("a producer may not set the timestamp type LogAppendTime")]
    LogAppendTime,
    /// An unknown compression codec id.
    #[error("unknown compression type {0}")]
    UnknownCompression(u8),
    /// The codec failed to decompress the records.
    #[error("{compression} can't be decompressed: {reason}")]
    Decompression {
        /// The codec.
        compression: Compression,
        /// The codec's error message.
        reason: String,
    },
    /// The decompressed records exceed the limit.
    #[error("records decompress to more than {limit} bytes")]
    TooLarge {
        /// The limit, in bytes.
        limit: usize,
    },
    /// A malformed record.
    #[error("malformed record: {0}")]
    Record(&'static str),
}

impl BatchError {
    /// The error code that Kafka 4 returns to the producer of such a batch.
    ///
    /// Errors that may be damage in transit (length, magic, CRC) map to CORRUPT_MESSAGE, which
    /// clients retry. Errors in a batch that arrived intact map to INVALID_RECORD, which they do
    /// not retry. That includes magic 0 and 1, which are known formats, and a truncated batch,
    /// which counts as a request without a batch.
    ///
    /// Kafka returns UNKNOWN_SERVER_ERROR for an unknown codec and for a decompression failure;
    /// Ottla returns specific codes. The limit on decompressed bytes is also Ottla's own.
    #[must_use]
    pub fn error_code(&self) -> ErrorCode {
        match self {
            Self::Magic(0 | 1) => ErrorCode::InvalidRecord,
            Self::Length(_) | Self::Magic(_) | Self::Crc { .. } => ErrorCode::CorruptMessage,
            Self::LogAppendTime => ErrorCode::InvalidTimestamp,
            Self::UnknownCompression(_) => ErrorCode::UnsupportedCompressionType,
            Self::TooLarge { .. } => ErrorCode::MessageTooLarge,
            Self::Truncated { .. }
            | Self::TrailingBytes(_)
            | Self::OffsetRange { .. }
            | Self::RecordCount { .. }
            | Self::BaseOffset(_)
            | Self::Control
            | Self::Sequence(_)
            | Self::Decompression { .. }
            | Self::Record(_) => ErrorCode::InvalidRecord,
        }
    }
}
