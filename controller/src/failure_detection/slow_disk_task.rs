//! The task that records slow log directories and moves leadership off them. The rules are in
//! [`super::slow_disks`].

use std::{sync::Arc, time::Duration};

use metadata::{FullLogDirs, Settings};
use protocol::{BrokerId, sync::Mutex};
use tokio::time::{Instant, sleep};

use super::sessions::Sessions;
use super::{
    FailoverConfig,
    slow_disks::{Change, Limits},
};
use crate::{published::Published, quorum_loop::Proposer, raft::Quorum};

/// How often the reports are evaluated.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How often the partitions are searched for leaders in slow directories. They arise from new topics,
/// and from followers that rejoin the ISR after the demotion.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// Runs on every controller, and acts while this node is the active one.
pub(crate) struct SlowDiskDetector {
    pub node: BrokerId,
    /// `broker.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    pub settings: Arc<Settings>,
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub sessions: Arc<Mutex<Sessions>>,
    pub proposer: Proposer,
}

impl SlowDiskDetector {
    pub(crate) async fn run(self) {
        let _panic_guard = self.quorum.panic_guard("the detection of slow disks");
        while self.quorum.wait_for_leadership().await.is_ok() {
            self.sessions.lock().slow_disks.restart_observation();
            let mut search_at = Instant::now();
            while self.quorum.leading_term().is_some() {
                if let Some(change) = self.next_change() {
                    self.propose(change).await;
                } else if Instant::now() >= search_at {
                    self.move_leaders().await;
                    search_at = Instant::now() + SEARCH_INTERVAL;
                }
                sleep(CHECK_INTERVAL).await;
            }
        }
    }

    fn next_change(&self) -> Option<Change> {
        let image = self.published.current().image.clone();
        let config = FailoverConfig::resolve(&image, self.node, &self.settings.static_config);
        let heartbeat_interval = self.heartbeat_interval;
        let limits = Limits { latency_min: config.slow_latency_min, heartbeat_interval };
        self.sessions.lock().slow_disks.next_change(&image, limits, Instant::now())
    }

    async fn propose(&self, Change { broker, epoch, slow_log_dirs, demoted }: Change) {
        let full = self.full_log_dirs();
        let changing = self
            .proposer
            .submit(move |image, _| image.set_slow_log_dirs(broker, epoch, slow_log_dirs, &full));
        match (changing.await, demoted) {
            (Ok(None), _) => {}
            (Ok(Some(partitions)), Some((directory, latency, peers))) => {
                self.sessions.lock().slow_disks.record_demotion(broker, Instant::now());
                tracing::warn!(
                    %broker, %directory, partitions,
                    latency = ?latency.recent, baseline = ?latency.baseline, ?peers,
                    "moving leadership off the broker: slow log directory"
                );
            }
            (Ok(Some(_)), None) => tracing::info!(%broker, "log directory is no longer slow"),
            // Leadership was lost, and the next controller decides by its own reports.
            (Err(error), _) => {
                tracing::debug!(%broker, %error, "failed to record slow directories")
            }
        }
    }

    async fn move_leaders(&self) {
        let (image, full) = (self.published.current().image.clone(), self.full_log_dirs());
        if image.move_leaders_off_slow_dirs(&full).response == 0 {
            return;
        }
        let moving = self.proposer.submit(move |image, _| image.move_leaders_off_slow_dirs(&full));
        if let Ok(partitions) = moving.await {
            tracing::info!(partitions, "moved leadership off slow log directories");
        }
    }

    fn full_log_dirs(&self) -> FullLogDirs {
        self.sessions.lock().full_log_dirs().clone()
    }
}
