//! `safe-retention`: a leader deletes only committed records, none of an open transaction, and
//! deleted records never return.
//!
//! Planted bug `RetentionAboveHighWatermark`.

use broker::observer::Event;

use super::EventContext;
use crate::property::{SAFE_RETENTION, Verdict, demand};

/// Checks a new log start offset. A follower adopts its leader's, which may be above its own high
/// watermark.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { broker, replica, .. } = context;
    let Event::LogStartMoved { log_start_offset } = *context.event else { return Ok(()) };
    demand!(
        log_start_offset >= replica.log.start(),
        SAFE_RETENTION,
        "broker {broker} moves its log start offset back to {log_start_offset} from {}",
        replica.log.start()
    );
    let bound = match replica.leading() {
        Some(_) => replica.high_watermark,
        None => replica.high_watermark.max(replica.log.end()),
    };
    demand!(
        log_start_offset <= bound,
        SAFE_RETENTION,
        "broker {broker} deletes offsets before {log_start_offset}, but its high watermark is {}",
        replica.high_watermark
    );
    if let Some(unstable) = context.model.first_unstable_offset(context.partition_id) {
        // A mirror follows a source in which the transaction has ended.
        demand!(
            log_start_offset <= unstable.max(context.model.deleted_in_source(context.partition_id)),
            SAFE_RETENTION,
            "broker {broker} deletes offsets before {log_start_offset}, but a transaction is open \
             from {unstable}"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn deletion_of_committed_records_passes() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().delete_before(1, 5);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn decreasing_log_start_offset_is_detected() {
        let mut fixture = Fixture::new();
        fixture
            .append(1, 5)
            .append(1, 5)
            .replicate_to_all()
            .delete_before(1, 10)
            .delete_before(1, 5);
        assert_eq!(fixture.violated(), Some(SAFE_RETENTION));
    }

    #[test]
    fn damaged_replica_that_opens_with_a_lower_start_may_advance_from_there() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).append(1, 5).append(1, 5).replicate_to_all().delete_before(2, 10);
        fixture.kill(2).damage(2).start_repair(2).opens(2).delete_before(2, 5);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn deletion_above_the_high_watermark_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).append(1, 2).delete_before(1, 5);
        assert_eq!(fixture.violated(), Some(SAFE_RETENTION));
    }
}
