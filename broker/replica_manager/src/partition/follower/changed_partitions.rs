//! How a replica fetcher learns which of its partitions have changed, so that it checks no others.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    Key,
    sync::{Mutex, MutexGuard},
};

/// The partitions that one fetcher must check before its next request. Its lock is taken last.
#[derive(Debug, Default)]
pub(crate) struct ChangedPartitions(Mutex<BTreeSet<Key>>);

impl ChangedPartitions {
    pub(crate) fn mark(&self, key: Key) {
        self.keys().insert(key);
    }

    pub(crate) fn take(&self) -> BTreeSet<Key> {
        std::mem::take(&mut self.keys())
    }

    fn keys(&self) -> MutexGuard<'_, BTreeSet<Key>> {
        self.0.lock()
    }
}

/// The fetchers that have taken a partition's fetch position since its last change.
///
/// They are marked under the partition lock. Each request of a session tells the leader that this
/// replica still follows it, so none may be built between a change of role and its mark.
#[derive(Debug, Default)]
pub(crate) struct Fetchers(Vec<Arc<ChangedPartitions>>);

impl Fetchers {
    pub(crate) fn register(&mut self, fetcher: &Arc<ChangedPartitions>) {
        if !self.0.iter().any(|known| Arc::ptr_eq(known, fetcher)) {
            self.0.push(Arc::clone(fetcher));
        }
    }

    pub(crate) fn mark(&mut self, key: Key) {
        self.0.drain(..).for_each(|fetcher| fetcher.mark(key));
    }
}
