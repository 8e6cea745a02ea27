//! Indexes derived from a history, shared by all checkers.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::history::History;
use crate::op::{Key, Kind, Offset, Op, Value};
use crate::version_order::VersionOrder;

/// The writers, readers and version order of every key in a history.
#[derive(Debug)]
pub struct Facts<'h> {
    history: &'h History,
    partitions: BTreeMap<Key, Partition<'h>>,
}

/// The writers, readers and version order of one key.
#[derive(Debug, Default)]
pub struct Partition<'h> {
    order: VersionOrder,
    /// Sorted by value. Lists take a fraction of the memory of maps.
    writers: Vec<(Value, &'h Op)>,
    /// Every polled record, sorted by value and then in history order.
    reads: Vec<(Value, Offset)>,
    /// The operation of each of `reads`.
    readers: Vec<&'h Op>,
}

impl<'h> Facts<'h> {
    /// Builds the indexes for a history.
    #[must_use]
    pub fn of(history: &'h History) -> Self {
        let mut facts = Self { history, partitions: BTreeMap::new() };
        let mut reads = BTreeMap::<Key, Vec<_>>::new();
        for op in history.outcomes() {
            for (key, value, _) in op.sends() {
                facts.partitions.entry(key).or_default().writers.push((value, op));
            }
            for (key, record) in op.reads() {
                reads.entry(key).or_default().push(((record.value, record.offset), op));
            }
        }
        for (key, mut reads) in reads {
            reads.sort_by_key(|((value, _), _)| *value);
            let partition = facts.partitions.entry(key).or_default();
            (partition.reads, partition.readers) = reads.into_iter().unzip();
        }
        for partition in facts.partitions.values_mut() {
            partition.writers.sort_unstable_by_key(|(value, _)| *value);
            partition.writers.shrink_to_fit();
        }
        // Polled records must be correct even if the poll's transaction aborts, so all polls count.
        let mut sent = facts.committed_sends();
        for (key, partition) in &mut facts.partitions {
            let mut log = sent.remove(key).unwrap_or_default();
            let distinct = partition.reads.chunk_by(|a, b| a == b);
            log.extend(distinct.map(|same| (same[0].1, same[0].0)));
            partition.order = VersionOrder::new(log);
        }
        facts
    }

    /// The offsets and values of the sends that must have committed.
    fn committed_sends(&self) -> BTreeMap<Key, Vec<(Offset, Value)>> {
        let mut sent = BTreeMap::<Key, Vec<_>>::new();
        for op in self.history.outcomes().filter(|op| self.must_have_committed(op)) {
            for (key, value, offset) in op.sends() {
                sent.entry(key).or_default().extend(offset.map(|offset| (offset, value)));
            }
        }
        sent
    }

    #[must_use]
    pub fn history(&self) -> &'h History {
        self.history
    }

    /// Every key that was sent to or polled.
    pub fn partitions(&self) -> impl Iterator<Item = (Key, &Partition<'h>)> {
        self.partitions.iter().map(|(key, partition)| (*key, partition))
    }

    #[must_use]
    pub fn partition(&self, key: Key) -> Option<&Partition<'h>> {
        self.partitions.get(&key)
    }

    /// Whether an operation's sends definitely took effect: it is ok, or it is indeterminate and an
    /// ok poll returned one of its values.
    pub(crate) fn must_have_committed(&self, op: &Op) -> bool {
        let seen =
            |(key, value, _)| self.partition(key).is_some_and(|partition| partition.is_read(value));
        match op.kind {
            Kind::Ok => true,
            Kind::Fail => false,
            Kind::Info | Kind::Invoke => op.sends().any(seen),
        }
    }
}

impl<'h> Partition<'h> {
    #[must_use]
    pub fn order(&self) -> &VersionOrder {
        &self.order
    }

    /// The outcome of the operation that sent a value.
    pub(crate) fn writer_of(&self, value: Value) -> Option<&'h Op> {
        let found = self.writers.binary_search_by_key(&value, |(value, _)| *value);
        found.ok().map(|at| self.writers[at].1)
    }

    /// Every value that an operation tried to send, with that operation's outcome.
    pub fn writers(&self) -> impl Iterator<Item = (Value, &'h Op)> {
        self.writers.iter().copied()
    }

    /// Every operation that polled a value, whatever its outcome.
    pub(crate) fn readers_of(&self, value: Value) -> &[&'h Op] {
        &self.readers[self.reads_of(value)]
    }

    /// The first operation that polled a value at an offset.
    pub(crate) fn reader_at(&self, value: Value, offset: Offset) -> Option<&'h Op> {
        self.reads_of(value).find(|&at| self.reads[at].1 == offset).map(|at| self.readers[at])
    }

    fn reads_of(&self, value: Value) -> Range<usize> {
        let start = self.reads.partition_point(|read| read.0 < value);
        start..start + self.reads[start..].partition_point(|read| read.0 == value)
    }

    /// The first ok operation that polled a value.
    pub(crate) fn ok_reader_of(&self, value: Value) -> Option<&'h Op> {
        self.readers_of(value).iter().find(|op| op.is_ok()).copied()
    }

    /// Whether an ok poll returned a value.
    #[must_use]
    pub fn is_read(&self, value: Value) -> bool {
        self.ok_reader_of(value).is_some()
    }

    /// Every value that an ok poll returned.
    pub(crate) fn values_read(&self) -> impl Iterator<Item = Value> {
        let values = self.reads.chunk_by(|a, b| a.0 == b.0).map(|same| same[0].0);
        values.filter(|value| self.is_read(*value))
    }
}
