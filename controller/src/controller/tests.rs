use std::path::Path;

use client::{
    env::{SystemClock, SystemEntropy},
    net::Tcp,
};
use metadata::{MetadataVersion, RecordBatch};
use protocol::{
    Offset, Stored, Uuid,
    api::{
        broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse},
        create_topics::{CreatableTopic, CreateTopicsRequest},
    },
};
use store::{MemoryStores, RocksStores};
use tempfile::TempDir;

use super::*;
use crate::{
    Format, VoterEndpoint, VoterKey,
    format::format,
    raft::{Outcome, Proposal, Stamp},
};

const NODE: BrokerId = BrokerId(1);
const CLUSTER: &str = "test-cluster";

fn test_env(stores: impl Stores) -> ControllerEnv {
    ControllerEnv {
        stores: Arc::new(stores),
        net: Arc::new(Tcp),
        brokers: BrokerAccess::plaintext(Arc::new(Tcp)),
        clock: Arc::new(SystemClock),
        entropy: Arc::new(SystemEntropy),
        observer: Arc::new(crate::NoopObserver),
        migration_backup: Arc::new(NoMigration),
    }
}

#[derive(Debug)]
struct NoMigration;

impl MigrationBackup for NoMigration {
    fn save(&self, _file: &[u8]) -> std::io::Result<PathBuf> {
        panic!("these tests have no old metadata");
    }
}

fn format_alone(stores: &dyn Stores, dir: &Path) {
    let key = VoterKey { node_id: NODE, directory_id: Uuid([1; 16]) };
    let endpoint = VoterEndpoint { host: "127.0.0.1".into(), port: 9093 };
    let voters = [(key, endpoint)].into();
    format(stores, dir, &Format { cluster_id: CLUSTER.into(), key, voters }).unwrap();
}

fn config(dir: &Path) -> ControllerConfig {
    ControllerConfig::new(NODE, CLUSTER, dir.to_owned())
}

/// A formatted RocksDB store in a temporary directory.
struct OnDisk {
    dir: TempDir,
}

impl OnDisk {
    fn formatted() -> Self {
        let dir = tempfile::tempdir().unwrap();
        format_alone(&RocksStores::default(), dir.path());
        Self { dir }
    }

    async fn start(&self) -> Controller {
        Controller::start(config(self.dir.path()), test_env(RocksStores::default())).await.unwrap()
    }
}

/// Starts a controller on an in-memory store.
async fn in_memory(change: impl FnOnce(&mut ControllerConfig)) -> Controller {
    let stores = MemoryStores::default();
    let mut config = config(Path::new("metadata"));
    format_alone(&stores, &config.store_dir);
    change(&mut config);
    Controller::start(config, test_env(stores)).await.unwrap()
}

/// Registers and unfences a broker.
async fn join(controller: &Controller) -> BrokerEpoch {
    let registration = registration(controller, [7; 16]).await.unwrap();
    assert_eq!(registration.error_code, ErrorCode::None);
    let epoch = registration.broker_epoch;
    let heartbeat = heartbeat(controller, epoch).await;
    assert!(heartbeat.is_caught_up && !heartbeat.is_fenced, "{heartbeat:?}");
    epoch
}

async fn registration(
    controller: &Controller,
    incarnation: [u8; 16],
) -> Result<BrokerRegistrationResponse, ErrorCode> {
    let request = BrokerRegistrationRequest {
        broker_id: NODE,
        cluster_id: CLUSTER.into(),
        incarnation_id: Uuid(incarnation),
        log_dirs: vec![Uuid([2; 16])],
        listeners: vec![protocol::api::broker_registration::Listener {
            name: "PLAINTEXT".into(),
            host: "localhost".into(),
            port: 9092,
            security_protocol: 0,
        }],
        features: metadata::Feature::offered(),
        ..Default::default()
    };
    controller.register_broker(request).await
}

async fn heartbeat(controller: &Controller, epoch: BrokerEpoch) -> BrokerHeartbeatResponse {
    let request = BrokerHeartbeatRequest {
        broker_id: NODE,
        broker_epoch: epoch,
        current_metadata_offset: Offset(controller.applied_index()),
        ..Default::default()
    };
    controller.broker_heartbeat(request).await.unwrap()
}

async fn create(controller: &Controller, name: &str) -> ErrorCode {
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: 3,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    match controller.create_topics(request).await {
        Ok(response) => response.topics[0].error_code,
        Err(error) => error,
    }
}

