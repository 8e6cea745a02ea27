//! The materialized view of one partition: the latest committed value of each key, and auxiliary
//! entries that the state machine derives from the log.
//!
//! The log is the source of truth. Every write to the view includes a stamp with the offset and leader
//! epoch that it has reached. The view is never synced, and is rebuilt if its stamp does not match the log.

use std::{ops::Range, sync::Arc};

use base::runtime::{Shutdown, blocking};
use bytes::Bytes;
use protocol::{LeaderEpoch, Offset, PartitionIndex, Stored, TopicId};
use store::{Batch, Durability, Entry, Error, Order, Store};

use super::view_stores::{OpenStore, StoreHealth};

/// The leader epoch in the stamp of an empty view.
const NO_EPOCH: LeaderEpoch = LeaderEpoch(-1);

/// The byte after a key's prefix. Release 69bfdfb knows the first two, and its reset deletes only
/// those.
const STAMP: u8 = 0;
const RECORD: u8 = 1;
/// A single key, which shows that a build with the auxiliary keyspace has used the view.
const UPGRADED: u8 = 2;
const AUXILIARY: u8 = 3;
const END: u8 = 4;

/// One of the two ordered maps of a view.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Keyspace {
    /// The values in effect, by the keys of the log's records.
    Records,
    /// Anything else that the state machine derives from the log, such as an index.
    Auxiliary,
}

impl Keyspace {
    fn kind(self) -> u8 {
        match self {
            Self::Records => RECORD,
            Self::Auxiliary => AUXILIARY,
        }
    }
}

/// A view's position: it holds all records below the offset, and the last of them has the epoch.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::coordinators) struct Stamp {
    pub(in crate::coordinators) leader_epoch: LeaderEpoch,
    pub(in crate::coordinators) offset: Offset,
}

protocol::stored! {
    type 1, versions 0..=0;
    StoredStamp {
        leader_epoch: LeaderEpoch { 0.. },
        offset: Offset { 0.. },
        /// Whether the position also holds for the auxiliary keyspace. 69bfdfb drops the tag.
        covers_auxiliary: bool { 0.., tag 0 },
    }
}

