//! Checks that a share group loses no record, and delivers none again after a confirmed accept.
//!
//! Delivery is otherwise at least once and in no order, so repeats are not anomalies.

use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

use super::operation::{Delivery, Operation, declared, decode};
use crate::facts::Facts;
use crate::op::{Key, Kind, Offset, Op, Record, Value};
use crate::report::{AnomalyKind, Findings, Shown};

/// The members' operations on one value, in the order of their outcomes.
#[derive(Default)]
struct Life<'h> {
    deliveries: Vec<(Delivery, &'h Op)>,
    accepts: Vec<(Offset, &'h Op)>,
}

/// The members' operations.
#[derive(Default)]
struct Members<'h> {
    lives: BTreeMap<(Key, Value), Life<'h>>,
    /// The ends of the indeterminate polls without a result, in ascending order. Each may have
    /// acquired any record once.
    unrecorded_polls: Vec<usize>,
    has_malformed: bool,
}

pub(crate) fn check(facts: &Facts<'_>, findings: &mut Findings<'_>) {
    let mut limits = BTreeMap::new();
    for op in facts.history().ops() {
        match declared(op) {
            Some(Ok(group)) => limits.extend(group.keys.iter().map(|k| (*k, group.delivery_limit))),
            Some(Err(error)) => {
                findings.inconclusive(format!("operation {} was not checked: {error}", op.index));
            }
            None => {}
        }
    }
    let members = Members::of(facts, findings);
    if let Some((key, _)) = members.lives.keys().find(|(key, _)| !limits.contains_key(key)) {
        findings.inconclusive(format!("share: no :share-group entry declares key {key}"));
    }
    check_offsets(facts, &members, findings);
    for (&(key, value), life) in &members.lives {
        check_origin(facts, key, value, life, findings);
        check_redelivery(facts, life, findings);
    }
    // A malformed operation may be the accept of any record.
    if !members.has_malformed {
        check_losses(facts, &limits, &members, findings);
    }
}

impl<'h> Members<'h> {
    fn of(facts: &Facts<'h>, findings: &mut Findings<'_>) -> Self {
        let mut members = Self::default();
        for op in facts.history().outcomes() {
            match decode(facts.history(), op) {
                Some(Ok(Operation::Poll(Some(deliveries)))) => {
                    for delivery in deliveries {
                        members.life(delivery.key, delivery.record).deliveries.push((delivery, op));
                    }
                }
                Some(Ok(Operation::Poll(None))) => match op.kind {
                    Kind::Info => members.unrecorded_polls.push(op.index),
                    Kind::Invoke => members.unrecorded_polls.push(usize::MAX),
                    Kind::Ok | Kind::Fail => {}
                },
                Some(Ok(Operation::Acknowledge(all))) => {
                    for accept in all.iter().filter(|it| it.is_accept) {
                        let life = members.life(accept.key, accept.record);
                        life.accepts.push((accept.record.offset, op));
                    }
                }
                Some(Err((index, error))) if !members.has_malformed => {
                    members.has_malformed = true;
                    findings.inconclusive(format!("operation {index} was not checked: {error}"));
                }
                Some(Err(_)) | None => {}
            }
        }
        members.unrecorded_polls.sort_unstable();
        members
    }

    fn life(&mut self, key: Key, record: Record) -> &mut Life<'h> {
        self.lives.entry((key, record.value)).or_default()
    }
}

impl Life<'_> {
    fn count_max(&self) -> u16 {
        self.deliveries.iter().map(|(delivery, _)| delivery.count).max().unwrap_or(0)
    }

    /// The longest run of delivery counts that no poll returned, below one that a poll did.
    fn missed_max(&self) -> u16 {
        let counts = self.deliveries.iter().map(|(delivery, _)| delivery.count);
        let counts: BTreeSet<u16> = counts.chain([0]).collect();
        counts.iter().zip(counts.iter().skip(1)).map(|(a, b)| b - a - 1).max().unwrap_or(0)
    }
}

/// Compares the offsets of the deliveries with each other and with the known log. The checkers of
/// the log report the conflicts within it.
fn check_offsets(facts: &Facts<'_>, members: &Members<'_>, findings: &mut Findings<'_>) {
    let mut delivered_at = BTreeMap::new();
    for (&(key, value), life) in &members.lives {
        let partition = facts.partition(key);
        let log = partition.map_or(&[][..], |partition| partition.order().entries());
        let writer_of = |value| partition.and_then(|partition| partition.writer_of(value));
        let mut first =
            partition.and_then(|it| it.order().first_offset(value)).zip(writer_of(value));
        let mut checked = BTreeSet::new();
        for &(Delivery { record: Record { offset, .. }, .. }, poll) in &life.deliveries {
            if !checked.insert(offset) || log.binary_search(&(offset, value)).is_ok() {
                continue;
            }
            let focus = Some((key, offset));
            let (known, witness) = *first.get_or_insert((offset, poll));
            if known != offset {
                findings.add(
                    AnomalyKind::Duplicate,
                    Shown { ops: &[witness, poll], focus },
                    || format!("key {key}: value {value} is at offsets {known} and {offset}"),
                );
            }
            let in_log = log.get(log.partition_point(|(at, _)| *at < offset));
            let sent = in_log.filter(|(at, _)| *at == offset).map(|(_, it)| (*it, writer_of(*it)));
            let (other, witness) = match (sent, delivered_at.entry((key, offset))) {
                (Some(sent), _) => sent,
                (None, Entry::Occupied(delivered)) => *delivered.get(),
                (None, Entry::Vacant(free)) => *free.insert((value, Some(poll))),
            };
            if other != value {
                let ops: Vec<_> = witness.into_iter().chain([poll]).collect();
                findings.add(AnomalyKind::InconsistentOffsets, Shown { ops: &ops, focus }, || {
                    format!("key {key}: values {other} and {value} are at offset {offset}")
                });
            }
        }
    }
}

