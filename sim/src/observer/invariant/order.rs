//! `log-order`: a log's offsets have no gaps, except those of compaction, and the batches of an
//! idempotent producer appear once and in sequence order.
//!
//! Planted bugs `OnlyLastProducerBatchCached` and `ProducerStateNotRebuilt`.

use broker::observer::Event;

use super::EventContext;
use crate::{
    observer::log::BatchInfo,
    property::{LOG_ORDER, Verdict, demand},
};

/// Checks an appended batch.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { broker, replica, .. } = context;
    let Event::Appended { header, as_leader, .. } = *context.event else { return Ok(()) };
    let batch = context.batch_info(header);
    let end = replica.log.end();
    let is_mirrored = context.is_mirrored(&batch);
    let is_copy = is_mirrored || !as_leader;
    let is_dense = batch.base == end || (batch.base > end && context.is_compacted() && is_copy);
    // An empty follower starts at the leader's log start offset.
    let begins = replica.log.last().is_none() && batch.base >= end && !as_leader;
    demand!(
        is_dense || begins,
        LOG_ORDER,
        "broker {broker} appends {batch} to a log that ends at {end}"
    );
    // The observer of a mirror's source has checked the sequences.
    if !batch.has_sequence() || context.is_compacted() || is_mirrored {
        return Ok(());
    }
    let Some(last) = last_of_producer(context, &batch) else { return Ok(()) };
    demand!(
        batch.producer_epoch >= last.producer_epoch,
        LOG_ORDER,
        "broker {broker} appends {batch} of producer {} with producer epoch {} after {last} with \
         producer epoch {}",
        batch.producer,
        batch.producer_epoch,
        last.producer_epoch
    );

    // A producer may skip sequences with its first batch after an undelete.
    let topic = context.model.topics.get(&context.partition_id.topic);
    let may_skip = topic.is_some_and(|topic| topic.was_deleted) && batch.epoch > last.epoch;
    demand!(
        batch.producer_epoch > last.producer_epoch
            || batch.sequence == last.next_sequence()
            || (may_skip && batch.sequence.0 > last.next_sequence().0),
        LOG_ORDER,
        "broker {broker} appends {batch} with sequence {} of producer {} after {last}; expected \
         sequence {}",
        batch.sequence,
        batch.producer,
        last.next_sequence()
    );
    Ok(())
}

/// The producer's last batch in the log. A mirrored one is of another cluster's producer.
fn last_of_producer<'a>(context: &EventContext<'a>, batch: &BatchInfo) -> Option<&'a BatchInfo> {
    let end = context.replica.last_by_producer.get(&batch.producer)?;
    let last = context.replica.log.before(*end)?;
    (last.producer == batch.producer && !context.is_mirrored(last)).then_some(last)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn consecutive_batches_pass() {
        let mut fixture = Fixture::new();
        fixture.append_of_producer(1, 7, 0, 0, 5).append(1, 2).append_of_producer(1, 7, 0, 5, 1);
        fixture.append_of_producer(1, 7, 1, 0, 1);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn duplicate_batch_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append_of_producer(1, 7, 0, 0, 5).append(1, 2).append_of_producer(1, 7, 0, 0, 5);
        assert_eq!(fixture.violated(), Some(LOG_ORDER));
    }

    #[test]
    fn sequence_gap_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append_of_producer(1, 7, 0, 0, 5).append_of_producer(1, 7, 0, 6, 1);
        assert_eq!(fixture.violated(), Some(LOG_ORDER));
    }

    #[test]
    fn append_by_a_fenced_producer_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append_of_producer(1, 7, 1, 0, 5).append_of_producer(1, 7, 0, 0, 1);
        assert_eq!(fixture.violated(), Some(LOG_ORDER));
    }

    #[test]
    fn offset_gap_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).appends_as_leader(1, 6, 7, 0);
        assert_eq!(fixture.violated(), Some(LOG_ORDER));
    }
}
