//! An in-memory, single-node fake broker with fault injection, for tests.
//!
//! It stores and serves produced batches, deduplicates those of idempotent producers, and runs the
//! real group coordinator. It models nothing else of a broker.

mod administration;
mod fetch;
pub(crate) mod fetch_sessions;
mod groups;
mod log;
mod metadata;
mod offsets;
mod produce;
mod quorum;
mod topics;
mod transactions;
mod wire;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use coordinator::Topic;
use protocol::{
    ApiKey, ErrorCode, PartitionIndex, TopicId, TopicName, TopicPartition, Uuid,
    api::fetch::FetchRequest, records::Batch, sync::Mutex,
};

use self::{fetch_sessions::FetchSessions, groups::GroupCoordinator, log::Log};
use crate::{
    ClusterOptions, ConnectionOptions, Env,
    backoff::Backoff,
    cluster::Cluster,
    endpoint::Endpoint,
    env::{SystemClock, SystemEntropy},
};

/// A fault to inject for the next produced batch.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// No fault. Delays the following faults by one batch.
    None,
    /// Rejects the batch with this error code.
    Reject(ErrorCode),
    /// Drops the batch and closes the connection.
    LoseRequest,
    /// Appends the batch, then closes the connection without responding.
    LoseResponse,
}

/// The fake broker. Clones share its state.
#[derive(Clone, Debug, Default)]
pub(crate) struct FakeBroker(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    topics: BTreeMap<TopicName, TopicId>,
    logs: BTreeMap<TopicPartition, Log>,
    producers: i64,
    configs: BTreeMap<(i8, String), BTreeMap<String, String>>,
    produce_faults: VecDeque<Fault>,
    batch_bytes_max: Option<usize>,
    ignored: Option<ApiKey>,
    fetch_errors: VecDeque<ErrorCode>,
    fetch_requests: Vec<FetchRequest>,
    fetch_sessions: FetchSessions,
    has_fetch_sessions: bool,
    versions_max: BTreeMap<i16, i16>,
    epoch_requests: u32,
    connections: u32,
    closed_connections: u32,
    produce_requests: u32,
    is_down: bool,
    has_second_broker: bool,
    has_coordinator_moved: bool,
    reports_stale_topic_ids: bool,
    coordinator: GroupCoordinator,
    transactions: transactions::Transactions,
}

impl FakeBroker {
    pub(crate) fn with_topic(name: &str, partitions: i32) -> Self {
        let broker = Self::default();
        broker.create(&name.into(), partitions);
        broker
    }

    pub(crate) fn create(&self, name: &TopicName, partitions: i32) {
        let mut state = self.state();
        let id = u8::try_from(state.topics.len() + 1).unwrap();
        state.topics.insert(name.clone(), Uuid([id; 16]));
        for partition in (0..partitions).map(PartitionIndex) {
            state.logs.insert(TopicPartition { topic: name.clone(), partition }, Log::default());
        }
        let topic = Topic { id: Uuid([id; 16]), name: name.clone(), partitions };
        state.coordinator.add_topic(topic);
    }

    pub(crate) async fn cluster(&self) -> Cluster {
        let env = Env {
            net: Arc::new(self.clone()),
            clock: Arc::new(SystemClock),
            entropy: Arc::new(SystemEntropy),
        };
        let options = ClusterOptions {
            connection: ConnectionOptions {
                connect_timeout: Duration::from_secs(1),
                request_timeout: Duration::from_secs(1),
                ..Default::default()
            },
            backoff: Backoff { first: Duration::from_millis(1), max: Duration::from_millis(5) },
            retry_for: Duration::from_secs(5),
            ..Default::default()
        };
        let bootstrap = vec![Endpoint { host: "fake".to_owned(), port: 9092 }];
        Cluster::connect(env, bootstrap, options).await.unwrap()
    }

    pub(crate) fn fail_produce(&self, faults: impl IntoIterator<Item = Fault>) {
        self.state().produce_faults.extend(faults);
    }

    /// Rejects batches larger than `bytes_max`.
    pub(crate) fn limit_batches(&self, bytes_max: usize) {
        self.state().batch_bytes_max = Some(bytes_max);
    }

    /// Drops requests of this API without responding.
    pub(crate) fn ignore(&self, api: Option<ApiKey>) {
        self.state().ignored = api;
    }

