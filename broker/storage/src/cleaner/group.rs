//! Groups of adjacent segments that the cleaner merges into one, so that segments do not keep
//! shrinking.

use std::{collections::VecDeque, path::PathBuf, sync::Arc};

use protocol::{Offset, limit, records::BatchHeader, variation::Limit};

use super::{
    AbortedInChunk, LogToClean, SourceSegment, round::Round, segment_reader::SegmentReader,
};
use crate::{
    AbortedLookup, Error, LogDir,
    disk::Mode,
    log::TruncationWatch,
    offset_index::fits_relative_offset,
    producer_snapshot::SnapshotFile,
    replay::is_marker,
    segment::{SNAPSHOT, Segment, file_name},
    txn_index::{self, Summary},
};

/// The cleaned segment is synced after this many bytes, which keeps each sync short.
const UNSYNCED_BYTES_MAX: Limit = limit!(32 << 20, 128..=2048);

/// Source segments and the cleaned segment that they are merged into.
#[derive(Debug)]
pub(super) struct Group {
    dir: Arc<LogDir>,
    path: PathBuf,
    index_interval_bytes: u32,
    truncation_watch: TruncationWatch,
    /// The source segments that are not fully read yet.
    unread: VecDeque<SegmentReader>,
    read: Vec<SourceSegment>,
    end_offset: Offset,
    cleaned: Segment,
    unsynced_bytes: usize,
}

/// A cleaned segment that is complete and durable, but not yet swapped into the log.
#[derive(Debug)]
#[must_use = "a cleaned segment has no effect until it is swapped into its log"]
pub struct CleanedSegment {
    pub(crate) base_offset: Offset,
    pub(crate) end_offset: Offset,
    pub(crate) size: u64,
    pub(crate) txn_index: Option<Arc<Summary>>,
    pub(crate) truncation_watch: TruncationWatch,
    /// The log's new first dirty offset. Set only on the last segment of a round.
    pub(crate) clean_end: Option<Offset>,
    pub(crate) tombstones_removed_before: Offset,
    /// Kept open so that their blocks are freed when this value is dropped, which can be slow and
    /// needs no lock.
    pub(crate) originals: Vec<SourceSegment>,
}

impl CleanedSegment {
    /// The end offset of the last source segment.
    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }
}

impl Group {
    /// Takes from `log` as many segments as fit in one, among those that start before `end`.
    pub(super) fn next(log: &mut LogToClean, end: Offset) -> Option<Self> {
        let base_offset = log.segments.front()?.base_offset;
        let (mut sources, mut size) = (Vec::new(), 0);
        while let Some(next) = log.segments.front() {
            let fits = size + next.size <= log.config.segment_bytes.into()
                && fits_relative_offset(base_offset, next.end_offset);
            if next.base_offset >= end || !(fits || sources.is_empty()) {
                break;
            }
            size += next.size;
            sources.extend(log.segments.pop_front());
        }
        let end_offset = sources.last()?.end_offset;
        Some(Self {
            dir: Arc::clone(&log.dir),
            path: log.path.clone(),
            index_interval_bytes: log.config.index_interval_bytes,
            truncation_watch: log.truncation_watch.clone(),
            unread: sources.iter().map(SegmentReader::new).collect(),
            read: Vec::new(),
            end_offset,
            cleaned: Segment::cleaned(&log.dir, &log.path, base_offset),
            unsynced_bytes: 0,
        })
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.unread.is_empty()
    }

