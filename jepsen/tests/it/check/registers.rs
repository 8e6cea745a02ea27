//! Committed offsets, configs, topics and Jepsen's registers.

use jepsen::{AnomalyKind, CheckOptions, check};

use super::{allowed, assert_inconclusive, assert_valid, errors, report, serial};
use crate::short::history;

#[test]
fn committed_offset_must_be_the_latest() {
    let fetching = |second: &str, value: &str| {
        report(&serial(&format!(
            "0 ok commit-offset [1 5]
             1 {second} commit-offset [1 6]
             2 ok commit-offset [2 7]
             3 ok fetch-offset [1 nil] -> [1 {value}]"
        )))
    };
    for (second, value) in [("ok", "6"), ("info", "5"), ("info", "6"), ("fail", "5")] {
        assert_valid(&fetching(second, value));
    }
    assert_eq!(errors(&fetching("fail", "6")), ["G1a"]);
    assert_eq!(errors(&fetching("ok", "7")), ["phantom-read"]);
    assert_eq!(errors(&fetching("fail", "nil")), ["nonlinearizable-register"]);
    let stale = fetching("ok", "5");
    let example = &stale.errors[&AnomalyKind::NonlinearizableRegister].examples[0];
    assert_eq!(
        example.description,
        "committed offset 1: a read returned 5 after 6 had replaced it"
    );
    assert_eq!(Vec::from_iter(example.operations.iter().map(|op| op.index)), [1, 3, 7]);
}

#[test]
fn only_a_described_config_may_be_stale() {
    let ending = |reads: &str| {
        report(&serial(&format!("0 ok alter-config [1 5]\n0 ok alter-config [1 6]\n{reads}")))
    };
    let described = "1 ok describe-config [1 nil] -> [1 5]";
    assert_inconclusive(&ending(described), "no :read-config succeeded");
    let lagging = ending(&format!("{described}\n1 ok read-config [1 nil] -> [1 6]"));
    assert_valid(&lagging);
    assert_eq!(allowed(&lagging), ["stale-config-read"]);
    assert_eq!(errors(&ending("1 ok read-config [1 nil] -> [1 5]")), ["nonlinearizable-register"]);
    assert_eq!(errors(&ending("1 ok describe-config [1 nil] -> [1 7]")), ["phantom-read"]);
    // A broker's metadata has only committed changes.
    let uncommitted = "2 info alter-config [1 7]
                       1 ok describe-config [1 nil] -> [1 7]
                       1 ok read-config [1 nil] -> [1 6]";
    assert_eq!(errors(&ending(uncommitted)), ["nonlinearizable-register"]);
}

#[test]
fn topic_is_created_once_between_deletions() {
    let create = |result: &str| format!("0 ok create-topic [1 nil] -> [1 {result}]\n");
    let (created, exists) = (create("true"), create("false"));
    let unknown = "1 info delete-topic [1 nil]\n";
    assert_valid(&report(&serial(&format!("{created}{exists}"))));
    assert_valid(&report(&serial(&format!("{created}{unknown}{exists}{created}"))));
    for lines in [created.repeat(2), format!("{created}{unknown}{created}{created}")] {
        assert_eq!(errors(&report(&serial(&lines))), ["nonlinearizable-register"]);
    }
    assert_eq!(errors(&report(&serial(&exists))), ["phantom-read"]);
}

#[test]
fn jepsens_registers_may_omit_the_key() {
    let single = "0 ok write 1\n0 ok cas [1 2]\n0 fail cas [1 3]\n0 ok read nil -> ";
    assert_valid(&report(&serial(&format!("{single}2"))));
    assert_eq!(errors(&report(&serial(&format!("{single}1")))), ["nonlinearizable-register"]);
    let keyed = "0 ok write [7 1]\n0 ok cas [7 [1 2]]\n0 ok read [7 nil] -> [7 2]";
    assert_valid(&report(&serial(keyed)));
}

/// Concurrent writes of `values` distinct values, and a read.
fn concurrent_writes(count: usize, values: usize) -> String {
    let each = |kind| {
        (0..count).map(move |process| format!("{process} {kind} write {}\n", process % values))
    };
    each("invoke").chain(each("ok")).collect::<String>() + &serial("0 ok read nil -> 0")
}

#[test]
fn search_that_would_explode_is_inconclusive() {
    let mut options = CheckOptions::default();
    options.search_steps_max = 100_000;
    let checked = |count, values| check(&history(&concurrent_writes(count, values)), &options);
    assert_valid(&checked(5, 4));
    assert_inconclusive(&checked(60, 59), "reached its limit of 100000 steps");
    assert_inconclusive(&checked(200, 199), "reached its limit of 128 concurrent calls");
    // Unique values need no search.
    assert_valid(&checked(200, 200));
}

#[test]
fn exhausted_search_does_not_hide_an_error_of_the_next_register() {
    let mut options = CheckOptions::default();
    options.search_steps_max = 0;
    let stale = serial("0 ok write [1 1]\n0 ok cas [1 [1 2]]\n0 ok read [1 nil] -> [1 1]");
    let report = check(&history(&(concurrent_writes(60, 59) + &stale)), &options);
    assert_eq!(errors(&report), ["nonlinearizable-register"]);
    assert_eq!(report.reasons.len(), 1);
}

#[test]
fn malformed_operation_is_never_valid() {
    let lines = serial("0 ok write 1\n0 ok read nil -> 1\n0 ok write :x");
    assert_inconclusive(&report(&lines), "operation 4 was not checked: :value is not");
}
