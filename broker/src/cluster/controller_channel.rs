//! A broker's connection to the active controller, like Kafka's `NodeToControllerChannelManager`.
//!
//! A channel connects to the last known active controller. If none is known, or it does not
//! respond, the channel tries the configured controllers round-robin.
//!
//! Responses on a connection arrive in order, so a request that may wait long needs its own
//! channel: see [`ControllerChannels::open`].

use std::{
    fmt,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use client::{Connection, ConnectionOptions, net::Net};
use protocol::{ErrorCode, Request};
use tokio::time::sleep;

use super::active_controller::{ActiveController, Address};
use crate::config::BrokerConfig;

/// The backoff after a failed connection attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The initial connect timeout. It is short because a host that is down does not refuse
/// connections, and this broker's session runs out meanwhile. After a timeout the next attempt gets
/// twice as long, up to the configured limit, so that slow name lookups succeed.
const CONNECT_TIMEOUT_FIRST: Duration = Duration::from_secs(2);

/// The timeouts of a channel.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChannelTimeouts {
    pub(crate) connect: Duration,
    pub(crate) request: Duration,
}

/// Why a request to a controller got no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChannelError {
    /// The connection or the request failed.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// Another controller became active during the request.
    #[error("the active controller changed during the request")]
    Moved,
}

/// Opens a broker's channels, which share their knowledge of the active controller.
#[derive(Debug)]
pub(crate) struct ControllerChannels {
    net: Arc<dyn Net>,
    active: Arc<ActiveController>,
    controllers: Vec<Address>,
    connect_timeout: Duration,
}

impl ControllerChannels {
    pub(super) fn new(
        config: &BrokerConfig,
        net: Arc<dyn Net>,
        active: Arc<ActiveController>,
    ) -> Self {
        let connect_timeout = config.connection_setup_timeout;
        Self { net, active, controllers: config.controllers(), connect_timeout }
    }

    /// A channel with its own connection, and the configured connection setup timeout.
    pub(crate) fn open(&self, request_timeout: Duration) -> ControllerChannel {
        self.open_with(ChannelTimeouts { connect: self.connect_timeout, request: request_timeout })
    }

    pub(crate) fn open_with(&self, timeouts: ChannelTimeouts) -> ControllerChannel {
        let (net, active) = (Arc::clone(&self.net), Arc::clone(&self.active));
        ControllerChannel::new(net, active, self.controllers.clone(), timeouts)
    }
}

#[derive(Debug)]
pub(crate) struct ControllerChannel {
    net: Arc<dyn Net>,
    active: Arc<ActiveController>,
    controllers: Vec<Address>,
    options: ConnectionOptions,
    connect_timeout: Mutex<Duration>,
    current: Mutex<Current>,
}

/// The channel's connection, and the state that selects its next target.
#[derive(Default)]
struct Current {
    /// Incremented each time the channel gives up on a controller.
    turn: usize,
    /// The round-robin position among the configured controllers, modulo their number.
    next: usize,
    /// The address that failed last, and the generation of [`ActiveController`] at that time. It is
    /// not preferred again until the channel has tried another, or the generation changes.
    avoided: Option<(Address, u64)>,
    connection: Option<(Address, Connection)>,
}

/// A connection to a controller, which may or may not be active.
#[derive(Debug)]
pub(crate) struct Reached {
    pub(crate) connection: Connection,
    address: Address,
    turn: usize,
    /// The generation of [`ActiveController`] when this address was chosen.
    moves: u64,
}

