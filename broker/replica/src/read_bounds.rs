//! The offset bounds of a read, captured atomically.
//!
//! Reading the high watermark twice, once for the limit and once for the response, exposed aborted
//! records to consumers in Kafka (KAFKA-9807).

use protocol::{ErrorCode, LeaderEpoch, Offset};

/// The upper bound of a read, like Kafka's `FetchIsolation`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadUpTo {
    /// For followers.
    LogEnd,
    /// For `read_uncommitted` consumers.
    HighWatermark,
    /// For `read_committed` consumers.
    LastStableOffset,
}

/// The bounds of one read, and the partition offsets that its response reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadBounds {
    /// The first offset in the log.
    pub log_start_offset: Offset,
    /// The offset after the last record in the log.
    pub log_end_offset: Offset,
    /// The offset after the last committed record.
    pub high_watermark: Offset,
    /// The first offset of an open transaction, or the high watermark.
    pub last_stable_offset: Offset,
    /// The read ends before this offset.
    pub up_to: Offset,
    /// The leader epoch in which the bounds were captured.
    pub leader_epoch: LeaderEpoch,
}

impl ReadBounds {
    /// Checks that a read may start at `offset`. A read between `up_to` and the log end offset is
    /// valid and returns no records.
    ///
    /// # Errors
    /// OFFSET_OUT_OF_RANGE.
    pub fn check(&self, offset: Offset) -> Result<(), ErrorCode> {
        if (self.log_start_offset..=self.log_end_offset).contains(&offset) {
            Ok(())
        } else {
            Err(ErrorCode::OffsetOutOfRange)
        }
    }
}
