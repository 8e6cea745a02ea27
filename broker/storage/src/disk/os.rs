//! [`Disk`] on the operating system's file API: with `residency` and `writeback`, the only module of
//! this crate that does I/O.
#![allow(clippy::disallowed_methods)] // The lint directs all other code to this module.

use std::{
    any::Any,
    fs, io,
    os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, UNIX_EPOCH},
};

use memmap2::{MmapOptions, MmapRaw};
use protocol::Timestamp;
use rustix::fs::FlockOperation;

use super::{Disk, Entry, File, HeldFile, Lock, Mode, Pin, Space};

/// Each pin is a memory mapping. Linux allows a process 65,530 by default (`vm.max_map_count`), and
/// the allocator needs some of them.
const PINS_MAX: usize = 48_000;

/// The number of pins in this process.
static PINS: AtomicUsize = AtomicUsize::new(0);

/// The real file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsDisk;

impl Disk for OsDisk {
    fn open(&self, path: &Path, mode: Mode) -> io::Result<Arc<dyn File>> {
        let mut options = fs::OpenOptions::new();
        options.read(true);
        match mode {
            Mode::Read => {}
            Mode::Write => {
                options.write(true).create(true).truncate(false);
            }
            Mode::WritePrivate => {
                options.write(true).create(true).truncate(false).mode(0o600);
            }
            Mode::CreateNew => {
                options.write(true).create_new(true);
            }
        }
        Ok(Arc::new(OsFile::new(options.open(path)?)))
    }

    fn open_existing(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(OsFile::new(fs::OpenOptions::new().read(true).write(true).open(path)?)))
    }

    #[cfg(target_os = "linux")]
    fn read_uncached(&self, path: &Path, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        match read_direct(path, buffer, position) {
            // The file system has no direct I/O. A scan of a whole file must not displace other pages.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
                let file = OsFile::new(fs::File::open(path)?);
                let was_cached = file.is_cached(&(position..position + buffer.len() as u64));
                let read = file.read_at(buffer, position)?;
                if let Some(len) =
                    std::num::NonZero::new(read as u64).filter(|_| was_cached == Some(false))
                {
                    rustix::fs::fadvise(
                        &file.inner,
                        position,
                        Some(len),
                        rustix::fs::Advice::DontNeed,
                    )?;
                }
                Ok(read)
            }
            result => result,
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir_all(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if let Ok(name) = entry.file_name().into_string() {
                let kind = entry.file_type()?;
                // Follow symlinks: operators use them to place directories on other disks.
                let leads_to_dir = || fs::metadata(entry.path()).is_ok_and(|found| found.is_dir());
                let is_dir = kind.is_dir() || (kind.is_symlink() && leads_to_dir());
                entries.push(Entry { name, is_dir });
            }
        }
        entries.sort();
        Ok(entries)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        fs::exists(path)
    }

    fn boot_scoped_id(&self, path: &Path) -> Option<String> {
        let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        let file = fs::metadata(path).ok()?;
        let created = file
            .created()
            .ok()
            .and_then(|it| it.duration_since(UNIX_EPOCH).ok())
            .unwrap_or_default();
        Some(format!("{}-{}-{}-{}", boot_id.trim(), file.dev(), file.ino(), created.as_nanos()))
    }

    fn file_len(&self, path: &Path) -> io::Result<u64> {
        Ok(fs::metadata(path)?.len())
    }

    fn modified(&self, path: &Path) -> io::Result<Option<Timestamp>> {
        let since_epoch = fs::metadata(path)?.modified()?.duration_since(UNIX_EPOCH);
        let millis = since_epoch.unwrap_or_default().as_millis();
        Ok(Some(Timestamp(i64::try_from(millis).unwrap_or(i64::MAX))))
    }

    fn set_modified(&self, path: &Path, time: Timestamp) -> io::Result<()> {
        let since_epoch = Duration::from_millis(u64::try_from(time.0).unwrap_or(0));
        fs::OpenOptions::new().write(true).open(path)?.set_modified(UNIX_EPOCH + since_epoch)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        fs::File::open(dir)?.sync_all()
    }

    #[cfg(target_os = "linux")]
    fn can_sync_file_system(&self, dir: &Path) -> bool {
        // Elsewhere, as with FUSE, `syncfs` may succeed without reaching the device.
        const EXT4_AND_XFS: [rustix::fs::FsWord; 2] = [0xef53, 0x5846_5342];
        rustix::fs::statfs(dir).is_ok_and(|stat| EXT4_AND_XFS.contains(&stat.f_type))
    }

    #[cfg(target_os = "linux")]
    fn sync_file_system(&self, dir: &Path) -> io::Result<()> {
        let dir = fs::File::open(dir)?;
        rustix::fs::syncfs(&dir)?;
        // ext4 without its own journal writes some blocks after it has flushed the device's cache.
        dir.sync_all()
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let file = fs::OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)?;
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive)?;

        let directory_path = path.parent().unwrap_or(path).to_owned();
        let directory = fs::File::open(&directory_path).ok();
        Ok(Box::new(OsLock { file, directory, directory_path }))
    }

    fn space(&self, dir: &Path) -> io::Result<Space> {
        let stat = rustix::fs::statvfs(dir)?;
        let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
        Ok(Space {
            total: bytes(stat.f_blocks),
            free: bytes(stat.f_bavail),
            used: bytes(stat.f_blocks.saturating_sub(stat.f_bfree)),
        })
    }

    #[cfg(target_os = "linux")]
    fn inodes(&self, dir: &Path) -> Option<super::Inodes> {
        // Network and FUSE file systems may report that no inode is free, and still create files.
        const EXT4_XFS_AND_TMPFS: [rustix::fs::FsWord; 3] = [0xef53, 0x5846_5342, 0x0102_1994];
        let kind = rustix::fs::statfs(dir).ok()?.f_type;
        let stat = rustix::fs::statvfs(dir).ok()?;

        let is_reliable = EXT4_XFS_AND_TMPFS.contains(&kind) && stat.f_files > 0;
        is_reliable.then_some(super::Inodes { total: stat.f_files, free: stat.f_favail })
    }
}

