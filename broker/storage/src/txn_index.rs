//! Kafka's transaction index (`.txnindex`): the aborted transactions whose marker is in a segment,
//! in marker order. A segment without any has no file.
//!
//! ```text
//! per entry: version i16 = 0, producer id i64, first offset i64, marker offset i64, LSO i64
//! ```
//!
//! An append adds its entry in memory. The sync job writes it before the recovery point passes the
//! marker, and recovery rebuilds the entries above that point. So an append never creates a file,
//! and cannot fail between the batch and its entry (KAFKA-7866). Written entries leave memory.

mod entry;
mod lookup;

use std::sync::Arc;

use protocol::Offset;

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
const UNWRITTEN_ENTRIES_MAX: usize = 4096;

/// The number of entries per read of a sequential scan.
const ENTRIES_PER_READ: u64 = 120;

/// One segment's transaction index.
#[derive(Clone, Debug)]
pub(crate) struct TxnIndex {
    /// A read-only handle, which is opened only if `written` is set.
    file: Arc<SegmentFile>,
    written: Option<Summary>,
    /// The entries after the written ones.
    unwritten: Vec<AbortedTxn>,
}

/// An in-memory summary of a file's entries, so that most lookups need not read it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Summary {
    count: u64,
    first_offset_min: Offset,
    last: AbortedTxn,
}

impl Summary {
    /// The summary after one more entry.
    fn add(summary: Option<Self>, last: &AbortedTxn) -> Option<Self> {
        let (count, first) =
            summary.map_or((0, last.first_offset), |s| (s.count, s.first_offset_min));
        Some(Self { count: count + 1, first_offset_min: first.min(last.first_offset), last: *last })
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
        Self { file, written: None, unwritten: Vec::new() }
    }

    /// Takes over the entries of the file, which must describe markers in `offsets`. Returns false,
    /// and stays empty, if the file is torn or malformed. Blocks.
    pub(crate) fn load(&mut self, offsets: std::ops::Range<Offset>) -> Result<bool, Error> {
        let file = self.file.reopened(Mode::Read);
        let len = file.len()?;
        let count = len / ENTRY_SIZE as u64;
        let summary = summarize(&file, count, offsets)?;
        let is_valid = len == summary.map_or(0, |summary| summary.count) * ENTRY_SIZE as u64;
        self.written = summary.filter(|_| is_valid);
        Ok(is_valid)
    }

    /// Makes the file malformed, so that every start rebuilds it until one has succeeded. The caller
    /// syncs the directory. Blocks.
    pub(crate) fn invalidate(&self) -> Result<(), Error> {
        // A missing or an empty file would pass for that of a segment without aborts.
        let temporary = self.file.temporary()?;
        temporary.append(&[0], 0)?;
        temporary.replace(&self.file)
    }

    pub(crate) fn push(&mut self, entry: AbortedTxn) {
        self.unwritten.push(entry);
    }

    /// The summary of the file's entries; `None` if it has none.
    pub(crate) fn written(&self) -> Option<Summary> {
        self.written
    }

    /// Takes over a file that was renamed into place.
    pub(crate) fn adopt(&mut self, written: Option<Summary>) {
        self.written = written;
    }

    pub(crate) fn is_sync_due(&self) -> bool {
        self.unwritten.len() >= UNWRITTEN_ENTRIES_MAX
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
            self.written = write.entries.iter().fold(self.written, Summary::add);
            self.unwritten = self.unwritten.split_off(write.entries.len());
        }
    }

    /// Replaces all entries, atomically. The caller syncs the directory. Blocks.
    pub(crate) fn replace(&mut self, dir: &LogDir, entries: &[AbortedTxn]) -> Result<(), Error> {
        if entries.is_empty() {
            dir.remove_if_exists(self.file.path())?;
        } else {
            let temporary = self.file.temporary()?;
            temporary.append(&entry::encode(entries), 0)?;
            temporary.replace(&self.file)?;
        }
        *self = Self::empty(self.file.reopened(Mode::Read));
        self.written = entries.iter().fold(None, Summary::add);
        Ok(())
    }

    /// Removes the entries whose marker is at or above `offset`, durably, apart from the removal of
    /// an emptied file. Blocks.
    pub(crate) fn truncate_to(&mut self, dir: &LogDir, offset: Offset) -> Result<(), Error> {
        self.unwritten.retain(|entry| entry.last_offset < offset);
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
        self.written.map_or(Ok(()), |_| self.file.open())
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
        self.written.map_or(0, |written| written.count)
    }
}

/// Summarizes a file's first `count` entries, up to the first that is malformed, is out of order,
/// or has its marker outside `offsets`.
fn summarize(
    file: &SegmentFile,
    count: u64,
    mut offsets: std::ops::Range<Offset>,
) -> Result<Option<Summary>, Error> {
    let (mut summary, mut at) = (None, 0);
    while at < count {
        let end = count.min(at + ENTRIES_PER_READ);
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
