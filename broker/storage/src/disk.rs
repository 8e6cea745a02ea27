//! The file system interface: the [`Disk`] and [`File`] traits, through which storage does all I/O.
//!
//! Every call blocks. Production uses [`OsDisk`]; the simulator injects a disk that loses unsynced
//! writes. Only two things survive a power loss: a file's bytes after [`File::sync_data`] returns,
//! and a directory's entries (creations, renames, removals) after [`Disk::sync_dir`] returns. There
//! is no other ordering guarantee. A rename between two directories is atomic, as on a journaling
//! file system, and survives once either of them is synced.

mod cache;
pub(crate) mod inode_floor;
pub(crate) mod observed;
mod os;
#[cfg(target_os = "linux")]
mod residency;
#[cfg(target_os = "linux")]
mod writeback;

use std::{
    any::Any,
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

pub use cache::CachedDisk;
pub use observed::SyncObserver;
pub use os::OsDisk;
use protocol::Timestamp;

use crate::error::lacks_space;

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Read-only. The file must exist.
    Read,
    /// Read-write. The file is created if it is missing.
    Write,
    /// Like `Write`, but only its owner may read a file that is created.
    WritePrivate,
    /// Read-write. The file must not exist yet.
    CreateNew,
}

/// A directory entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// The name, without the directory's path.
    pub name: String,
    /// Whether the entry is a directory.
    pub is_dir: bool,
}

/// A file system.
pub trait Disk: Send + Sync + std::fmt::Debug + 'static {
    /// Opens a file.
    ///
    /// # Errors
    /// `NotFound`, `AlreadyExists` for [`Mode::CreateNew`], or another I/O error.
    fn open(&self, path: &Path, mode: Mode) -> io::Result<Arc<dyn File>>;

    /// Opens a file for reading and writing, and never creates it. The default is not atomic: a disk
    /// that wraps another must forward this.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn open_existing(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.file_len(path)?;
        self.open(path, Mode::Write)
    }

    /// Reads like [`File::read_at`], but from the device, and leaves the page cache as it is. The default
    /// is an ordinary read: a disk that wraps another must forward this.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn read_uncached(&self, path: &Path, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.open(path, Mode::Read)?.read_at(buffer, position)
    }

    /// Renames a file or directory, atomically replacing any file at `to`.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Unlinks a file. Open handles can still read it, subject to the limit of a [`CachedDisk`].
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn remove_file(&self, path: &Path) -> io::Result<()>;

    /// Creates a directory and any missing parents.
    ///
    /// # Errors
    /// Any I/O error. An existing directory is not an error.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Removes a directory and its contents.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Lists a directory, sorted by name. Skips names that are not UTF-8, which the broker never
    /// creates.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn list(&self, dir: &Path) -> io::Result<Vec<Entry>>;

    /// Whether a file or directory exists at `path`.
    ///
    /// # Errors
    /// Any I/O error that prevents the check.
    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// A file's length in bytes, without opening it.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn file_len(&self, path: &Path) -> io::Result<u64>;

    /// Identifies a file during one boot of the machine, and so as long as the page cache lasts. A copy of the file has
    /// another id. `None` if that is unknown.
    fn boot_scoped_id(&self, _path: &Path) -> Option<String> {
        None
    }

    /// A file's modification time; `None` if the disk does not track it. A disk that wraps another
    /// must forward this and [`Disk::set_modified`].
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn modified(&self, _path: &Path) -> io::Result<Option<Timestamp>> {
        Ok(None)
    }

    /// Sets a file's modification time, if the disk tracks it.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn set_modified(&self, _path: &Path, _time: Timestamp) -> io::Result<()> {
        Ok(())
    }

    /// Makes a directory's entries durable.
    ///
    /// # Errors
    /// Any I/O error. The durability of the entries is then unknown, so the caller must not retry.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Whether [`Disk::sync_file_system`] works for `dir`. A disk that wraps another may forward both.
    fn can_sync_file_system(&self, _dir: &Path) -> bool {
        false
    }

    /// Syncs all files and directories of the file system that holds `dir`.
    ///
    /// # Errors
    /// `Unsupported`, or an I/O error, which may be that of any file.
    fn sync_file_system(&self, _dir: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Takes an exclusive inter-process lock, held until the returned value is dropped or the
    /// process exits.
    ///
    /// # Errors
    /// `WouldBlock` if the lock is already held, or another I/O error.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>>;

    /// The total and free space of the file system that holds `dir`.
    ///
    /// # Errors
    /// Any I/O error.
    fn space(&self, dir: &Path) -> io::Result<Space>;

    /// The inodes of the file system that holds `dir`; `None` if it has no count to rely on. A disk that
    /// wraps another must forward this.
    fn inodes(&self, _dir: &Path) -> Option<Inodes> {
        None
    }
}

