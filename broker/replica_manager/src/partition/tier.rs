//! The state of a tiered partition: its remote log as the leader knows it, and the role that the leader's task
//! follows. The log's and the replica's start offsets are only those of the local records.

mod copying;
mod reads;
mod start;

use std::{ops::ControlFlow, sync::Arc, time::Duration};

use base::remote_storage::{RemoteLogReader, RemoteStorage};
use metadata::{config::TopicConfig, record::RemoteLogRecord};
use protocol::{ErrorCode, LeaderEpoch, Offset, bug};
use replica::{Assignment, ReadBounds};
use tiering::{CopyLag, Manifest, copy_backlog};
use tokio::{sync::Notify, time::Instant};

pub(crate) use copying::LocalState;
pub use reads::PendingRead;
pub(crate) use reads::RemoteRead;

use super::{FetchIsolation, Partition, PartitionState};

/// How long the status shows an object that a read has found missing or damaged.
const READ_FAILURE_AGE_MAX: Duration = Duration::from_secs(120);

const NO_STORE: &str = "the topic is tiered, but this broker has no object store; set \
    remote.log.storage.system.enable and ottla.remote.storage.url";

#[derive(Debug)]
pub(crate) struct Tier {
    log: Arc<RemoteLogRecord>,
    /// Set once the partition has its task.
    storage: Option<Arc<RemoteStorage>>,
    /// The leader epoch in which this replica leads, or is elected.
    role: Option<LeaderEpoch>,
    signals: Arc<TierSignals>,
    /// The partition's log start offset. It may be too low, until this replica has loaded the manifest.
    log_start_offset: Offset,
    /// The assignment of an unclean election, until the log is known to continue the remote log.
    held: Option<Assignment>,
    /// The last leader epoch for which that is known.
    reconciled_epoch: LeaderEpoch,
    /// Whether a follower is reading the producer snapshot to restart with.
    is_restarting: bool,
    /// Whether that has failed. An empty follower then copies the leader's local log, if it is whole.
    has_restart_failed: bool,
    leadership: Leadership,
}

/// The state that ends with a leader epoch.
#[derive(Debug, Default)]
struct Leadership {
    manifest: Option<Arc<Manifest>>,
    /// Whether `manifest` is this leader's own, and confirmed.
    is_confirmed: bool,
    /// The highest offset of a DeleteRecords request.
    requested_start: Offset,
    /// Whether markers are missing that a producer's next transaction must not overtake.
    refuses_producers: bool,
    remote_bytes: u64,
    remote_segments: u64,
    /// The reason why the task is not making progress.
    problem: Option<String>,
    read_failure: Option<(Instant, String)>,
}

/// One leader epoch of one remote log. A task changes the partition only while its term lasts.
#[derive(Clone, Debug)]
pub(crate) struct Term {
    pub(crate) log: Arc<RemoteLogRecord>,
    pub(crate) leader_epoch: LeaderEpoch,
}

/// The connections from a tiered partition to its task.
#[derive(Debug, Default)]
pub(crate) struct TierSignals {
    /// Notified when the result of [`Partition::tier_term`] changes.
    pub(crate) term_changed: Notify,
    /// Notified by DeleteRecords and by a change of the configuration.
    pub(crate) wake: Notify,
}

/// A leader's view of its remote log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TierStatus {
    pub log_start_offset: Offset,
    /// The offset after the last copied record; `None` until the manifest is loaded.
    pub tiered_offset: Option<Offset>,
    pub remote_bytes: u64,
    pub remote_segments: u64,
    /// The segments that are due for a copy.
    pub lag_bytes: u64,
    pub lag_segments: u64,
    pub problem: Option<String>,
}

impl Tier {
    pub(super) fn new(log: &Arc<RemoteLogRecord>) -> Box<Self> {
        Box::new(Self {
            log: Arc::clone(log),
            storage: None,
            role: None,
            signals: Arc::default(),
            log_start_offset: Offset(0),
            held: None,
            reconciled_epoch: LeaderEpoch(-1),
            is_restarting: false,
            has_restart_failed: false,
            leadership: Leadership::default(),
        })
    }

    fn confirmed(&self) -> Option<&Manifest> {
        self.leadership.manifest.as_deref().filter(|_| self.leadership.is_confirmed)
    }