    pub(crate) fn fail_fetch(&self, errors: impl IntoIterator<Item = ErrorCode>) {
        self.state().fetch_errors.extend(errors);
    }

    /// Enables fetch sessions.
    pub(crate) fn enable_fetch_sessions(&self) {
        self.state().has_fetch_sessions = true;
    }

    pub(crate) fn evict_fetch_sessions(&self) {
        self.state().fetch_sessions.evict_all();
    }

    pub(crate) fn fetch_sessions(&self) -> usize {
        self.state().fetch_sessions.sessions().len()
    }

    /// The Fetch requests received since the last call.
    pub(crate) fn take_fetch_requests(&self) -> Vec<FetchRequest> {
        std::mem::take(&mut self.state().fetch_requests)
    }

    /// The number of OffsetForLeaderEpoch requests received.
    pub(crate) fn epoch_requests(&self) -> u32 {
        self.state().epoch_requests
    }

    /// Caps the advertised version of an API, like an older broker.
    pub(crate) fn limit_version(&self, api: ApiKey, max: i16) {
        self.state().versions_max.insert(api as i16, max);
    }

    /// Bumps the leader epoch and truncates the log to `end`.
    pub(crate) fn elect(&self, at: &TopicPartition, end: i64) {
        let mut state = self.state();
        let log = state.logs.get_mut(at).unwrap();
        log.elections += 1;
        log.batches.retain(|(base, _)| *base < end);
        log.end = log.end.min(end);
    }

    /// Takes the batches of `other`, as a replica of an earlier leader has them.
    pub(crate) fn copy_log_of(&self, other: &Self, at: &TopicPartition) {
        let (mut state, other) = (self.state(), other.state());
        let log = state.logs.get_mut(at).unwrap();
        (log.batches, log.end) = (other.logs[at].batches.clone(), other.logs[at].end);
    }

    /// Sets whether Metadata reports the partition as leaderless.
    pub(crate) fn set_leaderless(&self, at: &TopicPartition, is_leaderless: bool) {
        self.state().logs.get_mut(at).unwrap().is_leaderless = is_leaderless;
    }

    /// Makes Metadata report wrong topic ids, like a broker that missed a topic's re-creation.
    pub(crate) fn report_stale_topic_ids(&self, enabled: bool) {
        self.state().reports_stale_topic_ids = enabled;
    }

    /// Lists the broker under the id 2 as well.
    pub(crate) fn add_second_broker(&self) {
        self.state().has_second_broker = true;
    }

    /// Makes FindCoordinator name the second broker.
    pub(crate) fn move_coordinator(&self) {
        self.state().has_coordinator_moved = true;
    }

    /// While down, the broker refuses new connections and closes open ones on their next request.
    pub(crate) fn set_down(&self, is_down: bool) {
        self.state().is_down = is_down;
    }

    /// Advances the log start offset.
    pub(crate) fn delete_before(&self, at: &TopicPartition, offset: i64) {
        let mut state = self.state();
        let log = state.logs.get_mut(at).unwrap();
        log.start = offset;
        log.batches.retain(|(base, _)| *base >= offset);
    }

    pub(crate) fn append(&self, at: &TopicPartition, batch: Bytes) {
        self.state().logs.get_mut(at).unwrap().append(batch).unwrap();
    }

    /// The values in a partition, in order.
    pub(crate) fn values(&self, at: &TopicPartition) -> Vec<String> {
        let state = self.state();
        let batches = state.logs[at].batches.iter();
        let values = batches.flat_map(|(_, bytes)| {
            let batch = Batch::decode(bytes, 1 << 30).unwrap();
            batch.owned_records().map(Result::unwrap).collect::<Vec<_>>()
        });
        values.map(|r| String::from_utf8(r.value.unwrap_or_default().to_vec()).unwrap()).collect()
    }

    pub(crate) fn with_batches<T>(
        &self,
        at: &TopicPartition,
        inspect: impl FnOnce(Vec<Bytes>) -> T,
    ) -> T {
        inspect(self.state().logs[at].batches.iter().map(|(_, bytes)| bytes.clone()).collect())
    }

    pub(crate) fn produce_requests(&self) -> u32 {
        self.state().produce_requests
    }

    pub(crate) fn connections(&self) -> u32 {
        self.state().connections
    }

    pub(crate) fn open_connections(&self) -> u32 {
        let state = self.state();
        state.connections - state.closed_connections
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}
