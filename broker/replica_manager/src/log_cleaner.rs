//! The log cleaners: tasks that compact one log at a time, the dirtiest first.
//!
//! These tasks only choose the next log and throttle the I/O. The `storage` crate computes the
//! dirty range and compacts it. A change of the settings takes effect at once, except that a log in
//! progress keeps its cleaner and its offset map.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use base::{
    config::dynamic::{CleanerSettings, DynamicConfig},
    metrics::Metrics,
    runtime::{
        Env, Shutdown,
        log::{error, info, warn},
    },
};
use client::env::Entropy;
use controller::cluster_clock::ClusterClock;
use protocol::sync::Mutex;
use storage::LogToClean;
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::{
    Key,
    partition::{CleaningStep, Partition},
    partitions::Partitions,
};

/// The shortest backoff. Without one, an idle cleaner would never yield its worker.
const BACKOFF_MIN: Duration = Duration::from_millis(1);

/// Starts the cleaners, and more whenever `log.cleaner.threads` rises. At shutdown they stop between
/// any two steps; their temporary files are removed when the log is next cleaned or opened.
pub(crate) fn start(
    dynamic: &Arc<DynamicConfig>,
    env: &Env,
    clock: &Arc<ClusterClock>,
    partitions: &Arc<Partitions>,
    metrics: &Arc<Metrics>,
    shutdown: &Shutdown,
) -> JoinHandle<()> {
    let first = LogCleaner {
        index: 0,
        dynamic: Arc::clone(dynamic),
        clock: Arc::clone(clock),
        entropy: Arc::clone(&env.entropy),
        partitions: Arc::clone(partitions),
        metrics: Arc::clone(metrics),
        shutdown: shutdown.clone(),
        claimed: Arc::default(),
        postponed: Vec::new(),
    };

    tokio::spawn(async move {
        let mut cleaners = Vec::new();
        loop {
            let values = first.dynamic.values();
            for index in cleaners.len()..values.cleaners.threads {
                cleaners.push(tokio::spawn(LogCleaner { index, ..first.clone() }.run()));
            }
            tokio::select! {
                biased;
                () = first.shutdown.requested() => break,
                () = first.dynamic.changed_from(&values) => {}
            }
        }
        for cleaner in cleaners {
            if cleaner.await.is_err() {
                error!("a log cleaner panicked");
            }
        }
    })
}

/// One cleaner task. It is idle while its index is not below `log.cleaner.threads`.
#[derive(Clone)]
struct LogCleaner {
    index: usize,
    dynamic: Arc<DynamicConfig>,
    clock: Arc<ClusterClock>,
    entropy: Arc<dyn Entropy>,
    partitions: Arc<Partitions>,
    metrics: Arc<Metrics>,
    shutdown: Shutdown,
    /// The logs that no cleaner may pick: those being cleaned, and those that are uncleanable until
    /// a restart.
    claimed: Arc<Mutex<BTreeSet<Key>>>,
    /// The logs that are damaged, or lacked disk space. They stay claimed until its next
    /// backoff ends, so that other logs are cleaned first.
    postponed: Vec<Key>,
}

impl LogCleaner {
    async fn run(mut self) {
        while !self.shutdown.is_requested() {
            if self.index < self.dynamic.values().cleaners.threads
                && let Some((partition, log)) = self.claim_dirtiest_log().await
            {
                self.clean(&partition, log).await;
                continue;
            }
            self.sleep(|settings| settings.backoff.max(BACKOFF_MIN)).await;
            for key in std::mem::take(&mut self.postponed) {
                self.with_claimed(|claimed| claimed.remove(&key));
            }
        }
    }

