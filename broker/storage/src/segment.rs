//! One segment of a log: a `.log` file and its indexes, all named by the segment's base offset.
//!
//! Only the last segment of a log, the active one, is appended to. The others are closed, and their
//! files are opened on demand.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, OnceLock, atomic::AtomicBool},
};

use protocol::{
    Offset, Timestamp, bug,
    records::{BatchHeader, crc32c},
};

use crate::{
    Error, LogConfig, LogDir,
    disk::Mode,
    offset_index::{OffsetEntry, OffsetIndex, fits_relative_offset},
    scan::{Scan, Step},
    segment_file::{ReadMode, SegmentFile},
    sparse_index::{Floor, IndexEntry as _},
    time_index::{TimeEntry, TimeIndex},
    txn_index::{self, TxnIndex},
    walk::EndGap,
};

pub(crate) const LOG: &str = "log";
pub(crate) const INDEX: &str = "index";
pub(crate) const TIME_INDEX: &str = "timeindex";
pub(crate) const SNAPSHOT: &str = "snapshot";
/// The suffix of a segment's files while the cleaner writes them.
pub(crate) const CLEANED: &str = ".cleaned";

/// A segment file's name: the base offset padded to twenty digits, and the extension.
pub(crate) fn file_name(base_offset: Offset, extension: &str) -> String {
    format!("{:020}.{extension}", base_offset.0)
}

/// Parses a [`file_name`] into its base offset and extension.
pub(crate) fn parse_file_name(name: &str) -> Option<(Offset, &str)> {
    let (digits, extension) = name.split_once('.')?;
    let well_formed = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
    well_formed.then(|| digits.parse().ok()).flatten().map(|base| (Offset(base), extension))
}

/// The end of a batch in a segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchEnd {
    /// The position after its last byte.
    pub(crate) position: u64,
    /// The offset after its last record.
    pub(crate) next_offset: Offset,
}

/// Identifies the batches of a segment. While it stays the same, the `.log` file only grows.
#[derive(Clone, Debug, Default)]
pub(crate) struct ContentId(Arc<()>);

impl PartialEq for ContentId {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// A segment. A clone shares its files, so that a job can work on them outside the partition lock.
#[derive(Clone, Debug)]
pub(crate) struct Segment {
    pub(crate) base_offset: Offset,
    pub(crate) content: ContentId,
    pub(crate) log: Arc<SegmentFile>,
    pub(crate) offset_index: OffsetIndex,
    pub(crate) time_index: TimeIndex,
    pub(crate) txn_index: TxnIndex,
    /// The size of the log file, in bytes.
    pub(crate) size: u64,
    /// The number of durable bytes; `None` if even the file's length may not be durable.
    pub(crate) synced_size: Option<u64>,
    /// Whether the index files are complete and synced. That happens only after a roll, or when the
    /// log is closed.
    pub(crate) indexes_synced: bool,
    /// The largest timestamp, once loaded; -1 if no record has a timestamp.
    max_timestamp: OnceLock<TimeEntry>,
    /// The first batch's largest timestamp, from which `segment.ms` counts.
    rolling_timestamp: Option<Timestamp>,
    /// The retention timestamp of a segment whose records have no timestamp, once loaded.
    fallback_timestamp: OnceLock<Timestamp>,
    /// Whether the log and index files are open for writing, so that an append creates none.
    pub(crate) has_files: bool,
    /// When this process created or opened the segment.
    pub(crate) created: Timestamp,
    bytes_since_index_entry: u32,
    /// The meaning of a gap after the last batch. It is `Accepted` once the segment is known to be
    /// complete, because this process has written or checked it, or its checksums match.
    pub(crate) end_gap: EndGap,
    /// The CRC of a closed segment's offset index and time index, once it is known.
    pub(crate) indexes_crc: Option<u32>,
    /// Set if that CRC comes from an earlier process: whether the files were compared with it since.
    pub(crate) are_indexes_compared: Option<Arc<AtomicBool>>,
    /// When the batches were written or last verified; -1 if never.
    pub(crate) verified_at: Timestamp,
}

impl Segment {
    /// A new active segment. Its files are created on first use.
    pub(crate) fn new(dir: &Arc<LogDir>, path: &Path, base: Offset, created: Timestamp) -> Self {
        Self::with_suffix(dir, path, base, created, "")
    }

