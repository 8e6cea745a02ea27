//! Fast failure detection: connection probes that distinguish a dead broker from an unreachable
//! one.
//!
//! A broken heartbeat connection does not prove that the broker has died, so the active controller
//! connects to the broker's registered listeners. "Connection refused" means that the host is up
//! and the process is gone, and the broker is fenced immediately. Any other result (success,
//! timeout, no route) is inconclusive, and [`crate::failure_detection`] or the session timeout decides.
//!
//! A dying process closes its sockets one by one, often the listener after the heartbeat
//! connection. A successful probe connection is therefore held briefly. A live broker keeps it
//! open; if it breaks, the probe reconnects.
//!
//! Firewalls refuse connections too. A firewall between controllers and brokers affects all
//! brokers, so a refusal counts only if another broker is reachable. If there is no other broker,
//! it counts only after a broken heartbeat connection.
//!
//! A newly active controller probes every broker that has not sent it a heartbeat, and afterwards
//! those that miss heartbeats.

use std::{collections::BTreeSet, io, sync::Arc, time::Duration};

use client::{backoff::Backoff, net::Net};
use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use metadata::{
    Decision,
    record::{BrokerEndpoint, FenceReason},
};
use protocol::{BrokerEpoch, BrokerId, sync::Mutex};
use tokio::{
    io::AsyncReadExt as _,
    sync::mpsc,
    time::{Instant, sleep, sleep_until, timeout},
};

use super::sessions::Sessions;
use crate::{published::Published, quorum_loop::Proposer, raft::Quorum};

/// The maximum number of queued disconnects. Beyond it, brokers are probed when they miss
/// heartbeats.
pub(crate) const DISCONNECTS_QUEUED_MAX: usize = 1024;

/// The maximum number of concurrent probes.
const PROBES_MAX: usize = 128;

/// How long one endpoint is probed. A refusal arrives immediately.
const PROBE_TIME_MAX: Duration = Duration::from_secs(1);

/// The delays before reconnecting. The first often adds to a failover, and the later ones spare a live broker
/// that closes new connections.
const BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(1), max: Duration::from_millis(20) };

/// The number of missed heartbeats after which a broker is probed.
const HEARTBEATS_MISSED: u32 = 2;

/// One registration of a broker: its id and broker epoch.
pub(crate) type BrokerIncarnation = (BrokerId, BrokerEpoch);

/// The task that probes brokers while this node is the active controller.
pub(crate) struct Prober {
    pub node: BrokerId,
    pub net: Arc<dyn Net>,
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub sessions: Arc<Mutex<Sessions>>,
    pub proposer: Proposer,
    /// `broker.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// The brokers whose heartbeat connection broke.
    pub disconnects: mpsc::Receiver<BrokerIncarnation>,
}

/// Why a broker is probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProbeReason {
    /// The broker's heartbeat connection broke.
    Disconnect,
    /// The broker has missed heartbeats.
    MissedHeartbeats,
}

/// The result of a probe.
struct ProbeResult {
    target: BrokerIncarnation,
    /// If all endpoints refused, the start of the first refused attempt.
    refused: Option<Instant>,
}

type Probes = FuturesUnordered<BoxFuture<'static, ProbeResult>>;

impl Prober {
    pub(crate) async fn run(mut self) {
        let quorum = self.quorum.clone();
        let _panic_guard = quorum.panic_guard("the broker prober");
        while quorum.wait_for_leadership().await.is_ok() {
            if let Some(term) = quorum.leading_term() {
                self.probe_while_active(term).await;
            }
        }
    }

