//! Replicas that lose files or bytes, or cannot be written. The intact copies win, and the partition stays available.

use std::{fs, os::unix::fs::FileExt as _, path::Path, sync::Arc};

use protocol::ErrorCode;
use simdisk::SimDisk;
use storage::disk::Disk as _;

use crate::{
    client::Topic,
    cluster::{
        self, create_on, leader_and_isr, produce, produce_until_acknowledged, wait_for,
        wait_for_brokers, wait_for_isr,
    },
    level_5_data::read_from,
    node::{Host, TestNode, files},
    restored_disks::{hosts, keyed},
};

const BROKERS: [i32; 3] = [11, 12, 13];
const SMALL_SEGMENTS: (&str, &str) = ("internal.segment.bytes", "1024");

/// Flips bits in the first place of a log that has these bytes.
pub(crate) fn flip(log: &Path, text: &[u8], mask: u8) {
    let find =
        |path| Some((fs::read(&path).ok()?.windows(text.len()).position(|it| it == text)?, path));
    let (at, path) = files(log, ".log").into_iter().find_map(find).unwrap();
    fs::File::options()
        .write(true)
        .open(path)
        .unwrap()
        .write_all_at(&[text[0] ^ mask], at as u64)
        .unwrap();
}

/// One partition with 45 records on three brokers, of which the first leads.
struct Replicas {
    _controller: TestNode,
    brokers: Vec<TestNode>,
    topic: Topic,
    values: Vec<String>,
}

impl Replicas {
    async fn start(hosts: Vec<Host>, configs: &[(&str, &str)]) -> Self {
        let mut brokers = cluster::start(hosts).await;
        let _controller = brokers.remove(0);
        wait_for_brokers(&brokers[0], &BROKERS).await;
        let configs = [configs, &[("min.insync.replicas", "2")]].concat();
        let topic = create_on(&brokers[0], "t", &[&BROKERS], &configs).await;
        let values = Vec::from_iter((0..45).map(|it| format!("value-{it:02}")));
        produce_until_acknowledged(&brokers[0], &topic, 0, &values[0]).await;
        let mut client = brokers[0].connect().await;
        for (key, value) in values.iter().enumerate().skip(1) {
            client.append(&topic, keyed(&key.to_string(), Some(value))).await;
        }
        Self { _controller, brokers, topic, values }
    }

    /// Stops the leader last and starts it first, so that it would lead again. `change` gets each replica's directory.
    async fn restart(&mut self, is_clean: bool, change: impl Fn(usize, &Path)) {
        let mut hosts = Vec::new();
        while let Some(broker) = self.brokers.pop() {
            hosts.insert(0, if is_clean { broker.stop().await } else { broker.kill().await });
        }
        for (index, host) in hosts.into_iter().enumerate() {
            change(index, &host.log_dir().join("t-0"));
            self.brokers.push(host.start().await);
        }
    }

    async fn leader(&self) -> Option<&TestNode> {
        let (leader, _) = leader_and_isr(&self.brokers[1], &self.topic, 0).await?;
        self.brokers.get(BROKERS.iter().position(|it| *it == leader)?)
    }

    async fn expect_all_records(&self) {
        wait_for("all records are served", async || {
            let (values, error) = read_from(self.leader().await?, &self.topic, 0).await;
            (error == ErrorCode::None && values.starts_with(&self.values)).then_some(())
        })
        .await;
    }

    async fn expect_repair(&self) {
        self.expect_all_records().await;
        wait_for_isr(&self.brokers[1], &self.topic, 0, &BROKERS).await;
        wait_for("the replicas have the same size", async || {
            let size = |it: &TestNode| it.log_size("t", 0);
            self.brokers.iter().all(|it| size(it) == size(&self.brokers[0])).then_some(())
        })
        .await;
        self.expect_all_records().await;
    }
}

#[tokio::test]
async fn leader_gets_back_a_segment_that_was_deleted_with_the_checksums() {
    for (policy, segment) in [("delete", 0), ("compact", 1)] {
        let mut replicas =
            Replicas::start(hosts(3, &[]), &[SMALL_SEGMENTS, ("cleanup.policy", policy)]).await;
        replicas
            .restart(true, |index, log| {
                let deleted = [files(log, ".log").remove(segment), log.join("partition.checksums")];
                deleted.iter().filter(|_| index == 0).for_each(|it| fs::remove_file(it).unwrap());
            })
            .await;
        replicas.expect_repair().await;
    }
}

