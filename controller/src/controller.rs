//! The [`Controller`] handle: its state, its shutdown, and one method for each API.
//!
//! Each method returns the response, or a top-level error code. The server puts that code into the
//! right response field, and authorizes the request.

mod acls;
mod administration;
mod balancing;
mod client_quotas;
mod credentials;
mod disaster_recovery;
mod features;
mod heartbeat;
mod log_reports;
mod loss_notices;
mod mirrors;
mod operations;
mod reassignments;
mod remote_logs;
mod restores;
mod startup;
mod trash;
mod voters;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use client::{
    env::{Clock, Entropy},
    net::Net,
    warnings::Warnings,
};
use futures_util::future::BoxFuture;
use metadata::{
    ClusterImage, DecideContext, Decision, MetadataVersion, Settings, auto_upgrade,
    generation::LogReports,
};
use protocol::{
    BrokerEpoch, BrokerId, ErrorCode, Timestamp,
    api::{
        allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse},
        alter_partition::{AlterPartitionRequest, AlterPartitionResponse},
        assign_replicas_to_dirs::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse},
        broker_registration::{BrokerRegistrationRequest, BrokerRegistrationResponse},
    },
    sync::Mutex,
};
use store::{Store, Stores};
use tokio::{
    sync::mpsc,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

use crate::{
    BrokerAccess, Error, Member, Observer, QuorumInfo, RaftTimes, VoterEndpoint, VoterKey,
    auto_balancer::Balancing,
    cluster_clock::{ClusterClock, MajorityClock},
    decision_counts::DecisionCounter,
    disaster_recovery::generation::guard::GenerationGuard,
    events::EventLog,
    failure_detection::{connection_probe::BrokerIncarnation, sessions::Sessions},
    member_settings::MemberSettings,
    message::{
        append::{RaftAppendRequest, RaftAppendResponse},
        snapshot::{RaftSnapshotRequest, RaftSnapshotResponse},
        vote::{RaftVoteRequest, RaftVoteResponse},
    },
    metadata_poll::{MetadataPollRequest, MetadataPollResponse, MetadataPolls},
    published::Published,
    quorum_bootstrap::{self, BrokerReports, VoterIdentityRequest, VoterIdentityResponse},
    quorum_loop::Proposer,
    raft::Quorum,
    upgrade::{MigrationBackup, migration::BrokerBuilds, survey::Survey},
    voter_changes::VoterChanges,
};

/// The configuration of a controller.
#[derive(Clone, Debug)]
pub struct ControllerConfig {
    /// `node.id`. Must match the formatted store.
    pub node_id: BrokerId,
    /// The cluster id. Must match the formatted store.
    pub cluster_id: String,
    /// The store's directory.
    pub store_dir: PathBuf,
    /// `controller.quorum.voters`: the voters' addresses. They bootstrap a quorum that was
    /// formatted without voters, and afterwards override the initial voters' addresses in the log.
    pub listed_voters: BTreeMap<BrokerId, VoterEndpoint>,
    /// The other controllers' addresses, from that list or `controller.quorum.bootstrap.servers`. A
    /// voter that has lost its store gets its voter key from them.
    pub other_controllers: Vec<VoterEndpoint>,
    /// The name of this node's controller listener.
    pub listener_name: String,
    /// That listener's address. Without one, this node does not register with the leader.
    pub endpoint: Option<VoterEndpoint>,
    /// The ports of this node's other controller listeners. If the log has one of them, the node has
    /// it replaced by `endpoint`.
    pub other_listener_ports: Vec<u16>,
    /// `controller.quorum.auto.join.enable`: whether this node makes itself a voter.
    pub auto_join: bool,
    /// `ottla.quorum.bootstrap.brokers`: the brokers that must report that they have no data, before
    /// `listed_voters` bootstrap a quorum.
    pub bootstrap_brokers: BTreeSet<BrokerId>,
    /// The settings that metadata decisions use.
    pub settings: Settings,
    /// `broker.heartbeat.interval.ms`: the interval between a broker's heartbeats.
    pub broker_heartbeat_interval: Duration,
    /// `broker.session.timeout.ms`: a broker that sends no heartbeat for this long is fenced.
    pub broker_session_timeout: Duration,
    /// The interval between the Raft leader's heartbeats. It is doubled while the quorum is fast, if that
    /// leaves two heartbeats in each election timeout.
    pub quorum_heartbeat_interval: Duration,
    /// `controller.quorum.election.timeout.ms`: the length of the leader's lease. A follower starts
    /// an election after two to three timeouts without a leader. The default is shorter than
    /// Kafka's, and fails over in about a second.
    pub quorum_election_timeout: Duration,
    /// The number of log entries between snapshots.
    pub snapshot_entries: u64,
    /// The number of entries retained behind a snapshot, for slightly lagging followers.
    pub snapshot_entries_kept: u64,
    /// `leader.imbalance.check.interval.seconds`: the interval of preferred leader election. `None`
    /// if `auto.leader.rebalance.enable` is false.
    pub leader_balance_interval: Option<Duration>,
    /// `delegation.token.expiry.check.interval.ms`: the interval at which expired tokens are deleted.
    pub token_expiry_check_interval: Duration,
}

impl ControllerConfig {
    /// Creates a configuration with default settings.
    #[must_use]
    pub fn new(node_id: BrokerId, cluster_id: impl Into<String>, store_dir: PathBuf) -> Self {
        Self {
            node_id,
            cluster_id: cluster_id.into(),
            store_dir,
            listed_voters: BTreeMap::new(),
            other_controllers: Vec::new(),
            listener_name: "CONTROLLER".to_owned(),
            endpoint: None,
            other_listener_ports: Vec::new(),
            auto_join: false,
            bootstrap_brokers: BTreeSet::new(),
            settings: Settings::default(),
            broker_heartbeat_interval: Duration::from_secs(2),
            broker_session_timeout: Duration::from_secs(9),
            quorum_heartbeat_interval: Duration::from_millis(100),
            quorum_election_timeout: Duration::from_millis(400),
            snapshot_entries: 2000,
            snapshot_entries_kept: 1000,
            leader_balance_interval: Some(Duration::from_secs(300)),
            token_expiry_check_interval: Duration::from_secs(3600),
        }
    }
}

/// The injected I/O of a controller.
#[derive(Clone, Debug)]
pub struct ControllerEnv {
    /// Opens the store.
    pub stores: Arc<dyn Stores>,
    /// Connects to the other controllers.
    pub net: Arc<dyn Net>,
    /// Connects to brokers.
    pub brokers: BrokerAccess,
    /// The wall clock, for informational timestamps and this node's vote on the majority's time.
    pub clock: Arc<dyn Clock>,
    /// Generates topic ids.
    pub entropy: Arc<dyn Entropy>,
    /// Receives the controller's state changes.
    pub observer: Arc<dyn Observer>,
    /// Keeps the metadata from before a migration.
    pub migration_backup: Arc<dyn MigrationBackup>,
}

/// How long shutdown waits for the quorum's tasks to release the store.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// A running controller.
///
/// Its tasks run on the runtime that started it, until [`Controller::shut_down`]. Its methods may
/// be called from any runtime.
#[derive(Debug)]
pub struct Controller {
    quorum: Arc<Quorum>,
    published: Arc<Published>,
    events: Arc<EventLog>,
    decision_counter: Arc<DecisionCounter>,
    proposer: Proposer,
    polls: MetadataPolls,
    clock: MajorityClock,
    voter_changes: Arc<VoterChanges>,
    broker_reports: Arc<Mutex<BrokerReports>>,
    generation_guard: Arc<GenerationGuard>,
    survey: Survey,
    broker_builds: Arc<Mutex<BrokerBuilds>>,
    /// The logs that brokers have reported for elections and for a disaster recovery.
    log_reports: Mutex<LogReports>,
    election_timers: Mutex<Option<log_reports::TermTimers>>,
    position_warnings: Mutex<Warnings>,
    /// Reports broken heartbeat connections to the prober.
    disconnects: mpsc::Sender<BrokerIncarnation>,
    sessions: Arc<Mutex<Sessions>>,
    balancing: Arc<Balancing>,
    cluster_id: Arc<str>,
    key: VoterKey,
    /// The initial voters, if they were given when this node was formatted.
    initial_voters: Vec<VoterKey>,
    /// The SCRAM users that this node was formatted with.
    initial_users: Arc<ClusterImage>,
    /// Whether this node is one of the initial voters.
    is_initial_voter: bool,
    /// Whether this node formatted itself automatically.
    is_automatic: bool,
    settings: Arc<Settings>,
    /// `None` after shutdown.
    store: Mutex<Option<Arc<dyn Store>>>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

impl Controller {
    /// Passes the quorum's leadership to another voter, if this node has it, and never leads again. Call
    /// it before a clean stop, while the controller listener is still open.
    pub fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.quorum.hand_over().await;
        })
    }

    /// Stops all tasks and closes the store. Pending requests fail with NOT_CONTROLLER.
    pub fn shut_down(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.quorum.shut_down().await;
            let tasks = std::mem::take(&mut *self.tasks.lock());
            for task in tasks {
                task.abort();
                // The error is either the cancellation or a panic that was already reported.
                let _ = task.await;
            }
            let store = self.store.lock().take();
            if let Some(store) = store
                && timeout(RELEASE_TIMEOUT, wait_for_release(&store)).await.is_err()
            {
                tracing::warn!("controller store is still in use after shutdown");
            }
        })
    }

    /// Waits until the quorum stops on a fatal error, such as a storage failure or a panic. The
    /// process should then exit with that error.
    pub fn stopped(&self) -> BoxFuture<'_, Error> {
        Box::pin(async move { self.quorum.stopped().await })
    }

    /// The metadata image at this node's last applied entry.
    #[must_use]
    pub fn image(&self) -> Arc<ClusterImage> {
        self.published.current().image.clone()
    }

    /// The node's clock for expiry, which its broker role shares.
    #[must_use]
    pub fn clock(&self) -> Arc<ClusterClock> {
        self.clock.own.clone()
    }

    /// The latencies of Raft commits and of the store's syncs.
    #[must_use]
    pub fn raft_times(&self) -> RaftTimes {
        self.quorum.times()
    }

    /// The index of the last entry that this node has applied; -1 before the first.
    #[must_use]
    pub fn applied_index(&self) -> i64 {
        self.published.current().index()
    }

    /// The cluster's id.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Waits until this node's log has the initial membership. A new quorum is bootstrapped once
    /// all of its voters have been up at the same time.
    ///
    /// Returns immediately if this node is not an initial voter.
    pub async fn wait_for_bootstrap(&self) {
        if self.is_initial_voter {
            self.quorum.wait_for_membership().await;
        }
    }

    /// Whether this node formatted itself, and so may stop with [`Error::Rejoining`] until the
    /// quorum is bootstrapped.
    #[must_use]
    pub fn may_have_to_rejoin(&self) -> bool {
        self.is_automatic
    }

    /// The id of this node's metadata directory. A voter's is part of its identity (KIP-853).
    #[must_use]
    pub fn directory_id(&self) -> protocol::DirectoryId {
        self.key.directory_id
    }

    /// Whether this node is the active controller.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.quorum.leading_term().is_some()
    }

    /// This node's view of the quorum, for DescribeQuorum.
    #[must_use]
    pub fn quorum(&self) -> QuorumInfo {
        self.quorum.info()
    }

    /// The leader's term, node id and endpoint, if a leader is known. This node is returned only
    /// while it is the active controller.
    #[must_use]
    pub fn leader_info(&self) -> Option<(i64, BrokerId, VoterEndpoint)> {
        let (term, leader, endpoint) = self.quorum.leader()?;
        Some((i64::try_from(term).unwrap_or(i64::MAX), leader.node_id, endpoint))
    }

    /// The leader's node id, if a leader is known.
    #[must_use]
    pub fn leader(&self) -> Option<BrokerId> {
        self.quorum.info().leader.map(|key| key.node_id)
    }
}

