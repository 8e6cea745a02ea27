//! `topic-identity`: data served under a topic id was produced to that topic. A directory's
//! `partition.metadata` matches the replica's topic id, and a replica that is new to a broker
//! starts empty.
//!
//! KIP-516. With the planted bug `LogOpenedByTopicName`, a broker that was down while a topic was
//! deleted and recreated brings back the old records.

use broker::observer::Event;

use super::EventContext;
use crate::property::{TOPIC_IDENTITY, Verdict, demand};

/// Checks a replica as it is opened.
pub(crate) fn check(context: &EventContext<'_>) -> Verdict {
    let EventContext { partition_id, broker, partition, .. } = context;
    let Event::Opened { log_start_offset, log_end_offset, .. } = *context.event else {
        return Ok(());
    };
    if let Some(topic) = context.found.and_then(|found| found.topic) {
        demand!(
            topic == partition_id.topic,
            TOPIC_IDENTITY,
            "broker {broker} opens a replica of topic {}, in a directory of topic {topic}",
            partition_id.topic
        );
    }
    let is_new = !partition.replicas.contains_key(broker);
    demand!(
        !is_new || log_start_offset == log_end_offset,
        TOPIC_IDENTITY,
        "broker {broker} opens a new replica that already holds offsets \
         {log_start_offset}..{log_end_offset}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observer::fixture::Fixture;

    #[test]
    fn empty_new_replica_and_non_empty_old_replica_pass() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).kill(1).opens(1).wipe(2).opens(2);
        assert_eq!(fixture.violated(), None);
    }

    #[test]
    fn non_empty_new_replica_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).wipe(2).opens_with(2, 5);
        assert_eq!(fixture.violated(), Some(TOPIC_IDENTITY));
    }

    #[test]
    fn directory_of_another_topic_is_detected() {
        let mut fixture = Fixture::new();
        fixture.append(1, 5).kill(1).opens_with_wrong_topic_id(1);
        assert_eq!(fixture.violated(), Some(TOPIC_IDENTITY));
    }
}
