//! Steps: pairs of values of one key that a process polled, or sent, consecutively.
//!
//! Seven anomalies concern steps: within or between operations, of polls or sends, that skip values
//! or fail to advance. This module finds the steps; each anomaly's file selects its own.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::brief::{Brief, list};
use crate::facts::Facts;
use crate::op::{Action, Key, Kind, Offset, Op, Process, Value};

/// The limit on skipped values listed in a finding.
const SKIPPED_LISTED_MAX: usize = 32;

/// One step along the log of a key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Step<'h> {
    key: Key,
    values: [Value; 2],
    indexes: [usize; 2],
    ops: [&'h Op; 2],
}

/// Two values that a process polled or sent consecutively, but that are not adjacent in the log.
#[derive(Debug, Clone)]
pub struct Skip<'h> {
    pub key: Key,
    pub values: [Value; 2],
    /// The second value's index minus the first's: greater than one.
    pub delta: isize,
    /// The values in between, truncated to the first few.
    pub skipped: Vec<Value>,
    /// The operations of the two values; identical for a step within one operation.
    pub ops: [&'h Op; 2],
}

/// Two consecutive values of which the second does not come after the first in the log.
#[derive(Debug, Clone)]
pub struct Nonmonotonic<'h> {
    pub key: Key,
    pub values: [Value; 2],
    /// The second value's index minus the first's: zero or negative.
    pub delta: isize,
    /// The operations of the two values; identical for a step within one operation.
    pub ops: [&'h Op; 2],
}

impl<'h> Step<'h> {
    fn delta(&self) -> isize {
        let [from, to] = self.indexes;
        to.checked_signed_diff(from).expect("log indexes fit in isize")
    }

    /// The step as a skip, if it is one.
    pub(crate) fn skip(&self, facts: &Facts<'_>) -> Option<Skip<'h>> {
        let Self { key, values, indexes: [from, to], ops } = *self;
        let delta = self.delta();
        (delta > 1).then(|| {
            let log =
                facts.partition(key).map_or(&[][..], |partition| partition.order().by_index());
            let skipped = log[from + 1..to].iter().copied().take(SKIPPED_LISTED_MAX).collect();
            Skip { key, values, delta, skipped, ops }
        })
    }

    /// The step as a nonmonotonic one, if it does not advance.
    pub(crate) fn nonmonotonic(&self) -> Option<Nonmonotonic<'h>> {
        let Self { key, values, ops, .. } = *self;
        let delta = self.delta();
        (delta < 1).then_some(Nonmonotonic { key, values, delta, ops })
    }
}

/// A value that an operation sent or polled, with its offset if known.
#[derive(Debug, Clone, Copy)]
struct Observation<'h> {
    value: Value,
    offset: Option<Offset>,
    op: &'h Op,
}

/// The step between two observations, if both values are in the version order.
fn step<'h>(
    facts: &Facts<'_>,
    key: Key,
    from: Observation<'h>,
    to: Observation<'h>,
) -> Option<Step<'h>> {
    let order = facts.partition(key)?.order();
    let from_index = order.index_of(from.value, from.offset)?;
    let to_index = order.index_of(to.value, to.offset)?;
    Some(Step {
        key,
        values: [from.value, to.value],
        indexes: [from_index, to_index],
        ops: [from.op, to.op],
    })
}

/// The values that an operation polled, in order.
fn polled(op: &Op) -> impl Iterator<Item = (Key, Observation<'_>)> {
    let observation = move |(key, record): (Key, crate::op::Record)| {
        (key, Observation { value: record.value, offset: Some(record.offset), op })
    };
    op.reads().map(observation)
}

/// The values that an operation sent, in order.
fn sent(op: &Op) -> impl Iterator<Item = (Key, Observation<'_>)> {
    op.sends().map(move |(key, value, offset)| (key, Observation { value, offset, op }))
}

/// Visits the steps within each operation's polls, whatever its outcome. Skips keys that were
/// rebalanced during the operation.
pub(crate) fn within_polls<'h>(facts: &Facts<'h>, mut visit: impl FnMut(Step<'h>)) {
    for op in facts.history().outcomes() {
        let rebalanced: BTreeSet<&Key> = op.rebalance_log.iter().flatten().collect();
        let observations = polled(op).filter(|(key, _)| !rebalanced.contains(key));
        within(facts, observations, &mut visit);
    }
}

