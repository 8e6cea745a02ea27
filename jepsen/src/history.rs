//! A history: the invocations and completions of a test, in real-time order.
//!
//! A `History` is well-formed by construction, so checkers need not validate it. `text` has the
//! file formats.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use crate::edn::EdnError;
use crate::op::{Key, Kind, Mop, Op, Process, Value};

mod decode;
mod encode;
mod text;

pub use decode::DecodeError;

/// A well-formed history: indexes are dense, each process runs one operation at a time, completions
/// match their invocations, and no value is sent twice to a key.
#[derive(Debug, Clone, PartialEq)]
pub struct History {
    ops: Vec<Op>,
    /// By index: each invocation's completion, and each completion's invocation.
    partners: Vec<Option<usize>>,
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
        let mut partners = vec![None; ops.len()];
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
                partners[invocation] = Some(index);
                partners[index] = Some(invocation);
            }
        }
        Ok(Self { ops, partners })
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
        self.client_ops().filter(|op| op.kind != Kind::Invoke || self.partners[op.index].is_none())
    }

    /// The invocation of an operation, given its invocation or completion.
    #[must_use]
    pub fn invocation_of(&self, op: &Op) -> &Op {
        let invocation = if op.kind == Kind::Invoke { None } else { self.partners[op.index] };
        &self.ops[invocation.unwrap_or(op.index)]
    }

    /// The completion of an operation, if any, given its invocation or completion.
    #[must_use]
    pub fn completion_of(&self, op: &Op) -> Option<&Op> {
        match op.kind {
            Kind::Invoke => self.partners[op.index].map(|index| &self.ops[index]),
            _ => Some(&self.ops[op.index]),
        }
    }

    /// Takes the operations out of the history.
    #[must_use]
    pub fn into_ops(self) -> Vec<Op> {
        self.ops
    }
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
