//! Translates a history's transactions into events for [`transactions::check`], the checker that the
//! simulator uses, and reports its findings.
//!
//! A history has no instant for each send and poll. So sends count from the invocation, and polls
//! from the commit request or else the completion, which can hide an anomaly but never invents one.
//! The findings about single records, and a transaction's polls of its own, are left to
//! [`super::logs`], which judges those of every workload.

use std::collections::BTreeMap;

use crate::edn::Edn;
use crate::facts::Facts;
use crate::history::History;
use crate::op::{Action, Key, Kind, Offset, Op, Process, Record, Value};
use crate::report::{AnomalyKind, Findings, Shown};
use crate::transactions::{
    self, Anomaly, Event, Finding, Outcome, Protocol, Reader, TransactionNumber,
};

/// The `:f` of the nemesis entry with a process and the transactional id for which it commits.
pub(crate) const COMMIT_REQUEST: &str = "request-commit";

const REPORTED: [(Anomaly, AnomalyKind); 6] = [
    (Anomaly::UncommittedRead, AnomalyKind::PrecommittedRead),
    (Anomaly::TornTransaction, AnomalyKind::TornTransaction),
    (Anomaly::UnfencedWrite, AnomalyKind::UnfencedWrite),
    (Anomaly::CircularRead, AnomalyKind::CircularRead),
    (Anomaly::WriteCycle, AnomalyKind::WriteCycle),
    (Anomaly::MixedCycle, AnomalyKind::MixedCycle),
];

/// The description of a long cycle is cut here.
const DESCRIPTION_CHARS_MAX: usize = 300;

pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings<'_>) {
    if !facts.history().outcomes().any(is_transaction) {
        return;
    }
    let translation = Translation::of(facts, commit_requests(facts.history(), findings));
    let verdict = transactions::check(&translation.events);
    for (anomaly, kind) in REPORTED {
        for finding in verdict.found(anomaly) {
            let (ops, focus) = translation.evidence(finding);
            let describe = || finding.description.chars().take(DESCRIPTION_CHARS_MAX).collect();
            findings.add(kind, Shown { ops: &ops, focus }, describe);
        }
    }
}

fn is_transaction(op: &Op) -> bool {
    matches!(op.action, Action::Txn(_))
}

/// By the index of a transaction's invocation, the index of its commit request and its id.
type CommitRequests<'h> = BTreeMap<usize, (usize, &'h str)>;

fn commit_requests<'h>(history: &'h History, findings: &mut Findings<'_>) -> CommitRequests<'h> {
    let (mut open, mut requests) = (BTreeMap::new(), CommitRequests::new());
    for op in history.ops() {
        match &op.action {
            Action::Txn(_) if op.kind == Kind::Invoke => _ = open.insert(op.process, op.index),
            Action::Txn(_) => _ = open.remove(&op.process),
            Action::Other { f, value }
                if op.process == Process::Nemesis && f.as_str() == COMMIT_REQUEST =>
            {
                if let Some([Edn::Int(process), Edn::String(id)]) = value.as_elements()
                    && let Some(invocation) = open.get(&Process::Client(process.cast_unsigned()))
                {
                    requests.entry(*invocation).or_insert((op.index, id));
                } else {
                    let expected = "a process with an open transaction, and its transactional id";
                    findings.inconclusive(format!("operation {} must have {expected}", op.index));
                }
            }
            _ => {}
        }
    }
    requests
}

struct Translation<'a, 'h> {
    facts: &'a Facts<'h>,
    events: transactions::History,
    /// The operation of each event but the final reads.
    sources: Vec<&'h Op>,
}

