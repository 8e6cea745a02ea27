//! `ottla perf`. Measurements vary between runs, so the golden files cover only help and errors.

use std::fs;

use serde_json::Value;

use crate::{
    node::{IS_FULLY_OPTIMISED, Node, ottla},
    session::{Session, assert_golden},
};

#[test]
fn perf_shows_examples() {
    let mut session = Session::alone();
    session.run("perf --help");
    for load in ["produce", "consume", "e2e", "codecs"] {
        session.run(&format!("perf {load} -h"));
    }
    assert_golden!(session, "perf_shows_examples");
}

#[test]
fn invalid_perf_flags_are_rejected() {
    let mut session = Session::alone();
    session
        .run("perf produce load --rate fast")
        .run("perf produce load --duration 10")
        .run("perf produce load --compression lz5")
        .run("perf produce load -z lz4 --compression-level 3")
        .run("perf e2e load -z zstd --compression-level 23")
        .run("perf produce load --partitions 3")
        .run("perf e2e load --rate 0")
        .run("perf e2e load --record-size 23")
        .run("perf codecs /nowhere/data.json")
        .run("perf codecs /dev/null");
    assert_golden!(session, "invalid_perf_flags_are_rejected");
}

#[test]
fn perf_requires_a_matching_topic() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("perf produce load -n 1")
        .run("perf consume load")
        .run("topic create load --partitions 2")
        .run("perf e2e load --create --partitions 3 -n 1")
        .run("perf consume load");
    assert_golden!(session, "perf_requires_a_matching_topic");
}

#[test]
fn perf_consume_reads_all_produced_records() {
    let node = Node::start();
    let produced = report(
        &node,
        "perf produce load --create --partitions 3 -n 5000 --record-size 100 --producers 2 -z lz4",
    );
    assert_eq!((&produced["records"], &produced["failed"]), (&5000.into(), &0.into()));
    assert_eq!(produced["bytes"], 500_000);
    assert!(produced["acknowledged"]["p50_us"].as_u64().unwrap() > 0);
    assert_eq!(produced["sent"], Value::Null);

    let consumed = report(&node, "perf consume load");
    assert_eq!((&consumed["records"], &consumed["bytes"]), (&5000.into(), &500_000.into()));
    assert_eq!(consumed["partitions"], 3);
    let first = report(&node, "perf consume --topic load --num-records 10");
    assert_eq!(first["records"], 10);
}

#[test]
fn payload_file_lines_are_sent_round_robin() {
    let node = Node::start();
    let file = node.directory().join("payload");
    fs::write(&file, "a\nbb\nccc\n").unwrap();
    let file = file.display();
    let line = format!("perf produce load --create --partitions 1 -n 5 --payload-file {file}");
    assert_eq!(report(&node, &line)["bytes"], 9);
}

#[test]
fn e2e_keeps_the_rate_and_loses_nothing() {
    let node = Node::start();
    let found = report(&node, "perf e2e load --create --partitions 2 --rate 500 --duration 2s");
    assert_eq!(found["records"], 1000);
    for count in ["failed", "lost", "duplicated"] {
        assert_eq!(found[count], 0, "{count}");
    }
    // The last record is due after 1.998 seconds.
    let seconds = found["seconds"].as_f64().unwrap();
    assert!((1.998..10.0).contains(&seconds), "{seconds}");
    let at = |stage: &str| found[stage]["p50_us"].as_u64().unwrap();
    assert!(at("sent") <= at("acknowledged"), "{found}");
    assert!(at("received") > 0, "{found}");
}

#[test]
fn codecs_are_compared_without_a_broker() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("events.json");
    fs::write(&file, "{\"truck\":7,\"at\":\"48.2,16.4\"}\n".repeat(2000)).unwrap();
    let output = ottla().args(["perf", "codecs", "-o", "json"]).arg(&file).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let notes = String::from_utf8_lossy(&output.stderr);
    assert_eq!(notes.contains("not the one to measure"), !IS_FULLY_OPTIMISED, "{notes}");

    let found: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((&found["records"], &found["interrupted"]), (&2000.into(), &false.into()));
    let codecs = found["codecs"].as_array().unwrap();
    let names: Vec<_> = codecs.iter().map(|trial| trial["codec"].as_str().unwrap()).collect();
    let expected =
        ["none", "gzip", "gzip", "gzip", "snappy", "lz4", "zstd", "zstd", "zstd", "zstd"];
    assert_eq!(names, expected);
    for trial in codecs {
        let is_smaller = trial["ratio"].as_f64().unwrap() > 1.0;
        assert_eq!(is_smaller, trial["codec"] != "none", "{trial}");
    }
}

/// Runs a benchmark, and returns its JSON report.
fn report(node: &Node, line: &str) -> Value {
    let output = ottla()
        .args(line.split(' '))
        .args(["-o", "json", "--bootstrap", node.address()])
        .output()
        .unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}
