//! A file of the cache: each call borrows the descriptor, and reopens it if it was evicted.

use std::{
    io,
    ops::Range,
    sync::{Arc, PoisonError},
};

use super::{
    CachedDisk,
    held::Held,
    table::{Slot, SlotState},
};
use crate::{
    disk::{File, HeldFile, Mode},
    error::lacks_space,
};

#[derive(Debug)]
pub(super) struct CachedFile {
    pub(super) disk: CachedDisk,
    pub(super) slot: Arc<Slot>,
}

/// A descriptor that is not evicted while this value lives.
#[derive(Debug)]
pub(super) struct InUse {
    pub(super) slot: Arc<Slot>,
    pub(super) descriptor: Arc<dyn File>,
}

impl InUse {
    /// `None` if the file is closed.
    pub(super) fn new(slot: &Arc<Slot>, state: &mut SlotState) -> Option<Self> {
        let descriptor = Arc::clone(state.descriptor.as_ref()?);
        state.users += 1;
        Some(Self { slot: Arc::clone(slot), descriptor })
    }

    /// Ensures that the next sync still reports write-back errors after the descriptor is closed.
    pub(super) fn preserve_write_errors(&self) {
        if let Ok(pin) = self.descriptor.pin() {
            self.slot.state().pin = Some(pin);
            return;
        }
        let _exclusive = self.slot.syncing.write().unwrap_or_else(PoisonError::into_inner);
        if let Err(error) = self.sync() {
            self.slot.state().sync_error.get_or_insert_with(|| error.to_string());
        }
    }

    fn sync(&self) -> io::Result<()> {
        // A write that completes after this point marks the file dirty again. The open descriptor
        // makes the pin unnecessary.
        let _pin = {
            let mut state = self.slot.state();
            state.is_dirty = false;
            state.pin.take()
        };
        self.descriptor.sync_data()
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        self.slot.state().users -= 1;
    }
}

/// Borrows the file's descriptor; `None` if it was evicted.
fn try_acquire(slot: &Arc<Slot>) -> Option<InUse> {
    let mut state = slot.state();
    state.is_referenced = true;
    InUse::new(slot, &mut state)
}

impl CachedDisk {
    /// The descriptor of a file, reopened if necessary.
    pub(super) fn acquire(&self, slot: &Arc<Slot>) -> io::Result<InUse> {
        loop {
            if let Some(file) = try_acquire(slot) {
                return Ok(file);
            }
            let path = slot.state().path.clone().ok_or_else(removed)?;
            let opened = self.with_descriptor(|disk| match slot.writable {
                true => disk.open_existing(&path),
                false => disk.open(&path, Mode::Read),
            });
            let installed = opened.and_then(|descriptor| {
                let installed = self.table.lock().install(slot, &path, &descriptor);
                installed.ok_or_else(removed)
            });
            let is_renamed =
                || !slot.state().path.as_ref().is_some_and(|now| Arc::ptr_eq(now, &path));
            match installed {
                Ok(file) => {
                    self.trim();
                    return Ok(file);
                }
                Err(_) if is_renamed() => {}
                // A concurrent rename or removal may have opened the file meanwhile.
                Err(error) => return try_acquire(slot).ok_or(error),
            }
        }
    }
}

fn removed() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "the file was removed or replaced")
}

impl CachedFile {
    fn acquire(&self) -> io::Result<InUse> {
        self.disk.acquire(&self.slot)
    }
}

impl File for CachedFile {
    fn len(&self) -> io::Result<u64> {
        self.acquire()?.descriptor.len()
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.acquire()?.descriptor.read_at(buffer, position)
    }

    fn try_read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let file = try_acquire(&self.slot).ok_or(io::ErrorKind::WouldBlock)?;
        file.descriptor.try_read_at(buffer, position)
    }

    fn is_cached(&self, range: &Range<u64>) -> Option<bool> {
        // Asking would need a descriptor, and reopening may wait for the device.
        try_acquire(&self.slot).map_or(Some(false), |file| file.descriptor.is_cached(range))
    }

    fn write_all_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        let file = self.acquire()?;
        let result = file.descriptor.write_all_at(bytes, position);
        let mut state = self.slot.state();
        state.is_dirty = true;
        state.awaits_undo = result.as_ref().is_err_and(lacks_space);
        result
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        let file = self.acquire()?;
        let result = file.descriptor.truncate(len);
        let mut state = self.slot.state();
        state.is_dirty = true;
        state.awaits_undo = false;
        result
    }

    fn sync_data(&self) -> io::Result<()> {
        let file = self.acquire()?;
        let _shared = self.slot.syncing.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(error) = &self.slot.state().sync_error {
            return Err(io::Error::other(error.clone()));
        }
        file.sync()
    }

    fn evict(&self) -> io::Result<()> {
        self.acquire()?.descriptor.evict()
    }

    fn hold_open(self: Arc<Self>) -> Option<Arc<dyn HeldFile>> {
        Some(Arc::new(Held::new(&self.disk, try_acquire(&self.slot)?)?))
    }
}

impl Drop for CachedFile {
    fn drop(&mut self) {
        let _closed = self.disk.table.lock().unregister(&self.slot);
    }
}
