//! Broker registration, heartbeats and controlled shutdown, like Kafka's `BrokerLifecycleManager`.
//!
//! The task runs on the quorum runtime and does no disk I/O, so a stalled disk does not get the
//! broker fenced. It asks to be fenced if a file system blocks the appends, and with them all requests,
//! and if the broker would ignore the cluster's ACLs.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use base::{
    cluster::{ChannelError, ChannelTimeouts, ClusterView, ControllerChannel},
    config::BrokerConfig,
    error::Error,
    runtime::Shutdown,
    security::acl_fence::{self, AclFence},
};
use client::warnings::Warnings;
use controller::upgrade::MIGRATION_ADVICE;
use metadata::{
    Feature, MetadataVersion, auto_upgrade, generation::JoinedBroker, record::BrokerEndpoint,
};
use protocol::{
    BrokerEpoch, BrokerId, ErrorCode, Offset, Uuid,
    api::{
        broker_heartbeat::BrokerHeartbeatRequest,
        broker_registration::{BrokerRegistrationRequest, Listener},
    },
};
use replica_manager::log_dirs::{AppendWatch, LogManager};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};
use tracing::{debug, info, warn};

/// The heartbeat interval until the broker is unfenced. It is short because each step of startup
/// waits for a heartbeat. A new image triggers one sooner.
const STARTING_INTERVAL: Duration = Duration::from_millis(5);

/// The backoff after a retriable registration failure. A change of the active controller ends it
/// early.
const REGISTRATION_BACKOFF: Duration = Duration::from_millis(50);

/// The backoff after a failed heartbeat. It is short, so that a new active controller gets a
/// heartbeat soon.
const HEARTBEAT_BACKOFF: Duration = Duration::from_millis(20);

/// The heartbeat interval during controlled shutdown, while leaderships move.
const SHUTDOWN_INTERVAL: Duration = Duration::from_millis(20);

/// A duplicate registration that outlasts this many session timeouts belongs to a live process. One
/// is not enough: a controller failover restarts the session.
const DUPLICATE_SESSIONS_MAX: u32 = 3;

/// How long controlled shutdown continues without a response from an active controller. There may
/// be none left, if the whole cluster is stopping.
const SHUTDOWN_NO_CONTROLLER_TIMEOUT: Duration = Duration::from_secs(2);

/// A pause of the process or its machine counts at most this much towards the registration timeout.
const PROCESS_PAUSE_COUNTED_MAX: Duration = Duration::from_secs(1);

/// The details of this process that go into its BrokerRegistration request.
#[derive(Clone, Debug)]
pub(crate) struct RegistrationInfo {
    /// Random, and new with each start of the process.
    pub(crate) incarnation_id: Uuid,
    /// The epoch in the clean-shutdown marker; -1 after an unclean shutdown.
    pub(crate) previous_epoch: BrokerEpoch,
    pub(crate) listeners: Vec<Listener>,
    pub(crate) log_dirs: Vec<Uuid>,
}

impl RegistrationInfo {
    /// The details by which a quorum from before a disaster recovery recognises this broker.
    pub(crate) fn joined_broker(&self, broker_id: BrokerId) -> JoinedBroker {
        let endpoint = |listener: &Listener| BrokerEndpoint {
            name: listener.name.clone(),
            host: listener.host.clone(),
            port: listener.port,
            security_protocol: listener.security_protocol,
        };
        let endpoints = self.listeners.iter().map(endpoint).collect();
        JoinedBroker { broker_id, log_dirs: self.log_dirs.clone(), endpoints }
    }
}

/// Registers, then sends heartbeats until the broker has shut down.
pub(crate) struct Lifecycle {
    config: Arc<BrokerConfig>,
    cluster: Arc<ClusterView>,
    log_dirs: Arc<LogManager>,
    acl_fence: Arc<AclFence>,
    controlled_shutdown: Shutdown,
    /// Requested here when another process has registered with this broker's id.
    replaced: Shutdown,
    channel: ControllerChannel,
    registration_info: RegistrationInfo,
    unfenced: Arc<Notify>,
    state: State,
    was_unfenced: bool,
    /// When the current run of DUPLICATE_BROKER_REGISTRATION errors began.
    duplicate_since: Option<Instant>,
    registration_warnings: Warnings,
    heartbeat_warnings: Warnings,
    /// Why the last registration attempt failed.
    last_failure: Option<String>,
    /// One for each log directory.
    append_watches: Vec<AppendWatch>,
    was_blocked: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Starting,
    Running,
    ShuttingDown,
}

