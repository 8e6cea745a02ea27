//! The log's aborted transactions: indexing them, and finding them for a reader.

use std::ops::Range;

use protocol::{Offset, bug};

use super::Log;
use crate::{AbortedLookup, AbortedTxn};

impl Log {
    /// Indexes a transaction whose abort marker was just appended, before any other call that
    /// changes or syncs the log. Touches only memory.
    ///
    /// # Panics
    /// If the marker is not in the active segment.
    pub fn index_aborted(&mut self, aborted: AbortedTxn) {
        let offsets = self.active().base_offset..self.log_end_offset;
        assert!(offsets.contains(&aborted.last_offset), "the marker must be in the active segment");
        self.active_mut().txn_index.push(aborted);
    }

    /// Whether so many transaction index entries are only in memory that the log should be synced.
    #[must_use]
    pub fn is_transaction_index_sync_due(&self) -> bool {
        self.active().txn_index.is_sync_due()
    }

    /// Prepares the search for aborted transactions within `offsets`. Does no I/O. The view matches
    /// the slices that are located before the log next changes, even if it is compacted afterwards.
    #[must_use]
    pub fn locate_aborted(&self, offsets: &Range<Offset>) -> AbortedLookup {
        // A transaction is indexed in the segment of its abort marker, which may be any later one.
        let segments = self.segments.range(self.floor_base_offset(offsets.start)..);
        let segments = segments.take_while(|(base_offset, _)| {
            **base_offset < offsets.end || !bug!(AbortedListOmitsLaterSegments)
        });

        let indexes = segments.map(|(base_offset, segment)| (*base_offset, &segment.txn_index));
        AbortedLookup::new(
            indexes,
            &self.damage.transactions().indexed,
            offsets,
            self.watch_truncations(),
        )
    }

    /// The offset up to which all transactions in `offsets` have a known outcome.
    ///
    /// # Errors
    /// [`Error::Corrupt`](crate::Error::Corrupt) if the range starts within a transaction whose
    /// marker may have been in a hole.
    pub fn decided_end(&self, offsets: &Range<Offset>) -> Result<Offset, crate::Error> {
        let in_doubt = self.damage.transactions().in_doubt.iter();
        let not_passed = in_doubt.filter(|range| range.end > offsets.start);
        let end = not_passed.map(|range| range.start).fold(offsets.end, Offset::min);

        let starts_in_doubt = end <= offsets.start && !offsets.is_empty();
        match self.hole_after(offsets.start) {
            Some(hole) if starts_in_doubt => Err(self.error_for(&hole)),
            _ => Ok(end),
        }
    }
}
