//! Tests of the checks that extend or differ from Jepsen's, and of the options.

use jepsen::{Anomaly, Finding, Options, SubVia, analysis};

use crate::short::{check, history, nonmonotonic_steps, skips};

/// Each violated condition, with its value or offset and the indexes of its two operations.
fn nonlinearizable(lines: &str) -> Vec<(&'static str, i64, usize, usize)> {
    use jepsen::anomaly::NonlinearizableLog::{EndedBefore, LeftOut, NotYetSent, SentBefore};
    let history = history(lines);
    let verdict = check(&history);
    let found = verdict.found(Anomaly::NonlinearizableLog);
    assert_eq!(verdict.linearizable(), found.is_empty());
    let summarize = |finding: &Finding<'_>| {
        let Finding::NonlinearizableLog(it) = finding else {
            panic!("unexpected finding: {finding}")
        };
        match it {
            SentBefore { value, writer, known, .. } => {
                ("sent before", value.0, known.from.index, writer.index)
            }
            LeftOut { value, writer, reader, .. } => {
                ("left out", value.0, writer.index, reader.index)
            }
            NotYetSent { value, writer, reader, .. } => {
                ("not yet sent", value.0, reader.index, writer.index)
            }
            EndedBefore { latest, asked, known, .. } => {
                ("ended before", latest.0, known.from.index, asked.index)
            }
        }
    };
    found.iter().map(summarize).collect()
}

#[test]
fn only_sequential_sends_must_get_increasing_offsets() {
    let concurrent = "0 invoke send [[:send 1 11]]
         1 invoke send [[:send 1 22]]
         0 ok send [[:send 1 [5 11]]]
         1 ok send [[:send 1 [3 22]]]";
    assert_eq!(nonlinearizable(concurrent), []);
    let sequential = "0 invoke send [[:send 1 11]]
         0 ok send [[:send 1 [5 11]]]
         1 invoke send [[:send 1 22]]
         1 ok send [[:send 1 [3 22]]]";
    assert_eq!(nonlinearizable(sequential), [("sent before", 22, 1, 3)]);
}

#[test]
fn send_below_a_polled_or_reported_offset_is_nonlinearizable() {
    let polled = "0 invoke send [[:send 1 11]]
         1 invoke poll [[:poll]]
         1 fail poll [[:poll {1 [[5 11]]}]]
         2 invoke send [[:send 1 22]]
         2 info send [[:send 1 22]]
         3 invoke poll [[:poll]]
         3 ok poll [[:poll {1 [[4 22]]}]]";
    assert_eq!(nonlinearizable(polled), [("sent before", 22, 2, 4)]);
    let reported = "0 invoke latest-offsets {1 nil}
         0 ok latest-offsets {1 9}
         1 invoke send [[:send 1 11]]
         1 ok send [[:send 1 [8 11]]]";
    assert_eq!(nonlinearizable(reported), [("sent before", 11, 1, 3)]);
}

#[test]
fn poll_must_not_omit_acknowledged_records_even_during_a_rebalance() {
    let lines = "0 invoke send [[:send 1 11] [:send 1 22] [:send 1 33]]
         0 ok send [[:send 1 [0 11]] [:send 1 [1 22]] [:send 1 [4 33]]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[0 11] [4 33]]}]], :rebalance-log [{:keys [1]}]";
    assert_eq!(nonlinearizable(lines), [("left out", 22, 1, 3)]);
}

#[test]
fn poll_after_seek_to_beginning_must_start_at_the_first_record() {
    let from = |first: &str| {
        format!(
            "0 invoke send [[:send 1 11] [:send 1 22]]
             0 ok send [[:send 1 [0 11]] [:send 1 [1 22]]]
             1 invoke assign [1], :seek-to-beginning? true
             1 ok assign [1], :seek-to-beginning? true
             1 invoke poll [[:poll]]
             1 ok poll [[:poll {{1 [{first} [1 22]]}}]]"
        )
    };
    assert_eq!(nonlinearizable(&from("[0 11]")), []);
    assert_eq!(nonlinearizable(&from("")), [("left out", 11, 1, 5)]);
}

#[test]
fn lagging_poll_is_valid() {
    let lines = "0 invoke send [[:send 1 11]]
         0 ok send [[:send 1 [0 11]]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 []}]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[0 11]]}]]";
    let history = history(lines);
    let verdict = check(&history);
    assert!(verdict.valid() && verdict.linearizable(), "{verdict}");
}

#[test]
fn poll_must_not_return_a_later_send() {
    let lines = "1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[0 11]]}]]
         0 invoke send [[:send 1 11]]
         0 ok send [[:send 1 [0 11]]]";
    let expected = [("not yet sent", 11, 1, 2), ("sent before", 11, 1, 3)];
    assert_eq!(nonlinearizable(lines), expected);
}

#[test]
fn latest_offset_must_not_go_backwards() {
    let decreasing = "0 invoke latest-offsets {1 nil, 2 nil}
         0 ok latest-offsets {1 5, 2 7}
         0 invoke latest-offsets {1 nil, 2 nil}
         0 ok latest-offsets {1 5, 2 6}
         1 invoke latest-offsets {2 nil}
         1 fail latest-offsets {2 nil}";
    assert_eq!(nonlinearizable(decreasing), [("ended before", 6, 1, 3)]);
    let before_a_send = "0 invoke send [[:send 1 11]]
         0 ok send [[:send 1 [5 11]]]
         1 invoke latest-offsets {1 nil}
         1 ok latest-offsets {1 5}";
    assert_eq!(nonlinearizable(before_a_send), [("ended before", 5, 1, 3)]);
}

