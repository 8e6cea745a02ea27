//! Neighbouring segments that become one, so that segments don't get smaller and smaller.

use std::{collections::VecDeque, path::PathBuf, sync::Arc};

use protocol::{Offset, records::BatchHeader};

use super::{LogToClean, SourceSegment, round::Round, segment_reader::SegmentReader};
use crate::{
    Error, LogDir,
    disk::read_file,
    log::Truncations,
    offset_index::is_in_reach,
    segment::{CLEANED, Segment, file_name},
    segment_file::SegmentFile,
    txn_index,
};

/// Bytes that are written before they are synced, so that no single sync takes long.
const UNSYNCED_BYTES_MAX: usize = 32 << 20;

/// The segments, and the one that they become.
#[derive(Debug)]
pub(super) struct Group {
    dir: Arc<LogDir>,
    path: PathBuf,
    index_interval_bytes: u32,
    truncations: Truncations,
    /// Those that aren't read to their end yet.
    unread: VecDeque<SegmentReader>,
    read: Vec<SourceSegment>,
    end_offset: Offset,
    cleaned: Segment,
    unsynced_bytes: usize,
    /// The originals' entries. Those of transactions whose records are gone do no harm.
    txn_index: Vec<u8>,
}

/// A segment that is to take the place of others: complete, durable, and not yet in the log.
#[derive(Debug)]
#[must_use = "it's of no use outside its log"]
pub struct CleanedSegment {
    pub(crate) base_offset: Offset,
    pub(crate) end_offset: Offset,
    pub(crate) size: u64,
    pub(crate) truncations: Truncations,
    /// Up to where the log is clean with this segment, the round's last.
    pub(crate) clean_end: Option<Offset>,
    /// They are held open: their bytes are freed when this is dropped, which may take a while and needs
    /// no lock.
    pub(crate) originals: Vec<SourceSegment>,
}

impl CleanedSegment {
    /// Where the offsets of the last original end.
    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }
}

impl Group {
    /// Takes the next segments off a log, as many as fit into one, if they start before `end`.
    pub(super) fn next(log: &mut LogToClean, end: Offset) -> Option<Self> {
        let base_offset = log.segments.front()?.base_offset;
        let (mut sources, mut size) = (Vec::new(), 0);
        while let Some(next) = log.segments.front() {
            let fits = size + next.size <= log.config.segment_bytes.into()
                && is_in_reach(base_offset, next.end_offset);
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
            truncations: log.truncations.clone(),
            unread: sources.iter().map(SegmentReader::new).collect(),
            read: Vec::new(),
            end_offset,
            cleaned: Segment::cleaned(&log.dir, &log.path, base_offset),
            unsynced_bytes: 0,
            txn_index: Vec::new(),
        })
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.unread.is_empty()
    }

    /// Writes what a round leaves of the next few batches. Returns how many bytes were read.
    pub(super) fn rewrite(&mut self, round: &Round) -> Result<usize, Error> {
        let is_last_segment = self.unread.len() == 1;
        let reader = self.unread.front_mut().expect("the caller has looked");
        let (mut read, mut bytes, mut headers) = (0, Vec::new(), Vec::new());
        for batch in reader.read()? {
            read += batch.bytes.len();
            // The last batch tells where the segment's offsets end: to who recovers it, and to a
            // reader in the gap that would otherwise be left before the next one's first record.
            let is_needed = is_last_segment && reader.is_last(&batch);
            let compacted = round.compact(&batch, is_needed);
            let compacted = compacted.map_err(|error| reader.corrupt(&batch, &error))?;
            if let Some(batch) = compacted {
                headers.push(BatchHeader::parse(&batch).expect("it was written just now"));
                bytes.extend_from_slice(&batch);
            }
        }
        if reader.is_at_end() {
            let reader = self.unread.pop_front().expect("there is one");
            let original = reader.into_segment();
            let txn_index = original.log.path().with_extension(txn_index::EXTENSION);
            self.read.push(original);
            let entries = self.dir.check(&txn_index, read_file(self.dir.disk(), &txn_index))?;
            self.txn_index.extend(entries.unwrap_or_default());
        }
        self.cleaned.append(&bytes, &headers, self.index_interval_bytes)?;
        self.unsynced_bytes += bytes.len();
        if self.unsynced_bytes > UNSYNCED_BYTES_MAX {
            self.cleaned.log.sync()?;
            self.unsynced_bytes = 0;
        }
        Ok(read)
    }

    /// Gives the cleaned segment its originals' latest modification time. Records without a timestamp
    /// age by it, and compaction must not make them young again.
    fn keep_modification_time(&self) -> Result<(), Error> {
        let mut latest = None;
        for original in &self.read {
            match self.dir.modified(original.log.path()) {
                // Deleted since: the swap will be refused.
                Err(error) if error.is_not_found() => {}
                modified => latest = latest.max(modified?),
            }
        }
        let Some(latest) = latest else { return Ok(()) };
        let path = self.cleaned.log.path();
        self.dir.check(path, self.dir.disk().set_modified(path, latest))
    }

    /// Completes the segment's files, durably.
    pub(super) fn finish(mut self, clean_end: Option<Offset>) -> Result<CleanedSegment, Error> {
        self.cleaned.finish_indexes()?;
        self.keep_modification_time()?;
        self.cleaned.log.sync()?;
        self.cleaned.sync_indexes()?;
        if !self.txn_index.is_empty() {
            let extension = format!("{}{}", txn_index::EXTENSION, CLEANED);
            let path = self.path.join(file_name(self.cleaned.base_offset, &extension));
            let file = SegmentFile::writable(&self.dir, path);
            file.append(&self.txn_index, 0)?;
            file.sync()?;
        }
        Ok(CleanedSegment {
            base_offset: self.cleaned.base_offset,
            end_offset: self.end_offset,
            size: self.cleaned.size,
            truncations: self.truncations,
            clean_end,
            originals: self.read,
        })
    }
}
