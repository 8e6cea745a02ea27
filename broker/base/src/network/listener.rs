//! One listener: accepts connections within its limits, and spawns a task for each.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use client::net::Listener;
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

use super::{
    ConnectionContext, Handler, ListenerKind, SocketServer, connection::Connection,
    connection_quotas::ConnectionQuotas, creation_rate::CreationRate,
    socket_memory::RECEIVE_BYTES_MIN,
};
use crate::{
    config::dynamic::ConnectionLimits,
    runtime::{
        Shutdown,
        log::{info, warn},
    },
    security::{ListenerTls, Principal},
};

/// The backoff after a failed accept, such as EMFILE, so that the loop does not spin.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The minimum time between two warnings that a listener is at its connection limit.
const LIMIT_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The time that connections get at shutdown to respond to the requests already read. They are then
/// aborted.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

/// A bound listener that doesn't accept yet: connections wait in the kernel's backlog.
pub struct Acceptor {
    pub listener: Box<dyn Listener>,
    pub name: String,
    pub kind: ListenerKind,
    pub tls: Option<Arc<ListenerTls>>,
}

impl Acceptor {
    /// Connections to a broker listener start with the least receive buffer, also while they wait in
    /// the backlog.
    pub fn new(
        mut listener: Box<dyn Listener>,
        name: String,
        kind: ListenerKind,
        tls: Option<Arc<ListenerTls>>,
    ) -> Self {
        if kind == ListenerKind::Broker
            && let Err(error) = listener.set_initial_receive_buffer(RECEIVE_BYTES_MIN)
        {
            warn!(listener = name, %error, "cannot set the initial receive buffer of connections");
        }
        Self { listener, name, kind, tls }
    }

    /// Accepts connections until shutdown. Returns once every connection has closed or been
    /// aborted.
    pub async fn run<H: Handler>(
        mut self,
        server: SocketServer,
        new_handler: impl Fn(ConnectionContext) -> H + Send + Sync + 'static,
        shutdown: Shutdown,
    ) {
        let shared = Arc::new((server, new_handler));
        let (server, new_handler) = &*shared;
        if let Some(tls) = &self.tls {
            tls.begin_serving();
        }
        let quotas = Arc::<ConnectionQuotas>::default();
        let own_rate = CreationRate::default();
        let metrics = server.metrics.listeners.register(&self.name);
        let mut warned_at: Option<Instant> = None;
        let mut connections = Connections::default();
        info!(listener = self.name, address = %self.listener.local_addr(), "accepting connections");

        loop {
            let values = server.dynamic.values();
            let limits = self.limits(server, &values.connections);
            metrics.set_limit(limits.connections_max);
            // At a limit, new connections are not refused: they wait in the backlog.
            let is_full = quotas.open() >= limits.connections_max;
            if is_full && warned_at.is_none_or(|at| at.elapsed() >= LIMIT_WARNING_INTERVAL) {
                warned_at = Some(Instant::now());
                warn!(
                    listener = self.name,
                    limit = limits.connections_max,
                    limited_by = limits.limited_by,
                    "connection limit reached: new connections wait until one closes"
                );
            }

            let now = Instant::now();
            let delay = own_rate.delay(limits.own_rate_max, now);
            let delay = delay.max(server.creation_rate.delay(limits.broker_rate_max, now));
            let accepted = tokio::select! {
                biased;
                () = shutdown.requested() => break,
                () = server.dynamic.changed_from(&values) => continue,
                () = quotas.released(), if is_full => continue,
                () = async { sleep(delay).await }, if !delay.is_zero() => continue,
                accepted = self.listener.accept_with_buffers(), if !is_full && delay.is_zero() => accepted,
            };
            let ((stream, peer, file_sender), buffers) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    warn!(listener = self.name, %error, "accept failed");
                    sleep(ACCEPT_BACKOFF).await;
                    continue;
                }
            };

            // Any dual-stack `Net` may report IPv4 peers as IPv4-mapped IPv6 addresses.
            let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
            let admitted = match limits.is_for_nodes {
                true => Some(stream),
                false => server.address_rates.admit(stream, peer.ip()),
            };
            let Some(stream) = admitted else {
                metrics.refused.increment();
                continue;
            };
            let (limit, limited_by) = self.address_limit(server, &values.connections, peer.ip());
            let Some(permit) = quotas.try_acquire(peer.ip(), limit) else {
                metrics.refused.increment();
                warn!(%peer, limit, limited_by, "connection refused: too many from this address");
                continue;
            };
            own_rate.record(limits.own_rate_max, Instant::now());
            if limits.broker_rate_max.is_some() {
                server.creation_rate.record(limits.broker_rate_max, Instant::now());
            }

