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

use super::{Entry, Step};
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
            let of = PartitionId { topic: topic.id, partition };
            judge(decided, entry.image).map_err(|finding| (finding, Some(of)))?;
        }
    }
    for step in entry.steps {
        joins(entry, step).map_err(|finding| (finding, Some(step.of)))?;
    }
    Ok(())
}

/// Checks that each new ISR member has the broker epoch that the leader proposed. Other invariants
/// check its log.
fn joins(entry: &Entry<'_>, step: &Step) -> Verdict {
    let (Some(before), Some(after)) = (&step.before, &step.after) else { return Ok(()) };
    let partition = entry.model.partitions.get(&step.of);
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
        let registered = entry.image.brokers().get(*member).map(|broker| broker.epoch);
        let proposed_in = leading.proposed_in.get(member).copied();
        demand!(
            proposed_in.is_none() || proposed_in == registered,
            ISR_RULES,
            "broker {member} joins the ISR with broker epoch {registered:?}, but the leader \
             proposed it with {proposed_in:?}"
        );
    }
    Ok(())
}

fn judge(decided: &Partition, image: &ClusterImage) -> Verdict {
    let Partition { replicas, isr, elr, leader, .. } = decided;
    for (name, some) in [("replicas", replicas), ("ISR", isr), ("ELR", elr)] {
        let distinct: BTreeSet<&BrokerId> = some.iter().collect();
        demand!(
            distinct.len() == some.len(),
            ISR_RULES,
            "duplicate broker in the {name}: {decided:?}"
        );
        let stranger = some.iter().find(|broker| !replicas.contains(broker));
        demand!(
            stranger.is_none(),
            ISR_RULES,
            "{stranger:?} in the {name} is not a replica: {decided:?}"
        );
    }
    let stranger = replicas.iter().find(|broker| image.brokers().get(**broker).is_none());
    demand!(stranger.is_none(), ISR_RULES, "{stranger:?} isn't registered: {decided:?}");
    let both = elr.iter().find(|broker| isr.contains(broker));
    demand!(both.is_none(), ISR_RULES, "{both:?} is in the ISR and in the ELR: {decided:?}");
    demand!(
        leader.is_none_or(|leader| isr.contains(&leader)),
        ISR_RULES,
        "the leader isn't in the ISR: {decided:?}"
    );
    if isr.len() > 1 {
        let out = isr.iter().find(|broker| !image.brokers().is_active(**broker));
        demand!(
            out.is_none(),
            ISR_RULES,
            "{out:?} is in the ISR but fenced or in controlled shutdown: {decided:?}"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::story::Story;

    #[test]
    fn fenced_broker_outside_the_isr_passes() {
        let mut story = Story::new();
        story.decide(&[1, 2], None).fence(3);
        assert_eq!(story.violated(), None);
    }

    #[test]
    fn joining_with_a_stale_broker_epoch_is_detected() {
        let mut story = Story::new();
        story.decide(&[1, 2], None).assign(1).append(1, 5).replicate(3).fetched(1, 3);
        story.propose(1, &[1, 2, 3]).register(3).decide(&[1, 2, 3], None);
        assert_eq!(story.violated(), Some(ISR_RULES));

        let mut story = Story::new();
        story.decide(&[1, 2], None).assign(1).append(1, 5).register(3).replicate(3).fetched(1, 3);
        story.propose(1, &[1, 2, 3]).decide(&[1, 2, 3], None);
        assert_eq!(story.violated(), None);

        let mut story = Story::new();
        story.decide(&[1, 2], None).assign(1).append(1, 5).replicate(3).fetched(1, 3);
        story.propose(1, &[1, 2, 3]).decide_and_register(&[1, 2, 3], 3);
        assert_eq!(story.violated(), None, "the broker registered again only after it joined");
    }

    #[test]
    fn stale_proposal_is_detected_despite_a_later_fetch() {
        let mut story = Story::new();
        story.decide(&[1, 2], None).assign(1).append(1, 5).replicate(3).fetched(1, 3);
        story.propose(1, &[1, 2, 3]).register(3).fetched(1, 3).decide(&[1, 2, 3], None);
        assert_eq!(story.violated(), Some(ISR_RULES));
    }

    #[test]
    fn fenced_broker_in_the_isr_is_detected() {
        let mut story = Story::new();
        story.fence(3);
        assert_eq!(story.violated(), Some(ISR_RULES));
    }
}
