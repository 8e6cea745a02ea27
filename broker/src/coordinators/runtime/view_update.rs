//! The changes that one chunk of the log makes to a view. They are written at once, with the stamp.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{limit, variation::Limit};
use store::{Batch, Error};

use super::view::{Keyspace, Stamp, View};

/// How many entries a scan reads from the store at a time.
const SCAN_MAX: Limit = limit!(1000, 1..=4);

/// A view with changes that are not written yet. Reads see those changes.
#[derive(Debug)]
pub(crate) struct ViewUpdate<'a> {
    view: &'a View,
    /// By the key in the store. `None` deletes the key.
    changes: BTreeMap<Vec<u8>, Option<Bytes>>,
}

impl<'a> ViewUpdate<'a> {
    pub(super) fn new(view: &'a View) -> Self {
        Self { view, changes: BTreeMap::new() }
    }

    pub(crate) fn get(&self, keyspace: Keyspace, key: &[u8]) -> Result<Option<Bytes>, Error> {
        match self.changes.get(&self.view.key_in(keyspace, key)) {
            Some(value) => Ok(value.clone()),
            None => self.view.get_in(keyspace, key),
        }
    }

    /// The keys and values in `from..until`, or from `from` to the end, in key order.
    pub(crate) fn scan(
        &self,
        keyspace: Keyspace,
        from: &[u8],
        until: Option<&[u8]>,
    ) -> Result<Vec<(Bytes, Bytes)>, Error> {
        let stored = self.view.scan_in(keyspace, from, until, SCAN_MAX.get());
        let mut entries = stored.collect::<Result<BTreeMap<_, _>, _>>()?;
        let range = self.view.range_in(keyspace, from, until);
        let key_start = range.start.len() - from.len();
        let changes = self.changes.range(range.start..).take_while(|(key, _)| **key < range.end);
        for (key, value) in changes {
            let key = &key[key_start..];
            match value {
                Some(value) => entries.insert(Bytes::copy_from_slice(key), value.clone()),
                None => entries.remove(key),
            };
        }
        Ok(entries.into_iter().collect())
    }

    /// Sets a key's value, or deletes the key.
    pub(crate) fn set(&mut self, keyspace: Keyspace, key: &[u8], value: Option<Bytes>) {
        self.changes.insert(self.view.key_in(keyspace, key), value);
    }

    /// Writes the changes, atomically with the view's new stamp.
    pub(super) fn write(self, stamp: Stamp) -> Result<(), Error> {
        let mut batch = Batch::new();
        for (key, value) in self.changes {
            match value {
                Some(value) => batch.put(key, value),
                None => batch.delete(key),
            };
        }
        self.view.write(batch, stamp)
    }
}

#[cfg(test)]
mod tests {
    use protocol::{LeaderEpoch, Offset};

    use super::{Keyspace::*, *};

    const STAMP: Stamp = Stamp { leader_epoch: LeaderEpoch(1), offset: Offset(1) };

    fn entry(key: &'static str, value: &'static str) -> (Bytes, Bytes) {
        (key.into(), value.into())
    }

    #[test]
    fn reads_see_the_changes_before_they_are_written() {
        let view = View::in_memory();
        let mut update = ViewUpdate::new(&view);
        for key in ["a", "b", "c", "e"] {
            update.set(Auxiliary, key.as_bytes(), Some("old".into()));
        }
        update.write(STAMP).unwrap();

        let mut update = ViewUpdate::new(&view);
        update.set(Auxiliary, b"b", None);
        for key in ["c", "d", "f"] {
            update.set(Auxiliary, key.as_bytes(), Some("new".into()));
        }
        assert_eq!(update.get(Auxiliary, b"a").unwrap(), Some("old".into()));
        assert_eq!(update.get(Auxiliary, b"b").unwrap(), None);
        assert_eq!(view.get_auxiliary(b"b").unwrap(), Some("old".into()));
        let expected = [entry("c", "new"), entry("d", "new"), entry("e", "old")];
        assert_eq!(update.scan(Auxiliary, b"b", Some(b"f")).unwrap(), expected);
        update.write(STAMP).unwrap();
        let written: Result<Vec<_>, _> = view.scan_auxiliary(b"b", Some(b"f"), 2).collect();
        assert_eq!(written.unwrap(), expected);
    }

    #[test]
    fn keyspaces_are_separate() {
        let view = View::in_memory();
        let mut update = ViewUpdate::new(&view);
        update.set(Records, b"a", Some("record".into()));
        update.set(Auxiliary, b"a", Some("auxiliary".into()));
        assert_eq!(update.scan(Records, b"", None).unwrap(), [entry("a", "record")]);
        update.write(STAMP).unwrap();
        let update = ViewUpdate::new(&view);
        assert_eq!(update.scan(Records, b"", None).unwrap(), [entry("a", "record")]);
        assert_eq!(update.scan(Auxiliary, b"", None).unwrap(), [entry("a", "auxiliary")]);
    }
}
