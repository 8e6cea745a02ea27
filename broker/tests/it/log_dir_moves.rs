//! AlterReplicaLogDirs and `cordoned.log.dirs`, on a node with the log directories `a` and `b`.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use client::{
    Admin, Cluster, ClusterOptions, ConfigResource, Endpoint, Env, Error, NewTopic,
    admin::ConfigChange,
};
use protocol::{BrokerId, ErrorCode, Offset, PartitionIndex, TopicPartition};
use simdisk::{Call, SimDisk};

use crate::{
    client::{Client, Topic},
    cluster::{self, wait_for},
    node::{Host, TestNode},
    records::{batch, batch_of_size, sequenced, values},
};

const BROKER: BrokerId = BrokerId(1);
const RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
const CORDONED: &str = "cordoned.log.dirs";

/// A node with the topic `t`, whose only partition has 20 KB in `a`.
struct Fixture {
    node: TestNode,
    admin: Admin,
    client: Client,
    topic: Topic,
}

fn partition(topic: &str) -> TopicPartition {
    TopicPartition { topic: topic.into(), partition: PartitionIndex(0) }
}

/// The directories of topic `t` in a log directory, including those of moves and deletions.
fn logs_in(dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(dir).unwrap().map(Result::unwrap);
    let names = entries.map(|entry| entry.file_name().into_string().unwrap());
    names.filter(|name| name.starts_with("t-")).collect()
}

async fn admin_of(node: &TestNode) -> Admin {
    let bootstrap =
        vec![Endpoint { host: "127.0.0.1".to_owned(), port: node.host().broker_port() }];
    Admin::new(Cluster::connect(Env::system(), bootstrap, ClusterOptions::default()).await.unwrap())
}

impl Fixture {
    async fn start(mut host: Host) -> Self {
        let dirs = ["a", "b"].map(|name| host.log_dir().join(name).display().to_string());
        host.set(&format!("log.dirs={}", dirs.join(",")));
        let node = host.start().await;
        let mut client = node.connect().await;
        let topic = client.create_topic("t", 1, &[("internal.segment.bytes", "5000")]).await;
        for _ in 0..10 {
            client.append(&topic, batch_of_size(2000)).await;
        }
        Self { admin: admin_of(&node).await, node, client, topic }
    }

    async fn restart_after_kill(self) -> Self {
        let node = self.node.kill().await.start().await;
        Self { admin: admin_of(&node).await, client: node.connect().await, node, topic: self.topic }
    }

    fn path(&self, dir: &str) -> PathBuf {
        self.node.host().log_dir().join(dir)
    }

    async fn configure(&self, change: ConfigChange) -> Result<(), Error> {
        let changes = BTreeMap::from([(ConfigResource::Broker(BROKER), vec![change])]);
        self.admin.incremental_alter_configs(&changes, false).await.unwrap().pop_first().unwrap().1
    }

    async fn request(&self, topic: &str, dir: &str) -> Result<(), Error> {
        let targets = BTreeMap::from([(partition(topic), self.path(dir).display().to_string())]);
        self.admin.alter_replica_log_dirs(BROKER, &targets).await.unwrap().pop_first().unwrap().1
    }

    async fn refusal(&self, topic: &str, dir: &str) -> (ErrorCode, String) {
        let error = self.request(topic, dir).await.unwrap_err();
        (error.code().unwrap(), error.to_string())
    }

    /// Starts a move to `b` that a rate of 0 holds up, and waits for its future directory.
    async fn start_paused_move(&self) {
        self.configure(ConfigChange::set(RATE, "0")).await.unwrap();
        self.request("t", "b").await.unwrap();
        wait_for("the copy exists", async || (self.logs_in("b").len() == 1).then_some(())).await;
    }

    /// Each replica as (directory index, is future, offset lag).
    async fn replicas(&self) -> Vec<(usize, bool, i64)> {
        let mut replicas = Vec::new();
        let dirs = self.admin.describe_log_dirs(BROKER, None).await.unwrap();
        for (at, dir) in dirs.iter().enumerate() {
            let logs = dir.topics.iter().flat_map(|topic| &topic.partitions);
            replicas.extend(logs.map(|log| (at, log.is_future_key, log.offset_lag)));
        }
        replicas
    }

