//! Postponing the write of `partition.checksums` in a log of many small segments.
//!
//! The file has an entry for each segment and is replaced whole, so a write after every roll would make
//! a roll's cost grow with the log. Such a log lets several rolls share one write. After a crash, the
//! segments without an entry are read instead.

use std::ops::Bound;

use protocol::{Offset, limit, sometimes, variation::Limit};

use super::{Log, checksum_job::SyncPromise};
use crate::{checksums::Checksums, walk::EndGap};

/// A log earns a postponed roll for each this many segments. So a roll costs about this many entries.
const SEGMENTS_PER_POSTPONED_ROLL: Limit = limit!(32, 1..=2);

/// The first earned rolls are not used, so a log of up to 256 segments writes the file after every roll.
const UNUSED_POSTPONED_ROLLS: usize = 8;

/// The size of the waiting segments, for each segment of the log. Beyond it, the file costs little
/// beside the records. It also bounds the reads after a crash.
const POSTPONED_BYTES_PER_SEGMENT: u64 = 1024;

/// Closed segments whose entries the file lacks. Every partition has one, so its fields are small.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ChecksumBacklog {
    segments: u32,
    bytes: u32,
}

impl ChecksumBacklog {
    /// Adds a segment. Returns whether the backlog may still wait in a log of `log_segments`.
    fn add(&mut self, segment_bytes: u64, log_segments: usize) -> bool {
        self.segments = self.segments.saturating_add(1);
        self.bytes = self.bytes.saturating_add(u32::try_from(segment_bytes).unwrap_or(u32::MAX));

        let earned = log_segments / SEGMENTS_PER_POSTPONED_ROLL.get();
        self.segments as usize <= earned.saturating_sub(UNUSED_POSTPONED_ROLLS)
            && u64::from(self.bytes) <= log_segments as u64 * POSTPONED_BYTES_PER_SEGMENT
    }
}

impl Log {
    /// Schedules the entry of the active segment, which a roll to `next` is about to close.
    pub(super) fn schedule_checksums_for_roll(&mut self, next: Offset) {
        let (base_offset, size) = (self.active().base_offset, self.active().size);

        // Where offsets may have gaps, only the file can show that a segment is missing.
        let may_have_gaps =
            self.config.compact || next != self.log_end_offset || self.cleaned_end() > base_offset;
        let may_wait = !may_have_gaps && size > 0 && self.synced_before_acks == SyncPromise::None;

        if may_wait && self.checksum_backlog.add(size, self.segments.len()) {
            sometimes!("a roll postpones its checksums");
        } else {
            self.checksum_backlog = ChecksumBacklog::default();
            self.checksum_changes.changed += 1;
        }
    }

    /// Makes the next sync write the entries that wait, if there are any.
    ///
    /// This must follow each write without a sync. That omits the closed segments that are not durable,
    /// and a start looks for waiting segments only after the last entry.
    pub(super) fn schedule_postponed_checksums(&mut self) {
        if std::mem::take(&mut self.checksum_backlog).segments > 0 {
            self.checksum_changes.changed += 1;
        }
    }

    /// The base offsets of the segments that a start must read, because a crash may have left their
    /// entries unwritten. Ascending. Each was closed without a gap at its end.
    pub(super) fn postponed_segments(&self, checksums: Option<&Checksums>) -> Vec<Offset> {
        let Some(last) = checksums.and_then(|checksums| checksums.segments.last()) else {
            return Vec::new();
        };

        let mut backlog = ChecksumBacklog::default();
        let later = self.segments.range((Bound::Excluded(last.base_offset), Bound::Unbounded));
        later
            .take_while(|(_, segment)| backlog.add(segment.size, self.segments.len()))
            .filter(|(_, segment)| self.end_gap_of(segment) == EndGap::Unexplained)
            .map(|(base_offset, _)| *base_offset)
            .collect()
    }
}