/// APIs for brokers.
impl Controller {
    /// Handles BrokerRegistration.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn register_broker(
        &self,
        request: BrokerRegistrationRequest,
    ) -> Result<BrokerRegistrationResponse, ErrorCode> {
        if *request.cluster_id == *self.cluster_id {
            self.broker_builds.lock().record_registration(&self.image(), &request);
        }

        let term = self.quorum.leading_term().ok_or(ErrorCode::NotController)?;

        // The first topic must already count the voters that have yet to register as brokers.
        if self.image().brokers().last_epoch().0 < 0 {
            Box::pin(self.member_settings().record()).await?;
        }

        let (sessions, own_id) = (self.sessions.clone(), self.key.node_id);
        self.decide(move |image, context| {
            let (id, now) = (request.broker_id, Instant::now());
            let mut sessions = sessions.lock();
            sessions.update_term(Some(term), image, now);
            // A broker replaces the old incarnation if it has the same endpoint, or runs in this
            // process. Any other may be a duplicate of a live broker whose heartbeats have not
            // reached this new controller yet.
            let is_alive = sessions.is_alive(id, image, now)
                || id != own_id
                    && sessions.is_in_grace_period(id, image, now)
                    && !has_same_endpoint(&request, image);
            drop(sessions);
            image.register_broker(&request, is_alive, context)
        })
        .await
    }

    fn member_settings(&self) -> MemberSettings {
        MemberSettings {
            survey: self.survey.clone(),
            published: self.published.clone(),
            proposer: self.proposer.clone(),
            settings: self.settings.clone(),
        }
    }

    /// Reports that a broker's heartbeat connection broke, which triggers a probe.
    pub fn broker_disconnected(&self, id: BrokerId, epoch: BrokerEpoch) {
        // If the queue is full, the broker is probed later for its missed heartbeats.
        let _ = self.disconnects.try_send((id, epoch));
    }

    /// Handles AllocateProducerIds.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn allocate_producer_ids(
        &self,
        request: AllocateProducerIdsRequest,
    ) -> Result<AllocateProducerIdsResponse, ErrorCode> {
        self.decide(move |image, context| image.allocate_producer_ids(&request, (context.new_id)()))
            .await
    }

    /// Handles AlterPartition. `version` is the request's version.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn alter_partition(
        &self,
        request: AlterPartitionRequest,
        version: i16,
    ) -> Result<AlterPartitionResponse, ErrorCode> {
        self.decide(move |image, context| {
            image.alter_partition(&request, version, context.settings)
        })
        .await
    }

    /// Handles AssignReplicasToDirs.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn assign_replicas_to_dirs(
        &self,
        request: AssignReplicasToDirsRequest,
    ) -> Result<AssignReplicasToDirsResponse, ErrorCode> {
        self.decide(move |image, context| image.assign_replicas_to_dirs(&request, context.settings))
            .await
    }

    /// Handles MetadataPoll: returns the changes committed after an index. Standby controllers
    /// serve it too.
    ///
    /// # Errors
    /// INCONSISTENT_CLUSTER_ID when the poller belongs to another cluster. NOT_CONTROLLER while this
    /// node has no log, so that a broker reports its voters to each controller in turn, and while its
    /// metadata needs a migration.
    pub async fn metadata_poll(
        &self,
        request: MetadataPollRequest,
    ) -> Result<MetadataPollResponse, ErrorCode> {
        if *request.cluster_id != *self.cluster_id {
            return Err(ErrorCode::InconsistentClusterId);
        }
        let voters = self.quorum.initial_voters().to_vec();
        let known = request.known_voters.as_deref();
        if let Some(known) = known.filter(|_| voters.is_empty()) {
            self.broker_reports.lock().record(request.broker_id, known);
            return Err(ErrorCode::NotController);
        }
        if self.image().needs_migration() {
            return Err(ErrorCode::NotController);
        }
        if self.image().brokers().get(request.broker_id).is_some() {
            self.sessions.lock().liveness.record_contact(request.broker_id, Instant::now());
            self.clock.votes.lock().record(request.broker_id, request.steady_time, Instant::now());
        }
        // A broker of another quorum must learn that before its heartbeats get it unfenced here.
        let is_voter = |key: &VoterKey| voters.contains(key);
        if known.is_none_or(|known| known.is_empty() || known.iter().any(is_voter)) {
            self.polls.wait_for_update(&request).await;
        }
        // Confirm leadership before reading, so that an active controller's response includes
        // everything committed earlier.
        let is_active = self.quorum.confirm_leadership().await.is_some()
            && self.sessions.lock().liveness.may_renew_lease(request.broker_id);
        let leader_info = self.leader_info();
        let mut response = self.polls.respond(&request);
        if is_active && response.lacks_position && self.position_warnings.lock().are_due() {
            tracing::error!(
                broker = %request.broker_id,
                "a broker has applied metadata that this controller lacks; if the controller's disk \
                 was restored from a snapshot, stop it and run `ottla recover`"
            );
        }

        response.compares_clocks = true;
        if request.steady_time >= Timestamp(0)
            && let Some(time) = self.clock.majority_time()
        {
            response.majority_time = time;
        }

        response.voters = voters;
        if self.quorum.have_members_changed() {
            response.current_voters = self.quorum.voter_members();
        }
        response.active_controller = BrokerId(-1);
        if let Some((term, leader, endpoint)) = leader_info {
            response.term = term;
            response.active_controller = leader;
            response.active_endpoint = Some(endpoint);
            response.is_active = is_active && leader == self.key.node_id;
        }
        Ok(response)
    }
}