    fn logs_in(&self, dir: &str) -> Vec<String> {
        logs_in(&self.path(dir))
    }

    /// Waits until no move is left, and the directories hold exactly these logs.
    async fn wait_for_logs(&self, in_a: &[&str], in_b: &[&str]) {
        wait_for("only the current log is left", async || {
            let is_moving = self.replicas().await.iter().any(|(_, is_future, _)| *is_future);
            (!is_moving && self.logs_in("a") == in_a && self.logs_in("b") == in_b).then_some(())
        })
        .await;
    }

    async fn record_count(&mut self) -> usize {
        let mut count = 0;
        loop {
            let data = self.client.fetch(&self.topic, i64::try_from(count).unwrap()).await;
            assert_eq!(data.error_code, ErrorCode::None);
            count += values(data.records.as_ref()).len();
            if i64::try_from(count).unwrap() == data.high_watermark.0 {
                return count;
            }
        }
    }
}

#[tokio::test]
async fn throttled_move_resumes_after_a_kill_and_keeps_the_producer_state() {
    let mut fixture = Fixture::start(Host::new(&[])).await;
    let producer = fixture.client.producer_id().await;
    fixture.start_paused_move().await;
    assert_eq!(fixture.client.append(&fixture.topic, sequenced(producer, 0, 0)).await, Offset(10));
    assert_eq!(fixture.replicas().await, [(0, false, 0), (1, true, 11)]);

    let mut fixture = fixture.restart_after_kill().await;
    fixture.configure(ConfigChange::delete(RATE)).await.unwrap();
    fixture.wait_for_logs(&[], &["t-0"]).await;
    assert_eq!(fixture.client.append(&fixture.topic, batch(&["moved"])).await, Offset(11));

    let mut fixture = fixture.restart_after_kill().await;
    let retried = fixture.client.append(&fixture.topic, sequenced(producer, 0, 0)).await;
    assert_eq!((retried, fixture.record_count().await), (Offset(10), 12));
}

#[tokio::test]
async fn cancellation_cordon_and_deletion_each_remove_the_copy() {
    let mut fixture = Fixture::start(Host::new(&[])).await;
    fixture.start_paused_move().await;
    fixture.request("t", "a").await.unwrap();
    fixture.wait_for_logs(&["t-0"], &[]).await;

    fixture.start_paused_move().await;
    let b = fixture.path("b").display().to_string();
    fixture.configure(ConfigChange::set(CORDONED, b)).await.unwrap();
    fixture.wait_for_logs(&["t-0"], &[]).await;
    fixture.configure(ConfigChange::delete(CORDONED)).await.unwrap();
    assert_eq!(fixture.record_count().await, 10);

    fixture.start_paused_move().await;
    fixture.admin.delete_topics_by_id(&[fixture.topic.id]).await.unwrap();
    fixture.wait_for_logs(&[], &[]).await;
}

#[tokio::test]
async fn bad_targets_are_refused_with_the_reason() {
    let disk = SimDisk::new(1);
    let mut fixture = Fixture::start(Host::with_disk(Arc::new(disk.clone()), &[])).await;
    assert_eq!(fixture.refusal("t", "c").await.0, ErrorCode::LogDirNotFound);
    assert_eq!(fixture.refusal("unknown", "b").await.0, ErrorCode::UnknownTopicOrPartition);

    fixture.configure(ConfigChange::set(CORDONED, "*")).await.unwrap();
    let (code, reason) = fixture.refusal("t", "b").await;
    assert!(code == ErrorCode::InvalidReplicaAssignment && reason.contains("cordoned"), "{reason}");
    fixture.configure(ConfigChange::delete(CORDONED)).await.unwrap();

    // Partition `other-0` is created in `b`, whose sync then fails.
    let other = fixture.client.create_topic("other", 1, &[("flush.messages", "1")]).await;
    let measured = async |admin: &Admin, is_full| {
        wait_for("the free space is measured", async || {
            let dirs = admin.describe_log_dirs(BROKER, None).await.unwrap();
            ((dirs[1].usable_bytes < 20_000) == is_full).then_some(())
        })
        .await;
    };
    disk.limit_free_space(10_000);
    measured(&fixture.admin, true).await;
    let (code, reason) = fixture.refusal("t", "b").await;
    assert!(code == ErrorCode::KafkaStorageError && reason.contains("free space"), "{reason}");
    disk.restore_capacity();
    measured(&fixture.admin, false).await;

    fixture.client.append(&other, batch(&["synced"])).await;
    disk.fail_after(Call::Sync, 0);
    fixture.client.produce(&other, batch(&["lost"])).await;
    // A periodic checkpoint of `a` may have taken the failure instead.
    let (code, reason) = fixture.refusal("t", "b").await;
    assert!(code == ErrorCode::KafkaStorageError && reason.contains("is offline"), "{reason}");
    assert!(fixture.replicas().await.iter().all(|(_, is_future, _)| !is_future));
}

