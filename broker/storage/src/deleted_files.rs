//! Files of deleted segments: renamed to `.deleted` at once and unlinked later, as in Kafka
//! (`file.delete.delay.ms`). Leftovers are removed when the log is opened.

use std::{
    ops::Range,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
};

use protocol::Offset;

use crate::{
    Error, LogDir,
    segment::{LOG, Segment, parse_file_name},
    segment_file::SegmentFile,
};

/// The suffix of a file that is no longer part of its log.
pub(crate) const DELETED: &str = ".deleted";

/// Files that are renamed to `.deleted` and still occupy disk space.
#[derive(Debug)]
#[must_use = "the files stay until they are removed, or their log is opened again"]
pub struct DeletedFiles {
    dir: Arc<LogDir>,
    paths: Vec<PathBuf>,
    handles: Vec<Weak<SegmentFile>>,
    entry: Option<Destination>,
}

/// The entry of the trash that takes `.log` files instead.
#[derive(Debug)]
struct Destination {
    path: PathBuf,
    /// The base offsets of the segments that it takes.
    base_offsets: Range<Offset>,
    /// Whether a file is deleted if the disk is too full for its move.
    is_optional: bool,
    bytes: u64,
}

impl DeletedFiles {
    pub(crate) fn new(dir: &Arc<LogDir>) -> Self {
        Self { dir: Arc::clone(dir), paths: Vec::new(), handles: Vec::new(), entry: None }
    }

    /// Makes [`DeletedFiles::rename`] move `.log` files into the directory of an entry of the trash.
    pub(crate) fn keep_logs_in(&mut self, entry: &Path) {
        let (path, base_offsets) = (entry.to_owned(), Offset(0)..Offset(i64::MAX));
        self.entry = Some(Destination { path, base_offsets, is_optional: false, bytes: 0 });
    }

    /// Like [`DeletedFiles::keep_logs_in`], for these segments only, and unless the disk is full.
    pub(crate) fn keep_logs_if_possible(&mut self, entry: &Path, base_offsets: Range<Offset>) {
        let path = entry.to_owned();
        self.entry = Some(Destination { path, base_offsets, is_optional: true, bytes: 0 });
    }

    /// The size of the files that have entered the trash.
    pub(crate) fn kept_bytes(&self) -> u64 {
        self.entry.as_ref().map_or(0, |entry| entry.bytes)
    }

    /// Moves a file into the entry, if that takes it. Returns whether it did.
    fn keep(&mut self, path: &Path) -> Result<bool, Error> {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let (Some(entry), Some((base_offset, LOG))) = (&mut self.entry, parse_file_name(name))
        else {
            return Ok(false);
        };

        // A file of that name is the original of a segment that is compacted a second time.
        let (dir, to) = (&self.dir, entry.path.join(name));
        if !entry.base_offsets.contains(&base_offset) || dir.check(&to, dir.disk().exists(&to))? {
            return Ok(false);
        }

        let bytes = dir.check(path, dir.disk().file_len(path))?;
        match dir.check(path, dir.disk().rename(path, &to)) {
            Err(error) if entry.is_optional && error.is_resource_exhausted() => Ok(false),
            renamed => {
                renamed?;
                entry.bytes += bytes;
                Ok(true)
            }
        }
    }

    /// Renames a file to `.deleted`, if it exists. On a disk too full for the longer name, the file
    /// is unlinked instead.
    pub(crate) fn rename(&mut self, path: &Path) -> Result<(), Error> {
        if !self.dir.check(path, self.dir.disk().exists(path))? {
            return Ok(());
        }
        self.dir.before_write()?;
        if self.keep(path)? {
            return Ok(());
        }

        let dir = &self.dir;
        let mut deleted = path.as_os_str().to_owned();
        deleted.push(DELETED);
        let deleted = PathBuf::from(deleted);
        match dir.check(path, dir.disk().rename(path, &deleted)) {
            Ok(()) => self.paths.push(deleted),
            Err(error) if error.is_resource_exhausted() => drop(dir.remove_if_exists(path)?),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Tracks the readers of a segment, for [`DeletedFiles::has_readers`].
    pub(crate) fn track_readers(&mut self, segment: &Segment) {
        self.handles.push(Arc::downgrade(&segment.log));
    }

    /// Whether there is nothing to remove.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Whether a reader still holds one of the segments. If it were unlinked now, that reader's
    /// close would free its blocks, and wait for the device.
    #[must_use]
    pub fn has_readers(&self) -> bool {
        self.handles.iter().any(|handle| handle.strong_count() > 0)
    }

    /// Unlinks the files. Blocks. Safe at any time, also after the log was closed or deleted.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn remove(self) -> Result<(), Error> {
        for path in &self.paths {
            self.dir.ensure_online()?;
            self.dir.remove_if_exists(path)?;
        }
        Ok(())
    }
}
