//! An entry whose records come from an object store, so that it can be restored like any other.
//!
//! Until it is complete, its directory has the name of an erased entry. It is therefore not listed, and
//! the next start removes it.

use std::{path::PathBuf, sync::Arc};

use protocol::{Offset, Timestamp, records::Batches};

use super::{LogExtent, TrashEntry, description::Description, index::Claim, name::EntryName};
use crate::{
    Error, LogDir,
    log_dir::{DELETED, unique_name},
    offset_index::fits_relative_offset,
    segment::{LOG, file_name},
    segment_file::SegmentFile,
};

/// The size at which the next segment starts.
const SEGMENT_BYTES: u64 = 256 << 20;

/// An entry that is being written. All its methods block.
#[derive(Debug)]
pub struct EntryDownload {
    dir: Arc<LogDir>,
    path: PathBuf,
    source: TrashEntry,
    claim: Claim,
    segment: Option<OpenSegment>,
    end_offset: Offset,
}

#[derive(Debug)]
struct OpenSegment {
    file: Arc<SegmentFile>,
    base_offset: Offset,
    size: u64,
}

impl LogDir {
    /// Starts a local copy of `source`, with the same id. `None` if there is one, or one is being
    /// written. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn begin_trash_download(
        self: &Arc<Self>,
        source: TrashEntry,
    ) -> Result<Option<EntryDownload>, Error> {
        let Some(claim) = self.trash().claim(source.id) else { return Ok(None) };
        if self.trash_entry(source.id)?.is_some() {
            return Ok(None);
        }

        self.before_write()?;
        let path = self.create_trash()?.join(unique_name(&source.partition, source.id, DELETED));
        if self.check(&path, self.disk().exists(&path))? {
            self.check(&path, self.disk().remove_dir_all(&path))?;
        }
        self.check(&path, self.disk().create_dir_all(&path))?;

        let dir = Arc::clone(self);
        Ok(Some(EntryDownload { dir, path, source, claim, segment: None, end_offset: Offset(0) }))
    }
}

impl EntryDownload {
    /// Appends verified batches that follow the earlier ones. Returns the offset after them.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn append(&mut self, batches: &[u8]) -> Result<Offset, Error> {
        self.dir.before_write()?;
        for (header, batch) in Batches::new(batches).map_while(Result::ok) {
            let is_full = |segment: &mut OpenSegment| {
                segment.size >= SEGMENT_BYTES
                    || !fits_relative_offset(segment.base_offset, header.last_offset())
            };

            // A segment starts where the previous one ends, also before a gap that compaction has left.
            let mut base_offset = header.base_offset;
            if let Some(full) = self.segment.take_if(is_full) {
                full.file.sync()?;
                if fits_relative_offset(self.end_offset, header.last_offset()) {
                    base_offset = self.end_offset;
                }
            }

            let segment = self.segment.get_or_insert_with(|| {
                let path = self.path.join(file_name(base_offset, LOG));
                OpenSegment { file: SegmentFile::writable(&self.dir, path), base_offset, size: 0 }
            });
            segment.file.append(batch, segment.size)?;
            segment.size += batch.len() as u64;
            self.end_offset = header.next_offset();
        }
        Ok(self.end_offset)
    }

    /// Lists the entry, durably, with the time `now`.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn finish(self, now: Timestamp) -> Result<(), Error> {
        let Self { dir, path, source, claim, segment, end_offset } = self;
        dir.before_write()?;
        if let Some(last) = segment {
            last.file.sync()?;
        }

        let description = Description {
            entry_id: source.id,
            topic: source.partition.topic.clone(),
            topic_id: source.topic_id,
            has_extent: true,
            extent: LogExtent {
                log_end_offset: end_offset,
                high_watermark: end_offset,
                ..source.extent.unwrap_or_default()
            },
            recovery_point: end_offset,
            // The topic may have been compacted before it was tiered.
            cleaner_offset: end_offset,
            ..Description::default()
        };
        description.write(&dir, &path, true)?;
        dir.sync_dir(&path)?;

        let TrashEntry { partition, id, reason, .. } = source;
        let name = EntryName { partition, id, reason, time: Some(now) };
        let trash = dir.create_trash()?;
        let listed_path = trash.join(name.format());
        dir.check(&path, dir.disk().rename(&path, &listed_path))?;
        dir.sync_dir(&trash)?;
        dir.publish_entry(claim, listed_path, name).map(drop)
    }

    /// Removes the files.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn abort(self) -> Result<(), Error> {
        self.dir.ensure_online()?;
        self.dir.check(&self.path, self.dir.disk().remove_dir_all(&self.path))
    }
}
