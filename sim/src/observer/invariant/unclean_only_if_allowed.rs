//! `unclean-only-if-allowed`: the controller elects only members of the ISR or the ELR, or, if both
//! are empty, the last known leader or the winner of a comparison of logs (KIP-966), unless the topic
//! currently allows unclean elections or an operator requested one. An unregistered former member of the
//! ELR counts as a member. A comparison needs the log of every replica, however long that takes.
//!
//! Planted bugs `UncleanElectionWhileDisabled` and `ElectionSkipsFencedBroker`.

use metadata::record::LogComparison;

use super::{Entry, PartitionTransition};
use crate::{
    observer::{losses::Election, partition::PartitionId},
    property::{Finding, UNCLEAN_ONLY_IF_ALLOWED, Verdict, demand},
};

/// Checks the elections in an entry.
pub(crate) fn check(entry: &Entry<'_>) -> Result<(), (Finding, Option<PartitionId>)> {
    for step in entry.steps {
        check_comparison(entry, step).map_err(|finding| (finding, Some(step.partition_id)))?;
        if step.election() != Some(Election::Unclean) {
            continue;
        }
        let topic = entry.model.topics.get(&step.partition_id.topic);
        // After a disaster recovery, this is how the leader of an empty log is made to read the bucket.
        let reads_bucket = entry.image.generation().is_recovered()
            && entry.image.remote_logs().active(step.partition_id.topic).is_some()
            && entry
                .model
                .partitions
                .get(&step.partition_id)
                .is_some_and(|it| it.committed.end().0 == 0);
        let is_allowed = reads_bucket || topic.is_some_and(|topic| topic.is_unclean_allowed);
        let verdict = || {
            demand!(
                is_allowed,
                UNCLEAN_ONLY_IF_ALLOWED,
                "unclean election that is not allowed: {:?} becomes {:?}",
                step.before,
                step.after
            );
            Ok(())
        };
        verdict().map_err(|finding| (finding, Some(step.partition_id)))?;
    }
    Ok(())
}

/// Checks that an election that compares logs has waited for every replica. In a disaster recovery, the
/// operator may give up on some.
fn check_comparison(entry: &Entry<'_>, step: &PartitionTransition) -> Verdict {
    let partition = entry.model.partitions.get(&step.partition_id);
    let Some((partition, before)) = partition.zip(step.before.as_ref()) else { return Ok(()) };
    if step.comparison == LogComparison::None || step.ends_recovery {
        return Ok(());
    }

    for replica in &before.replicas {
        demand!(
            !partition.losses.unseen_replicas.contains(replica),
            UNCLEAN_ONLY_IF_ALLOWED,
            "an election has compared logs without that of broker {replica}: {before:?} becomes {:?}",
            step.after
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn clean_and_allowed_unclean_elections_pass() {
        let mut fixture = Fixture::new();
        fixture.kill(1).commit_isr(&[2, 3], Some(2));
        assert_eq!(fixture.violated(), None);

        let mut fixture = Fixture::unclean_allowed();
        fixture.commit_isr(&[1], None).kill(1).commit_isr(&[2], Some(2));
        assert_eq!(fixture.violated(), None);
        assert_eq!(fixture.reached("a leader is elected uncleanly"), 1);
    }

    #[test]
    fn disallowed_unclean_election_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1], None).kill(1).commit_isr(&[2], Some(2));
        assert_eq!(fixture.violated(), Some(UNCLEAN_ONLY_IF_ALLOWED));
    }

    #[test]
    fn electing_the_last_known_leader_is_unclean_while_an_elr_member_is_offline() {
        let mut fixture = Fixture::new();
        fixture.kill(2).commit_isr(&[1, 3], None).fence(2);
        fixture.commit_elr(&[2], 1).commit_isr(&[1], Some(1));
        assert_eq!(fixture.violated(), Some(UNCLEAN_ONLY_IF_ALLOWED));

        let mut fixture = Fixture::new();
        fixture.commit_last_known(1).commit_isr(&[1], Some(1));
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn former_elr_member_is_awaited_only_if_it_is_unregistered_before_the_election() {
        let mut fixture = Fixture::new();
        fixture.commit_former_elr(&[2], 1).unregister(2).commit_isr(&[1], Some(1));
        assert_eq!(fixture.violated(), Some(UNCLEAN_ONLY_IF_ALLOWED));

        let mut fixture = Fixture::new();
        fixture.commit_former_elr(&[2], 1).commit_election_and_unregister(1, 2);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn comparison_without_the_log_of_a_stopped_broker_is_detected() {
        for (has_returned, violated) in [(false, Some(UNCLEAN_ONLY_IF_ALLOWED)), (true, None)] {
            let mut fixture = Fixture::new();
            fixture.kill(3).commit_last_known(1);
            if has_returned {
                fixture.opens(3);
            }
            assert_eq!(fixture.commit_best_available(1).violated(), violated);
        }
    }

    #[test]
    fn electing_an_earlier_leader_is_unclean() {
        let mut fixture = Fixture::unclean_allowed();
        fixture.commit_last_known(1).commit_isr(&[2], Some(2)).kill(2).commit_isr(&[1], Some(1));
        assert_eq!(fixture.violated(), None);
        assert_eq!(fixture.reached("a leader is elected uncleanly"), 2);
    }

    #[test]
    fn requested_unclean_election_passes() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1], None).kill(1).request_unclean().commit_isr(&[2], Some(2));
        assert_eq!(fixture.violated(), None);
    }
}
