//! The Raft quorum. This module wraps openraft, and none of its types appear outside.
//!
//! The rest of the crate can propose records, check whether this node is the active controller, and
//! pass in the other voters' requests.

mod election;
mod fault_handler;
mod hand_over;
mod handlers;
mod incoming;
pub mod inspection;
mod latency;
mod leadership;
mod log_store;
mod membership;
pub mod message;
mod migration_stage;
mod network;
mod newcomer;
mod peer_link;
pub mod rebuild;
mod request_checks;
mod runtime;
mod snapshots;
mod state_machine;
mod stored;
mod timer;
mod type_config;
mod watch;
mod writer;

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use client::net::Net;
use openraft::{
    Config, Raft, SnapshotPolicy,
    errors::{ClientWriteError, Fatal, InitializeError, RaftError},
};
use openraft_rt::{Instant as _, WatchReceiver};
use protocol::{BrokerId, bug, sync::Mutex};
use store::Store;
use tokio::{
    sync::RwLock,
    time::{Instant, timeout},
};

use self::{
    fault_handler::{FaultHandler, PanicGuard},
    incoming::IncomingSnapshot,
    latency::Latencies,
    log_store::{LogEnd, LogStore},
    network::Network,
    newcomer::Newcomer,
    peer_link::{CALL_TIME_MAX, Links},
    runtime::Instant as RuntimeInstant,
    snapshots::Snapshots,
    state_machine::{Publisher, StateMachine},
    timer::ElectionTimer,
    type_config::TypeConfig,
};
pub use self::{
    latency::RaftTimes,
    stored::Member,
    type_config::{VoterEndpoint, VoterKey},
};
pub(crate) use self::{
    membership::MemberChange,
    migration_stage::MigrationStage,
    peer_link::connect,
    snapshots::check_level,
    stored::Position,
    type_config::{Outcome, Proposal, Stamp},
};
use crate::{
    Error, Observer, blocking,
    cluster_clock::{ClockVotes, SuspensionWatch},
    events::EventLog,
    published::Published,
};

/// The configuration of the quorum.
#[derive(Clone, Debug)]
pub(crate) struct QuorumConfig {
    pub cluster_id: Arc<str>,
    /// This node.
    pub key: VoterKey,
    /// The initial voters for an empty log. Empty if they are discovered by the quorum bootstrap.
    pub voters: BTreeMap<VoterKey, VoterEndpoint>,
    /// The voters' configured addresses.
    pub listed: BTreeMap<BrokerId, VoterEndpoint>,
    pub heartbeat_interval: Duration,
    /// The leader's lease, and the unit of all other timeouts: see [`timer`].
    pub election_timeout: Duration,
    /// The number of log entries between snapshots.
    pub snapshot_entries: u64,
    /// The number of entries retained behind a snapshot, for slightly lagging followers.
    pub snapshot_entries_kept: u64,
}

/// The dependencies of the quorum.
#[derive(Debug)]
pub(crate) struct QuorumParts {
    pub store: Arc<dyn Store>,
    pub net: Arc<dyn Net>,
    pub published: Arc<Published>,
    pub events: Arc<EventLog>,
    pub observer: Arc<dyn Observer>,
    pub clock_votes: Arc<Mutex<ClockVotes>>,
    pub suspensions: SuspensionWatch,
}

/// How long a single voter may take to elect itself, which needs only a few disk syncs.
const ACTIVATION_TIMEOUT: Duration = Duration::from_secs(30);
/// The capacity of the request queue of openraft's core. It holds at most one proposal; the rest
/// are other voters' requests.
const CORE_QUEUE_MAX: u64 = 1024;
/// Notifications from openraft's own tasks. The core sends to this queue itself, so it must never be full, however long
/// the disk stalls.
const CORE_NOTIFICATIONS_MAX: u64 = 1 << 24;

