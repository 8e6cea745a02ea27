//! `ottla restore` on single nodes, with a directory as their object store.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use serde_json::{Value, json};
use testkit::{Cli, wait};
use tiering::{Kind, ObjectKey};

use crate::node::{Node, binary};

const WAIT_MAX: Duration = Duration::from_secs(60);

const SETTINGS: [&str; 6] = [
    "remote.log.manager.task.interval.ms=50",
    "ottla.remote.offsets.interval.ms=50",
    "ottla.remote.orphan.grace.ms=200",
    "offsets.topic.num.partitions=2",
    "transaction.state.log.num.partitions=1",
    "remote.log.storage.system.enable=true",
];

/// The files below a directory. One that is deleted meanwhile may be missing.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(directory).into_iter().flatten().flatten().map(|it| it.path()) {
        found.extend(files(&path));
        found.extend(fs::read(&path).ok().map(|bytes| (path, bytes)));
    }
    found
}

#[track_caller]
pub(crate) fn wait_until(subject: &str, mut condition: impl FnMut() -> bool) {
    let met = wait::poll(WAIT_MAX, || Ok(condition().then_some(()))).unwrap();
    assert!(met.is_some(), "timed out: {subject}");
}

#[track_caller]
fn assert_fails(cli: &Cli, line: &str, code: i32, texts: &[&str]) {
    let output = cli.output(line, "").unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{errors}");
    assert!(texts.iter().all(|text| errors.contains(text)), "{errors}");
}

/// The value of `field` in each element of an array.
pub(crate) fn column(array: &Value, field: &str) -> Value {
    array.as_array().into_iter().flatten().map(|it| it.pointer(field).cloned()).collect()
}

#[test]
fn destroyed_cluster_is_restored_from_its_bucket() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("ottla.remote.storage.url=file://{}", bucket.path().display());
    let start = || Node::start_with(&[&SETTINGS[..], &[&url]].concat());
    let restore = format!("restore --set remote.log.storage.system.enable=true --set {url}");
    let dry_run = format!("{restore} --dry-run");

    // Each of these records fills a segment, so the transaction's marker stays in the active one.
    let values = ["a", "b", "c"].map(|letter| letter.repeat(900));
    let old = start();
    let cli = Cli::new(binary(), old.address());
    cli.run(
        "topic create orders --partitions 2 --config remote.storage.enable=true \
         --config internal.segment.bytes=1000 --config retention.ms=123456789",
    )
    .unwrap();
    let produce = "produce orders --partition 0";
    cli.run_with_input(produce, &values[0]).unwrap();
    cli.run_with_input(produce, &values[1]).unwrap();
    cli.run_with_input(&format!("{produce} --transactional-id import"), &values[2]).unwrap();
    cli.run_with_input(produce, "never tiered").unwrap();
    cli.run("group reset-offsets deleted --topic orders:0 --to-offset 0 --execute").unwrap();
    let has_group = |plan: Value| plan["groups"][0]["group"] == "deleted";
    wait_until("the first upload", || cli.json(&dry_run).is_ok_and(has_group));
    cli.run("group delete deleted").unwrap();
    cli.run("group reset-offsets ahead --topic orders:0 --to-offset 4 --execute").unwrap();
    cli.run("group reset-offsets behind --topic orders:0 --to-offset 1 --execute").unwrap();
    let is_complete = |plan: Value| {
        let partitions = &plan["topics"][0]["partitions"];
        column(partitions, "/end_offset") == json!([3, 0])
            && column(partitions, "/has_manifest") == json!([true, true])
            && column(&plan["groups"], "/offsets/0/uploaded_offset") == json!([4, 1])
    };
    wait_until("the uploads", || cli.json(&dry_run).is_ok_and(is_complete));
    assert_fails(&cli, &format!("{dry_run} --own-objects"), 1, &["still runs"]);
    drop(old);

    let old_objects = files(bucket.path());
    let text = cli.run(&dry_run).unwrap();
    assert!(text.contains("orders can be restored") && text.contains("lowered from 4"), "{text}");
    assert_fails(&cli, &format!("{dry_run} --topic ordres"), 3, &["no tiered topic ordres"]);
    assert_fails(&cli, &format!("{dry_run} --from other"), 3, &["--from takes one of"]);

    let new = start();
    let cli = Cli::new(binary(), new.address());
    assert_fails(&cli, &format!("{restore}/other"), 2, &["broker 1 has ottla.remote.storage.url"]);
    cli.run("topic create orders").unwrap();
    assert_fails(&cli, &restore, 1, &["topic orders exists"]);
    cli.run("topic delete orders").unwrap();
    let report = cli.json(&restore).unwrap();
    assert_eq!(column(&report["topics"], "/outcome"), json!(["restored"]), "{report}");
    assert_eq!(column(&report["groups"], "/outcome"), json!(["restored", "restored"]), "{report}");

    // The bucket cannot show that the transaction had no further record, so it is aborted.
    cli.run_with_input(produce, "new").unwrap();
    let consume = "consume orders -p 0 --from-beginning --read-committed -n 3 --timeout-ms 60000";
    let expected = format!("0:{},1:{},4:new,", values[0], values[1]);
    assert_eq!(cli.run(&format!("{consume} -f %o:%s,")).unwrap(), expected);
    assert!(cli.run("config describe topic orders").unwrap().contains("123456789"));
    let offsets = || column(&cli.json("group describe").unwrap(), "/partitions/0/offset");
    assert_eq!(offsets(), json!([3, 1]));

    // A second run commits only the offsets that are missing.
    cli.run("group delete ahead").unwrap();
    cli.run("group reset-offsets behind --topic orders:0 --to-offset 2 --execute").unwrap();
    let report = cli.json(&restore).unwrap();
    assert_eq!(column(&report["topics"], "/outcome"), json!(["already-restored"]), "{report}");
    assert_eq!(offsets(), json!([3, 2]));

    cli.run("topic delete orders --purge").unwrap();
    let is_old = |path: &PathBuf| {
        old_objects.contains_key(path) || path.parent().is_some_and(|it| it.ends_with("store"))
    };
    wait_until("the purge of the new objects", || files(bucket.path()).keys().all(is_old));
    drop(new);
    let left = files(bucket.path());
    assert!(
        old_objects.iter().all(|(path, bytes)| left.get(path) == Some(bytes)),
        "the old cluster's objects have changed"
    );

    let keys = old_objects.keys().filter_map(|it| it.strip_prefix(bucket.path()).ok()?.to_str());
    let is_manifest =
        |key: &&str| ObjectKey::parse(key).is_some_and(|it| it.kind == Kind::Manifest);
    let key = keys.filter(is_manifest).max().unwrap();
    fs::write(bucket.path().join(key), "damaged").unwrap();
    assert_fails(&cli, &dry_run, 1, &["topic orders cannot be restored", key]);

    // Without that manifest the rest returns, but the topic may not delete the segments that do not.
    let first =
        bucket.path().join(ObjectKey::parse(key).unwrap().directory.prefix).join("0/manifest");
    fs::write(bucket.path().join(key), &old_objects[&bucket.path().join(key)]).unwrap();
    let (new, hidden) = (start(), bucket.path().join(".hidden"));
    let (cli, own) = (Cli::new(binary(), new.address()), format!("{restore} --own-objects"));
    fs::rename(&first, &hidden).unwrap();
    assert_fails(&cli, &own, 1, &["does not own the old objects", "partition 0 has segments"]);
    cli.run_with_input(produce, "accepted").unwrap();
    cli.run("topic delete orders --purge").unwrap();
    fs::rename(&hidden, &first).unwrap();
    cli.run(&restore).unwrap();
    cli.run(&own).unwrap();
    assert_eq!(cli.json(&own).unwrap()["topics"][0]["owns_objects"], true);
    cli.run("topic delete orders --purge").unwrap();
    wait_until("the purge of the old objects", || files(first.parent().unwrap()).is_empty());
}

