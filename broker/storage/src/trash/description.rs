//! The file `trash.description`: the facts about an entry that its name has no space for.
//!
//! The checkpoints list logs by name, and another log may take that name, so their offsets move
//! here. An entry without the file is still listed, and is restored by a scan of its whole log.

use std::{io, path::Path};

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, Stored as _, Timestamp, TopicId, TopicName, Uuid, records::crc32c,
};

use super::{LogExtent, OpenTransaction};
use crate::{
    Error, LogDir,
    disk::{Mode, read_file, replace_file_unsynced},
    properties,
};

const FILE_NAME: &str = "trash.description";

/// Its predecessor in the `-kept` directories of earlier releases.
const KEPT_FILE_NAME: &str = "kept.properties";

/// The files that describe an entry, and mean nothing in a log.
pub(super) const FILE_NAMES: [&str; 2] = [FILE_NAME, KEPT_FILE_NAME];

protocol::stored! {
    /// The content of the file. A CRC-32C of it follows.
    type 2, versions 0..=0;
    Description {
        /// A file with another id is left over from an interrupted operation.
        entry_id: Uuid { 0.. },
        topic: TopicName { 0.. },
        topic_id: TopicId { 0.. },
        /// Without it, only the start and the high watermark of `extent` are known.
        has_extent: bool { 0.. },
        extent: LogExtent { 0.. },
        open_transactions: Vec<OpenTransaction> { 0.. },
        /// -1 if the checkpoint had none.
        recovery_point: Offset { 0.., default Offset(-1) },
        /// -1 if the checkpoint had none.
        cleaner_offset: Offset { 0.., default Offset(-1) },
        /// When an entry that takes further segments got its first; -1 for any other.
        opened_at: Timestamp { 0.., tag 0 },
    }
}

impl Description {
    /// Reads the description of the entry `id` at `path`. `None` if it is missing or damaged. Blocks.
    pub(super) fn read(dir: &LogDir, path: &Path, id: Uuid) -> Result<Option<Self>, Error> {
        let bytes = read_in_entry(dir, &path.join(FILE_NAME))?;
        if let Some(description) = Self::parse(&bytes).filter(|found| found.entry_id == id) {
            return Ok(Some(description));
        }

        let bytes = read_in_entry(dir, &path.join(KEPT_FILE_NAME))?;
        Ok(Self::parse_kept(&properties::decode(&bytes)))
    }

    /// Writes the file into the directory `path`, which the caller syncs. Writes nothing, or a part
    /// that does not count, if the disk is full. Blocks.
    pub(super) fn write(&self, dir: &LogDir, path: &Path, syncs: bool) -> Result<(), Error> {
        let (path, bytes) = (path.join(FILE_NAME), self.with_crc());

        let written = dir.disk().open(&path, Mode::Write).and_then(|file| {
            // After a truncation to 0, ext4 writes the file back when it is closed.
            if !file.is_empty()? {
                file.truncate(0)?;
            }
            file.write_all_at(&bytes, 0).map(|()| file)
        });
        match dir.check(&path, written) {
            Ok(file) if syncs => dir.sync_file(&path, &*file),
            Err(error) if !error.is_resource_exhausted() => Err(error),
            _ => Ok(()),
        }
    }

    /// Replaces the file atomically and durably. The former one stays if the disk is full. Blocks.
    pub(super) fn replace(&self, dir: &LogDir, entry: &Path) -> Result<(), Error> {
        let path = entry.join(FILE_NAME);
        match replace_file_unsynced(dir.disk(), &path, &self.with_crc()) {
            Err(error) if crate::error::is_resource_exhausted(&error) => Ok(()),
            replaced => dir.check(&path, replaced).and_then(|()| dir.sync_dir(entry)),
        }
    }

    fn with_crc(&self) -> Vec<u8> {
        let body = self.to_bytes();
        [&body[..], &crc32c(&body).to_be_bytes()].concat()
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let (body, crc) = bytes.split_last_chunk()?;
        let is_intact = crc32c(body) == u32::from_be_bytes(*crc);
        is_intact.then(|| Self::from_bytes(Bytes::copy_from_slice(body)).ok())?
    }

    fn parse_kept(text: &str) -> Option<Self> {
        let properties = properties::parse(text).ok()?;
        let value = |key: &str| {
            let property = properties.iter().find(|property| property.key == key)?;
            Some(property.value.as_str())
        };
        let offset = |key: &str| value(key)?.parse().ok().map(Offset);
        value("version").filter(|version| *version == "1")?;

        let parse_extent = || {
            Some(LogExtent {
                log_start_offset: offset("log.start.offset")?,
                log_end_offset: offset("log.end.offset")?,
                high_watermark: offset("high.watermark")?,
                last_epoch: LeaderEpoch(value("last.epoch")?.parse().ok()?),
                last_epoch_start: offset("last.epoch.start")?,
                is_undecided: value("undecided") == Some("true"),
            })
        };
        let extent = parse_extent();

        Some(Self {
            topic: value("topic")?.into(),
            topic_id: value("topic.id")?.parse().ok()?,
            has_extent: extent.is_some(),
            extent: extent.unwrap_or_default(),
            // The log was closed before it was kept.
            recovery_point: extent.map_or(Offset(-1), |extent| extent.log_end_offset),
            ..Self::default()
        })
    }
}

/// Reads a file of an entry. It is empty if it cannot be read. Blocks.
pub(super) fn read_in_entry(dir: &LogDir, path: &Path) -> Result<Vec<u8>, Error> {
    or_default(dir, path, read_file(dir.disk(), path)).map(Option::unwrap_or_default)
}

/// Checks a read in an entry. Damage there, or an operator at work, is no failure of the disk.
pub(super) fn or_default<T: Default>(
    dir: &LogDir,
    path: &Path,
    result: io::Result<T>,
) -> Result<T, Error> {
    use io::ErrorKind::{IsADirectory, NotFound, PermissionDenied};

    match result {
        Err(error) if matches!(error.kind(), NotFound | PermissionDenied | IsADirectory) => {
            Ok(T::default())
        }
        result => match dir.check_read(path, 0, result) {
            Err(Error::Corrupt { .. }) => Ok(T::default()),
            checked => checked,
        },
    }
}