/// This node's Raft instance.
pub(crate) struct Quorum {
    raft: Raft<TypeConfig, StateMachine>,
    config: QuorumConfig,
    network: Network,
    published: Arc<Published>,
    fault_handler: Arc<FaultHandler>,
    observer: Arc<dyn Observer>,
    incoming: Mutex<IncomingSnapshot>,
    /// The cluster id and target of the last misdirected request, so that it is logged only once.
    last_misdirected: Mutex<Option<(String, VoterKey)>>,
    /// The reason for the last refusal of an impossible request, so that it is logged only once.
    last_refusal: Mutex<String>,
    /// `None` unless this node started as a newcomer.
    newcomer: Option<Newcomer>,
    log: LogEnd,
    timer: Mutex<ElectionTimer>,
    latencies: Arc<Mutex<Latencies>>,
    suspensions: SuspensionWatch,
    /// Held exclusively while this node votes, and shared while it handles a leader's request.
    ballot_lock: RwLock<()>,
    /// Whether this leader is resigning, so that another voter can be elected.
    is_resigning: AtomicBool,
    /// Set for good once this node has begun a clean stop.
    is_stopping: AtomicBool,
    migration_stage: Mutex<MigrationStage>,
}

/// Why a proposal failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejected {
    /// This node is not the leader or lost leadership. The proposal may still be committed, and its
    /// base then determines whether it applies.
    NotLeader,
    /// The quorum has stopped on this node.
    Stopped,
}

/// One node's view of the quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumInfo {
    /// The leader, if one is known.
    pub leader: Option<VoterKey>,
    /// The current term. Kafka calls it the leader's epoch.
    pub term: u64,
    /// The index after the last entry known to be committed. Kafka's high watermark.
    pub high_watermark: i64,
    /// The voters.
    pub voters: BTreeMap<VoterKey, QuorumVoter>,
    /// The controllers that receive the log but do not vote.
    pub observers: BTreeMap<VoterKey, QuorumVoter>,
}

impl QuorumInfo {
    /// The voter or observer with this key.
    #[must_use]
    pub fn member(&self, key: &VoterKey) -> Option<&QuorumVoter> {
        self.voters.get(key).or_else(|| self.observers.get(key))
    }

    /// The key of the voter with this node id.
    #[must_use]
    pub fn voter_with_id(&self, id: BrokerId) -> Option<VoterKey> {
        self.voters.keys().copied().find(|key| key.node_id == id)
    }
}

/// One node's view of a voter or an observer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumVoter {
    /// The voter's endpoint in the log's membership.
    pub endpoint: VoterEndpoint,
    /// The index after the voter's last entry; Kafka's log end offset. The leader has it for every
    /// voter, and a follower only for itself.
    pub log_end: Option<i64>,
    /// The time since the voter last acknowledged the leader. Only the leader has it, for the other
    /// voters.
    pub silent_for: Option<Duration>,
}

