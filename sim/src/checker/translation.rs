//! Translates the simulator's history to Jepsen's format.
//!
//! Logs become keys and record values become integers, both numbered in order of first appearance.
//! An acknowledgement that guarantees nothing becomes `info`, after which the client continues as a
//! new process, as after a timeout.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::Result;
use bytes::Bytes;
use client::Acks;
use jepsen::{Action, Key, Mop, Pending, Polled, Record, Recorder, Thread, Value};
use protocol::TopicPartition;

use crate::history::{ClientAction, DurabilityGuarantee, HistoryLog, Kind, Op, ProcessId, Reason};

/// A Jepsen history, and the meaning of its keys and values.
#[derive(Debug)]
pub(super) struct Translation {
    pub(super) history: jepsen::History,
    /// Indexed by key.
    partitions: Vec<TopicPartition>,
    /// The values sent by idempotent producers.
    idempotent: BTreeSet<Value>,
}

impl Translation {
    pub(super) fn of(log: &HistoryLog) -> Result<Self> {
        let mut translator = Translator::new(log);
        for op in &log.ops {
            translator.add(op);
        }
        translator.finish()
    }

    /// The partition that a key stands for.
    pub(super) fn partition(&self, Key(key): Key) -> &TopicPartition {
        let index = usize::try_from(key).expect("keys are not negative");
        &self.partitions[index]
    }

    /// Whether a value may appear at most once.
    pub(super) fn is_idempotent(&self, value: Value) -> bool {
        self.idempotent.contains(&value)
    }
}

struct Translator<'a> {
    log: &'a HistoryLog,
    recorder: Recorder,
    pending: BTreeMap<ProcessId, Pending>,
    keys: BTreeMap<&'a TopicPartition, Key>,
    values: BTreeMap<&'a Bytes, Value>,
    /// The partitions of the records for which the producer's partitioner made the choice.
    inferred_partitions: BTreeMap<&'a Bytes, &'a TopicPartition>,
    idempotent: BTreeSet<Value>,
}

impl<'a> Translator<'a> {
    fn new(log: &'a HistoryLog) -> Self {
        let processes = log.ops.iter().map(|op| op.process.0).max().unwrap_or(0);
        Self {
            log,
            recorder: Recorder::new(u64::from(processes) + 1),
            pending: BTreeMap::new(),
            keys: BTreeMap::new(),
            values: BTreeMap::new(),
            inferred_partitions: inferred_partitions(&log.ops),
            idempotent: BTreeSet::new(),
        }
    }

    fn add(&mut self, op: &'a Op) {
        let time = nanos(op.at);
        if op.kind == Kind::Invoke {
            if let Some(action) = self.invocation(&op.action) {
                let thread = Thread(u64::from(op.process.0));
                let pending = self.recorder.invoke(thread, time, action);
                self.pending.insert(op.process, pending);
            }
            return;
        }
        // A send whose partition never became known is left out.
        let Some(mut pending) = self.pending.remove(&op.process) else { return };
        match &op.kind {
            Kind::Ok if self.lacks_guarantee(&op.action) => {
                pending.error("the acks setting does not guarantee durability");
                self.recorder.info(pending, time);
            }
            Kind::Ok => {
                self.add_results(&mut pending, &op.action);
                self.recorder.ok(pending, time);
            }
            Kind::Fail(Reason { text, .. }) => {
                pending.error(text);
                self.recorder.fail(pending, time);
            }
            Kind::Info(Reason { text, .. }) => {
                pending.error(text);
                self.recorder.info(pending, time);
            }
            Kind::Invoke => unreachable!("handled above"),
        }
    }

