//! Copying the records that a truncation is about to remove, if no other replica may have them.
//!
//! The copy is a directory beside the log's, with the suffix `-truncated` and `.log` files that Kafka's
//! tools can read. The broker never uses or deletes it.

use std::path::PathBuf;

use protocol::{Offset, Uuid};

use super::{Log, copy::copy_range};
use crate::{
    Error,
    log_dir::unique_name,
    segment::{LOG, file_name},
    segment_file::SegmentFile,
};

const SUFFIX: &str = "-truncated";

impl Log {
    /// Copies the batches that a truncation at `offset` removes, durably, and returns the directory.
    /// Blocks; no other job of the log may run.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Corrupt`], [`Error::LogDirOffline`]. The log is unchanged.
    pub fn set_aside(&self, offset: Offset) -> Result<PathBuf, Error> {
        let offset = offset.max(self.first_base_offset());
        let (position, first) = self.truncation_point(offset)?;
        self.set_aside_from(self.floor_base_offset(offset), position, first)
    }

    /// Copies the log from a position in a segment, whose batch there starts at `first`.
    pub(super) fn set_aside_from(
        &self,
        base_offset: Offset,
        position: u64,
        first: Offset,
    ) -> Result<PathBuf, Error> {
        let dir = &self.dir;
        // A repeated attempt overwrites its own files, and no others.
        let epoch = self.latest_epoch().unwrap_or_default();
        let topic_id = u128::from_be_bytes(self.topic_id.unwrap_or_default().0);
        let unique = (u128::from(first.0.cast_unsigned()) << 64)
            | (u128::from(epoch.0.cast_unsigned()) << 32);
        let unique = Uuid((topic_id ^ unique ^ u128::from(self.active().size)).to_be_bytes());
        let path = dir.path().join(unique_name(&self.topic_partition, unique, SUFFIX));
        dir.before_write()?;
        dir.check(&path, dir.disk().create_dir_all(&path))?;
        for segment in self.segments.range(base_offset..).map(|(_, segment)| segment) {
            let (name, start) = if segment.base_offset == base_offset {
                (first, position)
            } else {
                (segment.base_offset, 0)
            };
            let copy = SegmentFile::writable(dir, path.join(file_name(name, LOG)));
            copy.truncate(0)?;
            copy_range(&segment.log, &copy, start..segment.size, 0)?;
            copy.sync()?;
        }
        dir.sync_dir(&path)?;
        dir.sync_dir(dir.path())?;
        Ok(path)
    }
}
