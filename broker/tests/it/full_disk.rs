//! A full disk on one of three brokers: writes to it are rejected or delayed, its records stay
//! readable, and the other brokers keep serving.

use std::{
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use protocol::ErrorCode;
use simdisk::SimDisk;
use storage::disk::{Disk, Entry, File, Lock, Mode, Space};
use store::{Batch, Durability, Order, RocksStores, Store, Stores};

use crate::{
    client::Topic,
    cluster::{
        self, create_on, leader_and_isr, produce, produce_until_acknowledged, read, wait_for,
        wait_for_brokers, wait_for_isr, wait_for_new_leader,
    },
    node::TestNode,
};

/// The timeout of a produce request that is expected to be rejected immediately.
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);

/// No test lasts this long, so only a follower's own report can shrink the ISR.
const ENDLESS_LAG: &str = "replica.lag.time.max.ms=3600000";

/// Starts three nodes, with the logs of node 2 on the returned simulated disk.
async fn start_with_sim_disk(settings: &[&str]) -> (Vec<TestNode>, SimDisk) {
    let disk = SimDisk::new(1);
    let mut hosts = cluster::three_hosts(settings);
    hosts[1].set_disk(Arc::new(disk.clone()));
    cluster::format(&hosts);
    let nodes = cluster::start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    (nodes, disk)
}

/// Creates three partitions with three replicas each, led by brokers 1, 2 and 3.
async fn create_three_partitions(nodes: &[TestNode]) -> Topic {
    let replicas: [&[i32]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];
    let topic = create_on(&nodes[0], "t", &replicas, &[("min.insync.replicas", "2")]).await;
    for (index, leader) in (0..).zip(nodes) {
        produce_until_acknowledged(leader, &topic, index, "before").await;
    }
    topic
}

/// Asserts that every partition regains a full ISR and accepts writes on the given leader.
async fn assert_healed(nodes: &[TestNode], topic: &Topic, leaders: [usize; 3]) {
    for (index, leader) in (0..).zip(leaders) {
        let leader = &nodes[leader - 1];
        wait_for_isr(&nodes[0], topic, index, &[1, 2, 3]).await;
        produce_until_acknowledged(leader, topic, index, "after").await;
        let values = read(leader, topic, index).await;
        assert_eq!(values.first().map(String::as_str), Some("before"));
        assert_eq!(values.last().map(String::as_str), Some("after"));
    }
    nodes.iter().for_each(|node| node.log().assert_no_fencing());
}

#[tokio::test]
async fn full_disk_blocks_writes_only_to_partitions_that_its_broker_leads() {
    let (nodes, disk) = start_with_sim_disk(&[ENDLESS_LAG]).await;
    let topic = create_three_partitions(&nodes).await;
    disk.limit_free_space(0);

    // Every attempt is rejected and leaves no partial batch. Existing records stay readable.
    for _ in 0..3 {
        let response = produce(&nodes[1], &topic, 1, "refused", SHORT_TIMEOUT).await;
        assert_eq!(response.error_code, ErrorCode::KafkaStorageError);
    }
    assert_eq!(read(&nodes[1], &topic, 1).await, ["before"]);
    nodes[1].log().wait_for_line(&["ERROR", "t-1", "storage failed", "no storage space"]).await;

    // The other leaders remove broker 2 from the ISR and continue.
    for (index, leader) in [(0, &nodes[0]), (2, &nodes[2])] {
        produce_until_acknowledged(leader, &topic, index, "during").await;
        wait_for_isr(&nodes[0], &topic, index, &[1, 3]).await;
        produce_until_acknowledged(leader, &topic, index, "without 2").await;
    }
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;

    disk.restore_capacity();
    assert_healed(&nodes, &topic, [1, 2, 3]).await;
    let values = read(&nodes[1], &topic, 1).await;
    assert!(!values.contains(&"refused".to_owned()), "{values:?}");
}

