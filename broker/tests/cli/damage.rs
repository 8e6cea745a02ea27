//! `ottla cluster scrub` and `topic discard-damage`, against brokers whose segments are damaged.

use std::{fs, os::unix::fs::FileExt as _};

use serde_json::{Value, json};

use crate::explain::Cluster;

/// Flips a bit of the record with this value, in a broker's first segment.
fn damage(cluster: &Cluster, broker: i32, value: &str) {
    let path =
        cluster.directory.path().join(format!("data-{broker}/orders-0/00000000000000000000.log"));
    let bytes = fs::read(&path).unwrap();
    let at = bytes.windows(value.len()).position(|window| window == value.as_bytes()).unwrap();
    fs::File::options()
        .write(true)
        .open(path)
        .unwrap()
        .write_all_at(&[bytes[at] ^ 1], at as u64)
        .unwrap();
}

/// The exit code and the output of a command that may fail.
fn try_run(cluster: &Cluster, line: &str) -> (i32, String) {
    let output =
        cluster.shell(&format!("ottla {line} --timeout 60 -b {}", cluster.first.address()), "");
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

fn is_healthy(status: &Value) -> bool {
    status["problems"] == json!([])
}

#[test]
fn scrub_finds_damage_and_only_records_without_a_copy_need_an_operator() {
    let cluster = Cluster::start();
    cluster.run("topic create orders --replica-assignment 2:3:4", "");
    for value in ["first", "second", "third", "fourth"] {
        cluster.run("produce orders", value);
    }
    let report = cluster.json("cluster scrub");
    assert_eq!((&report["replicas"], &report["compared_partitions"]), (&json!(3), &json!(1)));

    damage(&cluster, 3, "second");
    let (code, text) = try_run(&cluster, "cluster scrub --topic orders --rate 10MB");
    assert!(code == 1 && text.contains("offsets 1 to 1 are damaged"), "{text}");
    let has_event = |events: &Value| events.to_string().contains("replica-repaired");
    cluster.wait("cluster events", has_event);
    cluster.wait("cluster status", is_healthy);
    assert!(cluster.run("cluster scrub", "").contains("no damaged records"));

    (2..=4).for_each(|broker| damage(&cluster, broker, "third"));
    assert_eq!(try_run(&cluster, "cluster scrub").0, 1);
    let no_copy = |status: &Value| {
        status["damage"].as_array().is_some_and(|all| {
            all.iter().filter(|it| it["state"] == "no-copy" && it["start_offset"] == 2).count() == 3
        })
    };
    cluster.wait("cluster status", no_copy);
    assert_eq!(try_run(&cluster, "cluster status --check").0, 1);
    assert_eq!(
        cluster.run("consume orders --from-beginning --max-messages 2", ""),
        "first\nsecond\n"
    );
    let dry_run = cluster.run("topic discard-damage orders", "");
    assert!(dry_run.contains("up to 1 record.\nNothing was changed"), "{dry_run}");

    let explanation = cluster.run("topic explain orders", "");
    assert!(explanation.contains("UNREADABLE RECORDS"), "{explanation}");
    let printed = explanation.lines().find(|line| line.contains("--execute")).unwrap();
    let output = cluster.shell(&format!("{printed} --timeout 60"), "");
    assert!(output.status.success(), "{output:?}");
    cluster.wait("cluster status", is_healthy);
    assert_eq!(
        cluster.run("consume orders --from-beginning --exit", ""),
        "first\nsecond\nfourth\n"
    );
    assert!(cluster.run("cluster scrub", "").contains("no damaged records"));

    assert_eq!(try_run(&cluster, "cluster scrub --topic missing").0, 3);
    assert_eq!(try_run(&cluster, "cluster scrub --rate 1kB").0, 2);
}
