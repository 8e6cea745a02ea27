//! The pages of files that sockets refer to, as after `sendfile`.
//!
//! They outlive the eviction of the page and the removal of the file. A write to the file changes
//! them, and a truncation zeroes them. Linux zeroes only the rest of the last folio, which may have
//! any size.

use std::{
    any::Any,
    io,
    ops::Range,
    sync::{Arc, MutexGuard, Weak},
};

use protocol::sync::Mutex;

use crate::{disk::SimFile, tree::InodeId};

/// A socket's reference to a part of a file.
#[derive(Debug)]
pub struct SentPages(Arc<Mutex<Vec<u8>>>);

impl SentPages {
    /// Refers to the bytes at `positions` of `file`, a result of `HeldFile::native`.
    ///
    /// # Errors
    /// `WouldBlock` if a page is not cached, `Unsupported` for a file of another disk, or the error
    /// of a machine that is down.
    pub fn of(file: &dyn Any, positions: &Range<u64>) -> io::Result<Self> {
        file.downcast_ref::<SimFile>().ok_or(io::ErrorKind::Unsupported)?.send(positions)
    }

    /// The bytes that the pages hold now.
    #[must_use]
    pub fn bytes(&self) -> Vec<u8> {
        lock(&self.0).clone()
    }
}

/// Every [`SentPages`] of a disk.
#[derive(Debug, Default)]
pub(crate) struct References(Vec<Reference>);

#[derive(Debug)]
struct Reference {
    inode: InodeId,
    position: usize,
    bytes: Weak<Mutex<Vec<u8>>>,
}

impl References {
    pub(crate) fn add(&mut self, inode: InodeId, position: usize, bytes: Vec<u8>) -> SentPages {
        let pages = SentPages(Arc::new(Mutex::new(bytes)));
        self.0.retain(|reference| reference.bytes.strong_count() > 0);
        self.0.push(Reference { inode, position, bytes: Arc::downgrade(&pages.0) });
        pages
    }

    /// Sets each referenced byte of a file at `positions` to the value for its position.
    pub(crate) fn change(
        &self,
        inode: InodeId,
        positions: &Range<usize>,
        value: impl Fn(usize) -> u8,
    ) {
        for reference in self.0.iter().filter(|reference| reference.inode == inode) {
            let Some(bytes) = reference.bytes.upgrade() else { continue };
            let (mut bytes, start) = (lock(&bytes), reference.position);
            for position in positions.start.max(start)..positions.end.min(start + bytes.len()) {
                bytes[position - start] = value(position);
            }
        }
    }
}

fn lock(bytes: &Mutex<Vec<u8>>) -> MutexGuard<'_, Vec<u8>> {
    bytes.lock()
}
