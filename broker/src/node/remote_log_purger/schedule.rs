//! The times of a purge's passes. A write may land long after its writer gave up, so a purge ends only
//! with a pass that finds nothing, a grace period after the previous one.

use std::{collections::BTreeMap, time::Duration};

use metadata::Purge;
use protocol::{TopicId, api::broker_heartbeat::PurgedRemoteLog};
use tokio::time::Instant;

/// The most purges in one heartbeat. The others follow when the metadata has dropped these.
const REPORTED_MAX: usize = 1000;

#[derive(Debug)]
pub(super) struct Schedule {
    /// The time before a first pass, in which the leaders learn of the deletion and reads finish.
    delay: Duration,
    grace: Duration,
    purges: BTreeMap<(TopicId, i32), Progress>,
}

#[derive(Debug)]
struct Progress {
    purge: Purge,
    /// The time of the next pass. `None` once the purge is complete.
    due: Option<Instant>,
    /// Whether the last pass left the prefixes empty.
    was_emptied: bool,
    /// The number of passes that have failed in a row.
    failures: u32,
}

impl Schedule {
    pub(super) fn new(delay: Duration, grace: Duration) -> Self {
        Self { delay, grace, purges: BTreeMap::new() }
    }

    /// Replaces the purges. Those that have not changed keep their progress.
    pub(super) fn update(&mut self, purges: Vec<Purge>, now: Instant) {
        let mut known = std::mem::take(&mut self.purges);
        for purge in purges {
            let key = key(&purge);
            let progress = known.remove(&key).filter(|it| it.purge == purge);
            let new =
                Progress { purge, due: Some(now + self.delay), was_emptied: false, failures: 0 };
            self.purges.insert(key, progress.unwrap_or(new));
        }
    }

    pub(super) fn contains(&self, purge: &Purge) -> bool {
        self.purges.get(&key(purge)).is_some_and(|it| it.purge == *purge)
    }

    /// The earliest pass.
    pub(super) fn next(&self) -> Option<(Instant, Purge)> {
        let pending = self.purges.values().filter_map(|it| Some((it.due?, &it.purge)));
        pending.min_by_key(|(due, _)| *due).map(|(due, purge)| (due, purge.clone()))
    }

    /// Records a pass that has run to its end. Returns whether it completes the purge.
    pub(super) fn passed(&mut self, purge: &Purge, has_found_objects: bool, now: Instant) -> bool {
        let next = now + self.grace;
        let Some(progress) = self.progress(purge) else { return false };
        let is_complete = progress.was_emptied && !has_found_objects;
        progress.due = (!is_complete).then_some(next);
        (progress.was_emptied, progress.failures) = (true, 0);
        is_complete
    }

    /// Ends a purge whose objects must stay.
    pub(super) fn abandon(&mut self, purge: &Purge) {
        if let Some(progress) = self.progress(purge) {
            progress.due = None;
        }
    }

    /// Records a failed pass. It may have deleted a late write, so the grace period starts again.
    pub(super) fn failed(&mut self, purge: &Purge, retry_at: impl FnOnce(u32) -> Instant) {
        if let Some(progress) = self.progress(purge) {
            progress.failures = progress.failures.saturating_add(1);
            (progress.was_emptied, progress.due) = (false, Some(retry_at(progress.failures)));
        }
    }

    /// The remote logs that have no objects left to delete.
    pub(super) fn purged(&self) -> Vec<PurgedRemoteLog> {
        let complete = self.purges.iter().filter(|(_, it)| it.due.is_none() && it.purge.is_whole);
        let keys = complete.map(|(key, _)| *key).take(REPORTED_MAX);
        keys.map(|(topic_id, generation)| PurgedRemoteLog { topic_id, generation }).collect()
    }

    fn progress(&mut self, purge: &Purge) -> Option<&mut Progress> {
        self.purges.get_mut(&key(purge)).filter(|it| it.purge == *purge)
    }
}

fn key(purge: &Purge) -> (TopicId, i32) {
    (purge.topic_id, purge.generation)
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::*;

    const DELAY: Duration = Duration::from_secs(30);
    const GRACE: Duration = Duration::from_secs(600);

    fn purge(generation: i32, is_whole: bool) -> Purge {
        Purge {
            topic_id: Uuid([1; 16]),
            generation,
            prefixes: vec!["c/t".to_owned()],
            is_whole,
            trashed_in: Vec::new(),
        }
    }

    fn schedule(purges: &[Purge], now: Instant) -> Schedule {
        let mut schedule = Schedule::new(DELAY, GRACE);
        schedule.update(purges.to_vec(), now);
        schedule
    }

    #[test]
    fn purge_ends_with_an_empty_pass_a_grace_period_after_the_last_deletion() {
        let (now, purges) = (Instant::now(), [purge(0, true)]);
        let (mut schedule, purge) = (schedule(&purges, now), &purges[0]);
        assert_eq!(schedule.next(), Some((now + DELAY, purge.clone())));
        for has_found_objects in [false, true] {
            assert!(!schedule.passed(purge, has_found_objects, now));
            assert_eq!(schedule.next(), Some((now + GRACE, purge.clone())));
            assert_eq!(schedule.purged(), []);
        }
        assert!(schedule.passed(purge, false, now));
        schedule.update(purges.to_vec(), now);
        assert_eq!((schedule.next(), schedule.purged().len()), (None, 1));
        schedule.update(Vec::new(), now);
        assert!(schedule.purged().is_empty() && !schedule.contains(purge));
    }

    #[test]
    fn failure_backs_off_and_restarts_the_grace_period() {
        let (now, purges) = (Instant::now(), [purge(0, true), purge(1, true)]);
        let mut schedule = schedule(&purges, now);
        assert!(!schedule.passed(&purges[0], true, now));
        let retry_at = |failures: u32| now + DELAY * 2 * failures / 3;
        schedule.failed(&purges[0], retry_at);
        assert_eq!(schedule.next(), Some((retry_at(1), purges[0].clone())));
        schedule.failed(&purges[0], retry_at);
        assert_eq!(schedule.next(), Some((now + DELAY, purges[1].clone())));
        assert!(!schedule.passed(&purges[0], false, now));
    }

    #[test]
    fn partial_purge_is_not_reported_and_starts_again_when_it_grows() {
        let (now, partial, whole) = (Instant::now(), purge(0, false), purge(0, true));
        let mut schedule = schedule(std::slice::from_ref(&partial), now);
        assert!(!schedule.passed(&partial, true, now));
        assert!(schedule.passed(&partial, false, now));
        assert_eq!((schedule.next(), schedule.purged()), (None, vec![]));
        schedule.update(vec![whole.clone()], now);
        assert!(!schedule.contains(&partial) && !schedule.passed(&partial, false, now));
        assert_eq!(schedule.next(), Some((now + DELAY, whole)));
    }
}
