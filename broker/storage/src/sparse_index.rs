//! The structure shared by the offset index and the time index: a file of ascending fixed-size
//! entries, with the newest entries buffered in memory.
//!
//! An index can always be rebuilt from its log. It is therefore written lazily, in blocks, and is
//! completed and synced only when its segment is closed.

use std::{fmt::Debug, io, marker::PhantomData, sync::Arc};

use protocol::{Offset, bug, limit, variation::Limit};

use crate::{
    Error,
    error::is_resource_exhausted,
    segment_file::{ReadMode, SegmentFile},
};

/// When the in-memory tail reaches this many entries, its older half is written. Lookups near the
/// log end need no I/O.
const TAIL_ENTRIES_MAX: Limit = limit!(512, 2..=8);

/// A search reads this many entries at once, which costs about as much as reading one.
const SEARCH_BLOCK_ENTRIES: Limit<u64> = limit!(512, 2..=8);

/// An entry of an index.
pub(crate) trait IndexEntry: Copy + Debug + PartialEq + Send + Sync + 'static {
    /// The encoded size, in bytes.
    const SIZE: usize;

    /// Encodes the entry, with its offset relative to `base_offset`.
    fn encode(&self, base_offset: Offset, out: &mut Vec<u8>);

    /// Decodes one entry.
    fn decode(base_offset: Offset, bytes: &[u8]) -> Self;

    /// The entry's absolute offset.
    fn offset(&self) -> Offset;

    /// Whether this entry is strictly greater than `before`.
    fn follows(&self, before: &Self) -> bool;
}

/// The index of a segment.
#[derive(Clone, Debug)]
pub(crate) struct SparseIndex<E> {
    base_offset: Offset,
    file: Arc<SegmentFile>,
    /// The number of entries in the file; `None` for a closed index, where the file length
    /// determines it.
    stored: Option<u64>,
    /// Whether the file may have unsynced entries.
    is_written: bool,
    tail: Vec<E>,
    last: Option<E>,
}

impl<E: IndexEntry> SparseIndex<E> {
    /// An empty index. Its file is created on first use.
    pub(crate) fn empty(file: Arc<SegmentFile>, base_offset: Offset) -> Self {
        Self { stored: Some(0), ..Self::closed(file, base_offset) }
    }

    /// The index of a closed segment. Does no I/O.
    pub(crate) fn closed(file: Arc<SegmentFile>, base_offset: Offset) -> Self {
        Self { base_offset, file, stored: None, is_written: false, tail: Vec::new(), last: None }
    }

    /// Opens the index of a closed segment for appending, through `file`. Entries that this process
    /// has written may still need a sync.
    pub(crate) fn reopen(&self, file: Arc<SegmentFile>) -> Result<Self, Error> {
        let count = file.len()? / E::SIZE as u64;
        let closed = Self::closed(file, self.base_offset);
        let is_written = self.is_written && !bug!(ReopenedIndexNotSynced);
        let mut index = Self { stored: Some(count), is_written, ..closed };
        index.last = index.view().reader.last()?;
        Ok(index)
    }

    /// Opens an index after a crash, and truncates it to the longest ascending prefix that `keep`
    /// accepts. Lost sectors read as zeros, which break the ascending order. The caller syncs
    /// [`Self::written_file`] before the log changes.
    pub(crate) fn recover(
        file: Arc<SegmentFile>,
        base_offset: Offset,
        keep: impl Fn(&E) -> bool,
    ) -> Result<Self, Error> {
        let mut index = Self::empty(file, base_offset);
        let len = usize::try_from(index.file.len()?).expect("an index fits in memory");
        let mut bytes = vec![0; len];
        index.file.read(ReadMode::Blocking, &mut bytes, 0)?;
        for bytes in bytes.chunks_exact(E::SIZE) {
            let entry = E::decode(base_offset, bytes);
            let follows = index.last.is_none_or(|last| entry.follows(&last));
            if !follows || entry.offset() < base_offset || !keep(&entry) {
                break;
            }
            index.last = Some(entry);
            index.stored = index.stored.map(|count| count + 1);
        }
        let kept = index.stored.unwrap_or(0) * E::SIZE as u64;
        index.is_written = kept > 0;
        if kept < len as u64 {
            index.truncate_file(kept)?;
        }
        Ok(index)
    }

    fn truncate_file(&mut self, len: u64) -> Result<(), Error> {
        self.is_written = true;
        self.file.truncate(len)
    }

    pub(crate) fn file(&self) -> &Arc<SegmentFile> {
        &self.file
    }

    /// The file, if it has entries to sync.
    pub(crate) fn written_file(&self) -> Option<&Arc<SegmentFile>> {
        self.is_written.then_some(&self.file)
    }

