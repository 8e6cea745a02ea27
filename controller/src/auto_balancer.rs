//! Automatic balancing (`ottla.balancer.enable`): drives `metadata::balance::Balancer` while this
//! node is the active controller.
//!
//! The policy and its planner run on the blocking pool. The quorum loop sees only a batch of moves.

pub(crate) mod usage_reports;

use std::{sync::Arc, time::Duration};

use metadata::{
    ELECTIONS_PER_ROUND_MAX, Settings,
    balance::{Actions, Balancer, BalancerConfig, BalancerMode, BalancerState, BalancerStatus},
};
use protocol::{BrokerId, sync::Mutex};
use tokio::time::{Instant, sleep};

use crate::{
    blocking, failure_detection::sessions::Sessions, published::Published, quorum_loop::Proposer,
    raft::Quorum,
};
use usage_reports::UsageReports;

/// The interval between steps. The shorter one applies while moves are planned or in progress.
const STEP_INTERVAL: Duration = Duration::from_secs(1);
const BUSY_STEP_INTERVAL: Duration = Duration::from_millis(200);

/// The state that the task shares with the controller's APIs.
#[derive(Debug, Default)]
pub(crate) struct Balancing {
    pub reports: UsageReports,
    pub status: Mutex<BalancerStatus>,
    /// The number of reassignments that this node's balancer has started.
    pub moves_started: Mutex<u64>,
}

/// The task. It runs on every controller.
pub(crate) struct AutoBalancer {
    pub node: BrokerId,
    pub settings: Arc<Settings>,
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub proposer: Proposer,
    pub sessions: Arc<Mutex<Sessions>>,
    pub shared: Arc<Balancing>,
}

impl AutoBalancer {
    pub(crate) async fn run(self) {
        let _panic_guard = self.quorum.panic_guard("the automatic balancer");
        loop {
            if let Some(term) = self.quorum.leading_term() {
                self.run_in_term(term).await;
            }
            self.publish(BalancerStatus::default());
            sleep(STEP_INTERVAL).await;
        }
    }

    /// Returns once the term has ended or balancing is off.
    async fn run_in_term(&self, term: u64) {
        let (started_at, mut balancer) = (Instant::now(), Balancer::default());
        let mut elects_leaders = false;
        while self.quorum.leading_term() == Some(term) {
            let image = self.published.current().image.clone();
            let config = BalancerConfig::resolve(&image, self.node, &self.settings.static_config);
            if config.mode == BalancerMode::Off {
                return;
            }
            let (usage, now) = (self.shared.reports.current(Some(term)), started_at.elapsed());
            let actions;
            (balancer, actions) = blocking::run(move || {
                let actions = balancer.step(&image, &usage, &config, now);
                (balancer, actions)
            })
            .await;
            let is_busy = actions.status.moves_queued + actions.status.moves_in_progress > 0;
            self.publish(actions.status.clone());
            elects_leaders |= actions.elects_leaders;
            if let Some(refusal) = self.start_moves(term, actions).await {
                balancer.refused(&refusal, started_at.elapsed());
            }
            if elects_leaders {
                elects_leaders = self.elect_preferred_leaders().await;
            }
            sleep(if is_busy { BUSY_STEP_INTERVAL } else { STEP_INTERVAL }).await;
        }
    }

    /// Returns the first refusal, if any.
    async fn start_moves(&self, term: u64, actions: Actions) -> Option<String> {
        if actions.start.is_empty() && actions.amend.is_empty() {
            return None;
        }
        for it in &actions.start {
            let (partition, reason) = (&it.partition, it.reason.name());
            tracing::debug!(%partition, from = ?it.from, to = ?it.to, reason, "balancer moves a partition");
        }
        if let Some(first) = actions.amend.first() {
            let (partitions, first) = (actions.amend.len(), &first.partition);
            tracing::warn!(partitions, %first, "amending reassignments: a target broker is gone or full");
        }
        let usage = self.shared.reports.current(Some(term));
        let full = self.sessions.lock().full_log_dirs().clone();
        let started = self.proposer.submit(move |image, context| {
            image.start_moves(&actions, &usage, &full, context.settings)
        });
        // After an error, the next active controller plans anew.
        let started = started.await.ok()?;
        *self.shared.moves_started.lock() += started.count as u64;
        started.refusal
    }

    /// Returns whether more elections are due.
    async fn elect_preferred_leaders(&self) -> bool {
        let full = self.sessions.lock().full_log_dirs().clone();
        let elected = self
            .proposer
            .submit(move |image, context| image.balance_leaders(context.settings, &full));
        elected.await.is_ok_and(|partitions| partitions >= ELECTIONS_PER_ROUND_MAX)
    }

    fn publish(&self, status: BalancerStatus) {
        let previous = std::mem::replace(&mut *self.shared.status.lock(), status.clone());
        if (previous.state, &previous.reason) == (status.state, &status.reason) {
            return;
        }
        let (state, moves) = (status.state.name(), status.moves_queued + status.moves_in_progress);
        let reason = Some(status.reason.as_str()).filter(|reason| !reason.is_empty());
        match status.state {
            BalancerState::Paused | BalancerState::Blocked | BalancerState::Repairing => {
                tracing::warn!(state, reason, moves, "balancer state changed");
            }
            _ => tracing::info!(state, reason, moves, "balancer state changed"),
        }
    }
}