impl<'a, 'h> Translation<'a, 'h> {
    /// A transaction's number is the index of its outcome.
    fn of(facts: &'a Facts<'h>, requests: CommitRequests<'_>) -> Self {
        let (history, progress) = (facts.history(), Progress::of(facts));
        let mut timed: Vec<(usize, &Op, Event)> = Vec::new();
        for op in history.outcomes().filter(|op| facts.must_have_committed(op)) {
            let (transaction, invoked) =
                (TransactionNumber(op.index), history.invocation_of(op).index);
            let mut add = |at, event| timed.push((at, op, event));
            let mut reader = Reader::Process(op.process);
            if is_transaction(op) {
                reader = Reader::Transaction(transaction);
                // Without an entry, the request may have come at once, and the id may be its own.
                let (requested, transactional_id) = match requests.get(&invoked) {
                    Some(&(at, id)) => (at, format!("id {id}")),
                    None => (invoked, transaction.to_string()),
                };
                let (process, protocol) = (op.process, Protocol::V2);
                add(invoked, Event::Begin { transaction, process, transactional_id, protocol });
                for (key, value, _) in op.sends().filter(|send| progress.has_reached(op, *send)) {
                    add(invoked, Event::Send { transaction, key, value, source: None });
                }
                add(requested, Event::RequestCommit { transaction });
            }
            let polled = requests.get(&invoked).map_or(op.index, |(requested, _)| *requested);
            for (key, record) in op.reads() {
                // Another consumer's poll matters here only if it overlaps the value's transaction.
                let writer =
                    transaction_of(facts, key, record.value).filter(|it| it.index != op.index);
                if writer.is_some_and(|writer| is_transaction(op) || op.index < writer.index) {
                    add(polled, Event::Poll { reader, key, from: None, records: vec![record] });
                }
            }
            if is_transaction(op) && op.is_ok() {
                add(op.index, Event::End { transaction, outcome: Outcome::Committed });
            }
        }
        timed.sort_by_key(|(at, ..)| *at);
        let sources = timed.iter().map(|(_, op, _)| *op).collect();
        // The ok polls together stand for the final read of a key.
        let final_reads = facts.partitions().map(|(key, partition)| {
            let log =
                partition.order().entries().iter().map(|&(offset, value)| Record { offset, value });
            let is_wanted = |it: &Record| {
                partition.is_read(it.value) && transaction_of(facts, key, it.value).is_some()
            };
            Event::FinalRead { key, records: log.filter(is_wanted).collect() }
        });
        let events = timed.into_iter().map(|(.., event)| event).chain(final_reads).collect();
        Self { facts, events, sources }
    }

    /// The operations that show a finding, and the record to show of their polls.
    fn evidence(&self, finding: &Finding<'_>) -> (Vec<&'h Op>, Option<(Key, Offset)>) {
        let (mut ops, mut focus) = (Vec::new(), None);
        for &(index, event) in &finding.events {
            ops.extend(self.sources.get(index));
            if finding.anomaly == Anomaly::TornTransaction
                && let Event::Send { key, value, .. } = *event
                && let Some(reader) =
                    self.facts.partition(key).and_then(|it| it.ok_reader_of(value))
            {
                ops.push(reader);
                let read = reader.reads().find(|(of, record)| (*of, record.value) == (key, value));
                focus = read.map(|(_, record)| (key, record.offset));
            }
        }
        (ops, focus)
    }
}

/// The transaction that sent a value.
fn transaction_of<'h>(facts: &Facts<'h>, key: Key, value: Value) -> Option<&'h Op> {
    facts.partition(key)?.writer_of(value).filter(|writer| is_transaction(writer))
}

/// How far the polls went. Jepsen's final reads stop at the last acknowledged value, so a value of
/// an indeterminate transaction is missing only if the reads of its key went further.
struct Progress<'a, 'h> {
    facts: &'a Facts<'h>,
    keys: BTreeMap<Key, KeyProgress>,
}

#[derive(Default, Clone, Copy)]
struct KeyProgress {
    /// The greatest offset that an ok poll returned.
    offset: Option<Offset>,
    /// The latest invocation of a send whose value an ok poll returned.
    send: Option<usize>,
    /// The latest invocation that learned the key's end offset, which the final reads must reach.
    end_request: Option<usize>,
}

impl<'a, 'h> Progress<'a, 'h> {
    fn of(facts: &'a Facts<'h>) -> Self {
        let history = facts.history();
        let invoked = |op: &Op| history.invocation_of(op).index;
        let mut keys = BTreeMap::<Key, KeyProgress>::new();
        for op in history.outcomes().filter(|op| op.is_ok()) {
            for (key, record) in op.reads() {
                let writer = facts.partition(key).and_then(|keyed| keyed.writer_of(record.value));
                let progress = keys.entry(key).or_default();
                progress.offset = progress.offset.max(Some(record.offset));
                progress.send = progress.send.max(writer.map(invoked));
            }
            if let Action::LatestOffsets(ends) = &op.action {
                for (key, _) in ends.iter().filter(|(_, end)| end.is_some()) {
                    let progress = keys.entry(*key).or_default();
                    progress.end_request = progress.end_request.max(Some(invoked(op)));
                }
            }
        }
        Self { facts, keys }
    }

    /// Whether the polls returned a value of a committed transaction, or had to.
    fn has_reached(&self, op: &Op, (key, value, offset): (Key, Value, Option<Offset>)) -> bool {
        let reader = |key, value| self.facts.partition(key)?.ok_reader_of(value);
        let first_read = || op.sends().find_map(|(key, value, _)| reader(key, value));
        let polls = self.keys.get(&key).copied().unwrap_or_default();
        op.is_ok()
            || reader(key, value).is_some()
            || offset.is_some_and(|offset| Some(offset) <= polls.offset)
            || first_read().is_some_and(|read| Some(read.index) < polls.send)
            || Some(op.index) < polls.end_request
    }
}
