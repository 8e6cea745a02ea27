//! Runs the workloads against an in-memory cluster, and checks that each of its defects gets the
//! right verdict.

use std::{io, sync::Arc, time::Duration};

use jepsen::{AnomalyKind, CheckOptions, History, Kind, Report, Validity};
use tokio::time::{Instant, sleep};

use super::run_all;
use crate::{
    context::Context,
    names::Names,
    options::{Options, Workload},
    session::fake::{Defect, FakeClient},
};

fn options(workloads: &[Workload]) -> Options {
    Options {
        workloads: workloads.iter().copied().collect(),
        time: Duration::from_secs(3600),
        recovery_time: Duration::from_secs(12),
        operations_max: 300,
        ..Options::default()
    }
}

fn context(options: Options, defect: Defect) -> Arc<Context> {
    let (names, client) = (Names::new("test", 0), Box::new(FakeClient::new(defect)));
    Arc::new(Context::new(options, names, client, vec!["a:1".to_owned()], Box::new(io::sink())))
}

async fn run(context: &Arc<Context>) -> (History, Report) {
    Box::pin(run_all(context, &|_| {})).await;
    let history = context.take_history();
    let mut options = CheckOptions::default();
    options.workloads = context.options.workloads.iter().map(|it| it.checked_as()).collect();
    let report = jepsen::check(&history, &options);
    (history, report)
}

#[tokio::test(start_paused = true)]
async fn correct_cluster_with_lagging_configs_is_valid() {
    let (_, report) = run(&context(options(&Workload::ALL), Defect::None)).await;
    assert_eq!(report.validity(), Validity::Valid, "{report}");
    assert_eq!(report.workloads.len(), Workload::ALL.len());
    assert!(report.allowed.contains_key(&AnomalyKind::StaleConfigRead), "{report}");
    // A share group's acknowledgements come on top of the limit.
    let mut counts = report.workloads.iter().filter(|(it, _)| **it != jepsen::Workload::Share);
    assert!(counts.all(|(_, counts)| counts.operations.total() < 345), "{report}");
}

