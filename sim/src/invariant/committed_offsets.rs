//! `committed-offset-durable` and `one-coordinator`: an acknowledged offset commit is never lost or
//! rolled back. A later OffsetFetch returns that offset or one committed after it.
//!
//! As in Kafka, commits have no sequence numbers, so a request that got no response may arrive late
//! and overwrite newer commits.
//!
//! Planted bugs `OffsetCommitAckBeforeReplication`, `CoordinatorDoesNotResign` and
//! `CoordinatorServesBeforeLoad`.

use std::{collections::BTreeMap, time::Duration};

use protocol::{GroupId, Offset};

use crate::{
    property::{COMMITTED_OFFSET_DURABLE, Finding, Verdict, Violation, demand},
    workload::registers::{Attempt, Outcome},
};

/// Checks the fetched offsets. A deposed coordinator may serve stale offsets for up to `stale_max`.
/// The fetches that `may_be_stale` selects may return any offset that was committed.
///
/// # Errors
/// A fetched offset was never committed, or is older than an acknowledged commit.
pub(crate) fn check(
    attempts: &[Attempt],
    stale_max: Duration,
    may_be_stale: &dyn Fn(&Attempt) -> bool,
) -> Result<(), Violation> {
    let mut groups: BTreeMap<&GroupId, Vec<&Attempt>> = BTreeMap::new();
    for attempt in attempts {
        groups.entry(&attempt.group).or_default().push(attempt);
    }
    let result =
        groups.values().try_for_each(|attempts| check_group(attempts, stale_max, may_be_stale));
    result.map_err(|Finding { property, details }| Violation { property, partition: None, details })
}

fn check_group(
    attempts: &[&Attempt],
    stale_max: Duration,
    may_be_stale: &dyn Fn(&Attempt) -> bool,
) -> Verdict {
    for fetch in attempts {
        let Outcome::Found(found) = fetch.outcome else { continue };
        let was_tried = found.is_none_or(|found| {
            attempts
                .iter()
                .any(|attempt| attempt.began <= fetch.ended && attempt.tried() == Some(found))
        });
        demand!(
            was_tried,
            COMMITTED_OFFSET_DURABLE,
            "group {} returned offset {found:?}, which was never committed",
            fetch.group
        );
        let known = attempts.iter().filter(|known| known.ended + stale_max <= fetch.began);
        let known = known.filter_map(|known| Some((confirmed_offset(known.outcome)?, known)));
        let Some((least, known)) = known.max_by_key(|(offset, _)| *offset) else { continue };
        let comes_late = |attempt: &&Attempt| {
            found.is_some_and(|found| attempt.outcome == Outcome::Unanswered(found))
        };
        demand!(
            found >= Some(least) || attempts.iter().any(comes_late) || may_be_stale(fetch),
            COMMITTED_OFFSET_DURABLE,
            "group {} had committed {least} by {:?}, but a fetch at {:?} returned {found:?}",
            fetch.group,
            known.ended,
            fetch.began
        );
    }
    Ok(())
}

/// The offset that an outcome proves to be committed: an acknowledged or a fetched one.
fn confirmed_offset(outcome: Outcome) -> Option<Offset> {
    match outcome {
        Outcome::Committed(offset) => Some(offset),
        Outcome::Found(found) => found,
        Outcome::Refused(_) | Outcome::Unanswered(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks consecutive outcomes that take one second each.
    fn violated_property(outcomes: &[Outcome], stale_max: u64) -> Option<&'static str> {
        let attempt = |(second, outcome): (u64, &Outcome)| Attempt {
            group: GroupId::from("group"),
            began: Duration::from_secs(second),
            ended: Duration::from_secs(second + 1),
            outcome: *outcome,
        };
        let attempts: Vec<_> = (0..).zip(outcomes).map(attempt).collect();
        let result = check(&attempts, Duration::from_secs(stale_max), &|_| false);
        result.err().map(|violation| violation.property)
    }

    const fn committed(offset: i64) -> Outcome {
        Outcome::Committed(Offset(offset))
    }

    const fn found(offset: i64) -> Outcome {
        Outcome::Found(Some(Offset(offset)))
    }

    #[test]
    fn fetch_of_the_last_commit_passes() {
        assert_eq!(
            violated_property(&[Outcome::Found(None), committed(1), committed(2), found(2)], 0),
            None
        );
    }

    #[test]
    fn lost_or_rolled_back_commit_is_detected() {
        assert_eq!(
            violated_property(&[committed(1), committed(2), found(1)], 0),
            Some(COMMITTED_OFFSET_DURABLE)
        );
        assert_eq!(
            violated_property(&[committed(1), Outcome::Found(None)], 0),
            Some(COMMITTED_OFFSET_DURABLE)
        );
        let refused = [2, 3].map(|offset| Outcome::Refused(Offset(offset)));
        let outcomes = [&refused[..], &[found(3), found(2)]].concat();
        assert_eq!(
            violated_property(&outcomes, 0),
            Some(COMMITTED_OFFSET_DURABLE),
            "a fetched offset counts as committed"
        );
    }

    #[test]
    fn offset_that_was_never_committed_is_detected() {
        assert_eq!(violated_property(&[committed(1), found(5)], 0), Some(COMMITTED_OFFSET_DURABLE));
    }

    #[test]
    fn failed_commit_may_or_may_not_take_effect() {
        let refused = Outcome::Refused(Offset(2));
        assert_eq!(violated_property(&[committed(1), refused, found(1)], 0), None);
        assert_eq!(violated_property(&[committed(1), refused, found(2)], 0), None);
        assert_eq!(
            violated_property(&[committed(1), refused, committed(3), found(2)], 0),
            Some(COMMITTED_OFFSET_DURABLE)
        );
    }

    #[test]
    fn commit_without_response_may_arrive_late() {
        let unanswered = Outcome::Unanswered(Offset(2));
        assert_eq!(violated_property(&[committed(1), unanswered, committed(3), found(2)], 0), None);
        assert_eq!(
            violated_property(&[committed(1), unanswered, committed(3), found(1)], 0),
            Some(COMMITTED_OFFSET_DURABLE)
        );
    }

    #[test]
    fn stale_offset_is_tolerated_up_to_the_limit() {
        assert_eq!(violated_property(&[committed(1), committed(2), found(1)], 2), None);
        assert_eq!(
            violated_property(&[committed(1), committed(2), committed(3), found(1)], 1),
            Some(COMMITTED_OFFSET_DURABLE)
        );
    }
}
