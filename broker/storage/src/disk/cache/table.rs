//! The cache's bookkeeping: each file's current name, and the order of eviction.
//!
//! Nothing here calls the disk. Descriptors to close are returned, to be dropped outside the lock.
//! The table's lock is taken before a slot's.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, MutexGuard, RwLock},
};

use protocol::sync::Mutex;

use super::{CachedDisk, file::InUse};
use crate::disk::{File, Pin};

/// The cache entry of one file handle, with or without an open descriptor.
#[derive(Debug)]
pub(super) struct Slot {
    id: u64,
    pub(super) writable: bool,
    state: Mutex<SlotState>,
    /// Held exclusively by a sync before eviction, which could otherwise consume the write-back
    /// error that a concurrent sync must report.
    pub(super) syncing: RwLock<()>,
}

#[derive(Debug, Default)]
pub(super) struct SlotState {
    /// `None` once the file is removed or replaced.
    pub(super) path: Option<Arc<Path>>,
    pub(super) descriptor: Option<Arc<dyn File>>,
    /// The key in [`Table::queue`].
    position: Option<u64>,
    /// Calls in progress, which keep the descriptor open.
    pub(super) users: usize,
    /// Whether the file was used since eviction last considered it.
    pub(super) is_referenced: bool,
    /// Whether the file has unsynced changes.
    pub(super) is_dirty: bool,
    /// The last write ran out of space. The descriptor stays open for the truncation that undoes
    /// it.
    pub(super) awaits_undo: bool,
    pub(super) pin: Option<Box<dyn Pin>>,
    /// The error of a failed sync before eviction.
    pub(super) sync_error: Option<String>,
}

impl Slot {
    pub(super) fn state(&self) -> MutexGuard<'_, SlotState> {
        self.state.lock()
    }
}

/// The next step of an eviction.
pub(super) enum Eviction {
    /// Drop this descriptor.
    Close(Arc<dyn File>),
    /// The next file to close has to be pinned or synced first.
    Dirty(InUse),
}

/// A rename or removal in progress.
#[derive(Debug)]
struct NameChange {
    source: Option<Arc<Path>>,
    target: Arc<Path>,
}

#[derive(Debug, Default)]
pub(super) struct Table {
    /// The source of slot ids, change ids and queue positions.
    counter: u64,
    /// Paths sort by component, so the files of a directory are adjacent.
    names: BTreeMap<(Arc<Path>, u64), Arc<Slot>>,
    /// The open files that are still linked, in second-chance eviction order.
    queue: BTreeMap<u64, Arc<Slot>>,
    /// The number of open files that are unlinked.
    unlinked: usize,
    changes: BTreeMap<u64, NameChange>,
}

