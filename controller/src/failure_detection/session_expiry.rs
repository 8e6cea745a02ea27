//! Fences brokers whose heartbeat session has expired, and tracks whether this node is the active
//! controller. [`super::connection_probe`] detects dead broker processes sooner, and
//! `unresponsive` frozen and unreachable ones.

use std::{sync::Arc, time::Duration};

use client::{backoff::Backoff, net::Net};
use metadata::{ClusterImage, DecideContext, Decision, record::FenceReason};
use protocol::{BrokerEpoch, BrokerId, sync::Mutex};
use tokio::time::{Instant, sleep};

use super::{connection_probe::probe_endpoints, sessions::Sessions};
use crate::{published::Published, quorum_loop::Proposer, raft::Quorum};

/// The logger of this module, whose name operators use to set its level.
const LOGGER: &str = "controller::fencing";

/// A sleep must take at least this long to count as a process pause, and not as a busy machine.
const PROCESS_PAUSE_MIN: Duration = Duration::from_millis(500);

/// The initial and maximum backoff between resignations of an unreachable controller. It retries
/// because too few other voters may have been up, and backs off because all brokers may be down.
const RESIGN_BACKOFF: Backoff =
    Backoff { first: Duration::from_secs(5), max: Duration::from_mins(5) };

/// The task that fences brokers. It runs on every controller.
pub(crate) struct BrokerFencer {
    /// This node.
    pub node: BrokerId,
    /// How long the controller may go without any broker heartbeat before it considers itself
    /// unreachable.
    pub isolation_timeout: Duration,
    pub net: Arc<dyn Net>,
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub sessions: Arc<Mutex<Sessions>>,
    pub proposer: Proposer,
}

impl BrokerFencer {
    pub(crate) async fn run(self) {
        let _panic_guard = self.quorum.panic_guard("the broker fencing task");
        let interval = self.sessions.lock().check_interval();
        let mut handled_term = None;
        let (mut may_resign_at, mut resignations) = (Instant::now(), 0);
        loop {
            let term = self.quorum.leading_term();
            if term != handled_term {
                let is_done = match term {
                    Some(term) => {
                        tracing::info!(target: LOGGER, term, "this node is the active controller");
                        // This controller's configuration may differ from the previous one's. Even
                        // an empty decision writes a new cluster's bootstrap records.
                        let reevaluate = |image: &ClusterImage, context: &mut DecideContext<'_>| {
                            image.reevaluate_partitions(context.settings)
                        };
                        self.proposer.submit(reevaluate).await.is_ok()
                    }
                    None => {
                        tracing::info!(target: LOGGER, "this node is no longer the active controller");
                        true
                    }
                };
                if is_done {
                    handled_term = term;
                }
            }
            let expired = self.expired_sessions(term);
            if self.sessions.lock().has_heartbeat_from_other(self.node) {
                resignations = 0;
            }
            if term.is_some() && may_resign_at <= Instant::now() && self.is_unreachable().await {
                // KRaft followers fetch from the leader, and so notice if it is unreachable. Here
                // the leader pushes, so it has to detect this itself.
                tracing::warn!(target: LOGGER, "no broker can reach this controller; resigning leadership");
                self.quorum.resign().await;
                may_resign_at = Instant::now() + RESIGN_BACKOFF.next(&mut resignations);
                continue;
            }
            for (id, epoch) in expired {
                tracing::info!(target: LOGGER, broker = %id, broker_epoch = %epoch, "fencing broker: heartbeat session expired");
                let (sessions, detected_at) = (self.sessions.clone(), Instant::now());
                let fenced = self.proposer.submit(move |image, context| {
                    // A heartbeat arrived while this decision was queued.
                    if sessions.lock().has_heartbeat_since(id, epoch, detected_at) {
                        return Decision::unchanged(());
                    }
                    image.fence_broker(id, epoch, FenceReason::Silent, context.settings)
                });
                if let Err(error) = fenced.await {
                    tracing::warn!(target: LOGGER, broker = %id, %error, "failed to fence broker");
                }
            }
            let asleep_since = Instant::now();
            sleep(interval).await;
            if asleep_since.elapsed() > PROCESS_PAUSE_MIN.max(2 * interval) {
                // The process was paused, so the missing heartbeats are not the brokers' fault.
                self.sessions.lock().mark_inactive_since(asleep_since);
            }
        }
    }

    /// Whether no broker reaches this node although some may be running, because not all of their
    /// endpoints refuse connections.
    async fn is_unreachable(&self) -> bool {
        let image = self.published.current().image.clone();
        let is_isolated = self.sessions.lock().all_others_silent(
            self.node,
            &image,
            self.isolation_timeout,
            Instant::now(),
        );
        if !is_isolated || !self.quorum.may_be_replaced() {
            return false;
        }
        let others = image.brokers().iter().filter(|broker| broker.id != self.node);
        let endpoints: Vec<_> = others.flat_map(|broker| broker.endpoints.clone()).collect();
        probe_endpoints(&*self.net, &endpoints).await.is_none()
    }

    fn expired_sessions(&self, term: Option<u64>) -> Vec<(BrokerId, BrokerEpoch)> {
        let (image, now) = (&self.published.current().image, Instant::now());
        let mut sessions = self.sessions.lock();
        sessions.update_term(term, image, now);
        sessions.expire(image, now)
    }
}
