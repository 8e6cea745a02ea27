//! The rules by which the commands, the console and the metrics report replication and lag.

use protocol::effective_min_insync_replicas;
use serde::Serialize;

/// A partition's replication state, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReplicationState {
    /// The partition has no leader.
    Offline,
    /// The ISR is below `min.insync.replicas`, so writes with acks=all are rejected.
    UnderMinIsr,
    /// The ISR is smaller than the replication factor, which excludes adding replicas.
    UnderReplicated,
    /// All replicas are in the ISR.
    Healthy,
}

impl ReplicationState {
    /// The state of a partition with `isr` members in its ISR.
    #[must_use]
    pub fn of(has_leader: bool, isr: usize, replication_factor: usize, min_isr: usize) -> Self {
        match isr {
            _ if !has_leader => Self::Offline,
            _ if isr < effective_min_insync_replicas(min_isr, replication_factor) => {
                Self::UnderMinIsr
            }
            _ if isr < replication_factor => Self::UnderReplicated,
            _ => Self::Healthy,
        }
    }
}

/// The records from `offset` to `end`. The two are read at different times, so `offset` may be the higher one.
#[must_use]
pub fn lag(offset: i64, end: i64) -> i64 {
    end.saturating_sub(offset).max(0)
}

/// Unknown without lags, or if any is unknown: a partial sum would look like a group that has caught up.
pub fn total_lag(lags: impl IntoIterator<Item = Option<i64>>) -> Option<i64> {
    lags.into_iter().reduce(|sum, lag| Some(sum?.saturating_add(lag?)))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_lag_is_unknown_without_offsets_or_with_an_unknown_part() {
        assert_eq!(total_lag([Some(2), Some(3)]), Some(5));
        assert_eq!(total_lag([Some(2), None, Some(3)]), None);
        assert_eq!(total_lag([]), None);
    }
}
