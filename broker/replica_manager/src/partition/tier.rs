//! The connection between a tiered partition and its task. [`replica::Tier`] has the state and the rules.

mod copying;
mod reads;
mod start;
mod start_snapshot;

use std::{collections::BTreeSet, ops::ControlFlow, sync::Arc};

use base::remote_storage::RemoteStorage;
use metadata::config::TopicConfig;
use protocol::{LeaderEpoch, Offset, Uuid, sync::Mutex};
use replica::{Term, Tier, TierStatus, TierUpdate};
use tiering::{CopyLag, Manifest, Retention, copy_backlog};
use tokio::sync::Notify;

use crate::partition::{Partition, PartitionState};

pub(crate) use copying::LocalState;
pub use reads::PendingRead;
pub(crate) use reads::RemoteRead;

/// Dropping this ends the task.
#[derive(Debug)]
pub(super) struct TierTask {
    storage: Arc<RemoteStorage>,
    signals: Arc<TierSignals>,
    /// The leader epoch of the term that the task was last notified of.
    leader_epoch: Option<LeaderEpoch>,
}

/// The connections from a tiered partition to its task.
#[derive(Debug, Default)]
pub(crate) struct TierSignals {
    /// Notified when the result of [`Partition::tier_term`] changes.
    pub(crate) term_changed: Notify,
    /// Notified by DeleteRecords, by a purge and by a change of the configuration.
    pub(crate) wake: Notify,
    /// The ranges of the manifest's trash that an operator has purged.
    pub(crate) purged: Mutex<BTreeSet<Uuid>>,
}

impl Drop for TierTask {
    fn drop(&mut self) {
        self.signals.term_changed.notify_one();
    }
}

impl PartitionState {
    /// See [`replica::Replica::set_features`].
    pub(super) fn set_features(&mut self, config: &TopicConfig) {
        if self.replica.set_features(config) {
            self.tier_task = None;
            self.mark_changed();
        }
        self.wake_tier_task();
    }

    pub(super) fn wake_tier_task(&self) {
        self.tier_task.iter().for_each(|task| task.signals.wake.notify_one());
    }

    /// Notifies the task if its term has changed.
    pub(super) fn notify_tier_task(&mut self) {
        let epoch = self.replica.tier().and_then(Tier::leader_epoch);
        if let Some(task) = self.tier_task.as_mut().filter(|it| it.leader_epoch != epoch) {
            task.leader_epoch = epoch;
            task.signals.term_changed.notify_one();
        }
    }

    fn remote_storage(&self) -> Option<&Arc<RemoteStorage>> {
        self.tier_task.as_ref().map(|task| &task.storage)
    }

    /// Whether a new follower starts at the tiered offset. While the store fails, it copies a whole local log.
    pub(super) fn skips_tiered(&self) -> bool {
        self.remote_storage().is_some_and(|it| {
            it.settings().follower_skips_tiered && it.metrics.remote.failure().is_none()
        })
    }
}

impl Partition {
    /// Connects a tiered partition to the object store. Returns the signals for its task if it has none yet.
    pub(crate) fn attach_storage(&self, storage: &Arc<RemoteStorage>) -> Option<Arc<TierSignals>> {
        let mut state = self.state();
        let tier = state.replica.tier_mut()?;
        let leader_epoch = tier.attach_store().then(|| tier.leader_epoch())?;
        let task = TierTask { storage: Arc::clone(storage), signals: Arc::default(), leader_epoch };
        let signals = Arc::clone(&state.tier_task.insert(Box::new(task)).signals);
        state.update_role();
        Some(signals)
    }

    /// The term in which this replica leads or is elected, if any. Breaks once the remote log with these signals,
    /// or the replica, has ended.
    pub(crate) fn tier_term(&self, signals: &Arc<TierSignals>) -> ControlFlow<(), Option<Term>> {
        let state = self.state();
        match state.tier_task.as_ref().is_some_and(|task| Arc::ptr_eq(&task.signals, signals)) {
            true => ControlFlow::Continue(state.replica.tier().and_then(Tier::term)),
            false => ControlFlow::Break(()),
        }
    }

    /// Takes in a report of the task. A confirmed manifest lets an elected replica lead.
    pub(crate) fn update_tier(&self, term: &Term, update: TierUpdate) {
        let mut state = self.state();
        let start = state.replica.log_start_offset();
        let Some(tier) = state.replica.tier_mut() else { return };
        tier.update(term, update);
        if tier.log_start_offset() != start {
            state.mark_changed();
        }
        state.update_role();
    }

    /// The manifest that reads use, if this replica leads a tiered partition.
    pub(crate) fn manifest(&self) -> Option<Arc<Manifest>> {
        self.state().replica.tier()?.manifest().cloned()
    }

    /// Has the task drop a range from the manifest's trash.
    pub(crate) fn request_purge(&self, id: Uuid) {
        if let Some(task) = &self.state().tier_task {
            task.signals.purged.lock().insert(id);
            task.signals.wake.notify_one();
        }
    }

    /// `None` unless the partition is tiered, and this replica leads it or is elected to.
    pub fn tier_status(&self) -> Option<TierStatus> {
        let state = self.state();
        let mut status = state.replica.tier()?.status(state.age())?;
        let Some(storage) = state.remote_storage() else { return Some(status) };
        // Measured here, so that it grows while the task waits for the store (KAFKA-19530).
        let (segments, stable) =
            (state.log.segment_summaries(), state.replica.last_stable_offset());
        let (copied, now) = (status.tiered_offset.unwrap_or(Offset(0)), storage.clock.now());
        for segment in copy_backlog(copied, &segments, stable, copy_lag(&state.config), now) {
            status.lag_bytes += segment.size;
            status.lag_segments += 1;
        }
        Some(status)
    }
}

/// The retention over both tiers.
pub(crate) fn retention(config: &TopicConfig) -> Retention {
    match config.cleanup_policy.delete {
        true => Retention { ms: config.retention_ms, bytes: config.retention_bytes },
        false => Retention::default(),
    }
}

/// The lag at which segments are copied. With `remote.log.copy.disable`, none is ever reached.
pub(crate) fn copy_lag(config: &TopicConfig) -> CopyLag {
    match config.remote.is_copy_disabled {
        true => CopyLag::default(),
        false => CopyLag { ms: config.remote.copy_lag_ms, bytes: config.remote.copy_lag_bytes },
    }
}
