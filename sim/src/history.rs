//! The client history: the invocations and completions of all client operations, in order.
//!
//! As in Jepsen, a process has at most one operation in flight. A producer with several records in
//! flight therefore uses several processes, from a [`ProcessPool`].

pub(crate) mod transactions;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use client::Acks;
use protocol::{ErrorCode, Offset, TopicName, TopicPartition, sync::Mutex};

use self::transactions::TransactionLog;
use crate::{
    journal::{self, Completion},
    trace::now,
};

/// A logical process. The id is unique in a run and belongs to one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProcessId(pub(crate) u32);

/// One entry of the history: the invocation or the completion of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Op {
    /// The process that performs the operation.
    pub(crate) process: ProcessId,
    /// The time since the start of the run.
    pub(crate) at: Duration,
    /// The type of the entry.
    pub(crate) kind: Kind,
    /// The operation.
    pub(crate) action: ClientAction,
}

/// Jepsen's entry types: an invocation, or one of three outcomes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The operation starts.
    Invoke,
    /// The operation succeeded.
    Ok,
    /// The operation definitely had no effect.
    Fail(Reason),
    /// The outcome is unknown: the operation may have taken effect, or may still do so.
    Info(Reason),
}

/// The error of a failed or indeterminate operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reason {
    /// The broker's error code, if there is one.
    pub(crate) code: Option<ErrorCode>,
    /// The error message.
    pub(crate) text: String,
}

impl Reason {
    /// Converts an error of the client library.
    #[must_use]
    pub(crate) fn of(error: &client::Error) -> Self {
        Self { code: error.code(), text: error.to_string() }
    }
}

/// A client operation, with its arguments and results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClientAction {
    /// Produces a record.
    Send {
        /// The target partition, if known.
        partition: Option<TopicPartition>,
        /// The record's value, unique in the run.
        value: Bytes,
        /// The offset, if the produce response reported one.
        offset: Option<Offset>,
        /// The producer's settings.
        mode: ProducerMode,
    },
    /// Polls for records.
    Poll {
        /// The records returned, in order.
        records: Vec<(TopicPartition, Offset, Bytes)>,
    },
    /// Assigns partitions to a consumer.
    Assign {
        /// The complete new assignment.
        partitions: Vec<TopicPartition>,
        /// Whether the consumer seeks to the beginning of each partition.
        from_the_beginning: bool,
    },
    /// Lists the latest offsets of partitions.
    LatestOffsets {
        /// For each partition, the offset after the last readable record.
        ends: BTreeMap<TopicPartition, Offset>,
    },
}

impl ClientAction {
    /// Applies `log_of` to every partition that the operation names.
    fn map_partitions(self, log_of: impl Fn(TopicPartition) -> TopicPartition) -> Self {
        match self {
            Self::Send { partition, value, offset, mode } => {
                Self::Send { partition: partition.map(log_of), value, offset, mode }
            }
            Self::Poll { records } => {
                let record = |(at, offset, value)| (log_of(at), offset, value);
                Self::Poll { records: records.into_iter().map(record).collect() }
            }
            Self::Assign { partitions, from_the_beginning } => {
                let partitions = partitions.into_iter().map(log_of).collect();
                Self::Assign { partitions, from_the_beginning }
            }
            Self::LatestOffsets { ends } => {
                let ends = ends.into_iter().map(|(at, end)| (log_of(at), end)).collect();
                Self::LatestOffsets { ends }
            }
        }
    }
}

/// The producer settings that determine a record's guarantees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProducerMode {
    /// The `acks` setting.
    pub(crate) acks: Acks,
    /// Whether the producer is idempotent, so that a record appears at most once.
    pub(crate) is_idempotent: bool,
}

/// The acknowledgements that guarantee durability on a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum DurabilityGuarantee {
    /// Records acknowledged with acks=all are durable.
    #[default]
    AcksAll,
    /// Records acknowledged with acks=1 are durable too: the leader never changes and loses no
    /// data.
    AcksLeader,
    /// No guarantee: acknowledged records, and even consumed ones, may be lost.
    Nothing,
}

/// The recorded operations, and the guarantees to check them against.
#[derive(Clone, Debug, Default)]
pub(crate) struct HistoryLog {
    /// The entries, in the order of recording.
    pub(crate) ops: Vec<Op>,
    processes: u32,
    /// The number of times that each topic was deleted and recreated.
    recreations: BTreeMap<TopicName, u32>,
    guarantees: BTreeMap<TopicName, DurabilityGuarantee>,
    read_to_the_end: BTreeSet<TopicPartition>,
    pub(crate) transactions: TransactionLog,
}

impl HistoryLog {
    /// The guarantee of a topic. The default is [`DurabilityGuarantee::AcksAll`].
    #[must_use]
    pub(crate) fn guarantee_of(&self, topic: &TopicName) -> DurabilityGuarantee {
        self.guarantees.get(topic).copied().unwrap_or_default()
    }

