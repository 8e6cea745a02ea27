//! `recovered-log-valid` and `synced-data-durable`, checked on the disk whenever a replica is
//! opened.
//!
//! `recovered-log-valid`: every batch is intact, the log ends where the broker reports, it is a
//! prefix of the written log, and a process crash has lost no committed batch.
//! `synced-data-durable`: data reported as synced survives a power loss, unless the broker was
//! about to truncate it.
//!
//! A disk with injected damage is not checked. Planted bugs `RecoveryTrustsFileLength` and
//! `RecoveryPointAheadOfSync`.

use broker::observer::Event;
use protocol::Offset;

use super::{EventContext, truncation_discipline::is_copied_again};
use crate::{
    observer::log::Log,
    property::{RECOVERED_LOG_VALID, SYNCED_DATA_DURABLE, Verdict, demand},
};

/// Checks the log of an opened replica, and the offset of a reported sync.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { broker, replica, .. } = context;
    match *context.event {
        Event::Opened { log_start_offset, log_end_offset, .. } => {
            check_opened(context, log_start_offset, log_end_offset)
        }
        Event::Synced { synced_end } => {
            demand!(
                synced_end <= replica.log.end(),
                SYNCED_DATA_DURABLE,
                "broker {broker} reports a sync up to {synced_end}, but its log ends at {}",
                replica.log.end()
            );
            Ok(())
        }
        _ => Ok(()),
    }
}

fn check_opened(context: &EventContext<'_>, start: Offset, end: Offset) -> Verdict {
    let EventContext { model, broker, .. } = context;
    let Some(found) = context.found else { return Ok(()) };
    if !model.is_disk_intact(*broker) {
        return Ok(());
    }
    let log = match &found.log {
        // If no segment has survived, only the checkpoint of log start offsets places the log.
        Ok(log) if *log == Log::default() => &Log::empty_at(start),
        Ok(log) => log,
        Err(fault) => {
            demand!(false, RECOVERED_LOG_VALID, "broker {broker} opens an invalid log: {fault}");
            return Ok(());
        }
    };
    demand!(
        log.end() == end,
        RECOVERED_LOG_VALID,
        "broker {broker} opens a log with end offset {end}, but on disk it ends at {}",
        log.end()
    );
    check_survivors(context, log)
}

