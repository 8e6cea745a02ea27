//! The program, as `cargo xtask sim` runs it: one process for each seed.
#![cfg(madsim)]

mod history_checker;

use std::process::{Command, Output};

fn sim(arguments: &[&str]) -> Output {
    let mut program = Command::new(env!("CARGO_BIN_EXE_sim"));
    program.args(arguments).output().expect("the program runs")
}

fn printed(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("text")
}

/// Plays a scenario, which must go well, and returns the line with the hash of its trace.
fn plays(scenario: &str, seed: u64) -> String {
    let output = sim(&["--scenario", scenario, "--seed", &seed.to_string()]);
    let printed = printed(&output);
    assert!(output.status.success(), "{printed}");
    printed
}

#[test]
fn the_same_seed_leaves_the_same_trace() {
    for scenario in
        ["single_node_swarm_synced", "corrupt_batch_is_never_served", "cluster_swarm_no_faults"]
    {
        let (first, second) = (plays(scenario, 7), plays(scenario, 7));
        assert!(first.starts_with("seed 7 trace "), "{first}");
        assert_eq!(first, second);
        assert_ne!(first.replace("seed 7", ""), plays(scenario, 8).replace("seed 8", ""));
    }
}

#[test]
fn every_scenario_goes_well_with_a_few_seeds() {
    let names = printed(&sim(&["list"]));
    assert!(names.lines().count() > 5, "{names}");
    for name in names.lines() {
        for seed in 1..=3 {
            plays(name, seed);
        }
    }
}

#[test]
fn what_a_leader_alone_acknowledged_is_lost_with_one_seed_of_ten_at_the_latest() {
    let scenario = "acks_1_loss_begins_at_next_leader_epoch";
    let loses = |seed: u64| {
        let mut program = Command::new(env!("CARGO_BIN_EXE_sim"));
        program.args(["--scenario", scenario, "--seed", &seed.to_string()]);
        let output = program.env("RUST_LOG", "sim=info").output().expect("the program runs");
        let told = String::from_utf8(output.stderr).expect("text");
        let summary = told.lines().find(|line| line.contains("that a leader alone acknowledged"));
        !summary.expect("what is lost is told").contains("lost: 0 of")
    };
    assert!((1..=10).any(loses), "a simulator in which nothing is ever lost has seen nothing");
}

#[test]
fn without_a_scenario_the_seed_picks_one() {
    for seed in 0..4 {
        let output = sim(&["--seed", &seed.to_string()]);
        assert!(output.status.success(), "{}", printed(&output));
    }
}

#[test]
fn a_planted_bug_is_found_and_its_property_named() {
    let output = sim(&["--seed", "1", "--bug", "AckBeforeReplication"]);
    let printed = printed(&output);
    assert!(!output.status.success(), "{printed}");
    let expected = sim::planted_bugs::find("AckBeforeReplication").unwrap().properties;
    let is_named = |id: &&str| {
        printed.starts_with(&format!("seed 1 violates {} ({id}): ", sim::property::name(id)))
    };
    assert!(expected.iter().any(is_named), "{printed}");
    assert!(printed.contains("bug AckBeforeReplication was met "), "{printed}");
}

#[test]
fn bugs_lists_names() {
    let table = printed(&sim(&["bugs"]));
    assert_eq!(table.lines().count(), protocol::Bug::ALL.len());
    let first = "TruncateToHighWatermark\tA\t50\tcluster_swarm_all_faults\tsafe-truncation,";
    assert!(table.starts_with(first), "{table}");
}

#[test]
fn former_scenario_names_and_bug_codes_are_accepted() {
    let former = "a_flipped_bit_is_never_served";
    assert_eq!(plays(former, 1), plays("corrupt_batch_is_never_served", 1));
    let printed = printed(&sim(&["--seed", "1", "--bug", "R17"]));
    assert!(printed.contains("bug AckBeforeReplication was met "), "{printed}");
}

#[test]
fn museum_lists_codes() {
    let table = printed(&sim(&["museum"]));
    assert!(table.starts_with("R1\tA\t50\t"), "{table}");
    assert!(table.lines().any(|line| line.starts_with("R17\tcanary\t5\t")), "{table}");
}

#[test]
fn what_is_no_request_is_refused() {
    let refused: [&[&str]; 5] = [
        &[],
        &["--seed"],
        &["--seed", "x"],
        &["--seed", "1", "--scenario", "none_of_ours"],
        &["--seed", "1", "--bug", "NoSuchBug"],
    ];
    for arguments in refused {
        assert_eq!(sim(arguments).status.code(), Some(2), "{arguments:?}");
    }
}
