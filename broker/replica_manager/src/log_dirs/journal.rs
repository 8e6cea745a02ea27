//! The two tasks of a log directory's journal. One syncs it for all waiting partitions at once. The
//! other drains it: it syncs the partitions' segments in the background, which frees its files.

use std::{
    collections::BTreeSet,
    mem,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use base::runtime::{
    Shutdown, blocking,
    log::{debug, error},
};
use futures_util::future::join_all;
use protocol::{TopicPartition, sometimes};
use tokio::time::{Instant, sleep, sleep_until};

use super::{LogDirHandle, SYNCING_THREADS};
use crate::{
    Partitions,
    partition::Partition,
    sync::{Mutex, Notify},
};

/// The pause after a drain that has left logs: some are not open, or their sync found the disk full.
const DRAIN_RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// The journal takes at most one part in this many of the free space above the reserve.
const FREE_SPACE_DIVISOR: u64 = 4;

#[derive(Debug, Default)]
pub(super) struct JournalTasks {
    /// The partitions that wait for the next round. Each has an entry in the journal's bounded buffer.
    waiting: Mutex<Vec<Arc<Partition>>>,
    sync_requested: Notify,
    drain_requested: Notify,
    /// Whether a round has run since the last periodic drain.
    was_used: AtomicBool,
    /// `ottla.log.journal.bytes`.
    bytes_max: u64,
}

impl JournalTasks {
    pub(super) fn new(bytes_max: u64) -> Self {
        Self { bytes_max, ..Self::default() }
    }
}

impl LogDirHandle {
    /// Applies a change of the free space.
    pub(super) fn update_journal_limit(&self) {
        let space = self.spare_bytes().unwrap_or(u64::MAX) / FREE_SPACE_DIVISOR;
        let journal = self.dir.journal();
        journal.set_bytes_max(space.min(self.journal.bytes_max));
        if !journal.is_enabled() && journal.has_files() {
            self.journal.drain_requested.notify_one();
        }
    }

    /// Queues a partition whose append is in the journal's buffer.
    pub(crate) fn request_journal_sync(&self, partition: Arc<Partition>) {
        self.journal.waiting.lock().push(partition);
        self.journal.sync_requested.notify_one();
    }

    /// Runs both tasks until the shutdown. `interval` is the time between two complete drains.
    pub async fn run_journal(
        self: Arc<Self>,
        partitions: Arc<Partitions>,
        interval: Duration,
        shutdown: Shutdown,
    ) {
        let (dir, ended) = (Arc::clone(&self), shutdown.clone());
        let draining = tokio::spawn(async move {
            tokio::select! {
                biased;
                () = ended.requested() => {}
                () = dir.drain_loop(&partitions, interval) => {}
            }
        });
        let mut ended = std::pin::pin!(shutdown.requested());
        loop {
            tokio::select! {
                biased;
                () = &mut ended => break,
                () = self.journal.sync_requested.notified() => self.sync_journal().await,
            }
        }
        self.journal.waiting.lock().clear();
        draining.await.expect("draining the journal does not panic");
    }

    async fn sync_journal(&self) {
        // The partitions are taken first, so their entries are in this round or an earlier one.
        let waiting = mem::take(&mut *self.journal.waiting.lock());
        if let Some(mut sync) = self.dir.begin_journal_sync() {
            sometimes!("a journal starts to sync");
            let synced = blocking::spawn(move || (sync.run(), sync)).await;
            let (result, sync) = synced.expect("a sync does not panic");
            sync.finish();
            // Each partition then tries a sync of its own, which also finds an offline directory.
            match result {
                Ok(()) => {}
                Err(error) if error.is_resource_exhausted() => {
                    debug!(%error, "journal write failed")
                }
                Err(error) => error!(%error, "journal sync failed"),
            }
        }
        waiting.iter().for_each(|it| it.state().update_durability());
        self.journal.was_used.store(true, Ordering::Relaxed);
        if self.dir.journal().needs_drain() {
            self.journal.drain_requested.notify_one();
        }
    }

    async fn drain_loop(&self, partitions: &Partitions, interval: Duration) {
        let (journal, mut due_at) = (self.dir.journal(), Instant::now() + interval);

        // The files that a crash has left take no append until they are drained.
        if journal.has_files() {
            journal.request_switch();
            self.journal.drain_requested.notify_one();
        }

        while !self.is_offline() {
            let is_due = tokio::select! {
                biased;
                () = sleep_until(due_at) => true,
                () = self.journal.drain_requested.notified() => false,
            };
            let is_complete = (is_due || !journal.is_enabled()) && journal.has_files();
            if is_complete {
                journal.request_switch();
            }
            let logs = if is_complete { journal.logs() } else { journal.logs_of_retired_file() };
            let is_drained = logs.is_empty() || self.drain(partitions, &logs).await;
            if is_complete && !self.journal.was_used.swap(false, Ordering::Relaxed) {
                sometimes!("a drained journal is removed");
                let dir = Arc::clone(&self.dir);
                let removed = blocking::spawn(move || dir.remove_drained_journal()).await;
                if let Err(error) = removed.expect("removing files does not panic") {
                    error!(%error, "failed to remove the journal");
                }
            }
            if is_due {
                due_at = Instant::now() + interval;
            }
            if !is_drained {
                sleep(DRAIN_RETRY_BACKOFF).await;
                self.journal.drain_requested.notify_one();
            }
        }
    }

    /// Syncs logs, and returns whether all succeeded. They take turns while there is time, which
    /// leaves the device to the journal.
    async fn drain(&self, partitions: &Partitions, logs: &BTreeSet<TopicPartition>) -> bool {
        sometimes!("a journal starts to drain");
        let mut hosted = partitions.all();
        hosted.retain(|it| it.log_dir().id() == self.id && logs.contains(it.name()));
        let mut synced = 0;
        while !hosted.is_empty() {
            let count =
                if self.dir.journal().is_drain_urgent() { SYNCING_THREADS.get() } else { 1 };
            let next = hosted.drain(hosted.len().saturating_sub(count)..);
            // On their own tasks, because a sync must not be cancelled.
            let results = join_all(next.map(|it| tokio::spawn(it.sync_now()))).await;
            synced += results.iter().filter(|result| matches!(result, Ok(true))).count();
        }
        synced == logs.len()
    }
}