    /// Replaces the file handle with an unopened one, which the next reader opens.
    pub(crate) fn replace_handle(&mut self, file: Arc<SegmentFile>) {
        self.file = file;
    }

    /// The last entry, if this process has written or opened the index for appending.
    pub(crate) fn last(&self) -> Option<E> {
        self.last
    }

    /// The index size in bytes, including the in-memory entries.
    pub(crate) fn size_in_bytes(&self) -> u64 {
        (self.stored.unwrap_or(0) + self.tail.len() as u64) * E::SIZE as u64
    }

    /// Appends an entry. If the disk is full, the entries stay in memory.
    pub(crate) fn append(&mut self, entry: E) -> Result<(), Error> {
        assert!(self.stored.is_some(), "cannot append to a closed index");
        let ascends = self.last.is_none_or(|last| entry.follows(&last));
        assert!(ascends || bug!(IndexNotTruncated), "index entries must ascend");
        self.tail.push(entry);
        self.last = Some(entry);
        if self.tail.len() < TAIL_ENTRIES_MAX.get() {
            return Ok(());
        }
        match self.write_first(TAIL_ENTRIES_MAX.get() / 2) {
            Err(Error::Io { source, .. }) if is_resource_exhausted(&source) => Ok(()),
            result => result,
        }
    }

    /// Writes the in-memory entries to the file.
    pub(crate) fn flush(&mut self) -> Result<(), Error> {
        if self.stored.is_some() {
            self.file.open()?;
            self.write_first(self.tail.len())?;
        }
        Ok(())
    }

    fn write_first(&mut self, count: usize) -> Result<(), Error> {
        let stored = self.stored.expect("only an open index has entries to write");
        let mut bytes = Vec::with_capacity(count * E::SIZE);
        for entry in &self.tail[..count] {
            entry.encode(self.base_offset, &mut bytes);
        }
        if !bytes.is_empty() {
            self.is_written = true;
            self.file.append(&bytes, stored * E::SIZE as u64)?;
        }
        self.tail.drain(..count);
        self.stored = Some(stored + count as u64);
        Ok(())
    }

    /// Drops the entries whose offset is at or after `offset`, durably. An old entry that reappeared
    /// after a power loss would be mistaken for a newer one.
    pub(crate) fn truncate_to(&mut self, offset: Offset) -> Result<(), Error> {
        let stored = self.stored;
        self.truncate_unsynced(offset)?;
        if self.stored == stored { Ok(()) } else { self.file.sync() }
    }

    /// Like [`Self::truncate_to`], but the caller syncs [`Self::written_file`] before the log changes.
    pub(crate) fn truncate_unsynced(&mut self, offset: Offset) -> Result<(), Error> {
        self.tail.truncate(self.tail.partition_point(|entry| entry.offset() < offset));
        let view = self.view();
        if self.tail.is_empty() {
            let count =
                view.reader.count_where(ReadMode::Blocking, |entry| entry.offset() < offset)?;
            let count = count.expect("a blocking read always completes");
            if self.stored != Some(count) {
                self.truncate_file(count * E::SIZE as u64)?;
                self.stored = Some(count);
            }
        }
        self.last = match self.tail.last() {
            Some(last) => Some(*last),
            None => self.view().reader.last()?,
        };
        Ok(())
    }

    /// Looks up the last entry that satisfies `before`, without I/O. `before` must hold for a
    /// prefix of the entries.
    pub(crate) fn floor(&self, before: impl Fn(&E) -> bool) -> Floor<E> {
        match self.tail.partition_point(before).checked_sub(1) {
            Some(index) => Floor::Known(Some(self.tail[index])),
            None if self.stored == Some(0) => Floor::Known(None),
            None => Floor::InFile(self.reader()),
        }
    }

    /// A snapshot for lookups outside the partition lock.
    pub(crate) fn view(&self) -> IndexView<E> {
        IndexView { reader: self.reader(), tail: self.tail.clone() }
    }

    fn reader(&self) -> IndexReader<E> {
        let file = Arc::clone(&self.file);
        IndexReader { base_offset: self.base_offset, file, stored: self.stored, entry: PhantomData }
    }
}

/// The result of an in-memory lookup.
#[derive(Clone, Debug)]
pub(crate) enum Floor<E> {
    /// The lookup is complete.
    Known(Option<E>),
    /// The lookup must continue in the file.
    InFile(IndexReader<E>),
}

impl<E: IndexEntry> Floor<E> {
    /// Completes the lookup. `None` if the read would block.
    pub(crate) fn resolve(
        &self,
        read_mode: ReadMode,
        before: impl Fn(&E) -> bool,
    ) -> Result<Option<Option<E>>, Error> {
        match self {
            Self::Known(entry) => Ok(Some(*entry)),
            Self::InFile(reader) => reader.floor(read_mode, before),
        }
    }
}

