//! Copying the records that a truncation is about to remove, if no other replica may have them.

use std::path::PathBuf;

use protocol::{Offset, Timestamp, Uuid};

use super::Log;
use crate::{
    Error,
    segment::{BatchEnd, LOG, file_name},
    segment_file::{ReadMode, SegmentFile},
};

/// The size of one read.
const BUFFER_BYTES: usize = 1 << 20;

impl Log {
    /// Copies the batches that a truncation at `offset` removes, durably, and returns the directory.
    /// Fails as on a full disk if they exceed `space` bytes. Blocks; no other job of the log may run.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Corrupt`], [`Error::LogDirOffline`]. The log is unchanged.
    pub fn set_aside(&self, offset: Offset, space: u64, now: Timestamp) -> Result<PathBuf, Error> {
        let offset = offset.max(self.first_base_offset());
        let BatchEnd { position, next_offset: first } = self.truncation_point(offset)?;
        let base_offset = self.floor_base_offset(offset);

        let sizes = self.segments.range(base_offset..).map(|(_, segment)| segment.size);
        let bytes_needed = sizes.sum::<u64>() - position;
        if bytes_needed > space {
            return Err(Error::Io {
                path: self.dir.path().to_owned(),
                source: std::io::ErrorKind::StorageFull.into(),
            });
        }

        self.set_aside_from(base_offset, position, first, now)
    }

    /// Copies the log from `position` in the segment at `base_offset`. The batch at that position
    /// starts at the offset `first`.
    pub(super) fn set_aside_from(
        &self,
        base_offset: Offset,
        position: u64,
        first: Offset,
        now: Timestamp,
    ) -> Result<PathBuf, Error> {
        let dir = &self.dir;
        let path = dir.create_set_aside(&self.topic_partition, self.set_aside_id(first), now)?;

        let mut buffer = vec![0; BUFFER_BYTES];
        for segment in self.segments.range(base_offset..).map(|(_, segment)| segment) {
            // Each copy is named by its first offset, as a segment is.
            let is_first = segment.base_offset == base_offset;
            let copy_base_offset = if is_first { first } else { segment.base_offset };
            let start = if is_first { position } else { 0 };
            let copy = SegmentFile::writable(dir, path.join(file_name(copy_base_offset, LOG)));
            copy.truncate(0)?;

            for at in (start..segment.size).step_by(BUFFER_BYTES) {
                // The segment may be damaged, and is copied as far as it can be read.
                let read = match segment.log.read(ReadMode::Blocking, &mut buffer, at) {
                    Err(error) if error.is_not_found() => None,
                    read => read?,
                };
                copy.append(&buffer[..read.unwrap_or(0)], at - start)?;
            }
            copy.sync()?;
        }

        dir.sync_dir(&path)?;
        dir.sync_dir(dir.path())?;
        Ok(path)
    }

    /// The id in the name of the directory for the records from `first` on. It is derived from the
    /// log's state, so that a repeated attempt overwrites its own files, and no others.
    fn set_aside_id(&self, first: Offset) -> Uuid {
        let epoch = self.latest_epoch().unwrap_or_default();
        let topic_id = u128::from_be_bytes(self.topic_id.unwrap_or_default().0);
        let offset_and_epoch = (u128::from(first.0.cast_unsigned()) << 64)
            | (u128::from(epoch.0.cast_unsigned()) << 32);
        Uuid((topic_id ^ offset_and_epoch ^ u128::from(self.active().size)).to_be_bytes())
    }
}
