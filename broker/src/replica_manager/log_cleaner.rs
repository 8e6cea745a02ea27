//! The log cleaners: tasks that compact one log at a time, the dirtiest first.
//!
//! These tasks only choose the next log and throttle the I/O. The `storage` crate computes the
//! dirty range and compacts it.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use client::env::{Clock, Entropy};
use storage::LogToClean;
use tokio::{task::JoinHandle, time::timeout};
use tracing::{info, warn};

use super::{
    Key,
    partition::{CleaningStep, Partition},
    partitions::Partitions,
};
use crate::{
    config::BrokerConfig,
    metrics::Metrics,
    runtime::{Env, Shutdown},
};

/// Starts the cleaners. At shutdown they stop between any two steps; their temporary files are
/// removed when the log is next cleaned or opened.
pub(super) fn start(
    config: &Arc<BrokerConfig>,
    env: &Env,
    partitions: &Arc<Partitions>,
    metrics: &Arc<Metrics>,
    shutdown: &Shutdown,
) -> Vec<JoinHandle<()>> {
    let count = if config.log_cleaner_enable { config.log_cleaner_threads } else { 0 };
    let claimed = Arc::default();
    let cleaner = |_| LogCleaner {
        config: Arc::clone(config),
        clock: Arc::clone(&env.clock),
        entropy: Arc::clone(&env.entropy),
        partitions: Arc::clone(partitions),
        metrics: Arc::clone(metrics),
        shutdown: shutdown.clone(),
        claimed: Arc::clone(&claimed),
        out_of_space: Vec::new(),
    };
    (0..count).map(cleaner).map(|cleaner| tokio::spawn(cleaner.run())).collect()
}

/// One cleaner task. There are `log.cleaner.threads` of them.
struct LogCleaner {
    config: Arc<BrokerConfig>,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    partitions: Arc<Partitions>,
    metrics: Arc<Metrics>,
    shutdown: Shutdown,
    /// The logs that no cleaner may pick: those being cleaned, and those that are uncleanable until
    /// a restart.
    claimed: Arc<Mutex<BTreeSet<Key>>>,
    /// The logs that this cleaner lacked the disk space for. They stay claimed until its next
    /// backoff ends, so that other logs are cleaned first.
    out_of_space: Vec<Key>,
}

impl LogCleaner {
    async fn run(mut self) {
        while !self.shutdown.is_requested() {
            if let Some((partition, log)) = self.claim_dirtiest_log().await {
                self.clean(&partition, log).await;
                continue;
            }
            self.sleep(self.config.log_cleaner_backoff).await;
            for key in std::mem::take(&mut self.out_of_space) {
                self.with_claimed(|claimed| claimed.remove(&key));
            }
        }
    }

    /// Claims the log with the highest dirty ratio among those that are due for cleaning.
    async fn claim_dirtiest_log(&self) -> Option<(Arc<Partition>, LogToClean)> {
        let mut dirtiest: Option<(Arc<Partition>, LogToClean)> = None;
        for partition in self.partitions.all() {
            if self.with_claimed(|claimed| claimed.contains(&partition.key())) {
                continue;
            }
            let Some(log) = partition.log_to_clean(self.clock.now()).await else {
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
        let (config, ratio) = (&self.config, log.dirty_ratio());
        let mut hash_key = [0; 16];
        self.entropy.fill(&mut hash_key);
        let memory_bytes = config.log_cleaner_dedupe_buffer_size / config.log_cleaner_threads;
        let mut cleaning = partition.begin_cleaning(log, memory_bytes, hash_key).await;
        while let CleaningStep::InProgress(cleaner, bytes) = cleaning {
            self.sleep(self.throttle_time(bytes)).await;
            if self.shutdown.is_requested() {
                return;
            }
            cleaning = partition.clean_step(cleaner, self.clock.now()).await;
        }
        match cleaning {
            CleaningStep::Failed => {
                warn!(
                    partition = %partition.name(),
                    "compaction failed; the log is uncleanable until the broker restarts"
                );
                let uncleanable = &self.metrics.uncleanable;
                let mut uncleanable = uncleanable.lock().unwrap_or_else(PoisonError::into_inner);
                uncleanable.insert(partition.key());
                return;
            }
            CleaningStep::OutOfSpace => {
                warn!(
                    partition = %partition.name(),
                    "not enough disk space to compact the log; will retry"
                );
                self.out_of_space.push(partition.key());
                return;
            }
            _ => {
                self.metrics.compactions.increment();
                info!(partition = %partition.name(), dirty_ratio = ratio, "log compacted");
            }
        }
        self.with_claimed(|claimed| claimed.remove(&partition.key()));
    }

    fn throttle_time(&self, bytes: usize) -> Duration {
        let config = &self.config;
        let rate = config.log_cleaner_io_bytes_per_second_max / config.log_cleaner_threads as f64;
        io_time(rate, bytes).unwrap_or(config.log_cleaner_backoff)
    }

    /// Sleeps for `time`, or until shutdown.
    async fn sleep(&self, time: Duration) {
        if !time.is_zero() {
            let _ = timeout(time, self.shutdown.requested()).await;
        }
    }

    fn with_claimed<T>(&self, change: impl FnOnce(&mut BTreeSet<Key>) -> T) -> T {
        change(&mut self.claimed.lock().unwrap_or_else(PoisonError::into_inner))
    }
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
