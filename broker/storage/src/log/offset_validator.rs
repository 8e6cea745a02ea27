//! Validation of base offsets while a log is opened.
//!
//! The CRC does not cover a batch's base offset. If corruption lowered it, the batch overlaps the
//! previous one. If corruption raised it, there is a gap, but compaction also leaves gaps, even in
//! a log that is no longer compacted. Only the offset that follows the batch distinguishes the two.
//! The caller checks the other bytes, and decides how to handle the corruption.

use protocol::{Offset, records::BatchHeader};

use super::{Log, read::OVERLAP};
use crate::{
    Error,
    offset_index::fits_relative_offset,
    scan::{Scan, Step},
};

const GAP: &str = "batch follows an offset gap that compaction did not create";
const TOO_FAR: &str = "batch offset is too far from the segment's base offset";

/// Validates the offsets of the batches during a scan of one segment.
#[derive(Debug)]
pub(super) struct OffsetValidator {
    base_offset: Offset,
    next_base_offset: Option<Offset>,
    recovery_point: Offset,
    is_compacted: bool,
    /// The end offset of the last valid batch.
    end: Option<Offset>,
}

impl OffsetValidator {
    pub(super) fn new(log: &Log, base_offset: Offset, recovery_point: Offset) -> Self {
        let next = log.segments.range(base_offset.plus(1)..).next();
        Self {
            base_offset,
            next_base_offset: next.map(|(base_offset, _)| *base_offset),
            recovery_point,
            is_compacted: log.config.compact,
            end: None,
        }
    }

    /// The end offset of the last valid batch, or the segment's base offset.
    pub(super) fn end(&self) -> Offset {
        self.end.unwrap_or(self.base_offset)
    }

    /// Validates the batch that `scan` has just returned. The inner error describes a corrupt offset.
    pub(super) fn check(
        &mut self,
        scan: &mut Scan,
        position: u64,
        header: &BatchHeader,
    ) -> Result<Result<(), &'static str>, Error> {
        // A scan that starts inside the segment starts at a batch that matches an index entry.
        let segment_start = (position == 0).then_some(self.base_offset);
        let expected = self.end.or(segment_start);
        let gap = expected.map_or(0, |expected| header.base_offset.0 - expected.0);

        if gap < 0 {
            return Ok(Err(OVERLAP));
        }
        if !fits_relative_offset(self.base_offset, header.last_offset()) {
            return Ok(Err(TOO_FAR));
        }
        if gap > 0 && self.is_gap_corrupt(header.next_offset(), gap, &scan.peek()?) {
            return Ok(Err(GAP));
        }

        self.end = Some(header.next_offset());
        Ok(Ok(()))
    }

    /// Whether the gap before a batch is due to a corrupt base offset, not to compaction.
    fn is_gap_corrupt(&self, end: Offset, gap: i64, next: &Step) -> bool {
        let end_without_gap = end.plus(-gap);
        let next_base_offset = match next {
            Step::Batch(_, header) => Some(header.base_offset),
            Step::End => self.next_base_offset,
            Step::Invalid(_) | Step::WouldBlock => None,
        };

        match next_base_offset {
            // Corrupt if the next batch starts where this one would end without the gap.
            Some(followed_at) => followed_at == end_without_gap,
            // Without a readable successor, only the recovery point can confirm the batch's end.
            None if end <= self.recovery_point => false,
            None if self.is_compacted => self.recovery_point == end_without_gap,
            // At best, this follower was fetching a formerly compacted range. The leader has those
            // records durably.
            None => true,
        }
    }
}