/// The number of files and directories that a file system can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inodes {
    /// The used and the free inodes.
    pub total: u64,
    /// The inodes that are available for new files.
    pub free: u64,
}

/// The size of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// The total capacity.
    pub total: u64,
    /// The space available for writing.
    pub free: u64,
    /// The space that files take. A file system may reserve some of the rest, which is then not free.
    pub used: u64,
}

impl Space {
    /// Whether the file system reports a size. ramfs and some network file systems do not, and are
    /// full only when a write fails.
    #[must_use]
    pub fn is_known(self) -> bool {
        self.total > 0 || self.free > 0
    }

    /// The used space in percent of the used and the free space, rounded up, as `df` reports it. It
    /// is 0 if the size is unknown.
    #[must_use]
    pub fn used_percent(self) -> u64 {
        let (used, free) = (u128::from(self.used), u128::from(self.free));
        u64::try_from((100 * used).div_ceil((used + free).max(1))).unwrap_or(100)
    }

    /// The free space, which is unlimited if the size is unknown.
    #[must_use]
    pub fn usable(self) -> u64 {
        if self.is_known() { self.free } else { u64::MAX }
    }
}

/// An open file. All I/O is positional, so a handle can be shared between threads.
pub trait File: Send + Sync + std::fmt::Debug {
    /// The length in bytes.
    ///
    /// # Errors
    /// Any I/O error.
    fn len(&self) -> io::Result<u64>;

    /// Whether the file has no bytes.
    ///
    /// # Errors
    /// Any I/O error.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Reads up to `buffer.len()` bytes, fewer only at the end of the file. Returns the number
    /// read.
    ///
    /// # Errors
    /// Any I/O error.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;

    /// Reads from the page cache only, without waiting for the device. Returns the number of bytes
    /// read, which may be short even before the end of the file.
    ///
    /// # Errors
    /// `WouldBlock` if the first byte is not cached, or another I/O error.
    fn try_read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;

    /// Whether all of a range, which is not empty, is in the page cache. Starts no I/O. `None` if
    /// the disk can never tell. A file that wraps another must forward this.
    fn is_cached(&self, _range: &Range<u64>) -> Option<bool> {
        None
    }

    /// Writes all bytes, extending the file where needed.
    ///
    /// # Errors
    /// Any I/O error. Some of the bytes may have been written.
    fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()>;

    /// Truncates the file to `len` bytes.
    ///
    /// # Errors
    /// Any I/O error.
    fn truncate(&self, len: u64) -> io::Result<()>;

    /// Makes the file's data and length durable.
    ///
    /// # Errors
    /// Any I/O error. The durability of the data is then unknown, so the caller must not retry: the
    /// kernel may drop the dirty pages and report the next sync as successful.
    fn sync_data(&self) -> io::Result<()>;

    /// Drops the file's clean pages from the page cache, so that later reads come from the device.
    ///
    /// # Errors
    /// Any I/O error.
    fn evict(&self) -> io::Result<()>;