impl Table {
    fn next(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    pub(super) fn register(&mut self, path: &Arc<Path>, writable: bool) -> Arc<Slot> {
        let state = Mutex::new(SlotState { path: Some(Arc::clone(path)), ..SlotState::default() });
        let slot = Arc::new(Slot { id: self.next(), writable, state, syncing: RwLock::new(()) });
        self.names.insert((Arc::clone(path), slot.id), Arc::clone(&slot));
        slot
    }

    /// Removes a file from the table. Returns its descriptor and pin, to be dropped outside the
    /// lock.
    pub(super) fn unregister(&mut self, slot: &Slot) -> impl Sized + use<> {
        let mut state = slot.state();
        self.dequeue(&mut state);
        if let Some(path) = state.path.take() {
            self.names.remove(&(path, slot.id));
        } else if state.descriptor.is_some() {
            self.unlinked -= 1;
        }
        (state.descriptor.take(), state.pin.take())
    }

    /// Gives a slot a descriptor that was opened at `path`. `None` if a concurrent rename or
    /// removal may have made that the name of another file.
    pub(super) fn install(
        &mut self,
        slot: &Arc<Slot>,
        path: &Arc<Path>,
        descriptor: &Arc<dyn File>,
    ) -> Option<InUse> {
        let is_changing = self.changes.values().any(|NameChange { source, target }| {
            source.iter().chain([target]).any(|changing| path.starts_with(changing))
        });
        let mut state = slot.state();
        let is_unchanged = state.path.as_ref().is_some_and(|own| Arc::ptr_eq(own, path));
        if !is_unchanged || is_changing {
            return None;
        }
        if state.descriptor.is_none() {
            state.descriptor = Some(Arc::clone(descriptor));
            self.enqueue(slot, &mut state);
        }
        InUse::new(slot, &mut state)
    }

    /// Selects a file to close, if more than `open_max` are open and one of them is idle.
    pub(super) fn evict_above(&mut self, open_max: usize) -> Option<Eviction> {
        if self.queue.len() <= open_max {
            return None;
        }
        // Only the first round gives second chances, since files may be used again meanwhile.
        let open = self.queue.len();
        for step in 0..2 * open {
            let slot = Arc::clone(self.queue.values().next()?);
            let mut state = slot.state();
            let is_recent = std::mem::take(&mut state.is_referenced) && step < open;
            if is_recent || state.users > 0 || state.awaits_undo {
                self.enqueue(&slot, &mut state);
            } else if state.is_dirty && state.pin.is_none() {
                return InUse::new(&slot, &mut state).map(Eviction::Dirty);
            } else {
                self.dequeue(&mut state);
                return state.descriptor.take().map(Eviction::Close);
            }
        }
        None
    }

    /// Moves a slot to the back of the queue.
    fn enqueue(&mut self, slot: &Arc<Slot>, state: &mut SlotState) {
        self.dequeue(state);
        let position = self.next();
        state.position = Some(position);
        self.queue.insert(position, Arc::clone(slot));
    }

    fn dequeue(&mut self, state: &mut SlotState) {
        if let Some(position) = state.position.take() {
            self.queue.remove(&position);
        }
    }

    /// The files whose path is exactly `path`.
    pub(super) fn slots_at(&self, path: &Path) -> Vec<Arc<Slot>> {
        let path = Arc::<Path>::from(path);
        let named = self.names.range((Arc::clone(&path), 0)..=(path, u64::MAX));
        named.map(|(_, slot)| Arc::clone(slot)).collect()
    }

    /// Registers that `target` is about to be removed, or replaced by `source`.
    pub(super) fn begin_change(&mut self, source: Option<&Path>, target: &Path) -> u64 {
        let id = self.next();
        self.changes
            .insert(id, NameChange { source: source.map(Arc::from), target: target.into() });
        id
    }

    /// Updates the names of the files that a change affected. Returns descriptors to close.
    pub(super) fn end_change(&mut self, id: u64, succeeded: bool) -> Vec<Arc<dyn File>> {
        let NameChange { source, target } =
            self.changes.remove(&id).expect("`begin_change` registered the id");
        let mut closed = Vec::new();
        if !succeeded {
            return closed;
        }
        for (_, slot) in self.take_names(&target) {
            let mut state = slot.state();
            state.path = None;
            self.dequeue(&mut state);
            if self.unlinked == CachedDisk::UNLINKED_MAX {
                closed.extend(state.descriptor.take());
            }
            self.unlinked += usize::from(state.descriptor.is_some());
        }
        let Some(source) = source else { return closed };
        for (old, slot) in self.take_names(&source) {
            let below = old.components().skip(source.components().count());
            let new: Arc<Path> = target.components().chain(below).collect::<PathBuf>().into();
            slot.state().path = Some(Arc::clone(&new));
            self.names.insert((new, slot.id), slot);
        }
        closed
    }

    /// Takes the files at or below a path out of [`Table::names`].
    fn take_names(&mut self, path: &Arc<Path>) -> Vec<(Arc<Path>, Arc<Slot>)> {
        let from = self.names.range((Arc::clone(path), 0)..).map(|(key, _)| key);
        let keys: Vec<_> = from.take_while(|(name, _)| name.starts_with(path)).cloned().collect();
        let taken = keys.iter().filter_map(|key| self.names.remove_entry(key));
        taken.map(|((name, _), slot)| (name, slot)).collect()
    }
}
