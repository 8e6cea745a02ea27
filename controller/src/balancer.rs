//! The balancer: brings leadership back to the preferred replicas, now and then.
//!
//! A broker that comes back follows, until the leadership of its partitions returns to it. Which
//! ones do, and how many at a time, is decided elsewhere.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use metadata::BALANCED_AT_ONCE_MAX;
use tokio::time::sleep;

use crate::{controller::locked, heartbeats::Sessions, quorum_loop::Proposer, raft::Quorum};

/// Between two rounds of the same balancing: its brokers change over, and others have their turn.
const PAUSE: Duration = Duration::from_secs(1);

/// The task that balances while this controller is the active one.
pub(crate) struct Balancer {
    pub quorum: Arc<Quorum>,
    pub proposer: Proposer,
    pub sessions: Arc<Mutex<Sessions>>,
    pub interval: Duration,
}

impl Balancer {
    pub(crate) async fn run(self) {
        let _needed = self.quorum.needs("the balancing of leaders");
        let mut pause = self.interval;
        loop {
            sleep(pause).await;
            pause = self.interval;
            if self.quorum.leads().is_none() {
                continue;
            }
            let full = locked(&self.sessions).full_log_dirs().clone();
            let balanced = self
                .proposer
                .submit(move |image, context| image.balance_leaders(context.settings, &full));
            match balanced.await {
                Ok(0) => {}
                Ok(partitions) => {
                    if partitions >= BALANCED_AT_ONCE_MAX {
                        pause = PAUSE.min(self.interval);
                    }
                    tracing::info!(partitions, "leadership returned to preferred replicas");
                }
                // Another controller is active, and balances.
                Err(error) => tracing::debug!(%error, "leadership could not be balanced"),
            }
        }
    }
}
