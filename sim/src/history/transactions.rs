//! The history of transactions: Jepsen's events, and the times and producer ids that the simulator's
//! own checks need.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use client::ConsumerRecord;
use jepsen::{
    Key, Process, Record, Value,
    transactions::{Event, History, Outcome, Protocol, TransactionNumber},
};
use protocol::{Offset, ProducerEpoch, ProducerId, TopicPartition, TransactionProtocol};

use crate::{
    journal::{self, Completion},
    trace::now,
};

/// The records that a `read_committed` consumer gets from each partition.
pub(crate) type Reads = BTreeMap<TopicPartition, Vec<Record>>;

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

    pub(crate) fn final_reads(&self) -> Reads {
        let reads = self.events.events().iter().filter_map(|event| match event {
            Event::FinalRead { key, records } => {
                Some((self.partition_of(*key)?.clone(), records.clone()))
            }
            _ => None,
        });
        reads.collect()
    }

    /// The history of a cluster that is restored from a backup, and then has these records and these committed offsets.
    /// The backup began after `earlier_events` events, so only those promise anything.
    pub(crate) fn restored(
        &self,
        earlier_events: usize,
        reads: &Reads,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Self {
        let present: BTreeSet<Value> =
            reads.values().flatten().map(|record| record.value).collect();

        let restored = |(index, event): (usize, &Event)| match *event {
            Event::Poll { .. } | Event::FetchOffset { .. } => None,
            Event::Acknowledge { .. } if index >= earlier_events => None,
            Event::End { transaction, outcome: Outcome::Committed } if index >= earlier_events => {
                Some(Event::End { transaction, outcome: Outcome::Unknown })
            }
            // A source counts as a read, but only a restored output needs its input. The read of a restored
            // input stays: it names the transaction whose output a late EndTxn has split from its offsets.
            Event::Send { transaction, key, value, source: Some(source) }
                if !present.contains(&value) && !present.contains(&source.value) =>
            {
                Some(Event::Send { transaction, key, value, source: None })
            }
            Event::FinalRead { key, .. } => {
                Some(Event::FinalRead { key, records: reads.get(self.partition_of(key)?)?.clone() })
            }
            Event::FinalOffset { group, key, .. } => {
                let offset = offsets.get(self.partition_of(key)?);
                let offset = offset.map(|offset| jepsen::Offset(offset.0));
                Some(Event::FinalOffset { group, key, offset })
            }
            _ => Some(event.clone()),
        };

        let events = self.events.events().iter().enumerate().filter_map(restored).collect();
        Self { events, is_complete: self.is_complete, ..Self::default() }
    }

    fn partition_of(&self, key: Key) -> Option<&TopicPartition> {
        self.keys.iter().find(|(_, known)| **known == key).map(|(partition, _)| partition)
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

#[cfg(test)]
mod tests {
    use jepsen::transactions::{Anomaly, Group, Source, check};
    use protocol::PartitionIndex;

    use super::*;

    /// Whether the checker accepts a restore with the first `count` of a committed transaction's two records.
    fn is_accepted(has_committed_earlier: bool, count: usize) -> bool {
        let mut log = TransactionLog::default();
        let transaction = log.events.begin(Process::Client(0), "transfers", Protocol::V2);
        let mut reads = Reads::new();
        for index in 0..2 {
            let at = TopicPartition { topic: "orders".into(), partition: PartitionIndex(index) };
            let (key, value) = (log.key(&at), log.new_value());
            log.events.push(Event::Send { transaction, key, value, source: None });
            reads.insert(at, vec![Record { offset: jepsen::Offset(0), value }]);
        }

        log.events.push(Event::RequestCommit { transaction });
        log.events.push(Event::End { transaction, outcome: Outcome::Committed });
        let earlier_events = log.events.events().len() - usize::from(!has_committed_earlier);
        for (at, records) in &reads {
            let key = log.key(at);
            log.events.push(Event::FinalRead { key, records: records.clone() });
        }
        assert_eq!(log.final_reads(), reads);

        reads.values_mut().skip(count).for_each(Vec::clear);
        let restored = log.restored(earlier_events, &reads, &BTreeMap::new());
        check(&restored.events).errors.is_empty()
    }

    #[test]
    fn transaction_that_commits_during_a_backup_is_whole_or_absent() {
        assert_eq!([0, 1, 2].map(|count| is_accepted(false, count)), [true, false, true]);
    }

    #[test]
    fn transaction_that_commits_before_a_backup_is_whole() {
        assert_eq!([0, 1, 2].map(|count| is_accepted(true, count)), [false, false, true]);
    }

    /// The errors of a restore without the output of an aborted transaction, which has read one input record.
    fn errors_without_output(is_consumed: bool, has_late_commit: bool) -> Vec<Anomaly> {
        let mut log = TransactionLog::default();
        let [input, output] = ["input", "output"]
            .map(|topic| TopicPartition { topic: topic.into(), partition: PartitionIndex(0) });
        let (group, key, value) = (Group(0), log.key(&input), log.new_value());
        let (output_key, output_value) = (log.key(&output), log.new_value());
        let records = vec![Record { offset: jepsen::Offset(0), value }];
        log.events.push(Event::Pipeline { group, key });
        log.events.push(Event::PlainSend { key, value });

        let meant_for = log.events.begin(Process::Client(0), "copier", Protocol::V1);
        log.events.push(Event::RequestCommit { transaction: meant_for });
        log.events.push(Event::End { transaction: meant_for, outcome: Outcome::Committed });

        let transaction = log.events.begin(Process::Client(0), "copier", Protocol::V1);
        let (source, offset) = (Some(Source::new(group, key, value)), jepsen::Offset(1));
        log.events.push(Event::Send { transaction, key: output_key, value: output_value, source });
        log.events.push(Event::SendOffset { transaction, group, key, offset });
        log.events.push(Event::End { transaction, outcome: Outcome::Aborted });
        if has_late_commit {
            log.events.push(Event::LateEnd { transaction, meant_for, committed: true });
        }

        log.events.push(Event::FinalRead { key, records: records.clone() });
        log.events.push(Event::FinalRead { key: output_key, records: Vec::new() });
        log.events.push(Event::FinalOffset { group, key, offset: Some(offset) });

        let mut reads = Reads::from([(input.clone(), Vec::new()), (output, Vec::new())]);
        let mut offsets = BTreeMap::new();
        if is_consumed {
            reads.insert(input.clone(), records);
            offsets.insert(input, Offset(1));
        }
        let restored = log.restored(0, &reads, &offsets);
        check(&restored.events).errors.into_keys().collect()
    }

    #[test]
    fn only_a_late_end_txn_excuses_skipped_input_in_a_backup() {
        assert_eq!(errors_without_output(true, true), []);
        assert!(errors_without_output(true, false).contains(&Anomaly::SkippedInput));
    }

    #[test]
    fn backup_may_lack_an_input_together_with_its_output() {
        assert_eq!(errors_without_output(false, false), []);
    }
}
