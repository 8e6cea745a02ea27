//! The wait of an unclean election for the reports of the available replicas.
//!
//! A topic that allows unclean elections prefers availability, so one slow broker must not keep it
//! offline. No other election has a time limit.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::ElectionWait;

/// The timers of one active controller. All times are relative to one arbitrary instant.
#[derive(Debug, Default)]
pub struct ElectionTimers {
    /// The start of each wait.
    since: BTreeMap<ElectionWait, Duration>,
}

impl ElectionTimers {
    /// How long an unclean election waits for the report of an available replica.
    pub const UNCLEAN_WAIT_MAX: Duration = Duration::from_secs(2);

    /// Starts the timers of new waits, forgets those that have ended, and returns the overdue ones.
    pub fn update(
        &mut self,
        waits: &BTreeSet<ElectionWait>,
        now: Duration,
    ) -> BTreeSet<ElectionWait> {
        self.since.retain(|wait, _| waits.contains(wait));

        let mut overdue = BTreeSet::new();
        for wait in waits {
            let since = *self.since.entry(*wait).or_insert(now);
            if now.saturating_sub(since) >= Self::UNCLEAN_WAIT_MAX {
                overdue.insert(*wait);
            }
        }
        overdue
    }
}

#[cfg(test)]
mod tests {
    use protocol::{LeaderEpoch, PartitionIndex, TopicId};

    use super::*;

    #[test]
    fn each_wait_has_the_whole_limit() {
        let waits = BTreeSet::from([ElectionWait {
            topic_id: TopicId::ZERO,
            partition: PartitionIndex(0),
            leader_epoch: LeaderEpoch(1),
        }]);
        let mut timers = ElectionTimers::default();
        assert!(timers.update(&waits, Duration::from_secs(10)).is_empty());
        assert_eq!(timers.update(&waits, Duration::from_secs(12)), waits);

        timers.update(&BTreeSet::new(), Duration::from_secs(13));
        assert!(timers.update(&waits, Duration::from_secs(14)).is_empty());
    }
}
