//! One entry of a history: an invocation or completion by a client or the nemesis.

use std::{collections::BTreeMap, fmt};

use crate::edn::{Edn, Name};

/// A partition of a topic. Clients map topics and partitions to keys, one to one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(pub i64);

/// A record's payload: a number that is sent to its key only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value(pub i64);

/// A record's offset in its partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Offset(pub i64);

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// One record as a poll returned it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record {
    pub offset: Offset,
    pub value: Value,
}

/// The records returned by one consumer poll, by key.
pub type Polled = BTreeMap<Key, Vec<Record>>;

/// Jepsen's `:type`: an invocation, or the outcome of a completion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Invoke,
    /// The operation took effect.
    Ok,
    /// The operation definitely did not take effect.
    Fail,
    /// The outcome is indeterminate, and the process ends. Also used for all nemesis operations.
    Info,
}

/// Jepsen's `:process`: the actor of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Process {
    /// One producer and one consumer. Replacing either starts a new process.
    Client(u64),
    /// The fault injector.
    Nemesis,
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client(id) => id.fmt(f),
            Self::Nemesis => f.write_str("nemesis"),
        }
    }
}

/// A micro-operation: one send or poll within an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mop {
    /// A send. The offset is set once a broker has reported it.
    Send { key: Key, value: Value, offset: Option<Offset> },
    /// A poll; `None` until it returns.
    Poll(Option<Polled>),
}

impl Mop {
    /// A send at invocation, without an offset.
    #[must_use]
    pub fn send(key: Key, value: Value) -> Self {
        Self::Send { key, value, offset: None }
    }
}

/// The function and arguments of an operation: Jepsen's `:f` and `:value`.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Subscribes to the topics of these keys, replacing the previous subscription.
    Subscribe(Vec<Key>),
    /// Assigns exactly these keys, replacing the previous assignment. Retained keys keep their
    /// positions, unless `seek_to_beginning` is set.
    Assign { keys: Vec<Key>, seek_to_beginning: bool },
    /// Sends only.
    Send(Vec<Mop>),
    /// Polls only.
    Poll(Vec<Mop>),
    /// Sends and polls.
    Txn(Vec<Mop>),
    /// Tears the client down. Always completes as [`Kind::Info`].
    Crash,
    /// Debugging output that no checker reads.
    DebugTopicPartitions(Edn),
    /// Requests each partition's latest offset: the one after the last record visible to consumers.
    /// An extension that Jepsen's checker ignores.
    LatestOffsets(BTreeMap<Key, Option<Offset>>),
    /// A nemesis operation, or any other that the checkers ignore.
    Other { f: Name, value: Edn },
}

impl Action {
    /// Jepsen's `:f`, without the colon.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Subscribe(_) => "subscribe",
            Self::Assign { .. } => "assign",
            Self::Send(_) => "send",
            Self::Poll(_) => "poll",
            Self::Txn(_) => "txn",
            Self::Crash => "crash",
            Self::DebugTopicPartitions(_) => "debug-topic-partitions",
            Self::LatestOffsets(_) => "latest-offsets",
            Self::Other { f, .. } => f.as_str(),
        }
    }

    /// The micro-operations; empty for actions other than send, poll and txn.
    #[must_use]
    pub fn mops(&self) -> &[Mop] {
        match self {
            Self::Send(mops) | Self::Poll(mops) | Self::Txn(mops) => mops,
            _ => &[],
        }
    }

    pub(crate) fn mops_mut(&mut self) -> &mut [Mop] {
        match self {
            Self::Send(mops) | Self::Poll(mops) | Self::Txn(mops) => mops,
            _ => &mut [],
        }
    }

    /// Whether this is a send, poll or txn.
    #[must_use]
    pub fn is_transactional(&self) -> bool {
        matches!(self, Self::Send(_) | Self::Poll(_) | Self::Txn(_))
    }
}

/// One entry of a history.
#[derive(Debug, Clone, PartialEq)]
pub struct Op {
    /// The position in the history, from 0.
    pub index: usize,
    /// Nanoseconds since the start of the test.
    pub time: i64,
    pub kind: Kind,
    pub process: Process,
    pub action: Action,
    /// The poll timeout, in milliseconds.
    pub poll_ms: Option<i64>,
    /// For each rebalance during the operation, the keys whose assignment changed.
    pub rebalance_log: Vec<Vec<Key>>,
    /// The error of a failed or indeterminate operation.
    pub error: Option<Edn>,
}

impl Op {
    /// Creates an operation without the optional fields.
    #[must_use]
    pub fn new(index: usize, time: i64, kind: Kind, process: Process, action: Action) -> Self {
        let rebalance_log = Vec::new();
        Self { index, time, kind, process, action, poll_ms: None, rebalance_log, error: None }
    }

    /// Every send with its offset, if known, in order.
    pub fn sends(&self) -> impl Iterator<Item = (Key, Value, Option<Offset>)> {
        self.action.mops().iter().filter_map(|mop| match mop {
            Mop::Send { key, value, offset } => Some((*key, *value, *offset)),
            Mop::Poll(_) => None,
        })
    }

    /// The result of each poll, in order.
    pub fn polls(&self) -> impl Iterator<Item = &Polled> {
        self.action.mops().iter().filter_map(|mop| match mop {
            Mop::Poll(polled) => polled.as_ref(),
            Mop::Send { .. } => None,
        })
    }

    /// Every polled record. Within a key, records are in the order in which the process saw them.
    pub fn reads(&self) -> impl Iterator<Item = (Key, Record)> {
        self.polls()
            .flatten()
            .flat_map(|(key, records)| records.iter().map(|record| (*key, *record)))
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.kind == Kind::Ok
    }
}
