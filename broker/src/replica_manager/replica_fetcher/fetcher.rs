//! A replica fetcher: fetches all partitions that this broker follows from one leader, in one fetch
//! session with one request in flight (KIP-227). Kafka's `ReplicaFetcherThread`.
//!
//! A fetch offset is an acknowledgement, so a fetch is sent only after the previous response was
//! appended, and synced if the topic requires it. The leader holds a fetch until it has records or
//! a higher high watermark. When a partition is added meanwhile, the fetcher cancels the fetch and
//! closes its connection. It never cancels two in a row, or the existing partitions would starve
//! while many topics are created.
//!
//! A partition that cannot append or sync its fetched records is reported as stalled in the next
//! request, and again after each retry. A leader that does not know the field falls back on
//! `replica.lag.time.max.ms`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use client::{Connection, ConnectionOptions, warnings::Warnings};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Message as _, Timestamp,
    api::fetch::{FetchRequest, FetchResponse, PartitionData, ReplicaState, StalledPartition},
};
use tokio::time::{Instant, timeout};
use tracing::{debug, warn};

use super::{FetcherContext, Key, pending_writes::PendingWrites, roster::Roster, session::Session};
use crate::{
    replica_manager::partition::{FollowerFetch, NoFetch, Partition, Stall, Taken},
    runtime::Turn,
};

/// The backoff after a first failure. It is short because a leader often learns of its election
/// just after its followers. It doubles up to `replica.fetch.backoff.ms`.
const FIRST_BACKOFF: Duration = Duration::from_millis(20);

/// The first Fetch version that has both topic ids and the follower's broker epoch (KIP-903). At an
/// older version, the leader would treat the request as a consumer's.
const FETCH_VERSION_MIN: i16 = 15;

/// Fetches from one leader.
pub(super) struct Fetcher {
    context: FetcherContext,
    leader: BrokerId,
    roster: Arc<Roster>,
    connection: Option<Connection>,
    session: Session,
    /// Whether the last fetch was cancelled because a partition was added.
    has_given_up: bool,
    /// The number of consecutive connection or request failures.
    failures: u32,
    warnings: Warnings,
    /// The partitions that are backing off after an error.
    held_back: BTreeMap<Key, HeldBack>,
    /// The stalls to report in the next request.
    stalls: BTreeMap<Key, Stall>,
    /// The responses that are still being written. Their partitions are left out of fetches.
    pending: PendingWrites<Fetched>,
}

/// The fetch that a partition's response belongs to.
struct Fetched {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    /// Whether the leader responded without an error.
    is_served: bool,
}

/// The backoff of a partition whose last fetch failed.
#[derive(Clone, Copy, Debug)]
struct HeldBack {
    until: Instant,
    failures: u32,
    /// The backoff applies only within this leader epoch.
    leader_epoch: LeaderEpoch,
}

impl HeldBack {
    fn holds(&self, leader_epoch: LeaderEpoch, now: Instant) -> bool {
        self.leader_epoch == leader_epoch && self.until > now
    }
}

type Wanted = BTreeMap<Key, (Arc<Partition>, FollowerFetch)>;

impl Fetcher {
    pub(super) fn new(context: FetcherContext, leader: BrokerId, roster: Arc<Roster>) -> Self {
        let (connection, session) = (None, Session::default());
        Self {
            context,
            leader,
            roster,
            connection,
            session,
            has_given_up: false,
            failures: 0,
            warnings: Warnings::default(),
            held_back: BTreeMap::new(),
            stalls: BTreeMap::new(),
            pending: PendingWrites::new(),
        }
    }

    /// The fetch loop. Never returns.
    pub(super) async fn run(mut self) {
        loop {
            for (key, fetched, taken) in self.pending.finished().await {
                self.taken(key, fetched, taken);
            }
            let (wanted, next_try) = self.wanted();
            let is_idle = wanted.is_empty() && self.stalls.is_empty();
            if is_idle && next_try.is_none() {
                self.connection = None;
                self.session = Session::default();
                self.warnings.end();
                self.roster.joined().await;
            } else if is_idle {
                let pause = next_try.map(|at| at.saturating_duration_since(Instant::now()));
                let _joined = timeout(pause.unwrap_or_default(), self.roster.joined()).await;
            } else {
                self.fetch(&wanted, next_try).await;
            }
        }
    }

