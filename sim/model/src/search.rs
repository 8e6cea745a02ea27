//! The breadth-first search of all states, which finds a shortest counterexample, and random walks beyond its reach.

use std::{
    collections::VecDeque,
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
};

use rustc_hash::FxHashSet;

use crate::{
    cluster::{Action, AllSteps, Bounds, Cluster},
    invariants,
    process::fingerprint,
};

/// One in this many steps of a walk may be a fault. The seed chooses the interval.
const FAULT_INTERVALS: [u64; 3] = [16, 48, 128];

/// An execution that violates an invariant.
#[derive(Debug)]
#[non_exhaustive]
pub struct Counterexample {
    /// The invariant's name.
    pub invariant: &'static str,
    /// The number of states that were reached before.
    pub states: usize,
    /// Each action, and the state after it.
    pub trace: Vec<String>,
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} is violated after {} states:\n{}",
            self.invariant,
            self.states,
            self.trace.join("\n")
        )
    }
}

/// The number of the state from which another was first reached, and the action. `None` for the start.
type Origin = Option<(usize, Action)>;

/// Checks every state within the bounds, and returns their number.
///
/// # Errors
/// A violated invariant, or a failed assertion of the production code.
pub fn check(bounds: Bounds) -> Result<usize, Counterexample> {
    let steps = &mut AllSteps::default();
    let start = Cluster::start(bounds, steps);
    let mut seen = FxHashSet::from_iter([fingerprint(&start)]);
    let mut origins: Vec<Origin> = vec![None];
    let mut queue = VecDeque::from([(0, start.clone())]);
    let mut actions = Vec::new();
    while let Some((number, state)) = queue.pop_front() {
        state.add_actions(&mut actions);
        for action in actions.drain(..) {
            let violated = match catch_unwind(AssertUnwindSafe(|| state.after(action, steps))) {
                Ok(Some(next)) if next != state && seen.insert(fingerprint(&next)) => {
                    let violated = invariants::violated(&next);
                    queue.push_back((origins.len(), next));
                    violated
                }
                Ok(_) => continue,
                Err(_) => Some("no-panic"),
            };
            origins.push(Some((number, action)));
            if let Some(invariant) = violated {
                let trace = trace_of_last(&origins, start, steps);
                return Err(Counterexample { invariant, states: seen.len(), trace });
            }
        }
    }
    Ok(seen.len())
}

/// Checks one random execution of up to `length` actions, and returns the number of committed records.
///
/// # Errors
/// A violated invariant.
pub fn walk(bounds: Bounds, seed: u64, length: usize) -> Result<usize, Counterexample> {
    let steps = &mut AllSteps::default();
    let start = Cluster::start(bounds, steps);
    let (mut state, mut origins, mut actions) = (start.clone(), vec![None], Vec::new());
    let interval = FAULT_INTERVALS[(seed % 3) as usize];
    for step in 0..length {
        state.add_actions(&mut actions);
        // Faults are most of the actions, and at that rate no record would be committed.
        actions.retain(|it| !it.is_fault() || fingerprint((seed, step)).is_multiple_of(interval));
        let chosen =
            (0..).zip(actions.drain(..)).min_by_key(|(index, _)| fingerprint((seed, step, *index)));
        let Some((next, action)) = chosen.and_then(|(_, it)| Some((state.after(it, steps)?, it)))
        else {
            continue;
        };
        state = next;
        origins.push(Some((origins.len() - 1, action)));
        if let Some(invariant) = invariants::violated(&state) {
            let trace = trace_of_last(&origins, start, steps);
            return Err(Counterexample { invariant, states: origins.len(), trace });
        }
    }
    Ok(state.committed.len())
}

fn trace_of_last(origins: &[Origin], mut state: Cluster, steps: &mut AllSteps) -> Vec<String> {
    let last = origins.last().copied().flatten();
    let path: Vec<_> = std::iter::successors(last, |(number, _)| origins[*number]).collect();
    let line = |(_, action)| {
        let Ok(Some(next)) = catch_unwind(AssertUnwindSafe(|| state.after(action, steps))) else {
            return format!("{action:?} panics");
        };
        state = next;
        format!("{action:?}\n    {state}")
    };
    path.into_iter().rev().map(line).collect()
}
