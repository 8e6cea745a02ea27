//! Generated histories are valid, and each anomaly planted in one is detected.

use jepsen::{Action, Anomaly, Finding, History, Key, Mop, Offset, Op, Options, Polled, analysis};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::simulated_log::{INITIAL_VALUES, ValidHistory, run};

fn good() -> impl Strategy<Value = ValidHistory> {
    vec(any::<usize>(), 0..300).prop_map(|numbers| run(&numbers))
}

/// A mutation that plants an anomaly in a valid history.
enum Plant {
    /// Appends these operations, on new processes. `E` is the end offset of key 1, `F` is `E + 1`,
    /// and `G` is `E + 2`.
    Append(&'static str),
    /// Removes this value of key 1 from every poll.
    RemoveValue(i64),
    /// Removes all operations.
    RemoveAll,
}

/// Key 1 starts with the values 0 to 4 at offsets 0 to 4, all acknowledged and read.
const PLANTS: [(Anomaly, Plant); 20] = [
    (Anomaly::EmptyHistory, Plant::RemoveAll),
    (Anomaly::InconsistentOffsets, Plant::Append("900 poll {1 [[0 1]]}")),
    (Anomaly::Duplicate, Plant::Append("900 poll {1 [[E 0]]}")),
    (Anomaly::PhantomRead, Plant::Append("900 poll {1 [[E -1]]}")),
    (Anomaly::AbortedRead, Plant::Append("900 fail -1\n901 poll {1 [[E -1]]}")),
    (Anomaly::PrecommittedRead, Plant::Append("900 txn -1 E {1 [[E -1]]}")),
    (Anomaly::LostWrite, Plant::RemoveValue(0)),
    (Anomaly::LostWrite, Plant::RemoveValue(INITIAL_VALUES - 2)),
    (Anomaly::Unseen, Plant::Append("900 send -1 E")),
    (Anomaly::IntPollSkip, Plant::Append("900 poll {1 [[1 1] [3 3]]}")),
    (Anomaly::IntNonmonotonicPoll, Plant::Append("900 poll {1 [[1 1] [1 1]]}")),
    (Anomaly::PollSkip, Plant::Append("900 poll {1 [[1 1]]}\n900 poll {1 [[3 3]]}")),
    (Anomaly::NonmonotonicPoll, Plant::Append("900 poll {1 [[2 2]]}\n900 poll {1 [[1 1]]}")),
    (Anomaly::IntSendSkip, Plant::Append("900 send -1 E -3 G\n901 send -2 F")),
    (Anomaly::IntNonmonotonicSend, Plant::Append("900 send -2 F -1 E")),
    (Anomaly::NonmonotonicSend, Plant::Append("900 send -2 F\n900 send -1 E")),
    (Anomaly::NonlinearizableLog, Plant::Append("900 send -2 F\n901 send -1 E")),
    (Anomaly::NonlinearizableLog, Plant::Append("900 poll {1 [[1 1] [3 3]]}")),
    (Anomaly::NonlinearizableLog, Plant::Append("900 poll {1 [[E -1]]}\n901 send -1 E")),
    (Anomaly::NonlinearizableLog, Plant::Append("900 latest 4")),
];

fn planted(good: &ValidHistory, plant: &Plant) -> History {
    let mut ops = good.history.clone().into_ops();
    match plant {
        Plant::Append(lines) => {
            let mut text = good.history.to_edn();
            lines.lines().for_each(|line| text.push_str(&expand(line, good.end)));
            return History::from_edn(&text).unwrap();
        }
        Plant::RemoveValue(value) => ops.iter_mut().for_each(|op| remove(op, *value)),
        Plant::RemoveAll => ops.clear(),
    }
    History::new(ops).unwrap()
}

/// Expands one line of a plant into an invocation and a completion.
fn expand(line: &str, end: Offset) -> String {
    let mut line = line.to_owned();
    for (letter, after) in [('E', 0), ('F', 1), ('G', 2)] {
        line = line.replace(letter, &(end.0 + after).to_string());
    }
    let (process, rest) = line.split_once(' ').unwrap();
    let (function, rest) = rest.split_once(' ').unwrap();
    let numbers: Vec<&str> = rest.split(' ').collect();
    let invoked_send = |pair: &[&str]| format!("[:send 1 {}]", pair[0]);
    let completed_send = |pair: &[&str]| format!("[:send 1 [{} {}]]", pair[1], pair[0]);
    let each = |f: &dyn Fn(&[&str]) -> String| numbers.chunks(2).map(f).collect::<String>();
    let (kind, f, invoked, completed) = match function {
        "poll" => ("ok", "poll", "[[:poll]]".to_owned(), format!("[[:poll {rest}]]")),
        "latest" => ("ok", "latest-offsets", "{1 nil}".to_owned(), format!("{{1 {rest}}}")),
        "send" => (
            "ok",
            "send",
            format!("[{}]", each(&invoked_send)),
            format!("[{}]", each(&completed_send)),
        ),
        "fail" => (
            "fail",
            "send",
            format!("[{}]", each(&invoked_send)),
            format!("[{}]", each(&invoked_send)),
        ),
        "txn" => {
            let (pair, polled) = (&numbers[..2], numbers[2..].join(" "));
            let completed = format!("[{} [:poll {polled}]]", completed_send(pair));
            ("ok", "txn", format!("[{} [:poll]]", invoked_send(pair)), completed)
        }
        other => panic!("unknown planted operation {other}"),
    };
    format!(
        "{{:process {process} :type :invoke :f :{f} :value {invoked}}}\n\
         {{:process {process} :type :{kind} :f :{f} :value {completed}}}\n"
    )
}

fn remove(op: &mut Op, value: i64) {
    let (Action::Poll(mops) | Action::Txn(mops)) = &mut op.action else { return };
    let polls = mops.iter_mut().filter_map(|mop| match mop {
        Mop::Poll(polled) => polled.as_mut(),
        Mop::Send { .. } => None,
    });
    polls
        .filter_map(|polled: &mut Polled| polled.get_mut(&Key(1)))
        .for_each(|records| records.retain(|record| record.value.0 != value));
}

/// The anomaly that Jepsen allows even in valid histories.
const ALWAYS_ALLOWED: Anomaly = Anomaly::IntSendSkip;

#[test]
fn every_anomaly_is_planted() {
    for anomaly in Anomaly::ALL {
        assert!(PLANTS.iter().any(|(planted, _)| planted == anomaly), "{anomaly}");
    }
}

proptest! {
    #[test]
    fn generated_history_is_valid(good in good()) {
        let verdict = analysis(&good.history, &Options::default());
        prop_assert!(verdict.valid() && verdict.linearizable(), "{verdict}");
        prop_assert!(verdict.allowed.keys().all(|anomaly| *anomaly == ALWAYS_ALLOWED));
    }

    #[test]
    fn generated_history_round_trips(good in good()) {
        let (edn, json) = (good.history.to_edn(), good.history.to_json());
        prop_assert_eq!(History::from_edn(&edn), Ok(good.history.clone()));
        prop_assert_eq!(History::from_json(&json), Ok(good.history));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn planted_anomalies_are_detected(good in good()) {
        for (anomaly, plant) in &PLANTS {
            let history = planted(&good, plant);
            let verdict = analysis(&history, &Options::default());
            let of_key_1 = |finding: &Finding<'_>| finding.key().is_none_or(|key| key == Key(1));
            prop_assert!(verdict.found(*anomaly).iter().any(of_key_1), "{anomaly}: {verdict}");
            prop_assert!(*anomaly == ALWAYS_ALLOWED || verdict.errors.contains_key(anomaly));
            prop_assert!(!verdict.to_string().is_empty());
        }
    }
}
