//! Checks that `read_committed` consumers see committed values only, in order and without gaps.

use std::collections::BTreeSet;

use super::facts::{Facts, Write};
use super::history::{Event, EventIndex, Outcome};
use super::verdict::{Anomaly, Report};
use crate::op::{Key, Offset, Record};

pub(super) fn check(facts: &Facts<'_>, report: &mut Report<'_>) {
    let mut phantoms = BTreeSet::new();
    for read in &facts.reads {
        if read.write.is_none() && phantoms.insert((read.key, read.value)) {
            let description = format!("{} of key {} had not been sent", read.value, read.key);
            report.add(Anomaly::PhantomRead, description, [read.event]);
        }
    }
    for write in &facts.writes {
        check_isolation(facts, write, report);
    }
    for (index, event) in facts.events.iter().enumerate() {
        match event {
            Event::Poll { key, from, records, .. } => {
                check_order(index, *key, *from, records, report);
                check_gaps(facts, index, *key, *from, records, report);
            }
            Event::FinalRead { key, records } => check_order(index, *key, None, records, report),
            _ => {}
        }
    }
}

/// Judges the first read of a value: if that one was allowed, so are the later ones.
fn check_isolation(facts: &Facts<'_>, write: &Write, report: &mut Report<'_>) {
    let (Some(read), Some(writer)) = (write.first_read, facts.writer(write)) else { return };
    let (anomaly, problem) = if writer.outcome() == Some(Outcome::Aborted) {
        (Anomaly::AbortedRead, "aborted")
    } else if writer.commit_request.is_none_or(|request| read < request) {
        (Anomaly::UncommittedRead, "had not requested its commit")
    } else {
        return;
    };
    let description =
        format!("{} of key {} was read, but {} {problem}", write.value, write.key, writer.number);
    let events = writer.lifecycle().chain([write.event, read]);
    report.add_excusable(anomaly, description, events, writer.late_commit);
}

fn check_order(
    poll: EventIndex,
    key: Key,
    from: Option<Offset>,
    records: &[Record],
    report: &mut Report<'_>,
) {
    let early = records.first().filter(|first| Some(first.offset) < from);
    let reversed = records.windows(2).find(|pair| pair[1].offset <= pair[0].offset);
    if let Some(record) = early.or_else(|| reversed.map(|pair| &pair[1])) {
        let description =
            format!("offset {} of key {key} is before the consumer's position", record.offset);
        report.add(Anomaly::NonmonotonicPoll, description, [poll]);
    }
}

/// A consumer stops at the last stable offset, so a record that it passed can never commit later.
fn check_gaps(
    facts: &Facts<'_>,
    poll: EventIndex,
    key: Key,
    mut position: Option<Offset>,
    records: &[Record],
    report: &mut Report<'_>,
) {
    let Some(log) = facts.final_reads.get(&key) else { return };
    for record in records {
        let before = log.records.partition_point(|other| other.offset < record.offset);
        if let Some(skipped) = log.records[..before].last()
            && position.is_some_and(|position| position <= skipped.offset)
        {
            let description = format!(
                "a poll of key {key} passed over {} at offset {}",
                skipped.value, skipped.offset
            );
            let send = facts.write_of(key, skipped.value).map(|write| write.event);
            report.add(Anomaly::PollSkip, description, [poll, log.event].into_iter().chain(send));
        }
        position = Some(Offset(record.offset.0.saturating_add(1)));
    }
}
