//! The records of one share-partition in `__share_group_state`: a snapshot, and the changes since.
//!
//! A new snapshot replaces the changes once they are about as large as it is. The bytes of an
//! acknowledgement therefore depend on its change, and not on the size of the state.

use bytes::Bytes;
use protocol::{
    DecodeError, Versioned as _, limit,
    share_record::{ShareChangeKey, ShareChangeValue, ShareSnapshotKey, ShareSnapshotValue},
    sometimes,
    variation::Limit,
};

use super::stored_records::{StoredRecords, changed_batches};

/// The limit on the changes after a snapshot. Each request reads them all.
const CHANGES_MAX: Limit = limit!(256, 1..=4);

/// The size of a change with its batch header, without its group id and its state batches.
const CHANGE_BYTES: Limit = limit!(120, 1..=20);

const STATE_BATCH_BYTES: usize = 20;

const CHANGE_KEY_VERSION: i16 = 10_000;

/// A share-partition's records, merged.
#[derive(Debug)]
pub struct StoredState<'a> {
    key: &'a ShareSnapshotKey,
    /// `None` if the share-partition has no state.
    pub value: Option<ShareSnapshotValue>,
    changes: i16,
    changed_batches: usize,
}

impl<'a> StoredState<'a> {
    /// Reads the records through `get`, which returns a key's latest value.
    ///
    /// # Errors
    /// Those of `get`. The inner error is for a record of a later version.
    pub fn read<E>(
        key: &'a ShareSnapshotKey,
        get: impl Fn(&Bytes) -> Result<Option<Bytes>, E>,
    ) -> Result<Result<Self, DecodeError>, E> {
        let changes = (0..i16::MAX).map_while(|index| get(&change_key(key, index)).transpose());
        Ok(Self::merge(key, get(&key.to_bytes(0))?, changes.collect::<Result<_, _>>()?))
    }

    fn merge(
        key: &'a ShareSnapshotKey,
        snapshot: Option<Bytes>,
        changes: Vec<Bytes>,
    ) -> Result<Self, DecodeError> {
        let value = snapshot.map(ShareSnapshotValue::from_bytes).transpose()?;
        let count = changes.len().try_into().unwrap_or(i16::MAX);
        let mut state = Self { key, value, changes: count, changed_batches: 0 };
        if let Some(value) = state.value.as_mut().filter(|_| count > 0) {
            let mut records = StoredRecords::new(value.start_offset, &value.state_batches);
            for change in changes {
                let change = ShareChangeValue::from_bytes(change)?;
                state.changed_batches += change.state_batches.len();
                if change.create_timestamp == value.create_timestamp {
                    records.merge(change.start_offset, &change.state_batches);
                }
            }
            records.store_in(value);
        }
        Ok(state)
    }

    /// The keys and values that turn this state into `next`. They must be appended in one batch.
    pub fn records_for(&self, next: Option<&ShareSnapshotValue>) -> Vec<(Bytes, Option<Bytes>)> {
        if let Some(change) = next.and_then(|next| self.change_to(next)) {
            sometimes!("a share-partition's state is stored as a change");
            return vec![(change_key(self.key, self.changes), Some(change.to_bytes(0)))];
        }
        let tombstones = (0..self.changes).map(|index| (change_key(self.key, index), None));
        [(self.key.to_bytes(0), next.map(|it| it.to_bytes(0)))]
            .into_iter()
            .chain(tombstones)
            .collect()
    }

    /// `None` if a snapshot is due.
    fn change_to(&self, next: &ShareSnapshotValue) -> Option<ShareChangeValue> {
        let current = self.value.as_ref().filter(|it| {
            (it.state_epoch, it.leader_epoch, &it.log_epochs)
                == (next.state_epoch, next.leader_epoch, &next.log_epochs)
        })?;
        let state_batches = changed_batches(&current.state_batches, &next.state_batches);
        let changes = usize::from(self.changes.unsigned_abs()) + 1;
        let bytes = changes * (CHANGE_BYTES.get() + self.key.group_id.as_str().len())
            + (self.changed_batches + state_batches.len()) * STATE_BATCH_BYTES;
        let ShareSnapshotValue { create_timestamp, start_offset, .. } = *next;
        (changes <= CHANGES_MAX.get() && bytes < next.state_batches.len() * STATE_BATCH_BYTES)
            .then_some(ShareChangeValue { create_timestamp, start_offset, state_batches })
    }
}

fn change_key(key: &ShareSnapshotKey, index: i16) -> Bytes {
    let ShareSnapshotKey { group_id, topic_id, partition } = key.clone();
    ShareChangeKey { group_id, topic_id, partition, index }.to_bytes(CHANGE_KEY_VERSION)
}
