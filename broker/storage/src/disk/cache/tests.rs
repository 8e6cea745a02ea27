//! The descriptor cache over the real file system, with injected faults.

use std::{
    io::ErrorKind,
    path::PathBuf,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
};

use rustix::io::Errno;
use tempfile::TempDir;

use super::*;
use crate::disk::{OsDisk, Pin};

/// Counts descriptors and syncs, and fails on request.
#[derive(Debug, Default)]
struct Probe {
    open: AtomicUsize,
    /// The descriptor limit; 0 is unlimited.
    limit: AtomicUsize,
    syncs: AtomicUsize,
    refuses_pins: AtomicBool,
    fails_next_sync: AtomicBool,
}

#[derive(Debug)]
struct ProbedDisk(Arc<Probe>);

#[derive(Debug)]
struct ProbedFile(Arc<Probe>, Arc<dyn File>);

impl ProbedDisk {
    fn counted(
        &self,
        open: impl FnOnce() -> io::Result<Arc<dyn File>>,
    ) -> io::Result<Arc<dyn File>> {
        if (1..=self.0.open.load(SeqCst)).contains(&self.0.limit.load(SeqCst)) {
            return Err(Errno::MFILE.into());
        }
        let file = open()?;
        self.0.open.fetch_add(1, SeqCst);
        Ok(Arc::new(ProbedFile(Arc::clone(&self.0), file)))
    }
}

#[rustfmt::skip]
impl Disk for ProbedDisk {
    fn open(&self, path: &Path, mode: Mode) -> io::Result<Arc<dyn File>> { self.counted(|| OsDisk.open(path, mode)) }
    fn open_existing(&self, path: &Path) -> io::Result<Arc<dyn File>> { self.counted(|| OsDisk.open_existing(path)) }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> { OsDisk.rename(from, to) }
    fn remove_file(&self, path: &Path) -> io::Result<()> { OsDisk.remove_file(path) }
    fn create_dir_all(&self, path: &Path) -> io::Result<()> { OsDisk.create_dir_all(path) }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> { OsDisk.remove_dir_all(path) }
    fn list(&self, dir: &Path) -> io::Result<Vec<Entry>> { OsDisk.list(dir) }
    fn exists(&self, path: &Path) -> io::Result<bool> { OsDisk.exists(path) }
    fn file_len(&self, path: &Path) -> io::Result<u64> { OsDisk.file_len(path) }
    fn sync_dir(&self, dir: &Path) -> io::Result<()> { OsDisk.sync_dir(dir) }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> { OsDisk.lock(path) }
    fn space(&self, dir: &Path) -> io::Result<Space> { OsDisk.space(dir) }
}

#[rustfmt::skip]
impl File for ProbedFile {
    fn len(&self) -> io::Result<u64> { self.1.len() }
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize> { self.1.read_at(buffer, at) }
    fn try_read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize> { self.1.read_at(buffer, at) }
    fn write_all_at(&self, bytes: &[u8], at: u64) -> io::Result<()> { self.1.write_all_at(bytes, at) }
    fn truncate(&self, len: u64) -> io::Result<()> { self.1.truncate(len) }
    fn evict(&self) -> io::Result<()> { self.1.evict() }

    fn sync_data(&self) -> io::Result<()> {
        self.0.syncs.fetch_add(1, SeqCst);
        if self.0.fails_next_sync.swap(false, SeqCst) { Err(Errno::IO.into()) } else { Ok(()) }
    }

    fn pin(&self) -> io::Result<Box<dyn Pin>> {
        if self.0.refuses_pins.load(SeqCst) { Err(ErrorKind::Unsupported.into()) } else { self.1.pin() }
    }
}

impl Drop for ProbedFile {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, SeqCst);
    }
}

struct Fixture {
    root: TempDir,
    probe: Arc<Probe>,
    disk: CachedDisk,
}

