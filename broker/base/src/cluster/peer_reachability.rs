//! Whether this broker can connect to each other broker. Heartbeats report it, so that the controller
//! gives leadership only to brokers that their followers reach.
//!
//! A peer is checked when it is unfenced, when a fetch from it fails or is overdue, and repeatedly
//! while it is unreachable. A healthy cluster opens no connections for this.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use client::{Connection, ConnectionOptions, net::Net};
use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use metadata::{BrokerRegistration, ClusterImage, record::BrokerEndpoint};
use protocol::{BrokerEpoch, BrokerId, api::broker_heartbeat::UnconfirmedPeer, sync::Mutex};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use super::ClusterView;
use crate::{
    config::BrokerConfig,
    runtime::log::{info, warn},
};

/// A peer is unreachable once the attempts to connect have failed for this long. A broker that has
/// stopped is usually fenced sooner.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(2);

/// The pause between two attempts.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// One registration of a broker.
type Peer = (BrokerId, BrokerEpoch);

/// The results of the checks.
#[derive(Debug, Default)]
pub struct PeerReachability {
    /// Only unfenced peers. One without an entry is due for a check.
    states: Mutex<BTreeMap<Peer, State>>,
    suspected: Notify,
}

#[derive(Debug)]
enum State {
    Reached,
    /// The attempts have failed since this time.
    Failing(Instant),
    /// With the cause of the last failure.
    Unreachable(String),
}

impl PeerReachability {
    /// Has a broker checked again, because a request to it has failed or is overdue.
    pub fn suspect(&self, broker: BrokerId) {
        let is_stale =
            |id: BrokerId, state: &State| id == broker && matches!(state, State::Reached);
        self.states.lock().retain(|(id, _), state| !is_stale(*id, state));
        self.suspected.notify_one();
    }

    /// The brokers besides `own` that this broker has not reached, for a heartbeat.
    pub fn unconfirmed(&self, image: &ClusterImage, own: BrokerId) -> Vec<UnconfirmedPeer> {
        let states = self.states.lock();
        let unconfirmed = |broker: &BrokerRegistration| {
            let has_failed = match states.get(&(broker.id, broker.epoch)) {
                Some(State::Reached) => return None,
                Some(State::Unreachable(_)) => true,
                Some(State::Failing(_)) | None => false,
            };
            Some(UnconfirmedPeer { broker_id: broker.id, broker_epoch: broker.epoch, has_failed })
        };
        image.brokers().iter().filter(|broker| broker.id != own).filter_map(unconfirmed).collect()
    }

    /// The unreachable brokers, each with the cause.
    pub fn failures(&self) -> Vec<(BrokerId, String)> {
        let states = self.states.lock();
        let failures = states.iter().filter_map(|((id, _), state)| match state {
            State::Unreachable(cause) => Some((*id, cause.clone())),
            State::Reached | State::Failing(_) => None,
        });
        failures.collect()
    }

    /// Forgets the peers that are fenced or replaced, and returns those that need an attempt.
    fn due<'a>(&self, image: &'a ClusterImage, own: BrokerId) -> Vec<&'a BrokerRegistration> {
        let mut states = self.states.lock();
        states.retain(|(id, epoch), _| {
            image.brokers().get(*id).is_some_and(|broker| broker.epoch == *epoch && !broker.fenced)
        });

        let is_due = |broker: &&BrokerRegistration| {
            let state = states.get(&(broker.id, broker.epoch));
            broker.id != own && !matches!(state, Some(State::Reached))
        };
        image.brokers().unfenced().filter(is_due).collect()
    }

    /// Records an attempt that has just ended. Logs once when a peer becomes unreachable, and once
    /// when it is reachable again.
    fn record(&self, peer: Peer, result: Result<(), String>, started_at: Instant) {
        let (broker, _) = peer;
        let mut states = self.states.lock();
        let state = match (states.remove(&peer), result) {
            (Some(State::Unreachable(_)), Ok(())) => {
                info!(%broker, "broker is reachable again");
                State::Reached
            }
            (_, Ok(())) => State::Reached,
            (Some(State::Unreachable(_)), Err(cause)) => State::Unreachable(cause),
            (before, Err(cause)) => {
                let since =
                    if let Some(State::Failing(since)) = before { since } else { started_at };
                if since.elapsed() < UNREACHABLE_AFTER {
                    State::Failing(since)
                } else {
                    warn!(%broker, cause, "cannot connect to a running broker; retrying");
                    State::Unreachable(cause)
                }
            }
        };
        states.insert(peer, state);
    }
}

/// The task that checks the peers.
#[derive(Clone, Debug)]
pub struct PeerChecker {
    pub config: Arc<BrokerConfig>,
    pub cluster: Arc<ClusterView>,
    /// The network of the inter-broker listener.
    pub net: Arc<dyn Net>,
}

