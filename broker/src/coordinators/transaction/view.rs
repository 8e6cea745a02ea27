//! The view of a `__transaction_state` partition.
//!
//! It holds the latest record of each transactional id. The auxiliary keyspace repeats the records
//! of open transactions, so that a new coordinator reads only those.

use std::sync::Arc;

use bytes::Bytes;
use coordinator::transaction::{StoredTransactions, TransactionMetadata, TransactionRecord};
use protocol::{ErrorCode, TransactionalId, limit, variation::Limit};
use tracing::warn;

use crate::coordinators::runtime::{Keyspace, LogEntry, View, ViewUpdate};

/// How many records a scan reads from the store at a time.
const SCAN_MAX: Limit = limit!(256, 1..=4);

type Stored = Result<(TransactionalId, TransactionMetadata), store::Error>;

#[derive(Clone, Debug)]
pub(super) struct TransactionsView(pub(super) Arc<View>);

impl TransactionsView {
    /// Applies committed log entries. A record that does not decode is skipped, as in Kafka.
    pub(super) fn materialize(
        entries: Vec<LogEntry>,
        view: &mut ViewUpdate<'_>,
    ) -> Result<(), store::Error> {
        let mut skipped = None;
        for entry in entries {
            let LogEntry::Record { key, value, offset, .. } = entry else { continue };
            let record = match TransactionRecord::from_bytes(key.clone(), value.clone()) {
                Ok(record) => record,
                Err(error) => {
                    skipped.get_or_insert((0, offset, error)).0 += 1;
                    continue;
                }
            };
            if record.metadata.is_some_and(|metadata| metadata.state.is_open()) {
                view.set(Keyspace::Auxiliary, &key, value.clone());
            // A needless deletion would leave a tombstone in the store, for loading to step over.
            } else if view.get(Keyspace::Auxiliary, &key)?.is_some() {
                view.set(Keyspace::Auxiliary, &key, None);
            }
            view.set(Keyspace::Records, &key, value);
        }
        if let Some((count, first_offset, error)) = skipped {
            warn!(count, %first_offset, %error, "skipped malformed transaction state records");
        }
        Ok(())
    }

    /// Makes the shard reopen the view after a failed read. Returns the client's error.
    pub(super) fn report_failure(&self, error: &store::Error) -> ErrorCode {
        self.0.report_failure(error);
        ErrorCode::CoordinatorNotAvailable
    }
}

impl StoredTransactions for TransactionsView {
    type Error = store::Error;

    fn get(&self, id: &TransactionalId) -> Result<Option<TransactionMetadata>, store::Error> {
        let key = TransactionRecord::key(id);
        let value = self.0.get(&key)?;
        Ok(value.and_then(|value| decode((key, value))).map(|(_, metadata)| metadata))
    }

    fn all(&self, after: Option<&TransactionalId>) -> impl Iterator<Item = Stored> {
        let entries = self.0.scan(&key_after(after), None, SCAN_MAX.get());
        entries.filter_map(|entry| entry.map(decode).transpose())
    }

    fn open(&self, after: Option<&TransactionalId>) -> impl Iterator<Item = Stored> {
        let entries = self.0.scan_auxiliary(&key_after(after), None, SCAN_MAX.get());
        entries.filter_map(|entry| entry.map(decode).transpose())
    }
}

/// The lowest key above an id's, or the lowest of all.
fn key_after(id: Option<&TransactionalId>) -> Vec<u8> {
    id.map(|id| [&TransactionRecord::key(id)[..], &[0]].concat()).unwrap_or_default()
}

/// Only a later build can have stored a record that this one cannot decode.
fn decode((key, value): (Bytes, Bytes)) -> Option<(TransactionalId, TransactionMetadata)> {
    let TransactionRecord { id, metadata } =
        TransactionRecord::from_bytes(key, Some(value)).ok()?;
    Some((id, metadata?))
}

#[cfg(test)]
mod tests {
    use protocol::{
        Offset, ProducerEpoch, ProducerId, Versioned as _, transaction_record::TransactionLogValue,
    };

    use super::*;
    use crate::coordinators::transaction::shard::TransactionShard;

    const EMPTY: i8 = 0;
    const ONGOING: i8 = 1;
    const PREPARE_COMMIT: i8 = 2;
    const COMPLETE_COMMIT: i8 = 4;

    fn entry(key: Bytes, value: Option<Bytes>) -> LogEntry {
        LogEntry::Record { key, value, offset: Offset(0), producer_id: None }
    }

    fn record(id: &str, transaction_status: Option<i8>) -> LogEntry {
        let value = transaction_status.map(|transaction_status| TransactionLogValue {
            producer_id: ProducerId(7),
            producer_epoch: ProducerEpoch(0),
            transaction_status,
            ..TransactionLogValue::default()
        });
        entry(TransactionRecord::key(&id.into()), value.map(|value| value.to_bytes(1)))
    }

    fn ids(stored: impl Iterator<Item = Stored>) -> Vec<String> {
        stored.map(|stored| stored.unwrap().0.to_string()).collect()
    }

    #[test]
    fn index_holds_exactly_the_open_transactions() {
        let view = TransactionsView(Arc::new(View::in_memory()));
        let begun = ["a", "b", "c", "d"].map(|id| record(id, Some(ONGOING)));
        view.0.commit_entries::<TransactionShard>(4, begun.into());
        let later = vec![
            record("a", Some(COMPLETE_COMMIT)),
            record("b", Some(PREPARE_COMMIT)),
            record("c", None),
            record("e", Some(ONGOING)),
            record("e", Some(EMPTY)),
        ];
        view.0.commit_entries::<TransactionShard>(9, later);
        assert_eq!(ids(view.open(None)), ["b", "d"]);
        assert_eq!(ids(view.open(Some(&"b".into()))), ["d"]);
        assert_eq!(ids(view.all(None)), ["a", "b", "d", "e"]);
        assert_eq!(ids(view.all(Some(&"b".into()))), ["d", "e"]);
        assert_eq!(view.get(&"c".into()).unwrap(), None);
    }

    #[test]
    fn malformed_record_leaves_the_previous_state() {
        let view = TransactionsView(Arc::new(View::in_memory()));
        let entries = vec![
            record("a", Some(ONGOING)),
            record("a", Some(99)),
            entry(TransactionRecord::key(&"a".into()), Some("garbage".into())),
            entry("garbage".into(), None),
        ];
        view.0.commit_entries::<TransactionShard>(4, entries);
        assert_eq!(ids(view.open(None)), ["a"]);
        assert_eq!(view.get(&"a".into()).unwrap().unwrap().state.name(), "Ongoing");
    }
}