/// Reads with `O_DIRECT`, which needs the position, the length and the memory to be aligned.
#[cfg(target_os = "linux")]
fn read_direct(path: &Path, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    use std::os::unix::fs::OpenOptionsExt as _;

    const ALIGNMENT: usize = 4096;
    let file = fs::OpenOptions::new().read(true).custom_flags(libc::O_DIRECT).open(path)?;
    let skipped = usize::try_from(position % ALIGNMENT as u64).expect("less than the alignment");
    let mut aligned =
        memmap2::MmapMut::map_anon((skipped + buffer.len()).next_multiple_of(ALIGNMENT))?;
    let (start, mut read) = (position - skipped as u64, 0);
    // A read that ends off the alignment has reached the end of the file.
    while read < aligned.len() && read % ALIGNMENT == 0 {
        match file.read_at(&mut aligned[read..], start + read as u64) {
            Ok(0) => break,
            Ok(count) => read += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    let len = read.saturating_sub(skipped).min(buffer.len());
    buffer[..len].copy_from_slice(&aligned[skipped..skipped + len]);
    Ok(len)
}

#[derive(Debug)]
struct OsFile {
    inner: Arc<fs::File>,
}

impl OsFile {
    fn new(file: fs::File) -> Self {
        Self { inner: file.into() }
    }
}

impl File for OsFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.inner.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let mut read = 0;
        while read < buffer.len() {
            match self.inner.read_at(&mut buffer[read..], position + read as u64) {
                Ok(0) => break,
                Ok(count) => read += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(read)
    }

    #[cfg(target_os = "linux")]
    fn try_read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        use rustix::io::{Errno, ReadWriteFlags};

        let mut read = 0;
        while read < buffer.len() {
            let mut into = [io::IoSliceMut::new(&mut buffer[read..])];
            let at = position + read as u64;
            match rustix::io::preadv2(&self.inner, &mut into, at, ReadWriteFlags::NOWAIT) {
                Ok(0) => break,
                Ok(count) => read += count,
                Err(Errno::INTR) => {}
                // Some file systems do not support `RWF_NOWAIT`. Treat that as a cache miss.
                Err(Errno::AGAIN | Errno::OPNOTSUPP | Errno::NOSYS) if read == 0 => {
                    return Err(io::ErrorKind::WouldBlock.into());
                }
                Err(Errno::AGAIN) => break,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(read)
    }

    #[cfg(not(target_os = "linux"))]
    fn try_read_at(&self, _: &mut [u8], _: u64) -> io::Result<usize> {
        Err(io::ErrorKind::WouldBlock.into())
    }

    #[cfg(target_os = "linux")]
    fn is_cached(&self, range: &std::ops::Range<u64>) -> Option<bool> {
        super::residency::is_cached(std::os::fd::AsFd::as_fd(&self.inner), range)
    }

    fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.inner.write_all_at(bytes, position)?;
        #[cfg(target_os = "linux")]
        super::writeback::after_write(&self.inner, &(position..position + bytes.len() as u64));
        Ok(())
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.inner.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.inner.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn evict(&self) -> io::Result<()> {
        Ok(rustix::fs::fadvise(&self.inner, 0, None, rustix::fs::Advice::DontNeed)?)
    }

    #[cfg(not(target_os = "linux"))]
    fn evict(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn pin(&self) -> io::Result<Box<dyn Pin>> {
        let pin = OsPin { _mapping: MmapOptions::new().len(1).map_raw_read_only(&self.inner)? };
        match PINS.fetch_add(1, Ordering::Relaxed) < PINS_MAX {
            true => Ok(Box::new(pin)),
            false => {
                Err(io::Error::other(format!("the limit of {PINS_MAX} pinned files is reached")))
            }
        }
    }

    fn hold_open(self: Arc<Self>) -> Option<Arc<dyn HeldFile>> {
        Some(self)
    }
}

impl HeldFile for OsFile {
    fn file(&self) -> &dyn File {
        self
    }

    fn native(&self) -> &dyn Any {
        &*self.inner
    }
}

/// A memory mapping holds its inode as a descriptor does. This one is never read, so it uses no
/// memory.
#[derive(Debug)]
struct OsPin {
    _mapping: MmapRaw,
}

impl Pin for OsPin {}

impl Drop for OsPin {
    fn drop(&mut self) {
        PINS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// An `flock`, released on drop or when the process exits.
#[derive(Debug)]
struct OsLock {
    file: fs::File,
    /// It stays open, because some file systems keep an inode's number only that long.
    directory: Option<fs::File>,
    directory_path: PathBuf,
}

impl Lock for OsLock {
    fn is_directory_replaced(&self) -> bool {
        let Some(directory) = &self.directory else { return false };
        match (directory.metadata(), fs::metadata(&self.directory_path)) {
            (Ok(locked), Ok(current)) => {
                (locked.dev(), locked.ino()) != (current.dev(), current.ino())
            }
            _ => false,
        }
    }
}

impl Drop for OsLock {
    /// Closing the file is not enough: a child that another thread has forked shares the lock until
    /// its `exec`.
    fn drop(&mut self) {
        let _closed_next = rustix::fs::flock(&self.file, FlockOperation::Unlock);
    }
}
