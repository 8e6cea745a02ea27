//! A history: the invocations and completions of a test, in real-time order.
//!
//! A `History` is well-formed by construction, so checkers need not validate it. `text` has the
//! file formats, and `read` accepts their variants.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use crate::edn::EdnError;
use crate::op::{Key, Kind, Mop, Op, Process, Value};

mod decode;
mod encode;
mod read;
mod split;
mod text;
mod utf16;

pub use decode::DecodeError;
pub use read::ReadError;

/// A well-formed history: indexes are dense, each process runs one operation at a time, completions
/// match their invocations, and no value is sent twice to a key.
#[derive(Debug, Clone)]
pub struct History {
    ops: Vec<Op>,
    /// By index: each invocation's completion, and each completion's invocation. An entry without
    /// a partner has its own index.
    partners: Vec<usize>,
    /// By index: the line of each entry. Empty unless the history was read from a file.
    lines: Vec<usize>,
}

/// The layout of a history's file does not matter.
impl PartialEq for History {
    fn eq(&self, other: &Self) -> bool {
        self.ops == other.ops
    }
}

/// The reason that a history is malformed.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum HistoryError {
    #[error("operation at position {place} has index {index}; indexes must count up from 0")]
    Index { place: usize, index: usize },
    #[error("process {process} invokes operation {index} before completing operation {open}")]
    Busy { process: Process, index: usize, open: usize },
    #[error("operation {index} of process {process} is a completion without an invocation")]
    NotInvoked { process: Process, index: usize },
    #[error("completion {index} does not match its invocation {invocation}")]
    Mismatch { index: usize, invocation: usize },
    #[error("value {value} is sent a second time to key {key} by operation {index}")]
    SentTwice { key: Key, value: Value, index: usize },
    #[error("line {line}: {error}")]
    Edn { line: usize, error: EdnError },
    #[error("line {line}: {error}")]
    Json { line: usize, error: String },
    #[error("line {line}: {error}")]
    Op { line: usize, error: DecodeError },
}

impl History {
    /// Validates the operations and pairs each completion with its invocation.
    ///
    /// A process may continue after an indeterminate operation. Jepsen's clients must not do that,
    /// but its checkers tolerate it.
    ///
    /// # Errors
    ///
    /// If the operations are not well-formed: see [`HistoryError`].
    pub fn new(ops: Vec<Op>) -> Result<Self, HistoryError> {
        let mut partners = Vec::from_iter(0..ops.len());
        let mut open: BTreeMap<Process, usize> = BTreeMap::new();
        let mut sent = BTreeSet::new();
        for (place, op) in ops.iter().enumerate() {
            let (index, process) = (op.index, op.process);
            if index != place {
                return Err(HistoryError::Index { place, index });
            }
            if process == Process::Nemesis {
                continue;
            }
            if op.kind == Kind::Invoke {
                if let Some(open) = open.insert(process, index) {
                    return Err(HistoryError::Busy { process, index, open });
                }
                if let Some((key, value, _)) = op.sends().find(|(k, v, _)| !sent.insert((*k, *v))) {
                    return Err(HistoryError::SentTwice { key, value, index });
                }
            } else {
                let Some(invocation) = open.remove(&process) else {
                    return Err(HistoryError::NotInvoked { process, index });
                };
                if !completes(&ops[invocation], op) {
                    return Err(HistoryError::Mismatch { index, invocation });
                }
                partners[invocation] = index;
                partners[index] = invocation;
            }
        }
        Ok(Self { ops, partners, lines: Vec::new() })
    }

    #[must_use]
    pub fn ops(&self) -> &[Op] {
        &self.ops
    }

    /// The operations of the clients, without those of the nemesis.
    pub fn client_ops(&self) -> impl Iterator<Item = &Op> {
        self.ops.iter().filter(|op| op.process != Process::Nemesis)
    }

    /// The outcome of every client operation: its completion, or its invocation if it never
    /// completed. The latter is indeterminate, like [`Kind::Info`].
    pub fn outcomes(&self) -> impl Iterator<Item = &Op> {
        self.client_ops().filter(|op| op.kind != Kind::Invoke || self.partner(op).is_none())
    }

    /// The invocation of an operation, given its invocation or completion.
    #[must_use]
    pub fn invocation_of(&self, op: &Op) -> &Op {
        &self.ops[op.index.min(self.partners[op.index])]
    }

    /// The completion of an operation, if any, given its invocation or completion.
    #[must_use]
    pub fn completion_of(&self, op: &Op) -> Option<&Op> {
        match op.kind {
            Kind::Invoke => self.partner(op),
            _ => Some(&self.ops[op.index]),
        }
    }

    /// Takes the operations out of the history.
    #[must_use]
    pub fn into_ops(self) -> Vec<Op> {
        self.ops
    }

    /// The line on which an entry begins, if the history came from [`History::read`].
    #[must_use]
    pub fn line_of(&self, op: &Op) -> Option<usize> {
        self.lines.get(op.index).copied()
    }

    fn partner(&self, op: &Op) -> Option<&Op> {
        let partner = self.partners[op.index];
        (partner != op.index).then(|| &self.ops[partner])
    }
}

/// The number of entries by which a list of operations should grow before the next push.
///
/// Growth may copy the list, which then is resident twice, while unused capacity is not resident
/// at all. One large step therefore covers the sizes at which a copy would dominate peak memory.
pub(crate) fn growth(ops: &Vec<Op>) -> usize {
    const STEP_FROM: usize = 1 << 19;
    const STEP_TO: usize = 1 << 22;
    let is_due = ops.len() == ops.capacity() && (STEP_FROM..STEP_TO).contains(&ops.len());
    if is_due { STEP_TO - ops.len() } else { 1 }
}

/// Whether `completion` matches `invocation`.
fn completes(invocation: &Op, completion: &Op) -> bool {
    let same_mop = |(a, b): (&Mop, &Mop)| match (a, b) {
        (Mop::Send { key, value, .. }, Mop::Send { key: other_key, value: other, .. }) => {
            (key, value) == (other_key, other)
        }
        _ => mem::discriminant(a) == mem::discriminant(b),
    };
    let (a, b) = (&invocation.action, &completion.action);
    a.name() == b.name()
        && a.mops().len() == b.mops().len()
        && a.mops().iter().zip(b.mops()).all(same_mop)
}