    /// Writes the retained records of the next chunk of batches. Returns the number of bytes read.
    pub(super) fn rewrite(
        &mut self,
        round: &mut Round,
        aborted: &AbortedLookup,
    ) -> Result<usize, Error> {
        let is_last_segment = self.unread.len() == 1;
        let reader = self.unread.front_mut().expect("the group has an unread segment");
        let (mut read, mut bytes, mut headers) = (0, Vec::new(), Vec::new());
        if reader.is_at_start() {
            let path = reader.log().path().with_extension(SNAPSHOT);
            if let Some(snapshot) = SnapshotFile::read(&self.dir, &path)? {
                round.enter_segment(&snapshot.open_entries);
            } else if self.dir.check(&path, self.dir.disk().exists(&path))? {
                round.keep_markers();
            }
        }
        let batches = reader.read()?;
        let aborted = AbortedInChunk::load(aborted, &batches)?;
        for batch in batches {
            read += batch.bytes.len();
            // The last batch is kept because it marks the segment's end offset. Recovery needs
            // that, and so does a reader positioned in the gap before the next segment's first
            // record.
            let is_needed = is_last_segment && reader.is_last(&batch);
            let aborted = aborted.transaction_of(&batch.header);
            if let Some(aborted) = aborted
                && is_marker(&batch.header)
                && round.has_remains(aborted.producer_id)
            {
                self.cleaned.txn_index.push(aborted);
            }
            let compacted = round.compact(&batch, aborted.is_some(), is_needed);
            let compacted = compacted.map_err(|error| reader.corrupt(&batch, &error))?;
            if let Some(batch) = compacted {
                headers.push(BatchHeader::parse(&batch).expect("the cleaner writes valid batches"));
                bytes.extend_from_slice(&batch);
            }
        }
        if reader.is_at_end() {
            let reader = self.unread.pop_front().expect("the group has an unread segment");
            self.read.push(reader.into_segment());
        }
        self.cleaned.append(&bytes, &headers, self.index_interval_bytes)?;
        self.unsynced_bytes += bytes.len();
        if self.unsynced_bytes > UNSYNCED_BYTES_MAX.get() {
            self.cleaned.log.sync()?;
            self.unsynced_bytes = 0;
        }
        Ok(read)
    }

    /// Gives the cleaned segment the latest modification time of its sources. Records without a
    /// timestamp age by that time, so compaction must not reset it.
    fn keep_modification_time(&self) -> Result<(), Error> {
        let mut latest = None;
        for original in &self.read {
            match self.dir.modified(original.log.path()) {
                // The segment was deleted meanwhile, so the swap will be rejected.
                Err(error) if error.is_not_found() => {}
                modified => latest = latest.max(modified?),
            }
        }
        let Some(latest) = latest else { return Ok(()) };
        let path = self.cleaned.log.path();
        self.dir.check(path, self.dir.disk().set_modified(path, latest))
    }

    /// Writes the entries of the aborted transactions that still have batches. The swap only renames
    /// files, so it takes an empty one to get rid of the first source's index.
    fn write_txn_index(&mut self) -> Result<(), Error> {
        let index = &mut self.cleaned.txn_index;
        if let Some(write) = index.begin_write() {
            write.run()?;
            index.finish_write(&write);
            return Ok(());
        }
        let original = self.path.join(file_name(self.cleaned.base_offset, txn_index::EXTENSION));
        if self.dir.check(&original, self.dir.disk().exists(&original))? {
            index.file().reopened(Mode::Write).sync()?;
        }
        Ok(())
    }

    /// Completes and syncs the cleaned segment's files.
    pub(super) fn finish(
        mut self,
        clean_end: Option<Offset>,
        round: &Round,
    ) -> Result<CleanedSegment, Error> {
        self.cleaned.finish_indexes()?;
        self.keep_modification_time()?;
        self.cleaned.log.sync()?;
        self.cleaned.sync_indexes()?;
        self.write_txn_index()?;
        Ok(CleanedSegment {
            base_offset: self.cleaned.base_offset,
            end_offset: self.end_offset,
            size: self.cleaned.size,
            txn_index: self.cleaned.txn_index.written(),
            truncation_watch: self.truncation_watch,
            clean_end,
            tombstones_removed_before: round.tombstones_removed_before,
            originals: self.read,
        })
    }
}
