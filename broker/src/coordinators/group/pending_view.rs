//! Applies the log of `__consumer_offsets` to its view. A transactional offset waits in the
//! auxiliary keyspace, and becomes one of the view's records at its commit marker.
//!
//! | auxiliary key | value |
//! |---|---|
//! | [`COUNT`] | [`PendingCount`] |
//! | [`BY_KEY`], record key | [`PendingKey`] |
//! | [`BY_PRODUCER`], producer id, record key | [`PendingRecord`] |
//!
//! The cost of a record does not depend on the number of pending offsets, and without any a chunk
//! costs one extra read.

use bytes::Bytes;
use coordinator::{OffsetRecord, PendingOffsets};
use protocol::{Offset, ProducerId, Stored, bug, group_record::CoordinatorRecord};
use store::Error;

use super::{
    STORE_DIRECTORY,
    offsets_view::{SCAN_MAX, prefix_end},
};
use crate::coordinators::runtime::{Keyspace, LogEntry, View, ViewUpdate};

const COUNT: u8 = 0;
const BY_KEY: u8 = 1;
const BY_PRODUCER: u8 = 2;

/// The position of a record that does not exist. It is before all others.
const NEVER: Offset = Offset(-1);

protocol::stored! {
    /// The number of [`PendingRecord`]s in the view.
    type 2, versions 0..=0;
    PendingCount {
        records: i64 { 0.. },
    }

    /// The writes to a key since the first of its pending records. Positions are log offsets.
    type 3, versions 0..=0;
    PendingKey {
        /// The number of its [`PendingRecord`]s.
        records: i64 { 0.. },
        /// The latest record that took effect, which may be a tombstone.
        overwritten_at: Offset { 0.., default NEVER },
        /// The latest tombstone. Earlier records no longer count as pending.
        deleted_at: Offset { 0.., default NEVER },
    }

    /// A producer's latest record for a key, in its open transaction.
    type 4, versions 0..=0;
    PendingRecord {
        position: Offset { 0.. },
        value: Bytes { 0.. },
    }
}

/// Applies one chunk of the log.
pub(super) fn materialize(entries: Vec<LogEntry>, view: &mut ViewUpdate<'_>) -> Result<(), Error> {
    let before = read::<PendingCount>(view, &[COUNT])?.unwrap_or_default().records;
    let mut materializer = Materializer { view, pending_records: before };
    for entry in entries {
        match entry {
            LogEntry::Record {
                key,
                value: Some(value),
                offset,
                producer_id: Some(producer_id),
            } if !bug!(TransactionalOffsetAppliedAtOnce) => {
                materializer.add(producer_id, &key, &PendingRecord { position: offset, value })?;
            }
            LogEntry::Record { key, value, offset, .. } => materializer.set(&key, value, offset)?,
            LogEntry::Marker { producer_id, committed } => {
                materializer.end_transaction(producer_id, committed)?;
            }
        }
    }
    let records = materializer.pending_records;
    if records != before {
        let count = (records > 0).then(|| PendingCount { records }.to_bytes());
        view.set(Keyspace::Auxiliary, &[COUNT], count);
    }
    Ok(())
}

/// Loads the pending offsets. As in the rest of the view, records of an unknown type or version are
/// skipped.
pub(super) fn load(view: &View) -> Result<PendingOffsets, Error> {
    let mut pending = PendingOffsets::default();
    for entry in view.scan_auxiliary(&[BY_PRODUCER], Some(&[BY_PRODUCER + 1]), SCAN_MAX.get()) {
        let (entry_key, record) = entry?;
        let (producer_id, key) = entry_key[1..].split_first_chunk().ok_or_else(corruption)?;
        let producer_id = ProducerId(i64::from_be_bytes(*producer_id));
        let PendingRecord { position, value } = decode(record)?;
        let state: PendingKey = decode(view.get_auxiliary(&by_key(key))?.ok_or_else(corruption)?)?;
        if position > state.deleted_at
            && let Ok(record) = CoordinatorRecord::from_bytes(entry_key.slice_ref(key), Some(value))
            && let Some(OffsetRecord { group_id: group, partition, value: Some(value) }) =
                OffsetRecord::of(&record)
        {
            pending.add(producer_id, &group, &partition, value, position);
            pending.overwrite(&group, &partition, state.overwritten_at);
        }
    }
    Ok(pending)
}

