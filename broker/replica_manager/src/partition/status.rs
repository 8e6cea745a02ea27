//! The reports on a replica: its role, traffic and disk usage for metrics, its offsets for
//! DescribeReplicas, and the end of its log for elections and a disaster recovery.

use base::metrics::Traffic;
use protocol::{
    BrokerId, DirectoryId, ErrorCode, LeaderEpoch, Offset,
    api::describe_replicas::{DescribedReplica, EPOCHS_MAX, EpochStart, FollowerPosition},
};
use replica::{Operation, Role};
use storage::{CleanerBacklog, Log, LogExtent};

use super::{Partition, state::LeaderHighWatermark};

/// A snapshot of a replica's role and replication progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaStatus {
    Leader {
        /// The replication factor.
        replicas: usize,
        /// The size of the ISR.
        isr_size: usize,
        /// The effective `min.insync.replicas`.
        min_insync_replicas: usize,
        /// Each follower's lag in records. A follower that has not fetched since this leader's
        /// election is assumed to be at the high watermark.
        lags: Vec<(BrokerId, u64)>,
    },
    Follower {
        /// The lag in records behind the high watermark that the leader last sent.
        lag: u64,
    },
    Offline,
}

impl ReplicaStatus {
    /// The number of committed records that this replica lacks.
    pub fn lag(&self) -> u64 {
        match self {
            Self::Follower { lag } => *lag,
            Self::Leader { .. } | Self::Offline => 0,
        }
    }
}

/// The sizes of one replica at one time.
#[derive(Debug)]
pub struct ReplicaUsage {
    pub directory: DirectoryId,
    pub bytes: u64,
    pub cleaner: CleanerBacklog,
    pub producer_state_bytes: usize,
    /// The records between the last stable offset and the high watermark. 0 on a follower.
    pub unstable_records: i64,
}

/// The most leader epochs in a report. Logs diverge only within their last few.
const REPORTED_EPOCHS_MAX: usize = 8;

/// The end of a replica's log.
#[derive(Debug)]
pub(crate) struct LogEnd {
    pub(crate) extent: LogExtent,
    /// The latest leader epoch of a log whose records were all deleted.
    pub(crate) emptied_epoch: Option<LeaderEpoch>,
    /// The latest epochs that have records, oldest first.
    pub(crate) epochs: Vec<EpochStart>,
    /// The highest offset that is known to be committed.
    pub(crate) committed_end: Offset,
    /// If set, the other fields describe the log before its undecided holes.
    pub(crate) is_undecided: bool,
    /// See [`Log::is_synced_before_acks`].
    pub(crate) is_synced: bool,
    /// See [`Log::unconfirmed_from`].
    pub(crate) unconfirmed_from: Option<Offset>,
}

impl Partition {
    /// The size of the log on disk.
    pub fn size_in_bytes(&self) -> u64 {
        self.state().log.size_in_bytes()
    }

    pub fn status(&self) -> ReplicaStatus {
        let state = self.state();
        let end = state.replica.log().log_end_offset.0;
        let lag =
            |ahead: i64, behind: i64| u64::try_from(ahead.saturating_sub(behind)).unwrap_or(0);
        match state.replica.role() {
            _ if !state.replica.is_online() => ReplicaStatus::Offline,
            Role::Follower { .. } => {
                let leader_high_watermark = state.leader_high_watermark;
                ReplicaStatus::Follower {
                    lag: leader_high_watermark
                        .map_or(0, |leader_high_watermark| lag(leader_high_watermark.0, end)),
                }
            }
            Role::Leader(leader) => {
                let replicas =
                    state.replica.assignment().into_iter().flat_map(|known| &known.replicas);
                let committed = state.replica.high_watermark();
                let lags = replicas.filter_map(|broker| {
                    let known = leader.follower_end_offset(*broker);
                    let is_follower = *broker != state.observer.replica_id.broker;
                    is_follower.then(|| (*broker, lag(end, known.unwrap_or(committed).0)))
                });
                ReplicaStatus::Leader {
                    replicas: leader.replication_factor(),
                    isr_size: leader.isr().len(),
                    min_insync_replicas: state.replica.effective_min_insync_replicas(),
                    lags: lags.collect(),
                }
            }
        }
    }

    /// The partition's traffic counters.
    pub fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// Counts bytes sent to a consumer or follower.
    pub fn count_sent(&self, bytes: usize, to_follower: bool) {
        self.traffic.record_sent(bytes, to_follower);
        self.metrics.traffic.record_sent(bytes, to_follower);
    }

    /// Counts a batch appended from a producer.
    pub(super) fn count_produced(&self, bytes: usize, records: i32) {
        self.traffic.record_produced(bytes, records);
        self.metrics.traffic.record_produced(bytes, records);
    }

    /// Counts bytes appended from the leader.
    pub(super) fn count_replicated(&self, bytes: usize) {
        self.traffic.record_replicated(bytes);
        self.metrics.traffic.record_replicated(bytes);
    }

