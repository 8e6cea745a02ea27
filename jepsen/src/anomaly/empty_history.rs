//! Empty history: no send or poll operation completed.
//!
//! A test that did nothing proves nothing and must not pass. Jepsen reports this as
//! `empty-transaction-graph`.

use std::fmt;

use crate::facts::Facts;
use crate::op::Kind;

/// A history without a completed send or poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EmptyHistory {
    /// The number of operations, including the nemesis's.
    pub ops: usize,
}

pub(super) fn find(facts: &Facts<'_>) -> Option<EmptyHistory> {
    let history = facts.history();
    let mut outcomes = history.outcomes().filter(|op| op.kind != Kind::Invoke);
    let empty = !outcomes.any(|op| op.action.is_transactional());
    empty.then(|| EmptyHistory { ops: history.ops().len() })
}

impl fmt::Display for EmptyHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no completed send or poll among {} operations", self.ops)
    }
}
