//! Purges the deleted topics that have expired, and keeps the metadata of the trash within its limits.

use protocol::{Timestamp, TopicId, TopicName};

use crate::{
    ClusterImage, Decision, DeletedTopic, MetadataRecord, Settings,
    record::{ForgetTrashRecord, PurgeReason, RestoredTopicRecord},
};

/// The limits of the metadata. Beyond one, the oldest topics go first.
#[derive(Clone, Copy, Debug)]
pub(super) struct TrashLimits {
    pub(super) restorable_topics_max: usize,
    /// The limit on the partitions of all restorable topics.
    pub(super) partitions_max: usize,
    pub(super) purged_topics_max: usize,
}

pub(super) const LIMITS: TrashLimits = TrashLimits {
    restorable_topics_max: 20_000,
    partitions_max: 200_000,
    purged_topics_max: 50_000,
};

/// The most topics of each stage that one decision changes.
const TOPICS_PER_ROUND_MAX: usize = 2000;

/// How long a purged topic stays at least. An active broker has long applied the purge by then, and one
/// that has crashed meanwhile is fenced.
pub(super) const PURGED_TOPIC_LINGER_MS: i64 = 10 * 60 * 1000;

/// How long a restoration stays at least. A lossy election in that time may elect a replica that lacks
/// the markers of the restored transactions.
pub(super) const RESTORATION_LINGER_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// The topics that a round has purged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpiredTrash {
    /// Those whose time was up.
    pub expired: Vec<(TopicName, TopicId)>,
    /// Those that a limit of the metadata has removed earlier.
    pub evicted: Vec<(TopicName, TopicId)>,
}

impl ClusterImage {
    /// Decides one round of expiry; it has records as long as there is more to do. `expiry_time` is a
    /// time that the majority of the nodes has reached, and `now` the time to record.
    pub fn expire_trash(
        &self,
        expiry_time: Timestamp,
        now: Timestamp,
        settings: &Settings,
    ) -> Decision<ExpiredTrash> {
        self.expire_trash_within(LIMITS, expiry_time, now, settings)
    }

    pub(super) fn expire_trash_within(
        &self,
        limits: TrashLimits,
        expiry_time: Timestamp,
        now: Timestamp,
        settings: &Settings,
    ) -> Decision<ExpiredTrash> {
        // An open disaster recovery suspends all deletion by time.
        let expiry_time = if self.recovery().is_open { Timestamp(i64::MIN) } else { expiry_time };
        let deleted = self.deleted_topics();
        let mut decision = Decision::unchanged(ExpiredTrash::default());

        let (mut topics, mut partitions) = (deleted.restorable_count(), deleted.partition_count());
        let unreserved = deleted.restorable().filter(|topic| !self.may_have_kept_logs(topic));
        for topic in unreserved.take(TOPICS_PER_ROUND_MAX) {
            let expires_at = self.deleted_topic_expiry(topic.deleted_at, &settings.static_config);
            let (purged, reason) = if expires_at <= expiry_time {
                (&mut decision.response.expired, PurgeReason::Expired)
            } else if topics > limits.restorable_topics_max || partitions > limits.partitions_max {
                (&mut decision.response.evicted, PurgeReason::OverLimit)
            } else {
                break;
            };

            purged.push((topic.name.clone(), topic.id));
            decision.records.extend(self.topic_purge(topic, now, reason));
            topics -= 1;
            partitions -= topic.state().map_or(0, |state| state.topic.partition_count());
        }

        let forget = |topic_id| MetadataRecord::from(ForgetTrashRecord { topic_id });
        let purged = self.purged_topics_to_forget(limits, expiry_time);
        decision.records.extend(purged.take(TOPICS_PER_ROUND_MAX).map(forget));

        let settled =
            self.restorations().iter().filter(|topic| self.is_settled(topic, expiry_time));
        let settled = settled.map(|restored| restored.topic_id);
        decision.records.extend(settled.take(TOPICS_PER_ROUND_MAX).map(forget));
        decision
    }

    /// The purged topics beyond the limit, and those that all their brokers have erased. A broker that
    /// misses a purge keeps the logs until a command erases them.
    fn purged_topics_to_forget(
        &self,
        limits: TrashLimits,
        expiry_time: Timestamp,
    ) -> impl Iterator<Item = TopicId> {
        let deleted = self.deleted_topics();
        let excess = deleted.purged_count().saturating_sub(limits.purged_topics_max);

        let has_lingered = move |topic: &&DeletedTopic| {
            topic.purged_at().is_some_and(|at| is_past(at, PURGED_TOPIC_LINGER_MS, expiry_time))
        };
        let is_erased = move |topic: &&DeletedTopic| {
            topic.brokers().into_iter().all(|id| self.brokers().is_active(id))
        };
        let erased = deleted.purged().skip(excess).take_while(has_lingered).filter(is_erased);
        deleted.purged().take(excess).chain(erased).map(|topic| topic.id)
    }

    /// Whether every replica of a restored topic has its log, with the markers of the restored
    /// transactions.
    fn is_settled(&self, restored: &RestoredTopicRecord, expiry_time: Timestamp) -> bool {
        is_past(restored.restored_at, RESTORATION_LINGER_MS, expiry_time)
            && self.topics().by_id(restored.topic_id).is_some_and(|topic| {
                topic.partitions().all(|(_, partition)| !partition.is_under_replicated())
            })
    }
}

fn is_past(start: Timestamp, duration_ms: i64, time: Timestamp) -> bool {
    start.0.saturating_add(duration_ms) <= time.0
}
