//! One listener: accepts connections up to a limit, and spawns a task for each.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex},
    time::Duration,
};

use client::net::Listener;
use tokio::{
    sync::Semaphore,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};
use tracing::{info, warn};

use super::{ConnectionContext, Handler, ListenerKind, SocketServer, connection::Connection};
use crate::{config::BrokerConfig, runtime::Shutdown, security::Principal};

/// The backoff after a failed accept, such as EMFILE, so that the loop does not spin.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The minimum time between two warnings that a listener is at its connection limit.
const LIMIT_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The time that connections get at shutdown to respond to the requests already read. They are then
/// aborted.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

/// A bound listener that doesn't accept yet: connections wait in the kernel's backlog.
pub(crate) struct Acceptor {
    pub(crate) listener: Box<dyn Listener>,
    pub(crate) name: String,
    pub(crate) kind: ListenerKind,
}

impl Acceptor {
    /// Accepts connections until shutdown. Returns once every connection has closed or been
    /// aborted.
    pub(crate) async fn run<H: Handler>(
        mut self,
        server: SocketServer,
        new_handler: impl Fn(ConnectionContext) -> H,
        shutdown: Shutdown,
    ) {
        let config = &server.config;
        let (quotas, descriptor_limit) = match self.kind {
            ListenerKind::Broker => {
                let is_client_listener = |name: &str| !config.is_controller_listener(name);
                let client_listeners = config
                    .listeners
                    .iter()
                    .filter(|listener| is_client_listener(&listener.name))
                    .count();
                (
                    ConnectionQuotas::from_config(config),
                    server.connections_max / client_listeners.max(1),
                )
            }
            // No per-address limit, since all nodes may share one address. The total is still
            // limited, to leave file descriptors for logs and the metadata store.
            ListenerKind::Controller => (ConnectionQuotas::unlimited(), server.connections_max / 2),
        };
        let max = config.connections_max.min(descriptor_limit).min(Semaphore::MAX_PERMITS);
        let limited_by = match max == config.connections_max {
            true => "max.connections",
            false => "this listener's share of the open file limit (ulimit -n)",
        };
        let slots = Arc::new(Semaphore::new(max));
        let metrics = server.metrics.listeners.register(&self.name, max);
        let mut warned_at: Option<Instant> = None;
        let mut connections = Connections::default();
        info!(listener = self.name, address = %self.listener.local_addr(), "accepting connections");
        loop {
            // At the limit, new connections are not refused: they wait in the backlog.
            if slots.available_permits() == 0
                && warned_at.is_none_or(|at| at.elapsed() >= LIMIT_WARNING_INTERVAL)
            {
                warned_at = Some(Instant::now());
                warn!(
                    listener = self.name,
                    limit = max,
                    limited_by,
                    "connection limit reached: new connections wait until one closes"
                );
            }
            let permit = tokio::select! {
                biased;
                () = shutdown.requested() => break,
                permit = Arc::clone(&slots).acquire_owned() => permit.expect("never closed"),
            };
            let accepted = tokio::select! {
                biased;
                () = shutdown.requested() => break,
                accepted = self.listener.accept() => accepted,
            };
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    warn!(listener = self.name, %error, "accept failed");
                    sleep(ACCEPT_BACKOFF).await;
                    continue;
                }
            };
            // Any dual-stack `Net` may report IPv4 peers as IPv4-mapped IPv6 addresses.
            let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
            let Some(address_permit) = quotas.try_acquire(peer.ip()) else {
                let (limit, limited_by) = quotas.limit(peer.ip());
                metrics.refused.increment();
                warn!(%peer, limit, limited_by, "connection refused: too many from this address");
                continue;
            };
            let context = ConnectionContext {
                sequence: server.next_connection_sequence(),
                peer,
                kind: self.kind,
                listener: self.name.clone(),
                principal: Principal::anonymous(),
            };
            let connection = Connection::new(&server, context, &new_handler, stream);
            let (shutdown, open) = (shutdown.clone(), metrics.accept());
            connections.add(tokio::spawn(async move {
                connection.run(shutdown, open).await;
                drop((address_permit, permit));
            }));
        }
        drop(self.listener);
        connections.join_or_abort(Instant::now() + SHUTDOWN_GRACE).await;
    }
}

