//! The formats that 0.2.0 added are read back in full: the journal, the bucket, mirrors, and the records
//! of share groups and Streams groups.
//!
//! `tests/fixtures/README.md` describes the data set. Never regenerate it with a later build.

use std::{fs, path::Path, process::Command};

use serde_json::{Value, json};
use testkit::Cli;

use crate::{
    node::{Node, binary, ottla},
    restore::{column, wait_until},
};

const ARCHIVE: &str = "tests/fixtures/node-0.2.0.tar.gz";
const CLUSTER_ID: &str = "9bixt6STROuTg-Xf9i20gQ";
const TIERING: &str = "remote.log.storage.system.enable=true";

/// Nothing may expire, however old the data set is.
const SETTINGS: [&str; 5] = [
    TIERING,
    "log.retention.ms=-1",
    "offsets.retention.minutes=100000000",
    "group.streams.max.session.timeout.ms=1800000",
    "group.streams.session.timeout.ms=1800000",
];

#[test]
fn data_of_0_2_0_is_read_back() {
    read_back(&[]);
}

#[test]
fn coordinators_load_the_logs_of_0_2_0() {
    read_back(&["groups", "shares", "transactions"]);
}

fn read_back(removed_views: &[&str]) {
    let directory = tempfile::tempdir().unwrap();
    let (data, bucket) = (directory.path().join("data"), directory.path().join("bucket"));
    let mut tar = Command::new("tar");
    assert!(tar.args(["-xzf", ARCHIVE, "-C"]).arg(directory.path()).status().unwrap().success());
    removed_views.iter().for_each(|view| fs::remove_dir_all(data.join(view)).unwrap());
    let url = format!("ottla.remote.storage.url=file://{}", bucket.display());
    assert_restorable(&url);

    let node = start(&data, &url);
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

fn start(data: &Path, url: &str) -> Node {
    Node::start_with(&[&SETTINGS[..], &[url, &format!("log.dirs={}", data.display())]].concat())
}

/// Runs before the node starts, which writes a manifest and offsets of its own.
fn assert_restorable(url: &str) {
    let mut restore = ottla();
    restore.args(["restore", "--dry-run", "-o", "json", "--from", CLUSTER_ID]);
    let output = restore.args(["--set", TIERING, "--set", url]).output().unwrap();
    let plan: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(column(&plan["topics"], "/partitions/0/end_offset"), json!([14]));
    assert_eq!(column(&plan["groups"], "/offsets/0/offset"), json!([4]));
}
