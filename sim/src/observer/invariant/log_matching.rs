//! `log-matching`: if two replicas have a batch with the same offset and leader epoch, their logs
//! are identical up to that batch. They also agree below the lower of their high watermarks.
//!
//! The model records each batch, with its predecessor, when a leader appends it. Every follower
//! must append the same batch after the same predecessor, so the logs agree by induction and each
//! event needs one lookup. Only compaction may remove the predecessor. A follower may also append
//! only batches that its current leader has: a fetch response from an earlier leader must be
//! discarded (KAFKA-13266; planted bug `AppendStaleFetchResponse`).
//!
//! Several leaders of a mirror may copy the same batch. `mirror-matches-source` checks such a batch
//! and its predecessor against the source, on every replica.
//!
//! This is Raft's log matching (Ongaro 2014, 3.5), which KIP-101, KIP-279 and KIP-320 brought to
//! Kafka.

use broker::observer::Event;
use protocol::Offset;

use super::EventContext;
use crate::{
    observer::log::BatchInfo,
    property::{LOG_MATCHING, Verdict, demand},
};

/// Checks an append, a new high watermark, and a recovered log.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    match context.event {
        Event::Appended { header, as_leader, .. } => {
            check_append(context, &context.batch_info(header), *as_leader)
        }
        // After an unclean election, another replica may have to truncate several times (KIP-279).
        // Until the last truncation, its old high watermark covers lost records.
        Event::HighWatermark { high_watermark, leader_epoch, .. }
            if context
                .partition
                .is_epoch_valid(context.replica.epoch_of(*high_watermark, *leader_epoch)) =>
        {
            check_below_high_watermark(context, *high_watermark)
        }
        Event::Opened { .. } => check_recovered(context),
        _ => Ok(()),
    }
}

fn check_append(context: &EventContext<'_>, batch: &BatchInfo, as_leader: bool) -> Verdict {
    let EventContext { broker, partition, replica, .. } = context;
    if context.is_mirrored(batch) {
        return if as_leader { Ok(()) } else { check_leader_has(context, batch) };
    }
    let known = partition.batches.get(batch);
    if as_leader {
        demand!(
            known.is_none(),
            LOG_MATCHING,
            "broker {broker} appends {batch} as leader, but a batch with that offset and epoch \
             already exists"
        );
        return Ok(());
    }
    let Some(known) = known else {
        demand!(
            false,
            LOG_MATCHING,
            "broker {broker} replicates {batch}, which no leader has appended"
        );
        return Ok(());
    };
    demand!(
        known.batch == *batch,
        LOG_MATCHING,
        "broker {broker} replicates {batch}, but the leader appended {}",
        known.batch
    );
    let before = replica.log.last().map(|last| (last.base, last.epoch));
    demand!(
        before.is_none()
            || known.previous.is_none()
            || before == known.previous
            || context.is_compacted(),
        LOG_MATCHING,
        "broker {broker} appends {batch} after {}, but its predecessor elsewhere is the batch at \
         {:?}",
        replica.log.last().map(ToString::to_string).unwrap_or_default(),
        known.previous
    );
    check_leader_has(context, batch)
}

fn check_leader_has(context: &EventContext<'_>, batch: &BatchInfo) -> Verdict {
    // A leader only ever deletes a prefix of its log.
    let leader = context.leader().filter(|leader| batch.end > leader.start());
    demand!(
        leader.is_none_or(|leader| leader.has(batch)),
        LOG_MATCHING,
        "broker {} replicates {batch}, which its current leader does not have",
        context.broker
    );
    Ok(())
}

/// Checks that the log below a replica's high watermark matches the committed log.
fn check_below_high_watermark(context: &EventContext<'_>, high_watermark: Offset) -> Verdict {
    let EventContext { broker, partition, replica, .. } = context;
    let end = high_watermark.min(partition.true_high_watermark());
    if let (Some(ours), Some(committed)) =
        (replica.log.before(end), partition.committed.before(end))
    {
        demand!(
            ours.agrees_with(committed),
            LOG_MATCHING,
            "broker {broker} has {ours} below its high watermark, but {committed} is committed"
        );
    }
    Ok(())
}