impl Quorum {
    /// Rebuilds the image from the store and joins the quorum. A single voter is active when this
    /// returns; in a larger quorum, the leader is elected later.
    ///
    /// # Errors
    /// The store cannot be read, or the settings are inconsistent.
    pub(crate) async fn start(config: QuorumConfig, parts: QuorumParts) -> Result<Self, Error> {
        let QuorumParts { store, net, published, events, observer, clock_votes, suspensions } =
            parts;
        let raft_config = raft_config(&config)?;
        let (fault_handler, latencies) =
            (Arc::<FaultHandler>::default(), Arc::<Mutex<Latencies>>::default());

        let publisher = Publisher {
            node: config.key.node_id,
            published: published.clone(),
            events,
            observer: observer.clone(),
        };

        let loading = {
            let (fault_handler, latencies) = (fault_handler.clone(), latencies.clone());
            let election_timeout = config.election_timeout;
            move || {
                let observer = publisher.observer.clone();
                let log = LogStore::open(
                    store.clone(),
                    publisher.node,
                    observer,
                    latencies,
                    fault_handler.clone(),
                )?;
                let newcomer = Newcomer::load(&*store, log.has_voted(), election_timeout)?;
                let machine = StateMachine::load(
                    &log,
                    Arc::new(Snapshots::new(store)),
                    publisher,
                    fault_handler,
                )?;
                Ok::<_, Error>((log, newcomer.filter(|_| !bug!(WipedVoterVotes)), machine))
            }
        };
        let (log, newcomer, machine) = blocking::run(loading).await?;

        let network = Network {
            links: Arc::new(Links::new(net, latencies.clone())),
            cluster_id: config.cluster_id.clone(),
            listed: Arc::new(config.listed.clone()),
            moved: Arc::default(),
            published: published.clone(),
            clock_votes,
            election_timeout: config.election_timeout,
            metrics: Arc::default(),
        };
        let raft =
            Raft::new(config.key, Arc::new(raft_config), network.clone(), log.clone(), machine)
                .await;
        let raft = raft.map_err(stopped_error)?;
        let _first = network.metrics.set(raft.metrics());

        let may_have_granted_lease = log.has_voted() && !bug!(VoteImmediatelyAfterRestart);
        let timer =
            ElectionTimer::new(config.election_timeout, may_have_granted_lease, Instant::now());
        let quorum = Self {
            raft,
            config,
            network,
            published,
            fault_handler,
            observer,
            incoming: Mutex::default(),
            last_refusal: Mutex::default(),
            last_misdirected: Mutex::default(),
            newcomer,
            log: log.end(),
            timer: Mutex::new(timer),
            latencies,
            suspensions,
            ballot_lock: RwLock::new(()),
            is_resigning: AtomicBool::new(false),
            is_stopping: AtomicBool::new(false),
            migration_stage: Mutex::default(),
        };

        if let Err(error) = quorum.join().await {
            quorum.shut_down().await;
            return Err(error);
        }
        Ok(quorum)
    }

    /// Writes the initial membership into an empty log; every initial voter writes the same one. A
    /// single voter without observers is elected immediately, unless its metadata needs a migration.
    async fn join(&self) -> Result<(), Error> {
        let has_voters = self.is_initialized().await?;
        if !has_voters {
            if self.config.voters.is_empty() {
                // The voters are still to be discovered, or this node waits for a leader to contact
                // it.
                return Ok(());
            }
            self.initialize(self.config.voters.clone()).await?;
        }
        // Query the core, because metrics may not have been published yet.
        let key = self.config.key;
        let alone = self.raft.with_raft_state(move |state| {
            state.membership_state.effective().membership().nodes().map(|(key, _)| *key).eq([key])
        });
        // An observer may be a removed leader whose lease still runs, so the election timer applies.
        // A newcomer's log may end at a time when this node was the only voter.
        if !alone.await.map_err(stopped_error)? || self.is_catching_up() || self.is_held() {
            return Ok(());
        }
        if has_voters {
            // Otherwise `initialize` has already started an election.
            self.raft.trigger().elect(false).await.map_err(stopped_error)?;
        }
        let activated = timeout(ACTIVATION_TIMEOUT, self.wait_for_term(Self::elected_term)).await;
        activated.unwrap_or(Err(Error::NotActive(ACTIVATION_TIMEOUT)))
    }

    /// Whether this node's Raft state is initialized: its log is not empty, or it has received a
    /// vote request.
    pub(crate) async fn is_initialized(&self) -> Result<bool, Error> {
        self.raft.is_initialized().await.map_err(stopped_error)
    }

    /// Writes the initial membership, if the log is still empty.
    pub(crate) async fn initialize(
        &self,
        voters: BTreeMap<VoterKey, VoterEndpoint>,
    ) -> Result<(), Error> {
        // `Raft::initialize` also starts an election.
        self.timer.lock().voted(Instant::now());
        match self.raft.initialize(voters).await {
            // Another voter initialized first, and this node has already received its entries.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(RaftError::APIError(error)) => Err(Error::Settings(error.to_string())),
            Err(RaftError::Fatal(fatal)) => Err(stopped_error(fatal)),
        }
    }

