//! `ottla txn`, transactions in `produce` and `consume`, and `cluster upgrade`.

use std::{
    io::Write as _,
    process::{Child, Command, Output, Stdio},
};

use crate::{
    node::{Node, ottla},
    session::{Session, assert_golden},
};

const READ_COMMITTED: &str = "consume orders --from-beginning --exit";

/// A node with the topic `orders`.
fn start() -> (Node, Session) {
    let node = Node::start_with(&["transaction.state.log.num.partitions=1"]);
    start_coordinator(&node);
    let mut session = Session::with(&node);
    session.run("topic create orders --partitions 1");
    (node, session)
}

/// Has the node create `__transaction_state`. On a slow machine, the first command that needs a
/// coordinator warns about the wait, which must not be in a transcript.
fn start_coordinator(node: &Node) {
    Session::with(node).run("txn describe none");
}

/// Starts `ottla produce` with one record in a transaction that stays open until the input ends.
/// Returns once the topic has `total` records.
fn open_transaction(node: &Node, id: &str, total: usize) -> Child {
    let mut child = ottla()
        .args(["produce", "orders", "--transactional-id", id, "-b", node.address()])
        .args(["--transaction-timeout", "10m"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.as_mut().unwrap().write_all(b"open\n").unwrap();
    let consumed = ottla()
        .args(["consume", "orders", "--from-beginning", "--timeout-ms", "60000"])
        .args(["--isolation-level", "read_uncommitted"])
        .args(["-n", &total.to_string(), "-b", node.address()])
        .output()
        .unwrap();
    assert!(consumed.stdout.ends_with(b"open\n"), "{consumed:?}");
    child
}

#[track_caller]
fn assert_fails(output: &Output, code: i32, texts: &[&str]) {
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{errors}");
    assert!(texts.iter().all(|text| errors.contains(text)), "{errors}");
}

#[test]
fn produce_commits_only_at_a_clean_end_of_input() {
    let (_node, mut session) = start();
    let oversized = format!("three\nfour\nfive\n{}\n", "x".repeat(2000));
    session
        .run_with_input("produce orders --transactional-id import -v", "one\ntwo\n")
        .run_with_input("produce orders --transactional-id import", "")
        .run_with_input("produce orders --transactional-id import -X max.request.size=1000", &oversized)
        .run(READ_COMMITTED)
        .run_with_input(
            "produce orders --transactional-id import -X max.request.size=1000 --transaction-records 2",
            &oversized,
        )
        .run(READ_COMMITTED);
    assert_golden!(session, "produce_commits_only_at_a_clean_end_of_input");
}

#[test]
fn interrupted_produce_aborts_its_transaction() {
    let (node, mut session) = start();
    let mut child = open_transaction(&node, "import", 1);
    let sent = Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(sent.success());
    // In a pipeline, the input ends right after the signal.
    drop(child.stdin.take());
    assert_fails(&child.wait_with_output().unwrap(), 130, &["no record is committed"]);
    session
        .run("txn list")
        .run(READ_COMMITTED)
        .run_with_input("produce orders", "plain\n")
        .run(READ_COMMITTED);
    assert_golden!(session, "interrupted_produce_aborts_its_transaction");
}

#[test]
fn open_transaction_is_ended_only_by_its_id() {
    let (node, mut session) = start();
    session.run_with_input("produce orders --transactional-id done", "committed\n");
    let child = open_transaction(&node, "stuck", 2);
    session
        .run_with_input("produce orders", "later\n")
        .run(READ_COMMITTED)
        .run("txn list")
        .run("txn list --state ongoing -o json")
        .run("txn list --pattern 'd.*'")
        .run("txn describe stuck")
        .run("txn describe stuck -o json")
        .run("txn find-hanging")
        .run("cluster status --check --limit 0")
        .run("txn abort --topic orders --partition 0 --start-offset 2")
        .run("txn abort --transactional-id stuck")
        .run(READ_COMMITTED);
    assert_fails(&child.wait_with_output().unwrap(), 1, &["FENCED", "no record is committed"]);
    assert_golden!(session, "open_transaction_is_ended_only_by_its_id");
}

#[test]
fn hanging_transaction_is_found_and_aborted() {
    let (node, mut session) = start();
    let mut child = open_transaction(&node, "lost", 1);
    child.kill().unwrap();
    child.wait().unwrap();
    session.run("topic delete __transaction_state");
    start_coordinator(&node);
    session
        .run_with_input("produce orders --transactional-id next", "committed\n")
        .run(READ_COMMITTED)
        .run("cluster status --check")
        .run("txn find-hanging")
        .run("txn find-hanging orders -o json");

    let explained = session.output("topic explain orders --check --timeout 60", "");
    let advice = "txn abort --topic orders --partition 0 --start-offset 0";
    assert_eq!(explained.status.code(), Some(1), "{explained:?}");
    assert!(String::from_utf8_lossy(&explained.stdout).contains(advice), "{explained:?}");

    session.run(advice).run("txn find-hanging").run(READ_COMMITTED);
    assert!(session.output("topic explain orders --check", "").status.success());
    assert_golden!(session, "hanging_transaction_is_found_and_aborted");
}

#[test]
fn transaction_errors_have_tips() {
    let (_node, mut session) = start();
    session
        .run("txn list")
        .run("txn list --state open")
        .run("produce orders --transactional-id import --acks 1")
        .run("produce orders --transactional-id ''")
        .run("produce orders --transactional-id import --transaction-timeout 1d")
        .run("produce orders --transaction-records 5")
        .run_with_input("produce orders -X buffer.memory=10", "one\n")
        .run("txn list --pattern '('")
        .run("txn describe missing")
        .run("txn find-hanging oders")
        .run("txn abort --transactional-id missing")
        .run("txn abort --topic orders")
        .run("txn abort --topic orders --partition 1 --start-offset 0")
        .run("txn abort --topic orders --partition 0 --start-offset 0");
    assert_golden!(session, "transaction_errors_have_tips");
}

#[test]
fn upgrade_of_a_new_cluster_changes_nothing() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("cluster upgrade")
        .run("cluster upgrade --feature transaction.version=2 --dry-run -o json")
        .run("cluster upgrade --feature transaction.version=1")
        .run("cluster upgrade --feature transaction.version=9")
        .run("cluster upgrade --feature transaction.version");
    assert_golden!(session, "upgrade_of_a_new_cluster_changes_nothing");
}
