//! One file of a segment. It is opened on first use, and reports I/O errors to its log directory.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use protocol::{limit, variation::Limit};

use crate::{
    Error, LogDir,
    disk::{File, HeldFile, Mode, TEMPORARY_SUFFIX},
    error::{is_unreadable, lacks_space},
    log_dir::BLOCK_BYTES,
    page_tracker::{PageTracker, Residency},
};

/// The longest cache-only read of a `.log` file. A longer copy would delay the other tasks of an
/// async worker.
const CACHE_ONLY_BYTES_MAX: Limit = limit!(2 << 20, 256..=4096);

/// The same for unverified bytes. They have come from the device, and reading them may make the
/// calling thread allocate and submit the next read-ahead window.
const CACHE_ONLY_UNVERIFIED_BYTES_MAX: Limit = limit!(64 << 10, 128..=2048);

/// Whether a read may wait for the device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadMode {
    /// Read from the page cache only, and no more than an async worker should copy at once.
    CacheOnly,
    /// Wait for the device if necessary.
    Blocking,
}

/// A file that is opened on first use. Readers share it with the log that writes it.
#[derive(Debug)]
pub(crate) struct SegmentFile {
    dir: Arc<LogDir>,
    path: Box<Path>,
    mode: Mode,
    handle: OnceLock<Arc<dyn File>>,
    used: AtomicBool,
    /// Set for the `.log` file of a segment.
    pages: Option<Arc<PageTracker>>,
    /// Whether reads bypass the page cache. Such a handle never opens the file.
    is_uncached: bool,
}

impl SegmentFile {
    /// A writable file, created if it is missing.
    pub(crate) fn writable(dir: &Arc<LogDir>, path: PathBuf) -> Arc<Self> {
        Self::new(dir, path, Mode::Write, None)
    }

    /// A read-only file.
    pub(crate) fn readable(dir: &Arc<LogDir>, path: PathBuf) -> Arc<Self> {
        Self::new(dir, path, Mode::Read, None)
    }

    /// The `.log` file of a segment. All handles to one file must share their `pages`.
    pub(crate) fn log(
        dir: &Arc<LogDir>,
        path: PathBuf,
        mode: Mode,
        pages: Arc<PageTracker>,
    ) -> Arc<Self> {
        Self::new(dir, path, mode, Some(pages))
    }

    fn new(
        dir: &Arc<LogDir>,
        path: PathBuf,
        mode: Mode,
        pages: Option<Arc<PageTracker>>,
    ) -> Arc<Self> {
        let (dir, handle, used) = (Arc::clone(dir), OnceLock::new(), AtomicBool::new(true));
        // A joined path has twice the capacity that it needs, and shrinking may keep its allocation.
        let path = Box::from(path.as_path());
        Arc::new(Self { dir, path, mode, handle, used, pages, is_uncached: false })
    }

    /// A handle to the same file whose reads come from the device, and leave the page cache alone.
    pub(crate) fn uncached(&self) -> Arc<Self> {
        let mut file = Self::readable(&self.dir, self.path.to_path_buf());
        Arc::get_mut(&mut file).expect("the handle is new").is_uncached = true;
        file
    }

    /// A new, unopened handle to the same file. Existing readers keep the old handle.
    pub(crate) fn reopened(&self, mode: Mode) -> Arc<Self> {
        Self::new(&self.dir, self.path.to_path_buf(), mode, self.pages.clone())
    }

    /// An unopened handle to the file of the same name in the partition directory `path` of `dir`.
    pub(crate) fn relocated(&self, dir: &Arc<LogDir>, path: &Path) -> Arc<Self> {
        let name = self.path.file_name().expect("a segment's file has a name");
        Self::new(dir, path.join(name), self.mode, self.pages.as_ref().map(|_| Arc::default()))
    }

