//! Checks that a group's offsets commit together with the transactions that sent them.
//!
//! Unlike values, offsets are not unique: a transaction that follows an abort sends the same ones
//! again. An offset is therefore judged by all the transactions that could have committed it.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::Facts;
use super::history::{Event, EventIndex, Group};
use super::verdict::{Anomaly, Report};
use crate::op::{Key, Offset};

/// The transactions that sent one offset of a group and key, as indexes into
/// [`Facts::transactions`].
#[derive(Default)]
struct Senders {
    /// The latest [`Event::SendOffset`], with its transaction.
    latest: Option<(EventIndex, usize)>,
    /// The requests to commit, of the transactions that may have committed this offset.
    commits: BTreeMap<EventIndex, usize>,
    /// The sends that a late EndTxn may have committed, each with the evidence.
    excuses: BTreeMap<EventIndex, EventIndex>,
}

type SendersByOffset = BTreeMap<(Group, Key, Offset), Senders>;

pub(super) fn check(facts: &Facts<'_>, report: &mut Report<'_>) {
    let senders = senders(facts);
    let proven = check_fetched(facts, &senders, report);
    check_final(facts, &senders, &proven, report);
}

fn senders(facts: &Facts<'_>) -> SendersByOffset {
    let mut by_offset = SendersByOffset::new();
    for (index, transaction) in facts.transactions.iter().enumerate() {
        // A transaction with an unknown outcome did not commit if none of its values was ever read.
        let possible =
            transaction.committed() || (transaction.may_commit() && transaction.writes.is_empty());
        for (&(group, key), sends) in &transaction.offsets {
            for (position, &(send, offset)) in sends.iter().enumerate() {
                let senders = by_offset.entry((group, key, offset)).or_default();
                senders.latest = senders.latest.max(Some((send, index)));
                if possible && position + 1 == sends.len() {
                    senders.commits.extend(transaction.commit_request.map(|event| (event, index)));
                }
                senders.excuses.extend(transaction.excuse_for_effect().map(|late| (send, late)));
            }
        }
    }
    by_offset
}

/// Checks that each offset that a group had was committed by then. Returns the transactions that
/// alone can have committed such an offset.
fn check_fetched(
    facts: &Facts<'_>,
    by_offset: &SendersByOffset,
    report: &mut Report<'_>,
) -> BTreeSet<usize> {
    let (mut proven, nobody) = (BTreeSet::new(), Senders::default());
    for (fetch, event) in facts.events.iter().enumerate() {
        let (Event::FetchOffset { group, key, offset }
        | Event::FinalOffset { group, key, offset: Some(offset) }) = *event
        else {
            continue;
        };
        let senders = by_offset.get(&(group, key, offset)).unwrap_or(&nobody);
        let excuse = senders.excuses.range(..fetch).next().map(|(_, &late)| late);
        let mut commits = senders.commits.range(..fetch);
        match (commits.next(), commits.next()) {
            (Some((_, &only)), None) if excuse.is_none() => {
                proven.insert(only);
            }
            (Some(_), _) => {}
            (None, _) => {
                let description = format!(
                    "group {group} has offset {offset} of key {key}, which no transaction had \
                     committed"
                );
                let sender = senders.latest.into_iter().flat_map(|(send, transaction)| {
                    facts.transactions[transaction].lifecycle().chain([send])
                });
                let events = sender.chain([fetch]);
                report.add_excusable(Anomaly::OffsetWithoutOutput, description, events, excuse);
            }
        }
    }
    proven
}

/// Checks that each committed offset is the final one, or may have been replaced by it. Of two
/// committed offsets, Kafka keeps the one that was sent later, whichever committed first.
fn check_final(
    facts: &Facts<'_>,
    by_offset: &SendersByOffset,
    proven: &BTreeSet<usize>,
    report: &mut Report<'_>,
) {
    for (index, transaction) in facts.transactions.iter().enumerate() {
        if !transaction.committed() && !proven.contains(&index) {
            continue;
        }
        for (&(group, key), sends) in &transaction.offsets {
            let (Some(&(send, offset)), Some(&(fetch, last))) =
                (sends.last(), facts.final_offsets.get(&(group, key)))
            else {
                continue;
            };
            let mut earlier_commit = None;
            if let Some(last) = last {
                // An offset that no transaction committed has been reported already.
                let Some(senders) = by_offset.get(&(group, key, last)) else { continue };
                let Some((&commit, _)) = senders.commits.last_key_value() else { continue };
                let mut late = senders.excuses.range(send..);
                if commit > send || late.next().is_some() {
                    continue;
                }
                earlier_commit = Some(commit);
            }
            let description = format!(
                "{} committed, but its offset {offset} of key {key} for group {group} is lost",
                transaction.number
            );
            let events = transaction
                .lifecycle()
                .chain([send, fetch])
                .chain(transaction.first_read)
                .chain(earlier_commit);
            let excuse = transaction.excuse_for_loss();
            report.add_excusable(Anomaly::OutputWithoutOffset, description, events, excuse);
        }
    }
}
