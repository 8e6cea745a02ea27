//! A broker's connection to the active controller, like Kafka's `NodeToControllerChannelManager`.
//!
//! A channel connects to the last known active controller. If none is known, or it does not
//! respond, the channel tries the current voters and the configured controllers round-robin.
//!
//! Responses on a connection arrive in order, so a request that may wait long needs its own
//! channel: see [`ControllerChannels::open`].

use std::{fmt, sync::Arc, time::Duration};

use client::{
    Connection, ConnectionOptions, connection::api_versions_request, net::Net, warnings::Warnings,
};
use controller::metadata_poll::{MetadataPollRequest, MetadataPollResponse};
use futures_util::future::BoxFuture;
use protocol::{ErrorCode, Request, sync::Mutex};
use tokio::time::{Instant, sleep, timeout};

use super::{
    GenerationGate,
    active_controller::{ActiveController, Address},
    quorum_generation::Admission,
};
use crate::config::BrokerConfig;

/// The backoff after a failed connection attempt.
const RETRY_BACKOFF: Duration = Duration::from_millis(20);

/// The initial connect timeout. It is short because a host that is down does not refuse
/// connections, and this broker's session runs out meanwhile. After a timeout the next attempt gets
/// twice as long, up to the configured limit, so that slow name lookups succeed.
const INITIAL_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the shared connection may leave a probe without a response before a new one is tried.
const PROBE_WAIT: Duration = Duration::from_secs(1);

/// The timeouts of a channel.
#[derive(Clone, Copy, Debug)]
pub struct ChannelTimeouts {
    pub connect: Duration,
    pub request: Duration,
}

/// Why a request to a controller got no response.
#[derive(Debug, thiserror::Error)]
pub enum ChannelError {
    /// The connection or the request failed.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// Another controller became active during the request.
    #[error("the active controller changed during the request")]
    Moved,
}

/// Opens a broker's channels, which share their knowledge of the active controller.
#[derive(Debug)]
pub struct ControllerChannels {
    net: Arc<dyn Net>,
    active: Arc<ActiveController>,
    controllers: Vec<Address>,
    connect_timeout: Duration,
    gate: Arc<GenerationGate>,
    refusals: Arc<Mutex<Warnings>>,
}

impl ControllerChannels {
    pub(super) fn new(
        config: &BrokerConfig,
        net: Arc<dyn Net>,
        active: Arc<ActiveController>,
        gate: Arc<GenerationGate>,
    ) -> Self {
        let connect_timeout = config.connection_setup_timeout;
        Self {
            net,
            active,
            controllers: config.controllers(),
            connect_timeout,
            gate,
            refusals: Arc::default(),
        }
    }

    /// A channel with its own connection, and the configured connection setup timeout.
    pub fn open(&self, request_timeout: Duration) -> ControllerChannel {
        self.open_with(ChannelTimeouts { connect: self.connect_timeout, request: request_timeout })
    }

    /// Like [`Self::open`], for requests with a long timeout that may be unsafe to send twice. The
    /// channel probes its connection before it uses it.
    pub(super) fn open_shared(&self, request_timeout: Duration) -> ControllerChannel {
        let probed_at = Some(tokio::sync::Mutex::new(Instant::now()));
        ControllerChannel { probed_at, ..self.open(request_timeout) }
    }

    pub fn open_with(&self, timeouts: ChannelTimeouts) -> ControllerChannel {
        let (net, active) = (Arc::clone(&self.net), Arc::clone(&self.active));
        let channel = ControllerChannel::new(net, active, self.controllers.clone(), timeouts);
        ControllerChannel {
            gate: Arc::clone(&self.gate),
            refusals: Arc::clone(&self.refusals),
            ..channel
        }
    }
}

#[derive(Debug)]
pub struct ControllerChannel {
    net: Arc<dyn Net>,
    active: Arc<ActiveController>,
    controllers: Vec<Address>,
    options: ConnectionOptions,
    connect_timeout: Mutex<Duration>,
    state: Mutex<ChannelState>,
    /// When the last probe ended, if this channel probes. Locked during a probe, so that concurrent
    /// requests share it.
    probed_at: Option<tokio::sync::Mutex<Instant>>,
    gate: Arc<GenerationGate>,
    /// Limits the warnings about refused logins and certificates, for all channels together.
    refusals: Arc<Mutex<Warnings>>,
}

/// The channel's connection, and the state that selects its next target.
#[derive(Default)]
struct ChannelState {
    /// Incremented each time the channel gives up on a controller or a connection.
    attempt: usize,
    /// The round-robin position among the candidates, modulo their number.
    next: usize,
    /// The address that failed last, and the generation of [`ActiveController`] at that time. It is
    /// not preferred again until the channel has tried another, or the generation changes.
    last_failure: Option<(Address, u64)>,
    connection: Option<(Address, Connection)>,
    /// The quorum of `connection`.
    quorum: Admission,
}

