//! A replica's status and traffic counters, for metrics and the admin endpoints.

use protocol::BrokerId;
use replica::Role;

use super::Partition;
use crate::metrics::Traffic;

/// A snapshot of a replica's role and replication progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReplicaStatus {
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
    pub(crate) fn lag(&self) -> u64 {
        match self {
            Self::Follower { lag } => *lag,
            Self::Leader { .. } | Self::Offline => 0,
        }
    }
}

impl Partition {
    /// The size of the log on disk.
    pub(crate) fn size_in_bytes(&self) -> u64 {
        self.state().log.size_in_bytes()
    }

    pub(crate) fn status(&self) -> ReplicaStatus {
        let state = self.state();
        let end = state.replica.log().log_end_offset.0;
        let lag =
            |ahead: i64, behind: i64| u64::try_from(ahead.saturating_sub(behind)).unwrap_or(0);
        match state.replica.role() {
            Role::Offline => ReplicaStatus::Offline,
            Role::Follower { .. } => {
                let leader_high_watermark = state.leader_high_watermark;
                ReplicaStatus::Follower {
                    lag: leader_high_watermark
                        .map_or(0, |leader_high_watermark| lag(leader_high_watermark.0, end)),
                }
            }
            Role::Leader(leader) => {
                let replicas = state.assignment.iter().flat_map(|known| &known.replicas);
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
    pub(crate) fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// Counts bytes sent to a consumer or follower.
    pub(crate) fn count_sent(&self, bytes: usize, to_follower: bool) {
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
}