impl fmt::Debug for Current {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "attempt {}", self.turn)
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
        let connect_timeout = Mutex::new(CONNECT_TIMEOUT_FIRST);
        Self { net, active, controllers, options, connect_timeout, current: Mutex::default() }
    }

    /// Sends a request that only the active controller serves. Any response but NOT_CONTROLLER
    /// confirms its sender as active.
    ///
    /// `error_of` extracts a response's error code. After NOT_CONTROLLER or a broken connection,
    /// the next request goes to another controller.
    pub(crate) async fn call<R: Request>(
        &self,
        request: &R,
        error_of: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ChannelError> {
        let reached = self.reach().await?;
        self.ask(&reached, request, error_of).await
    }

    /// Like [`ControllerChannel::call`], on a given connection, for a request that depends on the
    /// controller's API versions.
    pub(crate) async fn ask<R: Request>(
        &self,
        reached: &Reached,
        request: &R,
        error_of: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ChannelError> {
        let timeout = reached.connection.request_timeout();
        let answered = self.ask_whoever(reached, request, timeout, &error_of).await;
        if answered.as_ref().is_ok_and(|response| error_of(response) != ErrorCode::NotController) {
            self.active.confirm(&reached.address);
        }
        answered
    }

    /// Sends a request that any controller serves, so a response confirms nothing. `timeout` covers
    /// the whole response.
    pub(crate) async fn ask_whoever<R: Request>(
        &self,
        reached: &Reached,
        request: &R,
        timeout: Duration,
        error_of: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ChannelError> {
        let call = async {
            let version = reached.connection.version_of::<R>()?;
            reached.connection.send_at(request, version, timeout).await?.response().await
        };
        let answered = tokio::select! {
            biased;
            answered = call => answered,
            // The old controller may be down, and never respond.
            () = self.active.moved_from(&reached.address, reached.moves) => {
                return Err(ChannelError::Moved);
            }
        };
        match &answered {
            Ok(response) if error_of(response) != ErrorCode::NotController => {
                self.current().avoided = None;
            }
            _ => self.move_on(reached.turn, &reached.address, reached.moves),
        }
        Ok(answered?)
    }

    /// Returns a connection to the preferred controller, and opens one if needed.
    pub(crate) async fn reach(&self) -> Result<Reached, client::Error> {
        let (active, moves) = self.active.address();
        let (turn, address) = {
            let current = self.current();
            let active = current.unless_in_vain(active, moves);
            if let Some((address, connection)) = current.open()
                && active.as_ref().is_none_or(|active| active == address)
            {
                let (connection, address) = (connection.clone(), address.clone());
                return Ok(Reached { connection, address, turn: current.turn, moves });
            }
            (current.turn, active.unwrap_or_else(|| self.whose_turn(&current).clone()))
        };
        // Connect outside the lock, so that a slow attempt blocks no other caller.
        let (host, port) = &address;
        let opened = tokio::select! {
            biased;
            opened = self.connect(host, *port) => opened,
            () = self.active.moved_from(&address, moves) => return Box::pin(self.reach()).await,
        };
        match opened {
            Ok(connection) => {
                let mut current = self.current();
                if current.turn == turn {
                    current.connection = Some((address.clone(), connection.clone()));
                }
                Ok(Reached { connection, address, turn, moves })
            }
            Err(error) => {
                self.move_on(turn, &address, moves);
                sleep(RETRY_PAUSE).await;
                Err(error)
            }
        }
    }

    async fn connect(&self, host: &str, port: u16) -> Result<Connection, client::Error> {
        let next_timeout = || self.connect_timeout.lock().expect("no panic under this lock");
        let connect_timeout = self.options.connect_timeout.min(*next_timeout());
        let options = ConnectionOptions { connect_timeout, ..self.options.clone() };
        let began = tokio::time::Instant::now();
        let opened = Connection::open(&*self.net, host, port, &options).await;
        *next_timeout() = CONNECT_TIMEOUT_FIRST.max(2 * began.elapsed());
        opened
    }

    /// Gives up on a controller, unless another caller has already done so for this attempt.
    ///
    /// The round-robin position advances only if the failed address was at that position. The last
    /// known active controller is tried out of order, possibly on every other attempt, and its
    /// failures must not skip another controller.
    fn move_on(&self, turn: usize, from: &Address, moves: u64) {
        let mut current = self.current();
        if current.turn == turn {
            let had_its_turn = self.whose_turn(&current) == from;
            *current = Current {
                turn: turn.wrapping_add(1),
                next: current.next.wrapping_add(usize::from(had_its_turn)),
                avoided: Some((from.clone(), moves)),
                connection: None,
            };
        }
    }

    fn whose_turn(&self, current: &Current) -> &Address {
        &self.controllers[current.next % self.controllers.len()]
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock().expect("no panic under this lock")
    }
}

impl Current {
    /// The last known active controller, unless it has just failed and the generation is unchanged.
    fn unless_in_vain(&self, active: Option<Address>, moves: u64) -> Option<Address> {
        let avoided = self.avoided.as_ref();
        active.filter(|active| {
            avoided.is_none_or(|(address, then)| address != active || *then != moves)
        })
    }

    /// The connection, if it is still open: the controller closes idle connections.
    fn open(&self) -> Option<&(Address, Connection)> {
        self.connection.as_ref().filter(|(_, connection)| connection.ended().is_none())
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
        for (turn, from, next) in [(0, "a", "b"), (0, "a", "b"), (1, "b", "a")] {
            channel.move_on(turn, &at(from), 0);
            let current = channel.current();
            assert_eq!(channel.whose_turn(&current), &at(next));
        }
        assert_eq!(channel.current().turn, 2);
    }

    #[test]
    fn retrying_the_last_active_controller_skips_no_other() {
        let controllers = [at("a"), at("b"), at("c")];
        for believed in &controllers {
            let active = Arc::<ActiveController>::default();
            active.confirm(believed);
            let channel = channel(&controllers, &active);
            let mut asked = Vec::new();
            for turn in 0..6 {
                let (believed, moves) = active.address();
                let address = {
                    let current = channel.current();
                    let believed = current.unless_in_vain(believed, moves);
                    believed.unwrap_or_else(|| channel.whose_turn(&current).clone())
                };
                channel.move_on(turn, &address, moves);
                asked.push(address);
            }
            assert!(controllers.iter().all(|each| asked.contains(each)), "{asked:?}");
            assert!(asked.windows(2).all(|pair| pair[0] != pair[1]), "{asked:?}");
        }
    }
    #[test]
    fn failed_controller_is_retried_after_its_reelection() {
        let (one, active) = (at("a"), Arc::<ActiveController>::default());
        active.hint(4, BrokerId(1), &one);
        let channel = channel(&[one.clone(), at("b")], &active);
        let asked = || {
            let (believed, moves) = active.address();
            channel.current().unless_in_vain(believed, moves)
        };
        channel.move_on(0, &one, active.address().1);
        assert_eq!(asked(), None);
        active.hint(5, BrokerId(1), &one);
        assert_eq!(asked(), Some(one));
    }
}
