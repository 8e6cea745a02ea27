//! Drives [`metadata::balance::Growth`] while this node is the active controller.

use std::{sync::Arc, time::Duration};

use metadata::{
    Settings,
    balance::{BalancerConfig, Growth, Move, Started},
};
use protocol::{BrokerId, sync::Mutex};
use tokio::time::{Instant, sleep};

use crate::{
    auto_balancer::Balancing, blocking, failure_detection::sessions::Sessions,
    published::Published, quorum_loop::Proposer, raft::Quorum,
};

/// The interval between steps. The shorter one applies while planned moves are waiting.
const STEP_INTERVAL: Duration = Duration::from_secs(1);
const BUSY_STEP_INTERVAL: Duration = Duration::from_millis(200);

/// The task. It runs on every controller.
pub(crate) struct TopicGrowth {
    pub node: BrokerId,
    pub settings: Arc<Settings>,
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub proposer: Proposer,
    pub sessions: Arc<Mutex<Sessions>>,
    pub balancing: Arc<Balancing>,
}

impl TopicGrowth {
    pub(crate) async fn run(self) {
        let _panic_guard = self.quorum.panic_guard("the growth of topics");
        loop {
            sleep(STEP_INTERVAL).await;
            if let Some(term) = self.quorum.leading_term() {
                self.run_in_term(term).await;
            }
        }
    }

    /// Returns once the term has ended, or the cluster has no second broker.
    async fn run_in_term(&self, term: u64) {
        let (started_at, mut growth) = (Instant::now(), Growth::default());
        while self.quorum.leading_term() == Some(term) {
            let image = self.published.current().image.clone();
            if image.brokers().len() < 2 {
                return;
            }

            let config = BalancerConfig::resolve(&image, self.node, &self.settings.static_config);
            let (usage, now) = (self.balancing.reports.current(Some(term)), started_at.elapsed());
            let moves;
            (growth, moves) = blocking::run(move || {
                let moves = growth.step(&image, &usage, config.moves_per_broker_max, now);
                (growth, moves)
            })
            .await;

            if let Some(reason) = self.start(term, moves).await.refusal {
                tracing::warn!(reason, "cannot add a replica to a growing topic; retrying");
                growth.refused(started_at.elapsed());
            }
            sleep(if growth.is_busy() { BUSY_STEP_INTERVAL } else { STEP_INTERVAL }).await;
        }
    }

    async fn start(&self, term: u64, moves: Vec<Move>) -> Started {
        let Some(first) = moves.first().map(|planned| planned.partition.clone()) else {
            return Started::default();
        };

        let usage = self.balancing.reports.current(Some(term));
        let full = self.sessions.lock().full_log_dirs().clone();
        let started = self.proposer.submit(move |image, context| {
            image.start_growth(moves, &usage, &full, context.settings)
        });

        // After an error, the next active controller plans anew.
        let started = started.await.unwrap_or_default();
        if started.count > 0 {
            tracing::info!(partitions = started.count, %first, "adding replicas: the cluster has grown");
        }
        started
    }
}