    /// Counts an ISR shrink or expansion on the leader. An election from an empty ISR is not an
    /// expansion.
    pub(super) fn count_isr_change(&self, before: &[BrokerId], after: &[BrokerId]) {
        if before.is_empty() {
            return;
        }
        if before.iter().any(|broker| !after.contains(broker)) {
            self.metrics.isr_shrinks.increment();
        }
        if after.iter().any(|broker| !before.contains(broker)) {
            self.metrics.isr_expands.increment();
        }
    }

    pub fn usage(&self) -> ReplicaUsage {
        let state = self.state();
        let replica = &state.replica;
        ReplicaUsage {
            directory: self.log_dir.id(),
            bytes: state.log.size_in_bytes(),
            cleaner: state.log.cleaner_backlog(),
            producer_state_bytes: replica.producers().memory_bytes(),
            unstable_records: match replica.leader() {
                Ok(_) => replica.high_watermark().0 - replica.last_stable_offset().0,
                Err(_) => 0,
            },
        }
    }

    /// `None` if the log is offline, or is being truncated.
    pub(crate) fn log_end(&self) -> Option<LogEnd> {
        let state = self.state();
        state.replica.admit(Operation::Inspect).ok()?;

        let is_empty = state.log.log_start_offset() == state.log.log_end_offset();
        Some(LogEnd {
            emptied_epoch: state.log.last_epoch().filter(|_| is_empty),
            is_undecided: state.replica.damage().is_undecided(),
            is_synced: state.log.is_synced_before_acks() && state.config.elections_rely_on_syncs,
            unconfirmed_from: state.log.unconfirmed_from(),
            extent: log_extent(&state.log, state.replica.high_watermark()),
            epochs: latest_epochs(&state.log, REPORTED_EPOCHS_MAX),
            committed_end: state.replica.damage().committed_end(state.replica.high_watermark()),
        })
    }

    /// Describes the local log, with all offsets taken under one lock.
    ///
    /// Errors: NOT_LEADER_OR_FOLLOWER if the log was closed, KAFKA_STORAGE_ERROR.
    pub fn describe(&self, include_epochs: bool) -> Result<DescribedReplica, ErrorCode> {
        let state = self.state();
        state.replica.admit(Operation::Describe)?;
        let replicas = state.replica.assignment().into_iter().flat_map(|known| &known.replicas);
        let followers = replicas.filter_map(|broker| {
            let log_end_offset = state.replica.leader().ok()?.follower_end_offset(*broker)?;
            Some(FollowerPosition { broker_id: *broker, log_end_offset })
        });
        let unknown = LeaderHighWatermark { leader_epoch: LeaderEpoch(-1), offset: Offset(-1) };
        let reported = state.last_leader_high_watermark.unwrap_or(unknown);
        Ok(DescribedReplica {
            partition_index: self.name.partition,
            error_code: ErrorCode::None,
            log_start_offset: state.log.log_start_offset(),
            log_end_offset: state.log.log_end_offset(),
            high_watermark: state.replica.high_watermark(),
            leader_high_watermark: reported.offset,
            leader_high_watermark_epoch: reported.leader_epoch,
            epochs: if include_epochs { latest_epochs(&state.log, EPOCHS_MAX) } else { Vec::new() },
            followers: followers.collect(),
            cleaned_end: state.log.cleaned_end(),
            size_bytes: i64::try_from(state.log.size_in_bytes()).unwrap_or(i64::MAX),
            ..DescribedReplica::default()
        })
    }
}

fn decided_end(log: &Log) -> Offset {
    log.undecided_holes().next().map_or_else(|| log.log_end_offset(), |hole| hole.start)
}

pub(crate) fn log_extent(log: &Log, high_watermark: Offset) -> LogExtent {
    let (start, end) = (log.log_start_offset(), decided_end(log));
    // The epoch of an emptied log may be that of a leader whose records it never had.
    let last_epoch = log.epoch_for_offset(end.plus(-1)).filter(|_| start < end);
    // An epoch starts where the previous one ends.
    let previous = last_epoch.and_then(|epoch| log.epoch_end_offset(LeaderEpoch(epoch.0 - 1)));
    LogExtent {
        log_start_offset: start,
        log_end_offset: end,
        high_watermark: high_watermark.max(start).min(end),
        last_epoch: last_epoch.unwrap_or_default(),
        last_epoch_start: previous.map_or(start, |previous| previous.end_offset.max(start)),
        is_undecided: end < log.log_end_offset(),
    }
}

/// The latest epochs that have records, oldest first.
fn latest_epochs(log: &Log, count_max: usize) -> Vec<EpochStart> {
    let (mut epochs, mut end) = (Vec::new(), decided_end(log));
    while epochs.len() < count_max
        && let Some(epoch) = log.epoch_for_offset(end.plus(-1))
    {
        // An epoch starts where the previous one ends.
        let previous = log.epoch_end_offset(LeaderEpoch(epoch.0 - 1));
        end = previous.map_or_else(|| log.log_start_offset(), |previous| previous.end_offset);
        epochs.push(EpochStart { epoch, start_offset: end });
        if end <= log.log_start_offset() {
            break;
        }
    }
    epochs.reverse();
    epochs
}