/// Visits the steps within each operation's sends, whatever its outcome.
pub(crate) fn within_sends<'h>(facts: &Facts<'h>, mut visit: impl FnMut(Step<'h>)) {
    for op in facts.history().outcomes() {
        within(facts, sent(op), &mut visit);
    }
}

fn within<'h>(
    facts: &Facts<'h>,
    observations: impl Iterator<Item = (Key, Observation<'h>)>,
    visit: &mut impl FnMut(Step<'h>),
) {
    let mut last: BTreeMap<Key, Observation<'h>> = BTreeMap::new();
    for (key, to) in observations {
        if let Some(from) = last.insert(key, to) {
            step(facts, key, from, to).into_iter().for_each(&mut *visit);
        }
    }
}

/// Visits the steps from an ok operation's last polled value of a key to the next operation's
/// first, whatever that one's outcome. A failed poll doesn't advance the position.
pub(crate) fn between_polls<'h>(facts: &Facts<'h>, visit: impl FnMut(Step<'h>)) {
    between(facts, polled, |kind| kind == Kind::Ok, |_| true, visit);
}

/// Visits the steps from an operation's last send to a key to the next operation's first, ignoring
/// failed operations.
pub(crate) fn between_sends<'h>(facts: &Facts<'h>, visit: impl FnMut(Step<'h>)) {
    let counts = |kind| kind != Kind::Fail;
    between(facts, sent, counts, counts, visit);
}

/// Visits each process's steps between operations. Positions are kept only for the keys of the
/// latest assignment or subscription.
fn between<'h, P: Iterator<Item = (Key, Observation<'h>)>>(
    facts: &Facts<'h>,
    observations: impl Fn(&'h Op) -> P,
    advances: impl Fn(Kind) -> bool,
    is_checked: impl Fn(Kind) -> bool,
    mut visit: impl FnMut(Step<'h>),
) {
    let mut processes: BTreeMap<Process, BTreeMap<Key, Observation<'h>>> = BTreeMap::new();
    for op in facts.history().outcomes().filter(|op| is_checked(op.kind)) {
        let last = processes.entry(op.process).or_default();
        reset_positions(last, op);
        let mut next: BTreeMap<Key, [Observation<'h>; 2]> = BTreeMap::new();
        for (key, observation) in observations(op) {
            next.entry(key).and_modify(|[_, last]| *last = observation).or_insert([observation; 2]);
        }
        for (key, [first, latest]) in next {
            if let Some(from) = last.get(&key) {
                step(facts, key, *from, first).into_iter().for_each(&mut visit);
            }
            if advances(op.kind) {
                last.insert(key, latest);
            }
        }
    }
}

/// Drops the positions that an assignment or subscription resets, unless it definitely failed.
fn reset_positions(last: &mut BTreeMap<Key, Observation<'_>>, op: &Op) {
    match &op.action {
        _ if op.kind == Kind::Fail => {}
        Action::Assign { seek_to_beginning: true, .. } => last.clear(),
        Action::Subscribe(keys) | Action::Assign { keys, .. } => {
            last.retain(|key, _| keys.contains(key));
        }
        _ => {}
    }
}

impl fmt::Display for Skip<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ([from, to], skipped) = (self.values, self.delta.unsigned_abs() - 1);
        write!(f, "key {}: went from {from} to {to}, skipping {skipped} in the log: ", self.key)?;
        list(f, &self.skipped, skipped)?;
        write_ops(f, self.ops)
    }
}

impl fmt::Display for Nonmonotonic<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [from, to] = self.values;
        match self.delta.unsigned_abs() {
            0 => write!(f, "key {}: {to} follows {from} at the same log index", self.key)?,
            back => write!(
                f,
                "key {}: went from {from} to {to}, moving back by {back} in the log",
                self.key
            )?,
        }
        write_ops(f, self.ops)
    }
}

fn write_ops(f: &mut fmt::Formatter<'_>, [from, to]: [&Op; 2]) -> fmt::Result {
    write!(f, "\n  {}", Brief(from))?;
    if from.index != to.index {
        write!(f, "\n  {}", Brief(to))?;
    }
    Ok(())
}