impl PeerChecker {
    /// Never returns.
    pub async fn run(self) {
        let cluster = &*self.cluster;
        // At most one for each registered broker.
        let mut attempts = FuturesUnordered::<BoxFuture<'_, BrokerId>>::new();
        let mut in_flight = BTreeSet::new();
        loop {
            let index = cluster.metadata.index();
            let image = cluster.metadata.owned_image();
            for broker in cluster.reachability.due(&image, cluster.node_id) {
                if in_flight.insert(broker.id) {
                    let endpoint =
                        broker.endpoint(&self.config.inter_broker_listener_name).cloned();
                    attempts.push(Box::pin(self.attempt((broker.id, broker.epoch), endpoint)));
                }
            }
            drop(image);

            tokio::select! {
                biased;
                Some(broker) = attempts.next(), if !attempts.is_empty() => {
                    in_flight.remove(&broker);
                }
                () = cluster.reachability.suspected.notified() => {}
                () = cluster.metadata.wait_beyond(index) => {}
            }
        }
    }

    /// Connects once, and backs off after a failure. Returns the peer's id.
    async fn attempt(&self, peer: Peer, endpoint: Option<BrokerEndpoint>) -> BrokerId {
        let ((broker, epoch), started_at) = (peer, Instant::now());
        let result = self.connect(broker, endpoint).await;
        let has_failed = result.is_err();

        // The failure of a broker that was fenced meanwhile is no news.
        let is_running = |known: &BrokerRegistration| known.epoch == epoch && !known.fenced;
        if self.cluster.metadata.image().brokers().get(broker).is_some_and(is_running) {
            self.cluster.reachability.record(peer, result, started_at);
        }

        if has_failed {
            sleep(RETRY_BACKOFF).await;
        }
        broker
    }

    /// Connects as a fetcher does, but without a login, whose failure would say nothing about the peer.
    async fn connect(
        &self,
        broker: BrokerId,
        endpoint: Option<BrokerEndpoint>,
    ) -> Result<(), String> {
        let Some(BrokerEndpoint { host, port, .. }) = endpoint else {
            return Err(format!("it has no listener {}", self.config.inter_broker_listener_name));
        };

        let options = ConnectionOptions {
            client_id: Some("ottla-probe".to_owned()),
            connect_timeout: self.config.connection_setup_timeout,
            ..ConnectionOptions::default()
        };
        let first = self.cluster.expecting(broker);
        let opening =
            Connection::open_expecting_without_login(&*self.net, &host, port, &options, &first);
        opening.await.map(drop).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use metadata::{MetadataRecord, record::RegisterBrokerRecord};

    use super::*;

    const OWN: BrokerId = BrokerId(1);
    const PEER: Peer = (BrokerId(2), BrokerEpoch(5));

    fn image((broker_id, broker_epoch): Peer) -> ClusterImage {
        let mut image = ClusterImage::default();
        let record = RegisterBrokerRecord { broker_id, broker_epoch, ..Default::default() };
        image.replay(&MetadataRecord::from(record));
        image
    }

    /// `has_failed` in the report about the only peer, if there is one.
    fn reported(reachability: &PeerReachability, peer: Peer) -> Option<bool> {
        reachability.unconfirmed(&image(peer), OWN).first().map(|peer| peer.has_failed)
    }

    #[tokio::test(start_paused = true)]
    async fn peer_is_unreachable_only_after_lasting_failures() {
        let reachability = PeerReachability::default();
        let fail = || reachability.record(PEER, Err("refused".to_owned()), Instant::now());
        fail();
        assert_eq!(reported(&reachability, PEER), Some(false));

        sleep(UNREACHABLE_AFTER).await;
        fail();
        reachability.suspect(PEER.0);
        assert_eq!(reported(&reachability, PEER), Some(true));
        assert_eq!(reachability.failures(), [(PEER.0, "refused".to_owned())]);

        reachability.record(PEER, Ok(()), Instant::now());
        assert_eq!(reported(&reachability, PEER), None);
    }

    #[tokio::test(start_paused = true)]
    async fn reached_peer_is_checked_again_only_after_a_failed_request_or_a_restart() {
        let reachability = PeerReachability::default();
        let is_due = |peer| !reachability.due(&image(peer), OWN).is_empty();
        assert!(is_due(PEER));
        reachability.record(PEER, Ok(()), Instant::now());
        assert!(!is_due(PEER));

        reachability.suspect(PEER.0);
        assert!(is_due(PEER));

        reachability.record(PEER, Ok(()), Instant::now());
        let restarted = (PEER.0, BrokerEpoch(6));
        assert_eq!(reported(&reachability, restarted), Some(false));
        assert!(is_due(restarted));
    }
}
