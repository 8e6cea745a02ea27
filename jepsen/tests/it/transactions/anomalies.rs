//! A minimal history for each anomaly, and for each similar case that Kafka allows.

use jepsen::transactions::Anomaly::*;
use jepsen::transactions::check;

use super::notation::{assert_errors, assert_verdict, history};

/// A transaction that has sent one value to each of two keys.
const TWO_SENDS: &str = "begin 1; send 1 1 10; send 1 2 20";

/// A pipeline's input of two records.
pub(super) const INPUT: &str = "pipeline 0; plain 0 1; plain 0 2; final 0 1@0 2@1";

#[test]
fn history_without_transactions_is_invalid() {
    assert_errors("plain 1 10; final 1 10@0", &[EmptyHistory]);
}

#[test]
fn contradictory_and_missing_events_are_malformed() {
    for rest in [
        "begin 1",
        "request 2",
        "committed 1",
        "aborted 1; aborted 1",
        "aborted 1; poll 1 1",
        "request 1; send 1 1 10; final 1",
        "request 1; offset 1 1 0; final-offset 1",
        "send 1 1 10; plain 1 10; final 1",
        "ack 1 10 0",
        "final 1; final 1",
        "final-offset 1; final-offset 1",
        "send 1 1 10",
        "offset 1 1 0",
        "pipeline 0",
        "plain 0 1; send 1 1 10 from 0 1; final 0 1@0; final 1",
    ] {
        assert_errors(&format!("begin 1; {rest}"), &[Malformed]);
    }
}

#[test]
fn offset_with_two_values_is_inconsistent() {
    let text = "begin 1; send 1 1 10; ack 1 10 0; aborted 1; plain 1 11; final 1 11@0";
    assert_errors(text, &[InconsistentOffsets]);
}

#[test]
fn value_at_two_offsets_is_a_duplicate() {
    assert_errors("begin 1; send 1 1 10; commit 1; final 1 10@0 10@1", &[Duplicate]);
    assert_errors("begin 1; send 1 1 10; ack 1 10 1; commit 1; final 1 10@0", &[Duplicate]);
}

#[test]
fn value_read_before_its_send_is_a_phantom() {
    assert_errors("begin 1; final 1 10@0", &[PhantomRead]);
    assert_errors("begin 1; poll - 1 10@0; plain 1 10; final 1 10@0", &[PhantomRead]);
}

#[test]
fn value_of_an_aborted_transaction_must_not_be_read() {
    assert_errors("begin 1; send 1 1 10; aborted 1; final 1", &[]);
    assert_errors("begin 1; send 1 1 10; aborted 1; poll - 1 10@0; final 1", &[AbortedRead]);
    assert_errors("begin 1; send 1 1 10; request 1; aborted 1; final 1 10@0", &[AbortedRead]);
}

#[test]
fn value_must_not_be_read_before_the_commit_is_requested() {
    for rest in ["poll - 1 10@0; commit 1", "poll 1 1 10@0; commit 1", "unknown 1", ""] {
        assert_errors(&format!("begin 1; send 1 1 10; {rest}; final 1 10@0"), &[UncommittedRead]);
    }
}

#[test]
fn value_may_be_read_before_the_commit_is_acknowledged() {
    assert_errors("begin 1; send 1 1 10; request 1; poll - 1 10@0; committed 1; final 1 10@0", &[]);
}

#[test]
fn committed_transaction_must_be_whole() {
    assert_errors(&format!("{TWO_SENDS}; commit 1; final 1 10@0; final 2 20@0"), &[]);
    assert_errors(&format!("{TWO_SENDS}; commit 1; final 1 10@0; final 2"), &[TornTransaction]);
    assert_errors(&format!("{TWO_SENDS}; commit 1; final 1; final 2"), &[LostTransaction]);
}

#[test]
fn undecided_transaction_may_commit_or_abort_but_not_tear() {
    for end in ["request 1; unknown 1", "request 1"] {
        let with = |rest| format!("{TWO_SENDS}; {end}; {rest}");
        assert_errors(&with("final 1 10@0; final 2 20@0"), &[]);
        assert_errors(&with("final 1; final 2"), &[]);
        assert_errors(&with("final 1; final 2 20@0"), &[TornTransaction]);
        assert_errors(&with("poll - 1 10@0; final 1; final 2"), &[LostTransaction]);
    }
}