    /// A segment for the cleaner to write, whose files have the `.cleaned` suffix.
    pub(crate) fn cleaned(dir: &Arc<LogDir>, path: &Path, base: Offset) -> Self {
        Self::with_suffix(dir, path, base, Timestamp::default(), CLEANED)
    }

    fn with_suffix(
        dir: &Arc<LogDir>,
        path: &Path,
        base: Offset,
        created: Timestamp,
        suffix: &str,
    ) -> Self {
        let name = |extension| file_name(base, extension) + suffix;
        let file = |extension| SegmentFile::writable(dir, path.join(name(extension)));
        let txn_index = SegmentFile::readable(dir, path.join(name(txn_index::EXTENSION)));
        Self {
            base_offset: base,
            content: ContentId::default(),
            log: SegmentFile::log(dir, path.join(name(LOG)), Mode::Write, Arc::default()),
            offset_index: OffsetIndex::empty(file(INDEX), base),
            time_index: TimeIndex::empty(file(TIME_INDEX), base),
            txn_index: TxnIndex::empty(txn_index),
            size: 0,
            synced_size: Some(0),
            indexes_synced: false,
            max_timestamp: OnceLock::from(no_timestamp(base)),
            rolling_timestamp: None,
            fallback_timestamp: OnceLock::new(),
            has_files: false,
            created,
            bytes_since_index_entry: 0,
            end_gap: EndGap::Accepted,
            indexes_crc: None,
            are_indexes_compared: None,
            verified_at: created,
        }
    }

    /// A segment whose files are complete and durable. Nothing is opened.
    pub(crate) fn closed(
        dir: &Arc<LogDir>,
        path: &Path,
        base: Offset,
        size: u64,
        opened: Timestamp,
    ) -> Self {
        let file = |extension| SegmentFile::readable(dir, path.join(file_name(base, extension)));
        Self {
            log: SegmentFile::log(dir, path.join(file_name(base, LOG)), Mode::Read, Arc::default()),
            offset_index: OffsetIndex::closed(file(INDEX), base),
            time_index: TimeIndex::closed(file(TIME_INDEX), base),
            size,
            synced_size: Some(size),
            indexes_synced: true,
            max_timestamp: OnceLock::new(),
            ..Self::new(dir, path, base, opened)
        }
    }

    /// Makes a closed segment the active one. Its indexes are reused without validation.
    pub(crate) fn activate(&mut self) -> Result<(), Error> {
        self.forget_indexes_crc();
        self.log = self.log.reopened(Mode::Write);
        let offset_index = self.offset_index.file().reopened(Mode::Write);
        let time_index = self.time_index.file().reopened(Mode::Write);
        if self.size == 0 {
            self.offset_index = OffsetIndex::empty(offset_index, self.base_offset);
            self.time_index = TimeIndex::empty(time_index, self.base_offset);
        } else {
            self.offset_index = self.offset_index.reopen(offset_index)?;
            self.time_index = self.time_index.reopen(time_index)?;
        }
        let max = self.time_index.last().unwrap_or_else(|| no_timestamp(self.base_offset));
        self.max_timestamp = OnceLock::from(max);
        self.rolling_timestamp = self.first_timestamp()?;
        self.has_files = self.size > 0;
        Ok(())
    }

    /// Creates the missing files of the active segment. The `.log` file comes last: recovery treats
    /// it as a segment, whereas it removes indexes that have no `.log` file.
    pub(crate) fn create_files(&mut self) -> Result<(), Error> {
        for file in [self.offset_index.file(), self.time_index.file(), &self.log] {
            file.open()?;
        }
        self.has_files = true;
        // A needless truncation to 0 would make ext4 write the file back when it is closed.
        if self.size == 0 && self.log.len()? > 0 { self.log.truncate(0) } else { Ok(()) }
    }

    /// Takes over the files that a clone has created, and the index entries that it has written.
    pub(crate) fn adopt_files(&mut self, clone: Self) {
        assert_eq!(
            (self.base_offset, self.size),
            (clone.base_offset, clone.size),
            "the segment must not change during a roll"
        );
        self.offset_index = clone.offset_index;
        self.time_index = clone.time_index;
        self.has_files = clone.has_files;
    }

