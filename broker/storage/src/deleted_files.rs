//! Files of deleted segments: renamed to `.deleted` at once and unlinked later, as in Kafka
//! (`file.delete.delay.ms`). Leftovers are removed when the log is opened.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Weak},
};

use crate::{
    Error, LogDir,
    segment::{LOG, Segment},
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
    /// The entry of the trash that takes the `.log` files instead.
    entry: Option<PathBuf>,
}

impl DeletedFiles {
    pub(crate) fn new(dir: &Arc<LogDir>) -> Self {
        Self { dir: Arc::clone(dir), paths: Vec::new(), handles: Vec::new(), entry: None }
    }

    /// Makes [`DeletedFiles::rename`] move `.log` files into the directory of an entry of the trash.
    pub(crate) fn keep_logs_in(&mut self, entry: Option<PathBuf>) {
        self.entry = entry;
    }

    /// Renames a file to `.deleted`, if it exists. On a disk too full for the longer name, the file
    /// is unlinked instead.
    pub(crate) fn rename(&mut self, path: &Path) -> Result<(), Error> {
        let dir = &self.dir;
        if !dir.check(path, dir.disk().exists(path))? {
            return Ok(());
        }
        dir.before_write()?;

        if let Some((entry, name)) = self.entry.as_ref().zip(path.file_name())
            && path.extension().is_some_and(|extension| extension == LOG)
        {
            return dir.check(path, dir.disk().rename(path, &entry.join(name)));
        }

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
