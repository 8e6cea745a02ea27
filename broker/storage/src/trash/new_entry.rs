//! An entry that is filled segment by segment: a tail, or the originals of a repair.
//!
//! The entry and its description are durable before the first segment enters it, so that a crash
//! leaves every record in the log, in a listed entry, or in both.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use protocol::{Offset, Timestamp, TopicId, TopicPartition, Uuid};

use super::{
    LogExtent, OpenTransaction, TrashEntry, TrashReason,
    description::Description,
    index::{Claim, segment_base_offsets},
    name::EntryName,
};
use crate::{
    Error, LogDir,
    segment::{LOG, file_name},
    segment_file::{ReadMode, SegmentFile},
};

/// The size of one read of a copy.
const BUFFER_BYTES: usize = 1 << 20;

/// An entry that is not listed before [`NewEntry::finish`]. All its methods block.
#[derive(Debug)]
pub(crate) struct NewEntry {
    pub(super) dir: Arc<LogDir>,
    pub(super) path: PathBuf,
    pub(super) name: EntryName,
    pub(super) claim: Claim,
}

impl NewEntry {
    /// Creates an empty entry, durably. `extent` is that of the records that it will get.
    pub(crate) fn create(
        dir: &Arc<LogDir>,
        partition: &TopicPartition,
        topic_id: Option<TopicId>,
        reason: TrashReason,
        time: Timestamp,
        extent: Option<LogExtent>,
        open_transactions: &[OpenTransaction],
    ) -> Result<Self, Error> {
        let description = Description {
            topic: partition.topic.clone(),
            topic_id: topic_id.unwrap_or_default(),
            has_extent: extent.is_some(),
            extent: extent.unwrap_or_default(),
            open_transactions: open_transactions.to_vec(),
            // Each segment is synced before it enters.
            recovery_point: extent.map_or(Offset(-1), |extent| extent.log_end_offset),
            ..Description::default()
        };
        Self::with_description(dir, partition, reason, time, description)
    }

    /// Like [`NewEntry::create`]. The description gets the entry's id.
    pub(super) fn with_description(
        dir: &Arc<LogDir>,
        partition: &TopicPartition,
        reason: TrashReason,
        time: Timestamp,
        description: Description,
    ) -> Result<Self, Error> {
        dir.before_write()?;
        let trash = dir.create_trash()?;

        // This crate has no randomness, so the id is derived, and differs from those in use.
        let mut attempt = 0_u64;
        let (id, claim) = loop {
            let id = dir.derive_entry_id(&format!("{partition}/{time}/{attempt}"));
            if dir.trash_entry(id)?.is_none()
                && let Some(claim) = dir.trash().claim(id)
            {
                break (id, claim);
            }
            attempt += 1;
        };

        let name = EntryName { partition: partition.clone(), id, reason, time: Some(time) };
        let path = trash.join(name.format());
        dir.check(&path, dir.disk().create_dir_all(&path))?;

        let description = Description { entry_id: id, ..description };
        description.write(dir, &path, true)?;
        dir.sync_dir(&path)?;
        dir.sync_dir(&trash)?;
        Ok(Self { dir: Arc::clone(dir), path, name, claim })
    }

    pub(crate) fn id(&self) -> Uuid {
        self.name.id
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Syncs a segment's `.log` file, and renames it into the entry. The caller syncs one of the two
    /// directories. A file that is missing is skipped.
    pub(crate) fn take(&self, log: &SegmentFile, base_offset: Offset) -> Result<(), Error> {
        let (dir, from) = (&self.dir, log.path());
        if !dir.check(from, dir.disk().exists(from))? {
            return Ok(());
        }

        log.sync()?;
        dir.check(from, dir.disk().rename(from, &self.segment_path(base_offset)))
    }

    /// Copies a `.log` file from `position` on, durably. The copy is a segment that starts at the
    /// offset `first`. After an error, the entry is unchanged.
    pub(crate) fn copy(
        &self,
        log: &SegmentFile,
        position: u64,
        first: Offset,
    ) -> Result<(), Error> {
        copy_segment(&self.dir, &self.path, log, position, first)
    }

    /// Removes the copy that starts at `first`, because its records have stayed in the log.
    pub(crate) fn remove_copy(&self, first: Offset) -> Result<(), Error> {
        self.dir.remove_if_exists(&self.segment_path(first)).map(drop)
    }

    /// Lists the entry. Removes it instead if it has got no segment.
    pub(crate) fn finish(self) -> Result<Option<TrashEntry>, Error> {
        let Self { dir, path, name, claim } = self;
        dir.ensure_online()?;

        let files = dir.check(&path, dir.disk().list(&path))?;
        if segment_base_offsets(&files).next().is_none() {
            return dir.check(&path, dir.disk().remove_dir_all(&path)).map(|()| None);
        }
        dir.publish_entry(claim, path, name).map(Some)
    }

    fn segment_path(&self, base_offset: Offset) -> PathBuf {
        self.path.join(file_name(base_offset, LOG))
    }
}

/// See [`NewEntry::copy`]. `entry` is the entry's directory.
pub(super) fn copy_segment(
    dir: &Arc<LogDir>,
    entry: &Path,
    log: &SegmentFile,
    position: u64,
    first: Offset,
) -> Result<(), Error> {
    let target = SegmentFile::writable(dir, entry.join(file_name(first, LOG)));
    let copy = target.temporary()?;
    let copied = copy_readable(log, position, &copy)
        .and_then(|is_copied| if is_copied { copy.replace(&target) } else { Ok(()) });

    dir.ensure_online()?;
    dir.remove_if_exists(copy.path())?;
    copied?;
    dir.sync_dir(entry)
}

/// Copies a file from `start` to its end, with zeros for unreadable blocks. Returns whether it has
/// any bytes there.
fn copy_readable(from: &SegmentFile, start: u64, to: &SegmentFile) -> Result<bool, Error> {
    let mut buffer = vec![0; BUFFER_BYTES];
    let mut copied = 0;
    loop {
        let read = match from.read(ReadMode::Blocking, &mut buffer, start + copied) {
            Err(error) if error.is_not_found() => 0,
            read => read?.unwrap_or(0),
        };
        if read == 0 {
            return Ok(copied > 0);
        }

        to.append(&buffer[..read], copied)?;
        copied += read as u64;
    }
}
