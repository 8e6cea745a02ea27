//! One file of a segment. It is opened on first use, and reports I/O errors to its log directory.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use protocol::bug;

use crate::{
    Error, LogDir,
    disk::{File, Mode, TEMPORARY_SUFFIX},
    error::{lacks_descriptors, lacks_space},
};

/// Whether a read may wait for the device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadMode {
    /// Read from the page cache only.
    CacheOnly,
    /// Wait for the device if necessary.
    Blocking,
}

/// A file that is opened on first use. Readers share it with the log that writes it.
#[derive(Debug)]
pub(crate) struct SegmentFile {
    dir: Arc<LogDir>,
    path: PathBuf,
    mode: Mode,
    handle: OnceLock<Arc<dyn File>>,
    used: AtomicBool,
}

impl SegmentFile {
    /// A writable file, created if it is missing.
    pub(crate) fn writable(dir: &Arc<LogDir>, path: PathBuf) -> Arc<Self> {
        Self::new(dir, path, Mode::Write)
    }

    /// A read-only file.
    pub(crate) fn readable(dir: &Arc<LogDir>, path: PathBuf) -> Arc<Self> {
        Self::new(dir, path, Mode::Read)
    }

    fn new(dir: &Arc<LogDir>, path: PathBuf, mode: Mode) -> Arc<Self> {
        let (dir, handle, used) = (Arc::clone(dir), OnceLock::new(), AtomicBool::new(true));
        Arc::new(Self { dir, path, mode, handle, used })
    }

    /// A new, unopened handle to the same file. Existing readers keep the old handle.
    pub(crate) fn reopened(&self, mode: Mode) -> Arc<Self> {
        Self::new(&self.dir, self.path.clone(), mode)
    }

    /// An unopened handle to the file of the same name in the partition directory `path` of `dir`.
    pub(crate) fn relocated(&self, dir: &Arc<LogDir>, path: &Path) -> Arc<Self> {
        let name = self.path.file_name().expect("a segment's file has a name");
        Self::new(dir, path.join(name), self.mode)
    }

    /// Creates an empty temporary file that will replace this one.
    pub(crate) fn temporary(&self) -> Result<Arc<Self>, Error> {
        let mut path = self.path.clone().into_os_string();
        path.push(TEMPORARY_SUFFIX);
        let temporary = Self::writable(&self.dir, path.into());
        temporary.truncate(0)?;
        Ok(temporary)
    }

    /// Syncs this file, and renames it over `other`.
    pub(crate) fn replace(&self, other: &Self) -> Result<(), Error> {
        self.sync()?;
        self.dir.check(&self.path, self.dir.disk().rename(&self.path, &other.path))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the file is open and was not read since the last call.
    pub(crate) fn is_idle(&self) -> bool {
        self.handle.get().is_some() && !self.used.swap(false, Ordering::Relaxed)
    }

    fn handle(&self) -> Result<&Arc<dyn File>, Error> {
        if let Some(handle) = self.handle.get() {
            return Ok(handle);
        }
        let opened = self.dir.check(&self.path, self.dir.disk().open(&self.path, self.mode))?;
        Ok(self.handle.get_or_init(|| opened))
    }

    /// Opens the file now. A writable file is created if it is missing.
    pub(crate) fn open(&self) -> Result<(), Error> {
        self.handle().map(|_| ())
    }

    pub(crate) fn len(&self) -> Result<u64, Error> {
        self.dir.check(&self.path, self.handle()?.len())
    }

    /// Reads until the buffer is full or the file ends. `None` if a cache-only read would block.
    pub(crate) fn read(
        &self,
        read_mode: ReadMode,
        buffer: &mut [u8],
        position: u64,
    ) -> Result<Option<usize>, Error> {
        self.dir.ensure_online()?;
        self.used.store(true, Ordering::Relaxed);
        let result = match read_mode {
            ReadMode::Blocking => self.handle()?.read_at(buffer, position),
            ReadMode::CacheOnly => match self.handle.get() {
                Some(handle) => handle.try_read_at(buffer, position),
                None => return Ok(None),
            },
        };
        match result {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            result => self.dir.check(&self.path, result).map(Some),
        }
    }

    /// Appends at `len`, the current file length, or leaves the file unchanged.
    ///
    /// A full disk only fails this write. Other I/O errors take the log directory offline.
    pub(crate) fn append(&self, bytes: &[u8], len: u64) -> Result<(), Error> {
        let handle = self.handle()?;
        let Err(error) = handle.write_all_at(bytes, len) else { return Ok(()) };
        if lacks_space(&error)
            && let Err(undo) = handle.truncate(len)
        {
            let reason = format!("a partial write cannot be undone: {undo}");
            self.dir.fail(&self.path, &reason);
        }
        self.dir.check(&self.path, Err(error))
    }

    pub(crate) fn truncate(&self, len: u64) -> Result<(), Error> {
        self.dir.check(&self.path, self.handle()?.truncate(len))
    }

    pub(crate) fn sync(&self) -> Result<(), Error> {
        self.dir.ensure_online()?;
        let handle = self.handle()?;
        let synced = handle.sync_data();
        if synced.as_ref().is_err_and(lacks_descriptors) {
            // The file could not be reopened, so no sync has failed.
            return self.dir.check(&self.path, synced);
        }
        self.dir.check_sync(&self.path, synced).inspect_err(|_| {
            // After a failed sync, Linux marks the unwritten pages clean and keeps serving them.
            // Evict them, or the next process would recover them, sync nothing, and append after a
            // hole. An eviction error is ignored in favour of the sync error.
            if !bug!(FailedSyncStaysInPageCache) {
                let _evicted = handle.evict();
            }
        })
    }
}
