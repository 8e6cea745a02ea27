//! Finding the aborted transactions that overlap a range of offsets.
//!
//! A transaction is indexed in its marker's segment, which may be far beyond the range. The search
//! ends at the first entry whose last stable offset has passed the range.

use std::{ops::Range, sync::Arc};

use protocol::Offset;

use super::{AbortedTxn, ENTRIES_PER_READ, ENTRY_SIZE, Summary, TxnIndex, entry};
use crate::{
    Error,
    log::TruncationWatch,
    segment::corrupt,
    segment_file::{ReadMode, SegmentFile},
};

/// The most reads of a cache-only lookup. A longer search belongs on a thread that may block.
const CACHED_READS_MAX: usize = 64;

/// A view of the transaction indexes, taken under the partition lock and searched outside it.
#[derive(Clone, Debug)]
pub struct AbortedLookup {
    /// The files that may have a matching entry, oldest first.
    files: Vec<(Arc<SegmentFile>, Summary)>,
    unwritten: Vec<AbortedTxn>,
    truncation_watch: TruncationWatch,
}

impl AbortedLookup {
    /// Prepares searches within `offsets`. `indexes` start with that of the range's first segment.
    pub(crate) fn new<'a>(
        indexes: impl Iterator<Item = &'a TxnIndex>,
        offsets: &Range<Offset>,
        truncation_watch: TruncationWatch,
    ) -> Self {
        let mut lookup = Self { files: Vec::new(), unwritten: Vec::new(), truncation_watch };
        for index in indexes {
            if let Some(written) = index.written.filter(|written| written.may_overlap(offsets)) {
                lookup.files.push((Arc::clone(&index.file), written));
            }
            let start = index.unwritten.partition_point(|entry| entry.last_offset < offsets.start);
            let unwritten = index.unwritten[start..].iter();
            lookup.unwritten.extend(unwritten.filter(|entry| entry.overlaps(offsets)));
            let last = index.unwritten.last().copied().or_else(|| Some(index.written?.last));
            if last.is_some_and(|last| last.last_stable_offset >= offsets.end) {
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
            let Some(mut at) = reader.seek(file, written.count, offsets.start)? else {
                return Ok(None);
            };
            while at < written.count {
                let end = written.count.min(at + ENTRIES_PER_READ);
                let Some(entries) = reader.read(file, at..end)? else { return Ok(None) };
                found.extend(entries.iter().filter(|entry| entry.overlaps(offsets)));
                if entries.iter().any(|entry| entry.last_stable_offset >= offsets.end) {
                    break 'files;
                }
                at = end;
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
    /// An index at most one read before the first entry whose marker is at or above `offset`.
    fn seek(
        &mut self,
        file: &SegmentFile,
        count: u64,
        offset: Offset,
    ) -> Result<Option<u64>, Error> {
        let (mut low, mut high) = (0, count);
        while high - low > ENTRIES_PER_READ {
            let middle = low.midpoint(high);
            let Some(entries) = self.read(file, middle..middle + 1)? else { return Ok(None) };
            if entries[0].last_offset < offset {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(Some(low))
    }

    fn read(
        &mut self,
        file: &SegmentFile,
        indexes: Range<u64>,
    ) -> Result<Option<Vec<AbortedTxn>>, Error> {
        self.reads += 1;
        if self.mode == ReadMode::CacheOnly && self.reads > CACHED_READS_MAX {
            return Ok(None);
        }
        let Some(entries) = entry::read(file, self.mode, indexes.clone())? else { return Ok(None) };
        let reason = "malformed transaction index entry; a restart rebuilds the index";
        let check = |(entry, index): (Option<AbortedTxn>, u64)| {
            entry.ok_or_else(|| corrupt(file, index * ENTRY_SIZE as u64, &reason))
        };
        entries.into_iter().zip(indexes).map(check).collect::<Result<_, _>>().map(Some)
    }
}