#[tokio::test]
async fn cordoned_directories_receive_no_new_replicas() {
    let mut fixture = Fixture::start(Host::new(&[])).await;
    let [a, b, c] = ["a", "b", "c"].map(|dir| fixture.path(dir).display().to_string());
    for invalid in [c, format!("*,{a}")] {
        let error = fixture.configure(ConfigChange::set(CORDONED, invalid)).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::InvalidConfig), "{error}");
    }
    fixture.configure(ConfigChange::set(CORDONED, b)).await.unwrap();
    fixture.client.create_topic("more", 2, &[]).await;
    assert_eq!(fixture.replicas().await, [(0, false, 0); 3]);
    let dirs = fixture.admin.describe_log_dirs(BROKER, None).await.unwrap();
    assert_eq!([dirs[0].is_cordoned, dirs[1].is_cordoned], [false, true]);

    // The controller learns of listed directories from the heartbeat.
    fixture.configure(ConfigChange::append(CORDONED, a)).await.unwrap();
    let refusal = wait_for("topics are refused", async || {
        let created = fixture.admin.create_topics(&[NewTopic::new("refused")], true).await;
        created.unwrap().pop_first().unwrap().1.err()
    });
    assert!(refusal.await.to_string().contains("log directories cordoned"));
}

#[tokio::test]
async fn reassignment_uses_the_preferred_directory_and_removes_a_moving_replica() {
    let mut hosts = cluster::three_hosts(&[&format!("{RATE}=0")]);
    let dirs = ["a", "b"].map(|name| hosts[1].log_dir().join(name));
    hosts[1].set(&format!("log.dirs={},{}", dirs[0].display(), dirs[1].display()));
    cluster::format(&hosts);
    let nodes = cluster::start(hosts).await;
    cluster::wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    cluster::create_on(&nodes[0], "t", &[&[1]], &[]).await;
    let admin = admin_of(&nodes[0]).await;
    let request = async |dir: &Path| {
        let targets = BTreeMap::from([(partition("t"), dir.display().to_string())]);
        let results = admin.alter_replica_log_dirs(BrokerId(2), &targets).await.unwrap();
        results[&partition("t")].as_ref().err().and_then(Error::code)
    };
    let reassign = async |replicas: &[i32]| {
        let replicas = replicas.iter().copied().map(BrokerId).collect();
        let targets = BTreeMap::from([(partition("t"), Some(replicas))]);
        let results = admin.alter_partition_reassignments(&targets, Default::default()).await;
        results.unwrap().pop_first().unwrap().1.unwrap();
    };
    let wait_for_logs = async |counts: [usize; 2]| {
        let found = || dirs.each_ref().map(|dir| logs_in(dir).len());
        wait_for("broker 2 has the expected logs", async || (found() == counts).then_some(()))
            .await;
    };

    wait_for("broker 2 knows the topic", async || {
        (request(&dirs[1]).await == Some(ErrorCode::ReplicaNotAvailable)).then_some(())
    })
    .await;
    reassign(&[1, 2]).await;
    // Without the request, the first of two empty directories is chosen.
    wait_for_logs([0, 1]).await;
    wait_for("the move starts", async || request(&dirs[0]).await.is_none().then_some(())).await;
    wait_for_logs([1, 1]).await;
    reassign(&[1]).await;
    wait_for_logs([0, 0]).await;
}
