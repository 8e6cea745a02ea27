//! `committed-offset-durable` and `one-coordinator`, committed offsets: one that was acknowledged
//! is never lost, nor taken back. Whoever asks later is told of it, or of one that was committed
//! after it.
//!
//! Nothing numbers commits. A request that nobody answered may come much later, and then it takes
//! the others back: so it is with Kafka. Planted bugs `OffsetCommitAckBeforeReplication`,
//! `CoordinatorDoesNotResign`, `CoordinatorServesBeforeLoad`.

use std::{collections::BTreeMap, time::Duration};

use protocol::{GroupId, Offset};

use crate::{
    property::{COMMITTED_OFFSET_DURABLE, Finding, Verdict, Violation, demand},
    workload::registers::{Attempt, Outcome},
};

/// Judges what was told. Whoever coordinated a group and doesn't know yet that it no longer does may
/// tell what was so a while ago, at most so long.
///
/// # Errors
/// An offset that went back.
pub fn check(attempts: &[Attempt], stale_max: Duration) -> Result<(), Violation> {
    let mut groups: BTreeMap<&GroupId, Vec<&Attempt>> = BTreeMap::new();
    for attempt in attempts {
        groups.entry(&attempt.group).or_default().push(attempt);
    }
    let judged = groups.values().try_for_each(|attempts| check_group(attempts, stale_max));
    judged.map_err(|Finding { property, details }| Violation { property, partition: None, details })
}

fn check_group(attempts: &[&Attempt], stale_max: Duration) -> Verdict {
    for asked in attempts {
        let Outcome::Found(found) = asked.outcome else { continue };
        let was_tried = found.is_none_or(|found| {
            attempts
                .iter()
                .any(|attempt| attempt.began <= asked.ended && attempt.tried() == Some(found))
        });
        demand!(
            was_tried,
            COMMITTED_OFFSET_DURABLE,
            "{} never had {found:?}, which was told",
            asked.group
        );
        let known = attempts.iter().filter(|known| known.ended + stale_max <= asked.began);
        let known = known.filter_map(|known| Some((sure(known.outcome)?, known)));
        let Some((least, known)) = known.max_by_key(|(offset, _)| *offset) else { continue };
        let comes_late = |attempt: &&Attempt| {
            found.is_some_and(|found| attempt.outcome == Outcome::Unanswered(found))
        };
        demand!(
            found >= Some(least) || attempts.iter().any(comes_late),
            COMMITTED_OFFSET_DURABLE,
            "{} had committed {least} by {:?}, and whoever asked at {:?} was told {found:?}",
            asked.group,
            known.ended,
            asked.began
        );
    }
    Ok(())
}

/// What is committed for sure: what was acknowledged, and what somebody was told.
fn sure(outcome: Outcome) -> Option<Offset> {
    match outcome {
        Outcome::Committed(offset) => Some(offset),
        Outcome::Found(found) => found,
        Outcome::Refused(_) | Outcome::Unanswered(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One thing after the other, a second each.
    fn judge(outcomes: &[Outcome], stale_max: u64) -> Option<&'static str> {
        let attempt = |(second, outcome): (u64, &Outcome)| Attempt {
            group: GroupId::from("group"),
            began: Duration::from_secs(second),
            ended: Duration::from_secs(second + 1),
            outcome: *outcome,
        };
        let attempts: Vec<_> = (0..).zip(outcomes).map(attempt).collect();
        check(&attempts, Duration::from_secs(stale_max)).err().map(|violation| violation.property)
    }

    const fn committed(offset: i64) -> Outcome {
        Outcome::Committed(Offset(offset))
    }

    const fn found(offset: i64) -> Outcome {
        Outcome::Found(Some(Offset(offset)))
    }

    #[test]
    fn what_was_committed_last_is_found() {
        assert_eq!(judge(&[Outcome::Found(None), committed(1), committed(2), found(2)], 0), None);
    }

    #[test]
    fn what_is_lost_or_taken_back_is_caught() {
        assert_eq!(
            judge(&[committed(1), committed(2), found(1)], 0),
            Some(COMMITTED_OFFSET_DURABLE)
        );
        assert_eq!(judge(&[committed(1), Outcome::Found(None)], 0), Some(COMMITTED_OFFSET_DURABLE));
        let refused = [2, 3].map(|offset| Outcome::Refused(Offset(offset)));
        let told = [&refused[..], &[found(3), found(2)]].concat();
        assert_eq!(
            judge(&told, 0),
            Some(COMMITTED_OFFSET_DURABLE),
            "whoever was told relies on it"
        );
    }

    #[test]
    fn what_nobody_has_committed_is_caught() {
        assert_eq!(judge(&[committed(1), found(5)], 0), Some(COMMITTED_OFFSET_DURABLE));
    }

    #[test]
    fn an_error_may_or_may_not_have_committed() {
        let refused = Outcome::Refused(Offset(2));
        assert_eq!(judge(&[committed(1), refused, found(1)], 0), None);
        assert_eq!(judge(&[committed(1), refused, found(2)], 0), None);
        assert_eq!(
            judge(&[committed(1), refused, committed(3), found(2)], 0),
            Some(COMMITTED_OFFSET_DURABLE)
        );
    }

    #[test]
    fn a_request_that_nobody_answered_may_come_late() {
        let unanswered = Outcome::Unanswered(Offset(2));
        assert_eq!(judge(&[committed(1), unanswered, committed(3), found(2)], 0), None);
        assert_eq!(
            judge(&[committed(1), unanswered, committed(3), found(1)], 0),
            Some(COMMITTED_OFFSET_DURABLE)
        );
    }

    #[test]
    fn what_was_so_a_while_ago_may_be_told_for_a_while() {
        assert_eq!(judge(&[committed(1), committed(2), found(1)], 2), None);
        assert_eq!(
            judge(&[committed(1), committed(2), committed(3), found(1)], 1),
            Some(COMMITTED_OFFSET_DURABLE)
        );
    }
}