    async fn probe_while_active(&mut self, term: u64) {
        let image = self.published.current().image.clone();
        self.sessions.lock().update_term(Some(term), &image, Instant::now());
        let quorum = self.quorum.clone();
        let mut deposed = std::pin::pin!(quorum.wait_for_leadership_loss());
        let mut probes = Probes::new();
        let mut in_flight = BTreeSet::new();
        let mut next_check = Instant::now();
        loop {
            tokio::select! {
                biased;
                () = &mut deposed => return,
                Some(result) = probes.next(), if !probes.is_empty() => {
                    in_flight.remove(&result.target);
                    self.fence_if_refused(&result).await;
                }
                Some(broken) = self.disconnects.recv() => {
                    self.probe(broken, ProbeReason::Disconnect, &mut in_flight, &probes);
                }
                () = sleep_until(next_check) => {
                    next_check = Instant::now() + self.heartbeat_interval;
                    let missed = self.heartbeat_interval * HEARTBEATS_MISSED;
                    let silent = self.sessions.lock().overdue_by(missed, Instant::now());
                    for target in silent {
                        self.probe(target, ProbeReason::MissedHeartbeats, &mut in_flight, &probes);
                    }
                }
            }
        }
    }

    /// Starts a probe, unless one is running, the limit is reached, or the broker is already fenced
    /// or replaced.
    fn probe(
        &self,
        target: BrokerIncarnation,
        reason: ProbeReason,
        in_flight: &mut BTreeSet<BrokerIncarnation>,
        probes: &Probes,
    ) {
        let image = self.published.current().image.clone();
        let registration = image.brokers().get(target.0);
        let Some(broker) = registration.filter(|broker| broker.epoch == target.1 && !broker.fenced)
        else {
            return;
        };
        if in_flight.len() >= PROBES_MAX || !in_flight.insert(target) {
            return;
        }
        let (net, endpoints, own) = (self.net.clone(), broker.endpoints.clone(), self.node);
        probes.push(Box::pin(async move {
            let Some(refused) = probe_endpoints(&*net, &endpoints).await else {
                return ProbeResult { target, refused: None };
            };
            let others = image.brokers().iter();
            let others: Vec<_> = others
                .filter(|other| !other.fenced && other.id != target.0 && other.id != own)
                .flat_map(|other| &other.endpoints)
                .collect();
            let is_conclusive = match reason {
                ProbeReason::Disconnect if others.is_empty() => true,
                _ => reaches_any(&*net, others.into_iter()).await,
            };
            ProbeResult { target, refused: is_conclusive.then_some(refused) }
        }));
    }

    async fn fence_if_refused(&self, result: &ProbeResult) {
        let ProbeResult { target: (id, epoch), refused: Some(attempted_at) } = *result else {
            return;
        };
        if self.sessions.lock().has_heartbeat_since(id, epoch, attempted_at) {
            return;
        }
        tracing::info!(
            broker = %id, broker_epoch = %epoch,
            "fencing broker: its listeners refuse connections"
        );
        let sessions = self.sessions.clone();
        let fenced = self.proposer.submit(move |image, context| {
            // A heartbeat arrived while this decision was queued.
            if sessions.lock().has_heartbeat_since(id, epoch, attempted_at) {
                return Decision::unchanged(());
            }
            image.fence_broker(id, epoch, FenceReason::Gone, context.settings)
        });
        if let Err(error) = fenced.await {
            tracing::warn!(broker = %id, %error, "failed to fence broker");
        }
    }
}

/// Whether any of the endpoints accepts a connection.
async fn reaches_any(net: &dyn Net, endpoints: impl Iterator<Item = &BrokerEndpoint>) -> bool {
    let connect = async |at: &BrokerEndpoint| net.connect(&at.host, at.port).await.is_ok();
    let mut connecting: FuturesUnordered<_> = endpoints.map(connect).collect();
    let any = async {
        while let Some(is_reached) = connecting.next().await {
            if is_reached {
                return true;
            }
        }
        false
    };
    timeout(PROBE_TIME_MAX, any).await.unwrap_or(false)
}

/// If all endpoints refuse connections, returns the start of the first refused attempt. An
/// unreachable endpoint makes the probe inconclusive.
pub(crate) async fn probe_endpoints(
    net: &dyn Net,
    endpoints: &[BrokerEndpoint],
) -> Option<Instant> {
    let mut first = None;
    for endpoint in endpoints {
        let attempted_at = timeout(PROBE_TIME_MAX, wait_for_refusal(net, endpoint)).await.ok()?;
        first = first.or(Some(attempted_at));
    }
    first
}

