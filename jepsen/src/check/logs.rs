//! Runs the checkers of Jepsen's Kafka workload, and selects the evidence of their findings.

use super::Workloads;
use crate::anomaly::{Anomaly, Finding, LostWrite, NonlinearizableLog};
use crate::facts::{Facts, Partition};
use crate::op::{Key, Kind, Offset, Op, Value};
use crate::report::{AnomalyKind, Findings, Shown};

pub(super) fn check(facts: &Facts<'_>, workloads: &Workloads, findings: &mut Findings<'_>) {
    for &anomaly in Anomaly::ALL {
        // An empty history has no counterpart: it is inconclusive, not invalid.
        let Some(kind) = AnomalyKind::from_name(anomaly.name()) else { continue };
        for finding in anomaly.find(facts) {
            let (ops, offset) = evidence(facts, &finding);
            let shown = Shown { ops: &ops, focus: finding.key().zip(offset) };
            let describe = || describe(facts, &finding);
            match &finding {
                Finding::PollSkip(_) | Finding::NonmonotonicPoll(_)
                    if workloads.subscribes(ops[0].process) =>
                {
                    findings.add_allowed(kind, shown, describe);
                }
                Finding::Unseen(unseen) if workloads.is_shared(unseen.key) => {}
                Finding::Unseen(unseen) => {
                    findings.add_many(kind, unseen.values.len(), shown, describe);
                }
                _ => findings.add(kind, shown, describe),
            }
        }
    }
    for (key, partition) in facts.partitions() {
        for same in partition.order().by_offset().filter(|same| same.len() > 1) {
            check_replaced(facts, key, partition, same, findings);
        }
    }
}

/// Jepsen counts no value as lost that any poll returned. It is lost all the same if it has only
/// this offset, and a later poll found another value there.
fn check_replaced(
    facts: &Facts<'_>,
    key: Key,
    partition: &Partition<'_>,
    same_offset: &[(Offset, Value)],
    findings: &mut Findings<'_>,
) {
    let last_read = |&(offset, value): &(Offset, Value)| {
        partition.order().appearance(value).filter(|appearance| appearance.count == 1)?;
        Some((offset, value, *partition.readers_of(value).iter().rfind(|op| op.is_ok())?))
    };
    let reads: Vec<_> = same_offset.iter().filter_map(last_read).collect();
    let Some(&(_, other, later)) = reads.iter().max_by_key(|(_, _, op)| op.index) else { return };
    for &(offset, value, reader) in &reads {
        if reader.index < facts.history().invocation_of(later).index
            && let Some(writer) = partition.writer_of(value).filter(|op| op.kind != Kind::Fail)
        {
            let shown = Shown { ops: &[writer, reader, later], focus: Some((key, offset)) };
            findings.add(AnomalyKind::LostWrite, shown, || {
                format!(
                    "key {key}: value {value} was polled at offset {offset}, but a later poll \
                     returned value {other} there"
                )
            });
        }
    }
}

fn offset_of(facts: &Facts<'_>, key: Key, value: Value) -> Option<Offset> {
    facts.partition(key)?.order().first_offset(value)
}

/// The operations that show a finding, and the offset to show of their polls.
fn evidence<'h>(facts: &Facts<'h>, finding: &Finding<'h>) -> (Vec<&'h Op>, Option<Offset>) {
    match finding {
        Finding::EmptyHistory(_) => (Vec::new(), None),
        Finding::InconsistentOffsets(found) => {
            (found.values.iter().map(|witness| witness.op).collect(), Some(found.offset))
        }
        Finding::Duplicate(found) => {
            let reader = |at: &Offset| facts.partition(found.key)?.reader_at(found.value, *at);
            let readers = found.offsets.iter().take(2).filter_map(reader);
            (found.writer.into_iter().chain(readers).collect(), found.offsets.get(1).copied())
        }
        Finding::PhantomRead(found) => (vec![found.reader], Some(found.offset)),
        Finding::AbortedRead(found) => (vec![found.writer, found.reader], Some(found.offset)),
        Finding::PrecommittedRead(found) => {
            (vec![found.op], offset_of(facts, found.key, found.value))
        }
        Finding::LostWrite(found) => {
            let reader = next_read(facts, found).1;
            (vec![found.writer, reader], offset_of(facts, found.key, found.value))
        }
        Finding::Unseen(found) => (vec![found.writer], None),
        Finding::IntPollSkip(skip) | Finding::PollSkip(skip) | Finding::IntSendSkip(skip) => {
            (skip.ops.to_vec(), offset_of(facts, skip.key, skip.values[1]))
        }
        Finding::IntNonmonotonicPoll(step)
        | Finding::NonmonotonicPoll(step)
        | Finding::IntNonmonotonicSend(step)
        | Finding::NonmonotonicSend(step) => {
            (step.ops.to_vec(), offset_of(facts, step.key, step.values[1]))
        }
        Finding::NonlinearizableLog(found) => match *found {
            NonlinearizableLog::SentBefore { writer: op, known, .. }
            | NonlinearizableLog::EndedBefore { asked: op, known, .. } => {
                (vec![known.from, op], Some(known.end))
            }
            NonlinearizableLog::LeftOut { writer, reader, offset, .. }
            | NonlinearizableLog::NotYetSent { writer, reader, offset, .. } => {
                (vec![writer, reader], Some(offset))
            }
        },
    }
}

/// A polled offset at or after a lost value, with its reader: the value's own offset if another
/// value was polled there, since that shows the loss best.
fn next_read<'h>(facts: &Facts<'h>, lost: &LostWrite<'h>) -> (Option<Offset>, &'h Op) {
    const ENTRIES_TRIED_MAX: usize = 16;
    let Some(partition) = facts.partition(lost.key) else { return (None, lost.max_read) };
    let (order, entries) = (partition.order(), partition.order().entries());
    let start = entries.partition_point(|entry| Some(entry.0) < order.offset_at(lost.index));
    let mut near = entries[start..].iter().take(ENTRIES_TRIED_MAX);
    near.find_map(|&(offset, value)| Some((Some(offset), partition.ok_reader_of(value)?)))
        .unwrap_or_else(|| (order.offset_at(lost.max_read_index), lost.max_read))
}

fn describe(facts: &Facts<'_>, finding: &Finding<'_>) -> String {
    if let Finding::LostWrite(lost @ LostWrite { key, value, .. }) = finding
        && let (Some(offset), Some(read)) =
            (offset_of(facts, *key, *value), next_read(facts, lost).0)
    {
        let instead =
            if read == offset { "another value there" } else { &format!("offset {read}") };
        return format!(
            "key {key}: value {value} was written at offset {offset} and never polled, but a poll \
             returned {instead}"
        );
    }
    // The further lines are the operations.
    finding.to_string().lines().next().unwrap_or_default().to_owned()
}
