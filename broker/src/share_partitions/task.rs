//! The task of a loaded share-partition: it loads the state, stores each new version, ends locks, and
//! copies dead letters. It ends with the leadership, when it is fenced, or when nothing needs it.

use std::{sync::Arc, time::Duration};

use base::runtime::Timer;
use client::backoff::Backoff;
use coordinator::share::{
    SharePartition, StateRequest, StateWrite, changed_batches, truncation_offset,
};
use metadata::config::{ShareDelivery, ShareOffsetReset};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, Timestamp,
    api::{fetch::EpochEndOffset, read_share_group_state::LogEpoch},
    bug,
    share_record::ShareSnapshotValue,
    sometimes,
};
use replica::ServedBy;
use replica_manager::partition::{FetchIsolation, FetchWaiter, OffsetSpec};
use storage::EpochEntry;
use tokio::time::{Instant, timeout};
use tracing::{debug, warn};

use super::{SharePartitionHandle, SharePartitionManager, dead_letters};

/// The pause before a retry. New metadata ends it early.
const RETRY_BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(10), max: Duration::from_secs(1) };

/// A request that keeps failing is logged as a warning once in this many attempts.
pub(super) const ATTEMPTS_PER_WARNING: u32 = 60;

/// The number of the log's leader epochs that the state keeps. A log that has lost them all is truncated no
/// later than at the start of the oldest.
const LOG_EPOCHS_MAX: usize = 8;

/// The client then refreshes its metadata, and its next fetch loads the share-partition again.
const RELOAD: ErrorCode = ErrorCode::NotLeaderOrFollower;

pub(super) async fn run(manager: Arc<SharePartitionManager>, handle: Arc<SharePartitionHandle>) {
    let task = Task { manager: &manager, handle: &handle };
    let _unload = Unload(&task);
    let error = tokio::select! {
        biased;
        () = manager.shutdown.requested() => RELOAD,
        () = task.leadership_ended() => RELOAD,
        Err(error) = task.load_and_store() => error,
        () = task.fire_timers_until_idle() => RELOAD,
        Err(error) = dead_letters::copy_all(&task) => error,
    };
    handle.close(&mut handle.state.lock(), error);
}

pub(super) struct Task<'a> {
    pub(super) manager: &'a SharePartitionManager,
    pub(super) handle: &'a Arc<SharePartitionHandle>,
}

/// Removes the share-partition, also after a panic of its task.
struct Unload<'a>(&'a Task<'a>);

impl Drop for Unload<'_> {
    fn drop(&mut self) {
        let Task { manager, handle } = self.0;
        let key = (handle.key.group_id.clone(), handle.partition.key());
        let mut loaded = manager.loaded.lock();
        handle.close(&mut handle.state.lock(), RELOAD);
        if loaded.get(&key).is_some_and(|current| Arc::ptr_eq(current, handle)) {
            loaded.remove(&key);
        }
    }
}

