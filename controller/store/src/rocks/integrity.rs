//! Detects that RocksDB has lost synced writes.
//!
//! RocksDB cannot distinguish a torn, unsynced tail of its write-ahead log from corruption before
//! synced batches: in both cases it drops the rest of the log and opens. It also misses some
//! deleted logs and truncated manifests. Two additional records detect these losses:
//!
//! - **The chain** is stored in reserved keys. Write `n` puts link `n` and deletes link `n - 1`;
//!   the first write also puts link 0, which stays. A complete prefix of the writes leaves link 0
//!   and its last link. A gap leaves a third link, or no link 0.
//! - **The marker**, a file next to the database, holds the number of the last synced write. It is
//!   synced after that write and before the write returns, so a chain that ends earlier has lost
//!   acknowledged data.
//!
//! A store written by an older version has neither record and is treated as intact. Older versions
//! ignore both.
#![allow(clippy::disallowed_methods, reason = "this is the production store's own file")]

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use rocksdb::{DB, Direction, IteratorMode, WriteBatch};

/// The start of the key range reserved for the chain. Users of the store can neither read nor
/// change it.
pub(super) const RESERVED: &[u8] = &[0xff; 17];

const MARKER_FILE: &str = "SYNCED_WRITES";

fn link(number: u64) -> Vec<u8> {
    [RESERVED, &number.to_be_bytes()].concat()
}

/// Adds the chain updates for write `number` to a batch.
pub(super) fn chain(batch: &mut WriteBatch, number: u64) {
    match number {
        1 => batch.put(link(0), []),
        _ => batch.delete(link(number - 1)),
    }
    batch.put(link(number), []);
}

/// Returns the number of the last write, or an error if the chain has a gap or ends before write
/// `synced`.
pub(super) fn last_write(db: &DB, synced: u64) -> Result<u64, String> {
    let mut links = Vec::new();
    for entry in db.iterator(IteratorMode::From(RESERVED, Direction::Forward)).take(3) {
        let (key, _) = entry.map_err(rocksdb::Error::into_string)?;
        links.extend(key.last_chunk().copied().map(u64::from_be_bytes));
    }
    let last = match links[..] {
        [] => 0,
        [0, last] => last,
        _ => return Err("Corruption: writes are missing before the last one".to_owned()),
    };
    if last < synced {
        return Err(format!("Corruption: {synced} writes were synced, and only {last} are left"));
    }
    Ok(last)
}

/// The marker file of one store.
#[derive(Debug)]
pub(super) struct Marker {
    directory: PathBuf,
    /// Opened by the first synced write.
    file: Option<File>,
}

impl Marker {
    pub(super) fn in_directory(directory: &Path) -> Self {
        Self { directory: directory.to_owned(), file: None }
    }

    /// The number of the last synced write. `None` if there was none, or a crash tore the marker's
    /// creation.
    pub(super) fn read(&self) -> io::Result<Option<u64>> {
        let Some(bytes) = unless_missing(fs::read(self.directory.join(MARKER_FILE)))? else {
            return Ok(None);
        };
        let number = bytes.first_chunk().copied().map(u64::from_be_bytes);
        Ok(number.filter(|number| bytes == encode(*number)))
    }

    /// Overwrites the marker in place. It fits in one sector, which a device writes atomically.
    pub(super) fn write(&mut self, number: u64) -> io::Result<()> {
        let file = match &self.file {
            Some(file) => file,
            None => {
                let path = self.directory.join(MARKER_FILE);
                let file = File::options().write(true).create(true).truncate(false).open(path)?;
                File::open(&self.directory)?.sync_all()?;
                self.file.insert(file)
            }
        };
        file.write_all_at(&encode(number), 0)?;
        file.sync_data()
    }

    pub(super) fn remove(self) -> io::Result<()> {
        unless_missing(fs::remove_file(self.directory.join(MARKER_FILE))).map(drop)
    }
}

/// Encodes the number, followed by its complement as a checksum.
fn encode(number: u64) -> Vec<u8> {
    [number.to_be_bytes(), (!number).to_be_bytes()].concat()
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
