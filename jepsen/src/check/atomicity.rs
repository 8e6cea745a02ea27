//! Torn transactions: polls returned some of a transaction's values, but never the others.

use std::collections::BTreeMap;

use crate::facts::Facts;
use crate::op::{Action, Key, Kind, Offset, Op, Value};
use crate::report::{AnomalyKind, Findings, Shown};

/// How far the polls of a key went.
#[derive(Default, Clone, Copy)]
struct Progress {
    /// The greatest offset that an ok poll returned.
    offset: Option<Offset>,
    /// The latest invocation of a send whose value an ok poll returned.
    send: Option<usize>,
    /// The latest invocation that learned the key's end offset, which the final reads must reach.
    end_request: Option<usize>,
}

pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings<'_>) {
    let mut progress = None;
    let reader = |key, value| facts.partition(key)?.ok_reader_of(value);
    let transactions = facts.history().outcomes().filter(|op| matches!(op.action, Action::Txn(_)));
    for op in transactions.filter(|op| op.kind != Kind::Fail) {
        let read =
            op.sends().find_map(|(key, value, at)| Some((key, value, at, reader(key, value)?)));
        let Some((read_key, read_value, read_offset, read_by)) = read else { continue };
        // Jepsen's final reads stop at the last acknowledged value. A value of an indeterminate
        // transaction is therefore missing only if the reads of its key went further.
        let mut is_missing = |&(key, value, offset): &(Key, Value, Option<Offset>)| {
            if reader(key, value).is_some() {
                return false;
            }
            let all = progress.get_or_insert_with(|| progress_of(facts));
            let polls = all.get(&key).copied().unwrap_or_default();
            op.is_ok()
                || offset.is_some_and(|offset| Some(offset) <= polls.offset)
                || Some(read_by.index) < polls.send
                || Some(op.index) < polls.end_request
        };
        if let Some((key, value, _)) = op.sends().find(&mut is_missing) {
            let shown = Shown { ops: &[op, read_by], focus: read_offset.map(|at| (read_key, at)) };
            findings.add(AnomalyKind::TornTransaction, shown, || {
                format!(
                    "value {read_value} of key {read_key} was polled, but value {value} of key \
                     {key}, from the same transaction, never was"
                )
            });
        }
    }
}

fn progress_of(facts: &Facts<'_>) -> BTreeMap<Key, Progress> {
    let history = facts.history();
    let invoked = |op: &Op| history.invocation_of(op).index;
    let mut all = BTreeMap::<Key, Progress>::new();
    for op in history.outcomes().filter(|op| op.is_ok()) {
        for (key, record) in op.reads() {
            let writer = facts.partition(key).and_then(|keyed| keyed.writer_of(record.value));
            let progress = all.entry(key).or_default();
            progress.offset = progress.offset.max(Some(record.offset));
            progress.send = progress.send.max(writer.map(invoked));
        }
        if let Action::LatestOffsets(ends) = &op.action {
            for (key, _) in ends.iter().filter(|(_, end)| end.is_some()) {
                let progress = all.entry(*key).or_default();
                progress.end_request = progress.end_request.max(Some(invoked(op)));
            }
        }
    }
    all
}