/// The store's keys that a partition's view may have. The start is their common prefix.
pub(super) fn key_range(topic: TopicId, partition: PartitionIndex) -> Range<Vec<u8>> {
    let prefix = [&topic.0[..], &partition.0.to_be_bytes()].concat();
    let end = [&prefix[..], &[END]].concat();
    prefix..end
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
        Self { store, health, prefix: key_range(topic, partition).start }
    }

    /// Runs a job on the blocking pool, because any call of the store may wait for the device.
    pub(crate) async fn on_pool<T: Send + 'static>(
        self: &Arc<Self>,
        job: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        let view = Arc::clone(self);
        blocking::spawn(move || job(&view)).await.expect("a job on a view does not panic")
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
    pub(in crate::coordinators) fn stamp(&self) -> Result<Stamp, Error> {
        let stored = self.store.get(&self.key(STAMP, &[]))?;
        let Some(StoredStamp { leader_epoch, offset, covers_auxiliary }) =
            stored.and_then(|bytes| StoredStamp::from_bytes(bytes.into()).ok())
        else {
            return self.reset(Offset(0));
        };
        let stamp = Stamp { leader_epoch, offset };
        if covers_auxiliary {
            return Ok(stamp);
        }
        // After a rollback, 69bfdfb has applied transactional records without regard to their
        // markers, and has left the auxiliary keyspace behind.
        if self.store.get(&self.key(UPGRADED, &[]))?.is_some() {
            return self.reset(Offset(0));
        }
        self.upgrade(stamp)
    }

    /// The offset below which the view holds all records.
    pub(crate) fn end_offset(&self) -> Result<Offset, Error> {
        self.stamp().map(|stamp| stamp.offset)
    }

    /// Empties the view, to rebuild it from the start of the log.
    pub(super) fn reset(&self, log_start_offset: Offset) -> Result<Stamp, Error> {
        let mut batch = Batch::new();
        batch.delete_range(self.key(STAMP, &[]), self.key(END, &[]));
        self.store.write(batch, Durability::Buffered)?;
        self.upgrade(Stamp { leader_epoch: NO_EPOCH, offset: log_start_offset })
    }

    /// Stamps a view whose auxiliary keyspace is rightly empty.
    fn upgrade(&self, stamp: Stamp) -> Result<Stamp, Error> {
        let mut batch = Batch::new();
        batch.put(self.key(UPGRADED, &[]), []);
        self.write(batch, stamp).map(|()| stamp)
    }

    /// Writes a batch, atomically with the new stamp.
    pub(super) fn write(&self, mut batch: Batch, stamp: Stamp) -> Result<(), Error> {
        let Stamp { leader_epoch, offset } = stamp;
        let stamp = StoredStamp { leader_epoch, offset, covers_auxiliary: true };
        batch.put(self.key(STAMP, &[]), stamp.to_bytes());
        self.store.write(batch, Durability::Buffered)
    }

    /// The latest value of a key.
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.get_in(Keyspace::Records, key)
    }

    /// Like [`Self::get`], in the auxiliary keyspace.
    pub(crate) fn get_auxiliary(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.get_in(Keyspace::Auxiliary, key)
    }

    /// The keys and values in `from..until`, or from `from` to the end, in key order. Reads
    /// `page_size` entries from the store at a time.
    pub(crate) fn scan<'a>(
        &'a self,
        from: &[u8],
        until: Option<&[u8]>,
        page_size: usize,
    ) -> impl Iterator<Item = Result<(Bytes, Bytes), Error>> + use<'a> {
        self.scan_in(Keyspace::Records, from, until, page_size)
    }

    /// Like [`Self::scan`], in the auxiliary keyspace.
    pub(crate) fn scan_auxiliary<'a>(
        &'a self,
        from: &[u8],
        until: Option<&[u8]>,
        page_size: usize,
    ) -> impl Iterator<Item = Result<(Bytes, Bytes), Error>> + use<'a> {
        self.scan_in(Keyspace::Auxiliary, from, until, page_size)
    }

    pub(super) fn get_in(&self, keyspace: Keyspace, key: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(self.store.get(&self.key_in(keyspace, key))?.map(Bytes::from))
    }

    pub(super) fn scan_in<'a>(
        &'a self,
        keyspace: Keyspace,
        from: &[u8],
        until: Option<&[u8]>,
        page_size: usize,
    ) -> impl Iterator<Item = Result<(Bytes, Bytes), Error>> + use<'a> {
        let Range { start: mut from, end: until } = self.range_in(keyspace, from, until);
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

    /// The store's key for a key of a keyspace.
    pub(super) fn key_in(&self, keyspace: Keyspace, key: &[u8]) -> Vec<u8> {
        self.key(keyspace.kind(), key)
    }

    /// The store's keys for `from..until` of a keyspace.
    pub(super) fn range_in(
        &self,
        keyspace: Keyspace,
        from: &[u8],
        until: Option<&[u8]>,
    ) -> Range<Vec<u8>> {
        let kind = keyspace.kind();
        let until = until.map_or_else(|| self.key(kind + 1, &[]), |until| self.key(kind, until));
        self.key(kind, from)..until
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

    /// Stores records as they are, as if the log had committed them in leader epoch 1, up to `end`.
    pub(crate) fn commit(&self, end: i64, records: Vec<super::RawRecord>) {
        let mut update = super::ViewUpdate::new(self);
        records.into_iter().for_each(|(key, value)| update.set(Keyspace::Records, &key, value));
        update.write(Stamp { leader_epoch: LeaderEpoch(1), offset: Offset(end) }).unwrap();
    }

    /// Materializes entries as if the log had committed them in leader epoch 1, up to `end`.
    pub(crate) fn commit_entries<M: super::StateMachine>(
        &self,
        end: i64,
        entries: Vec<super::LogEntry>,
    ) {
        let mut update = super::ViewUpdate::new(self);
        M::materialize(entries, &mut update).unwrap();
        update.write(Stamp { leader_epoch: LeaderEpoch(1), offset: Offset(end) }).unwrap();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinators::runtime::{RawRecord, ViewUpdate};

    protocol::stored! {
        /// The stamp as 69bfdfb declares it.
        type 1, versions 0..=0;
        ReleasedStamp {
            leader_epoch: LeaderEpoch { 0.. },
            offset: Offset { 0.. },
        }
    }

    /// Applies a record as 69bfdfb does.
    fn apply_as_released(view: &View, key: &str, end: i64) {
        let stamp = ReleasedStamp { leader_epoch: LeaderEpoch(1), offset: Offset(end) };
        let mut batch = Batch::new();
        batch.put(view.key(1, key.as_bytes()), "value").put(view.key(0, &[]), stamp.to_bytes());
        view.store.write(batch, Durability::Buffered).unwrap();
    }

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

    #[test]
    fn released_view_stays_valid_in_both_directions() {
        let view = View::in_memory();
        apply_as_released(&view, "a", 5);
        for _restart in 0..2 {
            assert_eq!(view.stamp().unwrap().offset, Offset(5));
            assert_eq!(keys(&view, "", None), ["a"]);
        }
        let stamp = view.store.get(&view.key(STAMP, &[])).unwrap().unwrap();
        assert_eq!(ReleasedStamp::from_bytes(stamp.into()).unwrap().offset, Offset(5));
    }

    #[test]
    fn view_that_a_rollback_changed_is_rebuilt() {
        for is_reset_by_rollback in [false, true] {
            let view = View::in_memory();
            let stamp = view.stamp().unwrap();
            let mut update = ViewUpdate::new(&view);
            update.set(Keyspace::Auxiliary, b"pending", Some("value".into()));
            update.write(Stamp { offset: Offset(5), ..stamp }).unwrap();
            if is_reset_by_rollback {
                let mut batch = Batch::new();
                batch.delete_range(view.key(0, &[]), view.key(2, &[]));
                view.store.write(batch, Durability::Buffered).unwrap();
            }
            apply_as_released(&view, "aborted", 5);
            assert_eq!(view.stamp().unwrap().offset, Offset(0));
            assert!(keys(&view, "", None).is_empty());
            assert_eq!(view.scan_auxiliary(b"", None, 1).count(), 0);
        }
    }
}