impl Fixture {
    fn new(capacity: usize) -> Self {
        let probe = Arc::<Probe>::default();
        let disk = CachedDisk::new(Arc::new(ProbedDisk(Arc::clone(&probe))), capacity);
        Self { root: tempfile::tempdir().unwrap(), probe, disk }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn create(&self, name: &str, text: &str) -> Arc<dyn File> {
        self.disk.create_dir_all(self.path(name).parent().unwrap()).unwrap();
        let file = self.disk.open(&self.path(name), Mode::CreateNew).unwrap();
        file.write_all_at(text.as_bytes(), 0).unwrap();
        file
    }

    /// Creates `count` files, each with its index as name and content.
    fn create_many(&self, count: usize) -> Vec<Arc<dyn File>> {
        (0..count).map(|index| self.create(&index.to_string(), &index.to_string())).collect()
    }

    fn evict_all(&self) {
        while self.disk.evict_above(0) {}
    }
}

fn text(file: &Arc<dyn File>) -> Result<String, ErrorKind> {
    let mut buffer = [0; 16];
    let len = file.read_at(&mut buffer, 0).map_err(|error| error.kind())?;
    Ok(String::from_utf8_lossy(&buffer[..len]).into_owned())
}

#[test]
fn descriptors_stay_within_the_capacity_without_syncs() {
    let fixture = Fixture::new(4);
    let files = fixture.create_many(50);
    for (index, file) in files.iter().enumerate() {
        assert_eq!(text(file), Ok(index.to_string()));
        assert_eq!(fixture.probe.open.load(SeqCst), 4);
    }
    assert_eq!(fixture.probe.syncs.load(SeqCst), 0);
    drop(files);
    assert_eq!(fixture.probe.open.load(SeqCst), 0);
}

#[test]
fn cache_only_read_of_an_evicted_file_would_block() {
    let fixture = Fixture::new(4);
    let file = fixture.create("a", "a");
    assert_eq!(file.try_read_at(&mut [0], 0).unwrap(), 1);
    fixture.evict_all();
    assert_eq!(file.try_read_at(&mut [0], 0).unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn evicted_file_follows_renames_of_itself_and_its_directory() {
    let fixture = Fixture::new(4);
    let (file, neighbour) = (fixture.create("t-1/a", "old"), fixture.create("t-10/a", "ten"));
    for (from, to, reused) in [("t-1/a", "t-1/b", "t-1/a"), ("t-1", "t-1.gone", "t-1/b")] {
        fixture.evict_all();
        fixture.disk.rename(&fixture.path(from), &fixture.path(to)).unwrap();
        fixture.create(reused, "new");
        fixture.evict_all();
        assert_eq!((text(&file), text(&neighbour)), (Ok("old".into()), Ok("ten".into())));
    }
}

#[test]
fn unlinked_files_stay_readable_up_to_the_limit() {
    let fixture = Fixture::new(2);
    let files = fixture.create_many(CachedDisk::UNLINKED_MAX + 5);
    for index in 0..files.len() {
        let name = index.to_string();
        if index % 2 == 0 {
            fixture.disk.remove_file(&fixture.path(&name)).unwrap();
        }
        fixture.create("new", "new");
        fixture.disk.rename(&fixture.path("new"), &fixture.path(&name)).unwrap();
    }
    for (index, file) in files.iter().enumerate() {
        let is_kept = index < CachedDisk::UNLINKED_MAX;
        assert_eq!(text(file), is_kept.then(|| index.to_string()).ok_or(ErrorKind::NotFound));
    }
    drop(files);
    assert_eq!(fixture.probe.open.load(SeqCst), 0);
}

#[test]
fn write_does_not_recreate_a_file_that_was_deleted_behind_the_cache() {
    let fixture = Fixture::new(2);
    let file = fixture.create("a", "a");
    fixture.evict_all();
    OsDisk.remove_file(&fixture.path("a")).unwrap();
    assert_eq!(file.write_all_at(b"b", 1).unwrap_err().kind(), ErrorKind::NotFound);
}

#[test]
fn failed_sync_before_eviction_fails_every_later_sync() {
    let fixture = Fixture::new(2);
    fixture.probe.refuses_pins.store(true, SeqCst);
    let file = fixture.create("a", "a");
    fixture.probe.fails_next_sync.store(true, SeqCst);
    fixture.evict_all();
    assert!(file.sync_data().is_err() && file.sync_data().is_err());
    assert_eq!(fixture.probe.syncs.load(SeqCst), 1);
}

#[cfg(target_os = "linux")]
#[test]
fn evicted_dirty_file_is_pinned_until_it_is_synced() {
    let fixture = Fixture::new(2);
    let is_mapped = || {
        let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
        maps.contains(fixture.path("a").to_str().unwrap())
    };
    let file = fixture.create("a", "a");
    fixture.evict_all();
    assert!(is_mapped());
    file.sync_data().unwrap();
    fixture.evict_all();
    assert!(!is_mapped());
}

#[test]
fn emfile_closes_cached_descriptors() {
    let fixture = Fixture::new(100);
    fixture.probe.limit.store(2, SeqCst);
    for (index, file) in fixture.create_many(10).iter().enumerate() {
        assert_eq!(text(file), Ok(index.to_string()));
    }
}

#[test]
fn open_handle_never_reads_a_replacement_file() {
    let fixture = Fixture::new(1);
    let (is_done, path) = (AtomicBool::new(false), fixture.path("a"));
    fixture.create("a", "0");
    let read = || {
        while !is_done.load(SeqCst) {
            let file = fixture.disk.open(&path, Mode::Read).unwrap();
            let mut seen = std::collections::BTreeSet::new();
            for _ in 0..4 {
                seen.extend(text(&file));
                fixture.evict_all();
            }
            assert!(seen.len() <= 1, "one handle read {seen:?}");
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(read);
        }
        for version in 1..300 {
            fixture.create("new", &version.to_string());
            fixture.disk.rename(&fixture.path("new"), &path).unwrap();
        }
        is_done.store(true, SeqCst);
    });
}

#[test]
fn held_files_are_limited_and_stay_readable_after_their_removal() {
    let root = tempfile::tempdir().unwrap();
    let (disk, path) = (CachedDisk::new(Arc::new(OsDisk), 8), root.path().join("held"));
    let file = disk.open(&path, Mode::CreateNew).unwrap();
    file.write_all_at(b"abc", 0).unwrap();
    let hold = || Arc::clone(&file).hold_open();
    let (first, second) = (hold().unwrap(), hold().unwrap());
    assert!(hold().is_none());
    drop(second);
    assert!(hold().is_some() && !disk.evict_above(0) && !first.is_unlinked());
    disk.remove_file(&path).unwrap();
    drop(file);
    assert!(first.is_unlinked());
    assert_eq!(first.file().read_at(&mut [0; 8], 0).unwrap(), 3);
}
