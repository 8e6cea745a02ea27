//! A sorted map whose clones share their unchanged entries.
//!
//! The entries are in chunks, and a change copies one chunk. So a new image costs a pointer for each
//! chunk, and two images are compared without visiting the chunks that they share. A persistent tree
//! would allow neither that comparison nor lookups as fast as requests need.

use std::{borrow::Borrow, fmt, sync::Arc};

/// A chunk with more entries is split in half.
const CHUNK_ENTRIES_MAX: usize = 128;

type Chunk<K, V> = Arc<Vec<(K, V)>>;

#[derive(Clone)]
pub(crate) struct SharedMap<K, V> {
    /// In ascending order of their keys. None is empty.
    chunks: Vec<Chunk<K, V>>,
    len: usize,
}

/// The place of an entry, or where it would be inserted.
#[derive(Clone, Copy)]
struct Position {
    chunk: usize,
    entry: usize,
}

impl<K, V> SharedMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The entries, in ascending order of key.
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&K, &V)> {
        Iter { chunks: self.chunks.iter(), entries: [].iter(), remaining: self.len }
    }

    pub(crate) fn keys(&self) -> impl ExactSizeIterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl ExactSizeIterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let Position { chunk, entry } = self.search(key).ok()?;
        Some(&self.chunks[chunk][entry].1)
    }

    /// The entries from `key` on, in ascending order.
    pub(crate) fn iter_from<'a, Q: Ord + ?Sized>(
        &'a self,
        key: &Q,
    ) -> impl Iterator<Item = (&'a K, &'a V)> + use<'a, K, V, Q>
    where
        K: Borrow<Q>,
    {
        let (Ok(first) | Err(first)) = self.search(key);
        let entries = self.chunks[first.chunk..].iter().flat_map(|chunk| chunk.iter());
        entries.skip(first.entry).map(|(key, value)| (key, value))
    }

    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let Some(later) = self.chunks.get(1..) else { return Err(Position { chunk: 0, entry: 0 }) };
        let chunk = later.partition_point(|chunk| Borrow::<Q>::borrow(&chunk[0].0) <= key);

        let found =
            self.chunks[chunk].binary_search_by(|(own, _)| Borrow::<Q>::borrow(own).cmp(key));
        found.map(|entry| Position { chunk, entry }).map_err(|entry| Position { chunk, entry })
    }
}

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    pub(crate) fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let Position { chunk, entry } = self.search(key).ok()?;
        Some(&mut Arc::make_mut(&mut self.chunks[chunk])[entry].1)
    }

    /// Returns the value that the key had.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let Position { chunk, entry } = match self.search::<K>(&key) {
            Ok(Position { chunk, entry }) => {
                let former = &mut Arc::make_mut(&mut self.chunks[chunk])[entry].1;
                return Some(std::mem::replace(former, value));
            }
            Err(position) => position,
        };
        if self.chunks.is_empty() {
            self.chunks.push(Arc::default());
        }

        let entries = Arc::make_mut(&mut self.chunks[chunk]);
        entries.insert(entry, (key, value));
        self.len += 1;

        if entries.len() > CHUNK_ENTRIES_MAX {
            let upper = entries.split_off(CHUNK_ENTRIES_MAX / 2);
            entries.shrink_to_fit();
            self.chunks.insert(chunk + 1, Arc::new(upper));
        }
        None
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let Position { chunk, entry } = self.search(key).ok()?;
        let entries = Arc::make_mut(&mut self.chunks[chunk]);
        let (_, value) = entries.remove(entry);
        self.len -= 1;

        if entries.is_empty() {
            self.chunks.remove(chunk);
        }
        Some(value)
    }

    /// The entries that `other` may lack, or have with another value. It has all the others.
    pub(crate) fn unshared_with<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = (&'a K, &'a V)> {
        let unshared = self.chunks.iter().enumerate().filter(move |&(index, chunk)| {
            let is_at = |at: usize| other.chunks.get(at).is_some_and(|own| Arc::ptr_eq(own, chunk));

            // A chunk keeps its index, unless an earlier one was split or removed.
            let is_shared = is_at(index)
                || other.search::<K>(&chunk[0].0).is_ok_and(|found| is_at(found.chunk));
            !is_shared
        });
        unshared.flat_map(|(_, chunk)| chunk.iter()).map(|(key, value)| (key, value))
    }
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        Self { chunks: Vec::new(), len: 0 }
    }
}

/// Equal maps may have different chunks.
impl<K: PartialEq, V: PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl<K: Eq, V: Eq> Eq for SharedMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

struct Iter<'a, K, V> {
    chunks: std::slice::Iter<'a, Chunk<K, V>>,
    /// The rest of the current chunk.
    entries: std::slice::Iter<'a, (K, V)>,
    remaining: usize,
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.entries.as_slice().is_empty() {
            self.entries = self.chunks.next()?.iter();
        }

        let (key, value) = self.entries.next()?;
        self.remaining -= 1;
        Some((key, value))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.remaining, Some(self.remaining))
    }
}

impl<K, V> ExactSizeIterator for Iter<'_, K, V> {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::{collection::vec, prelude::*};

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn behaves_like_a_btree_map(
            changes in vec((0..600_u32, any::<u8>()), 0..2000),
            from in 0..600_u32,
        ) {
            let (mut map, mut model) = (SharedMap::<u32, u8>::default(), BTreeMap::new());
            let mut older = map.clone();
            for (key, value) in changes {
                match value {
                    0 => older = map.clone(),
                    1..64 => assert_eq!(map.remove(&key), model.remove(&key)),
                    _ => assert_eq!(map.insert(key, value), model.insert(key, value)),
                }
            }

            assert!(map.iter().eq(model.iter()));
            assert!(map.iter_from(&from).eq(model.range(from..)));
            assert_eq!((map.iter().len(), map.get(&from)), (model.len(), model.get(&from)));

            let differs = |&(key, value): &(&u32, &u8)| older.get(key) != Some(value);
            assert!(map.unshared_with(&older).filter(differs).eq(map.iter().filter(differs)));
        }
    }

    #[test]
    fn comparison_visits_only_the_changed_chunks() {
        let mut older = SharedMap::<u32, u32>::default();
        for key in 0..10_000 {
            older.insert(key, 0);
        }

        // This removes the first chunks, so that the others have other indexes.
        let mut newer = older.clone();
        for key in 0..256 {
            newer.remove(&key);
        }
        *newer.get_mut(&5000).unwrap() = 1;

        assert_eq!(older.get(&5000), Some(&0));
        assert_eq!(newer.unshared_with(&older).count(), CHUNK_ENTRIES_MAX / 2);
        assert_eq!(older.unshared_with(&newer).count(), 256 + CHUNK_ENTRIES_MAX / 2);
    }
}
