//! Several lives of one cluster id, and lost logs, on single nodes with a directory as their object store.

use std::{fs, path::Path, process::Command};

use client::{Connection, ConnectionOptions, Endpoint, net::Tcp};
use controller::disaster_recovery::generation::ManageRecoveryRequest;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{Cli, Port};

use crate::{
    node::{Node, binary, ottla},
    restore::{SETTINGS, assert_fails, column, files, wait_until},
};

const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";

/// A bucket, and the disks of the nodes that share it.
struct Site {
    root: TempDir,
}

impl Site {
    fn new() -> Self {
        Self { root: tempfile::tempdir().unwrap() }
    }

    fn path(&self, name: &str) -> String {
        self.root.path().join(name).display().to_string()
    }

    fn store(&self) -> String {
        format!("ottla.remote.storage.url=file://{}", self.path("bucket"))
    }

    fn directories(&self, node: &str) -> [String; 2] {
        let path = self.path(node);
        [format!("log.dirs={path}/logs"), format!("metadata.log.dir={path}/metadata")]
    }

    /// Runs a command that works on a stopped node's directories.
    #[track_caller]
    fn on_disks(&self, node: &str, line: &str) {
        let mut command = ottla();
        command.args(line.split(' ')).current_dir(self.root.path());
        for setting in self.directories(node) {
            command.args(["--set", &setting]);
        }
        let output = command.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// Formats the node's empty directories, as the container image does, and starts it.
    fn start(&self, node: &str) -> (Node, Cli) {
        self.on_disks(node, &format!("format -t {CLUSTER_ID} --ignore-formatted"));
        let ([logs, metadata], store) = (self.directories(node), self.store());
        let own = [
            logs.as_str(),
            metadata.as_str(),
            store.as_str(),
            "ottla.admin.listener=127.0.0.1:0",
            "ottla.registry.listener=127.0.0.1:0",
        ];

        let node = Node::start_with(&[&SETTINGS[..], &own[..]].concat());
        let cli = Cli::new(binary(), node.address());
        (node, cli)
    }

    /// Starts a formatted node with a registry, and without the bucket.
    fn start_without_store(&self, node: &str) -> (Node, Cli) {
        let [logs, metadata] = self.directories(node);
        let node = Node::start_with(&[&logs, &metadata, "ottla.registry.listener=127.0.0.1:0"]);
        let cli = Cli::new(binary(), node.address());
        (node, cli)
    }

    /// Replaces the node's metadata with a backup, and starts it.
    fn recover(&self, node: &str, backup: &str) -> (Node, Cli) {
        let port = Port::reserve().unwrap();
        let listeners =
            format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{}", port.address());
        self.on_disks(node, &format!("recover --set {listeners} --backup {backup} --execute"));
        self.start(node)
    }

    /// Runs `step` with an empty directory in place of the bucket.
    fn without_bucket<T>(&self, step: impl FnOnce() -> T) -> T {
        fs::rename(self.path("bucket"), self.path("away")).unwrap();
        fs::create_dir_all(self.path("bucket")).unwrap();
        let result = step();

        fs::remove_dir_all(self.path("bucket")).unwrap();
        fs::rename(self.path("away"), self.path("bucket")).unwrap();
        result
    }

    fn dry_run(&self) -> String {
        format!(
            "restore --set remote.log.storage.system.enable=true --set {} --dry-run",
            self.store()
        )
    }

    /// The keys that contain `part`.
    fn keys(&self, part: &str) -> Vec<String> {
        let bucket = self.path("bucket");
        let paths = files(Path::new(&bucket)).into_keys();
        let keys = paths.map(|path| path.display().to_string().replace(&bucket, ""));
        keys.filter(|key| key.contains(part) && !key.contains("/.")).collect()
    }

    /// Whether an object under `directory` contains `text`.
    fn has(&self, directory: &str, text: &str) -> bool {
        let objects = files(&self.root.path().join("bucket").join(CLUSTER_ID).join(directory));
        let is_complete =
            |path: &Path| !path.file_name().unwrap().to_string_lossy().starts_with('.');
        objects
            .iter()
            .any(|(path, bytes)| is_complete(path) && String::from_utf8_lossy(bytes).contains(text))
    }

    /// Creates a topic of which `count` records are tiered.
    fn fill(&self, cli: &Cli, topic: &str, count: usize) {
        let configs = "--config remote.storage.enable=true --config internal.segment.bytes=1000";
        cli.run(&format!("topic create {topic} --partitions 1 {configs}")).unwrap();
        for _ in 0..=count {
            cli.run_with_input(&format!("produce {topic}"), &"x".repeat(900)).unwrap();
        }

        let plan = format!("{} --life {} --topic {topic}", self.dry_run(), life_of(cli));
        wait_until("the copies", || cli.json(&plan).is_ok_and(|plan| end_offset(&plan) == count));
    }
}

fn life_of(cli: &Cli) -> String {
    cli.json("cluster metadata /life").unwrap()["id"].as_str().unwrap().to_owned()
}

fn end_offset(plan: &Value) -> Value {
    plan["topics"][0]["partitions"][0]["end_offset"].clone()
}

fn register(cli: &Cli, name: &str) {
    let schema = json!({ "type": "record", "name": name, "fields": [] });
    cli.run_with_input(&format!("schema register {name}-value -"), &schema.to_string()).unwrap();
}

fn commit(cli: &Cli, group: &str) {
    let line = format!("group reset-offsets {group} --topic orders:0 --to-offset 1 --execute");
    wait_until("a commit", || cli.run(&line).is_ok());
}

fn wait_for_sample(node: &Node, sample: &str) {
    let line = node.wait_for_log(&["metrics are on http://"]);
    let admin = line.split_once("http://").unwrap().1.split('/').next().unwrap().parse().unwrap();
    wait_until(sample, || {
        testkit::http::get(admin, "/metrics", "").unwrap().lines().any(|line| line == sample)
    });
}

/// The message with which the node's controller listener refuses a takeover.
fn refusal_of_direct_takeover(node: &Node) -> String {
    let Endpoint { host, port } = node.controller_address().parse().unwrap();
    let (options, request) = (
        ConnectionOptions::default(),
        ManageRecoveryRequest { take_over: true, ..Default::default() },
    );

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let response = runtime.block_on(async {
        let connection = Connection::open(&Tcp, &host, port, &options).await.unwrap();
        connection.call(&request).await.unwrap()
    });
    response.error_message.unwrap()
}

#[test]
fn restore_asks_which_life_is_meant() {
    let site = Site::new();
    let (real, cli) = site.start("real");
    site.fill(&cli, "orders", 3);
    let real_life = life_of(&cli);
    drop(real);

    let (_stray, cli) = site.start("stray");
    site.fill(&cli, "orders", 1);
    register(&cli, "Click");
    wait_until("the snapshot", || site.has("schemas", "Click"));

    let dry_run = site.dry_run();
    assert_fails(&cli, &dry_run, 2, &["--life takes one of", &real_life, &life_of(&cli)]);
    assert_fails(&cli, &format!("{dry_run} --life unnamed"), 3, &["has no objects"]);
    let plan = cli.json(&format!("{dry_run} --life {real_life}")).unwrap();
    assert_eq!(end_offset(&plan), 3);
    assert!(plan["schemas"].is_null(), "{plan}");
}

#[test]
fn lost_logs_erase_no_upload() {
    let site = Site::new();
    let (node, cli) = site.start("node");
    site.fill(&cli, "orders", 2);
    register(&cli, "Order");
    commit(&cli, "billing");
    wait_until("the uploads", || site.has("schemas", "Order") && site.has("groups", "billing"));
    drop(node);

    fs::remove_dir_all(site.path("node/logs")).unwrap();
    let (node, cli) = site.start("node");
    node.wait_for_log(&["loaded schemas from the object store"]);
    register(&cli, "Click");
    let ids = column(&cli.json("schema list").unwrap(), "/id");
    assert!(ids[0].as_i64() > Some(100_000) && ids[1] == 1, "{ids}");

    // One of these shares the partition of `__consumer_offsets` with the lost group.
    for group in ["dashboard-1", "dashboard-2"] {
        commit(&cli, group);
    }
    node.wait_for_log(&["offsets that the cluster has lost", "billing"]);
    wait_for_sample(&node, "ottla_remote_lost_offsets_groups 1");
    let expected = json!(["billing", "dashboard-1", "dashboard-2"]);
    wait_until("an upload with all groups", || {
        site.keys("/groups/").len() == 2
            && cli
                .json(&site.dry_run())
                .is_ok_and(|plan| column(&plan["groups"], "/group") == expected)
    });
}

#[test]
fn schema_ids_stay_unique_while_the_snapshot_is_out_of_reach() {
    let site = Site::new();
    let (node, cli) = site.start("node");
    site.fill(&cli, "orders", 1);
    register(&cli, "Order");
    wait_until("the snapshot", || site.has("schemas", "Order"));
    drop(node);
    fs::remove_dir_all(site.path("node/logs")).unwrap();

    // The subject's first version is taken again, by another schema.
    let (node, cli) = site.without_bucket(|| {
        let (node, cli) = site.start("node");
        let schema = json!({ "type": "record", "name": "Later", "fields": [] }).to_string();
        cli.run_with_input("schema register Order-value -", &schema).unwrap();
        (node, cli)
    });

    node.wait_for_log(&["loaded schemas from the object store"]);
    assert!(cli.run("schema show --id 1").unwrap().contains("\"Order\""));
    let ids = column(&cli.json("schema list").unwrap(), "/id");
    assert!(ids[0].as_i64() > Some(100_000), "{ids}");
}

#[test]
fn schema_ids_are_consecutive_until_a_record_is_discarded() {
    let site = Site::new();
    site.on_disks("node", &format!("format -t {CLUSTER_ID}"));
    let start = || site.start_without_store("node");
    let ids = |cli: &Cli| column(&cli.json("schema list").unwrap(), "/id");
    let (node, cli) = start();
    register(&cli, "A");
    drop(node);
    let (node, cli) = start();
    register(&cli, "Blost");
    cli.run("schema compatibility --set FULL").unwrap();
    assert_eq!(ids(&cli), json!([1, 2]));

    let segment = site.path("node/logs/_schemas-0/00000000000000000000.log");
    let mut bytes = fs::read(&segment).unwrap();
    let at = bytes.windows(5).position(|window| window == b"Blost").unwrap();
    bytes[at] ^= 1;
    fs::write(&segment, bytes).unwrap();
    assert!(cli.run("cluster scrub").is_err());
    wait_until("the discarded record", || {
        cli.json("topic discard-damage _schemas --execute")
            .is_ok_and(|done| done["damage"] != json!([]))
    });
    drop(node);

    let (_node, cli) = start();
    register(&cli, "C");
    let ids = ids(&cli);
    assert!(ids[0] == 1 && ids[1].as_i64() > Some(100_000), "{ids}");
}

#[test]
fn short_log_of_a_sole_replica_skips_schema_ids() {
    let site = Site::new();
    site.on_disks("node", &format!("format -t {CLUSTER_ID}"));
    let (node, cli) = site.start_without_store("node");
    let segment = site.path("node/logs/_schemas-0/00000000000000000000.log");
    register(&cli, "A");
    let length = fs::metadata(&segment).unwrap().len();
    register(&cli, "B");
    node.stop();
    fs::File::options().write(true).open(&segment).unwrap().set_len(length).unwrap();

    let (node, _) = site.start_without_store("node");
    node.wait_for_log(&["skipping schema ids"]);
    wait_until("the margin", || fs::metadata(&segment).unwrap().len() > length);
    node.stop();

    let (_node, cli) = site.start_without_store("node");
    register(&cli, "C");
    let ids = column(&cli.json("schema list").unwrap(), "/id");
    assert!(ids[0] == 1 && ids[1].as_i64() > Some(100_000), "{ids}");
}

#[test]
fn empty_mount_point_of_a_store_without_an_id_skips_schema_ids() {
    let site = Site::new();
    let (node, cli) = site.start("node");
    register(&cli, "A");
    wait_until("the first snapshot", || site.has("schemas", "A-value"));
    node.stop();
    let (disk, copy) = (site.path("node"), site.path("copy"));
    assert!(Command::new("cp").args(["-a", &disk, &copy]).status().unwrap().success());

    let (node, cli) = site.start("node");
    register(&cli, "B");
    wait_until("the second snapshot", || site.has("schemas", "B-value"));
    drop(node);
    fs::remove_dir_all(&disk).unwrap();
    fs::rename(&copy, &disk).unwrap();

    let (node, cli) = site.without_bucket(|| {
        let (node, cli) = site.start("node");
        register(&cli, "C");
        wait_until("the third snapshot", || site.has("schemas", "C-value"));
        (node, cli)
    });

    node.wait_for_log(&["loaded schemas from the object store"]);
    let ids = column(&cli.json("schema list").unwrap(), "/id");
    assert!(ids[0] == 1 && ids[1] == 2 && ids[2].as_i64() > Some(100_000), "{ids}");
}

#[test]
fn rollback_to_before_a_topic_hides_none_of_its_objects() {
    let site = Site::new();
    let (node, cli) = site.start("node");
    site.fill(&cli, "orders", 2);
    drop(node);
    let (disk, snapshot) = (site.path("node"), site.path("snapshot"));
    assert!(Command::new("cp").args(["-a", &disk, &snapshot]).status().unwrap().success());

    let (node, cli) = site.start("node");
    site.fill(&cli, "refunds", 3);
    register(&cli, "Order");
    commit(&cli, "billing");
    wait_until("the uploads", || site.has("schemas", "Order") && site.has("groups", "billing"));
    drop(node);
    fs::remove_dir_all(&disk).unwrap();
    fs::rename(&snapshot, &disk).unwrap();

    // The schemas return without a request.
    let (node, cli) = site.start("node");
    node.wait_for_log(&["loaded schemas from the object store"]);
    register(&cli, "Click");
    let ids = column(&cli.json("schema list").unwrap(), "/id");
    assert!(ids[0].as_i64() > Some(100_000) && ids[1] == 1, "{ids}");

    // The two groups cover both partitions of the offsets topic.
    commit(&cli, "dashboard-1");
    commit(&cli, "dashboard-2");
    node.wait_for_log(&["offsets that the cluster has lost", "billing"]);

    site.fill(&cli, "refunds", 1);
    let plan_of = |topic: &str| cli.json(&format!("{} --topic={topic}", site.dry_run())).unwrap();
    let latest = plan_of("refunds");
    let older = latest["topics"][0]["superseded"][0].as_str().unwrap();
    assert_eq!(end_offset(&plan_of(older)), 3);
}

#[test]
fn new_store_gets_every_upload() {
    let site = Site::new();
    let (_node, cli) = site.start("node");
    site.fill(&cli, "orders", 2);
    register(&cli, "Order");
    commit(&cli, "billing");
    let is_uploaded = || site.has("schemas", "Order") && site.has("groups", "billing");
    wait_until("the uploads", is_uploaded);

    fs::rename(site.path("bucket"), site.path("lost")).unwrap();
    fs::create_dir_all(site.path("bucket")).unwrap();
    cli.run("cluster forget-store --execute").unwrap();

    wait_until("the uploads in the new store", is_uploaded);
}

#[test]
fn forgetting_a_store_names_its_deleted_topics() {
    let site = Site::new();
    let (_node, cli) = site.start("node");
    site.fill(&cli, "orders", 2);
    cli.run("topic delete orders").unwrap();

    site.without_bucket(|| {
        let plan = cli.json("cluster forget-store").unwrap();
        assert_eq!(plan["deleted_topics"], json!(["orders"]));
    });
}

#[test]
fn recovered_copy_takes_the_store_over_only_from_a_stopped_original() {
    let site = Site::new();
    let (original, cli) = site.start("original");
    site.fill(&cli, "orders", 2);
    wait_until("the heartbeat", || !site.keys(".heartbeat").is_empty());
    let (original_life, backup) = (life_of(&cli), site.path("backup"));
    cli.run(&format!("cluster backup {backup}")).unwrap();

    let (spare, cli) = site.recover("spare", &backup);
    assert_eq!(cli.json("cluster metadata /life").unwrap()["ancestors"], json!([original_life]));

    // Only the recovered life has leader epochs of a million.
    let is_written = || !site.keys("/manifest/0001").is_empty();
    assert_fails(&cli, "cluster recovery take-over", 1, &["may still run"]);
    assert!(refusal_of_direct_takeover(&spare).contains("Only a broker"));
    assert!(!is_written(), "{:?}", site.keys("/manifest/"));

    drop(original);
    site.without_bucket(|| assert_fails(&cli, "cluster recovery finish", 1, &["forget-store"]));
    wait_until("the takeover", || cli.run("cluster recovery take-over").is_ok());
    assert_eq!(cli.json("cluster recovery").unwrap()["awaits_takeover"], false);
    wait_until("a manifest of the recovered life", is_written);

    let spare_life = life_of(&cli);
    drop(spare);
    let (_second, cli) = site.recover("second", &backup);
    wait_until("the second takeover", || cli.run("cluster recovery take-over").is_ok());
    let ancestors = &cli.json("cluster metadata /life").unwrap()["ancestors"];
    assert_eq!(*ancestors, json!([original_life, spare_life]));
}

#[test]
fn remote_logs_are_found_after_a_recovery_that_was_finished_in_another_store() {
    let site = Site::new();
    let (node, cli) = site.start("node");
    let backup = site.path("backup");
    cli.run(&format!("cluster backup {backup}")).unwrap();
    site.fill(&cli, "orders", 2);
    drop(node);

    fs::remove_dir_all(site.path("node/metadata")).unwrap();
    site.without_bucket(|| {
        let (_node, cli) = site.recover("node", &backup);
        wait_until("the adoption", || cli.run("cluster recovery adopt orders").is_ok());
        cli.run("cluster recovery finish").unwrap();
    });

    let _node = site.start("node");
    wait_until("a manifest of the recovered life", || !site.keys("/manifest/0001").is_empty());
}
