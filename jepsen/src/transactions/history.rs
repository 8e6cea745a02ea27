//! The events that clients record, and the history that orders them.

use std::fmt;

use crate::brief::list;
use crate::op::{Key, Offset, Process, Record, Value};

/// The position of an event in its history.
pub(crate) type EventIndex = usize;

/// Names one transaction of a history. A transactional id runs many transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionNumber(pub usize);

/// A consumer group that commits offsets through transactions only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Group(pub u32);

/// The transaction protocol that a producer speaks (KIP-890).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Protocol {
    /// Consecutive transactions share an epoch, so a late EndTxn can end the wrong one.
    V1,
    /// Every EndTxn bumps the epoch.
    V2,
}

/// How a transaction ended, as far as its producer knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// The commit succeeded.
    Committed,
    /// An abort succeeded.
    Aborted,
    /// Neither succeeded. This includes a commit that was fenced: an earlier attempt of the same
    /// request may have taken effect.
    Unknown,
}

/// Who polled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reader {
    /// A transaction, whose sends may depend on the records.
    Transaction(TransactionNumber),
    /// A consumer outside any transaction.
    Process(Process),
}

/// The input record from which a pipeline derived an output record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Source {
    pub group: Group,
    pub key: Key,
    pub value: Value,
}

impl Source {
    #[must_use]
    pub fn new(group: Group, key: Key, value: Value) -> Self {
        Self { group, key, value }
    }
}

/// One step of a client. Record a request before it is sent, and a result after it has arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// A producer begins a transaction. A process is one producer instance.
    Begin {
        transaction: TransactionNumber,
        process: Process,
        transactional_id: String,
        protocol: Protocol,
    },
    /// A transaction sends a value that is unique within its key. A `source` also counts as a read.
    Send { transaction: TransactionNumber, key: Key, value: Value, source: Option<Source> },
    /// An idempotent producer sends a value outside any transaction.
    PlainSend { key: Key, value: Value },
    /// A broker acknowledged a send. Optional in a transaction, whose commit implies it.
    Acknowledge { key: Key, value: Value, offset: Option<Offset> },
    /// A transaction sends a group's next offset to consume.
    SendOffset { transaction: TransactionNumber, group: Group, key: Key, offset: Offset },
    /// The producer requests the commit, after its offsets were acknowledged. Like Kafka's clients,
    /// it must send EndTxn only once every record was acknowledged too.
    RequestCommit { transaction: TransactionNumber },
    /// The producer is done with the transaction. A transaction without this event never ended,
    /// and is checked like one with an unknown outcome.
    End { transaction: TransactionNumber, outcome: Outcome },
    /// A `read_committed` poll returned records. `from` is the position before the poll, if known.
    Poll { reader: Reader, key: Key, from: Option<Offset>, records: Vec<Record> },
    /// An OffsetFetch returned a committed offset.
    FetchOffset { group: Group, key: Key, offset: Offset },
    /// Declares that a group transforms each record of an input key exactly once, from the first
    /// record on: in one transaction, into at least one record and at most one per output key.
    Pipeline { group: Group, key: Key },
    /// A whole key, read with `read_committed` once no transaction is open. Every key needs one.
    FinalRead { key: Key, records: Vec<Record> },
    /// A group's committed offset once no transaction is open. Every group and key of a
    /// [`SendOffset`](Self::SendOffset) or [`Pipeline`](Self::Pipeline) needs one.
    FinalOffset { group: Group, key: Key, offset: Option<Offset> },
    /// Evidence that the coordinator applied to `transaction` an EndTxn that the same producer had
    /// sent for the earlier `meant_for` (KAFKA-17754). Its position in the history is irrelevant.
    LateEnd { transaction: TransactionNumber, meant_for: TransactionNumber, committed: bool },
}

/// The events of all clients, in real-time order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    events: Vec<Event>,
}

impl History {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends an [`Event::Begin`]. The transaction's number is the position of that event.
    pub fn begin(
        &mut self,
        process: Process,
        transactional_id: &str,
        protocol: Protocol,
    ) -> TransactionNumber {
        let transaction = TransactionNumber(self.events.len());
        let transactional_id = transactional_id.to_owned();
        self.push(Event::Begin { transaction, process, transactional_id, protocol });
        transaction
    }

    pub fn push(&mut self, event: Event) {
        self.events.push(event);
    }

    #[must_use]
    pub fn events(&self) -> &[Event] {
        &self.events
    }
}

impl FromIterator<Event> for History {
    fn from_iter<I: IntoIterator<Item = Event>>(events: I) -> Self {
        Self { events: events.into_iter().collect() }
    }
}

impl fmt::Display for TransactionNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "T{}", self.0)
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// One line, with long lists of records abbreviated.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Begin { transaction, process, transactional_id: id, protocol } => {
                write!(f, "{transaction} begins: process {process}, id {id:?}, {protocol:?}")
            }
            Self::Send { transaction, key, value, source } => {
                write!(f, "{transaction} sends {value} to key {key}")?;
                source.map_or(Ok(()), |Source { group, key, value }| {
                    write!(f, ", for group {group} from {value} of key {key}")
                })
            }
            Self::PlainSend { key, value } => write!(f, "a producer sends {value} to key {key}"),
            Self::Acknowledge { key, value, offset } => {
                write!(f, "{value} of key {key} is acknowledged")?;
                offset.map_or(Ok(()), |offset| write!(f, " at offset {offset}"))
            }
            Self::SendOffset { transaction, group, key, offset } => {
                write!(f, "{transaction} sends offset {offset} of key {key} for group {group}")
            }
            Self::RequestCommit { transaction } => write!(f, "{transaction} requests its commit"),
            Self::End { transaction, outcome } => write!(f, "{transaction} ends: {outcome:?}"),
            Self::Poll { reader, key, from, records } => {
                match reader {
                    Reader::Transaction(transaction) => write!(f, "{transaction} polls key {key}"),
                    Reader::Process(process) => write!(f, "process {process} polls key {key}"),
                }?;
                from.map_or(Ok(()), |from| write!(f, " from offset {from}"))?;
                write_records(f, records)
            }
            Self::FetchOffset { group, key, offset } => {
                write!(f, "group {group} has offset {offset} of key {key}")
            }
            Self::Pipeline { group, key } => write!(f, "group {group} transforms key {key}"),
            Self::FinalRead { key, records } => {
                write!(f, "final read of key {key}")?;
                write_records(f, records)
            }
            Self::FinalOffset { group, key, offset } => {
                write!(f, "final offset of key {key} for group {group}: ")?;
                match offset {
                    Some(offset) => offset.fmt(f),
                    None => f.write_str("none"),
                }
            }
            Self::LateEnd { transaction, meant_for, committed } => {
                let end = if *committed { "commit" } else { "abort" };
                write!(f, "the late {end} of {meant_for} ends {transaction}")
            }
        }
    }
}

fn write_records(f: &mut fmt::Formatter<'_>, records: &[Record]) -> fmt::Result {
    struct Shown<'h>(&'h Record);

    impl fmt::Display for Shown<'_> {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "{}@{}", self.0.value, self.0.offset)
        }
    }

    f.write_str(": [")?;
    list(f, &records.iter().map(Shown).collect::<Vec<_>>(), records.len())?;
    f.write_str("]")
}