    fn reader(&self) -> Option<RemoteLogReader> {
        Some(RemoteLogReader {
            storage: self.storage.clone()?,
            manifest: self.leadership.manifest.clone()?,
        })
    }
}

impl Drop for Tier {
    fn drop(&mut self) {
        self.signals.term_changed.notify_one();
    }
}

impl PartitionState {
    /// The partition's log start offset, in whichever tier it lies.
    pub(crate) fn log_start_offset(&self) -> Offset {
        self.tier
            .as_ref()
            .map_or_else(|| self.replica.log().log_start_offset, |tier| tier.log_start_offset)
    }

    /// The bounds of a read. A follower's is limited to the local log.
    pub(crate) fn read_bounds(&self, isolation: FetchIsolation) -> ReadBounds {
        let bounds = self.replica.read_bounds(isolation.up_to());
        match isolation {
            FetchIsolation::LogEnd => bounds,
            _ => ReadBounds { log_start_offset: self.log_start_offset(), ..bounds },
        }
    }

    /// The smallest log start offset of the live replicas (KIP-107), and of the bucket.
    pub(super) fn low_watermark(&self) -> Result<Offset, ErrorCode> {
        let local = self.replica.low_watermark()?;
        let Some(tier) = self.tier.as_ref().filter(|_| !bug!(DeleteRecordsSkipsManifest)) else {
            return Ok(local);
        };
        Ok(local.min(tier.confirmed().map_or(Offset(-1), |manifest| manifest.start_offset)))
    }

    /// Has the leader's task move the log start offset of a tiered partition. Returns false for any other.
    pub(super) fn request_log_start(&mut self, offset: Offset) -> bool {
        let Some(tier) = &mut self.tier else { return false };
        if offset > tier.leadership.requested_start {
            tier.leadership.requested_start = offset;
            tier.signals.wake.notify_one();
        }
        !bug!(DeleteRecordsSkipsManifest)
    }

    /// Tells the task whether this replica leads. Call it after each change of the role.
    pub(super) fn update_tier_role(&mut self) {
        let (leads, is_offline) = (self.replica.leader().is_ok(), self.is_offline());
        let Some(tier) = &mut self.tier else { return };
        let elected = tier.held.as_ref().map(|held| held.leader_epoch).filter(|_| !is_offline);
        let role = elected.or_else(|| leads.then_some(self.replica.leader_epoch()));
        if tier.role != role {
            (tier.role, tier.leadership) = (role, Leadership::default());
            tier.signals.term_changed.notify_one();
        }
    }

    pub(super) fn assert_tier(&self) {
        let Some(tier) = &self.tier else { return };
        let leading = self.replica.leader().ok().map(|_| self.replica.leader_epoch());
        let elected = tier.held.as_ref().map(|held| held.leader_epoch);
        assert!(
            leading.is_none() || elected.is_none(),
            "a replica leads before its manifest is confirmed"
        );
        assert_eq!(tier.role, elected.or(leading), "the tier and the replica have different roles");
        assert!(
            tier.role.is_some() || tier.leadership.manifest.is_none(),
            "a follower has a manifest"
        );
        if let Some(manifest) = tier.confirmed() {
            assert_eq!(
                Some(manifest.id.leader_epoch),
                tier.role,
                "another leader's manifest is confirmed"
            );
        }
    }

    fn tier_in(&mut self, term: &Term) -> Result<&mut Tier, ErrorCode> {
        let is_current = |tier: &&mut Tier| {
            tier.log.generation == term.log.generation && tier.role == Some(term.leader_epoch)
        };
        self.tier.as_deref_mut().filter(is_current).ok_or(ErrorCode::NotLeaderOrFollower)
    }
}

impl Partition {
    /// Starts, replaces or ends the remote log, by the topic's configuration.
    pub(super) fn update_tier(&self, state: &mut PartitionState, config: &TopicConfig) {
        let generation = config.remote_log.as_ref().map(|log| log.generation);
        if state.tier.as_ref().map(|tier| tier.log.generation) == generation {
            return state.tier.iter().for_each(|tier| tier.signals.wake.notify_one());
        }
        let tier = config.remote_log.as_ref().filter(|_| state.is_in_use()).map(Tier::new);
        if let Some(held) =
            std::mem::replace(&mut state.tier, tier).and_then(|mut former| former.held.take())
        {
            self.apply_or_defer(state, held);
        }
        state.update_tier_role();
        state.mark_changed();
    }

