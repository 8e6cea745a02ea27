//! `ottla cluster metadata`, live and from the directories of stopped nodes.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::SystemTime,
};

use serde_json::{Value, json};

use crate::node::{Node, ottla};

/// The exit code, standard output and standard error.
fn run(arguments: &[&str]) -> (i32, String, String) {
    let output = ottla().args(arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

fn tree(source: &str, value: &str) -> Value {
    let (code, output, errors) = run(&["cluster", "metadata", source, value, "-o", "json"]);
    assert_eq!(code, 0, "{errors}");
    serde_json::from_str(&output).unwrap()
}

fn assert_refused(dir: &Path, code: i32, message: &str) {
    let (actual, _, errors) = run(&["cluster", "metadata", "--dir", dir.to_str().unwrap()]);
    assert!(actual == code && errors.contains(message), "{actual}: {errors}");
}

/// The modification time and bytes of everything in a directory.
fn contents(dir: &Path) -> BTreeMap<PathBuf, (SystemTime, Vec<u8>)> {
    let mut all = BTreeMap::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        let modified = path.metadata().unwrap().modified().unwrap();
        if path.is_dir() {
            all.extend(contents(&path));
        }
        all.insert(path.clone(), (modified, fs::read(path).unwrap_or_default()));
    }
    all
}

#[test]
fn live_and_stopped_trees_agree_and_hide_secrets() {
    let directory = tempfile::tempdir().unwrap();
    let dir = directory.path().to_str().unwrap();
    let node = Node::start_with(&[&format!("log.dirs={dir}")]);
    for line in [
        "topic create orders --partitions 2 --config retention.ms=60000",
        "config set broker 1 listener.name.plaintext.ssl.key.password=hunter2 my.token=hunter2",
        "config set cluster log.retention.ms=70000",
    ] {
        let arguments: Vec<_> = line.split(' ').chain(["-b", node.address()]).collect();
        let (code, _, errors) = run(&arguments);
        assert_eq!(code, 0, "{errors}");
    }
    let live = tree("-b", node.address());
    assert_eq!(live["topics"]["orders"]["partitions"]["1"]["isr"], json!([1]));
    assert_eq!(live["topic_ids"][live["topics"]["orders"]["id"].as_str().unwrap()], "orders");
    assert_eq!(live["configs"]["topics"]["orders"]["retention.ms"], "60000");
    assert_eq!(live["configs"]["cluster"]["log.retention.ms"], "70000");
    let hidden = json!({"listener.name.plaintext.ssl.key.password": null, "my.token": null});
    assert_eq!(live["configs"]["brokers"]["1"], hidden);
    let (code, _, errors) = run(&["cluster", "metadata", "/topics/order", "-b", node.address()]);
    assert!(code == 3 && errors.contains("/topics has orders"), "{errors}");
    assert_refused(directory.path(), 1, "a running node uses");

    drop(node);
    let before = contents(directory.path());
    let stopped = tree("--dir", dir);
    for part in ["features", "brokers", "topics", "topic_ids", "producer_ids", "life"] {
        assert_eq!(stopped[part], live[part], "{part}");
    }
    assert_eq!(stopped["configs"]["brokers"]["1"], hidden);
    assert!(contents(directory.path()) == before, "a file has changed");

    // The synced writes are in the write-ahead logs.
    for path in before.keys().filter(|path| path.parent().unwrap().ends_with("controller")) {
        if path.extension().is_some_and(|extension| extension == "log") {
            fs::write(path, b"").unwrap();
        }
    }
    let before = contents(directory.path());
    assert_refused(directory.path(), 1, "the store is damaged");
    assert!(contents(directory.path()) == before, "a file has changed");
}

#[test]
fn released_directories_are_read_and_others_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    let mut tar = Command::new("tar");
    tar.args(["-xzf", "tests/fixtures/cluster-69bfdfb.tar.gz", "-C"]).arg(root);
    assert!(tar.status().unwrap().success());
    let before = contents(root);
    let released = tree("--dir", root.join("node-2/metadata").to_str().unwrap());
    assert_eq!(released["topics"].as_object().unwrap().len(), 8);
    assert_eq!(released["quorum"]["voters"].as_object().unwrap().len(), 3);
    assert_eq!(released["topics"]["compacted"]["configs"]["cleanup.policy"], "compact");
    assert_refused(&root.join("node-2/data"), 2, "a broker's log directory");
    assert_refused(&root.join("node-2"), 2, "node-2/metadata?");
    assert_refused(&root.join("missing"), 2, "No such file");
    assert!(contents(root) == before, "a file has changed");
    fs::create_dir(root.join("node-2/data/__cluster_metadata-0")).unwrap();
    assert_refused(&root.join("node-2/data"), 2, "Apache Kafka");
}
