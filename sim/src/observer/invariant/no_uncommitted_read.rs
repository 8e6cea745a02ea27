//! `no-uncommitted-read`: consumers receive only committed records, so the record at an offset
//! never changes.
//!
//! A read must end at or below both the replica's high watermark and the true one, and must match
//! the committed log.

use broker::observer::Event;

use super::EventContext;
use crate::property::{NO_UNCOMMITTED_READ, Verdict, demand};

/// Checks a read by a consumer.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { broker, partition, replica, .. } = context;
    let Event::Served { from, up_to, leader_epoch } = *context.event else { return Ok(()) };
    if from >= up_to {
        return Ok(());
    }
    demand!(
        up_to <= replica.high_watermark,
        NO_UNCOMMITTED_READ,
        "broker {broker} serves a consumer up to offset {up_to}, but its high watermark is {}",
        replica.high_watermark
    );
    // A leader deposed by an unclean election cannot know that its records are lost.
    if !partition.is_epoch_valid(leader_epoch) || partition.losses.is_election_pending() {
        return Ok(());
    }
    let end = partition.true_high_watermark();
    demand!(
        up_to <= end,
        NO_UNCOMMITTED_READ,
        "broker {broker} serves a consumer up to offset {up_to}, but only offsets before {end} \
         are committed"
    );
    if let (Some(read), Some(committed)) =
        (replica.log.before(up_to), partition.committed.before(up_to))
    {
        demand!(
            read == committed,
            NO_UNCOMMITTED_READ,
            "broker {broker} serves {read} to a consumer, but {committed} is committed"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn read_of_committed_records_passes() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().serve(1, 0, 5).append(1, 1).serve(1, 5, 5);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn read_beyond_the_high_watermark_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().append(1, 1).serve(1, 0, 6);
        assert_eq!(fixture.violated(), Some(NO_UNCOMMITTED_READ));
    }

    #[test]
    fn read_beyond_the_true_high_watermark_is_detected() {
        let mut fixture = Fixture::new();
        // KAFKA-14704: the follower adopts the leader's high watermark before it has truncated.
        fixture.append(1, 5).replicate(2).follower_high_watermark(2, 5).serve(2, 0, 5);
        assert_eq!(fixture.violated(), Some(NO_UNCOMMITTED_READ));
    }
}
