//! Restoring the producer snapshot at the start of a tiered replica's local log from the bucket.
//! See [`storage::Log::missing_start_snapshot`].

use std::{sync::Arc, time::Duration};

use base::{
    cluster::ClusterView,
    remote_storage::RemoteLogReader,
    runtime::log::{debug, info, warn},
};
use client::backoff::Backoff;
use protocol::{ErrorCode, Offset, sometimes};
use replica::{Operation, Refusal};
use storage::ProducerState;
use tokio::time::sleep;

use crate::{
    log_dirs::ProducerStateReplay,
    partition::{Partition, StateGuard, jobs::drop_on_pool},
};

/// How long a leader refuses produce requests while it lacks the tiered producers. After that it
/// treats them as unknown producers, so that an outage of the store does not stop the writes.
const PRODUCE_WAIT_MAX: Duration = Duration::from_secs(2);

/// The pause between attempts. It is short enough for another one within [`PRODUCE_WAIT_MAX`].
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(100), max: Duration::from_secs(1) };

impl StateGuard<'_> {
    /// Requests the restore of the snapshot, if it is missing.
    pub(crate) fn request_start_snapshot(&self) {
        if self.log.missing_start_snapshot().is_some() {
            self.partition.request_work();
        }
    }

    /// Refuses a produce request with a retriable error, while it should wait for the snapshot.
    pub(crate) fn check_tiered_producers(&mut self) -> Result<(), ErrorCode> {
        if !self.log.has_incomplete_producer_state() || self.log.missing_start_snapshot().is_none()
        {
            self.start_snapshot_awaited_since = None;
            return Ok(());
        }

        let now = self.age();
        let since = **self.start_snapshot_awaited_since.get_or_insert_with(|| Box::new(now));
        if now >= since + PRODUCE_WAIT_MAX {
            sometimes!("a leader accepts records without its tiered producers");
            return Ok(());
        }

        self.partition.request_work();
        Err(ErrorCode::NotLeaderOrFollower)
    }
}

impl Partition {
    /// Returns once the log no longer lacks the snapshot, or the replica is offline.
    pub(crate) async fn restore_start_snapshot(self: &Arc<Self>, cluster: &ClusterView) {
        let mut failures = 0;
        let mut has_warned = false;
        while let Some(offset) = self.missing_start_snapshot() {
            let Err(error) = self.try_to_restore_start_snapshot(cluster, offset).await else {
                info!(partition = %self.name, %offset, "restored the producer snapshot from the bucket");
                continue;
            };

            if has_warned {
                debug!(partition = %self.name, %offset, error, "failed to restore the producer snapshot; retrying");
            } else {
                warn!(partition = %self.name, %offset, error, "failed to restore the producer snapshot; retrying");
            }
            has_warned = true;
            sleep(BACKOFF.next(&mut failures)).await;
        }

        // The need may have ended without a restore: by retention, or with the topic's tiering.
        if has_warned {
            self.reload_producers().await;
        }
    }

    fn missing_start_snapshot(&self) -> Option<Offset> {
        let state = self.state();
        state.log.missing_start_snapshot().filter(|_| state.replica.is_online())
    }

    async fn try_to_restore_start_snapshot(
        self: &Arc<Self>,
        cluster: &ClusterView,
        offset: Offset,
    ) -> Result<(), String> {
        let producers = self.read_tiered_producers(cluster, offset).await?;

        let restored = self.job(
            Operation::Replay,
            move |state| {
                let is_due = state.log.missing_start_snapshot() == Some(offset);
                is_due.then(|| state.log.begin_truncation()).ok_or(Refusal::Obsolete)
            },
            move |mut log| {
                let mut replay = ProducerStateReplay::new(log.config());
                let replayed = log
                    .restore_start_snapshot(producers)
                    .and_then(|()| log.replay_producers(&mut replay));
                (replayed.map(|()| replay.states), log)
            },
            |state, (result, log)| {
                drop_on_pool(state.log.finish_replay(log));
                state.adopt_replayed_producers(result)
            },
        );
        match restored.await {
            Ok(()) => {}
            Err(Refusal::Obsolete) => return Err("the local log has changed meanwhile".to_owned()),
            Err(_) => return Err("the local log cannot be written".to_owned()),
        }
        sometimes!("a producer snapshot is restored from the bucket");

        // A leader's task looks for lost markers only when it starts, so restart it if it may have
        // missed one.
        if !self.transactions_open_below(offset).is_empty() {
            let state = self.state();
            if let Some(task) = &state.tier_task {
                task.signals.term_changed.notify_one();
            }
        }
        Ok(())
    }

    /// The producer state at the tiered offset, for a local log that starts at `offset`.
    async fn read_tiered_producers(
        &self,
        cluster: &ClusterView,
        offset: Offset,
    ) -> Result<Box<dyn ProducerState>, String> {
        let RemoteLogReader { storage, manifest } = self.remote_log_reader(cluster).await?;

        let tiered_offset = manifest.end_offset;
        let snapshot = if tiered_offset >= offset {
            manifest.tiered_start().snapshot
        } else if tiered_offset < manifest.untiered_end {
            // This replica's own retention has deleted the records, before tiering began.
            None
        } else {
            return Err(format!("the bucket has no manifest that reaches offset {offset}"));
        };

        let Some(snapshot) = snapshot else { return Ok(Box::new(Vec::new())) };
        storage.producer_snapshot(snapshot).await.map_err(|error| error.to_string())
    }
}
