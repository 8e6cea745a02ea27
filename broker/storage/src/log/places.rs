//! Whether the batches of a log that is being opened have the offsets that they were written with.
//!
//! No checksum covers a base offset. One that has shrunk overlaps with the batch before. One that has grown leaves a
//! gap, and so does compaction, also in a log that is compacted no longer: only what comes behind the batch tells
//! the two apart. Nothing here looks at a batch's other bytes, nor decides what becomes of a damaged log.

use protocol::{Offset, records::BatchHeader};

use super::{Log, read::OVERLAP};
use crate::{
    Error,
    offset_index::is_in_reach,
    scan::{Scan, Step},
};

const GAP: &str = "a batch starts behind a gap that compaction hasn't left";
const TOO_FAR: &str = "a batch ends further from the base offset than a segment reaches";

/// Goes along with a walk over one segment.
#[derive(Debug)]
pub(super) struct Places {
    base_offset: Offset,
    next_base_offset: Option<Offset>,
    recovery_point: Offset,
    is_compacted: bool,
    /// Behind the last batch that was in its place.
    end: Option<Offset>,
}

impl Places {
    pub(super) fn of(log: &Log, base_offset: Offset, recovery_point: Offset) -> Self {
        let next = log.segments.range(base_offset.plus(1)..).next();
        Self {
            base_offset,
            next_base_offset: next.map(|(base_offset, _)| *base_offset),
            recovery_point,
            is_compacted: log.config.compact,
            end: None,
        }
    }

    /// The offset after the last batch that was in its place.
    pub(super) fn end(&self) -> Offset {
        self.end.unwrap_or(self.base_offset)
    }

    /// Checks the batch that the walk's last step has found.
    pub(super) fn check(
        &mut self,
        scan: &mut Scan,
        position: u64,
        header: &BatchHeader,
    ) -> Result<Result<(), &'static str>, Error> {
        // A walk that starts inside the segment starts with a batch that the index vouches for.
        let expected = self.end.or_else(|| (position == 0).then_some(self.base_offset));
        let gap = expected.map_or(0, |expected| header.base_offset.0 - expected.0);
        if gap < 0 {
            return Ok(Err(OVERLAP));
        }
        if !is_in_reach(self.base_offset, header.last_offset()) {
            return Ok(Err(TOO_FAR));
        }
        if gap > 0 && self.has_grown(header.next_offset(), gap, &scan.peek()?) {
            return Ok(Err(GAP));
        }
        self.end = Some(header.next_offset());
        Ok(Ok(()))
    }

    /// Whether a batch that stands behind a gap was written without it.
    fn has_grown(&self, end: Offset, gap: i64, next: &Step) -> bool {
        let end_without_gap = end.plus(-gap);
        let followed_at = match next {
            Step::Batch(_, header) => Some(header.base_offset),
            Step::End => self.next_base_offset,
            Step::Broken(_) | Step::Blocked => None,
        };
        match followed_at {
            Some(followed_at) => followed_at == end_without_gap,
            None if end <= self.recovery_point => false,
            None if self.is_compacted => self.recovery_point == end_without_gap,
            // At best a follower was copying what had been compacted once. Its leader has that, durably.
            None => true,
        }
    }
}
