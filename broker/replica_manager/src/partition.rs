//! One partition on this broker: its replica and its log under one lock, and the requests that wait
//! for it. Kafka's `Partition`.
//!
//! The replica decides and the log stores. This module connects them: it orders appends and wakes
//! waiting requests. The holder of the state lock touches only memory and the page cache, which
//! builds with debug assertions check. Work that waits for the device has three steps: prepare
//! under the lock, run on the blocking pool, finish under the lock. Two async locks order that
//! work: `maintenance_lock`, then `roll_lock`.

mod committed;
mod fetch;
mod follower;
mod leader;
mod maintenance;
mod mirror;
mod observer;
mod produce;
mod state;
mod status;
#[cfg(test)]
mod thread_tests;
mod tier;

use std::{
    ops::{Deref, DerefMut},
    sync::{Arc, Weak},
};

use base::{
    metrics::{Metrics, Traffic},
    runtime::log::error,
};
use metadata::config::TopicConfig;
use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition, bug,
    sometimes,
};
pub use replica::{Acks, ActiveProducer, TransactionMarker, VerificationGuard};
pub(crate) use replica::{ActiveBrokers, Assignment};
use storage::NoWaitScope;

pub use committed::CommitState;
pub use fetch::list_offsets::{OffsetSpec, TimestampAndOffset};
pub use fetch::read::{FetchIsolation, LogReadInfo, ReadSpec};
pub use fetch::records::{LocatedRecords, ReadShortcuts, Records};
pub use fetch::session_watch::Reader;
pub(crate) use fetch::session_watch::{PartitionWatch, SessionWatcher};
pub use fetch::stored_batches::StoredBatches;
pub use fetch::waiter::{FetchWaiter, FetchWaiters};
pub use follower::FollowerFetch;
pub(crate) use follower::changed_partitions::ChangedPartitions;
pub use follower::stall::Stall;
use follower::validation::FetchedBatches;
pub(crate) use follower::{FetchBlocked, FetchOutcome};
pub use leader::{FetchOrigin, Follower};
pub(crate) use maintenance::compaction::CleaningStep;
pub(crate) use maintenance::log_dir_move::Switch;
pub(crate) use maintenance::repair::Compaction;
pub use mirror::{MirrorAppendError, MirrorLog};
pub(crate) use observer::ReplicaObserver;
pub(crate) use produce::ack_queue::PendingAck;
pub use produce::append::{AppendInfo, AppendResult, ProduceContext};
pub(crate) use produce::validation::BatchValidator;
use produce::validation::ProducedBatch;
pub use produce::validation::{RecordError, RefusedBatch};
pub(crate) use state::{PartitionState, index_entry, log_config, log_offsets, replica_config};
pub(crate) use status::log_extent;
pub use status::{ReplicaStatus, ReplicaUsage};
pub(crate) use tier::{LocalState, RemoteRead, Term, TierSignals, copy_lag};
pub use tier::{PendingRead, TierStatus};

use crate::{
    log_dirs::{CurrentLogDir, LogDirHandle},
    storage_error::error_code_for,
    sync::{AtomicBool, Mutex, MutexGuard},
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
    /// Held during a sync, retention, a step of compaction, a truncation, a switch of log
    /// directory, closing and deletion.
    maintenance_lock: Arc<tokio::sync::Mutex<()>>,
    /// Held while appends must wait: during a roll, a truncation, a switch, closing and deletion.
    roll_lock: tokio::sync::Mutex<()>,
    /// Held during a whole cleaning round or repair, and taken before the other two.
    rewrite_lock: Arc<tokio::sync::Mutex<()>>,
    /// Whether a task waits for `maintenance_lock` in order to sync.
    is_sync_waiting: AtomicBool,
    traffic: Traffic,
    /// The broker-wide metrics.
    metrics: Arc<Metrics>,
}

/// The locked state of a partition.
pub(crate) struct StateGuard<'a> {
    state: MutexGuard<'a, PartitionState>,
    partition: &'a Partition,
    _no_wait: NoWaitScope,
}

