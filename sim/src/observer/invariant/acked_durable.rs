//! `acked-durable`: a record acknowledged with acks=all stays on the leader and on every replica
//! that may become leader.
//!
//! The acknowledging leader must have the batch in its log. If the topic syncs every batch, it must
//! also be durable on all leader candidates by then. Afterwards every new leader must have it, as
//! must every running broker in the ISR or the ELR. Brokers that are down or not yet registered are
//! not checked. Only an unsafe election that `observer::losses` permits may lose it.
//!
//! This is the main guarantee of Kafka's replication.

use broker::observer::Event;
use replica::Acks;

use super::EventContext;
use crate::{
    observer::{
        model::Model,
        partition::{Partition, PartitionId},
    },
    property::{ACKED_DURABLE, Verdict, demand},
};

/// Checks an acknowledgement, and the log of a new leader.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { model, partition_id, broker, partition, replica, .. } = context;
    match context.event {
        Event::Acknowledged { end, acks: Acks::All, leader_epoch, .. } => {
            let batch = replica.log.before(*end);
            demand!(
                *end <= replica.log.end() && batch.is_none_or(|batch| batch.end == *end),
                ACKED_DURABLE,
                "broker {broker} acknowledges offsets before {end}, but no batch of its log \
                 ends there"
            );
            if !partition.is_epoch_valid(*leader_epoch) || !context.is_synced() {
                return Ok(());
            }
            // Check the controller's ISR, not the leader's: a follower may have lost its disk since
            // it fetched, and the leader learns of its removal late.
            for (member, other) in model.candidates(partition) {
                let synced_end = other.durable_end();
                demand!(
                    synced_end >= *end,
                    ACKED_DURABLE,
                    "broker {broker} acknowledges offsets before {end}, but broker {member} has \
                     synced only up to {synced_end}"
                );
            }
            Ok(())
        }
        Event::Assigned(assignment) if context.begins_to_lead() => {
            let (end, epoch) = (partition.acked_end, assignment.leader_epoch);
            let is_permitted = model.permits_loss(*partition_id, epoch);
            demand!(
                is_permitted || replica.log.has_prefix(&partition.committed, end),
                ACKED_DURABLE,
                "broker {broker} leads epoch {epoch} but lacks acknowledged records before \
                 offset {end}: its log ends at {}{}",
                replica.log.end(),
                diverging(context)
            );
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Checks every replica that may become leader.
pub(crate) fn check_candidates(model: &Model, _: PartitionId, partition: &Partition) -> Verdict {
    let end = partition.acked_end;
    for (broker, replica) in model.candidates(partition) {
        demand!(
            replica.log.has_prefix(&partition.committed, end),
            ACKED_DURABLE,
            "broker {broker} may become leader but lacks acknowledged records before offset \
             {end}: its log ends at {}",
            replica.log.end()
        );
    }
    Ok(())
}

/// Describes the first batch that diverges from the committed log, if there is one.
fn diverging(context: &EventContext<'_>) -> String {
    let common = context.replica.log.common_end(&context.partition.committed);
    let next = context.replica.log.beyond(common).next();
    next.map_or_else(String::new, |batch| format!(", and diverges at {batch}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{observer::fixture::Fixture, property::REPLICATION_QUORUM_SUPERSET};

    #[test]
    fn acknowledged_batch_survives_an_election() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().acknowledge(1, 5);
        fixture.kill(1).commit_isr(&[2, 3], Some(2)).assign(2).append(2, 1);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn leader_without_acknowledged_records_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate(2).fetched(1, 2).claim_high_watermark(1, 5);
        // The high watermark advanced without broker 3, which is in the ISR.
        assert_eq!(fixture.violated(), Some(REPLICATION_QUORUM_SUPERSET));

        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().acknowledge(1, 5);
        fixture.lose_power(2, 0).commit_isr(&[1, 2, 3], Some(2));
        fixture.opens(2).assign(2);
        assert_eq!(
            fixture.violated(),
            Some(ACKED_DURABLE),
            "broker 2 lost its log and was elected from the ISR"
        );
    }

    #[test]
    fn isr_member_that_lost_acknowledged_records_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().acknowledge(1, 5);
        fixture.lose_power(2, 0).opens(2);
        assert_eq!(fixture.violated(), None, "the broker has not registered again yet");
        fixture.register(2);
        assert_eq!(fixture.violated(), Some(ACKED_DURABLE));
    }

    #[test]
    fn last_known_leader_may_lose_records_only_after_enough_unclean_shutdowns() {
        for (stops, violated) in [(&[3][..], Some(ACKED_DURABLE)), (&[2, 3][..], None)] {
            let mut fixture = Fixture::new();
            fixture.append(1, 5).replicate_to_all().acknowledge(1, 5);
            for broker in stops {
                fixture.lose_power(*broker, 0);
            }
            // The ISR and the ELR are empty, and broker 3 is the last known leader.
            fixture.commit_last_known(3);
            fixture.opens(3).register(3).commit_isr(&[3], Some(3)).assign(3);
            assert_eq!(fixture.violated(), violated, "{stops:?} stopped");
        }
    }

    #[test]
    fn one_power_loss_may_lose_records_after_an_unclean_election_until_the_isr_expands() {
        for (has_joined, violated) in [(false, None), (true, Some(ACKED_DURABLE))] {
            let mut fixture = Fixture::new();
            fixture.append(1, 5).replicate_to_all().acknowledge(1, 5);
            fixture
                .commit_isr(&[1, 2], None)
                .kill(1)
                .request_unclean()
                .commit_isr(&[3], Some(3))
                .assign(3);
            if has_joined {
                fixture.fetched(3, 2).propose(3, &[2, 3]).commit_isr(&[2, 3], None).assign(3);
            }
            fixture.lose_power(3, 0).commit_last_known(3);
            fixture.opens(3).register(3).commit_isr(&[3], Some(3)).assign(3);
            assert_eq!(fixture.violated(), violated, "ISR expanded: {has_joined}");
        }
    }

    #[test]
    fn synced_topic_is_durable_on_all_replicas_when_acknowledged() {
        let mut fixture = Fixture::with_sync_per_batch();
        fixture.append(1, 5).sync(1, 5).replicate(2).sync(2, 5).replicate(3).sync(3, 5);
        assert_eq!(fixture.replicate_to_all().acknowledge(1, 5).violated(), None);

        let mut fixture = Fixture::with_sync_per_batch();
        fixture.append(1, 5).sync(1, 5).replicate(2).sync(2, 5).replicate(3);
        fixture.acknowledge(1, 5);
        assert_eq!(fixture.violated(), Some(ACKED_DURABLE), "broker 3 has not synced the batch");
    }

    #[test]
    fn follower_wiped_after_its_fetch_is_exempt_until_it_rejoins_the_isr() {
        let mut fixture = Fixture::with_sync_per_batch();
        fixture.append(1, 5).sync(1, 5);
        for follower in [2, 3] {
            fixture.replicate(follower).sync(follower, 5).fetched(1, follower);
        }
        // The leader handles the fetches late, and learns of broker 2's removal even later.
        fixture.wipe(2).opens(2).commit_isr(&[1, 3], None).register(2);
        fixture.claim_high_watermark(1, 5).acknowledge(1, 5);
        assert_eq!(fixture.violated(), None);

        fixture.fetched(1, 2).commit_isr(&[1, 2, 3], None);
        assert_eq!(fixture.violated(), Some(ACKED_DURABLE), "broker 2 rejoined with an empty log");
    }

    #[test]
    fn stale_leader_assignment_passes_after_topic_deletion() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2, 3], Some(3)).commit_isr(&[1, 2], Some(2)).assign(2);
        fixture
            .append(2, 5)
            .replicate(1)
            .fetched(2, 1)
            .claim_high_watermark(2, 5)
            .acknowledge(2, 5);
        fixture.delete_topic().assign_as(3, 3, 1);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn acknowledgement_beyond_the_log_end_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().acknowledge(1, 7);
        assert_eq!(fixture.violated(), Some(ACKED_DURABLE));
    }
}
