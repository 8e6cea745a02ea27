//! The entries of one directory: the current view that processes see, and the durable one.

use std::collections::BTreeMap;

use crate::{rng::Rng, tree::InodeId};

/// A directory's current and durable entries, and the unsynced changes between them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Directory {
    current: BTreeMap<String, InodeId>,
    durable: BTreeMap<String, InodeId>,
    /// Unsynced changes. Each is a set of entries that change atomically.
    pending: Vec<Vec<(String, Option<InodeId>)>>,
    /// Whether a failed sync dropped changes from `pending` that are not durable.
    has_lost_changes: bool,
}

impl Directory {
    pub(crate) fn get(&self, name: &str) -> Option<InodeId> {
        self.current.get(name).copied()
    }

    /// The durable entry for `name`.
    pub(crate) fn get_durable(&self, name: &str) -> Option<InodeId> {
        self.durable.get(name).copied()
    }

    pub(crate) fn names(&self) -> impl DoubleEndedIterator<Item = (&String, InodeId)> {
        self.current.iter().map(|(name, inode)| (name, *inode))
    }

    /// All inodes that are linked now, or could be after a power loss.
    pub(crate) fn reachable(&self) -> impl Iterator<Item = InodeId> {
        let pending = self.pending.iter().flatten().filter_map(|(_, inode)| *inode);
        self.current.values().chain(self.durable.values()).copied().chain(pending)
    }

    pub(crate) fn insert(&mut self, name: &str, inode: InodeId) {
        self.change(vec![(name.to_owned(), Some(inode))]);
    }

    pub(crate) fn remove(&mut self, name: &str) {
        self.change(vec![(name.to_owned(), None)]);
    }

    /// Renames an entry atomically.
    pub(crate) fn rename(&mut self, from: &str, to: &str, inode: InodeId) {
        self.change(vec![(from.to_owned(), None), (to.to_owned(), Some(inode))]);
    }

    fn change(&mut self, change: Vec<(String, Option<InodeId>)>) {
        apply(&mut self.current, &change);
        self.pending.push(change);
    }

    pub(crate) fn sync(&mut self) {
        if std::mem::take(&mut self.has_lost_changes) {
            self.durable.clone_from(&self.current);
        }
        for change in self.pending.drain(..) {
            apply(&mut self.durable, &change);
        }
    }

    /// Models a failed sync: the pending changes are not durable until a later sync succeeds.
    pub(crate) fn lose_pending(&mut self) {
        self.pending.clear();
        self.has_lost_changes = true;
    }

    pub(crate) fn unsynced_changes(&self) -> usize {
        self.pending.len()
    }

    pub(crate) fn lose_power_keeping(&mut self, kept: &mut impl Iterator<Item = bool>) {
        self.pending.retain(|_| kept.next() == Some(true));
        self.has_lost_changes = false;
        self.sync();
        self.current.clone_from(&self.durable);
    }

    /// Models a power loss: a random prefix or a random subset of the unsynced changes survives.
    pub(crate) fn lose_power(&mut self, rng: &mut Rng) {
        let pending = std::mem::take(&mut self.pending);
        if rng.percent(50) {
            let count = rng.below(pending.len() as u64 + 1);
            for (_, change) in (0..count).zip(&pending) {
                apply(&mut self.durable, change);
            }
        } else {
            for change in &pending {
                if rng.percent(50) {
                    apply(&mut self.durable, change);
                }
            }
        }
        self.current.clone_from(&self.durable);
        self.has_lost_changes = false;
    }
}

fn apply(names: &mut BTreeMap<String, InodeId>, change: &[(String, Option<InodeId>)]) {
    for (name, inode) in change {
        match inode {
            Some(inode) => names.insert(name.clone(), *inode),
            None => names.remove(name),
        };
    }
}
