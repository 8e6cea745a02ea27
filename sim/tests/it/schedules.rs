//! `sim replay` and `sim shrink`, on the schedules that failures write.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use crate::{sim, stdout};

/// An empty directory for one test.
fn directory(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::remove_dir_all(&directory).ok();
    std::fs::create_dir_all(&directory).expect("the directory is writable");
    directory
}

fn first_line(output: &str) -> &str {
    output.lines().next().unwrap_or_default()
}

#[test]
fn failure_is_replayed_exactly_and_shrunk() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
    command.args(["--seed", "1", "--bug", "AckBeforeReplication"]);
    let failure = stdout(&command.env("OTTLA_SIM_REPORTS", directory("shrink")).output().unwrap());
    let file = failure.lines().find_map(|line| line.strip_prefix("seed 1 schedule ")).unwrap();
    assert!(Path::new(file).with_extension("html").is_file());

    let replayed = sim(&["replay", file]);
    assert_eq!(replayed.status.code(), Some(1));
    assert_eq!(first_line(&stdout(&replayed)), first_line(&failure));

    let shrunk = stdout(&sim(&["shrink", file]));
    assert!(shrunk.contains(" to 0 events "), "this bug needs no fault: {shrunk}");
    let file = Path::new(file).with_extension("shrunk.json");
    let replayed = stdout(&sim(&["replay", file.to_str().unwrap()]));
    assert_eq!(first_line(&replayed), first_line(&shrunk));
}

#[test]
fn invalid_schedules_are_refused_with_the_reason() {
    let schedule = |scenario: &str, action: &str| {
        let event = format!(r#"{{"at_ms": 0, "action": "{action}", "stream": 1}}"#);
        format!(
            r#"{{"scenario": "{scenario}", "seed": 1, "task_order": 1, "clients": [],
                "periods": [{{"duration_ms": 1, "events": [{event}]}}]}}"#
        )
    };
    let file = directory("invalid-schedules").join("schedule.json");
    for (command, text, reason) in [
        ("replay", "{".to_owned(), "reading the schedule"),
        ("replay", schedule("none_of_ours", "Kill"), "none_of_ours"),
        ("replay", schedule("cluster_swarm_all_faults", "Flood"), "unknown action Flood"),
        ("shrink", schedule("corrupt_batch_is_never_served", "Kill"), "does not fail"),
    ] {
        std::fs::write(&file, text).unwrap();
        let output = sim(&[command, file.to_str().unwrap()]);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && error.contains(reason), "{error}");
    }
}
