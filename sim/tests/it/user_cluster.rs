//! `--config`: the swarm on a user's own cluster.

use std::{path::Path, process::Command};

use crate::{sim, stdout};

const SHIPPED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../broker/deploy/cluster.properties");

#[test]
fn shipped_cluster_is_described_and_passes() {
    let flags = ["--config", SHIPPED, "--nodes", "4", "--racks", "3"];
    let description = stdout(&sim(&[&["describe"], &flags[..]].concat()));
    assert!(description.starts_with("brokers: 4, controllers: 3 (on brokers), racks: 3\n"));
    assert!(description.contains("  records survive a power loss of all nodes\n"));
    assert!(!description.contains("Guarantees given up"), "{description}");

    let output = sim(&[&["--seed", "1"], &flags[..]].concat());
    assert!(output.status.success(), "{}", stdout(&output));
}

#[test]
fn failure_is_replayed_without_the_file() {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("user-cluster");
    let file = directory.join("server.properties");
    std::fs::create_dir_all(&directory).unwrap();
    std::fs::copy(SHIPPED, &file).unwrap();

    let run = |seed: u64| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
        command.args(["--seed", &seed.to_string(), "--bug", "AckBeforeReplication", "--config"]);
        command.arg(&file).env("OTTLA_SIM_REPORTS", &directory).output().unwrap()
    };
    let failure = stdout(&(1..=5).map(run).find(|output| !output.status.success()).unwrap());
    assert!(failure.contains(&format!(" --config '{}'", file.display())), "{failure}");
    assert!(failure.contains("reproduce: cargo xtask sim --seed "), "{failure}");

    std::fs::remove_file(&file).unwrap();
    let schedule = failure.lines().find_map(|line| line.split_once(" schedule ")).unwrap().1;
    let replayed = stdout(&sim(&["replay", schedule]));
    assert_eq!(replayed.lines().next(), failure.lines().next());
}

#[test]
fn invalid_flags_exit_with_status_2() {
    let invalid: [&[&str]; 5] = [
        &["describe"],
        &["--seed", "1", "--nodes", "3"],
        &["--seed", "1", "--config", "no-such-file"],
        &["--seed", "1", "--config", SHIPPED, "--racks", "0"],
        &["--seed", "1", "--config", SHIPPED, "--scenario", "damage_swarm"],
    ];
    for arguments in invalid {
        assert_eq!(sim(arguments).status.code(), Some(2), "{arguments:?}");
    }
}
