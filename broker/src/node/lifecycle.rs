//! A broker's life as the controller sees it: registration, heartbeats, controlled shutdown.
//!
//! It runs on the runtime of the quorum and touches no disk: a broker whose disks stall is still
//! alive to its controller.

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

/// Between two heartbeats while the broker isn't in service yet, unless its image changes: every
/// step of its start is waited for by somebody.
const STARTING_INTERVAL: Duration = Duration::from_millis(5);

/// How often a registration that was refused for a passing reason is tried again, at the latest.
const REGISTRATION_PAUSE: Duration = Duration::from_millis(50);

/// After a heartbeat that nobody answered: a controller that is new must hear of this broker soon.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Between two heartbeats of a broker that waits for others to take over what it leads.
const LEAVING_INTERVAL: Duration = Duration::from_millis(20);

/// A registration that stands for more than so many sessions is kept up by somebody: it was older than this
/// process knows, and a new controller begins to count anew.
const SESSIONS_OF_A_LIVING_PROCESS: u32 = 3;

/// How long a broker that's about to stop looks for a controller that lets it go. There may be none
/// any more: the whole cluster is stopped.
const UNHEARD_TIME_MAX: Duration = Duration::from_secs(2);

/// Of the time that this process stood still, stopped or on a machine that was, no more than this counts.
const STANDSTILL_COUNTED_MAX: Duration = Duration::from_secs(1);

/// What this process tells the controller of itself.
#[derive(Clone, Debug)]
pub(crate) struct Introduction {
    /// Drawn when the process started.
    pub(crate) incarnation_id: Uuid,
    /// The epoch in the marker of a clean shutdown; -1 where the last one was not clean.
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
    /// Since when another process is registered as this broker, as far as the controller knows.
    refused_as_duplicate_since: Option<Instant>,
    registration_warnings: Warnings,
    heartbeat_warnings: Warnings,
    /// Why the last registration didn't succeed.
    last_refusal: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Starting,
    InService,
    ShuttingDown,
}

/// What came of a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Beat {
    /// No active controller was reached.
    Unheard,
    Heard,
    /// The controller lets this broker go.
    MayShutDown,
}

impl Lifecycle {
    /// `leaving` starts the controlled shutdown.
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

    /// Told once, when the controller has unfenced this broker for the first time.
    pub(crate) fn in_service(&self) -> Arc<Notify> {
        Arc::clone(&self.in_service)
    }

    /// Registers. Returns when that succeeded, or the broker is about to stop.
    ///
    /// # Errors
    /// A refusal that no retry will change; or none succeeded in time.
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
                    info!(broker_epoch = %response.broker_epoch, "registered");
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
                warn!("not registered yet, and trying again: {reason}");
            }
            self.last_refusal = Some(reason);
            let moved = self.cluster.active_controller.moved();
            let _sooner = timeout(REGISTRATION_PAUSE, moved).await;
        }
    }

    /// Whether another process surely has this one's number: a session that nobody keeps up has ended by now.
    /// Before a process has been in service, it waits for that.
    fn is_replaced(&mut self, refusal: ErrorCode) -> bool {
        if refusal != ErrorCode::DuplicateBrokerRegistration || !self.was_in_service {
            self.refused_as_duplicate_since = None;
            return false;
        }
        let since = *self.refused_as_duplicate_since.get_or_insert_with(Instant::now);
        since.elapsed() > self.config.broker_session_timeout * SESSIONS_OF_A_LIVING_PROCESS
    }

    /// Sends heartbeats until the controller lets this broker shut down, or the time for that ends.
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
                    // Whatever this heartbeat waits for, the next one says more.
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

    /// Waits until it's time for the next heartbeat.
    async fn pause(&self, told_index: i64) {
        let leaving = self.leaving.clone();
        match self.state {
            State::ShuttingDown => sleep(LEAVING_INTERVAL).await,
            State::InService => {
                let interval = self.config.broker_heartbeat_interval;
                tokio::select! {
                    biased;
                    () = leaving.requested() => {}
                    // A new one has heard of nobody yet.
                    () = self.cluster.active_controller.moved() => {}
                    () = sleep(interval) => {}
                }
            }
            // The controller waits to hear that the broker has caught up.
            State::Starting => tokio::select! {
                biased;
                () = leaving.requested() => {}
                () = self.cluster.metadata.wait_beyond(told_index) => {}
                () = sleep(STARTING_INTERVAL) => {}
            },
        }
    }

    /// A broker that never came into service has nothing to hand over.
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
                    warn!(%error, "heartbeat not answered");
                }
                return Beat::Unheard;
            }
        };
        match response.error_code {
            ErrorCode::None => {}
            ErrorCode::StaleBrokerEpoch | ErrorCode::BrokerIdNotRegistered
                if self.state != State::ShuttingDown =>
            {
                warn!(error = %response.error_code, "registering anew");
                // A process that goes on has lost nothing: what it says of its last epoch is what a
                // clean shutdown would have said, and its replicas stay eligible (KIP-966).
                self.introduction.previous_epoch = self.cluster.broker_epoch();
                match self.register().await {
                    // The new registration starts out fenced.
                    Ok(()) => self.state = State::Starting,
                    Err(error) => warn!(%error, "not registered anew"),
                }
                return Beat::Heard;
            }
            ErrorCode::NotController => return Beat::Unheard,
            // Whoever isn't registered has nothing to hand over.
            ErrorCode::StaleBrokerEpoch | ErrorCode::BrokerIdNotRegistered => {
                return Beat::MayShutDown;
            }
            error => debug!(%error, "heartbeat refused"),
        }
        if self.state == State::Starting && response.error_code.is_none() && !response.is_fenced {
            self.state = State::InService;
            self.was_in_service = true;
            info!("in service");
            self.in_service.notify_one();
        }
        if response.should_shut_down { Beat::MayShutDown } else { Beat::Heard }
    }

    /// A refusal, as an operator reads it.
    fn explain(&self, error: ErrorCode) -> String {
        let (config, cluster_id) = (&self.config, &self.cluster.cluster_id);
        let id = config.node_id;
        match error {
            ErrorCode::DuplicateBrokerRegistration => format!(
                "another process is registered as broker {id} and alive: either two nodes have \
                 node.id={id}, and one of them needs another number, or this one was restarted \
                 faster than its last session ends ({:?}, broker.session.timeout.ms)",
                config.broker_session_timeout
            ),
            ErrorCode::InconsistentClusterId => format!(
                "the controllers belong to another cluster than this node, which was formatted for \
                 {cluster_id}: look at controller.quorum.bootstrap.servers and log.dirs"
            ),
            ErrorCode::UnsupportedVersion => format!(
                "the cluster has finalized features that this version of ottla lacks: it has {}, and \
                 `ottla cluster` tells which ones the cluster has",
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

/// Waits for so long, and longer if this process stands still meanwhile: it tries nothing then.
async fn have_tried_for(time: Duration) {
    let mut left = time;
    while !left.is_zero() {
        let step = left.min(STANDSTILL_COUNTED_MAX);
        sleep(step).await;
        left -= step;
    }
}

/// The listeners as a client reaches them. Where the configuration leaves the port to the system,
/// it's the one of the listener that was bound.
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

/// A refusal that another try will not change. A broker id that's still taken is none: the other
/// session may time out.
fn is_final(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::InconsistentClusterId
            | ErrorCode::InvalidRegistration
            | ErrorCode::UnsupportedVersion
            | ErrorCode::InvalidRequest
    )
}
