//! Compares the register checkers with a search through all orders of the operations.

use jepsen::edn::{Edn, Name};
use jepsen::{Action, CheckOptions, History, Kind, Op, Process, check};
use proptest::prelude::*;

#[derive(Debug, Clone, Copy)]
enum Request {
    Read(Option<i64>),
    /// A read of any earlier state.
    Describe(Option<i64>),
    Write(Option<i64>),
    Cas(Option<i64>, Option<i64>),
}

#[derive(Debug, Clone, Copy)]
struct Call {
    request: Request,
    kind: Kind,
    began: u32,
    ended: u32,
}

/// Whether the calls that are left have an order from `state`, by the definition.
fn has_order(state: Option<i64>, left: &[Call]) -> bool {
    let required = || left.iter().filter(|call| call.kind == Kind::Ok);
    required().next().is_none()
        || left.iter().enumerate().any(|(at, call)| {
            let is_next = matches!(call.request, Request::Describe(_))
                || required().all(|other| other.ended >= call.began);
            let after = match call.request {
                Request::Read(value) | Request::Describe(value) => {
                    (value == state).then_some(state)
                }
                Request::Write(value) => Some(value),
                Request::Cas(from, to) => (from == state).then_some(to),
            };
            let rest = || [&left[..at], &left[at + 1..]].concat();
            is_next
                && call.kind != Kind::Fail
                && after.is_some_and(|after| has_order(after, &rest()))
        })
}

fn history(calls: &[Call], [read, write]: [&str; 2]) -> History {
    let edn = |value: Option<i64>| value.map_or(Edn::Nil, Edn::Int);
    let mut entries = Vec::new();
    for (process, call) in (0..).map(Process::Client).zip(calls) {
        let (f, value) = match call.request {
            Request::Read(value) => (read, edn(value)),
            Request::Describe(value) => ("describe-config", edn(value)),
            Request::Write(value) => (write, edn(value)),
            Request::Cas(from, to) => ("cas", Edn::Vector(vec![edn(from), edn(to)])),
        };
        let value = Edn::Vector(vec![Edn::Int(0), value]);
        let action = Action::Other { f: Name::new(f).unwrap(), value };
        entries.push(Op::new(0, call.began.into(), Kind::Invoke, process, action.clone()));
        entries.push(Op::new(0, call.ended.into(), call.kind, process, action));
    }
    entries.sort_by_key(|op| (op.time, op.kind != Kind::Invoke));
    let ops = entries.into_iter().enumerate().map(|(index, op)| Op { index, ..op });
    History::new(ops.collect()).unwrap()
}

/// The calls of a correct register, of which some results are then replaced. Most are therefore
/// linearizable or nearly so.
fn calls(is_unique: bool) -> impl Strategy<Value = Vec<Call>> {
    let kind = prop_oneof![12 => Just(Kind::Ok), 4 => Just(Kind::Info), 1 => Just(Kind::Fail)];
    let wrong = prop::option::weighted(0.3, any::<prop::sample::Index>());
    let one = (0..4_u8, prop::option::weighted(0.9, 0..3_i64), wrong, kind, 0..20_u32, 0..20_u32);
    prop::collection::vec(one, 1..10).prop_map(move |all| {
        let mut states = vec![None];
        let calls =
            (20..).step_by(10).zip(all).map(|(at, (f, value, wrong, kind, before, after))| {
                let seen = wrong.map_or(states[states.len() - 1], |wrong| *wrong.get(&states));
                let value = if is_unique { Some(i64::from(at)) } else { value };
                let request = match f {
                    0 => Request::Read(seen),
                    1 if is_unique && after % 2 == 0 => Request::Describe(seen),
                    1 if is_unique => Request::Read(seen),
                    1 | 2 if !is_unique => Request::Cas(seen, value),
                    _ => Request::Write(value),
                };
                if let Request::Write(value) | Request::Cas(_, value) = request {
                    states.push(value);
                }
                Call { request, kind, began: at - before, ended: at + after }
            });
        calls.collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases * 8, ..ProptestConfig::default() })]

    #[test]
    fn search_agrees_with_all_orders(calls in calls(false)) {
        let report = check(&history(&calls, ["read", "write"]), &CheckOptions::default());
        prop_assert_eq!(report.errors.is_empty(), has_order(None, &calls), "{}", report);
    }

    #[test]
    fn zones_agree_with_all_orders(mut calls in calls(true)) {
        let history = history(&calls, ["read-config", "alter-config"]);
        let report = check(&history, &CheckOptions::default());
        prop_assert_eq!(report.errors.is_empty(), has_order(None, &calls), "{}", report);
        for call in &mut calls {
            if let Request::Describe(value) = call.request {
                call.request = Request::Read(value);
            }
        }
        let is_current = report.errors.is_empty() && report.allowed.is_empty();
        prop_assert_eq!(is_current, has_order(None, &calls), "{}", report);
    }
}