    /// The invocation of an operation. `None` for a send whose partition is unknown.
    fn invocation(&mut self, operation: &'a ClientAction) -> Option<Action> {
        Some(match operation {
            ClientAction::Send { partition, value, mode, .. } => {
                let target =
                    partition.as_ref().or_else(|| self.inferred_partitions.get(value).copied())?;
                let (key, value) = (self.key(target), self.value(value));
                if mode.is_idempotent {
                    self.idempotent.insert(value);
                }
                Action::Send(vec![Mop::send(key, value)])
            }
            ClientAction::Poll { .. } => Action::Poll(vec![Mop::Poll(None)]),
            ClientAction::Assign { partitions, from_the_beginning } => Action::Assign {
                keys: partitions.iter().map(|partition| self.key(partition)).collect(),
                seek_to_beginning: *from_the_beginning,
            },
            ClientAction::LatestOffsets { .. } => Action::LatestOffsets(BTreeMap::new()),
        })
    }

    /// Adds the results of a successful operation.
    fn add_results(&mut self, pending: &mut Pending, operation: &'a ClientAction) {
        match operation {
            ClientAction::Send { offset, .. } => {
                if let Some(offset) = offset {
                    pending.sent(0, jepsen::Offset(offset.0));
                }
            }
            ClientAction::Poll { records } => {
                let mut polled = Polled::new();
                for (partition, offset, value) in records {
                    let record =
                        Record { offset: jepsen::Offset(offset.0), value: self.value(value) };
                    polled.entry(self.key(partition)).or_default().push(record);
                }
                pending.polled(0, polled);
            }
            ClientAction::Assign { .. } => {}
            ClientAction::LatestOffsets { ends } => {
                for (partition, end) in ends {
                    pending.latest(self.key(partition), jepsen::Offset(end.0));
                }
            }
        }
    }

    /// Whether a send's `acks` is too weak for the topic's guarantee.
    fn lacks_guarantee(&self, operation: &ClientAction) -> bool {
        let ClientAction::Send { partition: Some(partition), mode, .. } = operation else {
            return false;
        };
        match self.log.guarantee_of(&partition.topic) {
            DurabilityGuarantee::AcksAll => mode.acks != Acks::All,
            DurabilityGuarantee::AcksLeader => mode.acks == Acks::None,
            DurabilityGuarantee::Nothing => true,
        }
    }

    fn key(&mut self, partition: &'a TopicPartition) -> Key {
        let next = number(self.keys.len());
        *self.keys.entry(partition).or_insert(Key(next))
    }

    fn value(&mut self, value: &'a Bytes) -> Value {
        let next = number(self.values.len());
        *self.values.entry(value).or_insert(Value(next))
    }

    fn finish(self) -> Result<Translation> {
        let end = self.log.ops.last().map_or(Duration::ZERO, |op| op.at);
        let mut keys: Vec<_> = self.keys.into_iter().collect();
        keys.sort_by_key(|(_, key)| *key);
        Ok(Translation {
            history: self.recorder.finish(nanos(end))?,
            partitions: keys.into_iter().map(|(partition, _)| partition.clone()).collect(),
            idempotent: self.idempotent,
        })
    }
}

/// The partitions, as far as responses reveal them, of the records that were sent without one.
fn inferred_partitions(ops: &[Op]) -> BTreeMap<&Bytes, &TopicPartition> {
    let unassigned = ops.iter().filter_map(|op| match &op.action {
        ClientAction::Send { partition: None, value, .. } => Some(value),
        _ => None,
    });
    let unassigned: BTreeSet<&Bytes> = unassigned.collect();
    let mut inferred_partitions = BTreeMap::new();
    if unassigned.is_empty() {
        return inferred_partitions;
    }
    for op in ops {
        match &op.action {
            ClientAction::Send { partition: Some(partition), value, .. }
                if unassigned.contains(value) =>
            {
                inferred_partitions.insert(value, partition);
            }
            ClientAction::Poll { records } => {
                for (partition, _, value) in records {
                    inferred_partitions.entry(value).or_insert(partition);
                }
            }
            _ => {}
        }
    }
    inferred_partitions
}

fn number(count: usize) -> i64 {
    i64::try_from(count).expect("a count fits an i64")
}

fn nanos(time: Duration) -> i64 {
    i64::try_from(time.as_nanos()).expect("a run's nanoseconds fit an i64")
}