impl Controller {
    async fn decide<R, F>(&self, decide: F) -> Result<R, ErrorCode>
    where
        R: Send + 'static,
        F: FnOnce(&ClusterImage, &mut DecideContext<'_>) -> Decision<R> + Send + 'static,
    {
        // A standby controller rejects the request without queueing it.
        self.quorum.leading_term().ok_or(ErrorCode::NotController)?;
        self.proposer.submit(decide).await
    }
}

/// APIs for the other voters.
impl Controller {
    /// Handles VoterIdentity: returns this node's voter key and the voters that it knows.
    ///
    /// # Errors
    /// BROKER_NOT_AVAILABLE if this node is stopping or its store has failed.
    pub async fn voter_identity(
        &self,
        request: VoterIdentityRequest,
    ) -> Result<VoterIdentityResponse, ErrorCode> {
        let unavailable = |error: Error| {
            tracing::warn!(sender = %request.asking, %error, "VoterIdentity request failed");
            ErrorCode::BrokerNotAvailable
        };

        let founded = self.quorum.is_initialized().await.map_err(unavailable)?;
        let mut voters = self.quorum.voters().await.map_err(unavailable)?;
        if voters.is_empty() {
            let store = self.store.lock().clone().ok_or(ErrorCode::BrokerNotAvailable)?;
            let pinned = quorum_bootstrap::pinned_voters(&*store).map_err(unavailable)?;
            let pinned = pinned.map(|pinned| pinned.into_iter().collect());
            voters = pinned.unwrap_or_else(|| self.initial_voters.clone());
        }

        let info = self.quorum.info();
        let has_changed = self.quorum.have_members_changed();
        let members = info.voters.into_iter().chain(info.observers).filter(|_| has_changed);
        Ok(VoterIdentityResponse {
            initial_voters: self.quorum.initial_voters().to_vec(),
            members: members.map(|(key, it)| Member { key, endpoint: it.endpoint }).collect(),
            cluster_id: self.cluster_id.to_string(),
            key: self.key,
            voters,
            founded,
            is_newcomer: self.quorum.is_catching_up(),
            endpoint: self.voter_changes.endpoint.clone(),
            metadata_version: self.image().features().level(MetadataVersion::FEATURE),
            holds_upgrade: auto_upgrade::is_held_by(&self.settings.static_config),
            settings: Some(self.settings.controller_record(self.key.node_id)),
            ..VoterIdentityResponse::default()
        })
    }