    /// The partitions to fetch now, and the earliest time at which a delayed partition is retried.
    fn wanted(&mut self) -> (Wanted, Option<Instant>) {
        let now = Instant::now();
        let (mut wanted, mut tries) = (Wanted::new(), Vec::new());
        let roster = self.roster.all();
        if self.held_back.len() > roster.len() {
            self.held_back.clear(); // Mostly entries of removed partitions.
        }
        for (key, partition) in roster {
            if self.pending.contains(&key) {
                tries.push(now + FIRST_BACKOFF);
                continue;
            }
            let fetch = match partition.follower_fetch(self.leader) {
                Ok(fetch) => fetch,
                Err(NoFetch::Unsynced) => {
                    partition.needs_sync();
                    if let Some(stall) = partition.sync_stall() {
                        self.report_sync_stall(key, stall, now);
                    }
                    tries.push(now + FIRST_BACKOFF);
                    continue;
                }
                Err(NoFetch::NotHere) => continue,
            };
            match self.held_back.get(&key) {
                Some(held) if held.holds(fetch.position.leader_epoch, now) => {
                    tries.push(held.until)
                }
                _ => {
                    wanted.insert(key, (partition, fetch));
                }
            }
        }
        (wanted, tries.into_iter().min())
    }

    /// Reports a sync that found the disk full, at the pace of the partition's backoff.
    fn report_sync_stall(&mut self, key: Key, stall: Stall, now: Instant) {
        if !self.held_back.get(&key).is_some_and(|held| held.holds(stall.leader_epoch, now)) {
            self.hold_back(key, stall.leader_epoch);
            self.stalls.insert(key, stall);
        }
    }

    /// Sends one fetch and processes its response.
    async fn fetch(&mut self, wanted: &Wanted, next_try: Option<Instant>) {
        let request = self.request(wanted, next_try);
        let roster = Arc::clone(&self.roster);
        let may_give_up = !std::mem::take(&mut self.has_given_up);
        let answered = tokio::select! {
            biased;
            answered = self.call(&request) => answered,
            () = roster.joined(), if may_give_up => {
                // Cancel the fetch, so that the added partition need not wait for its response.
                self.disconnect();
                self.has_given_up = true;
                return;
            }
        };
        let answers = match answered {
            Ok(response) => self.session.answered(response).map_err(|error| error.to_string()),
            Err(error) => {
                self.disconnect();
                Err(error)
            }
        };
        match answers {
            Ok(answers) => {
                self.failures = 0;
                self.warnings.end();
                self.take(wanted, answers).await;
            }
            Err(reason) => {
                if self.warnings.are_due() {
                    warn!(leader = %self.leader, reason, "replica fetch failed; retrying");
                } else {
                    debug!(leader = %self.leader, reason, "replica fetch failed; retrying");
                }
                let pause = self.backoff(self.failures);
                self.failures = self.failures.saturating_add(1);
                let _joined = timeout(pause, self.roster.joined()).await;
            }
        }
    }

