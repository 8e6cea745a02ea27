//! Fences brokers whose heartbeat session has expired, and tracks whether this node is the active
//! controller. [`crate::probe`] detects dead broker processes sooner.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use client::net::Net;
use metadata::{ClusterImage, DecideContext, Decision, record::FenceReason};
use protocol::{BrokerEpoch, BrokerId};
use tokio::time::{Instant, sleep};

use crate::{
    controller::locked, heartbeats::Sessions, probe::when_refused, published::Published,
    quorum_loop::Proposer, raft::Quorum,
};

/// A sleep must take at least this long to count as a process pause, and not as a busy machine.
const STANDSTILL_MIN: Duration = Duration::from_millis(500);

/// The initial and maximum backoff between resignations of an unreachable controller. It retries
/// because too few other voters may have been up, and backs off because all brokers may be down.
const GIVES_WAY_AGAIN: Duration = Duration::from_secs(5);
const GIVES_WAY_AGAIN_MAX: Duration = Duration::from_mins(5);

/// The task that fences brokers. It runs on every controller.
pub(crate) struct Watchdog {
    /// This node.
    pub node: BrokerId,
    /// How long the controller may go without any broker heartbeat before it considers itself
    /// unreachable.
    pub patience: Duration,
    pub net: Arc<dyn Net>,
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub sessions: Arc<Mutex<Sessions>>,
    pub proposer: Proposer,
}

impl Watchdog {
    pub(crate) async fn run(self) {
        let _needed = self.quorum.needs("the broker fencing task");
        let interval = locked(&self.sessions).check_interval();
        let mut known = None;
        let (mut gives_way_from, mut pause) = (Instant::now(), GIVES_WAY_AGAIN);
        loop {
            let term = self.quorum.leads();
            if term != known {
                let is_done = match term {
                    Some(term) => {
                        tracing::info!(term, "this node is the active controller");
                        // This controller's configuration may differ from the previous one's. Even
                        // an empty decision writes a new cluster's bootstrap records.
                        let electing = |image: &ClusterImage, context: &mut DecideContext<'_>| {
                            image.elect_by_the_rules(context.settings)
                        };
                        self.proposer.submit(electing).await.is_ok()
                    }
                    None => {
                        tracing::info!("this node is no longer the active controller");
                        true
                    }
                };
                if is_done {
                    known = term;
                }
            }
            let silent = self.silent(term);
            if locked(&self.sessions).has_heard_another_than(self.node) {
                pause = GIVES_WAY_AGAIN;
            }
            if term.is_some() && gives_way_from <= Instant::now() && self.is_unreachable().await {
                // KRaft followers fetch from the leader, and so notice if it is unreachable. Here
                // the leader pushes, so it has to detect this itself.
                tracing::warn!("no broker can reach this controller; resigning leadership");
                self.quorum.give_way().await;
                gives_way_from = Instant::now() + pause;
                pause = GIVES_WAY_AGAIN_MAX.min(2 * pause);
                continue;
            }
            for (id, epoch) in silent {
                tracing::info!(broker = %id, broker_epoch = %epoch, "fencing broker: heartbeat session expired");
                let (sessions, found) = (self.sessions.clone(), Instant::now());
                let fenced = self.proposer.submit(move |image, context| {
                    // A heartbeat arrived while this decision was queued.
                    if locked(&sessions).was_heard_since(id, epoch, found) {
                        return Decision::unchanged(());
                    }
                    image.fence_broker(id, epoch, FenceReason::Silent, context.settings)
                });
                if let Err(error) = fenced.await {
                    tracing::warn!(broker = %id, %error, "failed to fence broker");
                }
            }
            let asleep_since = Instant::now();
            sleep(interval).await;
            if asleep_since.elapsed() > STANDSTILL_MIN.max(2 * interval) {
                // The process was paused, so the missing heartbeats are not the brokers' fault.
                locked(&self.sessions).was_away_since(asleep_since);
            }
        }
    }

    /// Whether no broker reaches this node although some may be running, because not all of their
    /// endpoints refuse connections.
    async fn is_unreachable(&self) -> bool {
        let image = self.published.current().image.clone();
        let is_deaf = locked(&self.sessions).has_heard_nobody_but(
            self.node,
            &image,
            self.patience,
            Instant::now(),
        );
        if !is_deaf || !self.quorum.may_be_replaced() {
            return false;
        }
        let others = image.brokers().iter().filter(|broker| broker.id != self.node);
        let endpoints: Vec<_> = others.flat_map(|broker| broker.endpoints.clone()).collect();
        when_refused(&*self.net, &endpoints).await.is_none()
    }

    fn silent(&self, term: Option<u64>) -> Vec<(BrokerId, BrokerEpoch)> {
        let (image, now) = (&self.published.current().image, Instant::now());
        let mut sessions = locked(&self.sessions);
        sessions.follow(term, image, now);
        sessions.expire(image, now)
    }
}