    /// Prepares a segment for recovery, keeping only the index entries below the recovery point.
    /// Returns a scan over the batches to reindex: those above the recovery point, and earlier ones
    /// whose entries may have been lost.
    pub(crate) fn begin_recovery(
        &mut self,
        recovery_point: Offset,
        now: Timestamp,
    ) -> Result<Scan, Error> {
        let base = self.base_offset;
        let (size, durable) = (self.size, |offset: Offset| offset < recovery_point);
        self.reopen_for_recovery(
            // No entry has position 0. A lost first entry reads as zeros, and the others ascend from it.
            |entry| durable(entry.offset) && (1..size).contains(&u64::from(entry.position)),
            |entry| durable(entry.offset),
        )?;

        // The time index can be assumed complete only up to its last entry.
        let known = self.time_index.last().map(|entry| entry.offset);
        let entry = match self.offset_index.last().zip(known) {
            None => None,
            Some((last, known)) => {
                self.offset_index.view().floor(|at| at.offset <= last.offset.min(known))?
            }
        };
        let position = Self::checked_position(&self.log, self.size, entry)?;
        // The scan starts at the entry's batch and indexes it again.
        let indexed = entry.filter(|_| position > 0).map_or(base, |entry| entry.offset);
        self.offset_index.truncate_unsynced(indexed)?;
        self.time_index.truncate_unsynced(indexed)?;

        self.reset_for_recovery(now)?;
        if position > 0 {
            // The scan's first batch had an entry, and the later entries are spaced from it.
            self.bytes_since_index_entry = u32::MAX;
        }
        Ok(Scan::new(&self.log, position, self.size))
    }

    /// Whether the index files match the CRC from `partition.checksums`. Blocks.
    pub(crate) fn has_confirmed_indexes(&self) -> Result<bool, Error> {
        match self.indexes_crc {
            Some(crc) => Ok(crc == self.read_indexes_crc()?),
            None => Ok(false),
        }
    }

    /// Like [`Segment::begin_recovery`], but keeps all index entries. The caller passes the scanned
    /// batches to [`Segment::update_timestamps`] instead of indexing them.
    pub(crate) fn begin_recovery_keeping_indexes(
        &mut self,
        recovery_point: Offset,
        now: Timestamp,
    ) -> Result<Scan, Error> {
        let base = self.base_offset;
        self.reopen_for_recovery(|_| true, |_| true)?;
        self.reset_for_recovery(now)?;

        // Batches after the last time index entry may have been replaced since the CRC was stored.
        let known = self.time_index.last().map_or(base, |entry| entry.offset);
        self.scan_from(known.min(recovery_point.plus(-1)))
    }

    /// Reopens the files for writing, and keeps the index entries that the predicates accept.
    fn reopen_for_recovery(
        &mut self,
        keep_offset_entry: impl Fn(&OffsetEntry) -> bool,
        keep_time_entry: impl Fn(&TimeEntry) -> bool,
    ) -> Result<(), Error> {
        self.forget_indexes_crc();
        self.log = self.log.reopened(Mode::Write);

        let index = self.offset_index.file().reopened(Mode::Write);
        self.offset_index = OffsetIndex::recover(index, self.base_offset, keep_offset_entry)?;
        let index = self.time_index.file().reopened(Mode::Write);
        self.time_index = TimeIndex::recover(index, self.base_offset, keep_time_entry)?;
        Ok(())
    }

    /// Marks the files as open and unsynced, and loads the timestamps for a recovery's scan.
    fn reset_for_recovery(&mut self, now: Timestamp) -> Result<(), Error> {
        self.synced_size = None;
        self.indexes_synced = false;
        self.bytes_since_index_entry = 0;
        self.created = now;
        self.has_files = true;

        let max = self.time_index.last().unwrap_or_else(|| no_timestamp(self.base_offset));
        self.max_timestamp = OnceLock::from(max);
        self.rolling_timestamp = self.first_timestamp()?;
        Ok(())
    }

