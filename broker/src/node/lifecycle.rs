//! Broker registration, heartbeats and controlled shutdown, like Kafka's `BrokerLifecycleManager`.
//!
//! The task runs on the quorum runtime and does no disk I/O, so a stalled disk does not get the
//! broker fenced.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use client::warnings::Warnings;
use metadata::Feature;
use protocol::{
    BrokerEpoch, ErrorCode, Offset, Uuid,
    api::{
        broker_heartbeat::BrokerHeartbeatRequest,
        broker_registration::{BrokerRegistrationRequest, Listener},
    },
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};
use tracing::{debug, info, warn};

use crate::{
    cluster::{ChannelError, ChannelTimeouts, ClusterView, ControllerChannel},
    config::BrokerConfig,
    error::Error,
    replica_manager::log_dirs::LogDirs,
    runtime::Shutdown,
};

/// The heartbeat interval until the broker is unfenced. It is short because each step of startup
/// waits for a heartbeat. A new image triggers one sooner.
const STARTING_INTERVAL: Duration = Duration::from_millis(5);

/// The backoff after a retriable registration failure. A change of the active controller ends it
/// early.
const REGISTRATION_PAUSE: Duration = Duration::from_millis(50);

/// The backoff after a failed heartbeat. It is short, so that a new active controller gets a
/// heartbeat soon.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The heartbeat interval during controlled shutdown, while leaderships move.
const LEAVING_INTERVAL: Duration = Duration::from_millis(20);

/// A duplicate registration that outlasts this many session timeouts belongs to a live process. One
/// is not enough: a controller failover restarts the session.
const SESSIONS_OF_A_LIVING_PROCESS: u32 = 3;

/// How long controlled shutdown continues without a response from an active controller. There may
/// be none left, if the whole cluster is stopping.
const UNHEARD_TIME_MAX: Duration = Duration::from_secs(2);

/// A pause of the process or its machine counts at most this much towards the registration timeout.
const STANDSTILL_COUNTED_MAX: Duration = Duration::from_secs(1);

/// The details of this process that go into its BrokerRegistration request.
#[derive(Clone, Debug)]
pub(crate) struct Introduction {
    /// Random, and new with each start of the process.
    pub(crate) incarnation_id: Uuid,
    /// The epoch in the clean-shutdown marker; -1 after an unclean shutdown.
    pub(crate) previous_epoch: BrokerEpoch,
    pub(crate) listeners: Vec<Listener>,
    pub(crate) log_dirs: Vec<Uuid>,
}

/// Registers, then sends heartbeats until the broker has shut down.
pub(crate) struct Lifecycle {
    config: Arc<BrokerConfig>,
    cluster: Arc<ClusterView>,
    log_dirs: Arc<LogDirs>,
    leaving: Shutdown,
    /// Requested here when another process has registered with this broker's id.
    replaced: Shutdown,
    channel: ControllerChannel,
    introduction: Introduction,
    in_service: Arc<Notify>,
    state: State,
    was_in_service: bool,
    /// When the current run of DUPLICATE_BROKER_REGISTRATION errors began.
    refused_as_duplicate_since: Option<Instant>,
    registration_warnings: Warnings,
    heartbeat_warnings: Warnings,
    /// Why the last registration attempt failed.
    last_refusal: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Starting,
    InService,
    ShuttingDown,
}

/// The result of a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Beat {
    /// No active controller was reached.
    Unheard,
    Heard,
    /// The broker may complete its shutdown.
    MayShutDown,
}

impl Lifecycle {
    /// `controlled_shutdown` is the signal that starts the controlled shutdown.
    pub(crate) fn new(
        config: Arc<BrokerConfig>,
        cluster: Arc<ClusterView>,
        log_dirs: Arc<LogDirs>,
        introduction: Introduction,
        leaving: Shutdown,
        replaced: Shutdown,
    ) -> Self {
        let channel = cluster.channels.open_with(ChannelTimeouts {
            connect: config.connection_setup_timeout.min(config.broker_session_timeout),
            // KAFKA-14392: where a connection has fallen silent, there is time to try another one.
            request: config.broker_session_timeout / 2,
        });
        Self {
            config,
            cluster,
            log_dirs,
            leaving,
            replaced,
            channel,
            introduction,
            in_service: Arc::default(),
            state: State::Starting,
            was_in_service: false,
            refused_as_duplicate_since: None,
            registration_warnings: Warnings::default(),
            heartbeat_warnings: Warnings::default(),
            last_refusal: None,
        }
    }

