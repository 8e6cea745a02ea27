//! The log cleaners: tasks that compact one log at a time, the dirtiest first.
//!
//! These tasks only choose the next log and throttle the I/O. The `storage` crate computes the
//! dirty range and compacts it.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use client::door::{Clock, Entropy};
use storage::LogToClean;
use tokio::{task::JoinHandle, time::timeout};
use tracing::{info, warn};

use super::{
    Key,
    partition::{Cleaning, Partition},
    partitions::Partitions,
};
use crate::{
    config::BrokerConfig,
    metrics::Metrics,
    runtime::{Doors, Shutdown},
};

/// Starts the cleaners. At shutdown they stop between any two steps; their temporary files are
/// removed when the log is next cleaned or opened.
pub(super) fn start(
    config: &Arc<BrokerConfig>,
    doors: &Doors,
    partitions: &Arc<Partitions>,
    metrics: &Arc<Metrics>,
    shutdown: &Shutdown,
) -> Vec<JoinHandle<()>> {
    let count = if config.log_cleaner_enable { config.log_cleaner_threads } else { 0 };
    let taken = Arc::default();
    let cleaner = |_| LogCleaner {
        config: Arc::clone(config),
        clock: Arc::clone(&doors.clock),
        entropy: Arc::clone(&doors.entropy),
        partitions: Arc::clone(partitions),
        metrics: Arc::clone(metrics),
        shutdown: shutdown.clone(),
        taken: Arc::clone(&taken),
        without_room: Vec::new(),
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
    taken: Arc<Mutex<BTreeSet<Key>>>,
    /// The logs that this cleaner lacked the disk space for. They stay claimed until its next
    /// backoff ends, so that other logs are cleaned first.
    without_room: Vec<Key>,
}

impl LogCleaner {
    async fn run(mut self) {
        while !self.shutdown.is_requested() {
            if let Some((partition, log)) = self.dirtiest().await {
                self.clean(&partition, log).await;
                continue;
            }
            self.pause(self.config.log_cleaner_backoff).await;
            for key in std::mem::take(&mut self.without_room) {
                self.taken(|taken| taken.remove(&key));
            }
        }
    }

    /// Claims the log with the highest dirty ratio among those that are due for cleaning.
    async fn dirtiest(&self) -> Option<(Arc<Partition>, LogToClean)> {
        let mut dirtiest: Option<(Arc<Partition>, LogToClean)> = None;
        for partition in self.partitions.all() {
            if self.taken(|taken| taken.contains(&partition.key())) {
                continue;
            }
            let Some(log) = partition.to_clean(self.clock.now()).await else {
                continue;
            };
            let ratio = log.dirty_ratio();
            if dirtiest.as_ref().is_none_or(|(_, other)| ratio > other.dirty_ratio()) {
                dirtiest = Some((partition, log));
            }
        }
        // Another cleaner may have claimed the log meanwhile.
        dirtiest.filter(|(partition, _)| self.taken(|taken| taken.insert(partition.key())))
    }

    async fn clean(&mut self, partition: &Arc<Partition>, log: LogToClean) {
        let (config, ratio) = (&self.config, log.dirty_ratio());
        let mut hash_key = [0; 16];
        self.entropy.fill(&mut hash_key);
        let memory_bytes = config.log_cleaner_dedupe_buffer_size / config.log_cleaner_threads;
        let mut cleaning = partition.begin_cleaning(log, memory_bytes, hash_key).await;
        while let Cleaning::GoesOn(cleaner, bytes) = cleaning {
            self.pause(self.time_for(bytes)).await;
            if self.shutdown.is_requested() {
                return;
            }
            cleaning = partition.clean(cleaner, self.clock.now()).await;
        }
        match cleaning {
            Cleaning::Failed => {
                warn!(
                    partition = %partition.name(),
                    "compaction failed; the log is uncleanable until the broker restarts"
                );
                let uncleanable = &self.metrics.uncleanable;
                let mut uncleanable = uncleanable.lock().unwrap_or_else(PoisonError::into_inner);
                uncleanable.insert(partition.key());
                return;
            }
            Cleaning::NoRoom => {
                warn!(
                    partition = %partition.name(),
                    "not enough disk space to compact the log; will retry"
                );
                self.without_room.push(partition.key());
                return;
            }
            _ => info!(partition = %partition.name(), dirty_ratio = ratio, "log compacted"),
        }
        self.taken(|taken| taken.remove(&partition.key()));
    }

    fn time_for(&self, bytes: usize) -> Duration {
        let config = &self.config;
        let rate = config.log_cleaner_io_bytes_per_second_max / config.log_cleaner_threads as f64;
        time_at(rate, bytes).unwrap_or(config.log_cleaner_backoff)
    }

    /// Sleeps for `time`, or until shutdown.
    async fn pause(&self, time: Duration) {
        if !time.is_zero() {
            let _ = timeout(time, self.shutdown.requested()).await;
        }
    }

    fn taken<T>(&self, change: impl FnOnce(&mut BTreeSet<Key>) -> T) -> T {
        change(&mut self.taken.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// The time to read and then write `bytes` at `rate` bytes per second. `None` if it is unbounded.
fn time_at(rate: f64, bytes: usize) -> Option<Duration> {
    Duration::try_from_secs_f64(2.0 * bytes as f64 / rate).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttle_counts_both_reads_and_writes() {
        assert_eq!(time_at(1_000_000.0, 500_000), Some(Duration::from_secs(1)));
        assert_eq!(time_at(f64::INFINITY, 500_000), Some(Duration::ZERO));
        assert_eq!(time_at(0.0, 500_000), None);
    }
}
