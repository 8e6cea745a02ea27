//! `one-leader-per-epoch`: only one process of the elected broker appends in a leader epoch, and
//! the epochs in a log never decrease. A batch that a mirror copies keeps the epoch of its source.
//!
//! A restarted broker counts as a different leader, since it may have lost data. Planted bugs
//! `PublishUncommittedMetadata` (an uncommitted epoch) and `RestartedBrokerKeepsRegistration` (an
//! undetected restart).

use broker::observer::Event;

use super::EventContext;
use crate::{
    observer::partition::Appender,
    property::{ONE_LEADER_PER_EPOCH, Verdict, demand},
};

/// Checks an append, and a broker that becomes leader.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { broker, partition, replica, .. } = context;
    match context.event {
        Event::Appended { header, as_leader, leader_epoch } => {
            let epoch = header.partition_leader_epoch;
            let last = replica.log.last().map(|last| last.epoch);
            demand!(
                last.is_none_or(|last| last <= epoch),
                ONE_LEADER_PER_EPOCH,
                "broker {broker} appends a batch of epoch {epoch} after one of {last:?}"
            );
            if !as_leader {
                return Ok(());
            }
            demand!(
                epoch == *leader_epoch || context.is_mirrored(&context.batch_info(header)),
                ONE_LEADER_PER_EPOCH,
                "broker {broker}, leading epoch {leader_epoch}, appends a batch of epoch {epoch}"
            );
            let appender = Appender { broker: *broker, incarnation: context.incarnation() };
            let other = partition.appenders.get(leader_epoch).filter(|other| **other != appender);
            demand!(
                other.is_none(),
                ONE_LEADER_PER_EPOCH,
                "broker {broker} appends in epoch {leader_epoch}, and so did {other:?}"
            );
            Ok(())
        }
        Event::Assigned(assignment) if assignment.leader == *broker => {
            let epoch = assignment.leader_epoch;
            let elected = partition.elected.get(&epoch);
            demand!(
                elected == Some(&Some(*broker)),
                ONE_LEADER_PER_EPOCH,
                "broker {broker} becomes leader of epoch {epoch}, but the controller elected \
                 {elected:?}"
            );
            Ok(())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn successive_leaders_pass() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all();
        fixture.commit_isr(&[1, 2, 3], Some(2)).assign(2).append(2, 1);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn unelected_leader_is_detected() {
        let mut fixture = Fixture::new();
        fixture.assign_as(2, 2, 1);
        assert_eq!(fixture.violated(), Some(ONE_LEADER_PER_EPOCH));
    }

    #[test]
    fn two_leaders_in_one_epoch_are_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).appends_as_leader(2, 0, 1, 0);
        assert_eq!(fixture.violated(), Some(ONE_LEADER_PER_EPOCH));
    }

    #[test]
    fn restarted_leader_in_the_same_epoch_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).kill(1).opens(1).assign(1).append(1, 1);
        assert_eq!(fixture.violated(), Some(ONE_LEADER_PER_EPOCH));
    }

    #[test]
    fn decreasing_epoch_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).commit_isr(&[1, 2, 3], Some(2)).assign(2).append(2, 5);
        fixture.assign(3).copies(3, 2, 0).appends_as_follower(3, 5, 6, 0, 0);
        assert_eq!(fixture.violated(), Some(ONE_LEADER_PER_EPOCH));
    }
}
