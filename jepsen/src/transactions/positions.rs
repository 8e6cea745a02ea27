//! Checks that values and offsets map one to one, and that a transaction's sends keep their order.

use std::collections::BTreeMap;

use super::facts::{Facts, Write};
use super::history::{Event, EventIndex};
use super::verdict::{Anomaly, Report};
use crate::op::{Key, Offset, Value};

pub(super) fn check(facts: &Facts<'_>, report: &mut Report<'_>) {
    let mut positions = positions(facts.events);
    positions.sort_unstable_by_key(|at| (at.key, at.offset, at.value, at.event));
    positions.dedup_by_key(|at| (at.key, at.offset, at.value));
    for same in positions.chunk_by(|a, b| (a.key, a.offset) == (b.key, b.offset)) {
        if let [Position { key, offset, value, .. }, other, ..] = same {
            let description =
                format!("offset {offset} of key {key} holds both {value} and {}", other.value);
            report.add(Anomaly::InconsistentOffsets, description, same.iter().map(|at| at.event));
        }
    }
    positions.sort_unstable_by_key(|at| (at.key, at.value, at.offset));
    for same in positions.chunk_by(|a, b| (a.key, a.value) == (b.key, b.value)) {
        if let [Position { key, offset, value, .. }, other, ..] = same {
            let description =
                format!("{value} of key {key} is at both offset {offset} and {}", other.offset);
            report.add(Anomaly::Duplicate, description, same.iter().map(|at| at.event));
        }
    }
    check_send_order(facts, report);
}

/// An event's claim that a value is at an offset.
struct Position {
    key: Key,
    offset: Offset,
    value: Value,
    event: EventIndex,
}

/// Acknowledgements count even in aborted transactions: their records keep their offsets.
fn positions(events: &[Event]) -> Vec<Position> {
    let mut positions = Vec::new();
    for (event, content) in events.iter().enumerate() {
        match *content {
            Event::Acknowledge { key, value, offset: Some(offset) } => {
                positions.push(Position { key, offset, value, event });
            }
            Event::Poll { key, ref records, .. } | Event::FinalRead { key, ref records } => {
                positions.extend(records.iter().map(|record| Position {
                    key,
                    offset: record.offset,
                    value: record.value,
                    event,
                }));
            }
            _ => {}
        }
    }
    positions
}

fn check_send_order(facts: &Facts<'_>, report: &mut Report<'_>) {
    for transaction in &facts.transactions {
        let mut latest = BTreeMap::<Key, &Write>::new();
        for write in facts.writes_of(transaction).filter(|write| write.final_offset.is_some()) {
            if let Some(earlier) = latest.insert(write.key, write)
                && earlier.final_offset > write.final_offset
            {
                let description = format!(
                    "{} sent {} before {}, but key {} has them in reverse order",
                    transaction.number, earlier.value, write.value, write.key
                );
                let read = facts.final_reads.get(&write.key).map(|read| read.event);
                let events = [earlier.event, write.event].into_iter().chain(read);
                report.add(Anomaly::NonmonotonicSend, description, events);
            }
        }
    }
}
