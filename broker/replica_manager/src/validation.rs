//! Validates a produced batch as Kafka's `LogValidator` does, and applies the topic's timestamp type
//! and codec to it.
//!
//! One bad record in a log stops every consumer, so every record is read, in one streaming pass.
//! Two kinds of batch that Kafka stores are refused here, because consumers misread them: an
//! uncompressed one whose offsets don't count up, and a compressed one with a wrong record length.

pub(crate) mod fetched;
mod record_rules;
mod restored;
mod schema_ids;
mod validator;

use bytes::{Bytes, BytesMut};
use metadata::config::{CompressionType, TimestampType, TopicConfig};
use protocol::{
    ErrorCode, Timestamp,
    records::{
        BatchError, BatchHeader, BatchOptions, Compression, ControlRecord, DECOMPRESSED_BYTES_MAX,
        EndTransactionMarker, HEADER_SIZE, RECORD_TOO_LARGE, RecordStream, recompress,
        set_log_append_time, set_max_timestamp, validate_produced,
    },
};
use replica::TransactionMarker;

pub use record_rules::RecordError;
use record_rules::RecordRules;
use schema_ids::Collector;
pub use schema_ids::{SchemaCheck, SchemaIds};
pub(crate) use validator::BatchValidator;

/// The highest compression ratio at which a header's record count is plausible.
const PLAUSIBLE_RATIO_MAX: usize = 64;

/// The greatest age at which a header's maximum timestamp is plausible, in milliseconds.
const PLAUSIBLE_AGE_MS_MAX: i64 = 60_000;

/// The size of the smallest record: its length, and six fields that are empty or 0.
const RECORD_SIZE_MIN: usize = 7;

/// A validated batch. Its base offset and leader epoch are set when it is appended.
#[derive(Debug)]
pub(crate) struct ProducedBatch {
    pub(crate) bytes: BytesMut,
    pub(crate) header: BatchHeader,
    /// The broker's timestamp for all its records, if the topic uses LogAppendTime.
    pub(crate) log_append_time: Option<Timestamp>,
    /// The record of a control batch. Never set for a batch from a client.
    pub(crate) marker: Option<EndTransactionMarker>,
    /// Present if the topic validates schemas. The registry has yet to confirm them.
    pub(crate) schema_ids: Option<Box<SchemaIds>>,
}

/// The reason why a batch was refused, with the message that Kafka clients log.
#[derive(Debug, PartialEq, Eq)]
pub struct RefusedBatch {
    pub error: ErrorCode,
    pub message: Option<String>,
    /// The invalid records (KIP-467). Empty if the batch is invalid as a whole, or has too many of
    /// them.
    pub records: Vec<RecordError>,
}

impl RefusedBatch {
    pub fn new(error: ErrorCode, message: impl Into<String>) -> Self {
        Self { error, message: Some(message.into()), records: Vec::new() }
    }
}

impl From<ErrorCode> for RefusedBatch {
    fn from(error: ErrorCode) -> Self {
        Self { error, message: None, records: Vec::new() }
    }
}

impl From<BatchError> for RefusedBatch {
    fn from(error: BatchError) -> Self {
        Self::new(error.error_code(), error.to_string())
    }
}

impl ProducedBatch {
    /// Validates a batch on the calling thread, and rewrites it as the topic's configuration
    /// requires. Batches from clients go through the [`BatchValidator`].
    pub(crate) fn check(
        bytes: BytesMut,
        config: &TopicConfig,
        zstd_allowed: bool,
        now: Timestamp,
    ) -> Result<Self, RefusedBatch> {
        ReceivedBatch::new(bytes, config, zstd_allowed)?.check(config, now)
    }

    /// The control batch of a marker. The topic's codec and limits do not apply: a transaction must
    /// be able to end under any configuration.
    pub(crate) fn for_marker(
        marker: &TransactionMarker,
        timestamp_type: TimestampType,
        now: Timestamp,
    ) -> Self {
        let log_append_time = (timestamp_type == TimestampType::LogAppendTime).then_some(now);
        let options = BatchOptions {
            producer_id: marker.producer_id,
            producer_epoch: marker.producer_epoch,
            transactional: true,
            log_append_time,
            ..BatchOptions::default()
        };
        let bytes = ControlRecord::EndTransaction(marker.record()).to_batch(now, options);
        let header = BatchHeader::parse(&bytes).expect("the builder writes valid batches");
        Self {
            bytes: bytes.into(),
            header,
            log_append_time,
            marker: Some(marker.record()),
            schema_ids: None,
        }
    }
}