#[test]
fn plain_send_must_survive_once_acknowledged_or_read() {
    assert_errors("begin 1; plain 1 10; final 1", &[]);
    assert_errors("begin 1; plain 1 10; ack 1 10 0; final 1", &[LostWrite]);
    assert_errors("begin 1; plain 1 10; poll - 1 10@0; final 1", &[LostWrite]);
}

#[test]
fn poll_must_not_pass_a_transaction_that_commits_later() {
    let start = "plain 1 9; begin 1; send 1 1 10; plain 1 11";
    for poll in ["poll - 1 9@0 11@2", "poll - 1 from 1 11@2"] {
        assert_errors(&format!("{start}; {poll}; commit 1; final 1 9@0 10@1 11@2"), &[PollSkip]);
        assert_errors(&format!("{start}; aborted 1; {poll}; final 1 9@0 11@2"), &[]);
    }
}

#[test]
fn poll_must_move_forward() {
    for poll in ["poll - 1 11@1 10@0", "poll - 1 10@0 10@0", "poll - 1 from 1 10@0"] {
        let text = format!("begin 1; plain 1 10; plain 1 11; {poll}; final 1 10@0 11@1");
        assert_errors(&text, &[NonmonotonicPoll]);
    }
}

#[test]
fn sends_of_a_transaction_keep_their_order() {
    let text = "begin 1; send 1 1 10; send 1 1 11; commit 1; final 1 11@0 10@1";
    assert_errors(text, &[NonmonotonicSend]);
}

#[test]
fn offset_needs_a_transaction_that_committed_it() {
    for rest in [
        "aborted 1; final-offset 0 5",
        "request 1; unknown 1; final-offset 0 5",
        "fetch 0 5; aborted 1; final-offset 0",
        "aborted 1; final-offset 0 6",
    ] {
        let text = format!("begin 1; send 1 1 10; offset 1 0 5; {rest}; final 1");
        assert_errors(&text, &[OffsetWithoutOutput]);
    }
    let early = "begin 1; offset 1 0 5; fetch 0 5; commit 1; final-offset 0 5";
    assert_errors(early, &[OffsetWithoutOutput]);
    let replaced = "begin 1; offset 1 0 5; offset 1 0 6; commit 1; final-offset 0 5";
    assert_errors(replaced, &[OffsetWithoutOutput]);
}

#[test]
fn offset_of_an_aborted_transaction_may_be_committed_by_the_next() {
    let text = "begin 1; offset 1 0 5; aborted 1; begin 2; offset 2 0 5; commit 2";
    assert_errors(&format!("{text}; final-offset 0 5"), &[]);
}

#[test]
fn committed_output_needs_its_offset() {
    let first = "begin 1; offset 1 0 5; commit 1; begin 2; send 2 1 10; offset 2 0 6";
    for end in ["commit 2", "request 2; unknown 2"] {
        let with = |last| format!("{first}; {end}; final 1 10@0; final-offset 0 {last}");
        assert_errors(&with("6"), &[]);
        assert_errors(&with("5"), &[OutputWithoutOffset]);
        assert_errors(&with(""), &[OutputWithoutOffset]);
    }
}

#[test]
fn offsets_of_an_undecided_transaction_commit_together() {
    let with = |rest| format!("begin 1; offset 1 0 5; offset 1 1 7; request 1; {rest}");
    assert_errors(&with("final-offset 0 5; final-offset 1 7"), &[]);
    assert_errors(&with("final-offset 0; final-offset 1"), &[]);
    assert_errors(&with("final-offset 0 5; final-offset 1"), &[OutputWithoutOffset]);
}

#[test]
fn either_offset_of_concurrent_transactions_may_win() {
    let text = "begin 1; begin 2; offset 1 0 5; offset 2 0 6; commit 2; commit 1";
    assert_errors(&format!("{text}; final-offset 0 5"), &[]);
    assert_errors(&format!("{text}; final-offset 0 6"), &[]);
}

#[test]
fn pipeline_may_retry_fan_out_and_stop_early() {
    let text = format!(
        "{INPUT}; begin 1; send 1 1 10 from 0 1; offset 1 0 1; aborted 1;
         begin 2; send 2 1 11 from 0 1; send 2 2 20 from 0 1; offset 2 0 1; commit 2;
         final 1 11@2; final 2 20@0; final-offset 0 1"
    );
    assert_errors(&text, &[]);
}

