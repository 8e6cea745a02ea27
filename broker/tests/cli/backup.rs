//! `ottla backup` on single nodes, with a directory as the store.

use std::{fs, process::Stdio, time::Duration};

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{Cli, Process, Signal};

use crate::{
    node::{Node, binary},
    restore::{assert_fails, column, files, wait_until},
};

const EXIT_TIMEOUT: Duration = Duration::from_secs(60);

const SETTINGS: [&str; 4] = [
    "offsets.topic.num.partitions=2",
    "transaction.state.log.num.partitions=1",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

fn start() -> (Node, Cli) {
    let node = Node::start_with(&SETTINGS);
    let cli = Cli::new(binary(), node.address());
    (node, cli)
}

/// An empty store, and its URL.
fn store() -> (TempDir, String) {
    let directory = tempfile::tempdir().unwrap();
    let url = format!("file://{}", directory.path().display());
    (directory, url)
}

/// The offsets and values of the first committed records of partition 0.
fn read(cli: &Cli, topic: &str, count: usize) -> String {
    let flags = "-p 0 --from-beginning --read-committed --timeout-ms 60000 -f %o:%s,";
    cli.run(&format!("consume {topic} -n {count} {flags}")).unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

#[test]
fn destroyed_cluster_returns_from_an_incremental_backup() {
    let ((bucket, url), keys) = (store(), tempfile::tempdir().unwrap());
    let [key, other_key] = ["a", "b"].map(|letter| {
        let path = keys.path().join(letter);
        fs::write(&path, letter.repeat(32)).unwrap();
        format!("--key-file {}", path.display())
    });

    let (old, cli) = start();
    cli.run("topic create orders --partitions 2 --config retention.ms=123456789").unwrap();
    cli.run_with_input("produce orders --partition 0 --transactional-id shop", "a\nb\n").unwrap();
    cli.run("group reset-offsets billing --topic orders:0 --to-offset 1 --execute").unwrap();
    cli.run("acl add --allow alice --operation Read --topic orders").unwrap();
    cli.run_with_input("user set alice", "secret").unwrap();
    let first = cli.json(&format!("backup create {url} {key}")).unwrap();
    assert!(first["complete"] == true && first["consistent"] == true, "{first}");

    // The second backup copies only the new record, and changes no object.
    let first_objects = files(bucket.path());
    cli.run_with_input("produce orders --partition 0", "c\n").unwrap();
    let second = cli.json(&format!("backup create {url} {key}")).unwrap();
    let bytes = |backup: &Value, field: &str| backup[field].as_u64().unwrap();
    let growth = bytes(&second, "total_bytes") - bytes(&first, "total_bytes");
    assert!(growth > 0 && bytes(&second, "new_bytes") == growth, "{first} {second}");
    let objects = files(bucket.path());
    assert!(first_objects.iter().all(|(path, bytes)| objects.get(path) == Some(bytes)));
    drop(old);

    for (flag, signature) in [(&*key, "verified"), (&*other_key, "other-key"), ("", "unchecked")] {
        let backups = &cli.json(&format!("backup list {url} {flag}")).unwrap()["backups"];
        assert_eq!(column(backups, "/id"), json!([first["id"], second["id"]]));
        assert_eq!(column(backups, "/signature"), json!([signature, signature]));
    }
    let verified = cli.json(&format!("backup verify {url} {key}")).unwrap();
    assert_eq!(verified["intact"], json!([first["id"], second["id"]]));
    let verify = format!("backup verify {url} {other_key}");
    assert_fails(&cli, &verify, 1, &["this key has not signed 2 backups"]);

    let (_new, cli) = start();
    let restore = format!("backup restore {url} {key}");
    assert_fails(&cli, &format!("backup restore {url} {other_key}"), 1, &["key"]);
    assert_fails(&cli, &format!("backup restore {url}"), 1, &["--key-file", "--no-users"]);
    for flag in ["", &*key] {
        let plan = cli.json(&format!("backup restore {url} --no-users --dry-run {flag}")).unwrap();
        assert_eq!(plan["users"], json!([]), "{plan}");
    }
    let plan = cli.run(&format!("{restore} --dry-run")).unwrap();
    assert!(plan.starts_with("would restore") && plan.contains("User:alice"), "{plan}");
    assert_fails(&cli, "topic describe orders", 3, &["orders"]);

    let report = cli.json(&restore).unwrap();
    assert_eq!(report["backup"]["id"], second["id"]);
    assert_eq!(column(&report["acls"], "/principal"), json!(["User:alice"]), "{report}");
    assert_eq!(read(&cli, "orders", 3), "0:a,1:b,3:c,");
    assert!(cli.run("config describe topic orders").unwrap().contains("123456789"));
    assert!(cli.run("user list").unwrap().contains("alice"));
    assert_eq!(column(&cli.json("group describe").unwrap(), "/partitions/0/offset"), json!([1]));

    let again = cli.json(&restore).unwrap();
    assert_eq!(column(&again["topics"], "/was_finished"), json!([true]), "{again}");
    assert_fails(&cli, &format!("backup create {url} {key}"), 1, &["cluster"]);
}

#[test]
fn earlier_topic_returns_under_another_name_and_prune_keeps_the_newest() {
    let ((_bucket, url), (_node, cli)) = (store(), start());
    cli.run("topic create orders").unwrap();
    let [first, second] = ["a\n", "b\n"].map(|line| {
        cli.run_with_input("produce orders", line).unwrap();
        cli.json(&format!("backup create {url}")).unwrap()
    });
    assert_fails(&cli, &format!("backup restore {url} --topic orders"), 1, &["orders"]);
    assert_fails(&cli, &format!("backup restore {url} --topic orders=.."), 1, &["another name"]);

    let at = text(&first["taken_at"]);
    let line = format!("backup restore {url} --at {at} --topic orders=earlier");
    let output = cli.command(&line).env("TZ", "NST3:30").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(printed.contains(text(&first["id"])) && printed.contains("-03:30,"), "{printed}");
    cli.run_with_input("produce earlier", "new\n").unwrap();
    assert_eq!(read(&cli, "earlier", 2), "0:a,1:new,");

    for flag in ["--dry-run", ""] {
        let pruned = cli.json(&format!("backup prune {url} --keep 0s {flag}")).unwrap();
        assert_eq!(pruned["deleted"], json!([first["id"]]), "{pruned}");
        assert_eq!(pruned["kept"], json!([second["id"]]), "{pruned}");
    }
    cli.run(&format!("backup restore {url} --topic orders=later")).unwrap();
    assert_eq!(read(&cli, "later", 2), "0:a,1:b,");
}

#[test]
fn damaged_or_missing_object_is_named() {
    const VALUE: &str = "the only record";
    let ((bucket, url), (_node, cli)) = (store(), start());
    cli.run("topic create orders").unwrap();
    cli.run_with_input("produce orders", VALUE).unwrap();
    cli.run(&format!("backup create {url}")).unwrap();

    let (path, mut bytes, position) = files(bucket.path())
        .into_iter()
        .find_map(|(path, bytes)| {
            let position = bytes.windows(VALUE.len()).position(|part| part == VALUE.as_bytes())?;
            Some((path, bytes, position))
        })
        .unwrap();
    let key = path.strip_prefix(bucket.path()).unwrap().to_str().unwrap();
    let assert_named = |target: &str| {
        let output = cli.output(&format!("backup verify {url} -o json"), "").unwrap();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(column(&report["bad_objects"], "/key"), json!([key]), "{report}");
        assert_fails(&cli, &format!("backup restore {url} --topic orders={target}"), 1, &[key]);
    };

    bytes[position] ^= 1;
    fs::write(&path, bytes).unwrap();
    assert_named("damaged");
    assert_fails(&cli, &format!("backup verify {url}"), 1, &["--repair"]);

    fs::remove_file(&path).unwrap();
    assert_named("missing");

    // Both restores are abandoned, and their topics stay closed.
    let explained = cli.json("topic explain missing").unwrap();
    assert_eq!(column(&explained["problems"], "/condition"), json!(["restoring"]), "{explained}");
    let status = cli.run("cluster status").unwrap();
    assert!(status.contains("problem: missing is closed to clients"), "{status}");
    assert!(!status.contains("orders is closed"), "{status}");

    let backup = cli.json(&format!("backup create {url}")).unwrap();
    assert!(backup["complete"] == true && backup["consistent"] == true, "{backup}");
    let subjects = column(&backup["notes"], "/subject").to_string();
    assert!(subjects.contains("damaged") && subjects.contains("missing"), "{backup}");
}

#[test]
fn later_backup_copies_a_missing_or_damaged_object_again() {
    const VALUE: &[u8] = b"the only record";
    let ((bucket, url), (_node, cli)) = (store(), start());
    cli.run("topic create orders").unwrap();
    cli.run_with_input("produce orders", "the only record").unwrap();
    cli.run(&format!("backup create {url}")).unwrap();

    let pack = || {
        let mut objects = files(bucket.path()).into_iter();
        objects.find(|(_, bytes)| bytes.windows(VALUE.len()).any(|part| part == VALUE)).unwrap().0
    };
    let assert_repaired = |flag: &str| {
        let backup = cli.json(&format!("backup create {url} {flag}")).unwrap();
        assert!(column(&backup["notes"], "/kind").to_string().contains("damaged"), "{backup}");
        cli.run(&format!("backup verify {url} --id {}", text(&backup["id"]))).unwrap();
    };

    fs::remove_file(pack()).unwrap();
    assert_repaired("");

    fs::write(pack(), [0; 1000]).unwrap();
    assert_repaired("--repair");
}

#[test]
fn backup_is_partial_while_a_topic_is_hidden() {
    let (_bucket, url) = store();
    let node =
        Node::start_with(&[&SETTINGS[..3], &["allow.everyone.if.no.acl.found=true"]].concat());
    let cli = Cli::new(binary(), node.address());
    cli.run("topic create orders").unwrap();
    cli.run("topic create payroll").unwrap();
    let create = format!("backup create {url}");
    cli.run(&create).unwrap();

    // The parent of the second run is partial.
    cli.run("acl add --allow alice --operation Read --topic payroll").unwrap();
    for _ in 0..2 {
        let output = cli.output(&create, "").unwrap();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(printed.contains("partial") && printed.contains("hidden: payroll:"), "{printed}");
    }

    cli.run("acl add --allow ANONYMOUS --operation All --topic payroll").unwrap();
    assert_eq!(cli.json(&create).unwrap()["complete"], true);
}

#[test]
fn cluster_without_holds_only_warns() {
    let (_bucket, url) = store();
    let node = Node::start_with(&["ottla.backup.hold.max.ms=0"]);
    let cli = Cli::new(binary(), node.address());
    cli.run("topic create orders").unwrap();

    let backup = cli.json(&format!("backup create {url}")).unwrap();
    assert!(backup["complete"] == true && backup["consistent"] == false, "{backup}");
    assert!(column(&backup["notes"], "/kind").to_string().contains("no-cut"), "{backup}");
    cli.run(&format!("backup restore {url} --topic orders=copy")).unwrap();
}

#[test]
fn repeated_backups_end_at_a_signal() {
    let ((_bucket, url), (_node, cli)) = (store(), start());
    let mut command = cli.command(&format!("backup create {url} --every 100ms"));
    let mut process = Process::spawn(command.stdout(Stdio::null())).unwrap();

    wait_until("the second backup", || {
        process.ensure_running().unwrap();
        cli.json(&format!("backup list {url}")).unwrap()["backups"].get(1).is_some()
    });

    process.signal(Signal::TERM).unwrap();
    process.finish(EXIT_TIMEOUT).unwrap();
}

#[test]
fn bad_flags_and_an_empty_store_are_errors() {
    let ((bucket, url), cli) = (store(), Cli::new(binary(), "127.0.0.1:1"));
    assert_fails(&cli, &format!("backup verify {url}"), 1, &["no backup"]);

    let key = bucket.path().join("key");
    fs::write(&key, "short").unwrap();
    for (line, error) in [
        (format!("list {url} --key-file {}", key.display()), "fewer than 32 bytes"),
        (format!("list {url} --store-config /nonexistent"), "--store-config /nonexistent"),
        (format!("create {url} --every 0s"), "above 0"),
        (format!("verify {url} --id 7"), "ottla backup list"),
        (format!("restore {url} --at yesterday"), "a date such as"),
        (format!("prune {url}"), "--keep"),
        ("list /no/scheme".to_owned(), "scheme"),
    ] {
        assert_fails(&cli, &format!("backup {line}"), 2, &[error]);
    }
}