    /// Notified when the controller unfences this broker. Startup waits for the first notification.
    pub(crate) fn in_service(&self) -> Arc<Notify> {
        Arc::clone(&self.in_service)
    }

    /// Registers with the controller. Returns on success, or when shutdown is requested.
    ///
    /// # Errors
    /// A rejection that is not retriable, or no success within
    /// `initial.broker.registration.timeout.ms`.
    pub(crate) async fn register(&mut self) -> Result<(), Error> {
        let time_max = self.config.initial_broker_registration_timeout;
        let leaving = self.leaving.clone();
        tokio::select! {
            biased;
            () = leaving.requested() => Ok(()),
            registered = self.register_once_possible() => {
                registered.map_err(|code| Error::Registration(self.explain(code)))
            }
            () = have_tried_for(time_max) => {
                let reason = self.last_refusal.take().unwrap_or_default();
                Err(Error::NotRegistered { within: time_max, reason })
            }
        }
    }

    async fn register_once_possible(&mut self) -> Result<(), ErrorCode> {
        loop {
            let request = self.registration();
            let answered = self.channel.call(&request, |response| response.error_code).await;
            let reason = match answered {
                Ok(response) if response.error_code.is_none() => {
                    self.cluster.set_broker_epoch(response.broker_epoch);
                    self.refused_as_duplicate_since = None;
                    self.registration_warnings.end();
                    info!(broker_epoch = %response.broker_epoch, "registered with the controller");
                    return Ok(());
                }
                Ok(response) if is_final(response.error_code) => return Err(response.error_code),
                Ok(response) if self.is_replaced(response.error_code) => {
                    self.replaced.request();
                    return Err(response.error_code);
                }
                Ok(response) => self.explain(response.error_code),
                Err(error) => error.to_string(),
            };
            if self.registration_warnings.are_due() {
                warn!("broker registration failed; retrying: {reason}");
            }
            self.last_refusal = Some(reason);
            let moved = self.cluster.active_controller.moved();
            let _sooner = timeout(REGISTRATION_PAUSE, moved).await;
        }
    }

    /// Whether another live process has taken this broker's id: a dead process's session would have
    /// expired by now. A broker that was never unfenced keeps retrying instead.
    fn is_replaced(&mut self, refusal: ErrorCode) -> bool {
        if refusal != ErrorCode::DuplicateBrokerRegistration || !self.was_in_service {
            self.refused_as_duplicate_since = None;
            return false;
        }
        let since = *self.refused_as_duplicate_since.get_or_insert_with(Instant::now);
        since.elapsed() > self.config.broker_session_timeout * SESSIONS_OF_A_LIVING_PROCESS
    }

    /// Sends heartbeats until the controller allows the shutdown, or controlled shutdown times out.
    pub(crate) async fn run(mut self) {
        let mut shutdown_deadline = None;
        let mut heard_at = Instant::now();
        loop {
            if self.leaving.is_requested() && self.state != State::ShuttingDown {
                self.state = State::ShuttingDown;
                shutdown_deadline = Some(Instant::now() + self.shutdown_time());
                heard_at = Instant::now();
            }
            let told_index = self.cluster.metadata.index();
            let leaving = self.leaving.clone();
            let beat = match self.state {
                State::ShuttingDown => timeout(UNHEARD_TIME_MAX, self.heartbeat()).await,
                _ => tokio::select! {
                    biased;
                    // Abandon this heartbeat: the next one requests the shutdown.
                    () = leaving.requested() => continue,
                    beat = self.heartbeat() => Ok(beat),
                },
            };
            let beat = beat.unwrap_or(Beat::Unheard);
            if beat != Beat::Unheard {
                heard_at = Instant::now();
            }
            let late = shutdown_deadline.is_some_and(|deadline| Instant::now() >= deadline)
                || heard_at.elapsed() >= UNHEARD_TIME_MAX;
            if self.state == State::ShuttingDown && (beat == Beat::MayShutDown || late) {
                return;
            }
            match beat {
                Beat::Unheard => sleep(RETRY_PAUSE).await,
                _ => self.pause(told_index).await,
            }
        }
    }