    /// The largest timestamp of the first batch.
    pub(crate) fn first_timestamp(&self) -> Result<Option<Timestamp>, Error> {
        Self::first_timestamp_in(&self.log, self.size)
    }

    /// Like [`Segment::first_timestamp`], given only the `.log` file and its size.
    pub(crate) fn first_timestamp_in(
        log: &Arc<SegmentFile>,
        size: u64,
    ) -> Result<Option<Timestamp>, Error> {
        Ok(match Scan::new(log, 0, size).next()? {
            Step::Batch(_, header) => timestamp(header.max_timestamp),
            _ => None,
        })
    }

    /// Whether the batches must go into a new segment, by Kafka's roll conditions.
    pub(crate) fn should_roll(
        &self,
        len: usize,
        headers: &[BatchHeader],
        config: &LogConfig,
        now: Timestamp,
    ) -> bool {
        let last = headers.last().expect("an append has at least one batch").last_offset();
        if !fits_relative_offset(self.base_offset, last) {
            return true;
        }
        if self.size == 0 {
            return false;
        }
        let latest = headers.iter().map(|header| header.max_timestamp).max().unwrap_or(now);
        let open_ms = now.0.saturating_sub(self.created.0);
        let age_ms = match self.rolling_timestamp {
            // A marker from a broker with a wrong clock must not keep the segment open until that time.
            Some(first)
                if first.0.saturating_sub(now.max(latest).0) > config.segment_age_max_ms() =>
            {
                // It is negative if this broker had that clock.
                open_ms.saturating_abs()
            }
            Some(first) => latest.0.saturating_sub(first.0),
            None => open_ms,
        };

        // Old timestamps that do not advance must not keep the segment open: each append renews its age.
        let is_backfill = config.ages_from_arrival
            && now.0.saturating_sub(latest.0) > config.segment_age_max_ms();
        let age_ms = if is_backfill { age_ms.max(open_ms) } else { age_ms };

        self.size + len as u64 > u64::from(config.segment_bytes)
            || age_ms > config.segment_age_max_ms()
            || self.is_index_full(config)
    }

    fn is_index_full(&self, config: &LogConfig) -> bool {
        // As in Kafka, reserve one time index entry for when the segment is closed.
        let max = u64::from(config.segment_index_bytes);
        let entry = TimeEntry::SIZE as u64;
        self.offset_index.size_in_bytes() + OffsetEntry::SIZE as u64 > max
            || self.time_index.size_in_bytes() + 2 * entry > max
    }

    /// Appends batches. After an error the segment's records are unchanged.
    pub(crate) fn append(
        &mut self,
        bytes: &[u8],
        headers: &[BatchHeader],
        index_interval_bytes: u32,
    ) -> Result<(), Error> {
        // A failed write is undone by a truncation, which a power loss could revert until the next
        // sync.
        self.log.append(bytes, self.size).inspect_err(|_| self.synced_size = None)?;
        let mut position = self.size;
        self.size += bytes.len() as u64;
        for header in headers {
            self.index_batch(position, header, index_interval_bytes)?;
            position += header.size_in_bytes() as u64;
        }
        Ok(())
    }

    /// Records the time of an append, which saves reading the file's modification time.
    pub(crate) fn set_modified(&mut self, now: Timestamp) {
        self.fallback_timestamp = OnceLock::from(self.rolling_timestamp.unwrap_or(now));
    }

    /// Updates the timestamps for a batch that is already in the file, and returns the largest.
    pub(crate) fn update_timestamps(&mut self, position: u64, header: &BatchHeader) -> TimeEntry {
        if position == 0 {
            self.rolling_timestamp = timestamp(header.max_timestamp);
        }
        let mut max =
            *self.max_timestamp.get().expect("a writable segment has its max timestamp loaded");
        if max_record_timestamp(header) > max.timestamp {
            max = TimeEntry { timestamp: header.max_timestamp, offset: header.last_offset() };
            self.max_timestamp = OnceLock::from(max);
        }
        max
    }

