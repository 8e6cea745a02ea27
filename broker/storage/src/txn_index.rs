//! Kafka's transaction index (`.txnindex`): the aborted transactions whose marker is in a segment,
//! in marker order. A segment without any has no file.
//!
//! ```text
//! per entry: version i16 = 0, producer id i64, first offset i64, marker offset i64, LSO i64
//! ```
//!
//! An append adds its entry in memory. The sync job writes it before the recovery point passes the
//! marker, and recovery rebuilds the entries above that point. So an append never creates a file,
//! and cannot fail between the batch and its entry (KAFKA-7866). Written entries leave memory,
//! and a checksum of each block of them stays, so that every read is verified.

mod entry;
mod lookup;

use std::sync::Arc;

use protocol::{Offset, limit, variation::Limit};

use crate::{
    Error, LogDir,
    disk::Mode,
    segment_file::{ReadMode, SegmentFile},
};

pub use entry::AbortedTxn;
use entry::ENTRY_SIZE;
pub use lookup::AbortedLookup;

/// The file extension.
pub(crate) const EXTENSION: &str = "txnindex";

/// The number of entries in memory at which a sync is due.
const UNWRITTEN_ENTRIES_MAX: Limit = limit!(4096, 1..=4);

/// The number of entries in a block, which is the unit of reads and checksums.
const ENTRIES_PER_READ: Limit<u64> = limit!(120, 1..=4);

/// One segment's transaction index.
#[derive(Clone, Debug)]
pub(crate) struct TxnIndex {
    /// A read-only handle, which is opened only if `written` is set.
    file: Arc<SegmentFile>,
    written: Option<Arc<Summary>>,
    /// The entries after the written ones.
    unwritten: Vec<AbortedTxn>,
    /// Whether the entries are known to match the log.
    pub(crate) is_verified: bool,
    /// The last stable offset at the segment's end, if a check has computed it. No transaction that a
    /// later segment aborts starts below it.
    pub(crate) stable_end: Option<Offset>,
}

/// An in-memory summary of a file's entries, so that most lookups need not read it.
#[derive(Clone, Debug)]
pub(crate) struct Summary {
    count: u64,
    first_offset_min: Offset,
    last: AbortedTxn,
    /// For each block, the wrapping sum of its entries' checksums.
    blocks: Vec<u32>,
}

impl Summary {
    /// The summary after one more entry.
    fn add(summary: Option<Arc<Self>>, last: &AbortedTxn) -> Option<Arc<Self>> {
        let empty = || Self {
            count: 0,
            first_offset_min: last.first_offset,
            last: *last,
            blocks: Vec::new(),
        };
        let mut shared = summary.unwrap_or_else(|| Arc::new(empty()));
        let summary = Arc::make_mut(&mut shared);
        let (checksum, blocks) = (last.checksum(summary.count), &mut summary.blocks);
        match blocks.last_mut().filter(|_| !summary.count.is_multiple_of(ENTRIES_PER_READ.get())) {
            Some(block) => *block = block.wrapping_add(checksum),
            None => blocks.push(checksum),
        }
        summary.count += 1;
        summary.first_offset_min = summary.first_offset_min.min(last.first_offset);
        summary.last = *last;
        Some(shared)
    }
}

/// Entries to add to an index file, outside the partition lock.
#[derive(Debug)]
pub(crate) struct TxnIndexWrite {
    file: Arc<SegmentFile>,
    /// The number of entries that precede these.
    at: u64,
    entries: Vec<AbortedTxn>,
}

impl TxnIndexWrite {
    /// Whether the write creates the file, so that the directory needs a sync too.
    pub(crate) fn creates_file(&self) -> bool {
        self.at == 0
    }

    /// Writes and syncs the entries, over any that a failed attempt has left. Blocks.
    pub(crate) fn run(&self) -> Result<(), Error> {
        let (file, position) = (self.file.reopened(Mode::Write), self.at * ENTRY_SIZE as u64);
        file.truncate(position)?;
        file.append(&entry::encode(&self.entries), position)?;
        file.sync()
    }
}

impl TxnIndex {
    /// An index without entries. `file` must be read-only.
    pub(crate) fn empty(file: Arc<SegmentFile>) -> Self {
        Self { file, written: None, unwritten: Vec::new(), is_verified: true, stable_end: None }
    }

    /// Takes over the entries of the file, which must describe markers in `offsets`. Returns false,
    /// and stays empty, if the file is torn or malformed. Blocks.
    pub(crate) fn load(&mut self, offsets: std::ops::Range<Offset>) -> Result<bool, Error> {
        let file = self.file.reopened(Mode::Read);
        let len = file.len()?;
        let count = len / ENTRY_SIZE as u64;
        let summary = summarize(&file, count, offsets)?;
        let is_valid =
            len == summary.as_ref().map_or(0, |summary| summary.count) * ENTRY_SIZE as u64;
        self.written = summary.filter(|_| is_valid);
        Ok(is_valid)
    }

    /// Makes the file malformed, so that every start rebuilds it until one has succeeded. The caller
    /// syncs the directory. Blocks.
    pub(crate) fn invalidate(&self) -> Result<(), Error> {
        // A missing or an empty file would pass for that of a segment without aborts.
        self.file.replace_with(&[0])
    }

    pub(crate) fn push(&mut self, entry: AbortedTxn) {
        self.unwritten.push(entry);
    }

