//! Queues, transactions and consumer groups in one history.

use jepsen::{Anomaly, AnomalyKind};

use super::{allowed, assert_valid, errors, report, serial};

/// Three records of key 1, all read.
const LOG: &str = "
    0 ok send [[:send 1 10]] -> [[:send 1 [0 10]]]
    0 ok send [[:send 1 11]] -> [[:send 1 [1 11]]]
    0 ok send [[:send 1 12]] -> [[:send 1 [2 12]]]
    9 ok poll [[:poll]] -> [[:poll {1 [[0 10] [1 11] [2 12]]}]]";

#[test]
fn every_anomaly_of_a_log_has_a_kind() {
    let without = Anomaly::ALL.iter().filter(|each| AnomalyKind::from_name(each.name()).is_none());
    assert_eq!(Vec::from_iter(without), [&Anomaly::EmptyHistory]);
}

#[test]
fn polled_record_is_lost_if_another_replaces_it() {
    let report = report(&serial(&format!(
        "{LOG}
         1 ok send [[:send 1 13]] -> [[:send 1 [2 13]]]
         2 ok poll [[:poll]] -> [[:poll {{1 [[0 10] [1 11] [2 13]]}}]]"
    )));
    let lost = &report.errors[&AnomalyKind::LostWrite];
    assert_eq!(lost.count, 1);
    assert_eq!(
        lost.examples[0].description,
        "key 1: value 12 was polled at offset 2, but a later poll returned value 13 there"
    );
}

#[test]
fn only_a_subscriber_may_skip_between_polls() {
    let skipping = |process: u8, f: &str| {
        format!(
            "{process} ok {f} [1]
             {process} ok poll [[:poll]] -> [[:poll {{1 [[0 10]]}}]]
             {process} ok poll [[:poll]] -> [[:poll {{1 [[2 12]]}}]]"
        )
    };
    let subscriber = format!("{LOG}\n{}", skipping(1, "subscribe"));
    assert_valid(&report(&serial(&subscriber)));
    let both = report(&serial(&format!("{subscriber}\n{}", skipping(2, "assign"))));
    assert_eq!((errors(&both), allowed(&both)), (vec!["poll-skip"], vec!["poll-skip"]));
}

#[test]
fn group_must_not_skip_a_record_unless_a_poll_went_unrecorded() {
    let group = |second: &str| {
        report(&serial(&format!(
            ":nemesis info at-least-once [1]
             3 ok subscribe [1]
             3 info poll [[:poll]]
             {LOG}
             1 ok subscribe [1]
             2 ok subscribe [1]
             1 ok poll [[:poll]] -> [[:poll {{1 [[0 10]]}}]]
             2 {second}
             1 ok poll [[:poll]] -> [[:poll {{1 [[2 12]]}}]]"
        )))
    };
    assert_valid(&group("ok poll [[:poll]] -> [[:poll {1 [[1 11]]}]]"));
    assert_valid(&group("info poll [[:poll]]"));
    assert_eq!(errors(&group("ok poll [[:poll]] -> [[:poll {}]]")), ["skipped-input"]);
}

#[test]
fn transactions_of_a_group_consume_each_record_once() {
    let group = |first: &str, second: &str| {
        report(&serial(&format!(
            ":nemesis info exactly-once [1]
             {LOG}
             1 {first} txn [[:poll]] -> [[:poll {{1 [[0 10]]}}]]
             2 ok txn [[:poll] [:send 1 13]] -> [[:poll {{1 [{second}]}}] [:send 1 [3 13]]]
             9 ok poll [[:poll]] -> [[:poll {{1 [[3 13]]}}]]"
        )))
    };
    for (first, second) in
        [("ok", "[1 11]"), ("fail", "[0 10]"), ("info", "[0 10]"), ("info", "[1 11]")]
    {
        assert_valid(&group(first, second));
    }
    assert_eq!(errors(&group("ok", "[0 10]")), ["reprocessed-input"]);
    assert_eq!(errors(&group("fail", "[1 11]")), ["skipped-input"]);
}

