//! Compaction stays below the high watermark. A record above it may still be truncated, so it must
//! not supersede a committed one. Nor may a record of an open transaction, so compaction also stays
//! below the last stable offset. Detects the planted bug `CompactionAboveHighWatermark`.

use broker::observer::Event;

use super::EventContext;
use crate::property::{COMPACTION_KEEPS_LATEST, Verdict, demand};

pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { broker, replica, .. } = context;
    let Event::Compacted { end_offset } = *context.event else { return Ok(()) };
    demand!(
        end_offset <= replica.high_watermark,
        COMPACTION_KEEPS_LATEST,
        "broker {broker} compacts up to {end_offset}, but its high watermark is {}",
        replica.high_watermark
    );
    if let Some(unstable) = context.model.first_unstable_offset(context.partition_id) {
        demand!(
            end_offset <= unstable,
            COMPACTION_KEEPS_LATEST,
            "broker {broker} compacts up to {end_offset}, but a transaction is open from {unstable}"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn compaction_below_the_high_watermark_passes() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().append(1, 2).compact_log(1, 5);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn compaction_above_the_high_watermark_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).replicate_to_all().append(1, 2).compact_log(1, 7);
        assert_eq!(fixture.violated(), Some(COMPACTION_KEEPS_LATEST));
    }
}
