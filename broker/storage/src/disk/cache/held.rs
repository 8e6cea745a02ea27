//! A file of the cache that is held open while a response is sent from it.

use std::{
    any::Any,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use super::{CachedDisk, file::InUse};
use crate::disk::{File, HeldFile};

/// The cache's capacity divided by this is the most holds. Slow clients decide how long they last,
/// and must leave descriptors for appends.
const CAPACITY_PER_HOLD: usize = 4;

#[derive(Debug)]
pub(super) struct Held {
    file: Arc<dyn HeldFile>,
    /// Keeps the descriptor in the cache's count.
    in_use: InUse,
    holds: Arc<AtomicUsize>,
}

impl Held {
    /// `None` if too many files are held.
    pub(super) fn new(disk: &CachedDisk, in_use: InUse) -> Option<Self> {
        let file = Arc::clone(&in_use.descriptor).hold_open()?;
        let held = Self { file, in_use, holds: Arc::clone(&disk.holds) };
        let others = held.holds.fetch_add(1, Ordering::Relaxed);
        (others < disk.capacity.div_ceil(CAPACITY_PER_HOLD)).then_some(held)
    }
}

impl HeldFile for Held {
    fn file(&self) -> &dyn File {
        self.file.file()
    }

    fn native(&self) -> &dyn Any {
        self.file.native()
    }

    fn is_unlinked(&self) -> bool {
        self.in_use.slot.state().path.is_none()
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.holds.fetch_sub(1, Ordering::Relaxed);
    }
}