impl Task<'_> {
    /// KAFKA-19567: the waiting fetches must learn of it.
    async fn leadership_ended(&self) {
        loop {
            // No append wakes this waiter, but a change of the replica's role does.
            let waiter = FetchWaiter::new(i64::MAX);
            self.handle.partition.commit_state(&waiter, LeaderEpoch(-1), Offset(0));
            if self.handle.current_epoch().is_err() {
                return;
            }
            waiter.woken().await;
        }
    }

    async fn load_and_store(&self) -> Result<std::convert::Infallible, ErrorCode> {
        let (handle, leader_epoch) = (self.handle, self.handle.leader_epoch);
        let ShareSnapshotValue { state_epoch, state_batches: mut stored, .. } = self.load().await?;
        loop {
            let (mut written, started_at) = (None, Instant::now());
            let write = || {
                let unstored = |it: &SharePartition| {
                    (!it.is_stored(it.version())).then(|| (it.version(), it.to_stored()))
                };
                let Some((version, (start_offset, all))) = handle.inspect(unstored)?.flatten()
                else {
                    return Ok(None);
                };
                sometimes!("a share-partition stores its state");
                let (batches, log_epochs) = (changed_batches(&stored, &all), self.log_epochs()?);
                written = Some((version, all));
                Ok(Some(StateRequest::Write(StateWrite {
                    state_epoch,
                    leader_epoch,
                    start_offset,
                    batches,
                    log_epochs,
                    truncate_to: None,
                })))
            };
            self.call(write).await?;
            if let Some((version, all)) = written {
                stored = all;
                handle.state.lock().written_at = Some(started_at);
                self.stored(version);
            } else {
                handle.version_raised.notified().await;
            }
        }
    }

    fn log_epochs(&self) -> Result<Vec<LogEpoch>, ErrorCode> {
        loop {
            if let Some(epochs) =
                self.handle.partition.latest_epochs(self.handle.current_epoch()?, LOG_EPOCHS_MAX)
            {
                return Ok(epochs
                    .into_iter()
                    .map(|EpochEntry { epoch, start_offset }| LogEpoch { epoch, start_offset })
                    .collect());
            }
        }
    }

    /// Reads the stored state, and first drops any part that refers to records which the log has lost.
    async fn read_state(&self) -> Result<ShareSnapshotValue, ErrorCode> {
        let (handle, leader_epoch) = (self.handle, self.handle.leader_epoch);
        let read = async || {
            self.call(|| Ok(Some(StateRequest::Read { leader_epoch }))).await?.ok_or(RELOAD)
        };
        let stored = read().await?;
        let end_of = |epoch| -> Result<_, ErrorCode> {
            let end = handle.partition.epoch_end_offset(handle.current_epoch()?, epoch)?;
            Ok(EpochEndOffset { epoch: end.epoch, end_offset: end.end_offset })
        };
        let Some(offset) = truncation_offset(&stored, end_of).map_err(|_| RELOAD)? else {
            return Ok(stored);
        };
        sometimes!("a share-partition's state is truncated");
        let write = StateWrite {
            state_epoch: stored.state_epoch,
            leader_epoch,
            log_epochs: self.log_epochs()?,
            truncate_to: Some(offset),
            ..StateWrite::default()
        };
        let (group, partition) = (&handle.key.group_id, handle.partition.name());
        warn!(?group, %partition, %offset, "the log has lost records of a share group; delivering from where it diverges");
        self.call(|| Ok(Some(StateRequest::Write(write.clone())))).await?;
        read().await
    }

    async fn load(&self) -> Result<ShareSnapshotValue, ErrorCode> {
        let stored = self.read_state().await?;
        let settings = self.manager.settings(&self.handle.key.group_id);
        sometimes!("a share-partition loads unfinished records", !stored.state_batches.is_empty());
        let is_new = stored.start_offset < Offset(0);
        let start_offset = match is_new {
            true => self.first_start_offset(&stored, &settings.all).await?,
            false => stored.start_offset,
        };
        let mut machine =
            SharePartition::load(start_offset, &stored.state_batches, &settings.delivery);
        let version = machine.request_write();
        self.handle.state.lock().machine = Some(machine);
        // A new start offset is stored before the first response. Kafka resolves `latest` again if an
        // idle consumer reconnects, and skips the records in between.
        if !is_new || bug!(LatestStartOffsetNotStored) {
            self.stored(version);
        }
        Ok(stored)
    }

    async fn first_start_offset(
        &self,
        stored: &ShareSnapshotValue,
        settings: &ShareDelivery,
    ) -> Result<Offset, ErrorCode> {
        let SharePartitionHandle { partition, leader_epoch, first_high_watermark, .. } =
            &**self.handle;
        let Some(spec) = first_start(stored, settings, self.manager.clock.now()) else {
            return Ok(*first_high_watermark);
        };

        let (isolation, served_by) = (FetchIsolation::ReadUncommitted, ServedBy::Leader);
        let found =
            partition.find_offset(spec, isolation, served_by, *leader_epoch, Instant::now(), None);
        Ok(found.await.map_err(|_| RELOAD)?.map_or(*first_high_watermark, |found| found.offset))
    }

    fn stored(&self, version: u64) {
        let mut state = self.handle.state.lock();
        let awaited = state.awaited_version;
        let Some(machine) = &mut state.machine else { return };
        let was_awaited = !machine.is_stored(awaited);
        machine.stored(version);
        if was_awaited {
            state.waiters.wake_all();
        }
        if state.attachments == 0 {
            self.handle.timers_changed.notify_one();
        }
        self.handle.stored.notify_waiters();
    }

    /// Sends the current `request` to the share coordinator, until it succeeds or there is none.
    async fn call(
        &self,
        mut request: impl FnMut() -> Result<Option<StateRequest>, ErrorCode>,
    ) -> Result<Option<ShareSnapshotValue>, ErrorCode> {
        let (group, partition) = (&self.handle.key.group_id, self.handle.partition.name());
        let mut attempts = 0_u32;
        loop {
            let index = self.manager.cluster.metadata.index();
            let Some(request) = request()? else { return Ok(None) };
            let is_read = matches!(request, StateRequest::Read { .. });
            let error = match self.manager.coordinator.call(&self.handle.key, request).await {
                Ok(value) => return Ok(value),
                Err(refusal) => refusal.error_code,
            };
            attempts = attempts.saturating_add(1);
            match attempts.is_multiple_of(ATTEMPTS_PER_WARNING) {
                true => {
                    warn!(?group, %partition, %error, attempts, "share coordinator keeps failing")
                }
                false => debug!(?group, %partition, %error, attempts, "share state request failed"),
            }
            match error {
                // The share-partition is not initialized.
                ErrorCode::InvalidRequest if is_read => return Err(ErrorCode::UnknownServerError),
                ErrorCode::InvalidRequest
                | ErrorCode::FencedStateEpoch
                | ErrorCode::FencedLeaderEpoch => {
                    sometimes!("a share-partition is fenced");
                    return Err(RELOAD);
                }
                _ => self.back_off(attempts, index).await,
            }
        }
    }

    /// Pauses after a failed attempt that used the metadata of `index`.
    pub(super) async fn back_off(&self, attempts: u32, index: i64) {
        let pause = RETRY_BACKOFF.after(attempts, &*self.manager.entropy);
        let _elapsed = timeout(pause, self.manager.cluster.metadata.wait_beyond(index)).await;
    }

    async fn fire_timers_until_idle(&self) {
        let (handle, mut timer) = (self.handle, Timer::default());
        loop {
            let wake_at = {
                let mut state = handle.state.lock();
                if state.attachments == 0
                    && state.machine.as_ref().is_none_or(SharePartition::is_idle)
                {
                    // Under the same lock, so that no session attaches in between.
                    return handle.close(&mut state, RELOAD);
                }
                state.wake_at = state.machine.as_ref().and_then(SharePartition::deadline);
                state.wake_at.map(|at| handle.started_at + at)
            };
            tokio::select! {
                biased;
                () = timer.sleep_until(wake_at.unwrap_or(handle.started_at)), if wake_at.is_some() => {
                    let config = self.manager.settings(&handle.key.group_id).delivery;
                    let expired = handle.update(&config, |it, now| it.process_timeouts(&config, now));
                    let expired = expired.ok().flatten().unwrap_or(0);
                    sometimes!("a record lock expires", expired > 0);
                    self.manager.counters.lock_timeouts.add(expired.unsigned_abs());
                }
                () = handle.timers_changed.notified() => {}
            }
        }
    }
}