/// A snapshot of an index.
#[derive(Clone, Debug)]
pub(crate) struct IndexView<E> {
    reader: IndexReader<E>,
    tail: Vec<E>,
}

impl<E: IndexEntry> IndexView<E> {
    /// The last entry that satisfies `before`.
    pub(crate) fn floor(&self, before: impl Fn(&E) -> bool) -> Result<Option<E>, Error> {
        Ok(self.try_floor(ReadMode::Blocking, before)?.flatten())
    }

    /// Like [`IndexView::floor`]. `None` if the read would block.
    pub(crate) fn try_floor(
        &self,
        read_mode: ReadMode,
        before: impl Fn(&E) -> bool,
    ) -> Result<Option<Option<E>>, Error> {
        match self.tail.partition_point(&before).checked_sub(1) {
            Some(index) => Ok(Some(Some(self.tail[index]))),
            None => self.reader.floor(read_mode, before),
        }
    }

    /// All entries, in the order of the file. Blocks.
    pub(crate) fn entries(&self) -> Result<Vec<E>, Error> {
        let bytes = self.reader.file.read_all()?;
        let stored =
            bytes.chunks_exact(E::SIZE).map(|bytes| E::decode(self.reader.base_offset, bytes));
        Ok(stored.chain(self.tail.iter().copied()).collect())
    }

    /// The last entry.
    pub(crate) fn last(&self) -> Result<Option<E>, Error> {
        match self.tail.last() {
            Some(last) => Ok(Some(*last)),
            None => self.reader.last(),
        }
    }
}

/// Reads single entries from the file.
#[derive(Clone, Debug)]
pub(crate) struct IndexReader<E> {
    base_offset: Offset,
    file: Arc<SegmentFile>,
    stored: Option<u64>,
    entry: PhantomData<E>,
}

impl<E: IndexEntry> IndexReader<E> {
    fn count(&self) -> Result<u64, Error> {
        match self.stored {
            Some(count) => Ok(count),
            None => match self.file.len() {
                // Treat a missing index as empty, so that the segment is scanned from its start.
                Err(Error::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(0),
                len => Ok(len? / E::SIZE as u64),
            },
        }
    }

    fn last(&self) -> Result<Option<E>, Error> {
        match self.count()?.checked_sub(1) {
            None => Ok(None),
            Some(index) => self.get(ReadMode::Blocking, index),
        }
    }

    fn floor(
        &self,
        read_mode: ReadMode,
        before: impl Fn(&E) -> bool,
    ) -> Result<Option<Option<E>>, Error> {
        let Some(count) = self.count_where(read_mode, before)? else { return Ok(None) };
        match count.checked_sub(1) {
            None => Ok(Some(None)),
            Some(index) => Ok(self.get(read_mode, index)?.map(Some)),
        }
    }

    /// The number of leading entries that satisfy `before`, by binary search.
    fn count_where(
        &self,
        read_mode: ReadMode,
        before: impl Fn(&E) -> bool,
    ) -> Result<Option<u64>, Error> {
        if self.stored.is_none() && read_mode == ReadMode::CacheOnly {
            return Ok(None);
        }
        let (mut low, mut high) = (0, self.count()?);
        while high - low > SEARCH_BLOCK_ENTRIES.get() {
            let middle = low + (high - low) / 2;
            match self.get(read_mode, middle)? {
                None if read_mode == ReadMode::CacheOnly => return Ok(None),
                // The file was truncated meanwhile, so the caller will discard this read as
                // outdated.
                None => high = middle,
                Some(entry) if before(&entry) => low = middle + 1,
                Some(_) => high = middle,
            }
        }
        if low == high {
            return Ok(Some(low));
        }
        let mut block = vec![0; usize::try_from(high - low).expect("one block") * E::SIZE];
        let read = self.file.read(read_mode, &mut block, low * E::SIZE as u64)?;
        let read = read.unwrap_or(0);
        if read < block.len() && read_mode == ReadMode::CacheOnly {
            return Ok(None);
        }
        let (mut below, mut above) = (0, read / E::SIZE);
        while below < above {
            let middle = below.midpoint(above);
            match before(&E::decode(self.base_offset, &block[middle * E::SIZE..][..E::SIZE])) {
                true => below = middle + 1,
                false => above = middle,
            }
        }
        Ok(Some(low + below as u64))
    }

    fn get(&self, read_mode: ReadMode, index: u64) -> Result<Option<E>, Error> {
        let mut bytes = vec![0; E::SIZE];
        let read = self.file.read(read_mode, &mut bytes, index * E::SIZE as u64)?;
        Ok((read == Some(E::SIZE)).then(|| E::decode(self.base_offset, &bytes)))
    }
}
