//! The breadth-first search of all states, which finds a shortest counterexample.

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

/// A shortest execution that violates an invariant.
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
