//! A multiset, by which a group knows what its members have in common without visiting them.

use std::{borrow::Borrow, collections::BTreeMap};

/// The number of occurrences of each key. A key without any is absent.
#[derive(Clone, Debug)]
pub(crate) struct Counts<K>(BTreeMap<K, usize>);

impl<K> Default for Counts<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Counts<K> {
    pub(crate) fn add(&mut self, key: K) {
        *self.0.entry(key).or_default() += 1;
    }

    /// Removes one occurrence, if there is any.
    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q)
    where
        K: Borrow<Q>,
    {
        let Some(count) = self.0.get_mut(key) else { return };
        *count -= 1;
        if *count == 0 {
            self.0.remove(key);
        }
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        self.0.get(key).copied().unwrap_or(0)
    }

    /// The keys that have more occurrences here than in `removed`.
    pub(crate) fn without<'a>(&'a self, removed: &'a Self) -> impl Iterator<Item = &'a K> {
        let remains = move |(key, count): (&'a K, &'a usize)| {
            removed.0.get(key).is_none_or(|gone| gone < count).then_some(key)
        };
        self.0.iter().filter_map(remains)
    }
}
