//! Periodic preferred leader election (`auto.leader.rebalance.enable`).
//!
//! A restarted broker is only a follower until this task moves leadership back to it.
//! `ClusterImage::balance_leaders` chooses the partitions and limits their number.

use std::{sync::Arc, time::Duration};

use metadata::ELECTIONS_PER_ROUND_MAX;
use protocol::sync::Mutex;
use tokio::time::sleep;

use crate::{failure_detection::sessions::Sessions, quorum_loop::Proposer, raft::Quorum};

/// The delay before the next round if one hit the election limit. It lets brokers apply the changes
/// and other requests be decided.
const NEXT_ROUND_DELAY: Duration = Duration::from_secs(1);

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
            let full = self.sessions.lock().full_log_dirs().clone();
            let balanced = self
                .proposer
                .submit(move |image, context| image.balance_leaders(context.settings, &full));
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