    /// Claims the log with the highest dirty ratio among those that are due for cleaning.
    async fn claim_dirtiest_log(&self) -> Option<(Arc<Partition>, LogToClean)> {
        let mut dirtiest: Option<(Arc<Partition>, LogToClean)> = None;
        for partition in self.partitions.of_topics(|it| it.state().config.cleanup_policy.compact) {
            if self.with_claimed(|claimed| claimed.contains(&partition.key()))
                || partition.log_dir().is_stalled()
            {
                continue;
            }
            let Some(log) = partition.log_to_clean(self.clock.expiry_time()).await else {
                continue;
            };
            let ratio = log.dirty_ratio();
            if dirtiest.as_ref().is_none_or(|(_, other)| ratio > other.dirty_ratio()) {
                dirtiest = Some((partition, log));
            }
        }
        // Another cleaner may have claimed the log meanwhile.
        dirtiest
            .filter(|(partition, _)| self.with_claimed(|claimed| claimed.insert(partition.key())))
    }

    async fn clean(&mut self, partition: &Arc<Partition>, log: LogToClean) {
        let (settings, ratio) = (self.dynamic.values().cleaners, log.dirty_ratio());
        let mut hash_key = [0; 16];
        self.entropy.fill(&mut hash_key);
        let memory_bytes = settings.dedupe_buffer_size / settings.threads.max(1);

        let _rewrite = partition.lock_rewrite().await;
        let mut cleaning = partition.begin_cleaning(log, memory_bytes, hash_key).await;
        while let CleaningStep::InProgress(cleaner, bytes) = cleaning {
            self.sleep(|settings| throttle_time(settings, bytes)).await;
            if self.shutdown.is_requested() {
                return;
            }
            cleaning = partition.clean_step(cleaner, self.clock.stamp_time()).await;
        }

        match cleaning {
            CleaningStep::Failed => {
                warn!(
                    partition = %partition.name(),
                    "compaction failed; the log is uncleanable until the broker restarts"
                );
                let uncleanable = &self.metrics.uncleanable;
                let mut uncleanable = uncleanable.lock();
                uncleanable.insert(partition.key());
                return;
            }
            CleaningStep::OutOfSpace => {
                warn!(
                    partition = %partition.name(),
                    "not enough disk space to compact the log; will retry"
                );
                self.postponed.push(partition.key());
                return;
            }
            CleaningStep::Damaged => return self.postponed.push(partition.key()),
            _ => {
                partition.write_checksums().await;
                self.metrics.compactions.increment();
                info!(partition = %partition.name(), dirty_ratio = ratio, "log compacted");
            }
        }

        self.with_claimed(|claimed| claimed.remove(&partition.key()));
    }

    /// Sleeps for the time that the settings give, or until shutdown. New settings shorten or extend
    /// the sleep.
    async fn sleep(&self, time: impl Fn(&CleanerSettings) -> Duration) {
        let started_at = Instant::now();
        let mut slept = Duration::ZERO;
        loop {
            let values = self.dynamic.values();
            let left = time(&values.cleaners).saturating_sub(slept);
            if left.is_zero() {
                return;
            }
            tokio::select! {
                biased;
                () = self.shutdown.requested() => return,
                () = self.dynamic.changed_from(&values) => slept = started_at.elapsed(),
                () = sleep(left) => return,
            }
        }
    }

    fn with_claimed<T>(&self, change: impl FnOnce(&mut BTreeSet<Key>) -> T) -> T {
        change(&mut self.claimed.lock())
    }
}

/// A cleaner's pause after a step of `bytes`, with its share of the I/O limit.
fn throttle_time(settings: &CleanerSettings, bytes: usize) -> Duration {
    let rate = settings.io_bytes_per_second_max / settings.threads.max(1) as f64;
    io_time(rate, bytes).unwrap_or(settings.backoff)
}

/// The time to read and then write `bytes` at `rate` bytes per second. `None` if it is unbounded.
fn io_time(rate: f64, bytes: usize) -> Option<Duration> {
    Duration::try_from_secs_f64(2.0 * bytes as f64 / rate).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttle_counts_both_reads_and_writes() {
        assert_eq!(io_time(1_000_000.0, 500_000), Some(Duration::from_secs(1)));
        assert_eq!(io_time(f64::INFINITY, 500_000), Some(Duration::ZERO));
        assert_eq!(io_time(0.0, 500_000), None);
    }
}
