//! The guarantees of a consumer group: it skips no record, and in transactions it commits none
//! twice.
//!
//! Jepsen's histories promise neither, because their consumers mix assignments and subscriptions in
//! one group. A history therefore declares the keys for which they hold.

use std::collections::BTreeMap;

use super::Workloads;
use crate::edn::Edn;
use crate::facts::{Facts, Partition};
use crate::history::DecodeError;
use crate::op::{Action, Key, Kind, Mop, Offset, Op, Process};
use crate::report::{AnomalyKind, Findings, Shown};

/// The promise of the one consumer group of some keys. The group starts at the earliest offset,
/// and commits only offsets that it has polled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Guarantee {
    /// The subscribing processes together skip no record.
    AtLeastOnce,
    /// The committed transactions together poll each record once. They commit the offsets of
    /// their polls, and abort on a rebalance.
    ExactlyOnce,
}

impl Guarantee {
    /// The `:f` of its declaration, without the colon.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::AtLeastOnce => "at-least-once",
            Self::ExactlyOnce => "exactly-once",
        }
    }
}

/// The guarantee that a nemesis entry declares, if any, and its keys.
pub(crate) fn declared(op: &Op) -> Option<Result<(Guarantee, Vec<Key>), DecodeError>> {
    let Action::Other { f, value } = &op.action else { return None };
    let mut all = [Guarantee::AtLeastOnce, Guarantee::ExactlyOnce].into_iter();
    let guarantee = all.find(|guarantee| guarantee.name() == f.as_str())?;
    let key = |edn: &Edn| edn.as_int().map(Key);
    let keys = value.as_elements().and_then(|keys| keys.iter().map(key).collect());
    let invalid = DecodeError { field: ":value", expected: "a vector of keys" };
    Some(keys.map(|keys| (guarantee, keys)).ok_or(invalid))
}

/// The polled offsets of a key, each with its operation.
type Consumed<'h> = Vec<(Offset, &'h Op)>;

pub(super) fn check(facts: &Facts<'_>, workloads: &Workloads, findings: &mut Findings<'_>) {
    let history = facts.history();
    let mut groups = BTreeMap::<Guarantee, BTreeMap<Key, Consumed<'_>>>::new();
    for op in history.ops().iter().filter(|op| op.process == Process::Nemesis) {
        match declared(op) {
            Some(Ok((guarantee, keys))) => {
                let keys = keys.into_iter().map(|key| (key, Vec::new()));
                groups.entry(guarantee).or_default().extend(keys);
            }
            Some(Err(error)) => {
                findings.inconclusive(format!("operation {} was not checked: {error}", op.index));
            }
            None => {}
        }
    }
    for (guarantee, mut keys) in groups {
        let consumes = |op: &&Op| match guarantee {
            Guarantee::AtLeastOnce => workloads.subscribes(op.process),
            Guarantee::ExactlyOnce => matches!(op.action, Action::Txn(_)) && op.kind != Kind::Fail,
        };
        for op in history.outcomes().filter(consumes) {
            for (key, record) in op.reads() {
                if let Some(consumed) = keys.get_mut(&key) {
                    consumed.push((record.offset, op));
                }
            }
        }
        let unrecorded = UnrecordedPolls::of(facts, history.outcomes().filter(consumes));
        for (key, mut consumed) in keys {
            let Some(partition) = facts.partition(key) else { continue };
            consumed.sort_by_key(|(offset, _)| *offset);
            check_skips(facts, key, partition, &consumed, &unrecorded, findings);
            if guarantee == Guarantee::ExactlyOnce {
                check_repeats(facts, key, &consumed, findings);
            }
        }
    }
}

fn check_skips(
    facts: &Facts<'_>,
    key: Key,
    partition: &Partition<'_>,
    consumed: &Consumed<'_>,
    unrecorded: &UnrecordedPolls,
    findings: &mut Findings<'_>,
) {
    let certain: Vec<_> = consumed.iter().filter(|(_, op)| op.is_ok()).collect();
    for &(offset, value) in partition.order().entries() {
        let next = certain.partition_point(|(other, _)| *other < offset);
        if consumed.binary_search_by_key(&offset, |(offset, _)| *offset).is_err()
            && let Some(&&(later, reader)) = certain.get(next)
            && let Some(writer) = partition.writer_of(value).filter(|_| partition.is_read(value))
            && !unrecorded.overlap(facts.history().invocation_of(writer).index, reader.index)
        {
            let earlier = next.checked_sub(1).map(|previous| certain[previous].1);
            let ops: Vec<_> = [writer, reader].into_iter().chain(earlier).collect();
            let shown = Shown { ops: &ops, focus: Some((key, offset)) };
            findings.add(AnomalyKind::SkippedInput, shown, || {
                format!(
                    "key {key}: the group consumed offset {later}, but never value {value} at \
                     offset {offset}"
                )
            });
        }
    }
}

fn check_repeats(
    facts: &Facts<'_>,
    key: Key,
    consumed: &Consumed<'_>,
    findings: &mut Findings<'_>,
) {
    for same in consumed.chunk_by(|a, b| a.0 == b.0).filter(|same| same.len() > 1) {
        let mut ops: Vec<_> = same.iter().map(|(_, op)| *op).collect();
        ops.dedup_by_key(|op| op.index);
        ops.retain(|op| facts.must_have_committed(op));
        if ops.len() > 1 {
            let offset = same[0].0;
            let shown = Shown { ops: &ops, focus: Some((key, offset)) };
            findings.add(AnomalyKind::ReprocessedInput, shown, || {
                format!("key {key}: {} committed transactions polled offset {offset}", ops.len())
            });
        }
    }
}

/// Indeterminate polls without a result. Their client may have polled and committed any record.
struct UnrecordedPolls {
    /// Sorted invocations, each with the latest completion of the polls up to it.
    intervals: Vec<(usize, usize)>,
}

impl UnrecordedPolls {
    fn of<'h>(facts: &Facts<'h>, ops: impl Iterator<Item = &'h Op>) -> Self {
        let is_unrecorded = |op: &&Op| {
            matches!(op.kind, Kind::Info | Kind::Invoke)
                && op.action.mops().contains(&Mop::Poll(None))
        };
        let interval = |op: &Op| {
            let ended = if op.kind == Kind::Invoke { usize::MAX } else { op.index };
            (facts.history().invocation_of(op).index, ended)
        };
        let mut intervals: Vec<_> = ops.filter(is_unrecorded).map(interval).collect();
        intervals.sort_unstable();
        let mut latest = 0;
        for (_, ended) in &mut intervals {
            latest = latest.max(*ended);
            *ended = latest;
        }
        Self { intervals }
    }

    /// Whether one of the polls ran between two indexes.
    fn overlap(&self, from: usize, to: usize) -> bool {
        let begun = self.intervals.partition_point(|(began, _)| *began < to);
        self.intervals[..begun].last().is_some_and(|(_, ended)| *ended > from)
    }
}