#[tokio::test]
async fn followers_refuse_a_leader_whose_files_agree_on_an_earlier_end() {
    let mut replicas = Replicas::start(hosts(3, &[]), &[SMALL_SEGMENTS]).await;
    replicas
        .restart(true, |index, log| {
            if index > 0 {
                return;
            }
            let last = files(log, ".log").pop().unwrap();
            let end: i64 = last.file_stem().unwrap().to_str().unwrap().parse().unwrap();
            fs::write(last, []).unwrap();
            fs::remove_file(log.join("partition.checksums")).unwrap();
            for name in ["recovery-point-offset-checkpoint", "replication-offset-checkpoint"] {
                fs::write(log.with_file_name(name), format!("0\n1\nt 0 {end}\n")).unwrap();
                fs::remove_file(log.with_file_name(format!("{name}.checksum"))).unwrap();
            }
        })
        .await;
    replicas.expect_repair().await;
    assert!(
        replicas
            .brokers
            .iter()
            .any(|it| it.log().to_string().contains("the leader lacks committed records"))
    );
}

#[tokio::test]
async fn crash_of_all_replicas_keeps_the_batches_after_their_damage() {
    let mut replicas = Replicas::start(hosts(3, &[]), &[]).await;
    replicas.restart(false, |index, log| flip(log, format!("value-{index}5").as_bytes(), 1)).await;
    replicas.expect_repair().await;
}

#[tokio::test]
async fn compacted_log_that_is_damaged_on_all_replicas_is_repaired() {
    let configs =
        [SMALL_SEGMENTS, ("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")];
    let mut replicas = Replicas::start(hosts(3, &["log.cleaner.backoff.ms=50"]), &configs).await;
    for broker in &replicas.brokers {
        wait_for("the cleaner has passed the damage", async || {
            let text =
                fs::read_to_string(broker.host().log_dir().join("cleaner-offset-checkpoint"))
                    .ok()?;
            text.split_whitespace().last()?.parse::<i64>().ok().filter(|it| *it > 25)
        })
        .await;
    }
    replicas.restart(true, |index, log| flip(log, format!("value-{index}5").as_bytes(), 1)).await;
    replicas.expect_repair().await;
}

#[tokio::test]
async fn unreadable_block_is_repaired_once_there_is_space_beyond_the_reserve() {
    let (disk, mut hosts) = (SimDisk::new(1), hosts(3, &["ottla.log.dir.free.bytes.min=1000000"]));
    hosts[1].set_disk(Arc::new(disk.clone()));
    cluster::format(&hosts[1..2]);
    let replicas = Replicas::start(hosts, &[SMALL_SEGMENTS]).await;
    let (first, topic) = (&replicas.brokers[0], &replicas.topic);
    let segment = first.partition_dir("t", 0).join(format!("{:020}.log", 0));
    disk.limit_free_space(2_000_000);
    disk.make_unreadable(&segment, 600).unwrap();
    replicas.expect_all_records().await;
    first.log().wait_for_line(&["the repair lacks free space"]).await;
    wait_for_isr(first, topic, 0, &BROKERS[1..]).await;
    disk.restore_capacity();
    wait_for_isr(first, topic, 0, &BROKERS).await;
    disk.read_uncached(&segment, &mut [0; 1024], 0).unwrap();
}

#[tokio::test]
async fn leader_whose_directory_is_gone_hands_over() {
    let replicas = Replicas::start(hosts(3, &[]), &[SMALL_SEGMENTS]).await;
    let first = &replicas.brokers[0];
    fs::rename(first.partition_dir("t", 0), first.host().log_dir().with_file_name("gone")).unwrap();
    wait_for("a write that needs a new segment succeeds", async || {
        let response = produce(
            replicas.leader().await?,
            &replicas.topic,
            0,
            &"x".repeat(900),
            std::time::Duration::from_secs(5),
        )
        .await;
        response.error_code.is_none().then_some(())
    })
    .await;
    replicas.expect_all_records().await;
}

#[tokio::test]
async fn last_replica_of_a_reassignment_is_repaired_before_the_others_go() {
    let replicas = Replicas::start(hosts(3, &[]), &[SMALL_SEGMENTS]).await;
    let last = &replicas.brokers[1];
    flip(&last.partition_dir("t", 0), b"value-07", 1);
    crate::reassignment::reassign(last, "t", Some(&[12])).await.unwrap();
    wait_for_isr(last, &replicas.topic, 0, &[12]).await;
    replicas.expect_all_records().await;
}