    /// Updates the indexes and the largest timestamp for a batch that is already in the file.
    pub(crate) fn index_batch(
        &mut self,
        position: u64,
        header: &BatchHeader,
        index_interval_bytes: u32,
    ) -> Result<(), Error> {
        self.indexes_synced = false;
        let max = self.update_timestamps(position, header);
        if self.bytes_since_index_entry > index_interval_bytes {
            let position = u32::try_from(position).expect("a segment has at most 2^32 bytes");
            let entry = OffsetEntry { offset: header.last_offset(), position };
            // After a truncation, the last entry comes from the file, and may be damaged.
            if self.offset_index.last().is_none_or(|last| entry.follows(&last))
                || bug!(IndexNotTruncated)
            {
                self.offset_index.append(entry)?;
            }
            self.append_time_entry(max)?;
            self.bytes_since_index_entry = 0;
        }
        let size = u32::try_from(header.size_in_bytes()).unwrap_or(u32::MAX);
        self.bytes_since_index_entry = self.bytes_since_index_entry.saturating_add(size);
        Ok(())
    }

    fn append_time_entry(&mut self, entry: TimeEntry) -> Result<(), Error> {
        let new = self.time_index.last().is_none_or(|last| entry.follows(&last));
        if new && entry.timestamp >= Timestamp(0) {
            self.time_index.append(entry)?;
        }
        Ok(())
    }

    /// Completes the index files, before a roll or when the log is closed.
    pub(crate) fn finish_indexes(&mut self) -> Result<(), Error> {
        self.append_time_entry(self.max_timestamp()?)?;
        self.offset_index.flush()?;
        self.time_index.flush()
    }

    /// Syncs the files that [`Segment::finish_indexes`] wrote.
    pub(crate) fn sync_indexes(&mut self) -> Result<(), Error> {
        for file in self.written_indexes() {
            file.sync()?;
        }
        self.indexes_synced = true;
        Ok(())
    }

    /// The index files that have to be synced.
    pub(crate) fn written_indexes(&self) -> impl Iterator<Item = &Arc<SegmentFile>> {
        [self.offset_index.written_file(), self.time_index.written_file()].into_iter().flatten()
    }

    /// Whether the whole `.log` file is durable.
    pub(crate) fn is_synced(&self) -> bool {
        self.synced_size == Some(self.size)
    }

    /// Whether the `.log` file and the indexes are complete and durable.
    pub(crate) fn is_durable(&self) -> bool {
        self.is_synced() && self.indexes_synced
    }

    /// Forgets which bytes are verified, if the `.log` file was not read since the last call, and
    /// returns whether it did. Another process, such as a backup, may read evicted pages back from
    /// the device unnoticed.
    pub(crate) fn expire_verification(&self) -> bool {
        let is_idle = self.log.is_idle();
        if is_idle {
            self.log.pages().forget_from(0);
        }
        is_idle
    }

    /// Closes the files of a closed, durable segment that were not read since the last call.
    pub(crate) fn close_idle_files(&mut self) {
        if !self.is_durable() {
            return;
        }
        // Check each file separately: a timestamp lookup may read only the index.
        if self.expire_verification() {
            self.log = self.log.reopened(Mode::Read);
        }
        if self.offset_index.file().is_idle() {
            let index = self.offset_index.file().reopened(Mode::Read);
            self.offset_index.replace_handle(index);
        }
        if self.time_index.file().is_idle() {
            let index = self.time_index.file().reopened(Mode::Read);
            self.time_index.replace_handle(index);
        }
        if self.txn_index.file().is_idle() {
            self.txn_index.close_file();
        }
    }

    /// Drops this segment's file handles. Readers keep theirs.
    pub(crate) fn close_files(&mut self) {
        self.log = self.log.reopened(Mode::Read);
        let index = self.offset_index.file().reopened(Mode::Read);
        self.offset_index.replace_handle(index);
        let index = self.time_index.file().reopened(Mode::Read);
        self.time_index.replace_handle(index);
        self.txn_index.close_file();
        self.has_files = false;
    }

    /// Switches to copies of the files in the partition directory `path` of `dir`. Opens none.
    pub(crate) fn relocate(&mut self, dir: &Arc<LogDir>, path: &Path) {
        // A segment that the cleaner has written beside the former files must not be swapped in.
        self.content = ContentId::default();
        self.log = self.log.relocated(dir, path);
        self.offset_index.replace_handle(self.offset_index.file().relocated(dir, path));
        self.time_index.replace_handle(self.time_index.file().relocated(dir, path));
        self.txn_index.replace_handle(self.txn_index.file().relocated(dir, path));
    }

