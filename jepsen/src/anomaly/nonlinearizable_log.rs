//! Nonlinearizable log: a key did not behave as a single log in real-time order.
//!
//! A log of unique values whose sends return offsets is linearizable if and only if
//!
//! 1. no offset holds two values, and no value appears at two offsets;
//! 2. a send gets an offset beyond everything observed before its invocation: completed sends,
//!    polled records and reported latest offsets;
//! 3. a poll omits no acknowledged record between those that it returns, nor before its first one
//!    if the process reads from the beginning;
//! 4. no poll returns a value whose send was invoked after the poll completed;
//! 5. a reported latest offset is not below anything observed before the request's invocation.
//!
//! One pass in history order checks conditions 2 to 5. Condition 1 is reported as inconsistent
//! offsets and duplicates instead. A poll may return fewer records than exist, or none, since
//! consumers may lag. Retention and compaction violate the conditions, so this checker doesn't
//! apply to topics that use them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound::{Excluded, Unbounded};

use crate::brief::Brief;
use crate::facts::Facts;
use crate::history::History;
use crate::op::{Action, Key, Kind, Offset, Op, Process, Record, Value};

/// A lower bound on a log's end offset, and the operation that established it.
#[derive(Debug, Clone, Copy)]
pub struct Known<'h> {
    /// The offset after the last known record.
    pub end: Offset,
    /// The completed operation that observed this bound.
    pub from: &'h Op,
}

/// A violated linearizability condition, with its evidence.
#[derive(Debug, Clone)]
pub enum NonlinearizableLog<'h> {
    /// Condition 2: a value got an offset below the end known at its invocation.
    SentBefore { key: Key, value: Value, offset: Offset, writer: &'h Op, known: Known<'h> },
    /// Condition 3: a poll omitted an acknowledged value.
    LeftOut { key: Key, value: Value, offset: Offset, writer: &'h Op, reader: &'h Op },
    /// Condition 4: the send was invoked after the poll completed.
    NotYetSent { key: Key, value: Value, offset: Offset, writer: &'h Op, reader: &'h Op },
    /// Condition 5: a latest offset is below the end known at its invocation.
    EndedBefore { key: Key, latest: Offset, asked: &'h Op, known: Known<'h> },
}

pub(super) fn find<'h>(facts: &Facts<'h>) -> Vec<NonlinearizableLog<'h>> {
    let history = facts.history();
    let acknowledged = acknowledged(history);
    let mut pass = Pass {
        facts,
        acknowledged,
        known: BTreeMap::new(),
        at_beginning: BTreeMap::new(),
        found: Vec::new(),
    };
    for op in history.client_ops() {
        match op.kind {
            Kind::Invoke => pass.on_invocation(op),
            Kind::Ok | Kind::Fail | Kind::Info => pass.on_completion(op),
        }
    }
    pass.found
}

type Acknowledged<'h> = BTreeMap<Key, BTreeMap<Offset, (Value, &'h Op)>>;

fn acknowledged(history: &History) -> Acknowledged<'_> {
    let mut acknowledged = Acknowledged::new();
    for writer in history.outcomes().filter(|op| op.is_ok()) {
        for (key, value, offset) in writer.sends() {
            if let Some(offset) = offset {
                acknowledged.entry(key).or_default().insert(offset, (value, writer));
            }
        }
    }
    acknowledged
}

/// The checker's state during its pass over the history.
struct Pass<'f, 'h> {
    facts: &'f Facts<'h>,
    /// All acknowledged sends of the whole history.
    acknowledged: Acknowledged<'h>,
    known: BTreeMap<Key, Known<'h>>,
    /// The keys that each process has rewound to the beginning and not yet read.
    at_beginning: BTreeMap<Process, BTreeSet<Key>>,
    found: Vec<NonlinearizableLog<'h>>,
}