/// The result of a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HeartbeatResult {
    /// No active controller was reached.
    NoResponse,
    Acknowledged,
    /// The broker may complete its shutdown.
    MayShutDown,
}

impl Lifecycle {
    /// `controlled_shutdown` is the signal that starts the controlled shutdown.
    pub(crate) fn new(
        config: Arc<BrokerConfig>,
        cluster: Arc<ClusterView>,
        log_dirs: Arc<LogManager>,
        acl_fence: Arc<AclFence>,
        registration_info: RegistrationInfo,
        controlled_shutdown: Shutdown,
        replaced: Shutdown,
    ) -> Self {
        let channel = cluster.channels.open_with(ChannelTimeouts {
            connect: config.connection_setup_timeout.min(config.broker_session_timeout),
            // KAFKA-14392: where a connection has fallen silent, there is time to try another one.
            request: config.broker_session_timeout / 2,
        });
        Self {
            append_watches: vec![AppendWatch::default(); log_dirs.all().len()],
            was_blocked: false,
            config,
            cluster,
            log_dirs,
            acl_fence,
            controlled_shutdown,
            replaced,
            channel,
            registration_info,
            unfenced: Arc::default(),
            state: State::Starting,
            was_unfenced: false,
            duplicate_since: None,
            registration_warnings: Warnings::default(),
            heartbeat_warnings: Warnings::default(),
            last_failure: None,
        }
    }

    /// Notified when the controller unfences this broker. Startup waits for the first notification.
    pub(crate) fn unfenced(&self) -> Arc<Notify> {
        Arc::clone(&self.unfenced)
    }

    /// Registers with the controller. Returns on success, or when shutdown is requested.
    ///
    /// # Errors
    /// A rejection that is not retriable, or no success within
    /// `initial.broker.registration.timeout.ms`.
    pub(crate) async fn register(&mut self) -> Result<(), Error> {
        let time_max = self.config.initial_broker_registration_timeout;
        let controlled_shutdown = self.controlled_shutdown.clone();
        tokio::select! {
            biased;
            () = controlled_shutdown.requested() => Ok(()),
            registered = self.register_with_retries() => registered.map_err(Error::Registration),
            () = sleep_excluding_pauses(time_max) => {
                let reason = self.last_failure.take().unwrap_or_default();
                Err(Error::NotRegistered { within: time_max, reason })
            }
        }
    }

    /// The error is the reason why no retry can succeed.
    async fn register_with_retries(&mut self) -> Result<(), String> {
        loop {
            let request = self.registration_request();
            let result = self.channel.call(&request, |response| response.error_code).await;
            let reason = match result {
                Ok(response) if response.error_code.is_none() => {
                    self.cluster.set_broker_epoch(response.broker_epoch);
                    self.duplicate_since = None;
                    self.registration_warnings.end();
                    info!(broker_epoch = %response.broker_epoch, "registered with the controller");
                    return Ok(());
                }
                Ok(response) if is_fatal(response.error_code) => {
                    return Err(self.describe_error(response.error_code));
                }
                Ok(response) if self.is_replaced(response.error_code) => {
                    self.replaced.request();
                    return Err(self.describe_error(response.error_code));
                }
                Ok(response) => self.describe_error(response.error_code),
                Err(error) => error.to_string(),
            };
            let controllers = self.config.controllers();
            if let Some(reason) = self.cluster.generation.quorum.wrong_cluster_id(&controllers) {
                return Err(format!("{reason}; {}", self.cluster_id_advice()));
            }
            if self.registration_warnings.are_due() {
                warn!("broker registration failed; retrying: {reason}");
            }
            self.last_failure = Some(reason);
            let changed = self.cluster.active_controller.wait_for_change();
            let _changed = timeout(REGISTRATION_BACKOFF, changed).await;
        }
    }

