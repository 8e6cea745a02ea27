//! Periodic preferred leader election (`auto.leader.rebalance.enable`).
//!
//! A restarted broker is only a follower until this task moves leadership back to it.
//! `ClusterImage::balance_leaders` chooses the partitions and limits their number.

use std::{sync::Arc, time::Duration};

use metadata::{ClusterImage, Decision, ELECTIONS_PER_ROUND_MAX, FullLogDirs};
use protocol::sync::Mutex;
use tokio::time::sleep;

use crate::{failure_detection::sessions::Sessions, quorum_loop::Proposer, raft::Quorum};

/// The delay before the next round if one hit the election limit. It lets brokers apply the changes
/// and other requests be decided.
const NEXT_ROUND_DELAY: Duration = Duration::from_secs(1);

const ENABLE_KEY: &str = "auto.leader.rebalance.enable";

/// The task that balances leaders while this node is the active controller.
pub(crate) struct PreferredElection {
    pub quorum: Arc<Quorum>,
    pub proposer: Proposer,
    pub sessions: Arc<Mutex<Sessions>>,
    pub interval: Duration,
}

impl PreferredElection {
    pub(crate) async fn run(self) {
        let _panic_guard = self.quorum.panic_guard("the leader balancer");
        let mut pause = self.interval;
        loop {
            sleep(pause).await;
            pause = self.interval;
            if self.quorum.leading_term().is_none() {
                continue;
            }
            let sessions = Arc::clone(&self.sessions);
            let balanced = self.proposer.submit(move |image, context| {
                if image.configs().is_turned_off(ENABLE_KEY, &context.settings.static_config) {
                    return Decision::unchanged(0);
                }

                let candidates = candidates(&sessions.lock(), image);
                image.balance_leaders(context.settings, &candidates)
            });
            match balanced.await {
                Ok(0) => {}
                Ok(partitions) => {
                    if partitions >= ELECTIONS_PER_ROUND_MAX {
                        pause = NEXT_ROUND_DELAY.min(self.interval);
                    }
                    tracing::info!(partitions, "moved leadership back to preferred replicas");
                }
                // Leadership was lost; the new active controller takes over the balancing.
                Err(error) => tracing::debug!(%error, "preferred leader election failed"),
            }
        }
    }
}

/// The brokers that may get leadership back, with their full log directories. A broker is left out
/// until the others have tried to connect to it.
fn candidates(sessions: &Sessions, image: &ClusterImage) -> FullLogDirs {
    let mut candidates = sessions.full_log_dirs().clone();
    candidates.retain(|id, _| {
        image.brokers().get(*id).is_some_and(|broker| !sessions.awaits_reachability(broker, image))
    });
    candidates
}