    /// Sets the guarantee of a topic. Call it before the topic is used.
    pub(crate) fn set_guarantee(&mut self, topic: &TopicName, guarantee: DurabilityGuarantee) {
        let topic = self.incarnation_name(topic);
        self.guarantees.insert(topic, guarantee);
    }

    /// Records that these partitions were read to their ends after the last send.
    pub(crate) fn mark_read_to_end(&mut self, partitions: &[TopicPartition]) {
        let logs: Vec<_> = partitions.iter().map(|at| self.log_of(at.clone())).collect();
        self.read_to_the_end.extend(logs);
    }

    fn add(&mut self, process: ProcessId, kind: Kind, operation: ClientAction) {
        let operation = operation.map_partitions(|partition| self.log_of(partition));
        if let (Kind::Invoke, ClientAction::Send { partition, .. }) = (&kind, &operation) {
            // A new record invalidates an earlier read to the end.
            match partition {
                Some(partition) => drop(self.read_to_the_end.remove(partition)),
                None => self.read_to_the_end.clear(),
            }
        }
        match kind {
            Kind::Invoke => {}
            Kind::Ok => journal::record_completion(Completion::Ok),
            Kind::Fail(_) => journal::record_completion(Completion::Failed),
            Kind::Info(_) => journal::record_completion(Completion::Unknown),
        }
        self.ops.push(Op { process, at: now(), kind, action: operation });
    }

    /// The history's name for the current incarnation of a topic: `orders`, then `orders#2` after
    /// it was recreated.
    fn incarnation_name(&self, topic: &TopicName) -> TopicName {
        match self.recreations.get(topic) {
            Some(count) => TopicName::from(format!("{topic}#{}", count + 1).as_str()),
            None => topic.clone(),
        }
    }

    fn log_of(&self, TopicPartition { topic, partition }: TopicPartition) -> TopicPartition {
        TopicPartition { topic: self.incarnation_name(&topic), partition }
    }

    /// Whether a partition was read to its end after the last send.
    #[must_use]
    pub(crate) fn is_read_to_the_end(&self, partition: &TopicPartition) -> bool {
        self.read_to_the_end.contains(partition)
    }
}

/// The history of a run, as it is being recorded. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct History(Arc<Mutex<HistoryLog>>);

impl History {
    /// Allocates a new process id.
    #[must_use]
    pub(crate) fn new_process(&self) -> ProcessId {
        let mut log = self.log();
        log.processes += 1;
        ProcessId(log.processes)
    }

    /// Sets the guarantee of a topic. Call it before the topic is used.
    pub(crate) fn set_guarantee(&self, topic: &TopicName, guarantee: DurabilityGuarantee) {
        self.log().set_guarantee(topic, guarantee);
    }

    /// Records that these partitions were read to their ends after the last send.
    pub(crate) fn mark_read_to_end(&self, partitions: &[TopicPartition]) {
        self.log().mark_read_to_end(partitions);
    }

    /// Records that a topic was deleted and recreated, so that later operations on its name refer
    /// to new logs. Call it before any client uses the new topic.
    pub(crate) fn mark_recreated(&self, topic: &TopicName) {
        *self.log().recreations.entry(topic.clone()).or_default() += 1;
    }

    /// Records an invocation or a completion.
    pub(crate) fn record(&self, process: ProcessId, kind: Kind, operation: ClientAction) {
        self.log().add(process, kind, operation);
    }

    /// Records the invocation and the success of an instantaneous operation.
    pub(crate) fn record_completed(&self, process: ProcessId, operation: ClientAction) {
        self.record(process, Kind::Invoke, operation.clone());
        self.record(process, Kind::Ok, operation);
    }

    /// Reads or extends the history of transactions.
    pub(crate) fn transactions<T>(&self, access: impl FnOnce(&mut TransactionLog) -> T) -> T {
        access(&mut self.log().transactions)
    }

    /// Takes everything recorded so far, and leaves the history empty.
    #[must_use]
    pub(crate) fn take(&self) -> HistoryLog {
        std::mem::take(&mut self.log())
    }

    fn log(&self) -> MutexGuard<'_, HistoryLog> {
        self.0.lock()
    }
}

/// The processes of one client. The pool grows to the client's peak number of concurrent
/// operations.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProcessPool(Arc<Mutex<Vec<ProcessId>>>);

impl ProcessPool {
    /// Takes an idle process, or allocates one.
    #[must_use]
    pub(crate) fn acquire(&self, history: &History) -> ProcessId {
        self.idle().pop().unwrap_or_else(|| history.new_process())
    }

    /// Returns a process whose operation has completed with a known outcome.
    pub(crate) fn release(&self, process: ProcessId) {
        self.idle().push(process);
    }

    fn idle(&self) -> MutexGuard<'_, Vec<ProcessId>> {
        self.0.lock()
    }
}
