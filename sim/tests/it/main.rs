//! Tests of the `sim` binary, run as `cargo xtask sim` runs it: one process per seed.
#![cfg(madsim)]

mod schedules;
mod timers;
mod user_cluster;

use std::{
    iter,
    num::NonZero,
    process::{Command, Output},
    sync::Mutex,
    thread,
};

/// The scenarios of large clusters, which have a CI step of their own.
const LARGE_SCENARIOS: [&str; 2] = ["failover_with_30_brokers", "failover_with_100_brokers"];

fn sim(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
    command.args(arguments).output().expect("the sim binary starts")
}

fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("stdout is UTF-8")
}

/// Runs a scenario, which must pass, and returns the line with its trace hash.
fn run_scenario(scenario: &str, seed: u64) -> String {
    let output = sim(&["--scenario", scenario, "--seed", &seed.to_string()]);
    let stdout = stdout(&output);
    assert!(output.status.success(), "{scenario}: {stdout}");
    stdout
}

#[test]
fn same_seed_gives_same_trace() {
    for scenario in
        ["single_node_swarm_synced", "corrupt_batch_is_never_served", "cluster_swarm_no_faults"]
    {
        let (first, second) = (run_scenario(scenario, 7), run_scenario(scenario, 7));
        assert!(first.starts_with("seed 7 trace "), "{first}");
        assert_eq!(first, second);
        assert_ne!(first.replace("seed 7", ""), run_scenario(scenario, 8).replace("seed 8", ""));
    }
}

/// Runs every scenario except [`LARGE_SCENARIOS`].
fn run_every_scenario(seed: u64) {
    let names = stdout(&sim(&["list"]));
    assert!(names.lines().count() > 5, "{names}");
    let pending = Mutex::new(names.lines().filter(|name| !LARGE_SCENARIOS.contains(name)));
    let next = || pending.lock().expect("no scenario runs under the lock").next();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(|| iter::from_fn(next).for_each(|name| drop(run_scenario(name, seed))));
        }
    });
}

#[test]
fn every_scenario_passes_with_seed_1() {
    run_every_scenario(1);
}

#[test]
#[ignore = "`cargo xtask test --full` runs it"]
fn every_scenario_passes_with_seed_2() {
    run_every_scenario(2);
}

#[test]
#[ignore = "`cargo xtask test --full` runs it"]
fn every_scenario_passes_with_seed_3() {
    run_every_scenario(3);
}

#[test]
fn seed_picks_a_swarm_with_security() {
    run_scenario("security", 2);
}

#[test]
fn acks_1_records_are_lost_within_ten_seeds() {
    let scenario = "acks_1_loss_begins_at_next_leader_epoch";
    let loses = |seed: u64| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
        command.args(["--scenario", scenario, "--seed", &seed.to_string()]);
        let output = command.env("RUST_LOG", "sim=info").output().expect("the sim binary starts");
        let stderr = String::from_utf8(output.stderr).expect("stderr is UTF-8");
        let summary = stderr.lines().find(|line| line.contains("records acknowledged with acks=1"));
        !summary.expect("the trace reports the loss").contains("lost: 0 of")
    };
    assert!((1..=10).any(loses), "no seed lost an acks=1 record, so the faults are too weak");
}

#[test]
fn default_scenario_is_the_swarm() {
    assert_eq!(stdout(&sim(&["--seed", "0"])), run_scenario("swarm", 0));
}

#[test]
fn planted_bug_is_reported_with_its_property() {
    let table = stdout(&sim(&["bugs"]));
    let row = table.lines().find(|row| row.starts_with("AckBeforeReplication\t")).unwrap();
    let mut expected = row.split('\t').nth(4).unwrap().split(',');

    let output = sim(&["--seed", "1", "--bug", "AckBeforeReplication"]);
    let stdout = stdout(&output);
    assert!(!output.status.success(), "{stdout}");
    let is_reported = |property| stdout.starts_with(&format!("seed 1 violates {property}: "));
    assert!(expected.any(is_reported), "{stdout}");
    assert!(stdout.contains("bug AckBeforeReplication was met "), "{stdout}");
}

#[test]
fn bugs_lists_names() {
    let table = stdout(&sim(&["bugs"]));
    assert_eq!(table.lines().count(), protocol::Bug::ALL.len());
    let first = "TruncateToHighWatermark\tA\t50\tcluster_swarm_all_faults\tsafe-truncation,";
    assert!(table.starts_with(first), "{table}");
}

#[test]
fn invalid_arguments_exit_with_status_2() {
    let invalid: [&[&str]; 5] = [
        &[],
        &["--seed"],
        &["--seed", "x"],
        &["--seed", "1", "--scenario", "none_of_ours"],
        &["--seed", "1", "--bug", "NoSuchBug"],
    ];
    for arguments in invalid {
        assert_eq!(sim(arguments).status.code(), Some(2), "{arguments:?}");
    }
}