#[tokio::test]
async fn almost_full_broker_gives_up_leadership_but_keeps_following() {
    let threshold = 1_000_000;
    let settings = [format!("ottla.log.dir.free.bytes.min={threshold}")];
    let (nodes, disk) = start_with_sim_disk(&settings.each_ref().map(String::as_str)).await;
    let topic = create_three_partitions(&nodes).await;
    let alone = create_on(&nodes[0], "alone", &[&[2]], &[]).await;
    produce_until_acknowledged(&nodes[1], &alone, 0, "before").await;
    disk.limit_free_space(threshold - 1);

    // A partition with a single replica cannot move, so it rejects writes.
    let refused = wait_for("produce is refused", async || {
        let response = produce(&nodes[1], &alone, 0, "refused", SHORT_TIMEOUT).await;
        (!response.error_code.is_none()).then_some(response)
    })
    .await;
    assert_eq!(refused.error_code, ErrorCode::KafkaStorageError);
    let message = refused.error_message.unwrap();
    assert_eq!(
        message,
        "The broker's disk is almost full: produce requests are refused until space is freed."
    );
    nodes[1]
        .log()
        .wait_for_line(&["WARN", "almost full: refusing produce requests", "free="])
        .await;

    // Its replicated partition gets a new leader, and it stays in every ISR.
    assert_eq!(wait_for_new_leader(&nodes[0], &topic, 1, 2).await, 3);
    for (index, leader) in [(0, 1), (1, 3), (2, 3)] {
        produce_until_acknowledged(&nodes[leader - 1], &topic, index, "during").await;
        let (leader_id, isr) = leader_and_isr(&nodes[0], &topic, index).await.unwrap();
        assert_eq!((usize::try_from(leader_id), isr), (Ok(leader), vec![1, 2, 3]));
    }
    let response = produce(&nodes[1], &topic, 1, "misdirected", SHORT_TIMEOUT).await;
    assert_eq!(response.error_code, ErrorCode::NotLeaderOrFollower);
    disk.restore_capacity();
    nodes[1].log().wait_for_line(&["INFO", "has free space again"]).await;
    assert_healed(&nodes, &topic, [1, 3, 3]).await;
    produce_until_acknowledged(&nodes[1], &alone, 0, "after").await;
}

/// The metadata store may share the disk, and a node that cannot write metadata stops.
#[tokio::test]
async fn follower_reserves_the_last_free_space_for_metadata() {
    let threshold = 1_000_000;
    let settings = [format!("ottla.log.dir.free.bytes.min={threshold}"), ENDLESS_LAG.to_owned()];
    let (nodes, disk) = start_with_sim_disk(&settings.each_ref().map(String::as_str)).await;
    let topic = create_three_partitions(&nodes).await;
    disk.limit_free_space(threshold / 4 - 1);
    nodes[1].log().wait_for_line(&["WARN", "full: refusing all appends", "free="]).await;
    assert_eq!(wait_for_new_leader(&nodes[0], &topic, 1, 2).await, 3);
    for (index, leader) in [(0, &nodes[0]), (2, &nodes[2])] {
        produce_until_acknowledged(leader, &topic, index, "during").await;
        wait_for_isr(&nodes[0], &topic, index, &[1, 3]).await;
    }
    disk.restore_capacity();
    assert_healed(&nodes, &topic, [1, 3, 3]).await;
}

#[tokio::test]
async fn full_follower_stays_out_of_an_isr_that_is_below_the_minimum() {
    let (nodes, disk) = start_with_sim_disk(&[ENDLESS_LAG]).await;
    let topic = create_on(&nodes[0], "t", &[&[1, 2]], &[("min.insync.replicas", "2")]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "before").await;
    disk.limit_free_space(0);

    let response = produce(&nodes[0], &topic, 0, "uncommitted", Duration::from_millis(100)).await;
    assert_eq!(response.error_code, ErrorCode::RequestTimedOut);
    wait_for_isr(&nodes[0], &topic, 0, &[1]).await;
    // The follower keeps fetching at the high watermark, and fails to append each time.
    let failures = || nodes[1].log().to_string().matches("storage failed").count();
    let seen = failures();
    wait_for("the follower has retried", async || {
        let response = produce(&nodes[0], &topic, 0, "refused", SHORT_TIMEOUT).await;
        assert_eq!(response.error_code, ErrorCode::NotEnoughReplicas);
        (failures() >= seen + 3).then_some(())
    })
    .await;
    assert_eq!(read(&nodes[0], &topic, 0).await, ["before"]);

    disk.restore_capacity();
    wait_for_isr(&nodes[0], &topic, 0, &[1, 2]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "after").await;
    assert_eq!(read(&nodes[0], &topic, 0).await, ["before", "uncommitted", "after"]);
}