    /// Connects a tiered partition to the object store. Returns the signals for its task if it has none yet.
    pub(crate) fn attach_storage(&self, storage: &Arc<RemoteStorage>) -> Option<Arc<TierSignals>> {
        let mut state = self.state();
        let tier = state.tier.as_mut().filter(|tier| tier.storage.is_none())?;
        tier.storage = Some(Arc::clone(storage));
        Some(Arc::clone(&tier.signals))
    }

    /// The term in which this replica leads or is elected, if any. Breaks once the remote log with these signals,
    /// or the replica, has ended.
    pub(crate) fn tier_term(&self, signals: &Arc<TierSignals>) -> ControlFlow<(), Option<Term>> {
        match self.state().tier.as_ref().filter(|tier| Arc::ptr_eq(&tier.signals, signals)) {
            Some(tier) => ControlFlow::Continue(
                tier.role.map(|leader_epoch| Term { log: Arc::clone(&tier.log), leader_epoch }),
            ),
            None => ControlFlow::Break(()),
        }
    }

    /// Makes a manifest the one that reads use.
    pub(crate) fn publish_manifest(
        &self,
        term: &Term,
        manifest: Arc<Manifest>,
        is_confirmed: bool,
    ) {
        let mut state = self.state();
        let Ok(tier) = state.tier_in(term) else { return };
        let has_moved = std::mem::replace(&mut tier.log_start_offset, manifest.start_offset)
            != manifest.start_offset;
        (tier.leadership.manifest, tier.leadership.is_confirmed) = (Some(manifest), is_confirmed);
        if has_moved {
            state.mark_changed();
        }
    }

    /// Sets the size of the remote log, for the status.
    pub(crate) fn report_remote_size(&self, term: &Term, bytes: u64, segments: u64) {
        if let Ok(tier) = self.state().tier_in(term) {
            (tier.leadership.remote_bytes, tier.leadership.remote_segments) = (bytes, segments);
        }
    }

    /// Sets or clears the reason why the task is not making progress.
    pub(crate) fn report_tier_problem(&self, term: &Term, problem: Option<String>) {
        if let Ok(tier) = self.state().tier_in(term) {
            tier.leadership.problem = problem;
        }
    }

    /// `None` unless the partition is tiered, and this replica leads it or is elected to.
    pub fn tier_status(&self) -> Option<TierStatus> {
        let state = self.state();
        let tier = state.tier.as_ref().filter(|tier| tier.role.is_some())?;
        let Leadership { manifest, remote_bytes, remote_segments, problem, read_failure, .. } =
            &tier.leadership;
        let tiered_offset = manifest.as_ref().map(|manifest| manifest.end_offset);
        let read_failure =
            read_failure.as_ref().filter(|(at, _)| at.elapsed() < READ_FAILURE_AGE_MAX);
        let mut status = TierStatus {
            log_start_offset: tier.log_start_offset,
            tiered_offset,
            remote_bytes: *remote_bytes,
            remote_segments: *remote_segments,
            lag_bytes: 0,
            lag_segments: 0,
            problem: problem.clone().or_else(|| read_failure.map(|(_, error)| error.clone())),
        };
        let Some(storage) = &tier.storage else {
            return Some(TierStatus { problem: Some(NO_STORE.to_owned()), ..status });
        };
        // Measured here, so that it grows while the task waits for the store (KAFKA-19530).
        let (segments, stable) =
            (state.log.segment_summaries(), state.replica.last_stable_offset());
        let (copied, now) = (tiered_offset.unwrap_or(Offset(0)), storage.clock.now());
        for segment in copy_backlog(copied, &segments, stable, copy_lag(&state.config), now) {
            status.lag_bytes += segment.size;
            status.lag_segments += 1;
        }
        Some(status)
    }
}

/// The lag at which segments are copied. With `remote.log.copy.disable`, none is ever reached.
pub(crate) fn copy_lag(config: &TopicConfig) -> CopyLag {
    match config.remote.is_copy_disabled {
        true => CopyLag::default(),
        false => CopyLag { ms: config.remote.copy_lag_ms, bytes: config.remote.copy_lag_bytes },
    }
}
