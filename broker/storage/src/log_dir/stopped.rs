//! Reads the offsets and leader epochs in a stopped broker's log directory, as its recovery would
//! find them. No file is created, changed or locked.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use protocol::{
    Offset, TopicId, TopicPartition,
    records::{self, BatchHeader, Batches, HEADER_SIZE},
};

use super::{HIGH_WATERMARKS, LOG_START_OFFSETS, RECOVERY_POINTS};
use crate::{
    EpochEntry, Error,
    disk::{Disk, File, Mode, read_file},
    journal::replay::{Location, LogEntries, Unreplayed},
    leader_epoch_cache::{self, LeaderEpochCache},
    offset_checkpoint::{self, Offsets},
    partition_metadata, segment,
};

/// The size of one read from a segment.
const READ_BYTES: usize = 256 << 10;

/// The log directory of a stopped broker.
#[derive(Debug)]
pub struct StoppedLogDir {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    recovery_points: Offsets,
    log_start_offsets: Offsets,
    high_watermarks: Offsets,
    journal: Unreplayed,
}

/// The extent of one log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoppedLog {
    /// The topic id in `partition.metadata`, if that file exists.
    pub topic_id: Option<TopicId>,
    /// The first offset in the log.
    pub log_start_offset: Offset,
    /// The offset after the last valid batch.
    pub log_end_offset: Offset,
    /// The checkpointed high watermark. After a crash it may be a few seconds old.
    pub high_watermark: Offset,
    /// The leader epochs that have records, oldest first.
    pub epochs: Vec<EpochEntry>,
}

impl StoppedLogDir {
    /// Reads the directory's checkpoints and journal. A malformed checkpoint counts as empty.
    ///
    /// # Errors
    /// [`Error::Io`]; [`Error::Malformed`] for a journal of a later version.
    pub fn open(disk: Arc<dyn Disk>, path: &Path) -> Result<Self, Error> {
        let checkpoint = |name: &str| -> Result<Offsets, Error> {
            let path = path.join(name);
            let bytes = read(&*disk, &path)?.unwrap_or_default();
            Ok(offset_checkpoint::parse(&path, &bytes).unwrap_or_default())
        };
        let journal = match Unreplayed::find(&*disk, path) {
            Err(error) if error.is_not_found() => None,
            found => found?,
        };
        Ok(Self {
            journal: journal.unwrap_or_default(),
            recovery_points: checkpoint(RECOVERY_POINTS)?,
            log_start_offsets: checkpoint(LOG_START_OFFSETS)?,
            high_watermarks: checkpoint(HIGH_WATERMARKS)?,
            path: path.to_owned(),
            disk,
        })
    }

