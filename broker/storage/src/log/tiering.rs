//! The log's side of tiered storage: summarising its segments, reading the producer snapshot that is
//! uploaded with a segment, and starting an empty log from such a snapshot.

use std::{ops::Range, path::PathBuf, sync::Arc};

use bytes::Bytes;
use protocol::{Offset, Timestamp, records::crc32c};

use super::{AgeLookup, Log};
use crate::{
    EncodedSnapshot, Error, LogDir, ProducerState,
    disk::{Mode, read_file},
    segment::Segment,
};

/// One segment, as the rules of tiered storage see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentSummary {
    /// From its base offset to the next segment's, or to the log end offset.
    pub offsets: Range<Offset>,
    /// The size of its batches.
    pub size: u64,
    /// The time from which retention counts. It is the largest possible timestamp if the segment is
    /// damaged, because the lost records may be its newest, or if its age is not loaded.
    pub retention_timestamp: Timestamp,
    /// When its records arrived at the leader; -1 if only their timestamps count. Local retention ignores
    /// it: that deletes only copied segments, and a backfill must not fill the disks.
    pub arrived_at: Timestamp,
    /// When this process created or opened it.
    pub created: Timestamp,
    /// Whether it is the last segment.
    pub is_active: bool,
    /// Whether it is closed and synced.
    pub is_durable: bool,
}

/// The read of a producer snapshot, prepared under the partition lock and run outside it.
#[derive(Debug)]
pub struct SnapshotRead {
    dir: Arc<LogDir>,
    path: PathBuf,
}

impl SnapshotRead {
    /// The content of the file; `None` if it is missing or damaged. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn run(&self) -> Result<Option<Bytes>, Error> {
        let bytes = self.dir.check(&self.path, read_file(self.dir.disk(), &self.path))?;
        Ok(bytes.map(Bytes::from).filter(|bytes| EncodedSnapshot::verify(bytes.clone()).is_some()))
    }
}

/// A file with an offset that the log has reached during this boot, and that no manifest exceeds.
///
/// After a crash of the process, the file shows that the log still continues the remote log, without
/// a request to the bucket. It is never synced.
#[derive(Debug)]
pub struct BootCheckpoint {
    dir: Arc<LogDir>,
    path: PathBuf,
}

impl BootCheckpoint {
    /// Replaces the offset. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn write(&self, offset: Offset) -> Result<(), Error> {
        self.dir.before_write()?;
        let written = self.dir.disk().open(&self.path, Mode::Write).and_then(|file| {
            let content = self.content(offset).unwrap_or_default();
            file.write_all_at(&content, 0)
        });
        self.dir.check(&self.path, written)
    }

    /// The offset; `None` after a reboot, in a copy of the directory, and if the file is missing or
    /// damaged. Blocks.
    #[must_use]
    pub fn read(&self) -> Option<Offset> {
        let bytes = read_file(self.dir.disk(), &self.path).ok()??;
        let offset = Offset(i64::from_be_bytes(*bytes.first_chunk()?));
        (self.content(offset)? == bytes).then_some(offset)
    }

    /// The offset and a CRC. The CRC also covers an id that changes with a reboot or a copy of the
    /// file. `None` if the disk has no such id.
    fn content(&self, offset: Offset) -> Option<Vec<u8>> {
        let file_id = self.dir.disk().boot_scoped_id(&self.path)?;
        let crc = crc32c(format!("{offset} {file_id}").as_bytes());
        Some([&offset.0.to_be_bytes()[..], &crc.to_be_bytes()].concat())
    }
}

impl Log {
    /// The lookup to run so that [`Log::segment_summaries`] knows the age of each segment; `None`
    /// if all ages are cached.
    #[must_use]
    pub fn age_lookup_for_tiering(&self) -> Option<AgeLookup> {
        let has_age =
            |segment: &&Segment| segment.size > 0 && !self.has_holes_in(segment.base_offset);
        AgeLookup::for_segments(&self.dir, self.all_segments().filter(has_age))
    }

    /// The segments that have offsets from the log start offset on, oldest first. Does no I/O.
    #[must_use]
    pub fn segment_summaries(&self) -> Vec<SegmentSummary> {
        let is_retained = |summary: &SegmentSummary| {
            summary.offsets.end > summary.offsets.start.max(self.log_start_offset)
        };
        self.all_segments()
            .map(|segment| self.summarize_segment(segment))
            .filter(is_retained)
            .collect()
    }

    fn summarize_segment(&self, segment: &Segment) -> SegmentSummary {
        let is_active = segment.base_offset == self.active().base_offset;
        let offsets = segment.base_offset..self.segment_end_offset(segment.base_offset);

        // Records of unknown age must not expire.
        let has_age = segment.has_cached_retention_timestamp() && !self.has_holes_in(offsets.start);
        let known = if has_age { segment.retention_timestamp(&self.dir).ok() } else { None };
        let fallback = if segment.size == 0 { segment.created } else { Timestamp(i64::MAX) };

        SegmentSummary {
            size: segment.size,
            retention_timestamp: known.unwrap_or(fallback),
            arrived_at: self.arrival_of_segment(segment),
            created: segment.created,
            is_active,
            is_durable: !is_active && offsets.end <= self.recovery_point,
            offsets,
        }
    }

    /// The log's [`BootCheckpoint`]. No deletion or move of the log may overlap with its use.
    #[must_use]
    pub fn boot_checkpoint(&self) -> BootCheckpoint {
        BootCheckpoint { dir: Arc::clone(&self.dir), path: self.path.join("boot-checkpoint") }
    }

    /// Prepares the read of the producer snapshot at a segment's base offset.
    #[must_use]
    pub fn locate_snapshot(&self, offset: Offset) -> SnapshotRead {
        SnapshotRead { dir: Arc::clone(&self.dir), path: self.snapshot_path(offset) }
    }

    /// Schedules the checks that rewrite the producer snapshot at a segment's base offset.
    pub fn rebuild_snapshot(&mut self, offset: Offset) {
        // A check writes the snapshot at its segment's end, so check the previous segment.
        self.verify_txn_index(self.floor_base_offset(offset.plus(-1)));
    }

    /// Gives a fully truncated log the producer state at its start, durably. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    ///
    /// # Panics
    /// If the log has records.
    pub fn start_with_producers(&mut self, producers: &dyn ProducerState) -> Result<(), Error> {
        assert_eq!(self.log_start_offset, self.log_end_offset, "the log must be empty");
        self.dir.before_write()?;

        // The given state is complete. `write_snapshot` would skip an incomplete one.
        self.damage.has_incomplete_producer_state = false;
        self.write_snapshot(producers)?;

        for snapshot in self.snapshots_unsynced.drain(..) {
            snapshot.sync()?;
        }
        self.sync_dir_entries()
    }
}
