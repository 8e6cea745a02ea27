//! The history of transactions: Jepsen's events, and the times and producer ids that the simulator's
//! own checks need.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use client::ConsumerRecord;
use jepsen::{
    Key, Process, Record, Value,
    transactions::{Event, History, Outcome, Protocol, TransactionNumber},
};
use protocol::{ProducerEpoch, ProducerId, TopicPartition, TransactionProtocol};

use crate::{
    journal::{self, Completion},
    trace::now,
};

/// Everything that transactional clients have recorded.
#[derive(Clone, Debug, Default)]
pub(crate) struct TransactionLog {
    pub(crate) events: History,
    pub(crate) sessions: Vec<Session>,
    pub(crate) attempts: BTreeMap<TransactionNumber, Attempt>,
    /// Whether the final reads are recorded. The events cannot be checked without them.
    pub(crate) is_complete: bool,
    keys: BTreeMap<TopicPartition, Key>,
    values: i64,
}

/// One producer instance, from its InitProducerId on.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) transactional_id: String,
    pub(crate) init_sent_at: Duration,
    pub(crate) init_answered_at: Duration,
}

/// One transaction, as its producer saw it.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    /// The index of its [`Session`].
    pub(crate) session: usize,
    pub(crate) producer: (ProducerId, ProducerEpoch),
    pub(crate) began_at: Duration,
    pub(crate) commit_requested_at: Option<Duration>,
    pub(crate) outcome: Option<Outcome>,
}

impl TransactionLog {
    /// Records that a transaction of this session begins.
    pub(crate) fn begin(
        &mut self,
        session: usize,
        producer: (ProducerId, ProducerEpoch),
        protocol: TransactionProtocol,
    ) -> TransactionNumber {
        let protocol = if protocol.is_v2() { Protocol::V2 } else { Protocol::V1 };
        let id = &self.sessions[session].transactional_id;
        let number = self.events.begin(Process::Client(session as u64), id, protocol);
        let attempt = Attempt {
            session,
            producer,
            began_at: now(),
            commit_requested_at: None,
            outcome: None,
        };
        self.attempts.insert(number, attempt);
        number
    }

    pub(crate) fn request_commit(&mut self, transaction: TransactionNumber) {
        self.events.push(Event::RequestCommit { transaction });
        self.attempts.entry(transaction).and_modify(|it| it.commit_requested_at = Some(now()));
    }

    pub(crate) fn end(&mut self, transaction: TransactionNumber, outcome: Outcome) {
        journal::record_completion(match outcome {
            Outcome::Committed => Completion::Ok,
            Outcome::Aborted => Completion::Failed,
            _ => Completion::Unknown,
        });
        self.events.push(Event::End { transaction, outcome });
        self.attempts.entry(transaction).and_modify(|it| it.outcome = Some(outcome));
    }

    /// The key that stands for a partition.
    pub(crate) fn key(&mut self, partition: &TopicPartition) -> Key {
        let next = Key(i64::try_from(self.keys.len()).expect("a count fits an i64"));
        *self.keys.entry(partition.clone()).or_insert(next)
    }

    /// A value that no other record has.
    pub(crate) fn new_value(&mut self) -> Value {
        self.values += 1;
        Value(self.values)
    }

    /// The transactions that have committed, with their sessions, the latest first.
    pub(crate) fn committed(&self) -> impl Iterator<Item = (&Attempt, &Session)> {
        let committed =
            self.attempts.values().rev().filter(|it| it.outcome == Some(Outcome::Committed));
        committed.map(|attempt| (attempt, &self.sessions[attempt.session]))
    }
}

/// The bytes of a record's value.
pub(crate) fn encode(Value(value): Value) -> Bytes {
    value.to_string().into()
}

/// A consumed record in Jepsen's terms. Malformed bytes become a value that was never sent.
pub(crate) fn decode(record: &ConsumerRecord) -> Record {
    let text = record.value.as_deref().and_then(|bytes| std::str::from_utf8(bytes).ok());
    let value = Value(text.and_then(|text| text.parse().ok()).unwrap_or(-1));
    Record { offset: jepsen::Offset(record.offset.0), value }
}
