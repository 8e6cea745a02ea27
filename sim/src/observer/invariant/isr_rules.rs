//! `isr-rules`: the ISR and the ELR are disjoint subsets of the replicas, without duplicates. The
//! leader, if any, is in the ISR. A broker that is fenced or in controlled shutdown is in the ISR
//! only as its sole member.
//!
//! A broker joins the ISR only with the broker epoch in which it had fetched when the leader
//! proposed it. Data fetched by an earlier process may be lost, and later fetches do not make a
//! stale proposal valid.
//!
//! KAFKA-13916; planted bug `StaleBrokerEpochJoinsIsr` (KIP-903).

use std::collections::BTreeSet;

use metadata::{ClusterImage, MetadataRecord, Partition};
use protocol::BrokerId;

use super::{Entry, PartitionTransition};
use crate::{
    observer::partition::PartitionId,
    property::{Finding, ISR_RULES, Verdict, demand},
};

/// Checks all partitions of the image after an entry.
pub(crate) fn check(entry: &Entry<'_>) -> Result<(), (Finding, Option<PartitionId>)> {
    if entry.records.is_empty() {
        return Ok(());
    }
    for topic in entry.image.topics().iter() {
        for (partition, decided) in topic.partitions() {
            let partition_id = PartitionId { topic: topic.id, partition };
            let known = entry.model.partitions.get(&partition_id);
            let assigned = known.map(|known| known.assigned.as_slice()).unwrap_or_default();
            let may_be_unregistered = |broker: BrokerId| {
                assigned.contains(&broker)
                    || is_unregistered_after_assignment(entry, partition_id, broker)
                    || entry.image.starting_brokers().any(|starting| starting == broker)
            };
            check_partition(decided, may_be_unregistered, entry.image)
                .map_err(|finding| (finding, Some(partition_id)))?;
        }
    }
    for step in entry.steps {
        check_new_members(entry, step).map_err(|finding| (finding, Some(step.partition_id)))?;
    }
    Ok(())
}

/// Whether the entry makes the broker a replica of the partition, and later unregisters it.
fn is_unregistered_after_assignment(
    entry: &Entry<'_>,
    partition_id: PartitionId,
    broker: BrokerId,
) -> bool {
    let assignment = entry.steps.iter().find(|step| {
        step.partition_id == partition_id
            && step.after.as_ref().is_some_and(|after| after.replicas.contains(&broker))
    });
    let Some(assignment) = assignment else { return false };

    entry.records[assignment.record..].iter().any(|record| {
        matches!(record, MetadataRecord::UnregisterBroker(record) if record.broker_id == broker)
    })
}

/// Checks that each new ISR member has the broker epoch that the leader proposed. Other invariants
/// check its log.
fn check_new_members(entry: &Entry<'_>, step: &PartitionTransition) -> Verdict {
    let (Some(before), Some(after)) = (&step.before, &step.after) else { return Ok(()) };
    let partition = entry.model.partitions.get(&step.partition_id);
    let leader = partition.zip(after.leader).and_then(|(known, id)| known.replicas.get(&id));
    let leading = leader.and_then(|leader| leader.leading());
    let epoch = after.leader_epoch;
    let leading =
        leading.filter(|leading| before.leader_epoch == epoch && leading.leader_epoch == epoch);
    let Some(leading) = leading else { return Ok(()) };
    let registers_later = |member: BrokerId| {
        entry.records[step.record..].iter().any(|record| {
            matches!(record, MetadataRecord::RegisterBroker(record) if record.broker_id == member)
        })
    };
    let joining = after.isr.iter().filter(|member| !before.isr.contains(member));
    for member in joining.filter(|member| !registers_later(**member)) {
        // The same entry may unregister a broker after it has joined.
        let unregistered = entry.records[step.record..].iter().find_map(|record| match record {
            MetadataRecord::UnregisterBroker(record) if record.broker_id == *member => {
                Some(record.broker_epoch)
            }
            _ => None,
        });
        let registered =
            unregistered.or_else(|| entry.image.brokers().get(*member).map(|broker| broker.epoch));

        let proposed_in = leading.proposed_broker_epochs.get(member).copied();
        demand!(
            proposed_in.is_none() || proposed_in == registered,
            ISR_RULES,
            "broker {member} joins the ISR with broker epoch {registered:?}, but the leader \
             proposed it with {proposed_in:?}"
        );
    }
    Ok(())
}

