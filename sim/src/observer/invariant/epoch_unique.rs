//! `one-leader-per-epoch`: only one process of the elected broker appends in a leader epoch, and
//! the epochs in a log never decrease.
//!
//! A restarted broker counts as a different leader, since it may have lost data. Planted bugs
//! `PublishUncommittedMetadata` (an uncommitted epoch) and `RestartedBrokerKeepsRegistration` (an
//! undetected restart).

use broker::witness::Event;

use super::Scene;
use crate::{
    observer::partition::Appender,
    property::{ONE_LEADER_PER_EPOCH, Verdict, demand},
};

/// Checks an append, and a broker that becomes leader.
pub(crate) fn check(scene: &Scene<'_>) -> Verdict {
    let Scene { broker, partition, replica, .. } = scene;
    match scene.event {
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
                epoch == *leader_epoch,
                ONE_LEADER_PER_EPOCH,
                "broker {broker}, leading epoch {leader_epoch}, appends a batch of epoch {epoch}"
            );
            let appender = Appender { broker: *broker, life: scene.life() };
            let other = partition.appenders.get(&epoch).filter(|other| **other != appender);
            demand!(
                other.is_none(),
                ONE_LEADER_PER_EPOCH,
                "broker {broker} appends in epoch {epoch}, and so did {other:?}"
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
    use crate::observer::story::Story;

    #[test]
    fn successive_leaders_pass() {
        let mut story = Story::new();
        story.append(1, 5).replicate_to_all();
        story.decide(&[1, 2, 3], Some(2)).assign(2).append(2, 1);
        assert_eq!(story.violated(), None);
    }

    #[test]
    fn unelected_leader_is_detected() {
        let mut story = Story::new();
        story.assign_as(2, 2, 1);
        assert_eq!(story.violated(), Some(ONE_LEADER_PER_EPOCH));
    }

    #[test]
    fn two_leaders_in_one_epoch_are_detected() {
        let mut story = Story::new();
        story.append(1, 5).appends_as_leader(2, 0, 1, 0);
        assert_eq!(story.violated(), Some(ONE_LEADER_PER_EPOCH));
    }

    #[test]
    fn restarted_leader_in_the_same_epoch_is_detected() {
        let mut story = Story::new();
        story.append(1, 5).kill(1).opens(1).assign(1).append(1, 1);
        assert_eq!(story.violated(), Some(ONE_LEADER_PER_EPOCH));
    }

    #[test]
    fn decreasing_epoch_is_detected() {
        let mut story = Story::new();
        story.append(1, 5).decide(&[1, 2, 3], Some(2)).assign(2).append(2, 5);
        story.assign(3).copies(3, 2, 0).appends_as_follower(3, 5, 6, 0, 0);
        assert_eq!(story.violated(), Some(ONE_LEADER_PER_EPOCH));
    }
}
