//! Tests with three controllers in one process, which exchange the real messages over TCP.

use client::{
    frame::{FrameReader, write_frame},
    net::{Listener, Net, Stream},
};
use metadata::Feature;
use protocol::{
    ApiKey, Chunks, Message, Reader, Request, RequestHeader, ResponseHeader,
    api::{
        api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse, SupportedFeatureKey},
        update_features::{FeatureUpdate, SAFE_DOWNGRADE, UPGRADE, UpdateFeaturesRequest},
    },
};

use super::*;

/// The controller behind one voter's address, or `None` while it is down.
type Slot = Arc<Mutex<Option<Arc<Controller>>>>;

pub(super) struct ThreeVoters {
    pub(super) stores: MemoryStores,
    pub(super) configs: Vec<ControllerConfig>,
    slots: Vec<Slot>,
    addresses: BTreeMap<BrokerId, VoterEndpoint>,
}

impl ThreeVoters {
    pub(super) async fn start(change: impl Fn(&mut ControllerConfig)) -> Self {
        let cluster = Self::formatted(change).await;
        for number in 0..3 {
            cluster.start_voter(number).await;
        }
        cluster
    }

    /// Three formatted, stopped voters that are configured only with each other's addresses.
    pub(super) async fn listed() -> Self {
        let mut cluster = Self::formatted(|_| {}).await;
        cluster.stores = MemoryStores::default();
        let listed: BTreeMap<_, _> = cluster.addresses.clone();
        for config in &mut cluster.configs {
            config.listed_voters = listed.clone();
        }
        for number in 0..3 {
            cluster.format_listed(number, 1);
        }
        cluster
    }

    /// Formats an empty store for a voter. `disk` determines its directory id.
    pub(super) fn format_listed(&mut self, number: usize, disk: u8) {
        let node_id = self.configs[number].node_id;
        let key = VoterKey { node_id, directory_id: Uuid([disk; 16]) };
        let dir = PathBuf::from(format!("metadata-{node_id}-{disk}"));
        let voters = BTreeMap::new();
        format(&self.stores, &dir, &Format { cluster_id: CLUSTER.into(), key, voters }).unwrap();
        self.configs[number].store_dir = dir;
    }

    async fn formatted(change: impl Fn(&mut ControllerConfig)) -> Self {
        let (mut voters, mut slots) = (BTreeMap::new(), Vec::new());
        for number in 1..=3_u8 {
            let listener = Tcp.listen("127.0.0.1", 0).await.unwrap();
            let key =
                VoterKey { node_id: BrokerId(number.into()), directory_id: Uuid([number; 16]) };
            let port = listener.local_addr().port();
            voters.insert(key, VoterEndpoint { host: "127.0.0.1".into(), port });
            let slot = Slot::default();
            tokio::spawn(serve(listener, slot.clone()));
            slots.push(slot);
        }
        let stores = MemoryStores::default();
        let mut configs = Vec::new();
        for key in voters.keys() {
            let dir = PathBuf::from(format!("metadata-{}", key.node_id));
            let formatting =
                Format { cluster_id: CLUSTER.into(), key: *key, voters: voters.clone() };
            format(&stores, &dir, &formatting).unwrap();
            let mut config = ControllerConfig::new(key.node_id, CLUSTER, dir);
            change(&mut config);
            configs.push(config);
        }
        let addresses = voters.into_iter().map(|(key, at)| (key.node_id, at)).collect();
        Self { stores, configs, slots, addresses }
    }

    pub(super) async fn start_voter(&self, number: usize) {
        let env = test_env(self.stores.clone());
        let controller = Controller::start(self.configs[number].clone(), env).await.unwrap();
        *self.slots[number].lock() = Some(Arc::new(controller));
    }

    pub(super) async fn stop_voter(&self, number: usize) {
        let controller = self.slots[number].lock().take().unwrap();
        controller.shut_down().await;
    }

    pub(super) fn running(&self) -> Vec<Arc<Controller>> {
        self.slots.iter().filter_map(|slot| slot.lock().clone()).collect()
    }

    /// Waits for an active controller and returns its index.
    pub(super) async fn active(&self) -> usize {
        eventually(|| {
            let is_active = |slot: &Slot| slot.lock().as_ref().is_some_and(|it| it.is_active());
            self.slots.iter().position(is_active)
        })
        .await
    }

    pub(super) fn at(&self, number: usize) -> Arc<Controller> {
        self.slots[number].lock().clone().unwrap()
    }

    /// Creates a topic on the active controller, retrying across leader changes.
    pub(super) async fn create(&self, name: &str) {
        for _ in 0..100 {
            let active = self.at(self.active().await);
            if ensure_broker(&active).await.is_ok()
                && matches!(
                    create(&active, name).await,
                    ErrorCode::None | ErrorCode::TopicAlreadyExists
                )
            {
                return;
            }
            sleep(Duration::from_millis(20)).await;
        }
        panic!("no controller created {name}");
    }