    /// Creates an empty temporary file that will replace this one.
    pub(crate) fn temporary(&self) -> Result<Arc<Self>, Error> {
        let mut path = self.path.to_path_buf().into_os_string();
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

    /// # Panics
    /// If this is not a `.log` file.
    pub(crate) fn pages(&self) -> &Arc<PageTracker> {
        self.pages.as_ref().expect("only the pages of a `.log` file are tracked")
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

    /// See [`File::hold_open`].
    pub(crate) fn hold_open(&self) -> Option<Arc<dyn HeldFile>> {
        Arc::clone(self.handle.get()?).hold_open()
    }

    pub(crate) fn dir(&self) -> &Arc<LogDir> {
        &self.dir
    }

    pub(crate) fn len(&self) -> Result<u64, Error> {
        self.dir.check(&self.path, self.handle()?.len())
    }

    /// Reads until the buffer is full or the file ends. `None` if a cache-only read would block.
    ///
    /// An unreadable block reads as zeros, so that the caller's checks treat it like any other damage.
    pub(crate) fn read(
        &self,
        read_mode: ReadMode,
        buffer: &mut [u8],
        position: u64,
    ) -> Result<Option<usize>, Error> {
        match self.read_exactly(read_mode, buffer, position) {
            Err(Error::Corrupt { .. }) => self.read_by_block(buffer, position).map(Some),
            read => read,
        }
    }

    fn read_by_block(&self, buffer: &mut [u8], position: u64) -> Result<usize, Error> {
        let end = self.len()?.min(position + buffer.len() as u64);
        let mut done = 0;
        while position + (done as u64) < end {
            let at = position + done as u64;
            let len = (BLOCK_BYTES - at % BLOCK_BYTES).min(end - at);
            let block = &mut buffer[done..][..usize::try_from(len).expect("at most BLOCK_BYTES")];
            match self.read_exactly(ReadMode::Blocking, block, at) {
                Err(Error::Corrupt { .. }) => block.fill(0),
                Ok(Some(read)) if read < block.len() => return Ok(done + read),
                read => drop(read?),
            }
            done += block.len();
        }
        Ok(done)
    }

    /// Like [`SegmentFile::read`], for bytes that nothing checks. An unreadable block is an [`Error::Corrupt`].
    pub(crate) fn read_exactly(
        &self,
        read_mode: ReadMode,
        buffer: &mut [u8],
        position: u64,
    ) -> Result<Option<usize>, Error> {
        self.dir.ensure_online()?;
        if self.is_uncached {
            let read = self.dir.disk().read_uncached(&self.path, buffer, position);
            return self.dir.check_read(&self.path, position, read).map(Some);
        }
        let handle = match (read_mode, self.handle.get()) {
            (_, Some(handle)) => handle,
            (ReadMode::Blocking, None) => self.handle()?,
            (ReadMode::CacheOnly, None) => return Ok(None),
        };
        self.read_through(&**handle, read_mode, buffer, position)
    }

    /// The content of the file that has this name now; empty if it is missing or unreadable. Blocks.
    pub(crate) fn read_all(&self) -> Result<Vec<u8>, Error> {
        self.dir.read_derived(&self.path)
    }

    /// Replaces the content atomically. The caller syncs the directory. Blocks.
    pub(crate) fn replace_with(&self, bytes: &[u8]) -> Result<(), Error> {
        let temporary = self.temporary()?;
        temporary.append(bytes, 0)?;
        temporary.replace(self)
    }

    /// Like [`SegmentFile::read`], through a given handle to this file.
    pub(crate) fn read_through(
        &self,
        handle: &dyn File,
        read_mode: ReadMode,
        buffer: &mut [u8],
        position: u64,
    ) -> Result<Option<usize>, Error> {
        self.used.store(true, Ordering::Relaxed);
        if let Some(pages) = self.pages.as_ref().filter(|_| !buffer.is_empty()) {
            let range = position..position + buffer.len() as u64;
            let residency = pages.residency(handle, &range);
            let cache_only_bytes_max = match residency {
                Residency::Verified | Residency::Unknown => CACHE_ONLY_BYTES_MAX.get(),
                Residency::Unverified => CACHE_ONLY_UNVERIFIED_BYTES_MAX.get(),
                // Even a read that does not wait would start the I/O, on this thread.
                Residency::Uncached => 0,
            };
            if read_mode == ReadMode::CacheOnly && buffer.len() > cache_only_bytes_max {
                return Ok(None);
            }
            if !matches!(
                (residency, read_mode),
                (Residency::Verified, _) | (Residency::Unknown, ReadMode::CacheOnly)
            ) {
                pages.before_read(handle, &range);
            }
        }
        let result = match read_mode {
            ReadMode::Blocking => handle.read_at(buffer, position),
            ReadMode::CacheOnly => handle.try_read_at(buffer, position),
        };
        match result {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(error) if read_mode == ReadMode::CacheOnly && is_unreadable(&error) => Ok(None),
            result => self.dir.check_read(&self.path, position, result).map(Some),
        }
    }

    /// Appends at `len`, the current file length, or leaves the file unchanged.
    ///
    /// A full disk only fails this write. Other I/O errors take the log directory offline. The bytes
    /// for a `.log` file must be validated batches.
    pub(crate) fn append(&self, bytes: &[u8], len: u64) -> Result<(), Error> {
        let handle = self.handle()?;
        if let Some(pages) = &self.pages {
            pages.before_append(&**handle, len);
        }
        let Err(error) = handle.write_all_at(bytes, len) else {
            if let Some(pages) = &self.pages {
                pages.mark_verified(len..len + bytes.len() as u64);
            }
            return Ok(());
        };
        if lacks_space(&error)
            && let Err(undo) = handle.truncate(len)
        {
            let reason = format!("a partial write cannot be undone: {undo}");
            self.dir.fail(&self.path, &reason);
        }
        self.dir.check(&self.path, Err(error))
    }

    pub(crate) fn truncate(&self, len: u64) -> Result<(), Error> {
        if let Some(pages) = &self.pages {
            // Like an append, a truncation may read the last block back from the device.
            pages.before_append(&**self.handle()?, len);
            pages.forget_from(len);
        }
        self.dir.check(&self.path, self.handle()?.truncate(len))
    }

    pub(crate) fn sync(&self) -> Result<(), Error> {
        self.dir.ensure_online()?;
        self.dir.sync_file(&self.path, &**self.handle()?)
    }
}
