//! Periodic deletion of expired offsets, and of empty groups that have no offsets left.
//!
//! A partition with a pending offset does not expire, and neither does its group (KAFKA-19163).

use std::{collections::BTreeMap, ops::Bound, time::Duration};

use protocol::{
    GroupId, Timestamp, TopicId, TopicName, TopicPartition, group_record::OffsetCommitValue,
};

use super::Groups;
use crate::{
    Now, Topics,
    committed_offsets::{CommittedOffsets, only_pending, tombstone},
    effects::EffectsBuilder,
    group::Group,
};

/// The progress of an expiration round. Each step handles one page of one group's offsets, so that
/// requests aren't held up.
#[derive(Debug, Default)]
pub(super) struct ExpiryRound {
    next_at: Duration,
    /// When the next periodic round is due. Only periodic rounds delete groups: a new group without
    /// offsets may be empty just briefly, and must survive a round triggered by a topic deletion.
    periodic_at: Duration,
    /// The last group completed in this round.
    last: Option<GroupId>,
    /// Set while a group's offsets are partly scanned.
    cursor: Option<GroupCursor>,
    /// Deleted topics and their deletion times. Offsets committed before then are obsolete.
    deleted_topics: BTreeMap<TopicName, Timestamp>,
}

/// The position within a group's offsets.
#[derive(Debug)]
struct GroupCursor {
    group_id: GroupId,
    after: TopicPartition,
}

impl ExpiryRound {
    /// When the next step is due.
    pub(super) fn next_at(&self) -> Duration {
        self.next_at
    }

    /// Schedules a periodic round, starting from the first group.
    pub(super) fn schedule_periodic(&mut self, time: Duration) {
        self.periodic_at = time;
        self.schedule(time);
    }

    /// Schedules an extra round before the next periodic one.
    fn schedule(&mut self, time: Duration) {
        self.next_at = time;
        self.last = None;
        self.cursor = None;
    }

    /// Whether an offset belongs to a deleted topic rather than a recreated one of the same name.
    /// Compares topic ids where possible, and timestamps otherwise.
    fn is_of_deleted_topic(
        &self,
        topic: &TopicName,
        committed: &OffsetCommitValue,
        topics: &dyn Topics,
    ) -> bool {
        self.deleted_topics.get(topic).is_some_and(|deleted| match topics.by_name(topic) {
            Some(next) if committed.topic_id != TopicId::default() => next.id != committed.topic_id,
            _ => committed.commit_timestamp <= *deleted,
        })
    }
}

impl Groups {
    /// Schedules the deletion of the offsets of deleted topics.
    pub fn topics_deleted(&mut self, topics: impl IntoIterator<Item = TopicName>, now: Now) {
        let topics = topics.into_iter().map(|topic| (topic, now.timestamp));
        self.expiry_round.deleted_topics.extend(topics);
        self.expiry_round.schedule(now.elapsed);
        for (group_id, group) in &mut self.groups {
            if let Group::Share(group) = group {
                group.topics_deleted(now.elapsed);
                self.wakeups.set(group_id, group.deadline());
            }
        }
    }

    /// Expires one page of the next group's offsets, or ends the round.
    pub(super) fn expire_offsets(
        &mut self,
        offsets: &impl CommittedOffsets,
        effects: &mut EffectsBuilder,
    ) {
        effects.mark_expiry();
        let now = effects.now.elapsed;
        let is_periodic = now >= self.expiry_round.periodic_at;
        let cursor = self.expiry_round.cursor.take();
        let last = self.expiry_round.last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut groups = self.groups.range::<GroupId, _>((last, Bound::Unbounded));
        let Some((group_id, group)) = groups.next() else {
            self.expiry_round.deleted_topics.clear();
            return self.expiry_round.schedule_periodic(match is_periodic {
                true => now + self.config.offsets_retention_check_interval,
                false => self.expiry_round.periodic_at,
            });
        };
        let expiry = group.offset_expiry();
        let retention = self.config.offsets_retention;
        let cursor = cursor.filter(|cursor| cursor.group_id == *group_id);
        let page =
            offsets.group_offsets_page(group_id, cursor.as_ref().map(|cursor| &cursor.after));
        // Earlier pages may have gained offsets since, so a multi-page group is deleted in a later
        // round.
        let mut may_have_offsets_left = cursor.is_some();
        let (round, topics, pending) = (&self.expiry_round, &*self.topics, offsets.pending());
        // A tombstone also deletes pending offsets, which may be those of a recreated topic.
        let is_pending_obsolete = |partition: &TopicPartition| {
            let mut candidates = pending.candidates(group_id, partition);
            candidates.all(|value| round.is_of_deleted_topic(&partition.topic, value, topics))
        };
        for (partition, committed) in page.offsets {
            let topic = &partition.topic;
            let is_expired =
                expiry.is_expired(topic, &committed, retention, effects.now.expiry_time)
                    && !pending.contains(group_id, &partition);
            let is_obsolete = round.is_of_deleted_topic(topic, &committed, topics)
                && is_pending_obsolete(&partition);
            if is_expired || is_obsolete {
                effects.append(tombstone(group_id, partition));
            } else {
                may_have_offsets_left = true;
            }
        }
        if let Some(after) = page.next_after {
            let group_id = group_id.clone();
            self.expiry_round.cursor = Some(GroupCursor { group_id, after });
            return;
        }
        for partition in only_pending(offsets, group_id) {
            match is_pending_obsolete(partition) {
                true => effects.append(tombstone(group_id, partition.clone())),
                false => may_have_offsets_left = true,
            }
        }
        // A share group never expires: its position is at the share coordinator.
        let may_expire = group.is_empty() && !matches!(group, Group::Share(_));
        if is_periodic && !may_have_offsets_left && may_expire {
            group.tombstones().into_iter().for_each(|record| effects.append(record));
        }
        self.expiry_round.last = Some(group_id.clone());
    }
}
