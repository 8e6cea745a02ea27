//! One partition on this broker: its replica and its log under one lock, and the requests that wait
//! for it. Kafka's `Partition`.
//!
//! The replica decides and the log stores. This module connects them: it orders appends and wakes
//! waiting requests. The holder of the state lock touches only memory and the page cache, which
//! builds with debug assertions check. Work that waits for the device is a job: see
//! `jobs`. [`replica::Replica::admit`] decides whether any operation may run.

mod committed;
mod dropping;
mod fetch;
mod follower;
mod jobs;
mod maintenance;
mod mirror;
mod observer;
mod produce;
mod restore;
mod role;
mod state;
mod status;
mod sync;
#[cfg(test)]
mod thread_tests;
mod tier;

use std::{
    ops::{Deref, DerefMut},
    sync::{Arc, Weak},
};

pub use crate::validation::{SchemaCheck, SchemaIds};
use base::{
    metrics::{Metrics, Traffic},
    runtime::log::{error, warn},
};
pub use committed::CommitState;
pub(crate) use dropping::RemovedLog;
pub use fetch::{
    read::{FetchOrigin, LogReadInfo, OwnRead, ReadSpec},
    records::{LocatedRecords, ReadShortcuts, Records},
};
pub(crate) use follower::{FetchBlocked, FetchOutcome, changed_partitions::ChangedPartitions};
pub use follower::{FollowerFetch, stall::Stall};
pub(crate) use maintenance::{compaction::CleaningStep, log_dir_move::Switch, repair::Compaction};
pub use mirror::MirrorAppendError;
pub(crate) use observer::ReplicaObserver;
pub use produce::{
    append::{AppendInfo, AppendResult, ProduceContext},
    restored::RestoredTransaction,
};
use protocol::{ErrorCode, LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition};
pub use replica::{
    Acks, ActiveProducer, FetchIsolation, Follower, MirrorLog, OffsetSpec, TierStatus,
    TimestampAndOffset, TransactionMarker, VerificationGuard,
};
use replica::{Phase, Refusal};
pub use restore::RestoredAppend;
pub use role::Leadership;
pub use state::log_config;
pub(crate) use state::{PartitionState, index_entry};
pub(crate) use status::log_extent;
pub use status::{ReplicaStatus, ReplicaUsage};
use storage::{EpochEnd, NoWaitScope};
pub use tier::PendingRead;
pub(crate) use tier::{LocalState, RemoteRead, TierSignals, copy_lag, retention};

use crate::{
    log_dirs::{CurrentLogDir, DiskSpaceState, LogDirHandle},
    storage_error::error_code_for,
    sync::{AtomicBool, Mutex, MutexGuard},
};
pub use crate::{
    purgatory::{
        session_watch::Reader,
        waiter::{FetchWaiter, FetchWaiters},
    },
    stored_batches::StoredBatches,
    validation::{RecordError, RefusedBatch},
};

/// A partition of which this broker hosts a replica.
#[derive(Debug)]
pub struct Partition {
    this: Weak<Self>,
    name: TopicPartition,
    is_new: bool,
    topic_id: TopicId,
    log_dir: CurrentLogDir,
    state: Mutex<PartitionState>,
    /// Held during every job except a roll.
    maintenance_lock: Arc<tokio::sync::Mutex<()>>,
    /// Held while appends must wait: during a roll, a truncation, a switch to another log
    /// directory, closing and deletion.
    roll_lock: tokio::sync::Mutex<()>,
    /// Held during a whole cleaning round or repair, and taken before the other two.
    rewrite_lock: Arc<tokio::sync::Mutex<()>>,
    /// Whether a task waits for `maintenance_lock` in order to sync.
    is_sync_waiting: AtomicBool,
    traffic: Traffic,
    /// The broker-wide metrics.
    pub(crate) metrics: Arc<Metrics>,
}

/// The locked state of a partition.
pub(crate) struct StateGuard<'a> {
    state: MutexGuard<'a, PartitionState>,
    partition: &'a Partition,
    _no_wait: NoWaitScope,
}

impl Drop for StateGuard<'_> {
    /// Every change of the state ends here, so none can escape the assertions or the periodic
    /// checks.
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.state.assert_invariants();
        }

        // The periodic checks skip idle partitions, so a partition that has work requests them.
        if !self.state.has_requested_checks && self.state.needs_periodic_check() {
            self.state.has_requested_checks = true;
            self.partition.log_dir.signals().request_checks(Weak::clone(&self.partition.this));
        }
    }
}

impl Deref for StateGuard<'_> {
    type Target = PartitionState;

    fn deref(&self) -> &PartitionState {
        &self.state
    }
}

impl DerefMut for StateGuard<'_> {
    fn deref_mut(&mut self) -> &mut PartitionState {
        &mut self.state
    }
}

impl Partition {
    pub(crate) fn new(
        name: TopicPartition,
        log_dir: CurrentLogDir,
        state: PartitionState,
        metrics: Arc<Metrics>,
        is_new: bool,
    ) -> Arc<Self> {
        Arc::new_cyclic(|this| Self {
            this: Weak::clone(this),
            name,
            is_new,
            topic_id: state.observer.replica_id.topic,
            log_dir,
            state: Mutex::new(state),
            maintenance_lock: Arc::default(),
            roll_lock: tokio::sync::Mutex::default(),
            rewrite_lock: Arc::default(),
            is_sync_waiting: AtomicBool::default(),
            traffic: Traffic::default(),
            metrics,
        })
    }