/// Checks that the recovered batches equal those that were appended. An unknown batch is allowed,
/// since a process may die before it reports an append.
fn check_recovered(context: &EventContext<'_>) -> Verdict {
    let Some(Ok(log)) = context.found.map(|found| &found.log) else { return Ok(()) };
    for batch in log.batches() {
        if let Some(known) = context.partition.batches.get(batch) {
            demand!(
                known.batch == *batch,
                LOG_MATCHING,
                "broker {} recovered {batch}, but {} was appended",
                context.broker,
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
    fn followers_with_the_leaders_batches_pass() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).append(1, 2).replicate_to_all();
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn batch_altered_in_replication_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).appends_as_follower(2, 0, 5, 0, 4711);
        assert_eq!(fixture.violated(), Some(LOG_MATCHING));
    }

    #[test]
    fn follower_may_replicate_a_compacted_log() {
        let mut fixture = Fixture::compacted();
        fixture.append(1, 5).append(1, 2).append(1, 1);
        fixture.appends_as_follower(2, 0, 5, 0, 4711).copies(2, 1, 2);
        assert_eq!(fixture.violated(), None);
        fixture.appends_as_follower(2, 8, 9, 0, 0);
        assert_eq!(fixture.violated(), Some(LOG_MATCHING), "no leader appended that batch");
    }

    #[test]
    fn batch_that_no_leader_appended_is_detected() {
        let mut fixture = Fixture::new();
        fixture.appends_as_follower(2, 0, 5, 0, 0);
        assert_eq!(fixture.violated(), Some(LOG_MATCHING));
    }

    #[test]
    fn batch_after_a_different_predecessor_is_detected() {
        let mut fixture = Fixture::new();
        // Broker 2 keeps broker 1's batch of epoch 0, and then appends broker 3's of epoch 1.
        fixture.append(1, 5).replicate(2);
        fixture.kill(1).commit_isr(&[2, 3], Some(3)).assign(3).assign(2);
        fixture.append(3, 5).append(3, 1).copies(2, 3, 1);
        assert_eq!(fixture.violated(), Some(LOG_MATCHING));
    }

    #[test]
    fn batch_that_the_current_leader_lacks_is_detected() {
        let mut fixture = Fixture::new();
        // Broker 3's fetch from broker 1 completes after broker 2 has become leader.
        fixture.append(1, 5).replicate_to_all().append(1, 2);
        fixture.commit_isr(&[2, 3], Some(2)).assign(2).assign(3).copies(3, 1, 1);
        assert_eq!(fixture.violated(), Some(LOG_MATCHING));
    }

    #[test]
    fn divergent_batch_below_the_high_watermark_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate(2);
        fixture.commit_isr(&[1, 3], Some(3)).assign(3).append(3, 5);
        fixture.assign(1).truncate(1, 0).copies(1, 3, 0).fetched(3, 1).claim_high_watermark(3, 5);
        fixture.follower_high_watermark(2, 5);
        assert_eq!(fixture.violated(), Some(LOG_MATCHING));
    }

    #[test]
    fn unclean_election_replaces_a_committed_log_that_ends_in_the_leaders_compaction_gap() {
        let mut fixture =
            Fixture::with(&[("min.insync.replicas", "1"), ("log.cleanup.policy", "compact")]);
        fixture.request_unclean().commit_isr(&[1], None).assign(1);
        fixture.append(1, 2).append(1, 2).append(1, 2).claim_high_watermark(1, 6);
        fixture.kill(1).compact(1, 1).commit_isr(&[2], Some(2)).assign(2);
        fixture.append(2, 3).claim_high_watermark(2, 3);
        fixture.opens(1).commit_isr(&[1], Some(1)).assign(1);
        fixture.assign(2).truncate(2, 0).follower_high_watermark(2, 0);
        fixture.copies(2, 1, 0).follower_high_watermark(2, 2);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn high_watermark_may_fall_but_not_rise_within_records_lost_by_an_unclean_election() {
        let mut fixture = Fixture::unclean_allowed();
        fixture.commit_isr(&[1], None).assign(1);
        fixture.append(1, 2).append(1, 2).append(1, 2).claim_high_watermark(1, 6);
        fixture
            .commit_isr(&[2], Some(2))
            .assign(2)
            .append(2, 3)
            .append(2, 3)
            .claim_high_watermark(2, 6);
        fixture.assign(1).truncate(1, 4).follower_high_watermark(1, 4);
        fixture.follower_high_watermark(1, 2);
        assert_eq!(fixture.violated(), None);
        fixture.follower_high_watermark(1, 4);
        assert_eq!(fixture.violated(), Some(LOG_MATCHING));
    }
}