/// Connects until the endpoint refuses, and returns the start of that attempt. Does not return
/// while a connection stays open.
async fn wait_for_refusal(net: &dyn Net, endpoint: &BrokerEndpoint) -> Instant {
    let mut failures = 0;
    loop {
        let attempted_at = Instant::now();
        match net.connect(&endpoint.host, endpoint.port).await {
            // No request is sent, so the read only returns when the connection closes.
            Ok(mut connection) => drop(connection.read_u8().await),
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => return attempted_at,
            // The connection may have been reset right after it was established.
            Err(_) => {}
        }
        sleep(BACKOFF.next(&mut failures)).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use client::net::{Listener, Stream, Tcp};

    use super::*;

    fn endpoint(port: u16) -> BrokerEndpoint {
        BrokerEndpoint { host: "127.0.0.1".into(), port, ..BrokerEndpoint::default() }
    }

    #[tokio::test]
    async fn only_a_refused_connection_means_the_process_is_gone() {
        let listener = Tcp.listen("127.0.0.1", 0).await.unwrap();
        let port = listener.local_addr().port();
        assert_eq!(probe_endpoints(&Tcp, &[endpoint(port)]).await, None);
        drop(listener);
        assert!(probe_endpoints(&Tcp, &[endpoint(port)]).await.is_some());
        assert_eq!(probe_endpoints(&Tcp, &[]).await, None);
    }

    #[tokio::test]
    async fn dying_process_is_probed_until_it_refuses() {
        let mut listener = Tcp.listen("127.0.0.1", 0).await.unwrap();
        let endpoints = [endpoint(listener.local_addr().port())];
        let dies = async move {
            let accepted = listener.accept().await.unwrap();
            // The process cannot send a heartbeat after this instant.
            let exited_at = Instant::now();
            drop(listener);
            drop(accepted);
            exited_at
        };
        let (refused, exited_at) = tokio::join!(probe_endpoints(&Tcp, &endpoints), dies);
        assert!(refused.unwrap() > exited_at);
    }

    #[tokio::test]
    async fn refusal_counts_only_if_another_broker_is_reachable() {
        let gone = endpoint(Tcp.listen("127.0.0.1", 0).await.unwrap().local_addr().port());
        let listener = Tcp.listen("127.0.0.1", 0).await.unwrap();
        let other = endpoint(listener.local_addr().port());
        assert!(!reaches_any(&Tcp, [].iter()).await);
        assert!(
            !reaches_any(&Tcp, [&gone].into_iter()).await,
            "a firewall could be refusing for both brokers"
        );
        assert!(reaches_any(&Tcp, [&gone, &other].into_iter()).await);
    }

    /// A network on which the listener closes while the first connection is being established.
    #[derive(Debug, Default)]
    struct Closing {
        has_closed: AtomicBool,
    }

    impl Net for Closing {
        fn listen(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
            unreachable!("probes do not listen")
        }

        fn connect(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Stream>> {
            let error = match self.has_closed.swap(true, Ordering::Relaxed) {
                false => io::ErrorKind::ConnectionReset,
                true => io::ErrorKind::ConnectionRefused,
            };
            Box::pin(async move { Err(error.into()) })
        }
    }

    #[tokio::test]
    async fn immediate_reset_is_retried() {
        assert!(probe_endpoints(&Closing::default(), &[endpoint(9092)]).await.is_some());
    }

    #[tokio::test]
    async fn process_is_alive_if_any_listener_accepts() {
        let gone = Tcp.listen("127.0.0.1", 0).await.unwrap().local_addr().port();
        let listener = Tcp.listen("127.0.0.1", 0).await.unwrap();
        let endpoints = [endpoint(gone), endpoint(listener.local_addr().port())];
        assert_eq!(probe_endpoints(&Tcp, &endpoints).await, None);
    }
}