    /// Whether another live process has taken this broker's id: a dead process's session would have
    /// expired by now. A broker that was never unfenced keeps retrying instead.
    fn is_replaced(&mut self, error: ErrorCode) -> bool {
        if error != ErrorCode::DuplicateBrokerRegistration || !self.was_unfenced {
            self.duplicate_since = None;
            return false;
        }
        let since = *self.duplicate_since.get_or_insert_with(Instant::now);
        since.elapsed() > self.config.broker_session_timeout * DUPLICATE_SESSIONS_MAX
    }

    /// Sends heartbeats until the controller allows the shutdown, or controlled shutdown times out.
    pub(crate) async fn run(mut self) {
        let mut shutdown_deadline = None;
        let mut last_response_at = Instant::now();
        loop {
            if self.controlled_shutdown.is_requested() && self.state != State::ShuttingDown {
                self.state = State::ShuttingDown;
                shutdown_deadline = Some(Instant::now() + self.shutdown_timeout());
                last_response_at = Instant::now();
            }
            let reported_index = self.cluster.metadata.index();
            let controlled_shutdown = self.controlled_shutdown.clone();
            let result = match self.state {
                State::ShuttingDown => {
                    timeout(SHUTDOWN_NO_CONTROLLER_TIMEOUT, self.heartbeat()).await
                }
                _ => tokio::select! {
                    biased;
                    // Abandon this heartbeat: the next one requests the shutdown.
                    () = controlled_shutdown.requested() => continue,
                    result = self.heartbeat() => Ok(result),
                },
            };
            let result = result.unwrap_or(HeartbeatResult::NoResponse);
            if result != HeartbeatResult::NoResponse {
                last_response_at = Instant::now();
            }
            let timed_out = shutdown_deadline.is_some_and(|deadline| Instant::now() >= deadline)
                || last_response_at.elapsed() >= SHUTDOWN_NO_CONTROLLER_TIMEOUT;
            if self.state == State::ShuttingDown
                && (result == HeartbeatResult::MayShutDown || timed_out)
            {
                return;
            }
            match result {
                HeartbeatResult::NoResponse => sleep(HEARTBEAT_BACKOFF).await,
                _ => self.wait_for_next_heartbeat(reported_index).await,
            }
        }
    }

    /// Waits until the next heartbeat is due.
    async fn wait_for_next_heartbeat(&self, reported_index: i64) {
        let controlled_shutdown = self.controlled_shutdown.clone();
        match self.state {
            State::ShuttingDown => sleep(SHUTDOWN_INTERVAL).await,
            State::Running => {
                let interval = self.config.broker_heartbeat_interval;
                tokio::select! {
                    biased;
                    () = controlled_shutdown.requested() => {}
                    // A new active controller needs a heartbeat from every broker.
                    () = self.cluster.active_controller.wait_for_change() => {}
                    () = sleep(interval) => {}
                }
            }
            // The controller unfences the broker once a heartbeat reports that it has caught up.
            State::Starting => tokio::select! {
                biased;
                () = controlled_shutdown.requested() => {}
                () = self.cluster.metadata.wait_beyond(reported_index) => {}
                () = sleep(STARTING_INTERVAL) => {}
            },
        }
    }

    /// The time limit of controlled shutdown. A broker that was never unfenced has no leaderships
    /// to move.
    fn shutdown_timeout(&self) -> Duration {
        let hands_over = self.config.controlled_shutdown_enable && self.was_unfenced;
        if hands_over { self.config.controlled_shutdown_time_max } else { Duration::ZERO }
    }

    /// Whether a file system blocks the appends, and another broker could take over.
    fn are_appends_blocked(&mut self) -> bool {
        let (now, mut blocked) = (Instant::now(), None);
        for (dir, watch) in self.log_dirs.all().iter().zip(&mut self.append_watches) {
            if watch.is_blocked(&dir.appends, now) {
                blocked = Some(dir.path().display());
            }
        }
        let image = self.cluster.metadata.image();
        let has_peer = image.brokers().unfenced().any(|broker| broker.id != self.cluster.node_id);
        let blocked = blocked.filter(|_| has_peer);
        match (std::mem::replace(&mut self.was_blocked, blocked.is_some()), blocked) {
            (false, Some(path)) => {
                warn!(%path, "the file system blocks appends; asking to be fenced")
            }
            (true, None) => info!("appends are no longer blocked"),
            _ => {}
        }
        self.was_blocked
    }