    /// The voters in the log's membership; empty while the log is empty.
    pub(crate) async fn voters(&self) -> Result<Vec<VoterKey>, Error> {
        let voters = |state: &openraft::RaftState<TypeConfig>| {
            state.membership_state.effective().voter_ids().collect()
        };
        self.raft.with_raft_state(voters).await.map_err(stopped_error)
    }

    /// Waits until the log has a membership.
    pub(crate) async fn wait_for_membership(&self) {
        let mut metrics = self.raft.metrics();
        while metrics.borrow_and_update().membership_config.voter_ids().next().is_none() {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Stops the quorum because of an unrecoverable fault.
    pub(crate) fn fail(&self, error: Error) {
        self.fault_handler.raise(error);
    }

    /// Waits until the quorum stops on this node. Apart from shutdown, that happens only on a fault
    /// or a panic.
    pub(crate) async fn stopped(&self) -> Error {
        // This channel closes with the core. Unlike the full metrics, no heartbeat changes it.
        let mut role = self.raft.server_metrics();
        let core_ends = async { while role.changed().await.is_ok() {} };
        tokio::select! {
            biased;
            reason = self.fault_handler.wait_for_fault() => reason,
            () = core_ends => self.stop_reason(),
        }
    }

    /// Returns a guard that stops the quorum if the caller panics while holding it. `place` names
    /// the caller in the error.
    pub(crate) fn panic_guard(&self, place: &str) -> PanicGuard<'_> {
        self.fault_handler.panic_guard(place.to_owned())
    }

    fn stop_reason(&self) -> Error {
        let state = self.raft.metrics().borrow_watched().running_state.clone();
        match (self.fault_handler.reason(), state) {
            (Some(reason), _) => reason.clone(),
            (None, Err(fatal)) => stopped_error(fatal),
            (None, Ok(())) => Error::Stopped("the Raft task exited".to_owned()),
        }
    }

    /// Proposes records, and waits until they are applied here.
    pub(crate) async fn propose(&self, proposal: Proposal) -> Result<Outcome, Rejected> {
        let proposed = Instant::now();
        match self.raft.client_write(proposal).await {
            Ok(written) => {
                self.latencies.lock().record_commit(proposed.elapsed());
                Ok(written.data)
            }
            Err(RaftError::APIError(
                ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_),
            )) => Err(Rejected::NotLeader),
            Err(RaftError::APIError(error)) => {
                unreachable!("a proposal changes no membership and has no precondition: {error}")
            }
            Err(RaftError::Fatal(_)) => Err(Rejected::Stopped),
        }
    }

    pub(crate) fn times(&self) -> RaftTimes {
        self.latencies.lock().times()
    }