    /// Waits until the next heartbeat is due.
    async fn pause(&self, told_index: i64) {
        let leaving = self.leaving.clone();
        match self.state {
            State::ShuttingDown => sleep(LEAVING_INTERVAL).await,
            State::InService => {
                let interval = self.config.broker_heartbeat_interval;
                tokio::select! {
                    biased;
                    () = leaving.requested() => {}
                    // A new active controller needs a heartbeat from every broker.
                    () = self.cluster.active_controller.moved() => {}
                    () = sleep(interval) => {}
                }
            }
            // The controller unfences the broker once a heartbeat reports that it has caught up.
            State::Starting => tokio::select! {
                biased;
                () = leaving.requested() => {}
                () = self.cluster.metadata.wait_beyond(told_index) => {}
                () = sleep(STARTING_INTERVAL) => {}
            },
        }
    }

    /// The time limit of controlled shutdown. A broker that was never unfenced has no leaderships
    /// to move.
    fn shutdown_time(&self) -> Duration {
        let hands_over = self.config.controlled_shutdown_enable && self.was_in_service;
        if hands_over { self.config.controlled_shutdown_time_max } else { Duration::ZERO }
    }

    async fn heartbeat(&mut self) -> Beat {
        let request = BrokerHeartbeatRequest {
            broker_id: self.cluster.node_id,
            broker_epoch: self.cluster.broker_epoch(),
            current_metadata_offset: Offset(self.cluster.metadata.index()),
            want_fence: false,
            want_shut_down: self.state == State::ShuttingDown,
            offline_log_dirs: self.log_dirs.offline(),
            full_log_dirs: self.log_dirs.full(),
        };
        let answered = self.channel.call(&request, |response| response.error_code).await;
        let response = match answered {
            Ok(response) => {
                self.heartbeat_warnings.end();
                response
            }
            Err(error) => {
                if !matches!(error, ChannelError::Moved) && self.heartbeat_warnings.are_due() {
                    warn!(%error, "heartbeat to the controller failed; retrying");
                }
                return Beat::Unheard;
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
                self.introduction.previous_epoch = self.cluster.broker_epoch();
                match self.register().await {
                    // The new registration starts out fenced.
                    Ok(()) => self.state = State::Starting,
                    Err(error) => warn!(%error, "broker re-registration failed"),
                }
                return Beat::Heard;
            }
            ErrorCode::NotController => return Beat::Unheard,
            // An unregistered broker has no leaderships to move.
            ErrorCode::StaleBrokerEpoch | ErrorCode::BrokerIdNotRegistered => {
                return Beat::MayShutDown;
            }
            error => debug!(%error, "heartbeat refused"),
        }
        if self.state == State::Starting && response.error_code.is_none() && !response.is_fenced {
            self.state = State::InService;
            self.was_in_service = true;
            info!("broker is running");
            self.in_service.notify_one();
        }
        if response.should_shut_down { Beat::MayShutDown } else { Beat::Heard }
    }

    /// Describes a registration error for the operator.
    fn explain(&self, error: ErrorCode) -> String {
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
                 for {cluster_id}: check controller.quorum.bootstrap.servers and log.dirs"
            ),
            ErrorCode::UnsupportedVersion => format!(
                "the cluster has finalized features that this version of ottla lacks: it \
                 supports {}, and `ottla cluster` shows the cluster's levels",
                Feature::ALL.map(|feature| feature.to_string()).join(", ")
            ),
            ErrorCode::NotController => "no controller is active yet".to_owned(),
            other => other.to_string(),
        }
    }

    fn registration(&self) -> BrokerRegistrationRequest {
        let Introduction { incarnation_id, previous_epoch, listeners, log_dirs } =
            self.introduction.clone();
        BrokerRegistrationRequest {
            broker_id: self.cluster.node_id,
            cluster_id: self.cluster.cluster_id.clone(),
            incarnation_id,
            listeners,
            features: Feature::offered(),
            rack: self.config.rack.clone(),
            log_dirs,
            previous_broker_epoch: previous_epoch,
            ..BrokerRegistrationRequest::default()
        }
    }
}

/// Sleeps for `time`, extended by pauses of the process, during which it could not retry.
async fn have_tried_for(time: Duration) {
    let mut left = time;
    while !left.is_zero() {
        let step = left.min(STANDSTILL_COUNTED_MAX);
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
fn is_final(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::InconsistentClusterId
            | ErrorCode::InvalidRegistration
            | ErrorCode::UnsupportedVersion
            | ErrorCode::InvalidRequest
    )
}
