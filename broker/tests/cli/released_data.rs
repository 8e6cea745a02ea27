//! The formats that each release from 0.2.0 on added are read back in full: the journal, the bucket, mirrors,
//! schemas, the records of share groups and Streams groups, the trash and backups.
//!
//! `tests/fixtures/README.md` describes the data sets. Never regenerate one with a later build.

use std::{fs, process::Command};

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::Cli;

use crate::{
    node::{Node, binary, ottla},
    restore::{column, wait_until},
};

const CLUSTER_ID_0_2_0: &str = "9bixt6STROuTg-Xf9i20gQ";
const CLUSTER_ID_0_3_0: &str = "1cIzE3ttRxeRB6VD-CJpdg";
const CLUSTER_ID_0_4_0: &str = "h5RkP2dWQ8qLx0cYe4JmNg";
const TIERING: &str = "remote.log.storage.system.enable=true";

/// Nothing may expire, however old the data set is.
const SETTINGS: [&str; 5] = [
    TIERING,
    "log.retention.ms=-1",
    "offsets.retention.minutes=100000000",
    "group.streams.max.session.timeout.ms=1800000",
    "group.streams.session.timeout.ms=1800000",
];

/// The schemas and the ACL of the 0.4.0 data set need these.
const REGISTRY_AND_ACLS: [&str; 3] = [
    "ottla.registry.listener=127.0.0.1:0",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

#[test]
fn data_of_0_2_0_is_read_back() {
    read_back_0_2_0(&[]);
}

#[test]
fn coordinators_load_the_logs_of_0_2_0() {
    read_back_0_2_0(&["data/groups", "data/shares", "data/transactions"]);
}

fn read_back_0_2_0(removed_views: &[&str]) {
    let (directory, url) = unpack("0.2.0", removed_views);
    let plan = plan_restore(CLUSTER_ID_0_2_0, &url);
    assert_eq!(column(&plan["topics"], "/partitions/0/end_offset"), json!([14]));
    assert_eq!(column(&plan["groups"], "/offsets/0/offset"), json!([4]));

    let node = start(&[&url, &format!("log.dirs={}/data", directory.path().display())]);
    let cli = Cli::new(binary(), node.address());
    for (topic, count) in [("tiered", 14), ("durable", 6), ("copied", 3), ("promoted", 4)] {
        let expected: String = (0..count).map(|value| format!("{value}\n")).collect();
        let consume = format!("consume {topic} --from-beginning --read-committed --exit");
        assert_eq!(cli.run(&consume).unwrap(), expected, "{topic}");
    }
    let mirror = cli.json("mirror status old").unwrap()[0].take();
    assert_eq!(mirror["state"], "paused");
    assert_eq!(column(&mirror["topics"], "/state"), json!(["read-only", "writable"]));
    cli.run_with_input("produce promoted", "4").unwrap();

    let (groups, names) =
        (|| cli.json("group describe"), json!(["counter", "movers", "readers", "workers"]));
    wait_until("the groups are loaded", || groups().is_ok_and(|it| column(&it, "/group") == names));
    let groups = groups().unwrap();
    assert_eq!(column(&groups, "/partitions/0/offset"), json!([null, 2, 4, 2]));
    assert_eq!(groups[0]["members"][0]["tasks"]["active"], json!(["0_0"]));
    assert_eq!(cli.run("consume jobs --share-group workers --count 3").unwrap(), "2\n3\n4\n");
    cli.run("cluster scrub").unwrap();
    assert!(!node.log().contains("damaged"), "{}", node.log());
}

#[test]
fn data_of_0_3_0_is_read_back() {
    read_back_0_3_0(&[]);
}

#[test]
fn coordinators_load_the_logs_of_0_3_0() {
    read_back_0_3_0(&["data/shares", "second/groups", "second/schemas"]);
}

fn read_back_0_3_0(removed_views: &[&str]) {
    let (directory, url) = unpack("0.3.0", removed_views);
    let plan = plan_restore(CLUSTER_ID_0_3_0, &url);
    assert_eq!(column(&plan["topics"], "/partitions/0/start_offset"), json!([0, 1]));
    assert_eq!(plan["schemas"]["versions"], 3);

    let log_dirs = format!("log.dirs={0}/data,{0}/second", directory.path().display());
    let node = start(&[&url, &log_dirs, "ottla.registry.listener=127.0.0.1:0"]);
    let cli = Cli::new(binary(), node.address());
    for (arguments, expected) in [
        ("tiered", "1 2 3 4 5"),
        ("restored --isolation-level read_uncommitted", "0 1 2 cut"),
        ("restored --read-committed", "0 1 2"),
        ("copied", "6 7"),
        ("promoted", "0 1 2"),
        ("orders --decode", r#"{"id":0} {"id":1}"#),
    ] {
        assert_eq!(values(&cli, arguments), expected, "{arguments}");
    }
    assert_eq!(column(&cli.json("schema list").unwrap(), "/id"), json!([3, 2]));
    assert_eq!(cli.run("schema compatibility orders-value").unwrap(), "FULL\n");
    cli.expect_refusal("produce orders", "no schema", "INVALID_RECORD").unwrap();
    wait_until("the mirror shows its finding", || {
        cli.json("mirror status old").is_ok_and(|it| it[0]["skipped_offsets"] == 3)
    });
    assert_eq!(cli.run("consume jobs --share-group workers --count 3").unwrap(), "2\n3\n4\n");
    cli.run("cluster scrub").unwrap();
    assert!(!node.log().contains("damaged"), "{}", node.log());
}

#[test]
fn data_of_0_4_0_is_read_back() {
    let (directory, url) = unpack("0.4.0", &[]);
    let plan = plan_restore(CLUSTER_ID_0_4_0, &url);
    assert_eq!(column(&plan["topics"], "/partitions/0/end_offset"), json!([4]), "{plan}");

    let log_dirs = format!("log.dirs={}/data", directory.path().display());
    let node = start(&[&[url.as_str(), &log_dirs], &REGISTRY_AND_ACLS[..]].concat());
    let cli = Cli::new(binary(), node.address());
    check_backed_up_content(&cli);

    assert_eq!(values(&cli, "tiered"), "0 1 2 3");
    assert_eq!(values(&cli, "copied"), "0 1 2");
    assert!(cli.run("schema show grouped").unwrap().contains("group G"));
    assert!(cli.run("cluster metadata /life").unwrap().contains("origin: formatted"));

    // Every start of this node adds to the notice, but only the data set has its first election.
    let notice = cli.json("cluster status").unwrap()["loss_notice"].take();
    assert!(notice["first_election"].as_str().unwrap().starts_with("2027-01-05T"), "{notice}");

    cli.run("topic undelete deleted").unwrap();
    assert_eq!(values(&cli, "deleted"), "0 1 2 3");
    let readers = cli.json("group describe readers").unwrap();
    assert_eq!(column(&readers[0]["partitions"], "/offset"), json!([3, 2]));

    cli.run("cluster scrub").unwrap();
    assert!(!node.log().contains("damaged"), "{}", node.log());
}

#[test]
fn backups_of_0_4_0_are_restored() {
    let (directory, _) = unpack("0.4.0", &[]);
    let store = format!("file://{0}/backups --key-file {0}/backup.key", directory.path().display());
    let node = start(&REGISTRY_AND_ACLS);
    let cli = Cli::new(binary(), node.address());

    let report = cli.json(&format!("backup verify {store}")).unwrap();
    assert_eq!(report["intact"].as_array().unwrap().len(), 2, "{report}");

    cli.run(&format!("backup restore {store}")).unwrap();
    check_backed_up_content(&cli);
}

/// The content of the 0.4.0 data set's last backup, which its node has restored too.
fn check_backed_up_content(cli: &Cli) {
    assert_eq!(values(cli, "orders --isolation-level read_uncommitted"), "0 1 2 open");
    assert_eq!(values(cli, "orders --read-committed"), "0 1 2");
    assert_eq!(values(cli, "typed --decode"), r#"{"id":0}"#);

    let readers = cli.json("group describe readers").unwrap();
    assert_eq!(column(&readers[0]["partitions"], "/offset"), json!([2]));
    assert_eq!(cli.run("consume jobs --share-group workers --count 3").unwrap(), "2\n3\n4\n");

    for (line, expected) in [
        ("config describe topic orders", "500000"),
        ("acl list", "User:alice"),
        ("user list", "alice"),
        ("quota list", "1000000"),
    ] {
        let output = cli.run(line).unwrap();
        assert!(output.contains(expected), "{line}: {output}");
    }
}

/// A topic's values, separated by spaces.
fn values(cli: &Cli, arguments: &str) -> String {
    let lines = cli.run(&format!("consume {arguments} --from-beginning --exit")).unwrap();
    lines.trim_end().replace('\n', " ")
}

/// Returns the directory, and the setting for its bucket.
fn unpack(release: &str, removed_views: &[&str]) -> (TempDir, String) {
    let (directory, mut tar) = (tempfile::tempdir().unwrap(), Command::new("tar"));
    tar.args(["-xzf", &format!("tests/fixtures/node-{release}.tar.gz"), "-C"]);
    assert!(tar.arg(directory.path()).status().unwrap().success());
    removed_views.iter().for_each(|view| fs::remove_dir_all(directory.path().join(view)).unwrap());
    let url = format!("ottla.remote.storage.url=file://{}/bucket", directory.path().display());
    (directory, url)
}

fn start(settings: &[&str]) -> Node {
    Node::start_with(&[&SETTINGS, settings].concat())
}

/// Runs before the node starts, which writes a manifest and offsets of its own.
fn plan_restore(cluster_id: &str, url: &str) -> Value {
    let mut restore = ottla();
    restore.args(["restore", "--dry-run", "-o", "json", "--from", cluster_id]);
    let output = restore.args(["--set", TIERING, "--set", url]).output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap()
}