/// The tasks of a listener's connections, including some that have finished.
#[derive(Default)]
struct Connections {
    tasks: Vec<JoinHandle<()>>,
    /// Finished tasks are removed when the list reaches this length, which keeps it within about
    /// twice the number of connections.
    prune_at: usize,
}

impl Connections {
    fn add(&mut self, task: JoinHandle<()>) {
        if self.tasks.len() >= self.prune_at {
            self.tasks.retain(|task| !task.is_finished());
            self.prune_at = self.tasks.len() * 2 + 1;
        }
        self.tasks.push(task);
    }

    /// Waits for all tasks, and aborts those still running at the deadline.
    async fn join_or_abort(self, deadline: Instant) {
        for mut task in self.tasks {
            let left = deadline.saturating_duration_since(Instant::now());
            if timeout(left, &mut task).await.is_err() {
                task.abort();
                let _ended = task.await;
            }
        }
    }
}

/// Enforces `max.connections.per.ip` and its overrides.
#[derive(Debug, Default)]
struct ConnectionQuotas {
    counts: Arc<Mutex<BTreeMap<IpAddr, usize>>>,
    max: usize,
    overrides: BTreeMap<IpAddr, usize>,
}

/// Counts one connection against its address until dropped.
#[derive(Debug)]
struct ConnectionPermit {
    address: IpAddr,
    counts: Arc<Mutex<BTreeMap<IpAddr, usize>>>,
}

impl ConnectionQuotas {
    fn from_config(config: &BrokerConfig) -> Self {
        Self {
            max: config.connections_per_ip_max,
            overrides: config.connections_per_ip_overrides.clone(),
            ..Self::default()
        }
    }

    fn unlimited() -> Self {
        Self { max: usize::MAX, ..Self::default() }
    }

    /// The connection limit of an address, and the configuration key that sets it.
    fn limit(&self, address: IpAddr) -> (usize, &'static str) {
        match self.overrides.get(&address) {
            Some(max) => (*max, "max.connections.per.ip.overrides"),
            None => (self.max, "max.connections.per.ip"),
        }
    }

    fn try_acquire(&self, address: IpAddr) -> Option<ConnectionPermit> {
        let (max, _) = self.limit(address);
        let mut counts = self.counts.lock().expect("no panic under this lock");
        let count = counts.get(&address).copied().unwrap_or(0);
        if count >= max {
            return None;
        }
        counts.insert(address, count + 1);
        Some(ConnectionPermit { address, counts: Arc::clone(&self.counts) })
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut counts = self.counts.lock().expect("no panic under this lock");
        let count = counts.get_mut(&self.address).expect("each permit is counted");
        *count -= 1;
        if *count == 0 {
            counts.remove(&self.address);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn per_address_limits_apply_and_are_released() {
        let (limited, special) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let quotas = ConnectionQuotas {
            max: 1,
            overrides: [(special, 0)].into(),
            ..ConnectionQuotas::default()
        };
        let address_permit = quotas.try_acquire(limited).unwrap();
        assert!(quotas.try_acquire(limited).is_none());
        assert!(quotas.try_acquire(special).is_none());
        drop(address_permit);
        assert!(quotas.counts.lock().unwrap().is_empty());
        assert!(quotas.try_acquire(limited).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn connections_are_aborted_at_the_shutdown_deadline() {
        let mut connections = Connections::default();
        for _ in 0..10 {
            connections.add(tokio::spawn(async {}));
        }
        connections.add(tokio::spawn(std::future::pending()));
        let started = Instant::now();
        connections.join_or_abort(started + SHUTDOWN_GRACE).await;
        assert_eq!(started.elapsed(), SHUTDOWN_GRACE);
    }
}