    /// Whether the broker must not serve, because it would ignore the ACLs. One that is starting has
    /// no clients to keep, so it does not wait for another broker.
    fn is_fenced_by_acls(&self) -> bool {
        match self.was_unfenced {
            true => self.acl_fence.is_withdrawn(),
            false => acl_fence::would_ignore(&self.config, &self.cluster.metadata.image()),
        }
    }

    async fn heartbeat(&mut self) -> HeartbeatResult {
        // Read first: the logs of this index are open, so their losses are known.
        let current_metadata_offset = Offset(self.cluster.metadata.index());
        // An unfenced broker could be elected for a log that has lost records.
        let must_report = self.state == State::Starting
            && !self.was_unfenced
            && self.log_dirs.signals.has_unreported_loss();
        let purged_remote_logs = self.cluster.purged_remote_logs.lock().clone();
        let unconfirmed_peers = self
            .cluster
            .reachability
            .unconfirmed(&self.cluster.metadata.image(), self.cluster.node_id);

        let request = BrokerHeartbeatRequest {
            broker_id: self.cluster.node_id,
            broker_epoch: self.cluster.broker_epoch(),
            current_metadata_offset,
            want_fence: self.are_appends_blocked() || must_report || self.is_fenced_by_acls(),
            want_shut_down: self.state == State::ShuttingDown,
            offline_log_dirs: self.log_dirs.offline(),
            cordoned_log_dirs: self.log_dirs.cordoned(),
            full_log_dirs: self.log_dirs.full(),
            log_dir_latencies: self.log_dirs.latencies(),
            loading_partitions: self.log_dirs.signals.loading_views(),
            purged_remote_logs,
            unconfirmed_peers,
        };

        let result = self.channel.call(&request, |response| response.error_code).await;
        let response = match result {
            Ok(response) => {
                self.heartbeat_warnings.end();
                response
            }
            Err(error) => {
                if !matches!(error, ChannelError::Moved) && self.heartbeat_warnings.are_due() {
                    warn!(%error, "heartbeat to the controller failed; retrying");
                }
                return HeartbeatResult::NoResponse;
            }
        };
        match response.error_code {
            ErrorCode::None => {}
            ErrorCode::StaleBrokerEpoch | ErrorCode::BrokerIdNotRegistered
                if self.state != State::ShuttingDown =>
            {
                warn!(
                    error = %response.error_code,
                    "the controller no longer has this broker's registration; registering again"
                );
                // A running process has lost no data. It reports its last epoch as after a clean
                // shutdown, so that its replicas stay in the ELR (KIP-966).
                self.registration_info.previous_epoch = self.cluster.broker_epoch();
                match self.register().await {
                    // The new registration starts out fenced.
                    Ok(()) => self.state = State::Starting,
                    Err(error) => warn!(%error, "broker re-registration failed"),
                }
                return HeartbeatResult::Acknowledged;
            }
            ErrorCode::NotController => return HeartbeatResult::NoResponse,
            // An unregistered broker has no leaderships to move.
            ErrorCode::StaleBrokerEpoch | ErrorCode::BrokerIdNotRegistered => {
                return HeartbeatResult::MayShutDown;
            }
            error => debug!(%error, "heartbeat refused"),
        }

        if self.state == State::Starting && response.error_code.is_none() && !response.is_fenced {
            self.state = State::Running;
            self.was_unfenced = true;
            info!("broker is running");
            self.unfenced.notify_one();
        }
        if response.should_shut_down {
            HeartbeatResult::MayShutDown
        } else {
            HeartbeatResult::Acknowledged
        }
    }