#[test]
fn pipeline_must_not_repeat_output() {
    let first = format!("{INPUT}; begin 1; send 1 1 10 from 0 1");
    for rest in [
        "offset 1 0 1; commit 1; begin 2; send 2 1 11 from 0 1; offset 2 0 1; commit 2",
        "send 1 1 11 from 0 1; offset 1 0 1; commit 1",
    ] {
        let text = format!("{first}; {rest}; final 1 10@0 11@2; final-offset 0 1");
        assert_errors(&text, &[ReprocessedInput]);
    }
}

#[test]
fn pipeline_offset_must_match_its_output() {
    let with = |offset| {
        format!(
            "{INPUT}; begin 1; send 1 1 10 from 0 1; offset 1 0 {offset}; commit 1;
             final 1 10@0; final-offset 0 {offset}"
        )
    };
    assert_errors(&with(0), &[OutputWithoutOffset]);
    assert_errors(&with(1), &[]);
    assert_errors(&with(2), &[SkippedInput]);
}

#[test]
fn writes_may_interleave_unless_they_share_a_transactional_id() {
    let with = |id| {
        format!(
            "begin 1 a; begin 2 {id}; send 1 1 10; send 2 1 11; send 2 2 20; send 1 2 21;
             commit 1; commit 2; final 1 10@0 11@1; final 2 20@0 21@1"
        )
    };
    assert_verdict(&with("b"), &[], &[], &[WriteCycle]);
    assert_verdict(&with("a"), &[UnfencedWrite], &[], &[WriteCycle]);
}

#[test]
fn cycle_that_needs_a_write_write_edge_is_allowed() {
    let text = "begin 1; begin 2; send 1 1 10; send 2 1 11; send 2 2 20; commit 2;
                poll 1 2 20@0; commit 1; final 1 10@0 11@1; final 2 20@0";
    assert_verdict(text, &[], &[], &[MixedCycle]);
    let history = history(text);
    let verdict = check(&history);
    assert_eq!(verdict.allowed[&MixedCycle][0].description, "T2 -wr(key 2)-> T1 -ww(key 1)-> T2");
}

#[test]
fn cycle_of_reads_alone_is_an_error() {
    let text = "begin 1; begin 2; send 1 1 10; send 2 2 20; poll 1 2 20@0; commit 1;
                poll 2 1 10@0; commit 2; final 1 10@0; final 2 20@0";
    assert_errors(text, &[UncommittedRead, CircularRead]);
}

#[test]
fn example_cycle_is_the_short_one() {
    // The writers of key 1 are 1, 2, 3, 4, 3, and those of key 2 are 4, 1.
    let history = history(
        "begin 1; begin 2; begin 3; begin 4; send 1 1 10; send 2 1 11; send 3 1 12; send 4 1 13;
         send 3 1 14; send 4 2 20; send 1 2 21; commit 1; commit 2; commit 3; commit 4;
         final 1 10@0 11@1 12@2 13@3 14@4; final 2 20@0 21@1",
    );
    let verdict = check(&history);
    let cycles: Vec<_> = verdict.found(WriteCycle).map(|cycle| &cycle.description).collect();
    assert_eq!(cycles, ["T3 -ww(key 1)-> T4 -ww(key 1)-> T3"]);
}

#[test]
fn cycle_through_many_transactions_needs_no_deep_stack() {
    const LENGTH: usize = 20_000;
    let each = |step: fn(usize) -> String| (1..LENGTH).map(step).collect::<String>();
    let history = history(&format!(
        "begin 0; send 0 1 0; {} send 0 1 {LENGTH}; commit 0; final 1 0@0 {} {LENGTH}@{LENGTH}",
        each(|t| format!("begin {t}; send {t} 1 {t}; commit {t};")),
        each(|t| format!("{t}@{t} ")),
    ));
    let verdict = check(&history);
    assert!(verdict.valid());
    assert_eq!(verdict.allowed[&WriteCycle][0].events.len(), LENGTH + 1);
}

#[test]
fn verdict_shows_the_events_of_each_finding() {
    let history = history(&format!("{TWO_SENDS}; begin 2; commit 1; final 1 10@0; final 2"));
    let expected = "\
invalid: 1 committed, 0 aborted, 0 unknown, 1 never ended
torn-transaction: 1
 T1 committed, but lost 1 of its 2 values, such as 20 of key 2
  0: T1 begins: process 0, id \"1\", V2
  1: T1 sends 10 to key 1
  2: T1 sends 20 to key 2
  4: T1 requests its commit
  5: T1 ends: Committed
  6: final read of key 1: [10@0]
  7: final read of key 2: []";
    assert_eq!(check(&history).to_string(), expected);
}
