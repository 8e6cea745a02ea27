//! `ottla mirror`, between two single nodes.

mod secured;

use std::time::Duration;

use serde_json::{Value, json};
use testkit::Cli;

use crate::node::{Node, binary};

const WAIT_MAX: Duration = Duration::from_secs(60);

const SETTINGS: &[&str] = &[
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "group.initial.rebalance.delay.ms=0",
    "replica.fetch.wait.max.ms=50",
];

const SHORT_INTERVALS: &str = "--config mirror.metadata.refresh.interval.ms=100 \
    --config mirror.offsets.interval.ms=100 --config mirror.promote.quiet.ms=100";

fn start(settings: &[&str]) -> (Node, Cli) {
    let node = Node::start_with(&[SETTINGS, settings].concat());
    let cli = Cli::new(binary(), node.address());
    (node, cli)
}

/// Runs a command, and checks its exit code. Returns its standard output and standard error.
#[track_caller]
fn run(cli: &Cli, line: &str, code: i32) -> String {
    let output = cli.output(line, "").unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {text}");
    text
}

/// Creates a topic with the records `a`, `b` and `c`, of which the group `billing` has read two.
fn create_orders(cli: &Cli) {
    run(cli, "topic create orders --partitions 1", 0);
    cli.run_with_input("produce orders", "a\nb\nc\n").unwrap();
    run(cli, "consume orders --group billing --from-beginning -n 2", 0);
}

/// The first status of the mirror `m` that satisfies a condition.
#[track_caller]
fn wait_for_status(cli: &Cli, condition: impl Fn(&Value) -> bool) -> Value {
    let attempt = || {
        let status = cli.json("mirror status m")?[0].take();
        anyhow::ensure!(condition(&status), "{status:#}");
        Ok(status)
    };
    testkit::wait::retry("the status is as expected", WAIT_MAX, attempt).unwrap()
}

/// Waits until the first partition is copied up to `end`, and nothing has failed.
#[track_caller]
fn wait_until_copied(cli: &Cli, end: i64) -> Value {
    wait_for_status(cli, |status| {
        let is_complete = status["topics"][0]["partitions"][0]["high_watermark"] == end;
        is_complete && status["lag_records"] == 0 && status["problems"] == json!([])
    })
}

fn assert_read_only(cli: &Cli) {
    let output = cli.output("produce orders", "refused\n").unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && error.contains("read-only"), "{error}");
}

#[test]
fn topic_and_group_move_with_a_promotion() {
    let ((source, from), (_destination, to)) = (start(&[]), start(&[]));
    create_orders(&from);
    run(&from, "topic create scratch --partitions 1", 0);
    let create = format!("mirror create m --source {} {SHORT_INTERVALS}", source.address());
    assert!(run(&to, &format!("{create} --topics orders"), 0).contains("Created mirror m."));
    assert!(run(&to, &create, 1).contains("exists"));
    let status = wait_until_copied(&to, 3);
    assert_eq!(status["topics"][0]["state"], "read-only");
    let listed = to.json("mirror list").unwrap()[0].take();
    assert_eq!((&listed["state"], &listed["topics"]), (&json!("copying"), &json!(1)));
    assert!(run(&to, "mirror status --check", 0).contains("orders"));
    assert_eq!(to.run("consume orders --from-beginning --exit").unwrap(), "a\nb\nc\n");
    assert_read_only(&to);
    assert!(run(&to, "topic describe orders", 0).contains("orders is read-only"));
    assert!(run(&to, "topic delete-records orders --all", 1).contains("mirror m copies it"));
    assert!(run(&to, "mirror delete m", 1).contains("read-only"));
    run(&to, "mirror status other", 3);

    run(&to, "mirror pause m", 0);
    wait_for_status(&to, |status| status["state"] == "paused");
    run(&to, "mirror alter m --throttle 10MB --topic-config segment.ms=3600000", 0);
    run(&to, "mirror resume m", 0);
    let configs = wait_for_status(&to, |status| status["state"] == "copying")["configs"].take();
    assert_eq!(configs["mirror.throttle.bytes.per.second"], "10000000");
    assert_eq!(configs["mirror.topics.include"], "orders");

    // The promotion cannot complete within this quiet period.
    run(&to, "mirror alter m --config mirror.promote.quiet.ms=3600000", 0);
    assert_eq!(to.json("mirror promote m --dry-run").unwrap()["outcome"], "dry-run");
    assert_eq!(to.json("mirror status m").unwrap()[0]["promotion"], Value::Null);
    assert!(run(&to, "mirror promote m --timeout 1", 1).contains("has not completed"));
    wait_for_status(&to, |status| status["state"] == "promoting");
    run(&to, "mirror promote m --cancel", 0);
    wait_for_status(&to, |status| status["state"] == "copying");

    run(&to, "mirror alter m --config mirror.promote.quiet.ms=100", 0);
    from.run_with_input("produce orders", "d\n").unwrap();
    let promoted = to.json("mirror promote m").unwrap();
    assert_eq!(
        (&promoted["outcome"], &promoted["topics"]),
        (&json!("promoted"), &json!(["orders"]))
    );
    to.run_with_input("produce orders", "e\n").unwrap();
    assert_eq!(to.run("consume orders --group billing -n 3").unwrap(), "c\nd\ne\n");
    assert_eq!(to.json("mirror promote m").unwrap()["outcome"], "already-writable");
    run(&to, "mirror delete m", 0);
    assert_eq!(to.json("mirror list").unwrap(), json!([]));
    to.run_with_input("produce orders", "f\n").unwrap();
}