impl Drop for StateGuard<'_> {
    /// Every change of the state ends here, so none can escape the assertions or the periodic checks.
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.state.assert_invariants();
        }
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
        self.state().is_offline() && !self.log_dir.is_offline()
    }

    /// Whether the log is neither closed nor deleted.
    pub fn is_in_use(&self) -> bool {
        self.state().is_in_use()
    }

    /// Applies an assignment from the controller, together with the ELR, damage and active brokers of
    /// the same image, and the topic configuration if it changed. Returns whether a follower may
    /// now join the ISR.
    pub(crate) fn assign(
        self: &Arc<Self>,
        assignment: &Assignment,
        registration: &metadata::Partition,
        compares_logs: bool,
        config: Option<&TopicConfig>,
        active: &Arc<ActiveBrokers>,
    ) -> bool {
        let mut state = self.state();
        state.electable = [&registration.isr[..], &registration.elr].concat();
        if !self.apply_listed_damage(&mut state, registration, compares_logs) {
            return false;
        }
        let eligible = state.eligible(active);
        let advance = state.replica.update_active_brokers(eligible);
        state.on_external_advance(advance);
        if let Some(config) = config {
            // Apply the configuration and the assignment atomically. With a new ISR and a stale
            // `min.insync.replicas`, or the reverse, the leader could acknowledge records that an
            // eligible leader replica lacks, or that no replica still has.
            state.replica.stage_config(replica_config(config));
            // An election of a topic that has just become tiered must find its remote log.
            self.update_tier(&mut state, config);
            state.update_mirror(config.mirror.as_ref());
        }
        if state.log.is_truncating() && !state.is_offline() {
            sometimes!("an assignment arrives during a truncation");
            state.deferred_assignment = Some(assignment.clone());
            return false;
        }
        let leader_epoch = state.replica.leader_epoch();
        self.apply_assignment(&mut state, assignment);
        // KIP-101: a follower keeps the records above its high watermark, which may lag. The
        // leader's epochs determine which of them diverge.
        if bug!(TruncateToHighWatermark) && state.replica.leader_epoch() != leader_epoch {
            self.truncate_to_high_watermark(&state);
        }
        state.replica.any_follower_needs_expand_isr()
    }

    /// Applies a changed topic configuration.
    pub(crate) fn configure(self: &Arc<Self>, config: Arc<TopicConfig>) {
        let mut state = self.state();
        self.update_tier(&mut state, &config);
        state.update_mirror(config.mirror.as_ref());
        state.configure(config);
        if state.has_unsynced() && state.config.flush_messages.is_some() {
            // Records appended before `flush.messages` was set have not requested a sync.
            self.log_dir.request_sync(Arc::clone(self));
        }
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
    ) -> Result<(LeaderEpoch, Offset), ErrorCode> {
        let state = self.state();
        state.replica.check_leader_epoch(current_leader_epoch)?;
        state.replica.leader()?;
        state.epoch_end_offset_for_client(epoch)
    }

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

    /// Returns whether the partition still needs the periodic checks. If not, it requests them again
    /// when it does.
    pub(crate) fn renew_check_request(&self) -> bool {
        let mut state = self.state();
        state.has_requested_checks = state.needs_periodic_check();
        state.has_requested_checks
    }

    /// Takes the replica offline after a panic outside the state lock.
    fn handle_panic(&self, cause: &str) {
        error!(partition = %self.name, cause, "replica is offline until the broker restarts");
        self.state().take_offline();
    }

    /// Logs a storage error and returns the error code for the client. The replica goes offline if
    /// its log directory has; a full disk leaves both online.
    pub(crate) fn handle_storage_error(
        &self,
        state: &mut PartitionState,
        error: &storage::Error,
    ) -> ErrorCode {
        if self.has_moved_from(state, error) {
            // The client retries, and then reads from the new directory.
            return ErrorCode::NotLeaderOrFollower;
        }
        if !self.log_dir.is_offline()
            && let Some(code) = self.handle_damage(state, error)
        {
            // The check that follows logs the damage once.
            sometimes!(
                "a read finds a corrupt batch",
                matches!(error, storage::Error::Corrupt { .. })
            );
            base::runtime::log::debug!(partition = %self.name, error = %error, "a file of the log is damaged");
            return code;
        }
        error!(partition = %self.name, error = %error, "storage failed");
        if self.log_dir.is_offline() {
            state.take_offline();
        }
        error_code_for(error)
    }
}