fn topics(controller: &Controller) -> Vec<String> {
    controller.image().topics().iter().map(|topic| topic.name.to_string()).collect()
}

mod administration;
mod quorum_bootstrap;
mod three_voters;
mod voter_changes;

#[tokio::test]
async fn new_cluster_starts_with_the_bootstrap_features() {
    let controller = in_memory(|_| {}).await;
    assert!(controller.is_active());
    assert_eq!(controller.image().metadata_version(), MetadataVersion::CURRENT);
    assert_eq!(controller.leader(), Some(NODE));
    controller.shut_down().await;
}

#[tokio::test]
async fn topics_survive_a_restart() {
    let disk = OnDisk::formatted();
    let controller = disk.start().await;
    join(&controller).await;
    assert_eq!(create(&controller, "orders").await, ErrorCode::None);
    assert_eq!(create(&controller, "orders").await, ErrorCode::TopicAlreadyExists);
    let (image, term) = (controller.image(), controller.quorum().term);
    controller.shut_down().await;

    let controller = disk.start().await;
    assert_eq!(controller.image(), image);
    // KAFKA-10527: a restarted leader must be elected in a new term.
    assert!(controller.quorum().term > term);
    assert_eq!(create(&controller, "orders").await, ErrorCode::TopicAlreadyExists);
    assert_eq!(create(&controller, "payments").await, ErrorCode::None);
    assert_eq!(topics(&controller), ["orders", "payments"]);
    controller.shut_down().await;
}

#[tokio::test]
async fn snapshot_replaces_purged_entries() {
    let disk = OnDisk::formatted();
    let controller = disk.start().await;
    join(&controller).await;
    create(&controller, "before").await;
    controller.quorum.snapshot_and_purge().await;
    create(&controller, "after").await;
    let image = controller.image();
    controller.shut_down().await;

    let controller = disk.start().await;
    assert_eq!(controller.image(), image);
    assert_eq!(controller.image().digest(), image.digest());
    assert_eq!(topics(&controller), ["after", "before"]);
    assert_eq!(create(&controller, "before").await, ErrorCode::TopicAlreadyExists);
    controller.shut_down().await;
}

#[tokio::test]
async fn single_voter_is_active_without_an_election_timeout() {
    let disk = OnDisk::formatted();
    let long_timeouts = ControllerConfig {
        quorum_heartbeat_interval: Duration::from_secs(5),
        quorum_election_timeout: Duration::from_secs(60),
        ..config(disk.dir.path())
    };
    for _ in 0..2 {
        let starting = Controller::start(long_timeouts.clone(), test_env(RocksStores::default()));
        let controller = timeout(Duration::from_secs(20), starting).await.unwrap().unwrap();
        assert!(controller.is_active());
        controller.shut_down().await;
    }
}

#[tokio::test]
async fn proposal_with_a_stale_base_changes_nothing() {
    let controller = in_memory(|_| {}).await;
    join(&controller).await;
    let stale = controller.published.current();
    create(&controller, "orders").await;
    let before = controller.image();

    let records = metadata::record::TopicRecord { name: "stale".into(), topic_id: Uuid([3; 16]) };
    let batch = RecordBatch::pack(&[records.into()], MetadataVersion::CURRENT);
    let proposal = Proposal { base: stale.changed, batch, stamp: Stamp::default() };
    assert_eq!(controller.quorum.propose(proposal).await, Ok(Outcome::Stale));
    assert_eq!(controller.image(), before);
    assert_eq!(create(&controller, "payments").await, ErrorCode::None);
    controller.shut_down().await;
}

#[tokio::test]
async fn batched_requests_see_earlier_decisions() {
    let controller = Arc::new(in_memory(|_| {}).await);
    join(&controller).await;
    let before = controller.applied_index();
    let tasks: Vec<_> = (0..50)
        .map(|_| {
            let controller = controller.clone();
            tokio::spawn(async move { create(&controller, "orders").await })
        })
        .collect();
    let mut created = 0;
    for task in tasks {
        match task.await.unwrap() {
            ErrorCode::None => created += 1,
            other => assert_eq!(other, ErrorCode::TopicAlreadyExists),
        }
    }
    assert_eq!(created, 1);
    assert_eq!(controller.applied_index(), before + 1);
    controller.shut_down().await;
}

