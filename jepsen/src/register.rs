//! Registers: committed offsets, topic configs, the existence of topics, and Jepsen's own.
//!
//! Each key is one register that starts unset. Linearizability is local (Herlihy and Wing 1990),
//! so the keys are checked apart. `zones` decides a register with unique values in O(n log n)
//! time. Any other needs `search`, which is exponential and therefore has limits.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::check::Workload;
use crate::history::History;
use crate::op::{Key, Op};
use crate::report::{AnomalyKind, Findings, Shown};

mod call;
mod search;
mod zones;

pub use call::RegisterOp;
use call::{Call, Effect, State};
pub(crate) use call::{Role, decode, role_of};
use search::{Budget, Limit};

/// A result that no order of the calls explains.
struct Violation<'h> {
    description: String,
    ops: Vec<&'h Op>,
}

/// Checks every register of a history. `steps_max` limits all searches together.
pub(crate) fn check(history: &History, steps_max: u64, findings: &mut Findings<'_>) {
    let mut registers = BTreeMap::<(Workload, Option<Key>), Vec<Call<'_>>>::new();
    let mut has_malformed = false;
    for op in history.outcomes() {
        match decode(history, op) {
            Some(Ok(Some((register, call)))) => registers.entry(register).or_default().push(call),
            Some(Err((index, error))) if !has_malformed => {
                has_malformed = true;
                findings.inconclusive(format!("operation {index} was not checked: {error}"));
            }
            _ => {}
        }
    }
    let mut budget = Budget::new(steps_max);
    for ((workload, key), mut calls) in registers {
        let name = Name { workload, key };
        remove_unwritten_reads(name, &mut calls, findings);
        calls.retain(|call| !call.failed());
        check_register(name, &mut calls, &mut budget, findings);
    }
}

fn check_register(
    name: Name,
    calls: &mut [Call<'_>],
    budget: &mut Budget,
    findings: &mut Findings<'_>,
) {
    let mut kind = AnomalyKind::NonlinearizableRegister;
    let mut found = violations(calls, budget).unwrap_or_else(|limit| {
        findings.inconclusive(format!("{name}: {limit}"));
        Vec::new()
    });
    // Violations that appear only if cached reads count as current are stale reads.
    if found.is_empty() && calls.iter().any(|call| matches!(call.effect, Effect::CachedRead(_))) {
        for call in &mut *calls {
            if let Effect::CachedRead(value) = call.effect {
                call.effect = Effect::Read(value);
            }
        }
        kind = AnomalyKind::StaleConfigRead;
        found = violations(calls, budget).unwrap_or_default();
    }
    for Violation { description, ops } in found {
        findings.add(kind, Shown::ops(&ops), || format!("{name}: {description}"));
    }
}

fn violations<'h>(calls: &[Call<'h>], budget: &mut Budget) -> Result<Vec<Violation<'h>>, Limit> {
    let mut written = BTreeSet::from([State(None)]);
    let has_unique_values = calls.iter().all(|call| match call.effect {
        Effect::Read(_) | Effect::CachedRead(_) => true,
        Effect::Write(value) => written.insert(value),
        Effect::Swap { .. } => false,
    });
    if has_unique_values {
        Ok(zones::violations(calls))
    } else {
        search::violation(calls, budget).map(Vec::from_iter)
    }
}

/// Reports and removes the reads of values that no call can have written by then.
fn remove_unwritten_reads(name: Name, calls: &mut Vec<Call<'_>>, findings: &mut Findings<'_>) {
    // For each value its earliest write, preferably one that did not fail.
    let mut writes = BTreeMap::<State, Call<'_>>::new();
    for call in &*calls {
        if let Some(value) = call.effect.written() {
            let kept = writes.entry(value).or_insert(*call);
            if (call.failed(), call.began) < (kept.failed(), kept.began) {
                *kept = *call;
            }
        }
    }
    calls.retain(|read| {
        let (Effect::Read(value) | Effect::CachedRead(value)) = read.effect else { return true };
        let write = writes.get(&value);
        let (kind, problem) = match write {
            _ if value == State(None) => return true,
            None => (AnomalyKind::PhantomRead, "which was never written"),
            Some(write) if write.failed() => (AnomalyKind::AbortedRead, "whose write failed"),
            Some(write) if Some(write.began) < read.ended => return true,
            Some(_) => (AnomalyKind::PhantomRead, "which had not been written yet"),
        };
        let ops: Vec<_> = write.map(|write| write.op).into_iter().chain([read.op]).collect();
        findings.add(kind, Shown::ops(&ops), || {
            format!("{name}: an operation observed {value}, {problem}")
        });
        false
    });
}

/// Names a register in a finding.
#[derive(Clone, Copy)]
struct Name {
    workload: Workload,
    key: Option<Key>,
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(key) = self.key else { return f.write_str("the register") };
        match self.workload {
            Workload::Offsets => write!(f, "committed offset {key}"),
            Workload::Configs => write!(f, "config {key}"),
            Workload::Topics => write!(f, "topic {key} (1 = exists)"),
            _ => write!(f, "register {key}"),
        }
    }
}