    /// Waits until all running controllers have equal images with exactly these topics.
    pub(super) async fn wait_for_topics(&self, names: &[&str]) {
        eventually(|| {
            let running = self.running();
            let first = running[0].image();
            let agree = running.iter().all(|one| one.image() == first);
            (agree && topics(&running[0]) == names).then_some(())
        })
        .await;
    }
}

/// Registers and unfences a broker, unless one is already unfenced.
async fn ensure_broker(active: &Controller) -> Result<(), ErrorCode> {
    if active.image().brokers().get(NODE).is_some_and(|broker| !broker.fenced) {
        return Ok(());
    }
    let registered = registration(active, [7; 16]).await?;
    let request = BrokerHeartbeatRequest {
        broker_id: NODE,
        broker_epoch: registered.broker_epoch,
        current_metadata_offset: Offset(active.applied_index()),
        ..Default::default()
    };
    active.broker_heartbeat(request).await.map(drop)
}

pub(super) async fn eventually<T>(mut check: impl FnMut() -> Option<T>) -> T {
    let polling = async {
        loop {
            match check() {
                Some(found) => return found,
                None => sleep(Duration::from_millis(5)).await,
            }
        }
    };
    timeout(Duration::from_secs(20), polling).await.expect("the condition is met within 20 s")
}

async fn serve(mut listener: Box<dyn Listener>, slot: Slot) {
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        tokio::spawn(serve_connection(stream, slot.clone()));
    }
}

/// Serves one connection like a node's controller listener, until the controller is down.
async fn serve_connection(mut stream: Stream, slot: Slot) {
    let mut frames = FrameReader::new(64 << 20);
    while let Ok(Some(frame)) = frames.next(&mut stream).await {
        let mut from = Reader::new(frame);
        let header = RequestHeader::read(&mut from).unwrap();
        header.finish(&mut from, true).unwrap();
        let Some(controller) = slot.lock().clone() else { return };
        let chunks = match ApiKey::try_from(header.api_key).unwrap() {
            ApiKey::ApiVersions => encode_response::<ApiVersionsRequest>(&header, versions()),
            ApiKey::RaftAppend => {
                let request = RaftAppendRequest::read(&mut from, header.api_version).unwrap();
                encode_response::<RaftAppendRequest>(&header, controller.raft_append(request).await)
            }
            ApiKey::RaftVote => {
                let request = RaftVoteRequest::read(&mut from, header.api_version).unwrap();
                encode_response::<RaftVoteRequest>(&header, controller.raft_vote(request).await)
            }
            ApiKey::RaftSnapshot => {
                let request = RaftSnapshotRequest::read(&mut from, header.api_version).unwrap();
                encode_response::<RaftSnapshotRequest>(
                    &header,
                    controller.raft_snapshot(request).await,
                )
            }
            ApiKey::VoterIdentity => {
                let request = VoterIdentityRequest::read(&mut from, header.api_version).unwrap();
                let identity = controller.voter_identity(request).await.unwrap();
                encode_response::<VoterIdentityRequest>(&header, identity)
            }
            other => panic!("{other:?}"),
        };
        if write_frame(&mut stream, &chunks.finish()).await.is_err() {
            return;
        }
    }
}

fn encode_response<R: Request>(header: &RequestHeader, response: R::Response) -> Chunks {
    let mut out = Chunks::default();
    let version = header.api_version;
    ResponseHeader { correlation_id: header.correlation_id }
        .write::<R::Response>(version, &mut out);
    response.write(version, &mut out);
    out
}

fn versions() -> ApiVersionsResponse {
    let keys = [
        (ApiKey::ApiVersions, ApiVersionsRequest::VERSIONS),
        (ApiKey::RaftAppend, RaftAppendRequest::VERSIONS),
        (ApiKey::RaftVote, RaftVoteRequest::VERSIONS),
        (ApiKey::RaftSnapshot, RaftSnapshotRequest::VERSIONS),
        (ApiKey::VoterIdentity, VoterIdentityRequest::VERSIONS),
    ];
    let range = |(key, versions): (ApiKey, std::ops::RangeInclusive<i16>)| ApiVersion {
        api_key: key as i16,
        min_version: *versions.start(),
        max_version: *versions.end(),
    };
    let feature = |Feature { name, min_level, max_level }| SupportedFeatureKey {
        name: name.to_owned(),
        min_version: min_level,
        max_version: max_level,
    };
    ApiVersionsResponse {
        api_keys: keys.map(range).into(),
        supported_features: Feature::ALL.map(feature).into(),
        ..Default::default()
    }
}

