//! The materialized view of one partition: the latest committed value of each key.
//!
//! The log is the source of truth. Every write to the view includes a stamp with the offset and leader
//! epoch that it has reached. The view is never synced, and is rebuilt if its stamp does not match the log.

use std::sync::Arc;

use bytes::Bytes;
use protocol::{LeaderEpoch, Offset, PartitionIndex, Stored, TopicId};
use store::{Batch, Durability, Entry, Error, Order, Store};

use super::{
    RawRecord,
    view_stores::{OpenStore, StoreHealth},
};
use crate::runtime::Shutdown;

/// The leader epoch in the stamp of an empty view.
const NO_EPOCH: LeaderEpoch = LeaderEpoch(-1);

/// The byte after a key's prefix: the stamp sorts first, then the records by their own keys.
const STAMP: u8 = 0;
const RECORD: u8 = 1;
const END: u8 = 2;

protocol::stored! {
    /// A view's position: it holds all records below the offset, and the last of them has the epoch.
    type 1, versions 0..=0;
    Stamp {
        leader_epoch: LeaderEpoch { 0.. },
        offset: Offset { 0.. },
    }
}

#[derive(Debug)]
pub(crate) struct View {
    store: Arc<dyn Store>,
    health: StoreHealth,
    /// The prefix of this partition's keys. It has the topic id, so a recreated topic starts empty.
    prefix: Vec<u8>,
}

impl View {
    pub(super) fn new(
        OpenStore { store, health }: OpenStore,
        topic: TopicId,
        partition: PartitionIndex,
    ) -> Self {
        Self { store, health, prefix: [&topic.0[..], &partition.0.to_be_bytes()].concat() }
    }

    /// Requested when the store has failed for any of its views.
    pub(super) fn failure(&self) -> &Shutdown {
        &self.health.failed
    }

    /// Makes all shards that use the store close and reopen it.
    pub(crate) fn report_failure(&self, error: &Error) {
        if error.is_damage() {
            self.health.corrupt.request();
        }
        self.health.failed.request();
    }

    /// The view's position. A view without a stamp of a known version is reset.
    pub(super) fn stamp(&self) -> Result<Stamp, Error> {
        let stamp = self.store.get(&self.key(STAMP, &[]))?;
        match stamp.and_then(|bytes| Stamp::from_bytes(bytes.into()).ok()) {
            Some(stamp) => Ok(stamp),
            None => self.reset(Offset(0)),
        }
    }

    /// Applies records in order, atomically with the new stamp.
    pub(super) fn apply(&self, records: Vec<RawRecord>, stamp: &Stamp) -> Result<(), Error> {
        let mut batch = Batch::new();
        for (key, value) in records {
            let key = self.key(RECORD, &key);
            match value {
                Some(value) => batch.put(key, value),
                None => batch.delete(key),
            };
        }
        batch.put(self.key(STAMP, &[]), stamp.to_bytes());
        self.store.write(batch, Durability::Buffered)
    }

    /// Empties the view, to rebuild it from the start of the log.
    pub(super) fn reset(&self, log_start_offset: Offset) -> Result<Stamp, Error> {
        let mut batch = Batch::new();
        batch.delete_range(self.key(STAMP, &[]), self.key(END, &[]));
        self.store.write(batch, Durability::Buffered)?;
        let stamp = Stamp { leader_epoch: NO_EPOCH, offset: log_start_offset };
        self.apply(Vec::new(), &stamp)?;
        Ok(stamp)
    }

    /// The latest value of a key.
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(self.store.get(&self.key(RECORD, key))?.map(Bytes::from))
    }

    /// The keys and values in `from..until`, or from `from` to the end, in key order. Reads
    /// `page_size` entries from the store at a time.
    pub(crate) fn scan<'a>(
        &'a self,
        from: &[u8],
        until: Option<&[u8]>,
        page_size: usize,
    ) -> impl Iterator<Item = Result<(Bytes, Bytes), Error>> + use<'a> {
        let mut from = self.key(RECORD, from);
        let until = until.map_or_else(|| self.key(END, &[]), |until| self.key(RECORD, until));
        let key_start = self.prefix.len() + 1;
        let mut page: std::vec::IntoIter<Entry> = Vec::new().into_iter();
        let mut is_last = false;
        let entries = std::iter::from_fn(move || {
            while page.len() == 0 && !is_last {
                match self.store.scan(&from..&until, Order::Ascending, page_size) {
                    Ok(entries) => {
                        is_last = entries.len() < page_size;
                        if let Some((last, _)) = entries.last() {
                            from = [last, &[0][..]].concat();
                        }
                        page = entries.into_iter();
                    }
                    Err(error) => {
                        is_last = true;
                        return Some(Err(error));
                    }
                }
            }
            page.next().map(Ok)
        });
        entries.map(move |entry| {
            entry.map(|(key, value)| (Bytes::from(key).slice(key_start..), value.into()))
        })
    }

    fn key(&self, kind: u8, rest: &[u8]) -> Vec<u8> {
        [&self.prefix, &[kind][..], rest].concat()
    }
}

#[cfg(test)]
impl View {
    /// An empty view in memory.
    pub(crate) fn in_memory() -> Self {
        use store::Stores as _;

        let store = store::MemoryStores::default().open("view".as_ref()).unwrap();
        let store = OpenStore { store, health: StoreHealth::default() };
        Self::new(store, TopicId::ZERO, PartitionIndex(0))
    }

    /// Applies records as if the log had committed them in leader epoch 1, up to `end`.
    pub(crate) fn commit(&self, end: i64, records: Vec<RawRecord>) {
        self.apply(records, &Stamp { leader_epoch: LeaderEpoch(1), offset: Offset(end) }).unwrap();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &'static str) -> RawRecord {
        (key.into(), Some("value".into()))
    }

    fn keys(view: &View, from: &str, until: Option<&str>) -> Vec<Bytes> {
        let entries = view.scan(from.as_bytes(), until.map(str::as_bytes), 2);
        entries.map(|entry| entry.unwrap().0).collect()
    }

    #[test]
    fn scan_pages_through_live_keys_in_order() {
        let view = View::in_memory();
        view.commit(5, vec![put("d"), put("a"), put("c"), put("b"), ("c".into(), None)]);
        assert_eq!(keys(&view, "", None), ["a", "b", "d"]);
        assert_eq!(keys(&view, "b", Some("d")), ["b"]);
        assert_eq!(view.stamp().unwrap().offset, Offset(5));
    }

    #[test]
    fn reset_removes_records_and_moves_the_stamp() {
        let view = View::in_memory();
        view.commit(5, vec![put("a")]);
        let stamp = view.reset(Offset(3)).unwrap();
        assert_eq!(stamp, Stamp { leader_epoch: NO_EPOCH, offset: Offset(3) });
        assert_eq!(view.stamp().unwrap(), stamp);
        assert!(keys(&view, "", None).is_empty());
    }
}