    /// Keeps the inode in memory without a descriptor, and with it any write-back error that no sync
    /// has reported yet. A file that wraps another must forward this.
    ///
    /// # Errors
    /// `Unsupported`, too many pins, or another I/O error.
    fn pin(&self) -> io::Result<Box<dyn Pin>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Keeps the file open for a socket to send from. Does no I/O. `None` if it is closed, or too
    /// many files are held, or the disk has no such files. A file that wraps another must forward
    /// this.
    fn hold_open(self: Arc<Self>) -> Option<Arc<dyn HeldFile>> {
        None
    }
}

/// A file that stays readable until this is dropped, even if it is removed or replaced.
pub trait HeldFile: Send + Sync + std::fmt::Debug {
    /// The file.
    fn file(&self) -> &dyn File;

    /// The object that the network sends from: a [`std::fs::File`] in production.
    fn native(&self) -> &dyn Any;

    /// Whether the file is known to be removed or replaced. Dropping it may then free its blocks,
    /// which waits for the device.
    fn is_unlinked(&self) -> bool {
        false
    }
}

/// Keeps an inode in memory until it is dropped: see [`File::pin`].
pub trait Pin: Send + Sync + std::fmt::Debug {}

/// A file lock, released on drop.
pub trait Lock: Send + Sync + std::fmt::Debug {
    /// Whether the path of the file's directory now leads to another directory, as after a mount over it.
    /// False if that is unknown. Blocks.
    fn is_directory_replaced(&self) -> bool {
        false
    }
}

/// Reads a whole file; `None` if it does not exist.
///
/// # Errors
/// Any I/O error other than `NotFound`.
pub fn read_file(disk: &dyn Disk, path: &Path) -> io::Result<Option<Vec<u8>>> {
    let file = match disk.open(path, Mode::Read) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let len = usize::try_from(file.len()?).map_err(io::Error::other)?;
    let mut bytes = vec![0; len];
    let read = file.read_at(&mut bytes, 0)?;
    bytes.truncate(read);
    Ok(Some(bytes))
}

/// Replaces a file atomically and durably: writes and syncs a temporary file, renames it over the
/// old one, and syncs the directory. After a crash the file has either the old or the new content.
///
/// # Errors
/// Any I/O error. An out-of-space error means that the old file is intact. After a failed directory
/// sync either version may survive, so that failure is never reported as out of space.
pub fn replace_file(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace_file_unsynced(disk, path, bytes)?;
    sync_replaced(disk, path)
}

/// Syncs the directory of a file that was replaced. A failure is never reported as out of space.
pub(crate) fn sync_replaced(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    disk.sync_dir(path.parent().expect("a file path has a parent")).map_err(|error| {
        match lacks_space(&error) {
            true => io::Error::other(format!("sync failed: {error}")),
            false => error,
        }
    })
}

/// Like [`replace_file`], but does not sync the directory. Until the caller does, a crash may
/// restore the old content.
///
/// # Errors
/// Any I/O error.
pub fn replace_file_unsynced(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let (temporary, file) = write_temporary(disk, path, bytes)?;
    file.sync_data()?;
    disk.rename(&temporary, path)
}

/// Writes the temporary file that will replace `path`, without syncing it.
pub(crate) fn write_temporary(
    disk: &dyn Disk,
    path: &Path,
    bytes: &[u8],
) -> io::Result<(PathBuf, Arc<dyn File>)> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(TEMPORARY_SUFFIX);
    let temporary = PathBuf::from(temporary);
    let file = disk.open(&temporary, Mode::Write)?;
    // After a truncation to 0, even of an empty file, ext4 writes the file back when it is closed.
    if !file.is_empty()? {
        file.truncate(0)?;
    }
    file.write_all_at(bytes, 0)?;
    Ok((temporary, file))
}

/// The suffix of the temporary file of [`replace_file`]. Such a file found at startup is left over
/// from a crash.
pub const TEMPORARY_SUFFIX: &str = ".tmp";