#[test]
fn indeterminate_transaction_is_torn_once_the_reads_have_passed_it() {
    let after = |rest: &str| {
        report(&serial(&format!(
            "0 ok txn [[:send 1 10]] -> [[:send 1 [0 10]]]
             0 info txn [[:send 1 11] [:send 2 20]]
             1 ok poll [[:poll]] -> [[:poll {{1 [[0 10] [1 11]]}}]]
             {rest}"
        )))
    };
    assert_valid(&after(""));
    let end = "1 ok latest-offsets {2 nil} -> {2 2}";
    assert_eq!(errors(&after(end)), ["torn-transaction"]);
    assert_valid(&after(&format!("{end}\n1 ok poll [[:poll]] -> [[:poll {{2 [[0 20]]}}]]")));
    let later = "2 ok txn [[:send 2 21]] -> [[:send 2 [2 21]]]
                 1 ok poll [[:poll]] -> [[:poll {2 [[2 21]]}]]";
    assert_eq!(errors(&after(later)), ["torn-transaction"]);
}

#[test]
fn committed_transaction_is_torn_and_aborted_one_is_invisible() {
    let ending = |outcome: &str| {
        errors(&report(&serial(&format!(
            "0 {outcome} txn [[:send 1 10] [:send 2 20]] -> [[:send 1 [0 10]] [:send 2 [0 20]]]
             1 ok poll [[:poll]] -> [[:poll {{1 [[0 10]]}}]]"
        ))))
    };
    assert_eq!(ending("ok"), ["unseen", "torn-transaction"]);
    assert_eq!(ending("fail"), ["G1a"]);
}

#[test]
fn only_a_cycle_of_reads_is_an_error() {
    let circular = report(
        "0 invoke txn [[:send 1 10] [:poll]]
         1 invoke txn [[:send 2 20] [:poll]]
         0 ok txn [[:send 1 [0 10]] [:poll {2 [[0 20]]}]]
         1 ok txn [[:send 2 [0 20]] [:poll {1 [[0 10]]}]]",
    );
    assert_eq!(errors(&circular), ["G1c-write-read"]);
    assert_eq!(
        circular.errors[&AnomalyKind::CircularRead].examples[0].description,
        "T2 -wr(key 1)-> T3 -wr(key 2)-> T2"
    );
    let interleaved = report(
        "0 invoke txn [[:send 1 10] [:send 2 20] [:poll]]
         1 invoke txn [[:send 1 11] [:send 2 21]]
         1 ok txn [[:send 1 [1 11]] [:send 2 [0 21]]]
         0 ok txn [[:send 1 [0 10]] [:send 2 [1 20]] [:poll {2 [[0 21]]}]]
         2 invoke poll [[:poll]]
         2 ok poll [[:poll {1 [[0 10] [1 11]], 2 [[0 21] [1 20]]}]]",
    );
    assert_valid(&interleaved);
    assert_eq!(allowed(&interleaved), ["G0", "G1c"]);
}

#[test]
fn poll_before_the_commit_request_is_precommitted() {
    let (request, poll) = (
        r#":nemesis info request-commit [0 "a"]"#,
        "1 invoke poll [[:poll]]\n1 ok poll [[:poll {1 [[0 10]]}]]",
    );
    let during = |first: &str, second: &str| {
        report(&format!(
            "0 invoke txn [[:send 1 10]]\n{first}\n{second}\n0 ok txn [[:send 1 [0 10]]]"
        ))
    };
    assert_valid(&during(request, poll));
    assert_eq!(errors(&during(poll, request)), ["precommitted-read"]);
    let of_no_transaction = during(&request.replace("[0", "[7"), poll);
    assert!(of_no_transaction.reasons[0].contains("a process with an open transaction"));
}

#[test]
fn transactions_of_one_transactional_id_must_not_interleave() {
    let with = |id: &str| {
        report(&format!(
            r#"0 invoke txn [[:send 1 10] [:send 1 12]]
               1 invoke txn [[:send 1 11]]
               :nemesis info request-commit [0 "a"]
               :nemesis info request-commit [1 "{id}"]
               1 ok txn [[:send 1 [1 11]]]
               0 ok txn [[:send 1 [0 10]] [:send 1 [2 12]]]
               2 invoke poll [[:poll]]
               2 ok poll [[:poll {{1 [[0 10] [1 11] [2 12]]}}]]"#
        ))
    };
    assert_valid(&with("b"));
    assert_eq!(errors(&with("a")), ["G0-transactional-id"]);
}
