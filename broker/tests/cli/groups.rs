//! `ottla group`, `ottla consume --group`, and the deletion of records and offsets.

use std::{
    io::{BufRead as _, BufReader},
    process::Stdio,
    time::Duration,
};

use crate::{
    node::{Node, interrupt, ottla},
    session::{Session, assert_golden},
};

/// How long a group may take to reach the expected state.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// A node with a topic `orders` of two partitions: four records in the first and two in the second, a
/// second apart.
fn node_with_orders() -> Node {
    let node = Node::start_with(&["group.initial.rebalance.delay.ms=0"]);
    let mut session = Session::with(&node);
    session.run("topic create orders --partitions 2 --config retention.ms=-1");
    let records = ["one", "two", "three", "four", "five", "six"];
    for (index, line) in records.into_iter().enumerate() {
        let (time, partition) = (1_700_000_000_000 + index * 1000, index / 4);
        let produce = format!("produce orders -p {partition} --timestamp {time}");
        session.run_with_input(&produce, &format!("{line}\n"));
    }
    assert!(!session.transcript().contains("exit code"), "{}", session.transcript());
    node
}

/// Consumes all records as a group, so that its committed offsets are at the log end.
fn read_all(session: &mut Session, group: &str) {
    session.run(&format!("consume orders --group {group} --from-beginning -n 6 -f ''"));
}

#[test]
fn group_resumes_from_committed_offsets() {
    let node = Node::start_with(&["group.initial.rebalance.delay.ms=0"]);
    let mut session = Session::with(&node);
    session
        .run("topic create orders --partitions 1")
        .run_with_input("produce orders", "one\ntwo\nthree\nfour\n")
        .run("consume orders --group billing --from-beginning -n 1")
        .run("consume orders --group billing -n 2")
        .run("group list")
        .run("group list -o json")
        .run("group describe billing")
        .run("group describe -o json")
        .run("consume orders --group billing -n 1 -f '%o %s\\n'")
        .run("group delete billing")
        .run("group list");
    assert_golden!(session, "group_resumes_from_committed_offsets");
    node.wait_for_log(&["INFO", "group rebalance started", "billing", "a member joined"]);
    node.wait_for_log(&["INFO", "group member removed", "billing", "a member left"]);
}

#[test]
fn group_never_jumps_to_the_end() {
    let node = Node::start_with(&["group.initial.rebalance.delay.ms=0"]);
    let mut session = Session::with(&node);
    session
        .run("topic create orders --partitions 1")
        .run_with_input("produce orders", "one\ntwo\nthree\n")
        .run("consume orders --group billing --from-beginning -n 1")
        .run("topic delete-records orders --before-offset 2 --execute")
        .run("consume orders --group billing -n 1 --timeout-ms 30000")
        .run("topic alter orders --partitions 2")
        .run_with_input("produce orders -p 1", "added\n")
        .run("consume orders --group billing -n 1 --timeout-ms 30000")
        .run("consume orders --group new --timeout-ms 100");
    assert_golden!(session, "group_never_jumps_to_the_end");
}

#[test]
fn classic_group_switches_to_consumer_protocol() {
    let node = Node::start_with(&["group.initial.rebalance.delay.ms=0"]);
    let mut session = Session::with(&node);
    session
        .run("topic create orders --partitions 1")
        .run_with_input("produce orders", "one\ntwo\nthree\nfour\n")
        .run("consume orders --group billing --from-beginning -n 1")
        .run("consume orders --group billing --group-protocol consumer -n 2")
        .run("group list")
        .run("group describe billing")
        .run("group delete billing")
        .run("group list");
    assert_golden!(session, "classic_group_switches_to_consumer_protocol");
}

#[test]
fn reset_offsets_commits_only_with_execute() {
    let node = node_with_orders();
    let mut session = Session::with(&node);
    read_all(&mut session, "billing");
    for target in [
        "--topic orders --to-earliest",
        "--topic orders --to-offset 3",
        "--topic orders:0 --shift-by -1",
        "--all-topics --shift-by -3 -o json",
        "--all-topics --to-time 2023-11-14T22:13:22Z",
        "--all-topics --by-duration P1D",
        "--all-topics --by-duration P36500D",
        "--all-topics --to-earliest --execute",
    ] {
        session.run(&format!("group reset-offsets billing {target}"));
    }
    session.run("group describe billing").run("group reset-offsets new --topic orders --to-latest");
    assert_golden!(session, "reset_offsets_commits_only_with_execute");
}

