//! Probes the device of each log directory once a second, for the controller's detection of slow
//! disks.
//!
//! The logs' own syncs are no measure: by default they are rare, and their duration depends on the
//! amount of data.

use std::{sync::Arc, time::Duration};

use base::{cluster::ClusterView, config::BrokerConfig, runtime::blocking};
use controller::failure_detection::{FailoverConfig, HUNG_AFTER, STALLED_AFTER};
use protocol::api::broker_heartbeat::LogDirLatency;
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep_until, timeout},
};

use super::{LogDirHandle, LogManager};

const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// How often a wait for a directory checks whether it has stalled.
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(250);

impl LogManager {
    /// The latencies of the directories that are being probed, for a heartbeat.
    pub fn latencies(&self) -> Vec<LogDirLatency> {
        self.all().iter().filter_map(|dir| dir.latency_report()).collect()
    }
}

impl LogDirHandle {
    /// The device's latency. `None` if it is not being probed.
    pub fn latency_report(&self) -> Option<LogDirLatency> {
        let (recent, baseline) = self.latency.lock().get(Instant::now())?;
        let micros = |time: Duration| i32::try_from(time.as_micros()).unwrap_or(i32::MAX);
        let (recent_micros, baseline_micros) = (micros(recent), micros(baseline));
        Some(LogDirLatency { directory: self.id, recent_micros, baseline_micros })
    }

    /// Whether the device is so slow that the application of metadata does not wait for it.
    pub(crate) fn is_stalled(&self) -> bool {
        self.is_slower_than(2 * STALLED_AFTER)
    }

    /// Whether the controller takes this directory's replicas out of their ISRs.
    pub(crate) fn is_hung(&self) -> bool {
        self.is_slower_than(HUNG_AFTER)
    }

    fn is_slower_than(&self, time: Duration) -> bool {
        self.latency.lock().get(Instant::now()).is_some_and(|(recent, _)| recent >= time)
    }

    /// Waits for a task that works on this directory. Returns the task instead if the device stalls.
    pub(super) async fn unless_stalled<T>(
        &self,
        mut task: JoinHandle<T>,
    ) -> Result<T, JoinHandle<T>> {
        while !self.is_stalled() || task.is_finished() {
            if let Ok(joined) = timeout(STALL_CHECK_INTERVAL, &mut task).await {
                return Ok(joined.expect("opening or deleting logs does not panic"));
            }
        }
        Err(task)
    }

    /// Probes the device whenever the detection is on and another broker could lead. Never returns.
    pub async fn probe_latency(
        self: Arc<Self>,
        config: Arc<BrokerConfig>,
        cluster: Arc<ClusterView>,
    ) {
        let mut next_probe_at = Instant::now();
        loop {
            sleep_until(next_probe_at).await;
            next_probe_at = Instant::now() + PROBE_INTERVAL;
            let image = cluster.metadata.owned_image();
            let failover =
                FailoverConfig::resolve(&image, config.node_id, &config.static_overrides);
            let has_peers = image.brokers().len() > 1;
            // The clean-shutdown marker promises that nothing was written after it.
            let may_write = !self.is_offline() && !self.is_marked_clean();
            if failover.slow_latency_min.is_none() || !has_peers || !may_write {
                continue;
            }
            let own = image.brokers().get(config.node_id);
            let is_marked_slow = own.is_some_and(|own| own.slow_log_dirs.contains(&self.id));
            drop(image);
            self.latency.lock().start_probe(Instant::now());
            let took = self.time_probe().await;
            self.latency.lock().end_probe(took, is_marked_slow, Instant::now());
        }
    }

    /// The duration of one probe. `None` if it failed: the disk is then full or offline.
    async fn time_probe(&self) -> Option<Duration> {
        let (dir, queued_at) = (Arc::clone(&self.dir), Instant::now());
        let probing = blocking::spawn(move || {
            let started_at = Instant::now();
            dir.write_latency_probe().map(|()| started_at.elapsed())
        });
        let took = probing.await.expect("the probe does not panic").ok()?;
        // The time in the pool's queue depends on the CPU, and so is left out, unless the clock
        // stands still during a job, as an injected one may.
        Some(if took.is_zero() { queued_at.elapsed() } else { took })
    }
}