    /// Handles RaftAppend, Raft's AppendEntries.
    pub fn raft_append(&self, request: RaftAppendRequest) -> BoxFuture<'_, RaftAppendResponse> {
        Box::pin(async move {
            if let Err(error_code) = self.check_generation(&request.cluster_id, request.generation)
            {
                return RaftAppendResponse { error_code, ..Default::default() };
            }

            let majority_time = request.majority_time;
            let received_at = Instant::now();
            let mut response = self.quorum.append(request).await;

            let is_from_leader = response.error_code.is_none() && response.higher.is_none();
            if is_from_leader {
                self.clock.own.follow(majority_time, received_at);
                response.steady_time = self.clock.own.steady_time();
            }
            response
        })
    }

    /// Handles RaftVote, a request for a vote or a pre-vote.
    pub fn raft_vote(&self, request: RaftVoteRequest) -> BoxFuture<'_, RaftVoteResponse> {
        Box::pin(async move {
            match self.check_generation(&request.cluster_id, request.generation) {
                Ok(()) => self.quorum.vote(request).await,
                Err(error_code) => RaftVoteResponse { error_code, ..Default::default() },
            }
        })
    }

    /// Handles RaftSnapshot, one chunk of Raft's InstallSnapshot.
    pub fn raft_snapshot(
        &self,
        request: RaftSnapshotRequest,
    ) -> BoxFuture<'_, RaftSnapshotResponse> {
        Box::pin(async move {
            match self.check_generation(&request.cluster_id, request.generation) {
                Ok(()) => self.quorum.snapshot(request).await,
                Err(error_code) => RaftSnapshotResponse { error_code, ..Default::default() },
            }
        })
    }
}

/// Whether the request shares an endpoint with the existing registration of the same broker id.
fn has_same_endpoint(request: &BrokerRegistrationRequest, image: &ClusterImage) -> bool {
    let Some(last) = image.brokers().get(request.broker_id) else { return false };
    request.listeners.iter().any(|listener| {
        let mut before = last.endpoints.iter();
        before.any(|endpoint| endpoint.host == listener.host && endpoint.port == listener.port)
    })
}

/// Waits until this is the last reference to the store. The quorum's tasks end shortly after
/// openraft's core.
async fn wait_for_release(store: &Arc<dyn Store>) {
    while Arc::strong_count(store) > 1 {
        sleep(Duration::from_millis(1)).await;
    }
}

#[cfg(test)]
mod tests;