#[test]
fn records_and_offsets_are_deleted() {
    let node = node_with_orders();
    let file =
        r#"{"partitions": [{"topic": "orders", "partition": 1, "offset": -1}], "version": 1}"#;
    std::fs::write(node.directory().join("offsets.json"), file).unwrap();
    let in_file = format!("--offset-json-file {}/offsets.json", node.directory().display());
    let mut session = Session::with(&node);
    session
        .run("group reset-offsets billing --pattern 'ord.*' --to-offset 1 --execute")
        .run("group list")
        .run("group delete-offsets billing --pattern '.*'")
        .run("group delete-offsets billing --topic orders:0,7")
        .run("group delete-offsets billing --topic ordres")
        .run("group delete-offsets biling --topic orders")
        .run("group delete-offsets --group billing --topic orders:1 -o json")
        .run("group list")
        .run("topic create latest --config cleanup.policy=compact");
    for flags in [
        "orders",
        "orders --all",
        "orders --before-time 0s --dry-run",
        "orders --before-offset 3 --execute",
        "orders latest --all --execute",
        "__consumer_offsets --all --execute",
        "orders --partition 2 --all",
        "orders --before-time 2023-11-14T22:13:22Z --execute",
        "--pattern 'o.*' --partition 0 --before-offset 1 --execute",
        &format!("{in_file} --execute -o json"),
    ] {
        session.run(&format!("topic delete-records {flags}"));
    }
    session.run("topic describe orders").run("consume --pattern 'ord.*' --from-beginning --exit");
    assert_golden!(session, "records_and_offsets_are_deleted");
}

#[test]
fn kafka_consumer_groups_flags_are_accepted() {
    let node = node_with_orders();
    let mut session = Session::with(&node);
    read_all(&mut session, "billing");
    let bootstrap = format!("--bootstrap-server {}", node.address());
    session
        .run(&format!("group describe {bootstrap} --group billing"))
        .run(&format!("group describe {bootstrap} --all-groups"))
        .run(&format!(
            "group reset-offsets {bootstrap} --group billing --topic orders:1 \
             --to-datetime 2023-11-14T22:13:25.000 --dry-run"
        ))
        .run(&format!("group delete {bootstrap} --group billing"));
    assert_golden!(session, "kafka_consumer_groups_flags_are_accepted");
}

#[test]
fn group_errors_have_tips() {
    let node = node_with_orders();
    let mut session = Session::with(&node);
    read_all(&mut session, "billing");
    session
        .run("group describe biling")
        .run("group describe billing returns")
        .run("group delete returns")
        .run("group reset-offsets billing --topic orders")
        .run("group reset-offsets billing --to-earliest")
        .run("group reset-offsets billing --topic ordres --to-earliest")
        .run("group reset-offsets billing --topic orders:7 --to-earliest")
        .run("group reset-offsets billing --topic orders:a --to-earliest")
        .run("group reset-offsets billing --all-topics --by-duration soon")
        .run("group reset-offsets returns --all-topics --to-earliest")
        .run("consume ordres --group billing")
        .run("consume orders --group billing --offset 5");
    assert_golden!(session, "group_errors_have_tips");
}

#[test]
fn active_member_is_listed_and_blocks_delete_and_reset() {
    let node = node_with_orders();
    let mut member = ottla()
        .args(["consume", "orders", "--group", "billing", "--from-beginning"])
        .args(["-b", node.address()])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(member.stdout.take().unwrap());
    for _ in 0..6 {
        lines.read_line(&mut String::new()).unwrap();
    }
    let described = run(&node, &["group", "describe", "billing"]).1;
    assert!(described.starts_with("billing: Stable, 1 member, "), "{described}");
    assert_eq!(
        described.matches("  ottla  ").count(),
        2,
        "the member should own both partitions: {described}"
    );
    let listed = run(&node, &["group", "list"]).1;
    assert!(listed.contains("billing  Stable  classic   1  "), "{listed}");
    let has_committed = || Ok(run(&node, &["group", "list"]).1.ends_with("  0\n"));
    testkit::wait::until("the member has committed", WAIT_MAX, has_committed).unwrap();
    let refused = Session::with(&node).output("group delete-offsets billing -t orders", "");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("is subscribed to topic orders"));
    assert_eq!(refused.status.code(), Some(1));
    for refused in [
        &["group", "delete", "billing"][..],
        &["group", "reset-offsets", "billing", "--all-topics", "--to-earliest", "--execute"],
        &["group", "reset-offsets", "billing", "--topic", "orders", "--to-earliest", "--execute"],
    ] {
        assert_ne!(run(&node, refused).0, Some(0), "{refused:?}");
    }

    // On SIGINT, the member commits the printed records and leaves the group.
    assert_eq!(interrupt(member), Some(0));
    let is_empty =
        || Ok(run(&node, &["group", "describe", "billing"]).1.starts_with("billing: Empty"));
    testkit::wait::until("the member has left the group", WAIT_MAX, is_empty).unwrap();
    let described = run(&node, &["group", "describe", "billing"]).1;
    assert!(described.starts_with("billing: Empty, 0 members, lag 0\n"), "{described}");
}

fn run(node: &Node, words: &[&str]) -> (Option<i32>, String) {
    let done = ottla().args(words).env("OTTLA_BOOTSTRAP", node.address()).output().unwrap();
    (done.status.code(), String::from_utf8(done.stdout).unwrap())
}