#[tokio::test]
async fn full_log_directory_shrinks_only_the_isr_of_its_own_partitions() {
    let mut hosts = cluster::three_hosts(&[ENDLESS_LAG]);
    let dirs = ["a", "b"].map(|name| hosts[1].log_dir().join(name));
    hosts[1].set(&format!("log.dirs={},{}", dirs[0].display(), dirs[1].display()));
    let (first, second) = (SimDisk::new(1), SimDisk::new(2));
    hosts[1].set_disk(Arc::new(TwoDisks { first, second: second.clone(), mount: dirs[1].clone() }));
    cluster::format(&hosts);
    let nodes = cluster::start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    // Broker 2 places one partition in each directory.
    let topic = create_on(&nodes[0], "t", &[&[1, 2, 3], &[1, 2, 3]], &[]).await;
    for index in 0..2 {
        produce_until_acknowledged(&nodes[0], &topic, index, "before").await;
    }
    let full = i32::from(second.exists(&dirs[1].join("t-1")).unwrap());
    second.limit_free_space(0);

    for (index, isr) in [(full, &[1, 3][..]), (1 - full, &[1, 2, 3])] {
        produce_until_acknowledged(&nodes[0], &topic, index, "during").await;
        // The leader acts on the controller's response, which may precede its next image.
        wait_for_isr(&nodes[0], &topic, index, isr).await;
    }
    second.restore_capacity();
    wait_for_isr(&nodes[0], &topic, full, &[1, 2, 3]).await;
}

/// Two disks, the second mounted at a directory of the first.
#[derive(Debug)]
struct TwoDisks {
    first: SimDisk,
    second: SimDisk,
    mount: PathBuf,
}

impl TwoDisks {
    fn disk_for(&self, path: &Path) -> &SimDisk {
        if path.starts_with(&self.mount) { &self.second } else { &self.first }
    }
}

impl Disk for TwoDisks {
    fn open(&self, path: &Path, mode: Mode) -> io::Result<Arc<dyn File>> {
        self.disk_for(path).open(path, mode)
    }

    fn rename(&self, path: &Path, to: &Path) -> io::Result<()> {
        self.disk_for(path).rename(path, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk_for(path).remove_file(path)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk_for(path).create_dir_all(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk_for(path).remove_dir_all(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<Entry>> {
        self.disk_for(path).list(path)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.disk_for(path).exists(path)
    }

    fn file_len(&self, path: &Path) -> io::Result<u64> {
        self.disk_for(path).file_len(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.disk_for(path).sync_dir(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.disk_for(path).lock(path)
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.disk_for(path).space(path)
    }
}

/// RocksDB stores whose writes fail with ENOSPC while `is_full` is set.
#[derive(Clone, Debug, Default)]
struct FillableStores {
    is_full: Arc<AtomicBool>,
}

#[derive(Debug)]
struct FillableStore {
    store: Arc<dyn Store>,
    is_full: Arc<AtomicBool>,
}

impl Stores for FillableStores {
    fn open(&self, path: &Path) -> Result<Arc<dyn Store>, store::Error> {
        let store = RocksStores::default().open(path)?;
        Ok(Arc::new(FillableStore { store, is_full: Arc::clone(&self.is_full) }))
    }

    fn destroy(&self, path: &Path) -> Result<(), store::Error> {
        RocksStores::default().destroy(path)
    }
}

impl Store for FillableStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, store::Error> {
        self.store.get(key)
    }

    fn scan(
        &self,
        range: Range<&[u8]>,
        order: Order,
        limit: usize,
    ) -> Result<Vec<store::Entry>, store::Error> {
        self.store.scan(range, order, limit)
    }

    fn write(&self, batch: Batch, durability: Durability) -> Result<(), store::Error> {
        if self.is_full.load(Ordering::Relaxed) {
            let reason = "IO error: No space left on device".to_owned();
            return Err(store::Error::Failed { operation: "write", path: "/full".into(), reason });
        }
        self.store.write(batch, durability)
    }
}

#[tokio::test]
async fn full_metadata_disk_stops_only_its_node() {
    let stores = FillableStores::default();
    let mut hosts = cluster::formatted_hosts(&[]);
    let injected = stores.clone();
    hosts[1].override_env(move |env| env.stores = Arc::new(injected.clone()));
    let mut nodes = cluster::start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let topic = create_three_partitions(&nodes).await;

    stores.is_full.store(true, Ordering::Relaxed);
    // Every node has to write this metadata change.
    create_on(&nodes[0], "meanwhile", &[&[1, 3]], &[]).await;
    let fatal_error = nodes[1].node().failed().await.to_string();
    assert!(fatal_error.contains("No space left on device"), "{fatal_error}");
    assert!(!fatal_error.contains('\n'), "expected a single line: {fatal_error}");
    let host = nodes.remove(1).stop().await;
    wait_for_brokers(&nodes[0], &[1, 3]).await;
    let leader = wait_for_new_leader(&nodes[0], &topic, 1, 2).await;
    let leader = if leader == 1 { &nodes[0] } else { &nodes[1] };
    produce_until_acknowledged(leader, &topic, 1, "without 2").await;

    stores.is_full.store(false, Ordering::Relaxed);
    nodes.insert(1, host.start().await);
    for index in 0..3 {
        wait_for_isr(&nodes[0], &topic, index, &[1, 2, 3]).await;
    }
}
