//! A late EndTxn excuses a violation only in protocol 1, with evidence, on its own transaction.

use jepsen::transactions::Anomaly::{self, *};

use super::anomalies::INPUT;
use super::notation::{assert_errors, assert_verdict};

/// Runs `rest` in transaction 2, which a late `end` of transaction 1 hits.
#[track_caller]
fn assert_excused(end: &str, rest: &str, anomalies: &[Anomaly]) {
    let first = if end == "commit" { "commit 1" } else { "aborted 1" };
    let text = |protocol| format!("begin 1 a {protocol}; {first}; begin 2 a {protocol}; {rest}");
    let evidence = format!("late {end} 2 1");
    assert_verdict(&format!("{}; {evidence}", text("v1")), &[], anomalies, &[]);
    assert_errors(&text("v1"), anomalies);
    assert_errors(&format!("{}; {evidence}", text("v2")), &[&[Malformed], anomalies].concat());
}

#[test]
fn late_commit_excuses_aborted_and_uncommitted_reads() {
    assert_excused("commit", "send 2 1 10; aborted 2; final 1 10@0", &[AbortedRead]);
    let early = "send 2 1 10; poll - 1 10@0; commit 2; final 1 10@0";
    assert_excused("commit", early, &[UncommittedRead]);
}

#[test]
fn late_abort_excuses_lost_and_torn_transactions() {
    let sends = "send 2 1 10; send 2 1 11; commit 2";
    assert_excused("abort", &format!("{sends}; final 1"), &[LostTransaction]);
    assert_excused("abort", &format!("{sends}; final 1 11@2"), &[TornTransaction]);
}

#[test]
fn late_commit_excuses_a_tear_only_if_the_commit_did_not_succeed() {
    let with = |end| format!("send 2 1 10; send 2 1 11; request 2; {end} 2; final 1 10@0");
    assert_excused("commit", &with("unknown"), &[TornTransaction]);
    let text = format!("begin 1 a v1; commit 1; begin 2 a v1; {}", with("committed"));
    assert_errors(&format!("{text}; late commit 2 1"), &[TornTransaction]);
}

#[test]
fn late_end_excuses_offsets_that_part_from_their_output() {
    let offset = "offset 2 0 5; aborted 2; final-offset 0 5";
    assert_excused("commit", offset, &[OffsetWithoutOutput]);
    let output = "offset 2 0 5; send 2 1 10; commit 2; final 1 10@0; final-offset 0";
    assert_excused("abort", output, &[OutputWithoutOffset]);
}

#[test]
fn late_end_excuses_reprocessed_and_skipped_input() {
    let repeated = format!(
        "{INPUT}; send 2 1 10 from 0 1; aborted 2; begin 3; send 3 1 11 from 0 1; offset 3 0 1;
         commit 3; final 1 10@0 11@2; final-offset 0 1"
    );
    assert_excused("commit", &repeated, &[AbortedRead, ReprocessedInput]);
    let skipped = format!(
        "{INPUT}; send 2 1 10 from 0 1; send 2 1 11 from 0 2; offset 2 0 2; commit 2;
         final 1 11@2; final-offset 0 2"
    );
    assert_excused("abort", &skipped, &[TornTransaction, SkippedInput]);
}

#[test]
fn late_commit_excuses_a_cycle_of_reads_through_its_transaction() {
    let cycle = "send 2 1 10; begin 3; poll 3 1 10@0; send 3 2 20; commit 3; poll 2 2 20@0;
                 commit 2; final 1 10@0; final 2 20@0";
    assert_excused("commit", cycle, &[UncommittedRead, CircularRead]);
}

#[test]
fn late_end_excuses_nothing_on_another_transaction() {
    let text = "begin 1 a v1; commit 1; begin 2 a v1; commit 2; late commit 2 1;
                begin 3 a v1; send 3 1 10; aborted 3; final 1 10@0";
    assert_errors(text, &[AbortedRead]);
}

#[test]
fn late_abort_excuses_only_what_an_abort_can_cause() {
    let with = |rest| format!("begin 1 a v1; aborted 1; begin 2 a v1; late abort 2 1; {rest}");
    assert_errors(&with("send 2 1 10; aborted 2; final 1 10@0"), &[AbortedRead]);
    assert_errors(&with("send 2 1 10; commit 2; poll - 1 10@0; final 1"), &[LostTransaction]);
    assert_errors(&with("send 2 1 10; commit 2; final 1 10@0 10@1"), &[Duplicate]);
}

#[test]
fn late_end_does_not_excuse_output_that_two_other_transactions_repeat() {
    let text = format!(
        "{INPUT}; begin 1 a v1; commit 1; begin 2 a v1; send 2 1 10 from 0 1; aborted 2;
         late commit 2 1; begin 3; send 3 1 11 from 0 1; offset 3 0 1; commit 3;
         begin 4; send 4 1 12 from 0 1; offset 4 0 1; commit 4;
         final 1 10@0 11@2 12@4; final-offset 0 1"
    );
    assert_verdict(&text, &[ReprocessedInput], &[AbortedRead], &[]);
}

#[test]
fn implausible_evidence_is_an_error() {
    for text in [
        "begin 1 a v1; commit 1; begin 2 b v1; late commit 2 1",
        "begin 1 a v1 0; commit 1; begin 2 a v1 1; late commit 2 1",
        "begin 1 a v1; aborted 1; begin 2 a v1; late commit 2 1",
        "begin 1 a v1; commit 1; begin 2 a v1; late abort 2 1",
        "begin 1 a v1; commit 1; late commit 1 1",
        "begin 1 a v1; late abort 1 0",
    ] {
        assert_errors(text, &[Malformed]);
    }
}
