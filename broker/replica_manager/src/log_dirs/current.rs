//! The log directory that holds a partition now.

use std::{
    fmt,
    ops::Deref,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use super::LogDirHandle;

/// One of the broker's log directories. It changes only in the switch of a move, which holds all of
/// the partition's locks, so the holder of any of them sees the directory of the log.
pub(crate) struct CurrentLogDir {
    all: Vec<Arc<LogDirHandle>>,
    index: AtomicUsize,
}

impl CurrentLogDir {
    pub(super) fn new(all: &[Arc<LogDirHandle>], index: usize) -> Self {
        Self { all: all.to_vec(), index: AtomicUsize::new(index) }
    }

    /// Changes to the directory with this index in [`super::LogManager::all`].
    pub(crate) fn switch_to(&self, index: usize) {
        self.index.store(index, Ordering::Release);
    }
}

impl Deref for CurrentLogDir {
    type Target = Arc<LogDirHandle>;

    fn deref(&self) -> &Arc<LogDirHandle> {
        &self.all[self.index.load(Ordering::Acquire)]
    }
}

impl fmt::Debug for CurrentLogDir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path().fmt(f)
    }
}
