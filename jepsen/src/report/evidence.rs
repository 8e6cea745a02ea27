//! Abbreviates an operation to the part that shows an anomaly.

use super::{Evidence, printable};
use crate::history::History;
use crate::op::{Key, Kind, Mop, Offset, Op, Polled, Record};
use crate::share;

/// The number of records shown of one key of a poll.
const RECORDS_MAX: usize = 6;

/// The number of keys shown of a poll.
const KEYS_MAX: usize = 3;

/// The number of micro-operations shown of an operation.
const MOPS_MAX: usize = 8;

type Focus = Option<(Key, Offset)>;

impl Evidence {
    pub(super) fn of(history: &History, op: &Op, focus: Focus) -> Self {
        let op = history.completion_of(op).unwrap_or(op);
        let time = |op: &Op| Some(op.time).filter(|time| *time >= 0);
        let value = if op.action.is_transactional() {
            let mops = op.action.mops();
            let shown = mops.iter().take(MOPS_MAX).map(|mop| self::mop(mop, focus));
            format!("[{}]", join(false, shown, mops.len() > MOPS_MAX))
        } else if let Some(entry) = focus.and_then(|(key, at)| share::entry_at(op, key, at)) {
            format!("[{}]", join(true, [entry.to_string()], true))
        } else {
            op.action.value().to_string()
        };
        let mut text = printable(&format!(":{} {value}", op.action.name()));
        if let Some(error) = &op.error {
            text += &printable(&format!(" :error {error}"));
        }
        Self {
            index: op.index,
            line: history.line_of(op),
            process: op.process,
            kind: op.kind,
            invoked: time(history.invocation_of(op)),
            completed: time(op).filter(|_| op.kind != Kind::Invoke),
            text,
        }
    }

    /// The outcome as a word.
    pub(super) fn outcome(&self) -> &'static str {
        if self.kind == Kind::Invoke { "open" } else { self.kind.name() }
    }

    /// Its index, and its line if it has one.
    pub(super) fn place(&self) -> String {
        match self.line {
            Some(line) => format!("#{} (line {line})", self.index),
            None => format!("#{}", self.index),
        }
    }
}

fn mop(mop: &Mop, focus: Focus) -> String {
    match mop {
        Mop::Send { key, value, offset: Some(offset) } => {
            format!("[:send {key} [{offset} {value}]]")
        }
        Mop::Send { key, value, offset: None } => format!("[:send {key} {value}]"),
        Mop::Poll(None) => "[:poll]".to_owned(),
        Mop::Poll(Some(records)) => format!("[:poll {{{}}}]", polled(records, focus)),
    }
}

fn polled(polled: &Polled, focus: Focus) -> String {
    if let Some((key, offset)) = focus
        && let Some(all) = polled.get(&key)
    {
        let exact = all.iter().rposition(|record| record.offset == offset);
        let center = exact.or_else(|| all.iter().position(|record| record.offset > offset));
        return join(false, [records(key, all, center.unwrap_or(all.len()))], polled.len() > 1);
    }
    let shown = polled.iter().take(KEYS_MAX).map(|(key, all)| records(*key, all, 0));
    join(false, shown, polled.len() > KEYS_MAX)
}

/// The records around the one at `center`.
fn records(key: Key, all: &[Record], center: usize) -> String {
    let end = (center.saturating_sub(RECORDS_MAX / 2) + RECORDS_MAX).min(all.len());
    let start = end.saturating_sub(RECORDS_MAX);
    let shown =
        all[start..end].iter().map(|record| format!("[{} {}]", record.offset, record.value));
    format!("{key} [{}]", join(start > 0, shown, end < all.len()))
}

/// Joins items, with an ellipsis where some are omitted.
fn join(before: bool, items: impl IntoIterator<Item = String>, after: bool) -> String {
    let ellipsis = |is_omitted: bool| is_omitted.then(|| "...".to_owned());
    let all: Vec<_> = ellipsis(before).into_iter().chain(items).chain(ellipsis(after)).collect();
    all.join(" ")
}
