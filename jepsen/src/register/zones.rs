//! Linearizability of a register whose writes have unique values (Gibbons and Korach, "Testing
//! shared memories", 1997).
//!
//! A write and the reads of its value are adjacent in any linearization. Their zone must precede
//! another if one of its calls completed before one of the other's began. The register is
//! linearizable unless two zones must each precede the other.

use std::collections::BTreeMap;

use super::Violation;
use super::call::{Call, Effect, State};
use crate::op::Op;

/// A position in the history and the operation there. Position 0 precedes the history.
#[derive(Clone, Copy)]
struct Point<'h> {
    at: usize,
    op: Option<&'h Op>,
}

/// The calls of one value.
#[derive(Clone, Copy)]
struct Zone<'h> {
    value: State,
    write: Option<&'h Op>,
    first_end: Point<'h>,
    last_begin: Point<'h>,
}

/// One violation for each value that was read after another had replaced it. Every read must end
/// after the write of its value began.
pub(super) fn violations<'h>(calls: &[Call<'h>]) -> Vec<Violation<'h>> {
    let mut zones = zones(calls);
    zones.sort_unstable_by_key(|zone| zone.first_end.at);
    // For each prefix, the two zones that begin last. One of them is not the zone in question.
    let begin = |zone: Option<usize>| zone.map(|zone| zones[zone].last_begin.at);
    let mut latest = vec![[None; 2]];
    for zone in (0..zones.len()).map(Some) {
        let [first, second] = latest[latest.len() - 1];
        latest.push(if begin(zone) > begin(first) {
            [zone, first]
        } else if begin(zone) > begin(second) {
            [first, zone]
        } else {
            [first, second]
        });
    }
    let mut conflicts = BTreeMap::new();
    for (index, zone) in zones.iter().enumerate() {
        let preceding = zones.partition_point(|other| other.first_end.at < zone.last_begin.at);
        let other = latest[preceding].into_iter().flatten().find(|other| *other != index);
        if let Some(other) = other.map(|other| &zones[other])
            && zone.first_end.at < other.last_begin.at
        {
            // The initial state cannot replace a value. Otherwise the later read is the stale one.
            let rank = |zone: &Zone<'_>| (zone.write.is_none(), zone.last_begin.at);
            let (stale, newer) =
                if rank(zone) > rank(other) { (zone, other) } else { (other, zone) };
            conflicts.insert(stale.last_begin.at, (stale, newer));
        }
    }
    conflicts.into_values().map(|(stale, newer)| violation(stale, newer)).collect()
}

fn zones<'h>(calls: &[Call<'h>]) -> Vec<Zone<'h>> {
    let (start, never) = (Point { at: 0, op: None }, Point { at: usize::MAX, op: None });
    let initial = Zone { value: State(None), write: None, first_end: start, last_begin: start };
    let mut zones = BTreeMap::from([(initial.value, initial)]);
    for call in calls {
        let (Effect::Read(value)
        | Effect::CachedRead(value)
        | Effect::Write(value)
        | Effect::Swap { to: value, .. }) = call.effect;
        let zone = zones.entry(value).or_insert(Zone { value, first_end: never, ..initial });
        let point = |index: usize| Point { at: index + 1, op: Some(call.op) };
        if call.effect.written().is_some() {
            zone.write = Some(call.op);
        }
        if let Some(end) = call.ended.map(point).filter(|end| end.at < zone.first_end.at) {
            zone.first_end = end;
        }
        // A cached read is a read that began before the history.
        let begin = point(call.began);
        if !matches!(call.effect, Effect::CachedRead(_)) && begin.at > zone.last_begin.at {
            zone.last_begin = begin;
        }
    }
    zones.into_values().collect()
}

fn violation<'h>(stale: &Zone<'h>, newer: &Zone<'h>) -> Violation<'h> {
    let ops = |zone: &Zone<'h>| [zone.write, zone.first_end.op, zone.last_begin.op];
    Violation {
        description: format!(
            "a read returned {} after {} had replaced it",
            stale.value, newer.value
        ),
        ops: ops(newer).into_iter().chain(ops(stale)).flatten().collect(),
    }
}