/// A batch with a valid size, header and checksum, whose records are still unread.
#[derive(Debug)]
struct ReceivedBatch {
    bytes: BytesMut,
    header: BatchHeader,
    compression: Compression,
    /// The codec and level to store it with, if the topic requires another codec.
    target: Option<(Compression, Option<i32>)>,
    /// Known once the records are read.
    schema_ids: Option<Box<SchemaIds>>,
}

impl ReceivedBatch {
    fn new(
        bytes: BytesMut,
        config: &TopicConfig,
        zstd_allowed: bool,
    ) -> Result<Self, RefusedBatch> {
        let (size, max) = (bytes.len(), to_usize(config.max_message_bytes));
        if size > max {
            let message = format!(
                "The record batch size is {size} bytes which exceeds the maximum configured size \
                 of {max} bytes (max.message.bytes)."
            );
            return Err(RefusedBatch::new(ErrorCode::MessageTooLarge, message));
        }
        let header = validate_produced(&bytes)?;
        let compression = header.attributes.compression()?;
        if compression == Compression::Zstd && !zstd_allowed {
            let message = "Produce requests of this version may not be compressed with zstd";
            return Err(RefusedBatch::new(ErrorCode::UnsupportedCompressionType, message));
        }
        Ok(Self {
            bytes,
            header,
            compression,
            target: target_codec(config, compression),
            schema_ids: None,
        })
    }

    fn check(
        mut self,
        config: &TopicConfig,
        now: Timestamp,
    ) -> Result<ProducedBatch, RefusedBatch> {
        let max_timestamp = self.check_records(config, now, DECOMPRESSED_BYTES_MAX)?;
        self.finish(max_timestamp, config, now)
    }

    /// The most memory that [`Self::check`] takes besides the batch itself.
    fn memory_bytes_max(&self, config: &TopicConfig) -> usize {
        // The encoder's output is copied once, behind the new header.
        let output = to_usize(config.max_message_bytes).saturating_mul(2);
        let encoder = self.target.map(|(codec, level)| codec.encoder_bytes_max(level));
        let recompression = encoder.map_or(0, |encoder| encoder.saturating_add(output));
        self.compression.decoder_bytes_max(self.bytes.len()).saturating_add(recompression)
    }

    /// Reads every record, and returns the largest timestamp. `MESSAGE_TOO_LARGE` means that they
    /// decompress to more than `limit` bytes.
    fn check_records(
        &mut self,
        config: &TopicConfig,
        now: Timestamp,
        limit: usize,
    ) -> Result<Timestamp, RefusedBatch> {
        let record_bytes_max = match self.compression {
            Compression::None => usize::MAX,
            _ => to_usize(config.max_decompressed_message_bytes),
        };
        let refuse = |error: BatchError| {
            if error != RECORD_TOO_LARGE {
                return RefusedBatch::from(error);
            }
            let message = format!(
                "A decompressed record exceeds the configured maximum record size of \
                 {record_bytes_max} bytes (max.decompressed.message.bytes)."
            );
            RefusedBatch::new(ErrorCode::InvalidRecord, message)
        };
        let mut records = RecordStream::produced(&self.header, &self.bytes, limit)?
            .with_record_bytes_max(record_bytes_max);
        let mut schemas = Collector::new(config);
        let mut rules = RecordRules::new(config, now);
        let mut max_timestamp = Timestamp(-1);
        for index in 0..=i32::MAX {
            let visit = schemas.as_mut().map(|it| |field, start: &[u8]| it.add_field(field, start));
            let Some(record) = records.next_with_fields(visit) else { break };
            let record = record.map_err(refuse)?;
            let without_schema = schemas.as_mut().map_or(Ok(None), |it| it.end_record(&record))?;
            rules.check(index, &record, without_schema);
            max_timestamp = max_timestamp.max(record.timestamp);
        }
        self.schema_ids = schemas.map(|it| Box::new(it.ids));
        rules.finish().map(|()| max_timestamp)
    }