impl<'h> Pass<'_, 'h> {
    /// Checks an operation's outcome against the bounds known at its invocation.
    fn on_invocation(&mut self, invocation: &'h Op) {
        let writer = self.facts.history().completion_of(invocation).unwrap_or(invocation);
        for (key, value, _) in writer.sends() {
            let (Some(known), Some(offset)) = (self.known.get(&key), self.first_offset(key, value))
            else {
                continue;
            };
            if offset < known.end {
                let known = *known;
                self.found.push(NonlinearizableLog::SentBefore {
                    key,
                    value,
                    offset,
                    writer,
                    known,
                });
            }
        }
        for (key, latest) in latest_offsets(writer) {
            if let Some(&known) = self.known.get(&key).filter(|known| latest < known.end) {
                let asked = writer;
                self.found.push(NonlinearizableLog::EndedBefore { key, latest, asked, known });
            }
        }
    }

    /// Checks a completed operation's polls, and raises the known bounds by its results.
    fn on_completion(&mut self, op: &'h Op) {
        self.track_assignment(op);
        for (key, _, offset) in op.sends().filter(|_| op.is_ok()) {
            offset
                .into_iter()
                .for_each(|offset| self.raise_known_end(key, next_offset(offset), op));
        }
        for (key, records) in op.polls().flatten() {
            self.check_poll(*key, records, op);
        }
        for (key, latest) in latest_offsets(op) {
            self.raise_known_end(key, latest, op);
        }
    }

    fn track_assignment(&mut self, op: &Op) {
        let keys = match &op.action {
            _ if op.kind == Kind::Fail => return,
            Action::Assign { keys, seek_to_beginning: true } if op.is_ok() => keys.clone(),
            Action::Assign { .. } | Action::Subscribe(_) => Vec::new(),
            _ => return,
        };
        self.at_beginning.insert(op.process, keys.into_iter().collect());
    }

    fn check_poll(&mut self, key: Key, records: &[Record], reader: &'h Op) {
        for Record { offset, value } in records {
            self.raise_known_end(key, next_offset(*offset), reader);
            let writer =
                self.facts.partition(key).and_then(|partition| partition.writer_of(*value));
            let invocation = writer.map(|writer| self.facts.history().invocation_of(writer));
            if let Some(writer) = invocation.filter(|writer| writer.index > reader.index) {
                let (value, offset) = (*value, *offset);
                self.found.push(NonlinearizableLog::NotYetSent {
                    key,
                    value,
                    offset,
                    writer,
                    reader,
                });
            }
        }
        let Some(acknowledged) = self.acknowledged.get(&key) else { return };
        let pairs = records.windows(2).filter(|pair| pair[0].offset < pair[1].offset);
        let between = pairs.map(|pair| (Excluded(pair[0].offset), Excluded(pair[1].offset)));
        let keys = self.at_beginning.entry(reader.process).or_default();
        let first = records.first().filter(|_| reader.is_ok() && keys.remove(&key));
        let before = first.map(|first| (Unbounded, Excluded(first.offset)));
        for gap in before.into_iter().chain(between) {
            if let Some((&offset, &(value, writer))) = acknowledged.range(gap).next() {
                self.found.push(NonlinearizableLog::LeftOut { key, value, offset, writer, reader });
            }
        }
    }

    fn raise_known_end(&mut self, key: Key, end: Offset, from: &'h Op) {
        let known = self.known.entry(key).or_insert(Known { end, from });
        if known.end < end {
            *known = Known { end, from };
        }
    }

    /// The first offset at which a value was observed.
    fn first_offset(&self, key: Key, value: Value) -> Option<Offset> {
        self.facts.partition(key)?.order().first_offset(value)
    }
}

fn next_offset(Offset(offset): Offset) -> Offset {
    Offset(offset.saturating_add(1))
}

fn latest_offsets(op: &Op) -> impl Iterator<Item = (Key, Offset)> {
    let offsets = match &op.action {
        Action::LatestOffsets(offsets) => Some(offsets),
        _ => None,
    };
    offsets.into_iter().flatten().filter_map(|(key, latest)| Some((*key, (*latest)?)))
}

impl NonlinearizableLog<'_> {
    /// The key of the affected log.
    #[must_use]
    pub fn key(&self) -> Key {
        match self {
            Self::SentBefore { key, .. }
            | Self::LeftOut { key, .. }
            | Self::NotYetSent { key, .. }
            | Self::EndedBefore { key, .. } => *key,
        }
    }
}

impl fmt::Display for NonlinearizableLog<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, second) = match self {
            Self::SentBefore { key, value, offset, writer, known } => {
                write!(f, "key {key}: value {value} got offset {offset}, ")?;
                write!(
                    f,
                    "but the end offset was already at least {} when it was sent",
                    known.end
                )?;
                (known.from, writer)
            }
            Self::LeftOut { key, value, offset, writer, reader } => {
                write!(f, "key {key}: a poll omitted value {value} at offset {offset}")?;
                (*writer, reader)
            }
            Self::NotYetSent { key, value, offset, writer, reader } => {
                write!(
                    f,
                    "key {key}: value {value} at offset {offset} was polled before it was sent"
                )?;
                (*reader, writer)
            }
            Self::EndedBefore { key, latest, asked, known } => {
                write!(f, "key {key}: the latest offset was reported as {latest}, ")?;
                write!(f, "but was already at least {} when it was requested", known.end)?;
                (known.from, asked)
            }
        };
        write!(f, "\n  {}\n  {}", Brief(first), Brief(second))
    }
}