    /// Whether the log was missing or empty when this process opened it, or had lost its end.
    pub(crate) fn is_new(&self) -> bool {
        self.is_new
    }

    /// The topic id and partition index.
    pub fn key(&self) -> (TopicId, PartitionIndex) {
        (self.topic_id, self.name.partition)
    }

    pub fn name(&self) -> &TopicPartition {
        &self.name
    }

    pub fn topic(&self) -> &TopicName {
        &self.name.topic
    }

    /// The directory that holds the log now. A move changes it.
    pub fn log_dir(&self) -> &Arc<LogDirHandle> {
        &self.log_dir
    }

    /// Whether this replica is offline until a restart, although its log directory is online.
    pub(crate) fn is_offline_in_healthy_dir(&self) -> bool {
        !self.state().replica.is_online() && !self.log_dir.is_offline()
    }

    /// Whether the log is neither closed nor deleted.
    pub fn is_in_use(&self) -> bool {
        self.state().replica.phase() != Phase::Closed
    }

    /// The latest leader epoch known to this broker.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.state().replica.leader_epoch()
    }

    /// The end offset of a leader epoch, for OffsetForLeaderEpoch (KIP-101, KIP-279).
    pub fn epoch_end_offset(
        &self,
        current_leader_epoch: LeaderEpoch,
        epoch: LeaderEpoch,
    ) -> Result<EpochEnd, ErrorCode> {
        let state = self.state();
        state.replica.check_leader_epoch(current_leader_epoch)?;
        state.replica.leader()?;

        state.replica.epoch_end_offset_for_client(epoch, state.log.epochs())
    }

    /// Locks the state. A panic under the lock takes the replica offline.
    pub(crate) fn state(&self) -> StateGuard<'_> {
        let state = self.state.lock_or_reset(|state| {
            error!(
                partition = %self.name,
                "panic under the partition lock; the replica is offline until the broker restarts"
            );
            state.take_offline();
        });
        StateGuard { state, partition: self, _no_wait: NoWaitScope::enter() }
    }

    /// Returns whether the partition still needs the periodic checks. If it does not, the guard of
    /// its state requests them again once it does.
    pub(crate) fn renew_check_request(&self) -> bool {
        let mut state = self.state();
        state.has_requested_checks = state.needs_periodic_check();
        state.has_requested_checks
    }

    /// Wakes the repairer, which runs the log's due checks and fills its holes.
    fn request_work(&self) {
        self.log_dir.signals().request_work(self.key());
    }

    fn report_damage(&self) {
        self.log_dir.signals().report_damage(self.key());
    }
}

impl StateGuard<'_> {
    /// Logs a storage error and returns the error code for the client. The replica goes offline if
    /// its log directory has; a full disk leaves both online.
    fn handle_storage_error(&mut self, error: &storage::Error) -> ErrorCode {
        let Partition { name, log_dir, .. } = self.partition;
        if let storage::Error::Io { path, .. } = error
            && error.is_not_found()
            && (self.replica.phase() == Phase::Switching || !path.starts_with(log_dir.path()))
        {
            // The log has just left that directory. The client retries, and then reads from the new
            // one.
            return ErrorCode::NotLeaderOrFollower;
        }

        if log_dir.is_offline() {
            self.take_offline();
        } else if let Some(code) = self.handle_damage(error) {
            return code;
        }

        error!(partition = %name, error = %error, "storage failed");
        error_code_for(error)
    }

    /// Handles the storage error of a job.
    fn check<T>(&mut self, result: Result<T, storage::Error>) -> Result<T, Refusal> {
        result.map_err(|error| self.handle_storage_error(&error)).or(Err(Refusal::Failed))
    }

    /// Like [`Self::handle_storage_error`], for an append, a roll or a sync. A lasting failure is
    /// reported to the controller, so that another replica can lead.
    fn handle_write_error(&mut self, error: &storage::Error) -> ErrorCode {
        let partition = self.partition;
        let now = self.age();
        let code = self.handle_storage_error(error);
        partition.log_dir.trash.write_failed(error);

        // An offline replica is reported separately, and so is a full disk, in the heartbeats.
        if !self.replica.is_online()
            || partition.log_dir.disk_space_state() != DiskSpaceState::Normal
        {
            return code;
        }

        let has_become_lasting = self.replica.damage_mut().write_errors_mut().failed(now);
        if has_become_lasting {
            warn!(partition = %partition.name, %error, "writes to the log keep failing; another in-sync replica leads if it can");
            partition.report_damage();
            partition.request_work();
        }
        code
    }

    /// Like [`Self::check`], for an append, a roll or a sync.
    fn check_write<T>(&mut self, result: Result<T, storage::Error>) -> Result<T, Refusal> {
        result.map_err(|error| self.handle_write_error(&error)).or(Err(Refusal::Failed))
    }
}

#[cfg(test)]
mod tests {
    /// The allocator's next size class would add 512 bytes to every replica. Box a new field that
    /// is rarely used.
    #[test]
    fn partition_with_its_reference_counts_fits_in_2_kib() {
        let bytes = size_of::<super::Partition>() + 2 * size_of::<usize>();
        assert!(bytes <= 2048, "{bytes}");
    }
}
