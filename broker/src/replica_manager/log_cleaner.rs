//! The log cleaners: tasks that compact one log at a time, the dirtiest first.
//!
//! They only decide whose turn it is, and how fast it goes. What is dirty, and what becomes of it, is
//! the storage's business.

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

/// Starts the cleaners. They end with the broker's shutdown, wherever they are: what is unfinished is
/// removed when the log is cleaned again, or opened.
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

/// One of the cleaners.
struct LogCleaner {
    config: Arc<BrokerConfig>,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    partitions: Arc<Partitions>,
    metrics: Arc<Metrics>,
    shutdown: Shutdown,
    /// The logs that a cleaner is at, and those that can't be cleaned until the next start.
    taken: Arc<Mutex<BTreeSet<Key>>>,
    /// Those that it took and that don't fit on their disks. The others come first.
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

    /// Takes the dirtiest of the logs that are due.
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
        // Another cleaner may have taken it by now.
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
                warn!(partition = %partition.name(), "log not compacted before the next start");
                let uncleanable = &self.metrics.uncleanable;
                let mut uncleanable = uncleanable.lock().unwrap_or_else(PoisonError::into_inner);
                uncleanable.insert(partition.key());
                return;
            }
            Cleaning::NoRoom => {
                warn!(partition = %partition.name(), "no room to compact the log: it's tried again");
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

    /// Waits, but not longer than the broker runs.
    async fn pause(&self, time: Duration) {
        if !time.is_zero() {
            let _ = timeout(time, self.shutdown.requested()).await;
        }
    }

    fn taken<T>(&self, change: impl FnOnce(&mut BTreeSet<Key>) -> T) -> T {
        change(&mut self.taken.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// How long it may take to read and write so many bytes at a rate, in bytes per second; none where that is for ever.
fn time_at(rate: f64, bytes: usize) -> Option<Duration> {
    Duration::try_from_secs_f64(2.0 * bytes as f64 / rate).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_compacted_is_read_and_written_within_the_rate() {
        assert_eq!(time_at(1_000_000.0, 500_000), Some(Duration::from_secs(1)));
        assert_eq!(time_at(f64::INFINITY, 500_000), Some(Duration::ZERO));
        assert_eq!(time_at(0.0, 500_000), None);
    }
}