    /// Whether the records may stay unread when validation of compressed batches is off: the topic
    /// doesn't need them, and the header can't harm the log.
    fn may_skip_records(&self, config: &TopicConfig, now: Timestamp) -> bool {
        let BatchHeader { base_timestamp, max_timestamp, record_count, .. } = self.header;
        // An inflated count would use up a segment's 31 bits of offsets with a few bytes.
        let claimed = usize::try_from(record_count).unwrap_or(usize::MAX);
        let possible = (self.bytes.len() - HEADER_SIZE).saturating_mul(PLAUSIBLE_RATIO_MAX);
        let has_plausible_count = claimed.saturating_mul(RECORD_SIZE_MIN) <= possible;
        // Sarama until 2025 and KafkaJS understate the maximum, and retention would delete early.
        let rules = RecordRules::new(config, now);
        let has_plausible_timestamps = max_timestamp >= base_timestamp
            && max_timestamp.0 >= now.0.saturating_sub(PLAUSIBLE_AGE_MS_MAX)
            && rules.allows(base_timestamp)
            && rules.allows(max_timestamp);
        self.compression != Compression::None
            && self.target.is_none()
            && !config.cleanup_policy.compact
            && config.schema_validation == [None; 2]
            && has_plausible_count
            && (has_plausible_timestamps
                || config.message_timestamp_type == TimestampType::LogAppendTime)
    }

    /// Applies the topic's codec and timestamp type.
    fn finish(
        self,
        max_timestamp: Timestamp,
        config: &TopicConfig,
        now: Timestamp,
    ) -> Result<ProducedBatch, RefusedBatch> {
        let mut bytes = match self.target {
            Some(target) => self.recompressed(target, to_usize(config.max_message_bytes))?,
            None => self.bytes,
        };
        let log_append_time =
            (config.message_timestamp_type == TimestampType::LogAppendTime).then_some(now);
        if let Some(now) = log_append_time {
            set_log_append_time(&mut bytes, now);
        } else {
            // The time index and retention rely on the header's maximum.
            let kind = protocol::records::TimestampType::CreateTime;
            set_max_timestamp(&mut bytes, kind, max_timestamp);
        }
        let header = BatchHeader::parse(&bytes)?;
        Ok(ProducedBatch {
            bytes,
            header,
            log_append_time,
            marker: None,
            schema_ids: self.schema_ids,
        })
    }

    fn recompressed(
        &self,
        target: (Compression, Option<i32>),
        size_max: usize,
    ) -> Result<BytesMut, RefusedBatch> {
        match recompress(&self.header, &self.bytes, target, size_max) {
            Ok(batch) => Ok(BytesMut::from(Bytes::from(batch))),
            Err(BatchError::TooLarge { .. }) => {
                let message = format!(
                    "With the topic's compression.type, the record batch exceeds the maximum \
                     configured size of {size_max} bytes (max.message.bytes)."
                );
                Err(RefusedBatch::new(ErrorCode::MessageTooLarge, message))
            }
            Err(error) => Err(error.into()),
        }
    }
}

fn to_usize(bytes: u32) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

/// The codec and level to store a batch with, if the topic's codec differs from the batch's.
fn target_codec(config: &TopicConfig, source: Compression) -> Option<(Compression, Option<i32>)> {
    let (codec, level) = match config.compression_type {
        CompressionType::Producer => return None,
        CompressionType::Uncompressed => (Compression::None, None),
        CompressionType::Gzip(level) => {
            (Compression::Gzip, level.and_then(|level| i32::try_from(level).ok()))
        }
        CompressionType::Snappy => (Compression::Snappy, None),
        CompressionType::Lz4(level) => (Compression::Lz4, Some(level)),
        CompressionType::Zstd(level) => (Compression::Zstd, Some(level)),
    };
    (codec != source).then_some((codec, level))
}

#[cfg(test)]
mod tests;