    /// Describes a registration error for the operator.
    fn describe_error(&self, error: ErrorCode) -> String {
        let (config, cluster_id) = (&self.config, &self.cluster.cluster_id);
        let id = config.node_id;
        match error {
            ErrorCode::DuplicateBrokerRegistration => format!(
                "another live process is registered as broker {id}: either two nodes have \
                 node.id={id}, and one of them needs a different id, or this broker restarted \
                 before its previous session expired ({:?}, broker.session.timeout.ms)",
                config.broker_session_timeout
            ),
            ErrorCode::InconsistentClusterId => format!(
                "the controllers belong to another cluster than this node, which was formatted \
                 for {cluster_id}; {}",
                self.cluster_id_advice()
            ),
            ErrorCode::UnsupportedVersion => format!(
                "the cluster has finalized features that this version of ottla lacks: it \
                 supports {}, and `ottla cluster` shows the cluster's levels. If its \
                 metadata.version is below {}, a rolling upgrade is not possible. {MIGRATION_ADVICE}",
                Feature::ALL.map(|feature| feature.to_string()).join(", "),
                MetadataVersion::PREVIOUS
            ),
            ErrorCode::ClusterAuthorizationFailed => "this broker's principal is not in the \
                 controllers' super.users, and has no ClusterAction on the cluster; the active \
                 controller's audit log names it"
                .to_owned(),
            ErrorCode::NotController => "no controller is active yet".to_owned(),
            other => other.to_string(),
        }
    }

    fn cluster_id_advice(&self) -> String {
        let key = match self.config.quorum.voters.is_empty() {
            true => "controller.quorum.bootstrap.servers",
            false => "controller.quorum.voters",
        };
        format!("correct {key} or log.dirs, or format a new directory with that cluster's id")
    }

    fn registration_request(&self) -> BrokerRegistrationRequest {
        let RegistrationInfo { incarnation_id, previous_epoch, listeners, log_dirs } =
            self.registration_info.clone();

        // The metadata keeps a registration's features, so some of the broker's settings travel as such.
        let static_config = self.config.public_overrides();
        let mut settings = metadata::config::shared_value_features(&static_config);
        for (name, is_set) in [
            (metadata::REGISTRY_FEATURE, self.config.registry_listener.is_some()),
            (auto_upgrade::HOLD_FEATURE, auto_upgrade::is_held_by(&static_config)),
            (acl_fence::FEATURE, acl_fence::serves_with_acls(&self.config)),
            (crate::admin::LOGIN_FEATURE, self.config.requires_login()),
        ] {
            settings.extend(is_set.then(|| name.to_owned()));
        }

        let mut features = Feature::offered();
        features.extend(settings.into_iter().map(|name| {
            protocol::api::broker_registration::Feature {
                name,
                min_supported_version: 0,
                max_supported_version: 1,
            }
        }));

        BrokerRegistrationRequest {
            broker_id: self.cluster.node_id,
            cluster_id: self.cluster.cluster_id.clone(),
            incarnation_id,
            listeners,
            features,
            rack: self.config.rack.clone(),
            log_dirs,
            previous_broker_epoch: previous_epoch,
            ..BrokerRegistrationRequest::default()
        }
    }
}

/// Sleeps for `time`, extended by pauses of the process, during which it could not retry.
async fn sleep_excluding_pauses(time: Duration) {
    let mut left = time;
    while !left.is_zero() {
        let step = left.min(PROCESS_PAUSE_COUNTED_MAX);
        sleep(step).await;
        left -= step;
    }
}

/// The advertised listeners for the registration, with port 0 replaced by the bound port.
pub(crate) fn advertised(config: &BrokerConfig, bound: &[(String, SocketAddr)]) -> Vec<Listener> {
    let bound_port = |name: &str| bound.iter().find(|(own, _)| own == name).map(|(_, a)| a.port());
    config
        .advertised_listeners
        .iter()
        .map(|listener| Listener {
            name: listener.name.clone(),
            host: listener.host.clone(),
            port: match listener.port {
                0 => bound_port(&listener.name).unwrap_or(0),
                port => port,
            },
            security_protocol: listener.protocol.code(),
        })
        .collect()
}

/// Whether a registration error is permanent. DUPLICATE_BROKER_REGISTRATION is not: the other
/// session may expire.
fn is_fatal(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::InconsistentClusterId
            | ErrorCode::InvalidRegistration
            | ErrorCode::UnsupportedVersion
            | ErrorCode::InvalidRequest
    )
}
