//! Per-record validation against the topic's configuration, and the resulting record errors
//! (KIP-467).

use std::ops::RangeInclusive;

use metadata::config::{TimestampType, TopicConfig};
use protocol::{ErrorCode, Timestamp, records::RecordInfo};

use super::RefusedBatch;

/// The most invalid records that a response lists. A small batch may decompress to millions.
pub(super) const RECORD_ERRORS_MAX: usize = 1000;

/// How many record errors get their own message. Clients show the batch's message for the rest.
const RECORD_MESSAGES_MAX: usize = 10;

/// An invalid record of a refused batch.
#[derive(Debug, PartialEq, Eq)]
pub struct RecordError {
    /// The record's index in the batch.
    pub index: i32,
    pub message: Option<String>,
}

#[derive(Clone, Copy, Debug)]
enum Violation {
    NoKey,
    /// The key or the value.
    NoSchema(&'static str),
    Timestamp(Timestamp),
}

/// Checks the records of one batch, and collects the errors.
#[derive(Debug)]
pub(super) struct RecordRules {
    needs_keys: bool,
    timestamps: RangeInclusive<i64>,
    /// The violation that gives the batch its error. As in Kafka, a timestamp takes precedence.
    cause: Option<Violation>,
    errors: Vec<RecordError>,
}

impl RecordRules {
    pub(super) fn new(config: &TopicConfig, now: Timestamp) -> Self {
        let timestamps = match config.message_timestamp_type {
            TimestampType::LogAppendTime => i64::MIN..=i64::MAX,
            TimestampType::CreateTime => {
                let earliest = now.0.saturating_sub(config.message_timestamp_before_max_ms);
                earliest..=now.0.saturating_add(config.message_timestamp_after_max_ms)
            }
        };
        let needs_keys = config.cleanup_policy.compact;
        Self { needs_keys, timestamps, cause: None, errors: Vec::new() }
    }

    /// Whether a record may have this timestamp. -1, for no timestamp, is always allowed.
    pub(super) fn allows(&self, timestamp: Timestamp) -> bool {
        timestamp == Timestamp(-1) || self.timestamps.contains(&timestamp.0)
    }

    #[inline]
    pub(super) fn check(
        &mut self,
        index: i32,
        record: &RecordInfo,
        without_schema: Option<&'static str>,
    ) {
        if self.needs_keys && !record.has_key {
            self.add_violation(index, Violation::NoKey);
        } else if !self.allows(record.timestamp) {
            self.add_violation(index, Violation::Timestamp(record.timestamp));
        } else if let Some(part) = without_schema {
            self.add_violation(index, Violation::NoSchema(part));
        }
    }

    #[cold]
    fn add_violation(&mut self, index: i32, violation: Violation) {
        if !matches!(self.cause, Some(Violation::Timestamp(_))) {
            self.cause = Some(violation);
        }
        if self.errors.len() <= RECORD_ERRORS_MAX {
            let message =
                (self.errors.len() < RECORD_MESSAGES_MAX).then(|| self.describe(violation));
            self.errors.push(RecordError { index, message });
        }
    }

    /// Returns the batch's error, if any record was invalid.
    pub(super) fn finish(self) -> Result<(), RefusedBatch> {
        let Some(cause) = self.cause else { return Ok(()) };
        let error = match cause {
            Violation::NoKey | Violation::NoSchema(_) => ErrorCode::InvalidRecord,
            Violation::Timestamp(_) => ErrorCode::InvalidTimestamp,
        };
        let message = Some(self.describe(cause));
        // A partial list would declare the other invalid records valid.
        let records = if self.errors.len() > RECORD_ERRORS_MAX { Vec::new() } else { self.errors };
        Err(RefusedBatch { error, message, records })
    }

    fn describe(&self, violation: Violation) -> String {
        match violation {
            Violation::NoKey => "Compacted topic cannot accept message without key.".to_owned(),
            Violation::NoSchema(part) => format!(
                "The {part} names no schema, and the topic has confluent.{part}.schema.validation=true."
            ),
            Violation::Timestamp(timestamp) => format!(
                "Timestamp {timestamp} of the message is out of range. \
                 The timestamp should be within [{}, {}]",
                self.timestamps.start(),
                self.timestamps.end()
            ),
        }
    }
}