    /// The largest timestamp and the last offset of its batch; -1 if no record has a timestamp. The
    /// first call on a closed segment reads the time index.
    pub(crate) fn max_timestamp(&self) -> Result<TimeEntry, Error> {
        if let Some(max) = self.max_timestamp.get() {
            return Ok(*max);
        }
        let max = self.max_timestamp_after(self.time_index.view().last()?)?;
        Ok(*self.max_timestamp.get_or_init(|| max))
    }

    /// The largest timestamp, given the last entry of the time index. That entry may be damaged, and
    /// later ones may be lost. Trusting it could make retention delete recent records.
    fn max_timestamp_after(&self, last: Option<TimeEntry>) -> Result<TimeEntry, Error> {
        match last {
            Some(last) if self.has_matching_batch(last)? => self.max_timestamp_since(last),
            _ => self.max_timestamp_since(no_timestamp(self.base_offset)),
        }
    }

    /// Whether the last entry of each index matches a batch. The active segment's indexes
    /// have no checksum.
    pub(crate) fn has_valid_indexes(&self) -> Result<bool, Error> {
        let last = self.offset_index.view().last()?;
        let is_found = last.is_none() || Self::checked_position(&self.log, self.size, last)? > 0;
        Ok(is_found
            && match self.time_index.view().last()? {
                Some(last) => self.has_matching_batch(last)?,
                None => true,
            })
    }

    pub(crate) fn has_matching_batch(&self, entry: TimeEntry) -> Result<bool, Error> {
        let mut scan = self.scan_from(entry.offset)?;
        while let Step::Batch(_, header) = scan.next()? {
            if header.last_offset() >= entry.offset {
                return Ok(
                    header.base_offset <= entry.offset && header.max_timestamp == entry.timestamp
                );
            }
        }
        Ok(false)
    }

    /// The segment's largest timestamp, given the maximum `max` up to its offset.
    fn max_timestamp_since(&self, mut max: TimeEntry) -> Result<TimeEntry, Error> {
        let mut scan = self.scan_from(max.offset)?;
        while let Step::Batch(_, header) = scan.next()? {
            if max_record_timestamp(&header) > max.timestamp {
                max = TimeEntry { timestamp: header.max_timestamp, offset: header.last_offset() };
            }
        }
        Ok(max)
    }

    /// Takes the largest timestamp from the checksums, or from a check of all batches.
    pub(crate) fn set_max_timestamp(&mut self, max: TimeEntry) {
        self.max_timestamp = OnceLock::from(max);
    }

    /// The CRC of the offset index and the time index as they are on disk. Blocks.
    pub(crate) fn read_indexes_crc(&self) -> Result<u32, Error> {
        Ok(indexes_crc(&self.offset_index.file().read_all()?, &self.time_index.file().read_all()?))
    }

    /// Switches a closed segment to index files that a check has verified or replaced.
    pub(crate) fn adopt_rebuilt_indexes(&mut self, crc: Option<u32>, max: TimeEntry) {
        self.offset_index =
            OffsetIndex::closed(self.offset_index.file().reopened(Mode::Read), self.base_offset);
        self.time_index =
            TimeIndex::closed(self.time_index.file().reopened(Mode::Read), self.base_offset);
        (self.indexes_crc, self.are_indexes_compared) = (crc, None);
        self.set_max_timestamp(max);
    }

    fn forget_indexes_crc(&mut self) {
        (self.indexes_crc, self.are_indexes_compared) = (None, None);
    }

    /// The largest timestamp, if it is cached.
    pub(crate) fn cached_max_timestamp(&self) -> Option<TimeEntry> {
        self.max_timestamp.get().copied()
    }

