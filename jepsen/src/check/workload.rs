//! The workloads, and the rules that infer each operation's workload from a history.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::history::History;
use crate::op::{Action, Key, Mop, Op, Process};
use crate::register::{Role, role_of};
use crate::share;

/// A kind of test. A history may contain several, on different keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Workload {
    /// Sends, and polls of assigned partitions.
    Assign,
    /// Sends, and polls by a consumer group.
    Subscribe,
    /// Transactions of sends and polls.
    Transactions,
    /// Committed offsets as registers.
    Offsets,
    /// Topic configs as registers.
    Configs,
    /// The creation and deletion of topics.
    Topics,
    /// Jepsen's registers, with `:read`, `:write` and `:cas`.
    Registers,
    /// Sends, and polls and acknowledgements by a share group.
    Share,
}

impl Workload {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Assign => "assign",
            Self::Subscribe => "subscribe",
            Self::Transactions => "transactions",
            Self::Offsets => "offsets",
            Self::Configs => "configs",
            Self::Topics => "topics",
            Self::Registers => "registers",
            Self::Share => "share",
        }
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// Whether an operation tries to write and to read. Assignments, crashes and
/// acknowledgements do neither.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Access {
    pub writes: bool,
    pub reads: bool,
}

impl Access {
    pub(crate) fn of(op: &Op) -> Self {
        let mops = op.action.mops();
        let (writes, reads) = match role_of(&op.action) {
            Some((_, Role::Read | Role::CachedRead)) => (false, true),
            Some((_, Role::Write)) => (true, false),
            Some((_, Role::Swap | Role::Create | Role::Delete)) => (true, true),
            None if op.action.name() == share::POLL => (false, true),
            None => (op.sends().next().is_some(), mops.iter().any(|m| matches!(m, Mop::Poll(_)))),
        };
        Self { writes, reads }
    }
}

/// The workload of every operation.
///
/// A process belongs to the transactions if it runs one, and else to the subscribers if it
/// subscribes. A key has the last workload, in that order, of the processes that send or subscribe
/// to it, unless a share group is declared for it. The remaining operations, such as plain sends and
/// final reads, follow their keys.
pub(crate) struct Workloads {
    /// By the index of the outcome.
    by_index: Vec<Option<Workload>>,
    subscribers: BTreeSet<Process>,
    share_keys: BTreeSet<Key>,
}

impl Workloads {
    pub(super) fn of(history: &History) -> Self {
        let (mut subscribers, mut transactional) = (BTreeSet::new(), BTreeSet::new());
        for op in history.outcomes() {
            match op.action {
                Action::Subscribe(_) => subscribers.insert(op.process),
                Action::Txn(_) => transactional.insert(op.process),
                _ => false,
            };
        }
        let of_process = |process| match process {
            _ if transactional.contains(&process) => Workload::Transactions,
            _ if subscribers.contains(&process) => Workload::Subscribe,
            _ => Workload::Assign,
        };
        let groups = history.ops().iter().filter_map(share::declared).flatten();
        let share_keys: BTreeSet<Key> = groups.flat_map(|group| group.keys).collect();
        let mut of_key: BTreeMap<_, _> =
            share_keys.iter().map(|key| (*key, Workload::Share)).collect();
        for op in history.outcomes().filter(|op| !matches!(op.action, Action::Assign { .. })) {
            let workload = of_process(op.process);
            for key in keys(op) {
                let known = of_key.entry(key).or_insert(workload);
                *known = workload.max(*known);
            }
        }
        let mut by_index = vec![None; history.ops().len()];
        let mut assigned = BTreeMap::<Process, Option<Workload>>::new();
        for op in history.outcomes() {
            let own = || Some(of_process(op.process)).filter(|own| *own != Workload::Assign);
            let of_keys = keys(op).filter_map(|key| of_key.get(&key).copied()).max();
            by_index[op.index] = match op.action {
                Action::Assign { .. } | Action::Subscribe(_) => {
                    assigned.insert(op.process, of_keys);
                    None
                }
                Action::Send(_) | Action::Txn(_) => own().max(of_keys),
                Action::Poll(_) => {
                    // The records decide, since a final read may assign the keys of all workloads.
                    let polled = op.polls().flatten().filter(|(_, records)| !records.is_empty());
                    let polled = polled.filter_map(|(key, _)| of_key.get(key).copied()).max();
                    own().max(polled.or_else(|| assigned.get(&op.process).copied().flatten()))
                }
                _ if matches!(op.action.name(), share::POLL | share::ACKNOWLEDGE) => {
                    Some(Workload::Share)
                }
                _ => role_of(&op.action).map(|(workload, _)| workload),
            };
        }
        // Polls of keys without sends, as after a failed assignment, add no workload of their own.
        let first = of_key.values().copied().min().unwrap_or(Workload::Assign);
        for op in history.outcomes().filter(|op| op.action.is_transactional()) {
            by_index[op.index].get_or_insert(first);
        }
        Self { by_index, subscribers, share_keys }
    }

    /// The workload of an outcome that writes or reads.
    pub(crate) fn of_op(&self, op: &Op) -> Option<Workload> {
        self.by_index[op.index]
    }

    /// Whether a share group consumes the key, so that no ordinary poll has to.
    pub(super) fn is_shared(&self, key: Key) -> bool {
        self.share_keys.contains(&key)
    }

    /// Whether a group may move the process's position between two operations.
    pub(super) fn subscribes(&self, process: Process) -> bool {
        self.subscribers.contains(&process)
    }
}

/// The keys that an operation sends to, assigns or subscribes to.
fn keys(op: &Op) -> impl Iterator<Item = Key> {
    let listed = match &op.action {
        Action::Subscribe(keys) | Action::Assign { keys, .. } => &keys[..],
        _ => &[],
    };
    listed.iter().copied().chain(op.sends().map(|(key, _, _)| key))
}
