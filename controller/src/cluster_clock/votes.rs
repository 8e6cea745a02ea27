//! The majority's time: the latest one that more than half of the nodes have reached.
//!
//! Each voter and each registered broker has one vote, also if it has both roles. This is soft state
//! of the active controller.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{BrokerId, Timestamp};
use tokio::time::Instant;

use super::reading::Reading;

/// How long a new active controller counts a node that has sent no time as one that has reached none.
/// Afterwards it leaves that node out, which may be dead for good.
const VOTE_WAIT_MAX: Duration = Duration::from_secs(30);

/// How long the vote of a silent node counts. A restart or a short partition then does not leave the
/// decision to a wrong clock.
const VOTE_AGE_MAX: Duration = Duration::from_mins(5);

/// How long a result is reused, so that a poll's cost does not grow with the number of nodes.
const RESULT_AGE_MAX: Duration = Duration::from_secs(1);

/// The last time that each node has sent.
#[derive(Debug, Default)]
pub(crate) struct ClockVotes {
    by_node: BTreeMap<BrokerId, Reading>,
    first_tally: Option<FirstTally>,
    result: Option<Reading>,
}

/// The first tally of a term, from which [`VOTE_WAIT_MAX`] counts.
#[derive(Clone, Copy, Debug)]
struct FirstTally {
    term: u64,
    at: Instant,
}

impl ClockVotes {
    /// Records a node's time, unless it is -1.
    pub(crate) fn record(&mut self, node: BrokerId, time: Timestamp, now: Instant) {
        if let Some(vote) = Reading::received(time, now) {
            self.by_node.insert(node, vote);
        }
    }

    /// The majority's time by the last result, however old.
    pub(crate) fn last_result(&self, now: Instant) -> Option<Timestamp> {
        self.result.map(|result| result.time_at(now))
    }

    /// The majority's time by the last result, unless a new tally is due.
    pub(super) fn recent_result(&self, now: Instant) -> Option<Timestamp> {
        let result = self.result?;
        let is_recent = now.saturating_duration_since(result.at) < RESULT_AGE_MAX;
        is_recent.then(|| result.time_at(now))
    }

    /// The time of the majority of `nodes`; `None` while too few have voted.
    pub(super) fn tally(
        &mut self,
        nodes: &BTreeSet<BrokerId>,
        term: u64,
        now: Instant,
    ) -> Option<Timestamp> {
        self.by_node.retain(|node, vote| {
            nodes.contains(node) && now.saturating_duration_since(vote.at) <= VOTE_AGE_MAX
        });

        let in_this_term = self.first_tally.filter(|first| first.term == term);
        let first_tally = in_this_term.unwrap_or(FirstTally { term, at: now });
        self.first_tally = Some(first_tally);
        let is_waiting = now.saturating_duration_since(first_tally.at) < VOTE_WAIT_MAX;
        let counted = if is_waiting { nodes.len() } else { self.by_node.len() };

        let mut times: Vec<_> = self.by_node.values().map(|vote| vote.time_at(now)).collect();
        times.sort_unstable();
        let time = *times.iter().rev().nth(counted / 2)?;

        self.result = Some(Reading { time, at: now });
        Some(time)
    }

    /// The earliest time that a majority of the votes has not passed; `None` without votes.
    pub(super) fn upper_bound(&self, now: Instant) -> Option<Timestamp> {
        let mut times: Vec<_> = self.by_node.values().map(|vote| vote.time_at(now)).collect();
        times.sort_unstable();
        times.get(times.len() / 2).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster_clock::reading::Timeline;

    const MONTH: i64 = 30 * Timeline::DAY;

    /// The active controller of nodes with ids from 1. Times are in seconds.
    struct Cluster {
        votes: ClockVotes,
        timeline: Timeline,
        nodes: BTreeSet<BrokerId>,
        term: u64,
    }

    impl Cluster {
        fn of(count: i32) -> Self {
            let nodes = (1..=count).map(BrokerId).collect();
            Self { votes: ClockVotes::default(), timeline: Timeline::new(), nodes, term: 1 }
        }

        /// Records the skews of the first nodes, and returns the skew of the majority's time.
        fn tally(&mut self, elapsed: i64, skews: &[i64]) -> Option<i64> {
            let now = self.timeline.read(elapsed, 0).at;
            for (id, skew) in (1..).zip(skews) {
                self.votes.record(BrokerId(id), self.timeline.read(elapsed, *skew).time, now);
            }

            let time = self.votes.tally(&self.nodes, self.term, now)?;
            Some(Timeline::skew_of(time, elapsed))
        }
    }

    #[test]
    fn minority_moves_the_time_in_neither_direction() {
        assert_eq!(Cluster::of(3).tally(0, &[MONTH, 0, 0]), Some(0));
        assert_eq!(Cluster::of(3).tally(0, &[-MONTH, 0, 0]), Some(0));
        assert_eq!(Cluster::of(5).tally(0, &[MONTH, MONTH, 2, 1, -MONTH]), Some(2));
    }

    #[test]
    fn half_of_the_nodes_is_no_majority() {
        assert_eq!(Cluster::of(2).tally(0, &[MONTH, 0]), Some(0));
        assert_eq!(Cluster::of(4).tally(0, &[MONTH, MONTH, 0, 0]), Some(0));
    }

    #[test]
    fn single_node_is_its_own_majority() {
        assert_eq!(Cluster::of(1).tally(0, &[MONTH]), Some(MONTH));
    }

    #[test]
    fn nodes_that_vote_first_do_not_decide_alone() {
        let mut cluster = Cluster::of(5);
        assert_eq!(cluster.tally(0, &[MONTH, MONTH]), None);
        assert_eq!(cluster.tally(1, &[MONTH, MONTH, 0]), Some(0));
    }

    #[test]
    fn dead_and_older_nodes_are_left_out_after_the_wait() {
        let mut cluster = Cluster::of(3);
        cluster.votes.record(BrokerId(2), Timestamp(-1), cluster.timeline.read(0, 0).at);
        assert_eq!(cluster.tally(0, &[0]), None);
        assert_eq!(cluster.tally(29, &[0]), None);
        assert_eq!(cluster.tally(30, &[0]), Some(0));

        cluster.term += 1;
        assert_eq!(cluster.tally(31, &[0]), None);
    }

    #[test]
    fn vote_of_a_silent_node_advances_and_then_lapses() {
        let mut cluster = Cluster::of(2);
        assert_eq!(cluster.tally(0, &[0, -MONTH]), Some(-MONTH));
        assert_eq!(cluster.tally(300, &[0]), Some(-MONTH));
        assert_eq!(cluster.tally(301, &[0]), Some(0));
    }

    #[test]
    fn node_outside_the_cluster_has_no_vote() {
        assert_eq!(Cluster::of(1).tally(0, &[0, MONTH, MONTH]), Some(0));
    }

    #[test]
    fn result_is_reused_only_briefly() {
        let mut cluster = Cluster::of(1);
        cluster.tally(0, &[0]);

        let first = cluster.timeline.read(0, 0);
        assert_eq!(cluster.votes.recent_result(first.at), Some(first.time));

        let later = cluster.timeline.read(1, 0);
        assert_eq!(cluster.votes.recent_result(later.at), None);
        assert_eq!(cluster.votes.last_result(later.at), Some(later.time));
    }
}