fn check_partition(
    decided: &Partition,
    may_be_unregistered: impl Fn(BrokerId) -> bool,
    image: &ClusterImage,
) -> Verdict {
    let Partition { replicas, isr, elr, leader, .. } = decided;
    for (name, members) in [("replicas", replicas), ("ISR", isr), ("ELR", elr)] {
        let distinct: BTreeSet<&BrokerId> = members.iter().collect();
        demand!(
            distinct.len() == members.len(),
            ISR_RULES,
            "duplicate broker in the {name}: {decided:?}"
        );
        let unknown = members.iter().find(|broker| !replicas.contains(broker));
        demand!(
            unknown.is_none(),
            ISR_RULES,
            "{unknown:?} in the {name} is not a replica: {decided:?}"
        );
    }

    // A broker that an operator unregisters stays a replica, also across an undelete.
    let added = replicas.iter().filter(|id| !may_be_unregistered(**id));
    let unknown =
        added.chain(isr).chain(elr).find(|broker| image.brokers().get(**broker).is_none());
    demand!(unknown.is_none(), ISR_RULES, "{unknown:?} isn't registered: {decided:?}");

    let both = elr.iter().find(|broker| isr.contains(broker));
    demand!(both.is_none(), ISR_RULES, "{both:?} is in the ISR and in the ELR: {decided:?}");
    demand!(
        leader.is_none_or(|leader| isr.contains(&leader)),
        ISR_RULES,
        "the leader isn't in the ISR: {decided:?}"
    );

    if isr.len() > 1 {
        let inactive = isr.iter().find(|broker| !image.brokers().is_active(**broker));
        demand!(
            inactive.is_none(),
            ISR_RULES,
            "{inactive:?} is in the ISR but fenced or in controlled shutdown: {decided:?}"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn fenced_broker_outside_the_isr_passes() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).fence(3);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn joining_with_a_stale_broker_epoch_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).assign(1).append(1, 5).replicate(3).fetched(1, 3);
        fixture.propose(1, &[1, 2, 3]).register(3).commit_isr(&[1, 2, 3], None);
        assert_eq!(fixture.violated(), Some(ISR_RULES));

        let mut fixture = Fixture::new();
        fixture
            .commit_isr(&[1, 2], None)
            .assign(1)
            .append(1, 5)
            .register(3)
            .replicate(3)
            .fetched(1, 3);
        fixture.propose(1, &[1, 2, 3]).commit_isr(&[1, 2, 3], None);
        assert_eq!(fixture.violated(), None);

        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).assign(1).append(1, 5).replicate(3).fetched(1, 3);
        fixture.propose(1, &[1, 2, 3]).commit_isr_and_register(&[1, 2, 3], 3);
        assert_eq!(fixture.violated(), None, "the broker registered again only after it joined");
    }

    #[test]
    fn broker_that_the_same_entry_unregisters_has_joined_with_its_last_epoch() {
        for (is_stale, violated) in [(false, None), (true, Some(ISR_RULES))] {
            let mut fixture = Fixture::new();
            fixture.commit_isr(&[1, 2], None).assign(1).append(1, 5).replicate(3).fetched(1, 3);
            fixture.propose(1, &[1, 2, 3]);
            if is_stale {
                fixture.register(3);
            }

            fixture.commit_join_and_unregister(&[1, 2], 3);
            assert_eq!(fixture.violated(), violated);
        }
    }

    #[test]
    fn stale_proposal_is_detected_despite_a_later_fetch() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).assign(1).append(1, 5).replicate(3).fetched(1, 3);
        fixture.propose(1, &[1, 2, 3]).register(3).fetched(1, 3).commit_isr(&[1, 2, 3], None);
        assert_eq!(fixture.violated(), Some(ISR_RULES));
    }

    #[test]
    fn unregistered_broker_stays_a_replica_of_an_undeleted_topic_but_gets_no_new_one() {
        for (topic, violated) in [(1, None), (2, Some(ISR_RULES))] {
            let mut fixture = Fixture::new();
            fixture.trash_topic().unregister(3).create_leaderless_topic(topic);
            assert_eq!(fixture.violated(), violated);
        }
    }

    #[test]
    fn broker_that_the_same_entry_unregisters_stays_a_replica_of_a_new_topic() {
        let mut fixture = Fixture::new();
        fixture.delete_topic().create_topic_and_unregister(2, &[1, 2], 3);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn fenced_broker_in_the_isr_is_detected() {
        let mut fixture = Fixture::new();
        fixture.fence(3);
        assert_eq!(fixture.violated(), Some(ISR_RULES));
    }
}
