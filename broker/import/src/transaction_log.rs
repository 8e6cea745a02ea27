//! Replays a partition of `__transaction_state`, for its unfinished transactions and its highest
//! producer id. Transactional ids are not imported: each gets a new producer id at its next use.

use std::collections::BTreeMap;

use protocol::{
    ProducerId, TopicPartition, TransactionalId, Versioned as _,
    transaction_record::{TransactionLogKey, TransactionLogValue},
};

use crate::{Problem, scan::LogEntry};

#[derive(Debug, Default)]
pub(crate) struct TransactionLog {
    /// The state of each id whose transaction is not complete.
    unfinished: BTreeMap<TransactionalId, &'static str>,
    pub(crate) producer_id_max: ProducerId,
}

impl TransactionLog {
    pub(crate) fn apply(&mut self, entry: LogEntry) -> Result<(), String> {
        let LogEntry::Record(record, _) = entry else { return Ok(()) };
        let key = TransactionLogKey::from_bytes(record.key.unwrap_or_default());
        let id = key.map_err(|error| error.to_string())?.transactional_id;
        self.unfinished.remove(&id);
        let Some(value) = record.value else { return Ok(()) };
        let value = TransactionLogValue::from_bytes(value).map_err(|error| error.to_string())?;
        let ids = [value.producer_id, value.previous_producer_id, value.next_producer_id];
        self.producer_id_max = ids.into_iter().fold(self.producer_id_max, Ord::max);
        let state = match value.transaction_status {
            // Empty, CompleteCommit, CompleteAbort and Dead.
            0 | 4 | 5 | 6 => return Ok(()),
            1 => "Ongoing",
            2 => "PrepareCommit",
            3 => "PrepareAbort",
            7 => "PrepareEpochFence",
            other => return Err(format!("unknown transaction state {other}")),
        };
        self.unfinished.insert(id, state);
        Ok(())
    }

    pub(crate) fn problems(&self, partition: &TopicPartition) -> impl Iterator<Item = Problem> {
        self.unfinished.iter().map(|(id, state)| Problem::UnfinishedTransaction {
            partition: partition.clone(),
            id: id.as_str().to_owned(),
            state,
        })
    }
}

#[cfg(test)]
mod tests {
    use protocol::{Offset, Timestamp, records::Record};

    use super::*;
    use crate::fixture::partition;

    fn entry(id: &str, status: Option<i8>, producer: i64) -> LogEntry {
        let value = status.map(|transaction_status| TransactionLogValue {
            transaction_status,
            next_producer_id: ProducerId(producer),
            ..TransactionLogValue::default()
        });
        let record = Record {
            offset: Offset(0),
            timestamp: Timestamp(0),
            key: Some(TransactionLogKey { transactional_id: id.into() }.to_bytes(0)),
            value: value.map(|value| value.to_bytes(1)),
            headers: Vec::new(),
        };
        LogEntry::Record(record, None)
    }

    #[test]
    fn last_state_of_each_id_decides() {
        let mut log = TransactionLog::default();
        for (id, status) in [("done", Some(4)), ("prepared", Some(2)), ("expired", None)] {
            log.apply(entry(id, Some(1), 9000)).unwrap();
            log.apply(entry(id, status, 3)).unwrap();
        }
        let (id, state) = ("prepared".to_owned(), "PrepareCommit");
        let expected = Problem::UnfinishedTransaction { partition: partition(), id, state };
        assert_eq!(Vec::from_iter(log.problems(&partition())), [expected]);
        assert_eq!(log.producer_id_max, ProducerId(9000));
        assert!(log.apply(entry("newer", Some(8), 0)).is_err());
    }
}
