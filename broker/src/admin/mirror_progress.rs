//! Sums the progress of a mirror's partitions, for the metrics and the console.

use base::metrics::count;
use protocol::api::describe_mirrors::{DescribedMirror, MirrorPartition, MirrorTopic};

/// A lag is `None` without partitions, and if that of one partition is unknown: a partial sum would
/// pass for the whole.
#[derive(Debug)]
pub(super) struct Progress {
    pub(super) failed: u64,
    /// The partitions whose lag in records or in time is unknown.
    pub(super) unknown: u64,
    /// The sum over the partitions.
    pub(super) lag_records: Option<i64>,
    /// The largest among the partitions.
    pub(super) lag_ms: Option<i64>,
}

impl Progress {
    pub(super) fn of<'a>(partitions: impl Iterator<Item = &'a MirrorPartition> + Clone) -> Self {
        let lags = partitions.clone().map(|it| match it.leader_id.0 {
            0.. => (known(it.lag_records), known(it.lag_ms)),
            _ => (None, None),
        });
        let unknown = lags.clone().filter(|(records, ms)| records.is_none() || ms.is_none());
        let total = lags.reduce(|a, b| {
            (a.0.zip(b.0).map(|(a, b)| a.saturating_add(b)), a.1.zip(b.1).map(|(a, b)| a.max(b)))
        });
        let (lag_records, lag_ms) = total.unwrap_or_default();
        let failed = count(partitions.filter(|it| it.problem.is_some()).count());
        Self { failed, unknown: count(unknown.count()), lag_records, lag_ms }
    }

    pub(super) fn of_mirror(mirror: &DescribedMirror) -> Self {
        Self::of(read_only_topics(mirror).flat_map(|topic| &topic.partitions))
    }
}

/// The topics that the mirror still copies. A writable one has no lag.
pub(super) fn read_only_topics(
    mirror: &DescribedMirror,
) -> impl Iterator<Item = &MirrorTopic> + Clone {
    mirror.topics.iter().filter(|topic| !topic.is_stopped)
}

/// DescribeMirrors gives an unknown value as -1.
pub(super) fn known(value: i64) -> Option<i64> {
    (value >= 0).then_some(value)
}