struct Materializer<'a, 'view> {
    view: &'a mut ViewUpdate<'view>,
    pending_records: i64,
}

impl Materializer<'_, '_> {
    /// Applies a record that takes effect at once.
    fn set(&mut self, key: &[u8], value: Option<Bytes>, position: Offset) -> Result<(), Error> {
        if self.pending_records > 0
            && let Some(mut state) = read::<PendingKey>(self.view, &by_key(key))?
        {
            state.overwritten_at = position;
            if value.is_none() {
                state.deleted_at = position;
            }
            self.set_state(key, &state);
        }
        self.view.set(Keyspace::Records, key, value);
        Ok(())
    }

    fn add(
        &mut self,
        producer_id: ProducerId,
        key: &[u8],
        record: &PendingRecord,
    ) -> Result<(), Error> {
        let entry_key = by_producer(producer_id, key);
        if self.view.get(Keyspace::Auxiliary, &entry_key)?.is_none() {
            let mut state = read::<PendingKey>(self.view, &by_key(key))?.unwrap_or_default();
            state.records += 1;
            self.pending_records += 1;
            self.set_state(key, &state);
        }
        self.view.set(Keyspace::Auxiliary, &entry_key, Some(record.to_bytes()));
        Ok(())
    }

    fn end_transaction(&mut self, producer_id: ProducerId, committed: bool) -> Result<(), Error> {
        let prefix = by_producer(producer_id, &[]);
        let until = prefix_end(prefix.clone());
        for (entry_key, record) in self.view.scan(Keyspace::Auxiliary, &prefix, Some(&until))? {
            let key = &entry_key[prefix.len()..];
            let PendingRecord { position, value } = decode(record)?;
            let mut state: PendingKey = read(self.view, &by_key(key))?.ok_or_else(corruption)?;
            if committed && PendingOffsets::takes_effect(position, Some(state.overwritten_at)) {
                state.overwritten_at = position;
                self.view.set(Keyspace::Records, key, Some(value));
            }
            state.records -= 1;
            self.pending_records -= 1;
            self.set_state(key, &state);
            self.view.set(Keyspace::Auxiliary, &entry_key, None);
        }
        Ok(())
    }

    fn set_state(&mut self, key: &[u8], state: &PendingKey) {
        let value = (state.records > 0).then(|| state.to_bytes());
        self.view.set(Keyspace::Auxiliary, &by_key(key), value);
    }
}

fn by_key(key: &[u8]) -> Vec<u8> {
    [&[BY_KEY][..], key].concat()
}

fn by_producer(producer_id: ProducerId, key: &[u8]) -> Vec<u8> {
    [&[BY_PRODUCER][..], &producer_id.0.to_be_bytes(), key].concat()
}

fn read<T: Stored>(view: &ViewUpdate<'_>, key: &[u8]) -> Result<Option<T>, Error> {
    view.get(Keyspace::Auxiliary, key)?.map(decode).transpose()
}

fn decode<T: Stored>(bytes: Bytes) -> Result<T, Error> {
    T::from_bytes(bytes).map_err(|_| corruption())
}

/// An error that counts as damage, so that the store is rebuilt from the log.
fn corruption() -> Error {
    let reason = "Corruption: an entry of the pending offsets is missing or malformed".to_owned();
    Error::Failed { operation: "get", path: STORE_DIRECTORY.into(), reason }
}

#[cfg(test)]
mod tests;