#[tokio::test]
async fn one_voter_is_active_and_all_images_agree() {
    let cluster = ThreeVoters::start(|_| {}).await;
    cluster.create("orders").await;
    cluster.wait_for_topics(&["orders"]).await;
    assert_eq!(cluster.running().iter().filter(|one| one.is_active()).count(), 1);
    let active = cluster.active().await;
    let standby = cluster.at((active + 1) % 3);
    assert_eq!(create(&standby, "payments").await, ErrorCode::NotController);
    assert_eq!(cluster.at(active).quorum().voters.len(), 3);
    for controller in cluster.running() {
        controller.shut_down().await;
    }
}

#[tokio::test]
async fn standby_takes_over_and_the_old_leader_catches_up() {
    let cluster = ThreeVoters::start(|_| {}).await;
    cluster.create("one").await;
    let first = cluster.active().await;
    let term = cluster.at(first).quorum().term;
    cluster.stop_voter(first).await;
    cluster.create("two").await;
    assert!(cluster.at(cluster.active().await).quorum().term > term);
    cluster.wait_for_topics(&["one", "two"]).await;
    cluster.start_voter(first).await;
    eventually(|| (topics(&cluster.at(first)) == ["one", "two"]).then_some(())).await;
    for controller in cluster.running() {
        controller.shut_down().await;
    }
}

#[tokio::test]
async fn feature_upgrade_requires_every_voter() {
    let cluster = ThreeVoters::start(|_| {}).await;
    cluster.create("orders").await;
    let active = cluster.active().await;
    let finalise = async |feature: Feature, level, upgrade_type| {
        let update = FeatureUpdate {
            feature: feature.name.into(),
            max_version_level: level,
            upgrade_type,
            ..Default::default()
        };
        let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
        let response = cluster.at(active).update_features(request, 2).await.unwrap();
        (response.error_code, response.error_message.unwrap_or_default())
    };
    let features = [Feature::SHARE_VERSION, Feature::TRANSACTION_VERSION];
    let success = (ErrorCode::None, String::new());
    for feature in features {
        assert_eq!(finalise(feature, 1, SAFE_DOWNGRADE).await, success);
    }
    let stopped = (active + 1) % 3;
    cluster.stop_voter(stopped).await;
    for feature in features {
        let (code, message) = finalise(feature, feature.max_level, UPGRADE).await;
        assert_eq!(code, ErrorCode::InvalidUpdateVersion);
        assert!(message.contains(&format!("versions of controller {}", stopped + 1)), "{message}");
    }
    cluster.start_voter(stopped).await;
    for feature in features {
        assert_eq!(finalise(feature, feature.max_level, UPGRADE).await, success);
    }
    for controller in cluster.running() {
        controller.shut_down().await;
    }
}

#[tokio::test]
async fn leader_without_a_quorum_steps_down() {
    let cluster = ThreeVoters::start(|_| {}).await;
    let active = cluster.active().await;
    cluster.stop_voter((active + 1) % 3).await;
    cluster.stop_voter((active + 2) % 3).await;
    let last = cluster.at(active);
    eventually(|| (!last.is_active()).then_some(())).await;
    assert_eq!(create(&last, "orders").await, ErrorCode::NotController);
    last.shut_down().await;
}

#[tokio::test]
async fn voter_behind_the_purged_log_gets_a_snapshot() {
    let cluster = ThreeVoters::start(|_| {}).await;
    cluster.create("before").await;
    cluster.wait_for_topics(&["before"]).await;
    let lagging = (cluster.active().await + 1) % 3;
    cluster.stop_voter(lagging).await;
    let names: Vec<_> = (0..20).map(|number| format!("topic-{number:02}")).collect();
    for name in &names {
        cluster.create(name).await;
    }
    let active = cluster.at(cluster.active().await);
    active.quorum.snapshot_and_purge().await;
    cluster.start_voter(lagging).await;
    let mut expected: Vec<&str> = names.iter().map(String::as_str).collect();
    expected.insert(0, "before");
    cluster.wait_for_topics(&expected).await;
    cluster.create("zz-after").await;
    expected.push("zz-after");
    cluster.wait_for_topics(&expected).await;
    for controller in cluster.running() {
        controller.shut_down().await;
    }
}

#[tokio::test]
async fn controllers_without_brokers_agree_on_a_time_for_expiry() {
    let cluster = ThreeVoters::start(|_| {}).await;

    // The active controller needs a standby's vote, and the standbys need its result.
    eventually(|| {
        let running = cluster.running();
        let known = running.iter().filter(|voter| voter.clock.expiry_time() > Timestamp(0));
        (known.count() == 3).then_some(())
    })
    .await;

    for number in 0..3 {
        cluster.stop_voter(number).await;
    }
}