#[test]
fn phantom_read_is_reported_once_at_its_first_poll() {
    let lines = "1 invoke poll [[:poll]]
         1 info poll [[:poll {1 [[4 11]]}]]
         2 invoke poll [[:poll]]
         2 ok poll [[:poll {1 [[4 11]]}]]";
    let history = history(lines);
    let verdict = check(&history);
    let [Finding::PhantomRead(read)] = verdict.found(Anomaly::PhantomRead) else {
        panic!("{verdict}")
    };
    assert_eq!((read.value.0, read.offset.0, read.reader.index), (11, 4, 1));
}

#[test]
fn incomplete_send_may_take_effect() {
    let lines = "0 invoke send [[:send 1 11]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[0 11]]}]]";
    let history = history(lines);
    assert!(check(&history).valid());
}

#[test]
fn rebalanced_key_is_exempt_within_the_operation() {
    let log = ":rebalance-log";
    let lines = |rebalanced| {
        format!(
            "0 invoke send [[:send 1 11] [:send 1 22] [:send 1 33]]
             0 ok send [[:send 1 [0 11]] [:send 1 [1 22]] [:send 1 [2 33]]]
             1 invoke poll [[:poll] [:poll]]
             1 ok poll [[:poll {{1 [[1 22]]}}] [:poll {{1 [[0 11]]}}]], {log} [{{:keys [{rebalanced}]}}]"
        )
    };
    let findings = |rebalanced| {
        nonmonotonic_steps(&check(&history(&lines(rebalanced))), Anomaly::IntNonmonotonicPoll)
    };
    assert_eq!((findings(2), findings(1)), (vec![(1, [22, 11], -1, [3, 3])], vec![]));
}

#[test]
fn empty_poll_keeps_the_position() {
    let lines = "0 invoke send [[:send 1 11] [:send 1 22] [:send 1 33]]
         0 ok send [[:send 1 [0 11]] [:send 1 [1 22]] [:send 1 [2 33]]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[0 11]]}]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 []}]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[2 33]]}]]";
    let actual = skips(&check(&history(lines)), Anomaly::PollSkip);
    assert_eq!(actual, [(1, [11, 33], 2, vec![22], [3, 7])]);
}

#[test]
fn seek_to_beginning_resets_the_position() {
    let lines = |seek| {
        format!(
            "0 invoke send [[:send 1 11] [:send 1 22]]
             0 ok send [[:send 1 [0 11]] [:send 1 [1 22]]]
             1 invoke poll [[:poll]]
             1 ok poll [[:poll {{1 [[0 11] [1 22]]}}]]
             1 invoke assign [1], :seek-to-beginning? {seek}
             1 ok assign [1], :seek-to-beginning? {seek}
             1 invoke poll [[:poll]]
             1 ok poll [[:poll {{1 [[0 11] [1 22]]}}]]"
        )
    };
    let valid = |seek| check(&history(&lines(seek))).valid();
    assert!(valid(true) && !valid(false));
}

#[test]
fn subscribers_may_skip_and_rewind_between_operations() {
    let history = history(
        "0 invoke send [[:send 1 11] [:send 1 22] [:send 1 33]]
         0 ok send [[:send 1 [0 11]] [:send 1 [1 22]] [:send 1 [2 33]]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[0 11]]}]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[2 33]]}]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[1 22] [2 33]]}]]",
    );
    let found = [Anomaly::PollSkip, Anomaly::NonmonotonicPoll];
    let assigned = check(&history);
    assert_eq!(assigned.errors.keys().copied().collect::<Vec<_>>(), found);
    let options = Options { sub_via: SubVia::Subscribe, ..Options::default() };
    let subscribed = analysis(&history, &options);
    assert!(subscribed.valid());
    assert_eq!(subscribed.allowed.keys().copied().collect::<Vec<_>>(), found);
}

/// A non-idempotent retry: 11 appears at offsets 0 and 2.
const RETRIED: &str = "0 invoke send [[:send 1 11]]
     1 invoke send [[:send 1 22]]
     1 ok send [[:send 1 [1 22]]]
     0 ok send [[:send 1 [2 11]]]
     2 invoke poll [[:poll]]
     2 ok poll [[:poll {1 [[0 11] [1 22]]}]]
     2 invoke poll [[:poll]]
     2 ok poll [[:poll {1 [[2 11]]}]]";

#[test]
fn tolerated_duplicate_causes_no_other_finding() {
    let history = history(RETRIED);
    let verdict = check(&history);
    assert_eq!(verdict.errors.keys().copied().collect::<Vec<_>>(), [Anomaly::Duplicate]);
    let options = Options { tolerated: [Anomaly::Duplicate].into(), ..Options::default() };
    let verdict = analysis(&history, &options);
    assert!(verdict.valid() && !verdict.linearizable());
    assert_eq!(verdict.suspect.len(), 1);
}

#[test]
fn verdict_displays_its_evidence() {
    let history = history(RETRIED);
    let expected = "\
invalid
duplicate: 1
 key 1: value 11 is at offsets 0 2
  {:index 3, :time -1, :type :ok, :process 0, :f :send, :value [[:send 1 [2 11]]]}";
    assert_eq!(check(&history).to_string(), expected);
}