/// Checks that a send can have written a value before its first delivery.
fn check_origin(
    facts: &Facts<'_>,
    key: Key,
    value: Value,
    life: &Life<'_>,
    findings: &mut Findings<'_>,
) {
    let Some(&(delivery, poll)) = life.deliveries.first() else { return };
    let writer = facts.partition(key).and_then(|partition| partition.writer_of(value));
    let (kind, problem) = match writer {
        None => (AnomalyKind::PhantomRead, "was never sent"),
        Some(writer) if writer.kind == Kind::Fail => {
            (AnomalyKind::AbortedRead, "failed to be sent")
        }
        Some(writer) if facts.history().invocation_of(writer).index < poll.index => return,
        Some(_) => (AnomalyKind::PhantomRead, "had not been sent yet"),
    };
    let ops: Vec<_> = writer.into_iter().chain([poll]).collect();
    let offset = delivery.record.offset;
    findings.add(kind, Shown { ops: &ops, focus: Some((key, offset)) }, || {
        format!("key {key}: value {value} was delivered at offset {offset}, but {problem}")
    });
}

/// A fetch that was sent before the confirmation may have acquired the record earlier, however
/// late a poll returns it.
fn check_redelivery(facts: &Facts<'_>, life: &Life<'_>, findings: &mut Findings<'_>) {
    let mut confirmed = BTreeMap::new();
    for &(offset, accept) in life.accepts.iter().filter(|(_, op)| op.is_ok()) {
        confirmed.entry(offset).or_insert(accept);
    }
    for &(Delivery { key, record: Record { offset, value }, count, fetched }, poll) in
        &life.deliveries
    {
        let Some(&accept) = confirmed.get(&offset).filter(|it| it.index < poll.index) else {
            continue;
        };
        let is_late = match fetched {
            None => accept.index < facts.history().invocation_of(poll).index,
            Some(fetched) if accept.time >= 0 => accept.time < fetched,
            Some(_) => {
                let index = accept.index;
                findings.inconclusive(format!("share: operation {index} needs a :time"));
                false
            }
        };
        if is_late {
            let shown = Shown { ops: &[accept, poll], focus: Some((key, offset)) };
            findings.add(AnomalyKind::Redelivered, shown, || {
                format!(
                    "key {key}: value {value} at offset {offset} was delivered, with count \
                     {count}, to a fetch that was sent after its accept was confirmed"
                )
            });
        }
    }
}

/// A record that exists must end with an accept that may have taken effect, or at the limit.
///
/// A fetch whose records no poll returns uses up an attempt too. If such fetches could have taken
/// a record to the limit, the history proves neither its loss nor its end.
fn check_losses(
    facts: &Facts<'_>,
    limits: &BTreeMap<Key, u16>,
    members: &Members<'_>,
    findings: &mut Findings<'_>,
) {
    let missed_max = members.lives.values().map(Life::missed_max).max().unwrap_or(0);
    let (unseen, mut undecided) = (Life::default(), None);
    for (key, partition) in facts.partitions() {
        let Some(&limit) = limits.get(&key) else { continue };
        for (value, writer) in partition.writers().filter(|(_, op)| op.kind != Kind::Fail) {
            let life = members.lives.get(&(key, value)).unwrap_or(&unseen);
            let (count, last) = (life.count_max(), life.deliveries.last());
            let exists = writer.is_ok() || last.is_some() || partition.is_read(value);
            if !exists || count >= limit || life.accepts.iter().any(|(_, op)| op.kind != Kind::Fail)
            {
                continue;
            }
            let sent = facts.history().invocation_of(writer).index;
            let polls = &members.unrecorded_polls;
            let unrecorded = polls.len() - polls.partition_point(|end| *end < sent);
            if usize::from(missed_max) + unrecorded >= usize::from(limit - count) {
                undecided.get_or_insert((key, value, 0)).2 += 1;
                continue;
            }
            let refused = life.accepts.last().map(|(_, op)| *op);
            let ops = [Some(writer), last.map(|(_, poll)| *poll), refused];
            let ops: Vec<_> = ops.into_iter().flatten().collect();
            let focus = last.map(|(delivery, _)| (key, delivery.record.offset));
            findings.add(AnomalyKind::LostDelivery, Shown { ops: &ops, focus }, || match count {
                0 => format!("key {key}: value {value} was written, but never delivered"),
                _ => format!(
                    "key {key}: value {value} was not accepted, and not delivered again after \
                     attempt {count} of {limit}"
                ),
            });
        }
    }
    if let Some((key, value, total)) = undecided {
        findings.inconclusive(format!(
            "share: value {value} of key {key} was lost, or reached the delivery limit in fetches \
             that no poll returned; such values: {total}"
        ));
    }
}