#[test]
fn failover_reports_the_state_at_the_last_contact() {
    let ((source, from), (_destination, to)) = (start(&[]), start(&[]));
    create_orders(&from);
    run(&to, &format!("mirror create m --source {} {SHORT_INTERVALS}", source.address()), 0);
    wait_until_copied(&to, 3);
    let has_offset = || Ok(to.run("group describe billing").is_ok_and(|it| it.contains("orders")));
    testkit::wait::until("the group's offset is copied", WAIT_MAX, has_offset).unwrap();

    drop(source);
    wait_for_status(&to, |status| status["problems"] != json!([]));
    assert!(run(&to, "mirror status m --check", 1).contains("remedy: "));
    assert!(run(&to, "cluster status --check", 1).contains("ottla mirror status m"));
    assert_eq!(to.json("mirror failover m --dry-run").unwrap()["outcome"], "dry-run");
    assert_read_only(&to);

    let report = to.json("mirror failover m").unwrap();
    let partition = &report["partitions"][0];
    assert_eq!((&report["outcome"], &partition["writable"]), (&json!("failed-over"), &json!(true)));
    for (field, value) in
        [("copied_end_offset", 3), ("missing_records", 0), ("aborted_transactions", 0)]
    {
        assert_eq!(partition[field], value, "{field} in {report:#}");
    }
    assert!(partition["contact_age_ms"].is_u64(), "{report:#}");
    to.run_with_input("produce orders", "d\n").unwrap();
    assert_eq!(to.run("consume orders --group billing -n 2").unwrap(), "c\nd\n");
    run(&to, "cluster status --check", 0);
}

#[test]
fn failover_names_the_topics_that_have_no_copy_or_were_created_again() {
    let ((source, from), (_destination, to)) = (start(&[]), start(&[]));
    create_orders(&from);
    for cli in [&from, &to] {
        run(cli, "topic create payments --partitions 1", 0);
    }
    run(&to, &format!("mirror create m --source {} {SHORT_INTERVALS}", source.address()), 0);
    wait_for_status(&to, |status| status["topics"][0]["partitions"][0]["high_watermark"] == 3);
    run(&from, "topic delete orders", 0);
    run(&from, "topic create orders --partitions 1", 0);

    wait_for_status(&to, |status| status["comparison"].to_string().contains("failed-copy:orders"));

    drop(source);
    wait_for_status(&to, |status| status["problems"].to_string().contains("advertised"));

    for line in ["mirror failover m --dry-run", "mirror failover m"] {
        let report = to.json(line).unwrap();
        assert_eq!(report["uncopied_topics"], json!(["payments"]), "{report:#}");
        assert!(report["differences"].to_string().contains("failed-copy:orders"), "{report:#}");
        assert_eq!(report["missing_records"], Value::Null, "{report:#}");
    }
}

#[test]
fn change_that_copies_more_names_the_topics_and_groups() {
    let ((source, from), (_destination, to)) = (start(&[]), start(&[]));
    create_orders(&from);
    run(&from, "topic create __canary --partitions 1", 0);
    let create = format!("mirror create m --source {} --groups none", source.address());
    assert!(!run(&to, &create, 0).contains("warning"));
    assert!(!run(&to, "mirror alter m --exclude __.*|test", 0).contains("warning"));

    let altered = run(&to, "mirror alter m --exclude test --groups .*", 0);
    for words in
        ["topics: __canary\n", "groups: billing\n", "--exclude 'test|__.*' --delete-topics"]
    {
        assert!(altered.contains(words), "{altered}");
    }
    run(&to, "mirror alter m --exclude test|__.* --delete-topics", 0);
    run(&to, "topic describe __canary", 3);
}