    /// The segment's age for retention and `min.compaction.lag.ms`: its largest timestamp; the first
    /// batch's, if compaction has left no record; and without any, the file's last modification.
    pub(crate) fn retention_timestamp(&self, dir: &LogDir) -> Result<Timestamp, Error> {
        let known = self.fallback_timestamp.get().copied();
        if let Some(latest) = timestamp(self.max_timestamp()?.timestamp).or(known) {
            return Ok(latest);
        }
        let fallback = match self.first_timestamp()? {
            Some(first) => first,
            None => dir.modified(self.log.path())?.unwrap_or(self.created),
        };
        Ok(*self.fallback_timestamp.get_or_init(|| fallback))
    }

    /// Whether [`Segment::retention_timestamp`] needs no disk access.
    pub(crate) fn has_cached_retention_timestamp(&self) -> bool {
        self.cached_max_timestamp().is_some_and(|max| {
            timestamp(max.timestamp).is_some() || self.fallback_timestamp.get().is_some()
        })
    }

    /// Caches the timestamps that a clone has read, unless an append has set newer ones.
    pub(crate) fn adopt_timestamps(&self, clone: &Self) {
        if let Some(max) = clone.max_timestamp.get() {
            self.max_timestamp.get_or_init(|| *max);
        }
        if let Some(fallback) = clone.fallback_timestamp.get() {
            self.fallback_timestamp.get_or_init(|| *fallback);
        }
    }

    /// The offset index entry with the largest offset at or below `offset`.
    pub(crate) fn floor(&self, offset: Offset) -> Floor<OffsetEntry> {
        self.offset_index.floor(|entry| entry.offset <= offset)
    }

    /// A scan that starts at the nearest indexed batch at or before `offset`.
    pub(crate) fn scan_from(&self, offset: Offset) -> Result<Scan, Error> {
        let floor =
            self.floor(offset).resolve(ReadMode::Blocking, |entry| entry.offset <= offset)?;
        let entry = floor.expect("a blocking read always completes");
        let position = Self::checked_position(&self.log, self.size, entry)?;
        Ok(Scan::new(&self.log, position, self.size))
    }

    /// The position of an index entry if the batch there matches it, otherwise 0. A corrupt index
    /// therefore only slows reads down.
    pub(crate) fn checked_position(
        log: &Arc<SegmentFile>,
        size: u64,
        entry: Option<OffsetEntry>,
    ) -> Result<u64, Error> {
        let Some(entry) = entry else { return Ok(0) };
        let position = u64::from(entry.position);
        if bug!(IndexNotTruncated) {
            return Ok(position);
        }
        Ok(match Scan::new(log, position, size).next()? {
            Step::Batch(_, header) if header.last_offset() == entry.offset => position,
            _ => 0,
        })
    }

    /// Returns the end position and end offset of the last batch that lies entirely below `offset`.
    /// In a compacted log that may be far below `offset`, but recovery can only restore a log end
    /// offset that is the end of a batch.
    ///
    /// `resume` is the position and the offset after the segment's last hole below `offset`.
    pub(crate) fn truncation_point(
        &self,
        offset: Offset,
        resume: Option<BatchEnd>,
    ) -> Result<BatchEnd, Error> {
        let mut scan = self.scan_from(offset.plus(-1))?;
        let start = resume.unwrap_or(BatchEnd { position: 0, next_offset: self.base_offset });
        scan.seek(scan.position().max(start.position));

        let mut next_offset = start.next_offset;
        loop {
            let position = scan.position();
            match scan.next()? {
                Step::Batch(_, header) if header.last_offset() < offset => {
                    next_offset = header.next_offset();
                }
                Step::Batch(..) | Step::End => return Ok(BatchEnd { position, next_offset }),
                Step::Invalid(error) => return Err(corrupt(&self.log, position, &error)),
                Step::WouldBlock => unreachable!("a blocking scan always completes"),
            }
        }
    }

    /// Renames a temporary file over the `.log` file, durably. Readers keep the old file.
    pub(crate) fn replace_log(&mut self, with: &SegmentFile) -> Result<(), Error> {
        let (dir, path) = (with.dir(), self.log.path().to_owned());
        with.replace(&self.log)?;
        dir.sync_dir(path.parent().expect("a segment is in a partition directory"))?;
        self.log = SegmentFile::log(dir, path, Mode::Write, Arc::default());
        Ok(())
    }

