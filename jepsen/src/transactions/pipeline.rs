//! Checks consume-transform-produce pipelines: an input record before the group's final offset has
//! its output exactly once, and any later record has none.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::{Facts, Write};
use super::history::{EventIndex, Source};
use super::verdict::{Anomaly, Report};
use crate::op::{Key, Value};

pub(super) fn check(facts: &Facts<'_>, report: &mut Report<'_>) {
    let mut attempts = BTreeMap::<Source, Vec<&Write>>::new();
    for write in &facts.writes {
        if let Some(source) = write.source {
            attempts.entry(source).or_default().push(write);
        }
    }
    let split_readers = split_readers(facts);
    for &(group, key) in facts.pipelines.keys() {
        let (Some(input), Some(&(fetch, committed))) =
            (facts.final_reads.get(&key), facts.final_offsets.get(&(group, key)))
        else {
            continue;
        };
        for record in &input.records {
            let attempts = attempts.remove(&Source::new(group, key, record.value));
            let attempts = attempts.unwrap_or_default();
            let outputs: Vec<_> =
                attempts.iter().copied().filter(|write| write.final_offset.is_some()).collect();
            let subject = || format!("{} at offset {} of key {key}", record.value, record.offset);
            let consumed = Some(record.offset) < committed;
            if outputs.is_empty() {
                // A duplicate in the input is reported as such, and judged at its first offset.
                let first = facts.write_of(key, record.value).and_then(|write| write.final_offset);
                if consumed && first == Some(record.offset) {
                    let description = format!("group {group} has no output for {}", subject());
                    let events = evidence(facts, &attempts).chain([input.event, fetch]);
                    let readers = split_readers.get(&(key, record.value)).into_iter().flatten();
                    let excuse = readers
                        .map(|&reader| &facts.transactions[reader])
                        .filter(|reader| reader.offsets.contains_key(&(group, key)))
                        .find_map(|reader| reader.excuse_for_loss());
                    report.add_excusable(Anomaly::SkippedInput, description, events, excuse);
                }
                continue;
            }
            let late = |write: &Write| facts.writer(write)?.excuse_for_effect();
            let excuse = outputs.iter().find_map(|write| late(write));
            let unexcused: Vec<_> =
                outputs.iter().copied().filter(|write| late(write).is_none()).collect();
            if !at_most_once(&outputs) {
                let description = format!("group {group} has repeated output for {}", subject());
                let excuse = excuse.filter(|_| at_most_once(&unexcused));
                let events = evidence(facts, &outputs);
                report.add_excusable(Anomaly::ReprocessedInput, description, events, excuse);
            }
            if !consumed {
                let description =
                    format!("group {group} has output for {}, but has not consumed it", subject());
                let excuse = excuse.filter(|_| unexcused.is_empty());
                let events = evidence(facts, &outputs).chain([fetch]);
                report.add_excusable(Anomaly::OutputWithoutOffset, description, events, excuse);
            }
        }
    }
}

/// Whether the outputs of an input record are of one transaction, and in different keys.
fn at_most_once(outputs: &[&Write]) -> bool {
    let mut keys = BTreeSet::new();
    outputs
        .iter()
        .all(|write| write.transaction == outputs[0].transaction && keys.insert(write.key))
}

/// The sends, and the fate of their transactions.
fn evidence(facts: &Facts<'_>, writes: &[&Write]) -> impl Iterator<Item = EventIndex> {
    writes.iter().flat_map(|write| {
        let lifecycle = facts.writer(write).into_iter().flat_map(|writer| writer.lifecycle());
        lifecycle.chain([write.event]).chain(write.first_read)
    })
}

/// For each value, the transactions that read it and may have lost a part to a late EndTxn.
fn split_readers(facts: &Facts<'_>) -> BTreeMap<(Key, Value), BTreeSet<usize>> {
    let mut readers = BTreeMap::<_, BTreeSet<_>>::new();
    for read in &facts.reads {
        if let Some(reader) = read.transaction
            && facts.transactions[reader].excuse_for_loss().is_some()
        {
            readers.entry((read.key, read.value)).or_default().insert(reader);
        }
    }
    readers
}