#[tokio::test]
async fn producer_id_blocks_are_disjoint_across_restarts() {
    let disk = OnDisk::formatted();
    let mut next = 0;
    for _ in 0..3 {
        let controller = disk.start().await;
        let epoch = join(&controller).await;
        let request = AllocateProducerIdsRequest { broker_id: NODE, broker_epoch: epoch };
        let block = controller.allocate_producer_ids(request).await.unwrap();
        assert_eq!(block.error_code, ErrorCode::None);
        assert!(block.producer_id_start.0 >= next);
        next = block.producer_id_start.0 + i64::from(block.producer_id_len);
        controller.shut_down().await;
    }
}

#[tokio::test(start_paused = true)]
async fn broker_is_fenced_when_its_session_expires() {
    let controller =
        in_memory(|config| config.broker_session_timeout = Duration::from_millis(200)).await;
    let epoch = join(&controller).await;
    for _ in 0..4 {
        sleep(Duration::from_millis(80)).await;
        assert!(!heartbeat(&controller, epoch).await.is_fenced);
    }
    sleep(Duration::from_millis(600)).await;
    assert!(controller.image().brokers().get(NODE).unwrap().fenced);
    assert!(!heartbeat(&controller, epoch).await.is_fenced);
    controller.shut_down().await;
}

#[tokio::test(start_paused = true)]
async fn duplicate_broker_id_is_accepted_after_the_session_expires() {
    let controller =
        in_memory(|config| config.broker_session_timeout = Duration::from_millis(200)).await;
    let epoch = join(&controller).await;
    let refused = registration(&controller, [8; 16]).await.unwrap();
    assert_eq!(refused.error_code, ErrorCode::DuplicateBrokerRegistration);
    sleep(Duration::from_millis(600)).await;
    let taken = registration(&controller, [8; 16]).await.unwrap();
    assert_eq!(taken.error_code, ErrorCode::None);
    assert!(taken.broker_epoch > epoch);
    controller.shut_down().await;
}

#[tokio::test(start_paused = true)]
async fn poll_waits_for_the_next_entry() {
    let controller = Arc::new(in_memory(|_| {}).await);
    join(&controller).await;
    let index = controller.applied_index();
    let request = MetadataPollRequest {
        cluster_id: CLUSTER.into(),
        applied_index: index,
        max_wait_ms: 10_000,
        ..Default::default()
    };
    let polling = tokio::spawn({
        let controller = controller.clone();
        async move { controller.metadata_poll(request).await.unwrap() }
    });
    sleep(Duration::from_millis(50)).await;
    assert!(!polling.is_finished());
    create(&controller, "orders").await;
    let response = polling.await.unwrap();
    assert_eq!((response.index, response.controller_index), (index + 1, index + 1));
    assert_eq!((response.active_controller, response.is_active), (NODE, true));
    assert_eq!(response.entries.len(), 1);
    controller.shut_down().await;
}

#[tokio::test]
async fn polled_entries_and_snapshot_yield_the_same_image() {
    let disk = OnDisk::formatted();
    let controller = disk.start().await;
    join(&controller).await;
    create(&controller, "orders").await;
    let poll = MetadataPollRequest { cluster_id: CLUSTER.into(), ..Default::default() };

    let response = controller.metadata_poll(poll.clone()).await.unwrap();
    assert_eq!(response.snapshot, None);
    let mut by_entries = ClusterImage::default();
    for entry in response.entries {
        let records = RecordBatch::from_bytes(entry.batch).unwrap().unpack().unwrap();
        records.iter().for_each(|record| by_entries.replay(record));
    }
    assert_eq!(by_entries, *controller.image());

    // After a restart, purged entries are available only as a snapshot.
    controller.quorum.snapshot_and_purge().await;
    controller.shut_down().await;
    let controller = disk.start().await;
    let response = controller.metadata_poll(poll).await.unwrap();
    let batch = RecordBatch::from_bytes(response.snapshot.unwrap()).unwrap();
    let mut by_snapshot = ClusterImage::default();
    batch.unpack().unwrap().iter().for_each(|record| by_snapshot.replay(record));
    assert_eq!(by_snapshot, by_entries);
    controller.shut_down().await;
}

#[tokio::test]
async fn idle_poll_returns_empty_after_max_wait() {
    let controller = in_memory(|_| {}).await;
    let index = controller.applied_index();
    let request = MetadataPollRequest {
        cluster_id: CLUSTER.into(),
        applied_index: index,
        max_wait_ms: 20,
        ..Default::default()
    };
    let response = controller.metadata_poll(request).await.unwrap();
    assert_eq!(response.index, index);
    assert!(response.entries.is_empty() && response.snapshot.is_none());
    controller.shut_down().await;
}

