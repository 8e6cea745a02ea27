//! `leader-completeness`: the leader has every record that was ever committed, and so has every
//! running broker in the ISR or the ELR (KIP-966).
//!
//! A record is committed once any leader's high watermark has passed it, whether or not it was
//! acknowledged. This is Raft's leader completeness (Ongaro 2014, 3.4). Planted bugs
//! `TruncateToHighWatermark`, `LastReplicaCommitsAlone`, `StaleBrokerEpochJoinsIsr` and
//! `ExpandIsrBeforeEpochStart`.

use broker::observer::Event;

use super::EventContext;
use crate::{
    observer::{
        model::Model,
        partition::{Partition, PartitionId},
    },
    property::{LEADER_COMPLETENESS, Verdict, demand},
};

/// Checks a leader when it takes over, and when it advances the high watermark.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { model, partition_id, broker, partition, replica, .. } = context;
    let end = partition.true_high_watermark();
    let has_everything = || replica.log.has_prefix(&partition.committed, end);
    match context.event {
        Event::Assigned(assignment) if context.begins_to_lead() => {
            let epoch = assignment.leader_epoch;
            let is_permitted = model.permits_loss(*partition_id, epoch);
            demand!(
                is_permitted || has_everything(),
                LEADER_COMPLETENESS,
                "broker {broker} leads epoch {epoch}, but its log, which ends at {}, lacks \
                 committed records before offset {end}",
                replica.log.end()
            );
        }
        Event::HighWatermark { high_watermark, as_leader: true, leader_epoch } => {
            let commits = *high_watermark > end && partition.is_epoch_valid(*leader_epoch);
            demand!(
                !commits || partition.losses.is_election_pending() || has_everything(),
                LEADER_COMPLETENESS,
                "broker {broker}, leading epoch {leader_epoch}, commits offsets before \
                 {high_watermark} but lacks committed records before {end}"
            );
        }
        _ => {}
    }
    Ok(())
}

/// Checks every replica that may become leader.
pub(crate) fn check_candidates(model: &Model, _: PartitionId, partition: &Partition) -> Verdict {
    let end = partition.true_high_watermark();
    for (broker, replica) in model.candidates(partition) {
        demand!(
            replica.log.has_prefix(&partition.committed, end),
            LEADER_COMPLETENESS,
            "broker {broker} may become leader, but its log, which ends at {}, lacks committed \
             records before offset {end}",
            replica.log.end()
        );
        let start = replica.log.start();
        let absent = partition.committed.before(start).filter(|batch| batch.end == start);
        if let Some(known) = absent.and_then(|batch| partition.batches.get(batch)) {
            demand!(
                known.is_deleted || start <= partition.tiered_end_max,
                LEADER_COMPLETENESS,
                "broker {broker} may become leader, but its log starts after the committed {}, \
                 which is neither deleted nor tiered",
                known.batch
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn lagging_replica_outside_the_isr_passes() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).assign(1);
        fixture.append(1, 5).replicate(2).fetched(1, 2).claim_high_watermark(1, 5);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn isr_member_without_committed_records_is_detected() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).assign(1);
        fixture.append(1, 5).replicate(2).fetched(1, 2).claim_high_watermark(1, 5);
        // KAFKA-7128: the controller adds broker 3 to the ISR although it lags.
        fixture.commit_isr(&[1, 2, 3], None);
        assert_eq!(fixture.violated(), Some(LEADER_COMPLETENESS));
    }

    #[test]
    fn isr_member_may_lack_only_deleted_records() {
        for (is_deleted, violated) in [(true, None), (false, Some(LEADER_COMPLETENESS))] {
            let mut fixture = Fixture::new();
            fixture.commit_isr(&[1, 2], None).assign(1);
            fixture.append(1, 5).replicate(2).fetched(1, 2).claim_high_watermark(1, 5);
            if is_deleted {
                fixture.delete_before(1, 5);
            }
            fixture.truncate(3, 5).fetched(1, 3).propose(1, &[1, 2, 3]);
            fixture.commit_isr(&[1, 2, 3], None);
            assert_eq!(fixture.violated(), violated);
        }
    }

    #[test]
    fn unclean_election_may_lose_committed_records() {
        let mut fixture = Fixture::unclean_allowed();
        fixture.commit_isr(&[1, 2], None).assign(1);
        fixture.append(1, 5).replicate(2).fetched(1, 2).claim_high_watermark(1, 5);
        fixture.kill(1).kill(2).commit_isr(&[3], Some(3)).assign(3);
        fixture.append(3, 2).claim_high_watermark(3, 2);
        assert_eq!(fixture.violated(), None);
        assert_eq!(fixture.reached("an election loses committed records"), 1);
    }

    #[test]
    fn unclean_election_may_lose_the_offsets_of_deleted_records() {
        let mut fixture = Fixture::unclean_allowed();
        fixture.commit_isr(&[1, 2], None).assign(1);
        fixture.append(1, 5).replicate(2).fetched(1, 2).claim_high_watermark(1, 5);
        fixture.delete_before(1, 5).delete_before(2, 5);

        // Broker 2 is elected without a batch, so the committed log restarts at offset 5.
        fixture.commit_isr(&[1], None).assign(1).append(1, 2).claim_high_watermark(1, 7);
        fixture.kill(1).commit_isr(&[2], Some(2)).assign(2);

        // The log of broker 3 ends before that start.
        fixture.kill(2).commit_isr(&[3], Some(3)).assign(3);
        fixture.append(3, 2).claim_high_watermark(3, 2);
        assert_eq!(fixture.violated(), None);
        assert_eq!(fixture.reached("an election loses committed records"), 2);
    }
}
