//! The three verdicts, on histories of all workloads.

use jepsen::{AnomalyKind, CheckOptions, Validity, Workload, check};

use super::model::{self, Bug};
use super::{allowed, assert_inconclusive, assert_valid, errors, report, serial};
use crate::short::history;

const QUEUE: &str = "
    0 ok send [[:send 1 10]] -> [[:send 1 [0 10]]]
    1 ok poll [[:poll]] -> [[:poll {1 [[0 10]]}]]";

#[test]
fn correct_cluster_is_valid_in_every_workload() {
    for seed in 0..4 {
        let report = check(&model::history(seed, 1200, None), &CheckOptions::default());
        assert_valid(&report);
        let names: Vec<_> = report.workloads.keys().map(|workload| workload.name()).collect();
        assert_eq!(names, ["assign", "subscribe", "transactions", "offsets", "configs", "topics"]);
        assert!(report.workloads.values().all(|counts| counts.operations.total() > 150));
    }
}

#[test]
fn each_bug_is_found_in_its_workloads_only() {
    let found = |bug, kind| {
        let report = check(&model::history(1, 2400, Some(bug)), &CheckOptions::default());
        assert_eq!(report.validity(), Validity::Invalid);
        let mut all = report.errors.values().flat_map(|found| &found.workloads);
        assert!(all.all(|each| report.errors[&kind].workloads.contains(each)));
        Vec::from_iter(report.errors[&kind].workloads.iter().copied())
    };
    let logs = [Workload::Assign, Workload::Subscribe, Workload::Transactions];
    assert_eq!(found(Bug::TruncatesLogs, AnomalyKind::NonlinearizableLog), logs);
    let registers = [Workload::Offsets, Workload::Configs, Workload::Topics];
    assert_eq!(found(Bug::RevertsRegisters, AnomalyKind::NonlinearizableRegister), registers);
}

#[test]
fn history_without_success_is_inconclusive() {
    assert_inconclusive(&report(""), "no writes or reads");
    assert_inconclusive(&report(":nemesis info start-kill nil"), "no writes or reads");
    let failed = serial("0 fail send [[:send 1 10]]\n1 ok poll [[:poll]] -> [[:poll {}]]");
    assert_inconclusive(&report(&failed), "assign: 0 of 1 writes succeeded; the minimum is 1");
    let unread = serial("0 ok commit-offset [1 5]\n1 info fetch-offset [1 nil]");
    assert_inconclusive(&report(&unread), "offsets: 0 of 1 reads succeeded");
}

#[test]
fn one_successful_workload_does_not_cover_another() {
    assert_valid(&report(&serial(QUEUE)));
    let mixed = serial(&format!("{QUEUE}\n2 fail txn [[:send 2 10] [:poll]]"));
    assert_inconclusive(&report(&mixed), "transactions: 0 of 1 writes");
    let mut options = CheckOptions::default();
    options.workloads.insert(Workload::Offsets);
    assert_inconclusive(&check(&history(&serial(QUEUE)), &options), "offsets: 0 of 0 writes");
}

#[test]
fn success_must_reach_a_number_and_a_share() {
    let with_failures = |count: usize| {
        let failures: String =
            (0..count).map(|n| format!("\n0 fail send [[:send 2 {n}]]")).collect();
        report(&serial(&format!("{QUEUE}{failures}")))
    };
    assert_valid(&with_failures(9));
    assert_inconclusive(&with_failures(10), "1 of 11 writes succeeded; the minimum is 10%");
    let mut options = CheckOptions::default();
    options.ok_min = 2;
    assert_inconclusive(&check(&history(&serial(QUEUE)), &options), "the minimum is 2");
}

#[test]
fn operations_without_a_checker_are_inconclusive() {
    let lines = serial(&format!("{QUEUE}\n2 ok add 1\n2 info crash nil"));
    assert_inconclusive(&report(&lines), "no checker covers :add; unchecked operations: 1");
}

#[test]
fn unfinished_test_proves_no_loss_but_other_errors() {
    let unseen = format!("{QUEUE}\n0 ok send [[:send 1 11]] -> [[:send 1 [1 11]]]");
    assert_eq!(errors(&report(&serial(&unseen))), ["unseen"]);
    let unfinished = format!("{unseen}\n:nemesis info inconclusive \"interrupted\"");
    let found = report(&serial(&unfinished));
    assert_inconclusive(&found, "interrupted");
    assert_eq!(found.unproven[&AnomalyKind::Unseen].count, 1);
    let reused = format!("{unfinished}\n0 ok send [[:send 1 12]] -> [[:send 1 [1 12]]]");
    let found = report(&serial(&reused));
    assert_eq!(found.validity(), Validity::Invalid);
    assert_eq!(
        errors(&found),
        ["inconsistent-offsets", "nonlinearizable-log", "nonmonotonic-send"]
    );
}

#[test]
fn tolerated_anomalies_are_reported_as_allowed() {
    let history =
        history(&serial(&format!("{QUEUE}\n1 ok poll [[:poll]] -> [[:poll {{1 [[1 10]]}}]]")));
    let mut options = CheckOptions::default();
    assert_eq!(errors(&check(&history, &options)), ["duplicate"]);
    options.tolerated.insert(AnomalyKind::Duplicate);
    let report = check(&history, &options);
    assert_valid(&report);
    assert_eq!(allowed(&report), ["duplicate"]);
}
