//! Finding the aborted transactions that overlap a range of offsets.
//!
//! A transaction is indexed in its marker's segment, which may be far beyond the range. The search
//! ends at the first entry whose last stable offset has passed the range.

use std::{collections::BTreeSet, ops::Range, sync::Arc};

use protocol::{Offset, bug, limit, variation::Limit};

use super::{AbortedTxn, ENTRIES_PER_READ, ENTRY_SIZE, Summary, TxnIndex, entry};
use crate::{
    Error,
    log::TruncationWatch,
    segment::corrupt,
    segment_file::{ReadMode, SegmentFile},
};

/// The most reads of a cache-only lookup. A longer search belongs on a thread that may block.
const CACHED_READS_MAX: Limit = limit!(64, 1..=4);

/// A view of the transaction indexes, taken under the partition lock and searched outside it.
#[derive(Clone, Debug)]
pub struct AbortedLookup {
    /// The files that may have a matching entry, oldest first.
    files: Vec<(Arc<SegmentFile>, Arc<Summary>)>,
    unwritten: Vec<AbortedTxn>,
    truncation_watch: TruncationWatch,
    /// The base offset of the first segment whose index the search needs, and is not verified.
    pub(crate) unverified: Option<Offset>,
}

impl AbortedLookup {
    /// Prepares searches within `offsets`. `indexes` start with that of the range's first segment.
    /// Those of the `trusted` segments need no verification.
    pub(crate) fn new<'a>(
        indexes: impl Iterator<Item = (Offset, &'a TxnIndex)>,
        trusted: &BTreeSet<Offset>,
        offsets: &Range<Offset>,
        truncation_watch: TruncationWatch,
    ) -> Self {
        let mut lookup =
            Self { files: Vec::new(), unwritten: Vec::new(), truncation_watch, unverified: None };
        for (base_offset, index) in indexes {
            if !index.is_verified && !trusted.contains(&base_offset) {
                lookup.unverified.get_or_insert(base_offset);
            }
            if let Some(written) =
                index.written.as_ref().filter(|written| written.may_overlap(offsets))
            {
                lookup.files.push((Arc::clone(&index.file), Arc::clone(written)));
            }
            let start = index.unwritten.partition_point(|entry| entry.last_offset < offsets.start);
            let unwritten = index.unwritten[start..].iter();
            lookup.unwritten.extend(unwritten.filter(|entry| entry.overlaps(offsets)));
            let last =
                index.unwritten.last().copied().or_else(|| Some(index.written.as_ref()?.last));
            if last.map(|last| last.last_stable_offset).max(index.stable_end) >= Some(offsets.end) {
                break;
            }
        }
        lookup
    }

    /// The aborted transactions that overlap `offsets`, ordered by first offset. Blocks.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`] (`NotFound` if retention has deleted a segment meanwhile),
    /// [`Error::LogDirOffline`].
    pub fn find(&self, offsets: &Range<Offset>) -> Result<Vec<AbortedTxn>, Error> {
        let found = self.search(offsets, Reader { mode: ReadMode::Blocking, reads: 0 })?;
        Ok(found.expect("a blocking read always completes"))
    }

    /// [`AbortedLookup::find`] from the page cache. `None` if it would block or take long.
    ///
    /// # Errors
    /// As [`AbortedLookup::find`].
    pub fn find_cached(&self, offsets: &Range<Offset>) -> Result<Option<Vec<AbortedTxn>>, Error> {
        self.search(offsets, Reader { mode: ReadMode::CacheOnly, reads: 0 })
    }

    /// Whether the indexes are known to match the log. If not, a result may be wrong: see
    /// [`Log::verify_for`](crate::Log::verify_for).
    #[must_use]
    pub fn is_verified(&self) -> bool {
        self.unverified.is_none()
    }

    /// Whether the log was truncated after the view was taken. Any result, also an error, that was
    /// returned before this is true must be discarded.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        self.truncation_watch.was_truncated()
    }

    fn search(
        &self,
        offsets: &Range<Offset>,
        mut reader: Reader,
    ) -> Result<Option<Vec<AbortedTxn>>, Error> {
        let mut found = Vec::new();
        'files: for (file, written) in &self.files {
            if !written.may_overlap(offsets) {
                continue;
            }
            let Some(first) = reader.seek(file, written, offsets.start)? else { return Ok(None) };
            for block in first..written.blocks.len() {
                let Some(entries) = reader.read(file, written, block)? else { return Ok(None) };
                found.extend(entries.iter().filter(|entry| entry.overlaps(offsets)));
                if entries.iter().any(|entry| entry.last_stable_offset >= offsets.end) {
                    break 'files;
                }
            }
        }
        found.extend(self.unwritten.iter().filter(|entry| entry.overlaps(offsets)));
        found.sort_unstable_by_key(|entry: &AbortedTxn| entry.first_offset);
        Ok(Some(found))
    }
}

impl Summary {
    fn may_overlap(&self, offsets: &Range<Offset>) -> bool {
        self.last.last_offset >= offsets.start && self.first_offset_min < offsets.end
    }
}

/// The reads of one search. Its methods return `None` when a cache-only search gives up.
struct Reader {
    mode: ReadMode,
    reads: usize,
}

impl Reader {
    /// The last block whose first marker is below `offset`, or else the first block.
    fn seek(
        &mut self,
        file: &SegmentFile,
        written: &Summary,
        offset: Offset,
    ) -> Result<Option<usize>, Error> {
        let (mut low, mut high) = (0, written.blocks.len());
        while high - low > 1 {
            let middle = low.midpoint(high);
            let Some(entries) = self.read(file, written, middle)? else { return Ok(None) };
            if entries[0].last_offset < offset {
                low = middle;
            } else {
                high = middle;
            }
        }
        Ok(Some(low))
    }

    /// Reads and verifies one block.
    fn read(
        &mut self,
        file: &SegmentFile,
        written: &Summary,
        block: usize,
    ) -> Result<Option<Vec<AbortedTxn>>, Error> {
        self.reads += 1;
        if self.mode == ReadMode::CacheOnly && self.reads > CACHED_READS_MAX.get() {
            return Ok(None);
        }
        let start = block as u64 * ENTRIES_PER_READ.get();
        let indexes = start..written.count.min(start + ENTRIES_PER_READ.get());
        let Some(entries) = entry::read(file, self.mode, indexes)? else { return Ok(None) };
        let is_intact = |entries: &Vec<AbortedTxn>| {
            let checksums = entries.iter().zip(start..).map(|(entry, index)| entry.checksum(index));
            checksums.fold(0, u32::wrapping_add) == written.blocks[block]
                || bug!(TransactionIndexNotVerified)
        };
        match entries.into_iter().collect::<Option<_>>().filter(is_intact) {
            Some(entries) => Ok(Some(entries)),
            None => {
                Err(corrupt(file, start * ENTRY_SIZE as u64, &"the entries fail their checksum"))
            }
        }
    }
}
