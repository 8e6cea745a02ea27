//! `valid-acknowledgement`: a leader acknowledges a batch only in the epoch in which it appended it,
//! since another leader may have replaced the batch in between. In a synced topic, no follower's
//! fetch offset covers a record that is not synced; with `flush.messages=1`, no acks=1 response does.
//!
//! A mistake here loses a record only together with a second rare event, so `acked-durable` would
//! seldom see it.

use broker::observer::Event;
use protocol::{BrokerEpoch, BrokerId, Offset};
use replica::Acks;

use super::EventContext;
use crate::{
    observer::{
        model::Model,
        partition::PartitionId,
        replica::{Replica, Role},
    },
    property::{VALID_ACKNOWLEDGEMENT, Verdict, demand},
};

/// Checks a leader's acknowledgement.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { broker, replica, .. } = context;
    let Event::Acknowledged { end, acks, leader_epoch, .. } = *context.event else { return Ok(()) };
    let current = replica.leading().map(|leading| leading.leader_epoch);
    demand!(
        current == Some(leader_epoch),
        VALID_ACKNOWLEDGEMENT,
        "broker {broker} acknowledges an append of epoch {leader_epoch}, but leads {current:?}"
    );

    let topic = context.model.topics.get(&context.partition_id.topic);
    let must_be_synced =
        acks == Acks::Leader && topic.is_some_and(|topic| topic.is_leader_ack_synced);
    demand!(
        !must_be_synced || end <= synced_or_deleted_end(replica),
        VALID_ACKNOWLEDGEMENT,
        "broker {broker} acknowledges offsets before {end}, but has synced only up to {}",
        replica.synced_end
    );
    Ok(())
}

/// Checks a fetch that `leader` has accepted from a follower's current process, in its current epoch.
pub(crate) fn check_fetch(
    model: &Model,
    partition_id: PartitionId,
    leader: BrokerId,
    (follower, broker_epoch): (BrokerId, BrokerEpoch),
    fetch_offset: Offset,
) -> Verdict {
    let is_synced = model.topics.get(&partition_id.topic).is_some_and(|topic| topic.is_synced);
    let Some(partition) = model.partitions.get(&partition_id).filter(|_| is_synced) else {
        return Ok(());
    };
    let leading = partition.replicas.get(&leader).and_then(Replica::leading);
    let (Some(leading), Some(replica)) = (leading, partition.replicas.get(&follower)) else {
        return Ok(());
    };
    let registered = model.quorum.image.brokers().get(follower).map(|broker| broker.epoch);
    let is_current = registered == Some(broker_epoch)
        && model.is_registered_process(follower)
        && matches!(replica.role, Role::Follower { leader_epoch, .. } if leader_epoch == leading.leader_epoch);
    // A fetch offset beyond the log is from before a truncation.
    demand!(
        !is_current
            || fetch_offset <= synced_or_deleted_end(replica)
            || fetch_offset > replica.log.end(),
        VALID_ACKNOWLEDGEMENT,
        "broker {follower} fetches from offset {fetch_offset}, but has synced only up to {}",
        replica.synced_end
    );
    Ok(())
}

fn synced_or_deleted_end(replica: &Replica) -> Offset {
    replica.durable_end().max(replica.log.start())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn acknowledgement_must_be_in_the_epoch_of_the_append() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).commit_isr(&[1, 2, 3], Some(1)).assign(1);
        assert_eq!(fixture.acknowledge_alone(1, 5, 1).violated(), None);
        assert_eq!(fixture.acknowledge_alone(1, 5, 0).violated(), Some(VALID_ACKNOWLEDGEMENT));
    }

    #[test]
    fn leader_must_sync_before_it_acknowledges_alone() {
        let mut fixture = Fixture::with_sync_per_batch();
        assert_eq!(fixture.append(1, 5).sync(1, 5).acknowledge_alone(1, 5, 0).violated(), None);
        fixture.append(1, 5).acknowledge_alone(1, 10, 0);
        assert_eq!(fixture.violated(), Some(VALID_ACKNOWLEDGEMENT));
    }

    #[test]
    fn follower_must_sync_before_it_fetches() {
        let mut fixture = Fixture::with_sync_per_batch();
        assert_eq!(fixture.append(1, 5).replicate(2).sync(2, 5).fetched(1, 2).violated(), None);
        assert_eq!(fixture.replicate(3).fetched(1, 3).violated(), Some(VALID_ACKNOWLEDGEMENT));
    }
}