/// The lookup for a partition's first start offset. `None` stands for `latest`.
fn first_start(
    stored: &ShareSnapshotValue,
    settings: &ShareDelivery,
    now: Timestamp,
) -> Option<OffsetSpec> {
    // The group subscribed while the default was `latest`. It gets no record from before that, and
    // misses none since. A coordinator of the last release does not say when it was.
    if settings.is_offset_reset_default && !stored.defaults_to_earliest {
        return (stored.create_timestamp.0 >= 0)
            .then_some(OffsetSpec::Time(stored.create_timestamp));
    }

    match settings.offset_reset {
        ShareOffsetReset::Latest => None,
        ShareOffsetReset::Earliest => Some(OffsetSpec::Earliest),
        ShareOffsetReset::ByDuration(age) => {
            let age = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
            Some(OffsetSpec::Time(Timestamp(now.0.saturating_sub(age).max(0))))
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata::config::{Layers, Overrides};

    use super::*;

    #[test]
    fn partition_that_an_older_release_initialized_starts_at_its_subscription() {
        let start = |stored: &ShareSnapshotValue, topic: &Overrides| {
            let settings = ShareDelivery::resolve(&Layers { topic, ..Layers::default() });
            first_start(stored, &settings, Timestamp(9000))
        };
        let unset = Overrides::new();
        let earliest = [("share.auto.offset.reset".to_owned(), "earliest".to_owned())].into();
        let old = ShareSnapshotValue { create_timestamp: Timestamp(5000), ..Default::default() };
        let new = ShareSnapshotValue { defaults_to_earliest: true, ..old.clone() };

        assert!(matches!(start(&old, &unset), Some(OffsetSpec::Time(Timestamp(5000)))));
        assert!(matches!(start(&old, &earliest), Some(OffsetSpec::Earliest)));
        assert!(matches!(start(&new, &unset), Some(OffsetSpec::Earliest)));
        assert!(start(&ShareSnapshotValue::default(), &unset).is_none());
    }
}