    /// The current term, leader and leader endpoint. `None` if no leader is known, or if this node
    /// was elected but is not currently leading.
    pub(crate) fn leader(&self) -> Option<(u64, VoterKey, VoterEndpoint)> {
        let (term, leader, endpoint) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let leader = metrics.current_leader?;
            let endpoint = metrics.membership_config.membership().get_node(&leader)?.clone();
            (metrics.current_term, leader, endpoint)
        };
        if leader == self.config.key && self.leading_term().is_none() {
            return None;
        }
        Some((term, leader, self.endpoint_of(leader, &endpoint)))
    }

    /// The voters, with the addresses at which this node contacts them.
    pub(crate) fn voter_members(&self) -> Vec<Member> {
        let member = |(key, voter): (VoterKey, QuorumVoter)| Member {
            key,
            endpoint: self.endpoint_of(key, &voter.endpoint),
        };
        self.info().voters.into_iter().map(member).collect()
    }

    /// This node's view of the quorum.
    pub(crate) fn info(&self) -> QuorumInfo {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let after =
            |index: Option<u64>| index.map_or(0, |index| crate::published::signed(index) + 1);
        let end_of = |voter: VoterKey| {
            if voter == self.config.key {
                return Some(after(metrics.last_log_index));
            }
            let matched = metrics.replication.as_ref()?.get(&voter)?;
            Some(after(matched.map(|id| id.index)))
        };
        let since_last_ack = |voter: VoterKey| {
            let acknowledged = (*metrics.heartbeat.as_ref()?.get(&voter)?)?;
            (voter != self.config.key).then(|| acknowledged.elapsed())
        };
        let membership = metrics.membership_config.membership();
        let voter = |key: VoterKey| {
            let endpoint = membership.get_node(&key).cloned().unwrap_or_default();
            let (log_end, silent_for) = (end_of(key), since_last_ack(key));
            (key, QuorumVoter { endpoint, log_end, silent_for })
        };
        QuorumInfo {
            leader: metrics.current_leader,
            term: metrics.current_term,
            high_watermark: after(metrics.local_committed.map(|id| id.index)),
            voters: metrics.membership_config.voter_ids().map(voter).collect(),
            observers: membership.learner_ids().map(voter).collect(),
        }
    }

    /// Takes a snapshot now, and purges the entries that it covers.
    #[cfg(test)]
    pub(crate) async fn snapshot_and_purge(&self) {
        let last = type_config::LogId::from(self.published.current().last.unwrap());
        let wait = self.raft.wait(Some(Duration::from_secs(10)));

        self.raft.trigger().snapshot().await.unwrap();
        wait.metrics(|metrics| metrics.snapshot >= Some(last), "snapshot built").await.unwrap();

        self.raft.trigger().purge_log(last.index).await.unwrap();
        wait.metrics(|metrics| metrics.purged >= Some(last), "log purged").await.unwrap();
    }

    /// Shuts Raft down. No write is queued afterwards.
    pub(crate) async fn shut_down(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "Raft had already stopped before shutdown");
        }
    }
}

impl std::fmt::Debug for Quorum {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Quorum").field("config", &self.config).finish_non_exhaustive()
    }
}

fn stopped_error(fatal: Fatal<TypeConfig>) -> Error {
    Error::Stopped(fatal.to_string())
}

fn raft_config(config: &QuorumConfig) -> Result<Config, Error> {
    if config.heartbeat_interval.is_zero() || config.heartbeat_interval >= config.election_timeout {
        return Err(Error::Settings(format!(
            "the heartbeat interval ({:?}) must be above zero and below the election timeout ({:?})",
            config.heartbeat_interval, config.election_timeout
        )));
    }
    // openraft's timers are disabled, but it also uses these three values as its request timeouts
    // and its lease.
    let unlimited = millis(CALL_TIME_MAX) + 1;
    let config = Config {
        cluster_name: config.cluster_id.to_string(),
        heartbeat_interval: unlimited,
        election_timeout_min: 2 * unlimited,
        election_timeout_max: 3 * unlimited,
        install_snapshot_timeout: unlimited,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.snapshot_entries),
        max_in_snapshot_log_to_keep: config.snapshot_entries_kept,
        replication_lag_threshold: config.snapshot_entries + config.snapshot_entries_kept,
        api_channel_size: Some(CORE_QUEUE_MAX),
        notification_channel_size: Some(CORE_NOTIFICATIONS_MAX),
        state_machine_channel_size: Some(CORE_QUEUE_MAX),
        enable_tick: false,
        enable_elect: false,
        enable_heartbeat: false,
        // A leader that resumed its old term after a restart could decide on an image that lacks
        // entries it had committed (KAFKA-10527). It must win a new election, and applying its
        // first entry proves that the image is complete.
        enable_leader_restore: Some(false),
        // Lets the leader replicate to a newcomer whose log is shorter than it once acknowledged.
        // No other voter can be in that state: a store that lost synced data does not open, and
        // `newcomer` keeps the voter out of elections.
        allow_log_reversion: Some(true),
        ..Config::default()
    };
    config.validate().map_err(|error| Error::Settings(error.to_string()))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).expect("a timeout is below 500 million years")
}
