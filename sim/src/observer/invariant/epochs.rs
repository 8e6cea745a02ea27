//! `epochs-increase`: every change of a partition increments its partition epoch, and every leader
//! change its leader epoch. Broker epochs increase and are unique per registration. Producer id
//! blocks do not overlap.
//!
//! The observer computes the expected values from the records itself. Planted bugs
//! `AppliedIndexWrittenSeparately` and `RestartedBrokerKeepsRegistration`.

use std::collections::BTreeMap;

use metadata::MetadataRecord;
use protocol::{BrokerEpoch, BrokerId};

use super::Entry;
use crate::{
    observer::{model::Model, partition::PartitionId},
    property::{EPOCHS_INCREASE, Finding, Verdict, demand},
};

/// Checks an entry and the resulting image.
pub(crate) fn check(entry: &Entry<'_>) -> Result<(), (Finding, Option<PartitionId>)> {
    check_broker_epochs(entry)
        .and_then(|()| check_producer_ids(entry))
        .map_err(|finding| (finding, None))?;
    for step in entry.steps {
        let last = entry.steps.iter().rev().find(|last| last.partition_id == step.partition_id);
        let expected = last.and_then(|last| last.after.as_ref());
        let actual =
            entry.image.topics().partition(step.partition_id.topic, step.partition_id.partition);
        let verdict = || {
            demand!(
                actual == expected,
                EPOCHS_INCREASE,
                "the records yield {expected:?}, but the image has {actual:?}"
            );
            Ok(())
        };
        verdict().map_err(|finding| (finding, Some(step.partition_id)))?;
    }
    Ok(())
}

/// Checks that a broker that starts serving has a newer broker epoch than its previous process.
/// Planted bug `RestartedBrokerKeepsRegistration`.
pub(crate) fn check_serving(model: &Model, broker: BrokerId) -> Verdict {
    // An operator may have unregistered the broker since it was unfenced. It learns that only from
    // its next heartbeat.
    let epoch = model.quorum.broker_epochs.get(&broker).copied();
    let before = model.machines.get(&broker).map(|machine| machine.epoch_at_end);
    demand!(
        epoch > before,
        EPOCHS_INCREASE,
        "broker {broker} serves with broker epoch {}, which belongs to a previous process",
        epoch.unwrap_or_default()
    );
    Ok(())
}

fn check_broker_epochs(entry: &Entry<'_>) -> Verdict {
    let mut last: BrokerEpoch = entry.model.quorum.last_broker_epoch;
    let known = entry.model.quorum.image.brokers().iter();
    let mut known: BTreeMap<_, _> =
        known.map(|known| (known.id, (known.epoch, known.incarnation_id))).collect();
    for record in entry.records {
        let MetadataRecord::RegisterBroker(record) = record else { continue };
        let registration = (record.broker_epoch, record.incarnation_id);
        // A retried registration keeps its epoch, even within one entry.
        let is_retry = known.insert(record.broker_id, registration) == Some(registration);
        demand!(
            record.broker_epoch > last || is_retry,
            EPOCHS_INCREASE,
            "broker {} gets broker epoch {}, but {last} was already assigned",
            record.broker_id,
            record.broker_epoch
        );
        last = last.max(record.broker_epoch);
    }
    Ok(())
}

fn check_producer_ids(entry: &Entry<'_>) -> Verdict {
    let mut next = entry.model.quorum.image.next_producer_id();
    for record in entry.records {
        let MetadataRecord::ProducerIds(record) = record else { continue };
        demand!(
            record.next_producer_id > next,
            EPOCHS_INCREASE,
            "broker {} gets a producer id block that ends at {}, but ids below {next} are \
             allocated",
            record.broker_id,
            record.next_producer_id
        );
        next = record.next_producer_id;
    }
    let actual = entry.image.next_producer_id();
    demand!(
        actual == next,
        EPOCHS_INCREASE,
        "the records yield next producer id {next}, but the image has {actual}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn changes_that_increment_their_epochs_pass() {
        let mut fixture = Fixture::new();
        fixture
            .commit_isr(&[1, 2], None)
            .commit_isr(&[1, 2], Some(2))
            .register(3)
            .take_producer_ids(1_000);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn change_applied_twice_is_detected() {
        let mut fixture = Fixture::new();
        fixture.apply_change_twice(&[1, 2]);
        assert_eq!(fixture.violated(), Some(EPOCHS_INCREASE));
    }

    #[test]
    fn reused_broker_epoch_is_detected() {
        let mut fixture = Fixture::new();
        fixture.register_with(4, 3);
        assert_eq!(fixture.violated(), Some(EPOCHS_INCREASE));
    }

    #[test]
    fn retried_registration_in_one_entry_passes() {
        let mut fixture = Fixture::new();
        fixture.register_twice(3);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn reused_producer_id_block_is_detected() {
        let mut fixture = Fixture::new();
        fixture.take_producer_ids(1_000).take_producer_ids(1_000);
        assert_eq!(fixture.violated(), Some(EPOCHS_INCREASE));
    }

    #[test]
    fn restart_without_a_new_broker_epoch_is_detected() {
        let mut fixture = Fixture::new();
        fixture.serves(1).kill(1).opens(1).register(1).serves(1);
        assert_eq!(fixture.violated(), None);
        fixture.kill(1).opens(1).serves(1);
        assert_eq!(fixture.violated(), Some(EPOCHS_INCREASE));
    }

    #[test]
    fn epoch_of_an_unregistered_broker_is_valid_only_for_the_process_that_got_it() {
        let mut fixture = Fixture::new();
        fixture.commit_isr(&[1, 2], None).unregister(3).serves(3);
        assert_eq!(fixture.violated(), None);

        fixture.kill(3).opens(3).serves(3);
        assert_eq!(fixture.violated(), Some(EPOCHS_INCREASE));
    }
}
