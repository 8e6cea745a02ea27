//! `log-order`: a log's offsets have no gaps, except those of compaction, and the batches of an
//! idempotent producer appear once and in sequence order.
//!
//! Planted bugs `OnlyLastProducerBatchCached` and `ProducerStateNotRebuilt`.

use broker::witness::Event;

use super::Scene;
use crate::{
    observer::log::Mark,
    property::{LOG_ORDER, Verdict, demand},
};

/// Checks an appended batch.
pub(crate) fn check(scene: &Scene<'_>) -> Verdict {
    let Scene { broker, replica, .. } = scene;
    let Event::Appended { header, as_leader, .. } = *scene.event else { return Ok(()) };
    let mark = scene.mark(header);
    let end = replica.log.end();
    let is_dense = mark.base == end || (mark.base > end && scene.is_compacted() && !as_leader);
    // An empty follower starts at the leader's log start offset.
    let begins = replica.log.last().is_none() && mark.base >= end && !as_leader;
    demand!(
        is_dense || begins,
        LOG_ORDER,
        "broker {broker} appends {mark} to a log that ends at {end}"
    );
    if !mark.is_numbered() || scene.is_compacted() {
        return Ok(());
    }
    let Some(last) = last_of_producer(scene, &mark) else { return Ok(()) };
    demand!(
        mark.producer_epoch >= last.producer_epoch,
        LOG_ORDER,
        "broker {broker} appends {mark} of producer {} with producer epoch {} after {last} with \
         producer epoch {}",
        mark.producer,
        mark.producer_epoch,
        last.producer_epoch
    );
    demand!(
        mark.producer_epoch > last.producer_epoch || mark.sequence == last.next_sequence(),
        LOG_ORDER,
        "broker {broker} appends {mark} with sequence {} of producer {} after {last}; expected \
         sequence {}",
        mark.sequence,
        mark.producer,
        last.next_sequence()
    );
    Ok(())
}

/// The producer's last batch in the log.
fn last_of_producer<'a>(scene: &Scene<'a>, mark: &Mark) -> Option<&'a Mark> {
    let end = scene.replica.last_by_producer.get(&mark.producer)?;
    let last = scene.replica.log.before(*end)?;
    (last.producer == mark.producer).then_some(last)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::story::Story;

    #[test]
    fn consecutive_batches_pass() {
        let mut story = Story::new();
        story.append_of_producer(1, 7, 0, 0, 5).append(1, 2).append_of_producer(1, 7, 0, 5, 1);
        story.append_of_producer(1, 7, 1, 0, 1);
        assert_eq!(story.violated(), None);
    }

    #[test]
    fn duplicate_batch_is_detected() {
        let mut story = Story::new();
        story.append_of_producer(1, 7, 0, 0, 5).append(1, 2).append_of_producer(1, 7, 0, 0, 5);
        assert_eq!(story.violated(), Some(LOG_ORDER));
    }

    #[test]
    fn sequence_gap_is_detected() {
        let mut story = Story::new();
        story.append_of_producer(1, 7, 0, 0, 5).append_of_producer(1, 7, 0, 6, 1);
        assert_eq!(story.violated(), Some(LOG_ORDER));
    }

    #[test]
    fn append_by_a_fenced_producer_is_detected() {
        let mut story = Story::new();
        story.append_of_producer(1, 7, 1, 0, 5).append_of_producer(1, 7, 0, 0, 1);
        assert_eq!(story.violated(), Some(LOG_ORDER));
    }

    #[test]
    fn offset_gap_is_detected() {
        let mut story = Story::new();
        story.append(1, 5).appends_as_leader(1, 6, 7, 0);
        assert_eq!(story.violated(), Some(LOG_ORDER));
    }
}