/// Compares the recovered log with the log before the restart.
fn check_survivors(context: &EventContext<'_>, log: &Log) -> Verdict {
    let EventContext { broker, partition, replica, .. } = context;
    let (before, synced_end) = (&replica.log, replica.synced_end);
    let starts = partition.replicas.values().map(|replica| replica.log.start());
    let deleted_end =
        starts.max().unwrap_or_default().max(before.start()).max(partition.tiered_end_max);
    demand!(
        context.may_lose_prefix() || log.start() <= deleted_end,
        RECOVERED_LOG_VALID,
        "broker {broker} opens a log that starts at {}, but only offsets before {deleted_end} \
         were deleted",
        log.start()
    );

    // Compaction may remove any batch but the last.
    let first = if context.is_compacted() { log.end() } else { log.start() };
    let missing = before
        .batches()
        .find(|batch| batch.end > first && !log.has(batch) && !replica.is_unsplit(batch));
    let Some(missing) = missing else { return Ok(()) };
    demand!(
        missing.end > synced_end,
        SYNCED_DATA_DURABLE,
        "broker {broker} had synced up to offset {synced_end}, but {missing} is missing"
    );

    // A process may die between truncating and reporting it. It never truncates committed batches,
    // unless other replicas have deleted them, or `safe-truncation` allows it.
    let must_survive = partition.committed.has(missing)
        && missing.end > deleted_end
        && !(replica.is_discarding && context.may_discard_log())
        && !replica
            .truncates_as
            .as_ref()
            .is_some_and(|role| is_copied_again(context, role, missing.base));
    demand!(
        replica.power_lost || partition.losses.is_election_pending() || !must_survive,
        RECOVERED_LOG_VALID,
        "broker {broker} lost the committed {missing} in a process crash, without a power loss"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn power_loss_may_lose_unsynced_batches() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).append(1, 2).append(1, 1).sync(1, 5).lose_power(1, 7).opens(1);
        assert_eq!(fixture.violated(), None);
        assert_eq!(fixture.reached("a power loss takes records"), 1);
    }

    #[test]
    fn power_loss_may_not_lose_a_prefix() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).append(1, 2).lose_power(1, 7).lose_prefix(1, 5).opens(1);
        assert_eq!(fixture.violated(), Some(RECOVERED_LOG_VALID));
    }

    #[test]
    fn power_loss_may_not_lose_synced_batches() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).append(1, 2).sync(1, 7).lose_power(1, 5).opens(1);
        assert_eq!(fixture.violated(), Some(SYNCED_DATA_DURABLE));
    }

    #[test]
    fn removed_replica_that_is_elected_may_lack_its_log_until_it_leads() {
        for (has_led, violated) in [(false, None), (true, Some(SYNCED_DATA_DURABLE))] {
            let mut fixture = Fixture::unclean_allowed();
            fixture.append(1, 5).replicate_to_all().sync(3, 5);
            fixture.remove_and_add_last_replica();
            fixture.kill(1).kill(2).commit_isr(&[3], Some(3));
            if has_led {
                fixture.assign(3);
            }

            fixture.kill(3).lose_suffix(3, 0).opens(3);
            assert_eq!(fixture.violated(), violated);
        }
    }

    #[test]
    fn crash_during_truncation_may_lose_synced_batches() {
        for left in [5, 7] {
            let mut fixture = Fixture::new();
            fixture.append(1, 5).append(1, 2).sync(1, 7).begin_truncation(1, 5);
            fixture.kill(1).lose_suffix(1, left).opens(1);
            assert_eq!(fixture.violated(), None, "the log ends at {left} after the crash");
        }
        let mut fixture = Fixture::new();
        fixture.append(1, 3).append(1, 2).append(1, 2).sync(1, 7).begin_truncation(1, 5);
        fixture.lose_power(1, 3).opens(1);
        assert_eq!(fixture.violated(), Some(SYNCED_DATA_DURABLE), "offsets before 5 must survive");
    }

    #[test]
    fn crash_during_truncation_may_lose_only_the_segment_that_was_not_split() {
        for (left, violated) in [(3, None), (0, Some(SYNCED_DATA_DURABLE))] {
            let mut fixture = Fixture::new();
            fixture.append(1, 3).append(1, 2).replicate_to_all().append(1, 2).sync(1, 7);
            fixture.commit_isr(&[2, 3], Some(2)).assign(2).assign(1);

            fixture.begin_truncation(1, 5).trash_segment_on_full_disk(1, 3);
            fixture.kill(1).lose_suffix(1, left).opens(1);
            assert_eq!(fixture.violated(), violated, "the log ends at {left} after the crash");
        }
    }

    #[test]
    fn crash_during_truncation_may_not_lose_committed_batches() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().begin_truncation(1, 0);
        fixture.kill(1).lose_suffix(1, 0).opens(1);
        assert_eq!(fixture.violated(), Some(RECOVERED_LOG_VALID));
    }

    #[test]
    fn crash_while_restarting_at_the_leaders_log_start_may_lose_deleted_batches() {
        for (deleted, violated) in [(9, None), (5, Some(RECOVERED_LOG_VALID))] {
            let mut fixture = Fixture::new();
            fixture.append(1, 5).append(1, 2).replicate_to_all().kill(3);
            fixture.append(1, 2).replicate(2).commit_isr(&[1, 2], None).assign(1).fetched(1, 2);
            fixture.claim_high_watermark(1, 9).delete_before(1, deleted);
            fixture.opens(3).assign(3).begin_truncation(3, 0).kill(3).lose_suffix(3, 5).opens(3);
            assert_eq!(fixture.violated(), violated, "the leader's log starts at {deleted}");
        }
    }

    #[test]
    fn crash_may_interrupt_the_discarding_of_a_compacted_log_only_outside_the_isr() {
        for (isr, violated) in [(&[1, 2][..], None), (&[1, 2, 3], Some(RECOVERED_LOG_VALID))] {
            let mut fixture = Fixture::compacted();
            fixture.append(1, 5).replicate_to_all().commit_isr(isr, None);
            fixture.begin_truncation(3, 0).kill(3).lose_suffix(3, 0).opens(3);
            assert_eq!(fixture.violated(), violated);
        }
    }

    #[test]
    fn process_crash_may_not_lose_committed_batches() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().kill(1).lose_suffix(1, 0).opens(1);
        assert_eq!(fixture.violated(), Some(RECOVERED_LOG_VALID));
    }

    #[test]
    fn compaction_may_remove_any_batch_but_the_last() {
        let compacted = |index| {
            let mut fixture = Fixture::compacted();
            fixture.append(1, 5).append(1, 2).append(1, 1).replicate_to_all();
            fixture.kill(1).compact(1, index).opens(1);
            fixture.violated()
        };
        assert_eq!(
            (compacted(0), compacted(1), compacted(2)),
            (None, None, Some(RECOVERED_LOG_VALID))
        );
    }

    #[test]
    fn log_shorter_than_reported_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).lose_power(1, 0).opens_with(1, 5);
        assert_eq!(fixture.violated(), Some(RECOVERED_LOG_VALID));
    }

    #[test]
    fn torn_batch_is_detected_unless_the_disk_was_damaged() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).lose_power(1, 5).opens_torn(1);
        assert_eq!(fixture.violated(), Some(RECOVERED_LOG_VALID));

        let mut fixture = Fixture::new();
        fixture.append(1, 5).lose_power(1, 5).damage(1).opens_torn(1);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn sync_beyond_the_log_end_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).sync(1, 6);
        assert_eq!(fixture.violated(), Some(SYNCED_DATA_DURABLE));
    }
}
