//! A linearizability checker (Herlihy and Wing 1990): whether one sequential object explains all
//! results, with each call taking effect between its invocation and its completion.
//!
//! A function models the object. Calls are ordered only when a completion requires it, as in Lowe's
//! just-in-time linearization ("Testing for linearizability", 2017). The cost grows with the
//! possible orders of concurrent and incomplete calls, so this suits a few clients that share one
//! object.

use std::{collections::BTreeSet, time::Duration};

/// One call on the object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call<O> {
    /// The operation and its result.
    pub operation: O,
    /// The invocation time.
    pub began: Duration,
    /// The completion time. `None` if the call may take effect at any later time, or never.
    pub ended: Option<Duration>,
}

/// One possible linearization of the history so far.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Configuration<S> {
    state: S,
    /// The open calls that have already been linearized.
    linearized: BTreeSet<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum EventKind {
    Invocation,
    Completion,
}

/// Checks that the calls are linearizable from `initial`. `apply` returns the state after an
/// operation, or `None` if the operation's result is impossible in that state.
///
/// # Errors
/// The index of the first call whose result cannot be linearized.
pub fn check<S: Clone + Ord, O>(
    initial: S,
    calls: &[Call<O>],
    apply: impl Fn(&S, &O) -> Option<S>,
) -> Result<(), usize> {
    let invocations =
        calls.iter().enumerate().map(|(at, call)| (call.began, EventKind::Invocation, at));
    let completions = calls.iter().enumerate();
    let completions =
        completions.filter_map(|(at, call)| Some((call.ended?, EventKind::Completion, at)));
    let mut events: Vec<_> = invocations.chain(completions).collect();
    events.sort_unstable();

    let mut open = BTreeSet::new();
    let mut configurations =
        BTreeSet::from([Configuration { state: initial, linearized: BTreeSet::new() }]);
    for (_, kind, at) in events {
        if kind == EventKind::Invocation {
            open.insert(at);
            continue;
        }
        let next = |before: &Configuration<S>| {
            let candidates = open.difference(&before.linearized).copied();
            let after = candidates.filter_map(|call| {
                let state = apply(&before.state, &calls[call].operation)?;
                // An incomplete call that changes nothing need not be linearized.
                let matters = calls[call].ended.is_some() || state != before.state;
                let mut linearized = before.linearized.clone();
                linearized.insert(call);
                matters.then_some(Configuration { state, linearized })
            });
            after.collect::<Vec<_>>()
        };
        configurations = linearize_call(at, configurations, next);
        if configurations.is_empty() {
            return Err(at);
        }
        open.remove(&at);
    }
    Ok(())
}

/// Extends each configuration until `call` is linearized, and removes the call from the open ones.
fn linearize_call<S: Clone + Ord>(
    call: usize,
    configurations: BTreeSet<Configuration<S>>,
    next: impl Fn(&Configuration<S>) -> Vec<Configuration<S>>,
) -> BTreeSet<Configuration<S>> {
    let mut seen = configurations.clone();
    let mut remaining: Vec<_> = configurations.into_iter().collect();
    let mut reached = BTreeSet::new();
    while let Some(mut configuration) = remaining.pop() {
        if configuration.linearized.remove(&call) {
            reached.insert(configuration);
            continue;
        }
        for later in next(&configuration) {
            if seen.insert(later.clone()) {
                remaining.push(later);
            }
        }
    }
    reached
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Operations on an integer register.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    enum Register {
        Write(u8),
        Read(u8),
    }
    use Register::{Read, Write};

    fn call(operation: Register, began: u64, ended: u64) -> Call<Register> {
        let at = Duration::from_millis;
        Call { operation, began: at(began), ended: Some(at(ended)) }
    }

    fn incomplete(operation: Register, began: u64) -> Call<Register> {
        Call { ended: None, ..call(operation, began, began) }
    }

    fn check_register(calls: &[Call<Register>]) -> Result<(), usize> {
        check(0, calls, |state, operation| match *operation {
            Write(value) => Some(value),
            Read(value) => (*state == value).then_some(value),
        })
    }

    #[test]
    fn concurrent_read_may_or_may_not_see_a_write() {
        let write = call(Write(1), 10, 50);
        for seen in [0, 1] {
            assert_eq!(check_register(&[write.clone(), call(Read(seen), 20, 30)]), Ok(()));
        }
        assert_eq!(check_register(&[write, call(Read(2), 20, 30)]), Err(1));
    }

    #[test]
    fn later_read_cannot_return_an_older_value() {
        let write = call(Write(1), 10, 90);
        let reads = [write, call(Read(1), 20, 30), call(Read(0), 40, 50)];
        assert_eq!(check_register(&reads), Err(2));
        let overlapping = [reads[0].clone(), reads[1].clone(), call(Read(0), 25, 50)];
        assert_eq!(check_register(&overlapping), Ok(()));
    }

    #[test]
    fn incomplete_write_takes_effect_at_most_once() {
        let write = incomplete(Write(1), 10);
        let other = call(Write(2), 20, 30);
        for seen in [1, 2] {
            assert_eq!(
                check_register(&[write.clone(), other.clone(), call(Read(seen), 40, 50)]),
                Ok(())
            );
        }
        let back = [write, call(Read(1), 11, 12), other, call(Read(1), 40, 50)];
        assert_eq!(check_register(&back), Err(3));
        assert_eq!(check_register(&[incomplete(Write(1), 10), call(Read(1), 5, 9)]), Err(1));
    }

    /// Linearizable register calls: each takes effect at a fixed time between its invocation and
    /// its completion.
    fn linearizable_calls() -> impl Strategy<Value = Vec<Call<Register>>> {
        let one = (prop::option::of(0..3_u8), 0..40_u64, prop::option::weighted(0.9, 0..40_u64));
        prop::collection::vec(one, 1..30).prop_map(|calls| {
            let mut state = 0;
            let calls =
                (100..).step_by(10).zip(calls).map(|(effect_at, (write, before, after))| {
                    state = write.unwrap_or(state);
                    let operation = write.map_or(Read(state), Write);
                    let at = Duration::from_millis;
                    let ended = after.map(|after| at(effect_at + after));
                    Call { operation, began: at(effect_at - before), ended }
                });
            calls.collect()
        })
    }

    proptest! {
        #[test]
        fn linearizable_history_is_accepted(calls in linearizable_calls()) {
            prop_assert_eq!(check_register(&calls), Ok(()));
        }

        #[test]
        fn read_of_an_unwritten_value_is_rejected(
            mut calls in linearizable_calls(),
            at in any::<prop::sample::Index>(),
        ) {
            let at = at.index(calls.len());
            let ended = calls[at].began + Duration::from_millis(1);
            calls[at] = Call { operation: Read(9), ended: Some(ended), ..calls[at].clone() };
            prop_assert_eq!(check_register(&calls), Err(at));
        }
    }
}