#[test]
fn copy_of_a_live_bucket_is_restored_and_the_rest_is_named() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("ottla.remote.storage.url=file://{}", bucket.path().display());
    let restore = format!("restore --set remote.log.storage.system.enable=true --set {url}");
    let dry_run = format!("{restore} --dry-run");

    let old = Node::start_with(&[&SETTINGS[..], &[&url, "message.max.bytes=7654321"]].concat());
    let cli = Cli::new(binary(), old.address());
    cli.run("topic create totals-counts-changelog --config cleanup.policy=compact").unwrap();
    cli.run(
        "topic create orders --partitions 1 --config remote.storage.enable=true \
         --config internal.segment.bytes=1000",
    )
    .unwrap();

    // Each record fills a segment.
    let values = ["a", "b", "c", "d"].map(|letter| letter.repeat(900));
    for value in &values {
        cli.run_with_input("produce orders", value).unwrap();
    }
    for group in ["audit", "totals"] {
        cli.run(&format!("group reset-offsets {group} --topic orders:0 --to-offset 3 --execute"))
            .unwrap();
    }
    let is_complete = |plan: Value| {
        plan["topics"][0]["partitions"][0]["end_offset"] == 3
            && column(&plan["groups"], "/outcome") == json!(["planned", "lacks-state"])
    };
    wait_until("the uploads", || cli.json(&dry_run).is_ok_and(is_complete));
    drop(old);

    // The copy has passed `data/` before the last segment arrived.
    for path in files(bucket.path()).keys() {
        let key = path.to_str().and_then(ObjectKey::parse);
        if key.is_some_and(|key| key.kind == Kind::Data && key.start_offset.0 == 2) {
            fs::remove_file(path).unwrap();
        }
    }

    let new = Node::start_with(&[&SETTINGS[..], &[&url]].concat());
    let cli = Cli::new(binary(), new.address());
    let warnings = [
        "offsets 2 to 3, and ends before them",
        "which are not restored: totals-counts-changelog",
        "--resume-group totals",
    ];
    let output = cli.output(&restore, "").unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    assert!(warnings.iter().all(|warning| errors.contains(warning)), "{errors}");

    cli.run_with_input("produce orders", "new").unwrap();
    let consumed = cli.run("consume orders --from-beginning -n 3 --timeout-ms 60000 -f %o:%s,");
    assert_eq!(consumed.unwrap(), format!("0:{},1:{},2:new,", values[0], values[1]));
    assert!(cli.run("config describe topic orders").unwrap().contains("7654321"));
    let offsets = || column(&cli.json("group describe").unwrap(), "/partitions/0/offset");
    assert_eq!(offsets(), json!([2]));

    let report = cli.json(&format!("{restore} --resume-group totals")).unwrap();
    assert_eq!(column(&report["absent_topics"], "/reason"), json!(["compacted"]), "{report}");
    assert_eq!(offsets(), json!([2, 2]));
    assert_fails(&cli, &format!("{restore} --resume-group total"), 3, &["group total has no"]);
}
