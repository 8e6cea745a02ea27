//! `synced-data-durable` and `index-matches-log`, checked on the device whenever a replica reports
//! a sync.
//!
//! Every batch before the synced offset must survive a power loss at that instant, and the index
//! entries of closed segments must point to the right batches. This finds a defect before a power
//! loss or a read exposes it. An invalid batch on an undamaged device was either not synced or
//! replicated corrupt (planted bug `FollowerSkipsCrcCheck`). Planted bugs
//! `RecoveryPointAheadOfSync` (KAFKA-10101) and `IndexNotTruncated`.

use broker::observer::Event;

use super::EventContext;
use crate::property::{INDEX_MATCHES_LOG, SYNCED_DATA_DURABLE, Verdict, demand};

/// Checks the device's contents at a `Synced` event.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { model, broker, replica, .. } = context;
    let (Event::Synced { synced_end }, Some(found)) = (context.event, context.found) else {
        return Ok(());
    };
    if !model.is_disk_intact(*broker) || context.is_compacted() {
        return Ok(());
    }
    let log = match &found.log {
        Ok(log) => log,
        Err(fault) => {
            demand!(
                false,
                SYNCED_DATA_DURABLE,
                "broker {broker} reports a sync, but the durable log is invalid: {fault}"
            );
            return Ok(());
        }
    };
    let newly_synced =
        replica.log.beyond(replica.synced_end).take_while(|batch| batch.end <= *synced_end);
    for batch in newly_synced {
        demand!(
            log.has(batch),
            SYNCED_DATA_DURABLE,
            "broker {broker} reports a sync up to {synced_end}, but {batch} is not durable"
        );
    }
    demand!(
        found.bad_entry.is_none(),
        INDEX_MATCHES_LOG,
        "broker {broker}: {}",
        found.bad_entry.as_deref().unwrap_or_default()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn sync_of_durable_batches_passes() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).append(1, 2).sync_with(1, 5, 5).sync_with(1, 5, 7);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn reported_sync_of_non_durable_batches_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).append(1, 2).sync_with(1, 7, 5);
        assert_eq!(fixture.violated(), Some(SYNCED_DATA_DURABLE));
    }

    #[test]
    fn damaged_device_is_not_checked() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).append(1, 2).damage(1).sync_with(1, 7, 5);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn wrong_index_entry_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).sync_with_bad_index(1, 5);
        assert_eq!(fixture.violated(), Some(INDEX_MATCHES_LOG));
    }
}