#[tokio::test]
async fn poll_from_another_cluster_is_rejected() {
    let controller = in_memory(|_| {}).await;
    let request = MetadataPollRequest { cluster_id: "other".into(), ..Default::default() };
    assert_eq!(
        controller.metadata_poll(request).await.unwrap_err(),
        ErrorCode::InconsistentClusterId
    );
    controller.shut_down().await;
}

#[tokio::test]
async fn panic_in_replay_stops_the_quorum() {
    let controller = in_memory(|_| {}).await;
    let record = metadata::record::RemoveTopicRecord { topic_id: Uuid([4; 16]) };
    let batch = RecordBatch::pack(&[record.into()], MetadataVersion::CURRENT);
    let base = controller.published.current().changed;
    let expected = format!(
        "internal error: panic in entry {} of the metadata log",
        controller.applied_index() + 1
    );
    let proposal = Proposal { base, batch, stamp: Stamp::default() };
    assert!(controller.quorum.propose(proposal).await.is_err());
    let error = timeout(Duration::from_secs(5), controller.stopped()).await.unwrap();
    assert_eq!(error.to_string(), expected);
    assert!(!controller.is_active());
    controller.shut_down().await;
}

#[tokio::test]
async fn panic_in_a_decision_stops_the_quorum() {
    let controller = in_memory(|_| {}).await;
    let decided = controller.decide::<(), _>(|_, _| panic!("injected panic in a decision"));
    assert_eq!(decided.await, Err(ErrorCode::NotController));
    let error = timeout(Duration::from_secs(5), controller.stopped()).await.unwrap();
    assert_eq!(error.to_string(), "internal error: panic in the quorum loop");
    controller.shut_down().await;
}

#[tokio::test]
async fn stopped_controller_returns_not_controller() {
    let controller = in_memory(|_| {}).await;
    controller.shut_down().await;
    assert_eq!(create(&controller, "orders").await, ErrorCode::NotController);
}

#[tokio::test]
async fn unformatted_or_foreign_store_is_rejected() {
    let stores = MemoryStores::default();
    let dir = Path::new("metadata");
    let refused = async |config: ControllerConfig| {
        Controller::start(config, test_env(stores.clone())).await.unwrap_err().to_string()
    };
    assert_eq!(
        refused(config(dir)).await,
        "metadata is not formatted: run `ottla format` on it first"
    );
    format_alone(&stores, dir);
    let foreign = ControllerConfig { cluster_id: "other".into(), ..config(dir) };
    assert_eq!(refused(foreign).await, "metadata belongs to cluster test-cluster, not other");
    let foreign = ControllerConfig { node_id: BrokerId(2), ..config(dir) };
    assert_eq!(refused(foreign).await, "metadata belongs to node 1, not 2");
}

#[tokio::test]
async fn store_in_use_is_rejected() {
    let disk = OnDisk::formatted();
    let controller = disk.start().await;
    let second = Controller::start(config(disk.dir.path()), test_env(RocksStores::default())).await;
    let error = second.unwrap_err().to_string();
    assert!(error.ends_with("is in use by another process"), "{error}");
    controller.shut_down().await;
}

#[tokio::test]
async fn raft_requests_for_another_cluster_or_voter_are_rejected() {
    let controller = in_memory(|_| {}).await;
    let key = VoterKey { node_id: NODE, directory_id: Uuid([1; 16]) };
    let wiped = VoterKey { directory_id: Uuid([5; 16]), ..key };
    for (cluster, target, expected) in [
        ("other", key, ErrorCode::InconsistentClusterId),
        (CLUSTER, wiped, ErrorCode::InvalidVoterKey),
    ] {
        let cluster_id = String::from(cluster);
        let append =
            RaftAppendRequest { cluster_id: cluster_id.clone(), target, ..Default::default() };
        assert_eq!(controller.raft_append(append).await.error_code, expected);
        let vote = RaftVoteRequest { cluster_id: cluster_id.clone(), target, ..Default::default() };
        assert_eq!(controller.raft_vote(vote).await.error_code, expected);
        let snapshot = RaftSnapshotRequest { cluster_id, target, ..Default::default() };
        assert_eq!(controller.raft_snapshot(snapshot).await.error_code, expected);
    }
    assert!(controller.is_active());
    controller.shut_down().await;
}