/// A connection to a controller, which may or may not be active.
#[derive(Debug)]
pub(crate) struct ControllerConnection {
    pub(crate) connection: Connection,
    address: Address,
    attempt: usize,
    /// The generation of [`ActiveController`] when this address was chosen.
    generation: u64,
    quorum: Admission,
}

impl fmt::Debug for ChannelState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "attempt {}", self.attempt)
    }
}

impl ControllerChannel {
    fn new(
        net: Arc<dyn Net>,
        active: Arc<ActiveController>,
        controllers: Vec<Address>,
        timeouts: ChannelTimeouts,
    ) -> Self {
        assert!(!controllers.is_empty(), "the configuration names at least one controller");
        let options = ConnectionOptions {
            connect_timeout: timeouts.connect,
            request_timeout: timeouts.request,
            ..ConnectionOptions::default()
        };
        let connect_timeout = Mutex::new(INITIAL_CONNECT_TIMEOUT);
        let (state, gate) = (Mutex::default(), Arc::default());
        Self {
            net,
            active,
            controllers,
            options,
            connect_timeout,
            state,
            probed_at: None,
            gate,
            refusals: Arc::default(),
        }
    }

    /// Sends a request that only the active controller serves. Any response but NOT_CONTROLLER
    /// confirms its sender as active.
    ///
    /// `error_of` extracts a response's error code. After NOT_CONTROLLER or a broken connection,
    /// the next request goes to another controller.
    pub async fn call<R: Request>(
        &self,
        request: &R,
        error_of: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ChannelError> {
        let controller = self.connection().await?;
        self.call_on(&controller, request, error_of).await
    }

    /// Like [`ControllerChannel::call`], on a given connection, for a request that depends on the
    /// controller's API versions.
    pub(crate) async fn call_on<R: Request>(
        &self,
        controller: &ControllerConnection,
        request: &R,
        error_of: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ChannelError> {
        let timeout = controller.connection.request_timeout();
        let result = self.call_any(controller, request, timeout, &error_of).await;
        if result.as_ref().is_ok_and(|response| error_of(response) != ErrorCode::NotController) {
            self.active.confirm(&controller.address);
        }
        result
    }

    /// Polls any controller for metadata.
    pub(super) async fn poll(
        &self,
        controller: &ControllerConnection,
        request: &MetadataPollRequest,
        timeout: Duration,
    ) -> Result<MetadataPollResponse, ChannelError> {
        let response = self.call_any(controller, request, timeout, |it| it.error_code).await?;
        // The active controller's address may have led to a standby, through a stale DNS record. That one
        // never responds with NOT_CONTROLLER, so only a new connection finds the right node.
        if !response.is_active && self.active.address().0.as_ref() == Some(&controller.address) {
            self.state.lock().connection = None;
        }
        Ok(response)
    }

    /// Sends a request that any controller serves, so a response confirms nothing. `timeout` covers
    /// the whole response.
    async fn call_any<R: Request>(
        &self,
        controller: &ControllerConnection,
        request: &R,
        timeout: Duration,
        error_of: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ChannelError> {
        self.check_quorum(controller)?;
        let call = async {
            let version = controller.connection.version_of::<R>()?;
            controller.connection.send_at(request, version, timeout).await?.response().await
        };
        let result = tokio::select! {
            biased;
            result = call => result,
            // The old controller may be down, and never respond.
            () = self.active.wait_for_move_from(&controller.address, controller.generation) => {
                return Err(ChannelError::Moved);
            }
        };
        self.check_quorum(controller)?;
        match &result {
            Ok(response) if error_of(response) != ErrorCode::NotController => {
                let has_voters = !self.active.voters().is_empty();
                let mut state = self.state.lock();
                state.last_failure = None;
                // The next search starts with the voters: a configured host may be gone for good.
                if has_voters {
                    state.next = 0;
                }
            }
            _ => self.give_up_on(controller),
        }
        Ok(result?)
    }

    /// Gives up on a controller whose quorum is no longer this broker's.
    fn check_quorum(&self, controller: &ControllerConnection) -> Result<(), ChannelError> {
        if self.gate.still_admits(&controller.quorum) {
            return Ok(());
        }
        self.give_up_on(controller);
        Err(ChannelError::Moved)
    }

    /// Drops the connection, so that the next request goes to another controller.
    pub(super) fn give_up_on(&self, controller: &ControllerConnection) {
        self.rotate(controller.attempt, &controller.address, controller.generation);
    }

    /// Returns a connection to the preferred controller, and opens one if needed.
    pub(crate) fn connection(&self) -> BoxFuture<'_, Result<ControllerConnection, client::Error>> {
        Box::pin(async move {
            if let Some(probed_at) = &self.probed_at {
                let called_at = Instant::now();
                let mut probed_at = probed_at.lock().await;
                if *probed_at <= called_at {
                    self.replace_if_half_open().await;
                    *probed_at = Instant::now();
                }
            }

            let (active, generation) = self.active.address();
            let (attempt, address) = {
                let state = self.state.lock();
                let active = state.unless_just_failed(active, generation);
                if let Some((address, connection)) = state.open_to(active.as_ref()) {
                    let (connection, address) = (connection.clone(), address.clone());
                    return Ok(ControllerConnection {
                        connection,
                        address,
                        attempt: state.attempt,
                        generation,
                        quorum: state.quorum.clone(),
                    });
                }
                (state.attempt, active.unwrap_or_else(|| self.candidate(&state)))
            };
            // Connect outside the lock, so that a slow attempt blocks no other caller.
            let (host, port) = &address;
            let opened = tokio::select! {
                biased;
                opened = self.connect(host, *port) => opened,
                () = self.active.wait_for_move_from(&address, generation) => return Box::pin(self.connection()).await,
            };
            let is_refused = matches!(
                &opened,
                Err(client::Error::Connect { source, .. }) if source.kind() == std::io::ErrorKind::ConnectionRefused
            );
            // After a change of the voters, a configured address may be that of a removed one.
            let voters = self.active.voters();
            let is_voter = voters.is_empty() || voters.contains(&address);
            self.active.refused_voters().record(&address, is_refused && is_voter);
            match opened {
                Ok((connection, quorum)) => {
                    let mut state = self.state.lock();
                    if state.attempt == attempt {
                        state.connection = Some((address.clone(), connection.clone()));
                        state.quorum = quorum.clone();
                    }
                    Ok(ControllerConnection { connection, address, attempt, generation, quorum })
                }
                Err(error) => {
                    if error.is_security_failure() && self.refusals.lock().are_due() {
                        crate::runtime::log::warn!(%error, "cannot connect to a controller; retrying");
                    }
                    self.rotate(attempt, &address, generation);
                    sleep(RETRY_BACKOFF).await;
                    Err(error)
                }
            }
        })
    }

    /// Probes the open connection, and replaces it if a new one responds first. No timeout
    /// distinguishes a half-open connection from a slow one, so it stays until then.
    async fn replace_if_half_open(&self) {
        let (active, generation) = self.active.address();
        let (attempt, open) = {
            let state = self.state.lock();
            let active = state.unless_just_failed(active, generation);
            (state.attempt, state.open_to(active.as_ref()).cloned())
        };
        let Some((address, connection)) = open else { return };

        let probe = api_versions_request();
        let reconnect = async {
            loop {
                sleep(PROBE_WAIT).await;
                if let Ok(opened) = self.connect(&address.0, address.1).await {
                    return opened;
                }
            }
        };
        let (replacement, quorum) = tokio::select! {
            biased;
            // A probe that fails or times out closes the connection.
            _response = connection.call(&probe) => return,
            () = self.active.wait_for_move_from(&address, generation) => return,
            opened = reconnect => opened,
        };

        let mut state = self.state.lock();
        if state.attempt == attempt {
            // A request that fails on the old connection must not drop the new one.
            state.attempt = attempt.wrapping_add(1);
            state.connection = Some((address.clone(), replacement));
            state.quorum = quorum;
        }
    }

    async fn connect(
        &self,
        host: &str,
        port: u16,
    ) -> Result<(Connection, Admission), client::Error> {
        let next_timeout = || self.connect_timeout.lock();
        let connect_timeout = self.options.connect_timeout.min(*next_timeout());
        let options = ConnectionOptions { connect_timeout, ..self.options.clone() };
        let started_at = Instant::now();
        let opened = Connection::open(&*self.net, host, port, &options).await;
        let exchanged = async {
            let connection = opened?;
            let quorum = timeout(connect_timeout, self.gate.exchange(&connection)).await;
            let quorum = quorum.map_err(|_| client::Error::Connect {
                address: connection.address().into(),
                source: Arc::new(std::io::ErrorKind::TimedOut.into()),
            })??;
            Ok((connection, quorum))
        };
        let exchanged = exchanged.await;
        *next_timeout() = INITIAL_CONNECT_TIMEOUT.max(2 * started_at.elapsed());
        exchanged
    }

    /// Gives up on a controller, unless another caller has already done so for this attempt.
    ///
    /// The round-robin position advances only if the failed address was at that position. The last
    /// known active controller is tried out of order, possibly on every other attempt, and its
    /// failures must not skip another controller.
    fn rotate(&self, attempt: usize, from: &Address, generation: u64) {
        let mut state = self.state.lock();
        if state.attempt == attempt {
            let was_candidate = self.candidate(&state) == *from;
            *state = ChannelState {
                attempt: attempt.wrapping_add(1),
                next: state.next.wrapping_add(usize::from(was_candidate)),
                last_failure: Some((from.clone(), generation)),
                connection: None,
                quorum: Admission::default(),
            };
        }
    }

    fn candidate(&self, state: &ChannelState) -> Address {
        let voters = self.active.voters();
        let others = self.controllers.iter().filter(|address| !voters.contains(address));
        let all: Vec<_> = voters.iter().chain(others).collect();
        all[state.next % all.len()].clone()
    }
}

impl ChannelState {
    /// The last known active controller, unless it has just failed and the generation is unchanged.
    fn unless_just_failed(&self, active: Option<Address>, generation: u64) -> Option<Address> {
        let last_failure = self.last_failure.as_ref();
        active.filter(|active| {
            last_failure.is_none_or(|(address, failed_generation)| {
                address != active || *failed_generation != generation
            })
        })
    }

    /// The connection, unless another controller is preferred or it has ended: the controller closes
    /// idle connections.
    fn open_to(&self, preferred: Option<&Address>) -> Option<&(Address, Connection)> {
        self.connection.as_ref().filter(|(address, connection)| {
            connection.ended().is_none() && preferred.is_none_or(|preferred| preferred == address)
        })
    }
}

#[cfg(test)]
mod tests {
    use client::net::Tcp;
    use protocol::BrokerId;

    use super::*;

    fn channel(controllers: &[Address], active: &Arc<ActiveController>) -> ControllerChannel {
        let timeouts = ChannelTimeouts { connect: Duration::ZERO, request: Duration::ZERO };
        let active = Arc::clone(active);
        ControllerChannel::new(Arc::new(Tcp), active, controllers.to_vec(), timeouts)
    }

    fn at(host: &str) -> Address {
        (host.to_owned(), 1)
    }

    #[test]
    fn concurrent_failures_of_one_attempt_advance_once() {
        let controllers = [at("a"), at("b")];
        let channel = channel(&controllers, &Arc::default());
        for (attempt, from, next) in [(0, "a", "b"), (0, "a", "b"), (1, "b", "a")] {
            channel.rotate(attempt, &at(from), 0);
            let state = channel.state.lock();
            assert_eq!(channel.candidate(&state), at(next));
        }
        assert_eq!(channel.state.lock().attempt, 2);
    }

    #[test]
    fn current_voters_are_tried_before_the_configured_controllers() {
        let active = Arc::<ActiveController>::default();
        active.set_voters(vec![at("c"), at("b")]);
        let channel = channel(&[at("a"), at("b")], &active);
        for (attempt, expected) in ["c", "b", "a", "c"].into_iter().enumerate() {
            assert_eq!(channel.candidate(&channel.state.lock()), at(expected));
            channel.rotate(attempt, &at(expected), 0);
        }
    }

    #[test]
    fn retrying_the_last_active_controller_skips_no_other() {
        let controllers = [at("a"), at("b"), at("c")];
        for last_active in &controllers {
            let active = Arc::<ActiveController>::default();
            active.confirm(last_active);
            let channel = channel(&controllers, &active);
            let mut tried = Vec::new();
            for attempt in 0..6 {
                let (last_active, generation) = active.address();
                let address = {
                    let state = channel.state.lock();
                    let last_active = state.unless_just_failed(last_active, generation);
                    last_active.unwrap_or_else(|| channel.candidate(&state))
                };
                channel.rotate(attempt, &address, generation);
                tried.push(address);
            }
            assert!(controllers.iter().all(|each| tried.contains(each)), "{tried:?}");
            assert!(tried.windows(2).all(|pair| pair[0] != pair[1]), "{tried:?}");
        }
    }
    #[test]
    fn failed_controller_is_retried_after_its_reelection() {
        let (one, active) = (at("a"), Arc::<ActiveController>::default());
        active.hint(4, BrokerId(1), &one);
        let channel = channel(&[one.clone(), at("b")], &active);
        let preferred = || {
            let (last_active, generation) = active.address();
            channel.state.lock().unless_just_failed(last_active, generation)
        };
        channel.rotate(0, &one, active.address().1);
        assert_eq!(preferred(), None);
        active.hint(5, BrokerId(1), &one);
        assert_eq!(preferred(), Some(one));
    }
}