#[tokio::test(start_paused = true)]
async fn write_without_a_response_is_indeterminate() {
    for defect in [Defect::LostResponse, Defect::Hang] {
        for workload in Workload::ALL {
            let options =
                Options { recovery_time: Duration::from_secs(600), ..options(&[workload]) };
            let (_, report) = run(&context(options, defect)).await;
            assert_eq!(report.validity(), Validity::Valid, "{defect:?}: {report}");
            let writes = report.workloads[&workload.checked_as()].writes;
            assert!(writes.indeterminate > 0, "{defect:?}: {report}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn each_defect_shows_as_its_anomaly() {
    let cases = [
        (Workload::Assign, Defect::LostRecord, AnomalyKind::LostWrite),
        (Workload::Subscribe, Defect::LostRecord, AnomalyKind::LostWrite),
        (Workload::Subscribe, Defect::SkippingGroup, AnomalyKind::SkippedInput),
        (Workload::Transactions, Defect::IgnoredAbort, AnomalyKind::AbortedRead),
        (Workload::Transactions, Defect::DirtyRead, AnomalyKind::PrecommittedRead),
        (Workload::Transactions, Defect::LostTransactionOffsets, AnomalyKind::ReprocessedInput),
        (Workload::Offsets, Defect::LostOffset, AnomalyKind::NonlinearizableRegister),
        (Workload::Configs, Defect::LostConfig, AnomalyKind::NonlinearizableRegister),
    ];
    for (workload, defect, anomaly) in cases {
        let (_, report) = run(&context(options(&[workload]), defect)).await;
        assert!(report.errors.contains_key(&anomaly), "{defect:?}: {report}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_defect_of_a_share_group_shows_as_its_only_anomaly() {
    let cases = [
        (Defect::LostRecord, AnomalyKind::LostDelivery),
        (Defect::LostRelease, AnomalyKind::LostDelivery),
        (Defect::LostAccept, AnomalyKind::Redelivered),
    ];
    for (defect, anomaly) in cases {
        let recovery_time = Duration::from_secs(600);
        let options = Options { recovery_time, operations_max: 600, ..options(&[Workload::Share]) };
        let (_, report) = run(&context(options, defect)).await;
        assert_eq!(Vec::from_iter(report.errors.keys()), [&anomaly], "{defect:?}: {report}");
    }
}

#[tokio::test(start_paused = true)]
async fn share_members_release_and_abandon_and_the_drain_ends_without_waiting() {
    let options = Options { operations_max: 2000, ..options(&[Workload::Share]) };
    let (history, report) = run(&context(options, Defect::None)).await;
    assert_eq!(report.validity(), Validity::Valid, "{report}");
    assert!(history.to_edn().contains(":release]"));
    // The drain's own member accounts for one crash.
    assert!(history.outcomes().filter(|op| op.action.name() == "crash").count() > 1);
}

#[tokio::test(start_paused = true)]
async fn unfinished_final_read_is_inconclusive() {
    let options = Options { recovery_time: Duration::from_secs(1), ..options(&[Workload::Assign]) };
    let (_, report) = run(&context(options, Defect::StuckPartition)).await;
    assert_eq!(report.validity(), Validity::Inconclusive, "{report}");
    assert_eq!(report.reasons, ["assign: its final reads did not finish within 1s"]);
}

#[tokio::test(start_paused = true)]
async fn workload_that_stops_working_is_not_valid() {
    let no_commit = "its group committed no new record within 12s";
    let no_final_read = "its final reads did not finish within 12s";
    let cases = [
        (Workload::Subscribe, Defect::StarvedGroup, no_commit),
        (Workload::Subscribe, Defect::IgnoredCommits, no_commit),
        (Workload::Subscribe, Defect::RefusedUpdates, no_commit),
        (Workload::Transactions, Defect::StarvedGroup, no_commit),
        (Workload::Offsets, Defect::RefusedUpdates, no_final_read),
        (Workload::Configs, Defect::RefusedUpdates, no_final_read),
    ];

    for (workload, defect, problem) in cases {
        let (_, report) = run(&context(options(&[workload]), defect)).await;
        assert_eq!(report.validity(), Validity::Inconclusive, "{workload}, {defect:?}: {report}");

        let expected = format!("{workload}: {problem}");
        let is_named = report.reasons.iter().any(|reason| reason.starts_with(&expected));
        assert!(is_named, "{defect:?}: {report}");
    }
}

#[tokio::test(start_paused = true)]
async fn run_without_writes_is_inconclusive_and_names_the_error() {
    let (_, report) = run(&context(options(&[Workload::Assign]), Defect::ReadOnly)).await;
    assert_eq!(report.validity(), Validity::Inconclusive, "{report}");
    let expected = "assign: 0 writes succeeded during the run; the minimum is 10; last error: \
                    send: not enough replicas";
    assert!(report.reasons.iter().any(|reason| reason == expected), "{report}");
}

#[tokio::test(start_paused = true)]
async fn missing_permission_ends_the_run() {
    let context = context(options(&Workload::ALL), Defect::Unauthorized);
    let (history, report) = run(&context).await;
    assert!(context.failure().unwrap().to_string().ends_with("can't run: send: denied"));
    assert_eq!(report.validity(), Validity::Inconclusive, "{report}");
    assert!(history.ops().len() < 200);
}

#[tokio::test(start_paused = true)]
async fn run_keeps_to_its_time_and_rate() {
    let time = Duration::from_secs(5);
    let options = Options { time, rate: 40, ..options(&[Workload::Offsets]) };
    let started_at = Instant::now();
    let (_, report) = run(&context(options, Defect::None)).await;
    assert_eq!(started_at.elapsed().as_secs(), 5);
    assert!((160..240).contains(&report.operations()), "{report}");
}

#[tokio::test(start_paused = true)]
async fn cancelled_run_abandons_hanging_operations_and_is_not_valid() {
    let context = context(options(&[Workload::Assign]), Defect::Hang);
    let cancel = async {
        sleep(Duration::from_secs(1)).await;
        context.cancel("interrupted");
    };
    let started_at = Instant::now();
    let ((history, report), ()) = tokio::join!(run(&context), cancel);
    assert_eq!(started_at.elapsed().as_secs(), 3);
    assert_eq!(report.validity(), Validity::Inconclusive, "{report}");
    assert!(history.outcomes().any(|op| op.kind == Kind::Info && op.sends().count() == 1));
}
