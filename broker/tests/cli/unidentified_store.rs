//! The object store of release 0.2.0 has no id. Only the store with its manifests may gain one.

use std::{fs, path::Path, process::Command};

use testkit::Cli;

use crate::{
    node::{Node, binary},
    restore::wait_until,
};

const CLUSTER_ID: &str = "9bixt6STROuTg-Xf9i20gQ";

#[test]
fn only_the_store_with_the_manifests_gains_an_id() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    let mut tar = Command::new("tar");
    tar.args(["-xzf", "tests/fixtures/node-0.2.0.tar.gz", "-C"]).arg(root);
    assert!(tar.status().unwrap().success());

    fs::create_dir(root.join("other")).unwrap();
    let node = start(root, "other");
    node.wait_for_log(&["tiered-0", "manifest"]);
    assert!(!has_id(&root.join("other")));
    drop(node);

    let node = start(root, "bucket");
    wait_until("the store has an id", || has_id(&root.join("bucket")));
    let cli = Cli::new(binary(), node.address());
    let expected: String = (0..14).map(|value| format!("{value}\n")).collect();
    let consume = "consume tiered --from-beginning --read-committed --exit";
    assert_eq!(cli.run(consume).unwrap(), expected);
}

fn start(root: &Path, bucket: &str) -> Node {
    Node::start_with(&[
        "remote.log.storage.system.enable=true",
        "log.retention.ms=-1",
        &format!("ottla.remote.storage.url=file://{}", root.join(bucket).display()),
        &format!("log.dirs={}", root.join("data").display()),
    ])
}

fn has_id(bucket: &Path) -> bool {
    bucket.join(CLUSTER_ID).join("store").exists()
}
