//! Edge cases of Jepsen's definitions that its published tests don't cover.

use jepsen::{Anomaly, History};

use crate::short::{check, history, nonmonotonic_steps};

fn found(history: &History, anomaly: Anomaly) -> bool {
    !check(history).found(anomaly).is_empty()
}

fn is_lost(lines: &str) -> bool {
    found(&history(lines), Anomaly::LostWrite)
}

#[test]
fn failed_send_is_never_a_lost_write() {
    let lines = |kind| {
        format!(
            "0 invoke send [[:send 1 11] [:send 1 22]]
             0 {kind} send [[:send 1 [0 11]] [:send 1 [1 22]]]
             1 invoke poll [[:poll]]
             1 fail poll [[:poll {{1 [[0 11]]}}]]
             2 invoke poll [[:poll]]
             2 ok poll [[:poll {{1 [[1 22]]}}]]"
        )
    };
    assert!(is_lost(&lines("ok")) && is_lost(&lines("info")) && !is_lost(&lines("fail")));
}

#[test]
fn unread_value_at_the_greatest_read_offset_is_lost() {
    let lines = "0 invoke send [[:send 1 11]]
         0 ok send [[:send 1 [0 11]]]
         1 invoke send [[:send 1 22]]
         1 ok send [[:send 1 [0 22]]]
         2 invoke poll [[:poll]]
         2 ok poll [[:poll {1 [[0 22]]}]]";
    assert!(is_lost(lines));
}

#[test]
fn lost_write_uses_the_last_index_of_an_unread_duplicate() {
    let lines = "0 invoke send [[:send 1 11] [:send 1 22]]
         0 ok send [[:send 1 [0 11]] [:send 1 [1 22]]]
         1 invoke poll [[:poll]]
         1 fail poll [[:poll {1 [[2 11]]}]]
         2 invoke poll [[:poll]]
         2 ok poll [[:poll {1 [[1 22]]}]]";
    assert!(!is_lost(lines));
}

#[test]
fn read_bound_uses_the_first_index_of_a_duplicate() {
    let lines = "0 invoke send [[:send 1 11] [:send 1 22]]
         0 ok send [[:send 1 [0 11]] [:send 1 [1 22]]]
         1 invoke poll [[:poll]]
         1 fail poll [[:poll {1 [[2 11]]}]]
         2 invoke poll [[:poll]]
         2 ok poll [[:poll {1 [[0 11]]}]]";
    assert!(!is_lost(lines));
}

#[test]
fn failed_poll_counts_as_neither_seen_nor_aborted_read() {
    let acknowledged = "0 invoke send [[:send 1 11]]
         0 ok send [[:send 1 [0 11]]]
         1 invoke poll [[:poll]]
         1 fail poll [[:poll {1 [[0 11]]}]]";
    assert!(found(&history(acknowledged), Anomaly::Unseen));
    let failed = "0 invoke send [[:send 1 11]]
         0 fail send [[:send 1 11]]
         1 invoke poll [[:poll]]
         1 fail poll [[:poll {1 [[0 11]]}]]";
    assert!(!found(&history(failed), Anomaly::AbortedRead));
}

#[test]
fn failed_send_is_ignored_for_send_order() {
    let lines = "0 invoke send [[:send 1 11]]
         0 fail send [[:send 1 11]]
         0 invoke send [[:send 1 22]]
         0 ok send [[:send 1 [1 22]]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[1 22] [2 11]]}]]";
    assert!(!found(&history(lines), Anomaly::NonmonotonicSend));
}

#[test]
fn failed_assign_keeps_poll_positions() {
    let lines = "0 invoke send [[:send 1 11] [:send 1 22]]
         0 ok send [[:send 1 [0 11]] [:send 1 [1 22]]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[0 11] [1 22]]}]]
         1 invoke assign [2]
         1 fail assign [2]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[0 11]]}]]";
    let actual = nonmonotonic_steps(&check(&history(lines)), Anomaly::NonmonotonicPoll);
    assert_eq!(actual, [(1, [22, 11], -1, [3, 7])]);
}

#[test]
fn offset_of_a_failed_send_is_ignored() {
    let lines = "0 invoke send [[:send 1 11]]
         0 fail send [[:send 1 [1 11]]]
         0 invoke send [[:send 1 22] [:send 1 33]]
         0 ok send [[:send 1 [0 22]] [:send 1 [2 33]]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {1 [[0 22] [2 33]]}]]";
    let history = history(lines);
    let verdict = check(&history);
    assert!(verdict.valid(), "{verdict}");
}

#[test]
fn history_with_only_an_incomplete_poll_is_empty() {
    assert!(found(&history("0 invoke poll [[:poll]]"), Anomaly::EmptyHistory));
}
