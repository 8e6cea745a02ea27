//! The watch over brokers: follows whether this node is the active controller, and fences the brokers that fall
//! silent. That a process is gone, which can be known sooner, [`crate::probe`] finds out.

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

/// A sleep that takes so much longer is no standstill, but a busy machine.
const STANDSTILL_MIN: Duration = Duration::from_millis(500);

/// How soon a controller that has let others be active does so again, as too few of them may have been there; and at most,
/// as all brokers may be off.
const GIVES_WAY_AGAIN: Duration = Duration::from_secs(5);
const GIVES_WAY_AGAIN_MAX: Duration = Duration::from_mins(5);

/// The task that watches, on every controller.
pub(crate) struct Watchdog {
    /// This node.
    pub node: BrokerId,
    /// For how long it may hear no broker.
    pub patience: Duration,
    pub net: Arc<dyn Net>,
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub sessions: Arc<Mutex<Sessions>>,
    pub proposer: Proposer,
}

impl Watchdog {
    pub(crate) async fn run(self) {
        let _needed = self.quorum.needs("the watch over brokers");
        let interval = locked(&self.sessions).check_interval();
        let mut known = None;
        let (mut gives_way_from, mut pause) = (Instant::now(), GIVES_WAY_AGAIN);
        loop {
            let term = self.quorum.leads();
            if term != known {
                let is_done = match term {
                    Some(term) => {
                        tracing::info!(term, "this node is the active controller");
                        // It may have been configured otherwise than the last one. Even where nothing follows
                        // from that, this writes what a new cluster starts with.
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
                // Kafka's voters ask their leader, and so notice that it isn't reached. Here they are asked.
                tracing::warn!("no broker reaches this controller: another one should be active");
                self.quorum.give_way().await;
                gives_way_from = Instant::now() + pause;
                pause = GIVES_WAY_AGAIN_MAX.min(2 * pause);
                continue;
            }
            for (id, epoch) in silent {
                tracing::info!(broker = %id, broker_epoch = %epoch, "broker is silent, and fenced");
                let (sessions, found) = (self.sessions.clone(), Instant::now());
                let fenced = self.proposer.submit(move |image, context| {
                    // It has spoken while this waited its turn.
                    if locked(&sessions).was_heard_since(id, epoch, found) {
                        return Decision::unchanged(());
                    }
                    image.fence_broker(id, epoch, FenceReason::Silent, context.settings)
                });
                if let Err(error) = fenced.await {
                    tracing::warn!(broker = %id, %error, "broker could not be fenced");
                }
            }
            let asleep_since = Instant::now();
            sleep(interval).await;
            if asleep_since.elapsed() > STANDSTILL_MIN.max(2 * interval) {
                // The process stood still, and heard nobody: not only nobody spoke.
                locked(&self.sessions).was_away_since(asleep_since);
            }
        }
    }

    /// Whether no broker reaches this node, though there may be some: their machines don't all say that nobody listens.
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