    /// Truncates the `.log` file and the indexes, durably. Old bytes that reappeared after a crash
    /// would be mistaken for later appends.
    pub(crate) fn truncate_to(&mut self, position: u64, offset: Offset) -> Result<(), Error> {
        self.content = ContentId::default();
        self.log.truncate(position)?;
        self.log.sync()?;
        self.size = position;
        self.synced_size = Some(position);
        self.fallback_timestamp = OnceLock::new();
        if !bug!(IndexNotTruncated) {
            self.offset_index.truncate_to(offset)?;
            self.time_index.truncate_to(offset)?;
        }
        self.indexes_synced = false;
        self.bytes_since_index_entry = 0;
        if position == 0 {
            self.rolling_timestamp = None;
        }
        self.reload_max_timestamp()
    }

    /// Rebuilds the indexes of a closed segment from its batches. Each is written to a temporary
    /// file, synced and renamed.
    pub(crate) fn rebuild_indexes(&mut self, index_interval_bytes: u32) -> Result<(), Error> {
        self.forget_indexes_crc();
        let (index, time_index) = (self.offset_index.file(), self.time_index.file());
        let (index, time_index) = (Arc::clone(index), Arc::clone(time_index));
        self.offset_index = OffsetIndex::empty(index.temporary()?, self.base_offset);
        self.time_index = TimeIndex::empty(time_index.temporary()?, self.base_offset);
        self.max_timestamp = OnceLock::from(no_timestamp(self.base_offset));
        let mut scan = Scan::new(&self.log, 0, self.size);
        // Stop at a corrupt batch; a read of it reports the error.
        while let Step::Batch(position, header) = scan.next()?
            && fits_relative_offset(self.base_offset, header.last_offset())
        {
            self.index_batch(position, &header, index_interval_bytes)?;
        }
        self.finish_indexes()?;
        self.offset_index.file().replace(&index)?;
        self.time_index.file().replace(&time_index)?;
        self.offset_index = OffsetIndex::closed(index, self.base_offset);
        self.time_index = TimeIndex::closed(time_index, self.base_offset);
        self.indexes_synced = true;
        Ok(())
    }

    /// Recomputes the largest timestamp from the last time index entry and the later batches.
    pub(crate) fn reload_max_timestamp(&mut self) -> Result<(), Error> {
        self.max_timestamp = OnceLock::from(self.max_timestamp_after(self.time_index.last())?);
        Ok(())
    }

    /// Opens all files, so that they stay readable after they are renamed or removed.
    pub(crate) fn open_files(&self) -> Result<(), Error> {
        for file in [&self.log, self.offset_index.file(), self.time_index.file()] {
            file.open()?;
        }
        self.txn_index.open_file()
    }

    /// The paths of all files that a segment may have, the `.log` file first.
    pub(crate) fn paths(&self) -> impl Iterator<Item = PathBuf> {
        let log = self.log.path().to_owned();
        [LOG, INDEX, TIME_INDEX, txn_index::EXTENSION, SNAPSHOT]
            .into_iter()
            .map(move |extension| log.with_extension(extension))
    }
}

/// An [`Error::Corrupt`] at a position in `file`.
pub(crate) fn corrupt(file: &SegmentFile, position: u64, reason: &impl ToString) -> Error {
    Error::Corrupt { path: file.path().to_owned(), position, reason: reason.to_string() }
}

/// One CRC over the contents of a segment's offset index and time index.
pub(crate) fn indexes_crc(offset_index: &[u8], time_index: &[u8]) -> u32 {
    crc32c(offset_index) ^ crc32c(time_index).rotate_left(1)
}

pub(crate) fn no_timestamp(base_offset: Offset) -> TimeEntry {
    TimeEntry { timestamp: Timestamp::default(), offset: base_offset }
}

/// The largest record timestamp of a batch; -1 if compaction emptied it, although its header keeps
/// a timestamp.
pub(crate) fn max_record_timestamp(header: &BatchHeader) -> Timestamp {
    if header.record_count > 0 { header.max_timestamp } else { Timestamp::default() }
}

fn timestamp(timestamp: Timestamp) -> Option<Timestamp> {
    (timestamp >= Timestamp(0)).then_some(timestamp)
}
