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
struct Possibility<S> {
    state: S,
    /// The open calls that have already been linearized.
    happened: BTreeSet<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Begins,
    Ends,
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
    let begins = calls.iter().enumerate().map(|(at, call)| (call.began, Side::Begins, at));
    let ends = calls.iter().enumerate();
    let ends = ends.filter_map(|(at, call)| Some((call.ended?, Side::Ends, at)));
    let mut events: Vec<_> = begins.chain(ends).collect();
    events.sort_unstable();

    let mut open = BTreeSet::new();
    let mut possible = BTreeSet::from([Possibility { state: initial, happened: BTreeSet::new() }]);
    for (_, side, at) in events {
        if side == Side::Begins {
            open.insert(at);
            continue;
        }
        let next = |before: &Possibility<S>| {
            let may_happen = open.difference(&before.happened).copied();
            let after = may_happen.filter_map(|call| {
                let state = apply(&before.state, &calls[call].operation)?;
                // An incomplete call that changes nothing need not be linearized.
                let matters = calls[call].ended.is_some() || state != before.state;
                let mut happened = before.happened.clone();
                happened.insert(call);
                matters.then_some(Possibility { state, happened })
            });
            after.collect::<Vec<_>>()
        };
        possible = where_happened(at, possible, next);
        if possible.is_empty() {
            return Err(at);
        }
        open.remove(&at);
    }
    Ok(())
}

/// Extends each configuration until `call` is linearized, and removes the call from the open ones.
fn where_happened<S: Clone + Ord>(
    call: usize,
    possible: BTreeSet<Possibility<S>>,
    next: impl Fn(&Possibility<S>) -> Vec<Possibility<S>>,
) -> BTreeSet<Possibility<S>> {
    let mut seen = possible.clone();
    let mut remaining: Vec<_> = possible.into_iter().collect();
    let mut reached = BTreeSet::new();
    while let Some(mut possibility) = remaining.pop() {
        if possibility.happened.remove(&call) {
            reached.insert(possibility);
            continue;
        }
        for later in next(&possibility) {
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

    fn unanswered(operation: Register, began: u64) -> Call<Register> {
        Call { ended: None, ..call(operation, began, began) }
    }

    fn judge(calls: &[Call<Register>]) -> Result<(), usize> {
        check(0, calls, |state, operation| match *operation {
            Write(value) => Some(value),
            Read(value) => (*state == value).then_some(value),
        })
    }

    #[test]
    fn concurrent_read_may_or_may_not_see_a_write() {
        let write = call(Write(1), 10, 50);
        for seen in [0, 1] {
            assert_eq!(judge(&[write.clone(), call(Read(seen), 20, 30)]), Ok(()));
        }
        assert_eq!(judge(&[write, call(Read(2), 20, 30)]), Err(1));
    }

    #[test]
    fn later_read_cannot_return_an_older_value() {
        let write = call(Write(1), 10, 90);
        let reads = [write, call(Read(1), 20, 30), call(Read(0), 40, 50)];
        assert_eq!(judge(&reads), Err(2));
        let overlapping = [reads[0].clone(), reads[1].clone(), call(Read(0), 25, 50)];
        assert_eq!(judge(&overlapping), Ok(()));
    }

    #[test]
    fn incomplete_write_takes_effect_at_most_once() {
        let write = unanswered(Write(1), 10);
        let other = call(Write(2), 20, 30);
        for seen in [1, 2] {
            assert_eq!(judge(&[write.clone(), other.clone(), call(Read(seen), 40, 50)]), Ok(()));
        }
        let back = [write, call(Read(1), 11, 12), other, call(Read(1), 40, 50)];
        assert_eq!(judge(&back), Err(3));
        assert_eq!(judge(&[unanswered(Write(1), 10), call(Read(1), 5, 9)]), Err(1));
    }

    /// Linearizable register calls: each takes effect at a fixed time between its invocation and
    /// its completion.
    fn honest() -> impl Strategy<Value = Vec<Call<Register>>> {
        let one = (prop::option::of(0..3_u8), 0..40_u64, prop::option::weighted(0.9, 0..40_u64));
        prop::collection::vec(one, 1..30).prop_map(|calls| {
            let mut state = 0;
            let calls = (100..).step_by(10).zip(calls).map(|(happens, (write, before, after))| {
                state = write.unwrap_or(state);
                let operation = write.map_or(Read(state), Write);
                let at = Duration::from_millis;
                let ended = after.map(|after| at(happens + after));
                Call { operation, began: at(happens - before), ended }
            });
            calls.collect()
        })
    }

    proptest! {
        #[test]
        fn linearizable_history_is_accepted(calls in honest()) {
            prop_assert_eq!(judge(&calls), Ok(()));
        }

        #[test]
        fn read_of_an_unwritten_value_is_rejected(
            mut calls in honest(),
            at in any::<prop::sample::Index>(),
        ) {
            let at = at.index(calls.len());
            let ended = calls[at].began + Duration::from_millis(1);
            calls[at] = Call { operation: Read(9), ended: Some(ended), ..calls[at].clone() };
            prop_assert_eq!(judge(&calls), Err(at));
        }
    }
}
