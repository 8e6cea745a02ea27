//! `replication-quorum-superset`: the current leader waits for every replica in the controller's
//! ISR.
//!
//! Its maximal ISR (committed plus proposed, KIP-497) contains the controller's ISR, and its high
//! watermark does not pass the fetch offset of any of those members in this epoch. It proposes only
//! replicas that have reached both the high watermark and the start of the epoch. This is
//! `ReplicationQuorumSuperset` in Vanlightly's TLA+ specification of KIP-966. Planted bugs
//! `ShrinkIsrBeforeCommit`, `HighWatermarkIgnoresPendingIsr` and `ExpandIsrBeforeEpochStart`.

use broker::observer::Event;
use protocol::{BrokerId, Offset};

use super::EventContext;
use crate::{
    observer::{
        model::Model,
        partition::{Partition, PartitionId},
        replica::LeaderState,
    },
    property::{REPLICATION_QUORUM_SUPERSET, Verdict, demand},
};

/// Checks a leader's new high watermark, and its ISR proposals.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { broker, partition, replica, .. } = context;
    let Some(leading) = replica.leading() else { return Ok(()) };
    match context.event {
        Event::HighWatermark { high_watermark, as_leader: true, leader_epoch } => {
            let decided = partition.decided.as_ref();
            let decided = decided.filter(|decided| decided.leader_epoch == *leader_epoch);
            for member in decided.iter().flat_map(|decided| &decided.isr) {
                let fetched = fetched(leading, *broker, *member);
                demand!(
                    member == broker || fetched.is_some_and(|end| end >= *high_watermark),
                    REPLICATION_QUORUM_SUPERSET,
                    "broker {broker} advances its high watermark to {high_watermark}, but \
                     broker {member} in the controller's ISR has fetched only up to {fetched:?}"
                );
            }
        }
        Event::IsrProposed { isr, .. } => {
            let bound = replica.high_watermark.max(leading.epoch_start);
            for member in isr.iter().filter(|member| !leading.isr.contains(member)) {
                let fetched = fetched(leading, *broker, *member);
                demand!(
                    fetched.is_some_and(|end| end >= bound),
                    REPLICATION_QUORUM_SUPERSET,
                    "broker {broker} proposes broker {member}, which has fetched up to \
                     {fetched:?}; its high watermark is {}, and its epoch starts at {}",
                    replica.high_watermark,
                    leading.epoch_start
                );
            }
        }
        _ => {}
    }
    Ok(())
}

fn fetched(leading: &LeaderState, leader: BrokerId, member: BrokerId) -> Option<Offset> {
    if leader == member {
        return None;
    }
    leading.fetched.get(&member).copied()
}

/// Checks that the leader's maximal ISR contains the controller's ISR.
pub(crate) fn check_leader(model: &Model, _: PartitionId, partition: &Partition) -> Verdict {
    let Some(decided) = &partition.decided else { return Ok(()) };
    let Some(leader) = decided.leader.filter(|leader| model.is_registered_process(*leader)) else {
        return Ok(());
    };
    let leading = partition.replicas.get(&leader).and_then(|replica| replica.leading());
    let Some(leading) = leading.filter(|leading| leading.leader_epoch == decided.leader_epoch)
    else {
        return Ok(());
    };
    for member in &decided.isr {
        demand!(
            leading.is_in_maximal_isr(*member),
            REPLICATION_QUORUM_SUPERSET,
            "broker {member} is in the controller's ISR, but leader {leader} has ISR {:?} and \
             has proposed {:?}",
            leading.isr,
            leading.proposed
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn leader_that_waits_for_proposed_replicas_passes() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).assign(1);
        fixture.append(1, 5).replicate_to_all().propose(1, &[1, 2, 3]).commit_isr(&[1, 2, 3], None);
        fixture.append(1, 1).replicate_to_all();
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn leader_that_ignores_an_isr_member_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).assign(1).append(1, 5).replicate_to_all();
        // The leader ignores its proposal of broker 3, which the controller has accepted.
        fixture.propose(1, &[1, 2, 3]).commit_isr(&[1, 2, 3], None);
        fixture.append(1, 1).replicate(2).fetched(1, 2).claim_high_watermark(1, 6);
        assert_eq!(fixture.violated(), Some(REPLICATION_QUORUM_SUPERSET));
    }

    #[test]
    fn isr_member_that_was_never_proposed_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).assign(1).append(1, 5).replicate_to_all();
        fixture.commit_isr(&[1, 2, 3], None);
        assert_eq!(fixture.violated(), Some(REPLICATION_QUORUM_SUPERSET));
    }

    #[test]
    fn proposal_of_a_replica_below_the_epoch_start_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().append(1, 1).replicate(2);
        fixture.commit_isr(&[2], Some(2)).assign(2).fetched(2, 3).propose(2, &[2, 3]);
        assert_eq!(
            fixture.violated(),
            Some(REPLICATION_QUORUM_SUPERSET),
            "broker 3 ends at 5, and the epoch starts at 6"
        );
    }
}