    /// Scans a partition's log from the segment of its recovery point. `None` if the directory has
    /// no such partition. The scan ends early once `is_cancelled`.
    ///
    /// # Errors
    /// [`Error::Malformed`], also for an invalid batch below the recovery point; [`Error::Io`], also
    /// for a cancelled scan.
    pub fn log(
        &self,
        partition: &TopicPartition,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Option<StoppedLog>, Error> {
        let disk = &*self.disk;
        let dir = self.path.join(format!("{}-{}", partition.topic, partition.partition));
        let names = match disk.list(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            listed => listed.map_err(|source| Error::Io { path: dir.clone(), source })?,
        };
        let files = names.iter().filter_map(|entry| segment::parse_file_name(&entry.name));
        let mut bases: Vec<_> =
            files.filter(|(_, kind)| *kind == segment::LOG).map(|(base, _)| base).collect();
        bases.sort();
        let checkpointed = |offsets: &Offsets| offsets.get(partition).copied().unwrap_or_default();
        let recovery_point = checkpointed(&self.recovery_points);
        let unsynced = bases.partition_point(|base| *base <= recovery_point).saturating_sub(1);

        let path = dir.join(leader_epoch_cache::FILE_NAME);
        let bytes = read(disk, &path)?.unwrap_or_default();
        let mut epochs = LeaderEpochCache::parse(&path, &bytes).unwrap_or_default();
        let mut end = bases.get(unsynced).copied().unwrap_or_default();
        epochs.truncate_from_end(end);
        for base in &bases[unsynced..] {
            end = end.max(*base);
            let path = dir.join(segment::file_name(*base, segment::LOG));
            let journaled =
                self.journal.of(partition).and_then(|it| Some((it, &it.segments.get(base)?[..])));
            let scanned = scan(disk, &path, journaled, recovery_point, is_cancelled, |header| {
                epochs.assign(header.partition_leader_epoch, header.base_offset);
                end = end.max(header.next_offset());
            });
            match scanned.map_err(|source| Error::Io { path: path.clone(), source })? {
                true => {}
                false if end >= recovery_point => break,
                false => {
                    let reason = format!("invalid batch at offset {end}, in the synced part");
                    return Err(Error::Malformed { path, reason });
                }
            }
        }

        let path = dir.join(partition_metadata::FILE_NAME);
        let topic_id = read(disk, &path)?.map(|bytes| partition_metadata::parse(&path, &bytes));
        let first = bases.first().copied().unwrap_or_default();
        Ok(Some(StoppedLog {
            topic_id: topic_id.transpose()?,
            log_start_offset: checkpointed(&self.log_start_offsets).max(first).min(end),
            log_end_offset: end,
            high_watermark: checkpointed(&self.high_watermarks).min(end),
            epochs: epochs.iter().collect(),
        }))
    }
}

fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Vec<u8>>, Error> {
    read_file(disk, path).map_err(|source| Error::Io { path: path.to_owned(), source })
}

/// Visits the valid batches of a segment with its journal entries, and returns whether they fill it.
/// Only batches beyond the recovery point can be torn, so only their CRC is verified.
fn scan(
    disk: &dyn Disk,
    path: &Path,
    journaled: Option<(&LogEntries, &[Location])>,
    recovery_point: Offset,
    is_cancelled: &dyn Fn() -> bool,
    mut visit: impl FnMut(&BatchHeader),
) -> io::Result<bool> {
    let file = disk.open(path, Mode::Read)?;
    let len = file.len()?;
    let mut window = Window { file, len, start: 0, bytes: Vec::new(), is_cancelled };
    let mut position = 0;
    loop {
        if let Some((entries, locations)) = journaled
            && let Ok(at) = locations.binary_search_by_key(&position, |it| it.position)
        {
            let batches = entries.read(&locations[at])?;
            Batches::new(&batches).map_while(Result::ok).for_each(|(header, _)| visit(&header));
            position += locations[at].len as u64;
            continue;
        }
        if position >= len {
            return Ok(true);
        }
        let Ok(header) = BatchHeader::parse(window.read(position, HEADER_SIZE)?) else {
            return Ok(false);
        };
        let size = header.size_in_bytes();
        let is_valid = position + size as u64 <= len
            && (header.next_offset() <= recovery_point
                || records::validate(window.read(position, size)?).is_ok());
        if !is_valid {
            return Ok(false);
        }
        visit(&header);
        position += size as u64;
    }
}

/// The buffered part of a file that is read forwards.
struct Window<'a> {
    file: Arc<dyn File>,
    len: u64,
    start: u64,
    bytes: Vec<u8>,
    is_cancelled: &'a dyn Fn() -> bool,
}

impl Window<'_> {
    /// Returns `size` bytes, fewer only at the end of the file.
    fn read(&mut self, position: u64, size: usize) -> io::Result<&[u8]> {
        if position + size as u64 > self.start + self.bytes.len() as u64 {
            if (self.is_cancelled)() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            let left = usize::try_from(self.len - position).unwrap_or(usize::MAX);
            self.bytes.resize(size.max(READ_BYTES).min(left), 0);
            let read = self.file.read_at(&mut self.bytes, position)?;
            self.bytes.truncate(read);
            self.start = position;
        }
        let from = usize::try_from(position - self.start).expect("the position is in the buffer");
        Ok(&self.bytes[from..self.bytes.len().min(from + size)])
    }
}
