//! `ottla trash`, `topic undelete` and `topic delete --purge`.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    process::{Child, Stdio},
    time::Duration,
};

use anyhow::ensure;
use serde_json::{Value, json};
use testkit::wait;

use crate::{
    explain::Cluster,
    node::{Node, ottla},
    session::Session,
};

const WAIT_MAX: Duration = Duration::from_secs(60);

/// One node, with the topic `orders` and its records `one` and `two`.
struct Shop {
    node: Node,
    session: Session,
}

impl Shop {
    fn start(settings: &[&str]) -> Self {
        let defaults = [
            "offsets.topic.num.partitions=1",
            "transaction.state.log.num.partitions=1",
            "group.initial.rebalance.delay.ms=0",
        ];
        let node = Node::start_with(&[&defaults, settings].concat());
        let shop = Self { session: Session::with(&node), node };
        shop.run("topic create orders --partitions 1 --config retention.ms=86400000");
        shop.produce("orders", "one\ntwo\n");
        shop
    }

    /// Runs a command that must exit with `code`. Returns its output, and then its messages.
    #[track_caller]
    fn expect(&self, code: i32, line: &str) -> String {
        let output = self.session.output(line, "");
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "`{line}`: {text}");
        text
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        self.expect(0, line)
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        let output = self.session.output(&format!("{line} -o json"), "");
        assert!(output.status.success(), "`{line}`: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }

    #[track_caller]
    fn produce(&self, arguments: &str, input: &str) {
        let output = self.session.output(&format!("produce {arguments}"), input);
        assert!(output.status.success(), "{output:?}");
    }

    /// Waits until a command's standard output is `expected`.
    #[track_caller]
    fn wait_for_output(&self, line: &str, expected: &str) {
        let attempt = || {
            let output = self.session.output(line, "");
            ensure!(output.status.success() && output.stdout == expected.as_bytes(), "{output:?}");
            Ok(())
        };
        wait::retry(format_args!("`{line}` prints {expected:?}"), WAIT_MAX, attempt).unwrap();
    }

    #[track_caller]
    fn wait_for_records(&self, topic: &str, expected: &str) {
        let line = format!("consume {topic} --from-beginning --exit --read-committed");
        self.wait_for_output(&line, expected);
    }

    /// Writes one record to `orders`, in a transaction that commits when the input ends.
    fn open_transaction(&self, id: &str, offset: usize) -> Child {
        let mut child = ottla()
            .args(["produce", "orders", "--transactional-id", id, "-b", self.node.address()])
            .args(["--transaction-timeout", "10m"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        writeln!(child.stdin.as_mut().unwrap(), "{id}").unwrap();
        self.run(&format!("consume orders --from-beginning --timeout-ms 60000 -n {}", offset + 1));
        child
    }

    /// The values of one field of the deleted topics.
    fn deleted(&self, field: &str) -> Value {
        column(&self.json("trash list")["deleted_topics"], field)
    }
}

fn column(rows: &Value, field: &str) -> Value {
    rows.as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "no `{part}` in:\n{text}");
}

#[test]
fn undelete_brings_back_records_configs_offsets_and_transactions() {
    let shop = Shop::start(&[]);
    shop.run("consume orders --group billing --from-beginning --max-messages 1");
    let mut committed = shop.open_transaction("committed", 2);
    let mut running = shop.open_transaction("running", 3);

    assert_contains(&shop.run("topic delete orders"), "`ottla topic undelete orders` undoes this");
    shop.expect(3, "topic describe orders");
    for command in ["trash list", "cluster status", "cluster log-dirs"] {
        assert_contains(&shop.run(command), "orders");
    }

    // One transaction ends while the topic is deleted, and the other one after the undelete.
    drop(committed.stdin.take());
    assert!(committed.wait().unwrap().success());
    let has_outcomes = || {
        let dry_run = shop.json("topic undelete orders --dry-run");
        let mut outcomes = column(&dry_run["transactions"], "outcome").as_array().unwrap().clone();
        outcomes.sort_by_key(Value::to_string);
        ensure!(outcomes == ["committed", "running"], "{dry_run:#}");
        Ok(())
    };
    wait::retry(format_args!("the commit is recorded"), WAIT_MAX, has_outcomes).unwrap();
    assert_eq!(shop.deleted("topic"), json!(["orders"]));

    let report = shop.json("topic undelete orders");
    assert_eq!(report["verification"]["verified"], true, "{report:#}");
    shop.wait_for_records("orders", "one\ntwo\ncommitted\n");
    drop(running.stdin.take());
    assert!(running.wait().unwrap().success());
    shop.wait_for_records("orders", "one\ntwo\ncommitted\nrunning\n");
    assert_contains(&shop.run("topic describe orders"), "86400000");
    shop.wait_for_output("consume orders --group billing --max-messages 1", "two\n");
    shop.wait_for_output("trash list", "nothing in the trash\n");
}

#[test]
fn reused_name_needs_as_or_replace() {
    let shop = Shop::start(&[]);
    shop.run("topic delete orders");
    shop.run("topic create orders --partitions 1");
    shop.produce("orders", "new\n");
    assert_contains(&shop.expect(1, "topic undelete orders"), "--replace");

    let replaced = shop.json("topic undelete orders --replace")["replaced_topic_id"].clone();
    shop.wait_for_records("orders", "one\ntwo\n");
    assert_eq!(shop.deleted("topic_id"), json!([replaced]));

    shop.run(&format!("topic undelete orders --id {} --as later", replaced.as_str().unwrap()));
    shop.wait_for_records("later", "new\n");
    shop.expect(3, "topic undelete orders");
}

#[test]
fn replace_spares_a_topic_that_is_being_read_or_would_be_erased() {
    let shop = Shop::start(&[]);
    shop.run("topic delete orders");
    shop.run("topic create orders --partitions 1");
    shop.produce("orders", "new\n");

    // The consumer exits after the second record.
    let mut consumer = ottla()
        .args(["consume", "orders", "--group", "billing", "-b", shop.node.address()])
        .args(["--from-beginning", "--max-messages", "2", "--timeout-ms", "60000"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut records = BufReader::new(consumer.stdout.take().unwrap());
    records.read_line(&mut String::new()).unwrap();
    assert_contains(&shop.expect(1, "topic undelete orders --replace"), "billing");
    shop.produce("orders", "last\n");
    assert!(consumer.wait().unwrap().success());

    let shop = Shop::start(&["ottla.trash.volume.percent.max=0"]);
    shop.run("topic delete orders");
    shop.run("topic create orders --partitions 1");
    shop.produce("orders", "new\n");
    let refusal = shop.expect(1, "topic undelete orders --replace --accept-loss");
    assert_contains(&refusal, "with 1 record, could be erased");
    shop.wait_for_records("orders", "new\n");
}

#[test]
fn offsets_beyond_the_returned_records_are_lowered() {
    let shop = Shop::start(&[]);
    shop.run("consume orders --group billing --from-beginning --max-messages 2");
    shop.run("topic delete orders");
    let is_erased = || {
        let purge = shop.json("trash purge --deleted-topics --broker 1 --execute");
        ensure!(purge["records"] == 2, "{purge:#}");
        Ok(())
    };
    wait::retry(format_args!("the log is erased"), WAIT_MAX, is_erased).unwrap();

    let report = shop.run("topic undelete orders --accept-loss");
    assert_contains(&report, "lowered 1 offset of group billing");
    shop.produce("orders", "three\nfour\nfive\n");
    assert_contains(&shop.run("consume orders --group billing --max-messages 1"), "three\n");
}

#[test]
fn purge_erases_and_a_lost_log_needs_consent() {
    let shop = Shop::start(&[]);
    for topic in ["returns", "refunds", "secrets"] {
        shop.run(&format!("topic create {topic} --partitions 1"));
        shop.produce(topic, "record\n");
    }
    assert_contains(&shop.run("topic delete secrets --purge"), "destroys 1 record");
    shop.run("topic delete orders returns");

    shop.expect(3, "trash purge --topic orders --topic missing --execute");
    assert_eq!(shop.json("trash purge --topic orders")["records"], 2);
    assert_eq!(shop.deleted("topic").as_array().unwrap().len(), 2);
    shop.run("trash purge --topic orders --execute");
    assert_eq!(shop.deleted("topic"), json!(["returns"]));
    shop.expect(3, "topic undelete orders");

    // The broker erases its log, as on a full volume, and the metadata keeps the topic.
    shop.run("trash purge --deleted-topics --broker 1 --execute");
    assert_contains(&shop.expect(1, "topic undelete returns"), "ALL MISSING");
    shop.run("topic undelete returns --accept-loss");
    shop.wait_for_records("returns", "");

    shop.run("config set cluster ottla.deleted.topic.retention.ms=0");
    assert_contains(&shop.run("topic delete refunds"), "cannot be undone");
    shop.wait_for_output("trash list", "nothing in the trash\n");
}

#[test]
fn changes_need_alter_on_the_cluster_and_are_audited() {
    let shop = Shop::start(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]);
    shop.run("acl add --allow bob --operation read --topic public");
    shop.run("acl add --allow ANONYMOUS --operation all --topic public --topic orders --cluster");
    shop.run("topic delete orders");

    let report = shop.json("topic undelete orders --as public");
    assert_eq!(column(&report["access_gains"], "principal"), json!(["User:bob"]));
    shop.node.wait_for_log(&["topic undeleted", "User:ANONYMOUS", "public"]);

    shop.run("acl add --deny ANONYMOUS --operation alter --cluster");
    assert_contains(&shop.expect(1, "topic delete public --purge"), "nothing was deleted");
    shop.run("topic delete public");
    let entry = shop.json("trash list")["entries"][0]["id"].clone();
    for command in [
        "topic undelete public",
        "trash purge --all --execute",
        "trash purge --all --broker 1 --execute",
        &format!("trash restore {} --as copy", entry.as_str().unwrap()),
    ] {
        assert_contains(&shop.expect(1, command), "CLUSTER_AUTHORIZATION_FAILED");
    }
    assert_eq!(shop.deleted("partitions_with_logs"), json!([1]));
}

#[test]
fn truncated_tail_is_restored_as_a_topic() {
    let mut cluster = Cluster::start();
    cluster.run("topic create orders --replica-assignment 2:3", "");
    cluster.run("produce orders", "shared\n");
    cluster.kill(3);
    cluster.run("produce orders", "lost\n");
    cluster.kill(2);
    cluster.start_broker(3);
    cluster.wait("cluster metadata /brokers/3/fenced", |fenced| fenced == false);
    cluster.run("topic elect orders --unclean --execute", "");
    assert_eq!(column(&cluster.json("trash list")["left_out"], "broker"), json!([2]));

    cluster.start_broker(2);
    let listing = cluster.wait("trash list", |listing| listing["entries"][0]["broker"] == 2);
    let entry = &listing["entries"][0];
    assert_eq!(entry["class"], "possible-last-copy");

    let restored =
        cluster.json(&format!("trash restore {} --as lost", entry["id"].as_str().unwrap()));
    assert_eq!(restored["verification"]["verified"], true, "{restored:#}");
    assert_eq!(cluster.run("consume lost --from-beginning --exit", ""), "lost\n");
    assert_eq!(cluster.run("consume orders --from-beginning --exit", ""), "shared\n");

    let has_three = |isr: &Value| isr.as_array().unwrap().len() == 3;
    cluster.wait("cluster metadata /topics/lost/partitions/0/isr", has_three);
}

#[test]
fn topic_that_was_deleted_while_its_only_broker_was_down_is_complete() {
    let mut cluster = Cluster::start();
    cluster.run("topic create orders --replica-assignment 2", "");
    cluster.run("produce orders", "one\ntwo\n");
    cluster.kill(2);
    cluster.run("topic delete orders", "");
    cluster.start_broker(2);
    cluster.wait("trash list", |listing| listing["entries"][0]["broker"] == 2);
    assert_eq!(cluster.json("trash purge --topic orders")["has_uncounted_records"], true);

    let partition = &cluster.json("topic undelete orders --dry-run")["partitions"][0];
    assert_eq!((&partition["state"], &partition["end_offset"]), (&json!("complete"), &json!(2)));
    cluster.run("topic undelete orders", "");
    assert_eq!(cluster.run("consume orders --from-beginning --exit", ""), "one\ntwo\n");
}

#[test]
fn delete_warns_of_a_volume_that_is_too_full() {
    let shop = Shop::start(&["ottla.trash.volume.percent.max=0"]);

    assert_contains(&shop.run("topic delete orders"), "probably cannot be undone for orders");
}

impl Shop {
    /// Waits until the trash has one entry, which ends at `end`, and restores it as the topic `saved`.
    #[track_caller]
    fn restore_only_entry(&self, reason: &str, end: i64) {
        let only_entry = || {
            let entries = self.json("trash list")["entries"].take();
            ensure!(column(&entries, "end_offset") == json!([end]), "{entries}");
            Ok(entries[0].clone())
        };
        let entry =
            wait::retry(format_args!("the trash has an entry"), WAIT_MAX, only_entry).unwrap();
        assert_eq!([&entry["reason"], &entry["class"]], [reason, "changed-retention"]);

        self.run(&format!("trash restore {} --as saved", entry["id"].as_str().unwrap()));
    }
}

#[test]
fn records_that_a_wrong_retention_has_removed_are_restored() {
    let shop = Shop::start(&["log.retention.check.interval.ms=100"]);
    shop.run("topic alter orders --config retention.ms=30");

    shop.restore_only_entry("retention lowered", 2);
    shop.wait_for_records("saved", "one\ntwo\n");
    shop.wait_for_records("orders", "");
}

#[test]
fn records_that_a_new_compaction_has_removed_are_restored() {
    let shop = Shop::start(&["log.cleaner.backoff.ms=100"]);
    shop.run("topic create prices --partitions 1 --config segment.ms=1");
    for value in ["apples:1\n", "apples:2\n", "apples:3\n"] {
        shop.produce("prices -K :", value);
    }
    shop.run("topic alter prices --config cleanup.policy=compact");
    shop.wait_for_records("prices", "2\n3\n");

    shop.restore_only_entry("newly compacted", 2);
    shop.wait_for_records("saved", "1\n2\n");
}

#[test]
fn purge_of_a_topic_counts_the_records_in_its_trash() {
    let shop = Shop::start(&["log.retention.check.interval.ms=100"]);
    shop.run("topic alter orders --config retention.ms=30");
    let has_entry = || {
        ensure!(column(&shop.json("trash list")["entries"], "end_offset") == json!([2]));
        Ok(())
    };
    wait::retry(format_args!("the trash has an entry"), WAIT_MAX, has_entry).unwrap();

    let output = shop.run("topic delete orders --purge");
    assert!(output.contains("about 2 in the trash"), "{output}");
}