    fn request(&mut self, wanted: &Wanted, next_try: Option<Instant>) -> FetchRequest {
        let config = &self.context.config;
        let bytes = |bytes: usize| i32::try_from(bytes).unwrap_or(i32::MAX);
        // Shorten the long poll, so that idle partitions do not postpone the retry of a delayed
        // one.
        let until_next_try = next_try.map(|at| at.saturating_duration_since(Instant::now()));
        let max_wait = config.replica_fetch_wait_max.min(until_next_try.unwrap_or(Duration::MAX));
        let stalled = |((topic_id, partition), Stall { leader_epoch, offset })| StalledPartition {
            topic_id,
            partition,
            leader_epoch,
            offset,
        };
        let mut request = FetchRequest {
            cluster_id: Some(self.context.cluster.cluster_id.clone()),
            replica_state: ReplicaState {
                replica_id: self.context.cluster.node_id,
                replica_epoch: self.context.cluster.broker_epoch(),
            },
            max_wait_ms: i32::try_from(max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: bytes(config.replica_fetch_bytes_min),
            max_bytes: bytes(config.replica_fetch_response_bytes_max),
            stalled_partitions: std::mem::take(&mut self.stalls).into_iter().map(stalled).collect(),
            ..FetchRequest::default()
        };
        let fetches = wanted.iter().map(|(key, (_, fetch))| (*key, *fetch)).collect();
        self.session.ask(fetches, bytes(config.replica_fetch_bytes_max), &mut request);
        request
    }

    async fn call(&mut self, request: &FetchRequest) -> Result<FetchResponse, String> {
        let connection = match self.connection.clone().filter(|open| open.ended().is_none()) {
            Some(connection) => connection,
            None => {
                let connection = self.connect().await?;
                self.connection = Some(connection.clone());
                connection
            }
        };
        let versions = FETCH_VERSION_MIN..=*FetchRequest::VERSIONS.end();
        let answered = async {
            let version = connection.version_within::<FetchRequest>(versions)?;
            connection.call_at(request, version).await
        };
        answered.await.map_err(|error: client::Error| error.to_string())
    }

    async fn connect(&self) -> Result<Connection, String> {
        let (image, config) = (self.context.cluster.metadata.owned_image(), &self.context.config);
        let options = ConnectionOptions {
            client_id: Some(format!("broker-{}-fetcher", self.context.cluster.node_id)),
            connect_timeout: config.connection_setup_timeout,
            request_timeout: config.replica_socket_timeout,
            in_flight_max: 1,
            ..ConnectionOptions::default()
        };
        let registration = image.brokers().get(self.leader);
        let endpoint =
            registration.and_then(|leader| leader.endpoint(&config.inter_broker_listener_name));
        let endpoint = endpoint.ok_or(
            "the leader is not registered, or has no inter-broker listener, in this broker's \
             metadata",
        )?;
        let net = &*self.context.net;
        let opened = Connection::open(net, &endpoint.host, endpoint.port, &options).await;
        opened.map_err(|error| error.to_string())
    }

    /// Closes the connection and resets the session, after a failed or cancelled fetch.
    fn disconnect(&mut self) {
        self.connection = None;
        self.session.lost();
    }

    /// Appends or truncates for each partition in a response, then waits for the syncs that the
    /// next fetch depends on.
    async fn take(&mut self, wanted: &Wanted, answers: Vec<(Key, FollowerFetch, PartitionData)>) {
        let mut unsynced = Vec::new();
        let mut turn = Turn::begin();
        let mut answered = BTreeSet::new();
        for (key, asked, data) in answers {
            let Some((partition, _)) = wanted.get(&key) else { continue };
            if !answered.insert(key) {
                continue; // Ignore a partition that the response repeats.
            }
            turn.give_way().await;
            let fetched = Fetched {
                partition: Arc::clone(partition),
                leader_epoch: asked.position.leader_epoch,
                is_served: data.error_code.is_none(),
            };
            let now = self.context.clock.now();
            let write = Self::take_one(Arc::clone(partition), asked, data, now);
            if let Some((fetched, taken)) = self.pending.run(key, fetched, Box::pin(write)).await {
                unsynced.extend(self.taken(key, fetched, taken));
            }
        }
        for (key, fetched, taken) in self.pending.finished().await {
            unsynced.extend(self.taken(key, fetched, taken));
        }
        for partition in unsynced {
            partition.until_synced().await;
        }
    }

    /// Handles the result of a partition's response. Returns the partition if its next fetch waits for a sync.
    fn taken(&mut self, key: Key, fetched: Fetched, taken: Taken) -> Option<Arc<Partition>> {
        let Fetched { partition, leader_epoch, is_served } = fetched;
        match taken {
            Taken::Done => drop(self.held_back.remove(&key)),
            Taken::Nothing => {
                self.hold_back(key, leader_epoch);
                // An error from the leader is not a stall of this replica.
                if is_served {
                    self.stalls.insert(key, partition.append_stall(leader_epoch));
                }
            }
        }
        partition.needs_sync().then_some(partition)
    }

    async fn take_one(
        partition: Arc<Partition>,
        asked: FollowerFetch,
        data: PartitionData,
        now: Timestamp,
    ) -> Taken {
        match data.error_code {
            ErrorCode::None => partition.take_fetched(&asked.position, data, now).await,
            ErrorCode::OffsetOutOfRange => {
                partition.fetched_out_of_range(asked.position, data.log_start_offset, now).await
            }
            // One of the two brokers has stale metadata, or the leader has a failure.
            error => {
                debug!(
                    partition = %partition.name(),
                    leader = %asked.position.leader,
                    %error,
                    "leader returned an error for the partition; backing off"
                );
                Taken::Nothing
            }
        }
    }

    fn hold_back(&mut self, key: Key, leader_epoch: LeaderEpoch) {
        let before = self.held_back.get(&key).filter(|held| held.leader_epoch == leader_epoch);
        let failures = before.map_or(0, |held| held.failures.saturating_add(1));
        let until = Instant::now() + self.backoff(failures);
        self.held_back.insert(key, HeldBack { until, failures, leader_epoch });
    }

    fn backoff(&self, failures: u32) -> Duration {
        let grown = FIRST_BACKOFF.saturating_mul(1 << failures.min(16));
        grown.min(self.context.config.replica_fetch_backoff)
    }
}
