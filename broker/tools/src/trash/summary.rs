//! The trash in a few rows, for `cluster status` and `cluster log-dirs`.

use std::{cmp::Reverse, collections::BTreeMap};

use indicatif::BinaryBytes;
use serde::Serialize;

use super::survey::Entry;
use crate::{
    output::{Table, ids_cell},
    printable::printable,
    time::rfc3339,
};

/// The entries that one topic has in the trash for one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct TrashSummary {
    topic: String,
    reason: String,
    entries: usize,
    bytes: u64,
    brokers: Vec<i32>,
    /// When the first of them is erased. `None` if only a command erases them.
    expires_at_ms: Option<i64>,
}

/// Groups entries by topic name and reason, the largest group first.
pub(crate) fn summarize<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Vec<TrashSummary> {
    let mut groups: BTreeMap<(&str, &str), Vec<&Entry>> = BTreeMap::new();
    for entry in entries {
        let key = (entry.log.topic.as_str(), entry.log.reason.as_str());
        groups.entry(key).or_default().push(entry);
    }

    let mut summaries = Vec::new();
    for ((topic, reason), entries) in groups {
        let mut brokers: Vec<_> = entries.iter().map(|entry| entry.broker.0).collect();
        brokers.sort_unstable();
        brokers.dedup();
        summaries.push(TrashSummary {
            topic: topic.to_owned(),
            reason: reason.to_owned(),
            entries: entries.len(),
            bytes: total_bytes(entries.iter().copied()),
            brokers,
            expires_at_ms: entries.iter().filter_map(|entry| entry.expires_at_ms()).min(),
        });
    }
    summaries.sort_by_key(|summary| Reverse(summary.bytes));
    summaries
}

pub(crate) fn total_bytes<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> u64 {
    entries.into_iter().map(Entry::bytes).fold(0, u64::saturating_add)
}

/// A table of the first `rows_max` summaries, and a line about the rest.
pub(crate) fn text(summaries: &[TrashSummary], rows_max: usize) -> String {
    let (shown, rest) = summaries.split_at(rows_max.min(summaries.len()));
    let mut table = Table::new(["IN THE TRASH", "REASON", "BROKERS", "ENTRIES", "SIZE", "UNTIL"]);
    for summary in shown {
        table.row([
            if summary.topic.is_empty() { "-".to_owned() } else { printable(&summary.topic) },
            printable(&summary.reason),
            ids_cell(&summary.brokers),
            summary.entries.to_string(),
            BinaryBytes(summary.bytes).to_string(),
            until_cell(summary.expires_at_ms),
        ]);
    }
    if rest.is_empty() {
        return table.to_string();
    }

    let bytes = BinaryBytes(rest.iter().map(|summary| summary.bytes).fold(0, u64::saturating_add));
    format!("{table}and {} more, with {bytes}: see `ottla trash list`\n", rest.len())
}

pub(super) fn until_cell(expires_at_ms: Option<i64>) -> String {
    expires_at_ms.map_or_else(|| "purged by a command".to_owned(), rfc3339)
}

#[cfg(test)]
mod tests {
    use protocol::{BrokerId, Timestamp, api::describe_trash::TrashEntryDescription};

    use super::*;

    fn entry(broker: i32, topic: &str, bytes: i64, expires_at_ms: i64) -> Entry {
        let log = TrashEntryDescription {
            topic: topic.into(),
            reason: "topic deleted".to_owned(),
            bytes,
            expires_at: Timestamp(expires_at_ms),
            ..Default::default()
        };
        Entry { broker: BrokerId(broker), log, ..Default::default() }
    }

    #[test]
    fn largest_groups_are_shown_with_their_first_expiry() {
        let entries = [
            entry(1, "a", 1, 0),
            entry(2, "b", 10, 2000),
            entry(1, "b", 10, 1000),
            entry(1, "c\x1b", 5, -1),
        ];

        let expected = "\
IN THE TRASH  REASON         BROKERS  ENTRIES  SIZE  UNTIL
b             topic deleted  1,2      2        20 B  1970-01-01T00:00:01.000Z
c\\u{1b}       topic deleted  1        1        5 B   purged by a command
and 1 more, with 1 B: see `ottla trash list`
";
        assert_eq!(text(&summarize(&entries), 2), expected);
    }
}