            // No client can shrink the buffers of the quorum's few connections.
            let buffers = buffers.filter(|_| self.kind == ListenerKind::Broker);
            let overflow = buffers.and_then(|buffers| server.socket_memory.admit(buffers));
            let file_sender = file_sender.filter(|_| self.tls.is_none());
            let mut context = ConnectionContext {
                sequence: server.next_connection_sequence(),
                peer,
                kind: self.kind,
                listener: self.name.clone(),
                principal: Principal::anonymous(),
                sends_files: file_sender.is_some(),
            };

            let (shutdown, open) = (shutdown.clone(), metrics.accept());
            let Some(tls) = self.tls.clone() else {
                let connection =
                    Connection::new(server, context, new_handler, stream, file_sender, overflow);
                connections.add(tokio::spawn(async move {
                    connection.run(shutdown, open).await;
                    drop(permit);
                }));
                continue;
            };
            // The handshake runs in the connection's task, and counts towards its limits.
            let shared = Arc::clone(&shared);
            connections.add(tokio::spawn(async move {
                let accepted = tokio::select! {
                    biased;
                    () = shutdown.requested() => None,
                    accepted = Box::pin(tls.accept(stream, peer.ip())) => accepted,
                };
                if let Some((stream, principal)) = accepted {
                    context.principal = principal.unwrap_or_else(Principal::anonymous);
                    let (server, new_handler) = &*shared;
                    let connection =
                        Connection::new(server, context, new_handler, stream, None, overflow);
                    connection.run(shutdown, open).await;
                }
                drop(permit);
            }));
        }

        drop(self.listener);
        connections.join_or_abort(Instant::now() + SHUTDOWN_GRACE).await;
    }

    fn limits(&self, server: &SocketServer, dynamic: &ConnectionLimits) -> Limits {
        let config = &server.config;
        let listeners = config.broker_listeners().count().max(1);
        let (limits, descriptor_limit) = match self.kind {
            ListenerKind::Broker => (dynamic, server.connections_max / listeners),
            // No dynamic value can keep a node from the quorum. Half of the descriptors remain for
            // logs and the metadata store.
            ListenerKind::Controller => (&*server.static_limits, server.connections_max / 2),
        };
        let own = limits.listeners.get(&self.name).copied().unwrap_or_default();
        let candidates = [
            (limits.common.connections_max, "max.connections"),
            (own.connections_max, "this listener's max.connections"),
            (Some(descriptor_limit), "this listener's share of the open file limit (ulimit -n)"),
        ];
        let set = candidates.into_iter().filter_map(|(limit, source)| Some((limit?, source)));
        let (connections_max, limited_by) =
            set.min_by_key(|(limit, _)| *limit).expect("descriptors are always limited");
        let is_exempt = self.kind == ListenerKind::Controller
            || (listeners > 1 && self.name == config.inter_broker_listener_name);
        Limits {
            connections_max,
            limited_by,
            own_rate_max: own.creation_rate_max,
            broker_rate_max: limits.common.creation_rate_max.filter(|_| !is_exempt),
            is_for_nodes: is_exempt,
        }
    }

    /// The connection limit of an address, and the configuration key that sets it. A controller
    /// listener has none, since all nodes may share one address.
    fn address_limit(
        &self,
        server: &SocketServer,
        limits: &ConnectionLimits,
        address: IpAddr,
    ) -> (usize, &'static str) {
        let overridden = limits.per_ip_overrides.get(&address).copied();
        match overridden.or_else(|| server.dynamic.host_limit(address)) {
            _ if self.kind == ListenerKind::Controller => (usize::MAX, ""),
            Some(max) => (max, "max.connections.per.ip.overrides"),
            None => (limits.per_ip_max, "max.connections.per.ip"),
        }
    }
}

/// The limits of one listener at one time.
struct Limits {
    connections_max: usize,
    /// The source of `connections_max`, for the log.
    limited_by: &'static str,
    own_rate_max: Option<u32>,
    /// The limit on the new connections of all listeners together, unless this one is exempt.
    broker_rate_max: Option<u32>,
    /// Whether the listener is reserved for nodes, and so exempt from `connection_creation_rate`.
    is_for_nodes: bool,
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

#[cfg(test)]
mod tests {
    use super::*;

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