    /// The summary of the file's entries; `None` if it has none.
    pub(crate) fn written(&self) -> Option<Arc<Summary>> {
        self.written.clone()
    }

    /// Takes over a file that was renamed into place.
    pub(crate) fn adopt(&mut self, written: Option<Arc<Summary>>) {
        self.written = written;
    }

    /// The checksum of all entries, also the unwritten ones; 0 if there are none.
    pub(crate) fn checksum(&self) -> u32 {
        let written = self.written.iter().flat_map(|written| written.blocks.iter().copied());
        let unwritten =
            self.unwritten.iter().zip(self.written_count()..).map(|(it, at)| it.checksum(at));
        written.chain(unwritten).fold(0, u32::wrapping_add)
    }

    /// Whether the file still starts with the written entries. Blocks.
    pub(crate) fn is_file_intact(&self) -> Result<bool, Error> {
        let Some(written) = &self.written else { return Ok(true) };
        match summarize(&self.file.reopened(Mode::Read), written.count, Offset(0)..Offset(i64::MAX))
        {
            Err(error) if error.is_not_found() => Ok(false),
            found => Ok(found?.is_some_and(|found| found.blocks == written.blocks)),
        }
    }

    /// Takes over a rebuilt index of the markers below `end`, and keeps the entries after them.
    pub(crate) fn adopt_rebuilt(&mut self, rebuilt: Self, end: Offset) {
        self.unwritten.retain(|entry| entry.last_offset >= end);
        (self.file, self.written, self.is_verified) = (rebuilt.file, rebuilt.written, true);
    }

    pub(crate) fn is_sync_due(&self) -> bool {
        self.unwritten.len() >= UNWRITTEN_ENTRIES_MAX.get()
    }

    /// The write of the entries that are only in memory; `None` if there are none.
    pub(crate) fn begin_write(&self) -> Option<TxnIndexWrite> {
        (!self.unwritten.is_empty()).then(|| TxnIndexWrite {
            file: Arc::clone(&self.file),
            at: self.written_count(),
            entries: self.unwritten.clone(),
        })
    }

    /// Drops the entries of a completed write from memory.
    pub(crate) fn finish_write(&mut self, write: &TxnIndexWrite) {
        if write.at == self.written_count() && self.unwritten.starts_with(&write.entries) {
            self.written = write.entries.iter().fold(self.written.take(), Summary::add);
            self.unwritten = self.unwritten.split_off(write.entries.len());
        }
    }

    /// Replaces all entries, atomically. The caller syncs the directory. Blocks.
    pub(crate) fn replace(&mut self, dir: &LogDir, entries: &[AbortedTxn]) -> Result<(), Error> {
        if entries.is_empty() {
            dir.remove_if_exists(self.file.path())?;
        } else {
            self.file.replace_with(&entry::encode(entries))?;
        }
        *self = Self::empty(self.file.reopened(Mode::Read));
        self.written = entries.iter().fold(None, Summary::add);
        Ok(())
    }

    /// Removes the entries whose marker is at or above `offset`, durably, apart from the removal of
    /// an emptied file. Blocks.
    pub(crate) fn truncate_to(&mut self, dir: &LogDir, offset: Offset) -> Result<(), Error> {
        self.unwritten.retain(|entry| entry.last_offset < offset);
        self.stable_end = None;
        if !self.is_file_intact()? {
            (self.written, self.is_verified) = (None, false);
        }
        self.written = summarize(&self.file, self.written_count(), Offset(0)..offset)?;
        self.close_file();
        // The file may also hold the entries of a sync that failed or was overtaken.
        if self.written.is_none() {
            return dir.remove_if_exists(self.file.path()).map(drop);
        }
        let file = self.file.reopened(Mode::Write);
        file.truncate(self.written_count() * ENTRY_SIZE as u64)?;
        file.sync()
    }

    /// Opens the file, if there is one, so that lookups can read it after it is replaced.
    pub(crate) fn open_file(&self) -> Result<(), Error> {
        self.written.as_ref().map_or(Ok(()), |_| self.file.open())
    }

    /// Drops the file handle. Lookups keep theirs.
    pub(crate) fn close_file(&mut self) {
        self.file = self.file.reopened(Mode::Read);
    }

    /// Replaces the handle with a read-only one to a copy of the file.
    pub(crate) fn replace_handle(&mut self, file: Arc<SegmentFile>) {
        self.file = file;
    }

    pub(crate) fn file(&self) -> &Arc<SegmentFile> {
        &self.file
    }

    fn written_count(&self) -> u64 {
        self.written.as_ref().map_or(0, |written| written.count)
    }
}

/// Summarizes a file's first `count` entries, up to the first that is malformed, is out of order,
/// or has its marker outside `offsets`.
fn summarize(
    file: &SegmentFile,
    count: u64,
    mut offsets: std::ops::Range<Offset>,
) -> Result<Option<Arc<Summary>>, Error> {
    let (mut summary, mut at) = (None, 0);
    while at < count {
        let end = count.min(at + ENTRIES_PER_READ.get());
        let entries = entry::read(file, ReadMode::Blocking, at..end)?;
        for entry in entries.expect("a blocking read always completes") {
            let Some(entry) = entry.filter(|entry| offsets.contains(&entry.last_offset)) else {
                return Ok(summary);
            };
            offsets.start = entry.last_offset.plus(1);
            summary = Summary::add(summary, &entry);
        }
        at = end;
    }
    Ok(summary)
}
