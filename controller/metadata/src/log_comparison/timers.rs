//! The time limits of the elections that compare logs.
//!
//! A limit runs only for brokers that are away. A broker registers and sends heartbeats before it
//! recovers its logs, so one with a live session is awaited for as long as that takes. A broker that
//! keeps restarting never completes its recovery, and counts as away.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{BrokerEpoch, BrokerId, bug};

use super::{ElectionWait, ElectionWaits};

/// The most starts of one broker that an election waits for.
const STARTS_MAX: u32 = 3;

/// The timers of one active controller. All times are relative to one arbitrary instant.
#[derive(Debug, Default)]
pub struct ElectionTimers {
    /// The start of each wait.
    since: BTreeMap<ElectionWait, Duration>,
    /// The awaited brokers that have been running during a wait.
    seen: BTreeMap<BrokerId, Sighting>,
}

/// The last time that an awaited broker had a live session.
#[derive(Clone, Copy, Debug)]
struct Sighting {
    at: Duration,
    epoch: BrokerEpoch,
    /// The number of broker epochs that it has been seen with.
    starts: u32,
}

/// The elections that have waited for their time limit.
#[derive(Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Overdue {
    /// Those that may proceed without the missing reports.
    pub elections: BTreeSet<ElectionWait>,
    /// The running brokers for which the others still wait, each with its number of partitions.
    pub held_up_by: BTreeMap<BrokerId, usize>,
}

impl ElectionTimers {
    /// How long an unclean election waits for the report of an available replica.
    pub const UNCLEAN_WAIT_MAX: Duration = Duration::from_secs(2);

    /// Starts the timers of new waits, forgets those that have ended, and returns the overdue ones.
    /// `running` has the brokers with a live session, and `limit` is
    /// `ottla.unclean.recovery.timeout.ms`.
    pub fn update(
        &mut self,
        waits: &ElectionWaits,
        running: &BTreeMap<BrokerId, BrokerEpoch>,
        limit: Duration,
        now: Duration,
    ) -> Overdue {
        self.since.retain(|wait, _| waits.contains_key(wait));
        self.record_sightings(waits, running, now);

        let mut overdue = Overdue::default();
        for (wait, awaited) in waits {
            let waited = now.saturating_sub(*self.since.entry(*wait).or_insert(now));
            if wait.is_unclean {
                overdue.elections.extend((waited >= Self::UNCLEAN_WAIT_MAX).then_some(*wait));
                continue;
            }
            if waited < limit {
                continue;
            }

            // Each broker has the whole limit from the time that it was last seen.
            let mut are_all_away = true;
            for id in awaited {
                let Some(sighting) = self.seen.get(id) else { continue };
                let is_running = sighting.at == now && running.contains_key(id);
                if is_running {
                    *overdue.held_up_by.entry(*id).or_default() += 1;
                }
                are_all_away &= !is_running && now.saturating_sub(sighting.at) >= limit;
            }
            if are_all_away {
                overdue.elections.insert(*wait);
            }
        }
        overdue
    }

    fn record_sightings(
        &mut self,
        waits: &ElectionWaits,
        running: &BTreeMap<BrokerId, BrokerEpoch>,
        now: Duration,
    ) {
        let awaited: BTreeSet<_> = waits.values().flatten().collect();
        self.seen.retain(|id, _| awaited.contains(id));
        if bug!(RecoveringBrokerCountsAsAway) {
            return;
        }

        for (id, &epoch) in running.iter().filter(|(id, _)| awaited.contains(id)) {
            let sighting = self.seen.entry(*id).or_insert(Sighting { at: now, epoch, starts: 1 });
            if sighting.epoch != epoch {
                sighting.epoch = epoch;
                sighting.starts = sighting.starts.saturating_add(1);
            }
            if sighting.starts <= STARTS_MAX {
                sighting.at = now;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::{LeaderEpoch, PartitionIndex, TopicId};

    use super::*;
    use crate::test_cluster::brokers;

    const LIMIT: Duration = Duration::from_secs(60);

    const WAIT: ElectionWait = ElectionWait {
        topic_id: TopicId::ZERO,
        partition: PartitionIndex(0),
        leader_epoch: LeaderEpoch(1),
        is_unclean: false,
    };

    /// The timers of one election.
    struct Case {
        timers: ElectionTimers,
        waits: ElectionWaits,
    }

    impl Case {
        fn awaiting(ids: &[i32]) -> Self {
            Self { timers: ElectionTimers::default(), waits: [(WAIT, brokers(ids))].into() }
        }

        /// Updates the timers. `epoch` is that of broker 2, if it is running.
        fn at(&mut self, seconds: u64, epoch: Option<i64>) -> Overdue {
            let running = epoch.map(|epoch| (BrokerId(2), BrokerEpoch(epoch)));
            let running = BTreeMap::from_iter(running);
            self.timers.update(&self.waits, &running, LIMIT, Duration::from_secs(seconds))
        }

        fn is_overdue_at(&mut self, seconds: u64, epoch: Option<i64>) -> bool {
            !self.at(seconds, epoch).elections.is_empty()
        }
    }

    #[test]
    fn limit_runs_for_a_broker_that_is_away() {
        let mut case = Case::awaiting(&[2]);
        assert!(!case.is_overdue_at(10, None));
        assert!(!case.is_overdue_at(69, None));
        assert!(case.is_overdue_at(70, None));
    }

    #[test]
    fn running_broker_is_awaited_and_named_once_the_limit_has_passed() {
        let mut case = Case::awaiting(&[2]);
        assert_eq!(case.at(0, None), Overdue::default());
        assert_eq!(case.at(59, Some(7)), Overdue::default());

        let held_up_by = BTreeMap::from([(BrokerId(2), 1)]);
        assert_eq!(case.at(3600, Some(7)), Overdue { held_up_by, ..Overdue::default() });
    }

    #[test]
    fn limit_starts_again_when_a_recovering_broker_stops() {
        let mut case = Case::awaiting(&[2]);
        case.at(0, Some(7));
        case.at(100, Some(7));
        assert_eq!(case.at(159, None), Overdue::default());
        assert!(case.is_overdue_at(160, None));
    }

    #[test]
    fn limit_of_another_broker_runs_during_the_recovery() {
        let mut case = Case::awaiting(&[2, 3]);
        case.at(0, Some(7));
        assert!(!case.is_overdue_at(100, Some(7)));

        case.waits.insert(WAIT, brokers(&[3]));
        assert!(case.is_overdue_at(101, Some(7)));
    }

    #[test]
    fn broker_that_keeps_restarting_counts_as_away() {
        let mut case = Case::awaiting(&[2]);
        for (seconds, epoch) in [(0, 1), (50, 2), (100, 3), (110, 4), (159, 5)] {
            assert!(!case.is_overdue_at(seconds, Some(epoch)), "{seconds}");
        }
        assert!(case.is_overdue_at(160, Some(5)));
    }

    #[test]
    fn unclean_election_waits_briefly_even_for_a_running_broker() {
        let mut case = Case::awaiting(&[]);
        case.waits = [(ElectionWait { is_unclean: true, ..WAIT }, brokers(&[2]))].into();
        assert!(!case.is_overdue_at(0, Some(7)));
        assert!(case.is_overdue_at(2, Some(7)));
    }

    #[test]
    fn wait_that_has_ended_starts_from_zero() {
        let mut case = Case::awaiting(&[2]);
        case.at(0, None);
        let waits = std::mem::take(&mut case.waits);
        case.at(30, None);

        case.waits = waits;
        assert!(!case.is_overdue_at(60, None));
    }
}
