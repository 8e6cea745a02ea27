//! `ottla cluster backup` and `ottla recover` on a single node. `cargo xtask test "disaster
//! recovery"` has the cases with three.

use std::{fs, os::unix::fs::PermissionsExt};

use serde_json::Value;
use testkit::Port;

use crate::node::{Node, ottla};

/// Runs a command, and returns its exit code and all of its output.
fn run(line: &str) -> (i32, String) {
    let output = ottla().args(line.split(' ')).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

#[track_caller]
fn expect(line: &str, code: i32, part: &str) {
    let (actual, text) = run(line);
    assert!(actual == code && text.contains(part), "`{line}` exited with {actual}: {text}");
}

#[test]
fn backup_is_restored_and_a_later_topic_is_adopted() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name).display().to_string();
    let (file, metadata) = (path("backup"), path("metadata"));
    let dirs = [format!("log.dirs={}", path("logs")), format!("metadata.log.dir={metadata}")];
    let start = || Node::start_with(&[&dirs[0], &dirs[1]]);
    let node = start();
    let listeners = format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{}", node.controller_address());
    let recover =
        format!("recover --set listeners={listeners} --set {} --set {}", dirs[0], dirs[1]);
    let at = format!("-b {}", node.address());
    expect(&format!("cluster recovery {at}"), 0, "never recovered");
    expect(&format!("topic create earlier {at}"), 0, "earlier");
    expect(&format!("topic create undeleted {at}"), 0, "undeleted");
    expect(&format!("topic delete undeleted {at}"), 0, "undeleted");
    expect(&format!("cluster backup {file} {at}"), 0, "topics: 1");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    expect(&format!("cluster backup {file} {at}"), 2, "exists");
    expect(&format!("topic create later {at}"), 0, "later");
    fs::write(path("input"), "kept\n").unwrap();
    expect(&format!("topic undelete undeleted {at}"), 0, "is undeleted");
    for topic in ["later", "undeleted"] {
        let mut produce = ottla();
        produce.args(format!("produce {topic} {at}").split(' '));
        assert!(produce.stdin(fs::File::open(path("input")).unwrap()).status().unwrap().success());
    }
    expect(&recover, 1, "stop it first");
    drop(node);

    expect(&format!("cluster backup {} --dir {metadata}", path("offline")), 0, "topics: 3");
    expect(&format!("{recover} --backup {file} --execute"), 2, "already has metadata");
    expect(&format!("{recover} --rejoin --execute"), 1, "no newer one is known");
    expect(&format!("{recover} --survivor {file}"), 0, "This was a dry run");
    fs::remove_dir_all(&metadata).unwrap();
    let bytes = fs::read(&file).unwrap();
    for (content, reason) in [(&bytes[..bytes.len() - 1], "truncated"), (b"text", "not an Ottla")] {
        fs::write(path("bad"), content).unwrap();
        expect(&format!("{recover} --backup {} --execute", path("bad")), 2, reason);
    }
    expect(&format!("{recover} --backup {file} --cluster-id other --execute"), 2, "belongs to");
    assert!(fs::metadata(&metadata).is_err(), "a refused restore has written something");
    expect(&format!("{recover} --backup {file} --execute"), 0, "quorum generation 1");
    // A second run, as after a crash of the first.
    expect(&format!("{recover} --execute"), 0, "old-controllers");

    let node = start();
    let at = format!("-b {}", node.address());
    let is_reported = || {
        let state: Value = serde_json::from_str(&run(&format!("cluster recovery -o json {at}")).1)
            .unwrap_or_default();
        state["generation"] == 2 && state["reserved_names"][0] == "later"
    };
    assert!((0..1000).any(|_| is_reported()), "{}", node.log());
    expect(&format!("topic create later {at}"), 1, "Adopt or discard");
    expect(
        &format!("cluster recovery discard later --dry-run {at}"),
        0,
        "would lose up to 1 record",
    );
    expect(&format!("cluster recovery discard other --dry-run {at}"), 3, "no broker has reported");
    let (code, adopted) = run(&format!("cluster recovery adopt later {at}"));
    assert!(code == 0 && adopted.contains("suspended"), "{adopted}");
    assert!(!adopted.contains("not a replica"), "{adopted}");
    expect(&format!("cluster recovery finish {at}"), 0, "finished");
    expect(&format!("consume later --from-beginning --exit {at}"), 0, "kept\n");
    expect(&format!("topic describe earlier {at}"), 0, "earlier");

    // The backup has this topic in the trash.
    expect(&format!("topic undelete undeleted --accept-loss {at}"), 1, "Adopt or discard");
    expect(&format!("cluster recovery adopt undeleted {at}"), 0, "finished");
    expect(&format!("consume undeleted --from-beginning --exit {at}"), 0, "kept\n");
}

#[test]
fn drill_runs_beside_its_original_under_a_new_id() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name).display().to_string();
    let cluster_id = |dir: &str| {
        let meta = fs::read_to_string(root.path().join(dir).join("meta.properties")).unwrap();
        meta.lines().find_map(|line| line.strip_prefix("cluster.id=")).unwrap().to_owned()
    };
    let original = Node::start_with(&[&format!("log.dirs={}", path("original"))]);
    let at_original = format!("-b {}", original.address());
    expect(&format!("topic create orders {at_original}"), 0, "orders");
    expect(&format!("cluster backup {} {at_original}", path("backup")), 0, "topics: 1");

    // The original is reachable, which rules a real recovery out.
    let spare = format!("log.dirs={}", path("spare"));
    let port = Port::reserve().unwrap();
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{}", port.address());
    let recover = format!("recover --set {listeners} --set {spare} --backup {}", path("backup"));
    expect(&format!("{recover} --execute {at_original}"), 1, "needs no recovery");

    let bucket = format!(
        "--set remote.log.storage.system.enable=true --set ottla.remote.storage.url=file://{}",
        path("bucket")
    );
    expect(&format!("{recover} --drill --execute {bucket}"), 2, "original cluster's bucket");
    expect(&format!("{recover} --drill"), 0, "would be a separate cluster");
    assert!(fs::metadata(path("spare")).is_err(), "a refusal or a dry run has written something");

    let (code, report) = run(&format!("{recover} --drill --execute"));
    assert_eq!(code, 0, "{report}");
    assert!(report.contains(&format!("with the id {}.", cluster_id("spare"))), "{report}");
    assert_ne!(cluster_id("spare"), cluster_id("original"));
    expect(&format!("{recover} --drill --execute"), 2, "a drill replaces nothing");

    let drill = Node::start_with(&[&spare]);
    let at_drill = format!("-b {}", drill.address());
    expect(&format!("topic delete orders {at_drill}"), 0, "orders");
    expect(&format!("topic describe orders {at_original}"), 0, "orders");
    expect(&format!("cluster recovery {at_original}"), 0, "never recovered");
}
