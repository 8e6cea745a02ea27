//! The search for offsets that nobody wants any more, and for groups that have none left.

use std::{collections::BTreeMap, ops::Bound, time::Duration};

use protocol::{
    GroupId, Timestamp, TopicId, TopicName, TopicPartition, group_record::OffsetCommitValue,
};

use super::Groups;
use crate::{
    Now, Topics,
    committed_offsets::{CommittedOffsets, tombstone},
    effects::Turn,
};

/// How far a search has come. It looks at one page of one group's offsets at a time, so that nobody waits for it.
#[derive(Debug, Default)]
pub(super) struct ExpiryRound {
    next_at: Duration,
    /// When the next round is due that nobody asked for. Groups are deleted in such a one alone: somebody may have
    /// just joined who has committed nothing yet, and is away for a moment.
    regular_at: Duration,
    /// The last group that was asked in this round.
    last: Option<GroupId>,
    /// Set in the middle of a group's offsets.
    within: Option<Within>,
    /// What was committed for these topics before then is of no use.
    deleted_topics: BTreeMap<TopicName, Timestamp>,
}

/// How far a search has come in a group.
#[derive(Debug)]
struct Within {
    group_id: GroupId,
    after: TopicPartition,
}

impl ExpiryRound {
    /// When the next group is to be asked.
    pub(super) fn next_at(&self) -> Duration {
        self.next_at
    }

    /// Begins anew, with the first group, at that time.
    pub(super) fn begin_at(&mut self, time: Duration) {
        self.regular_at = time;
        self.begin_early(time);
    }

    /// Has a round before the next one that is due.
    fn begin_early(&mut self, time: Duration) {
        self.next_at = time;
        self.last = None;
        self.within = None;
    }

    /// Offsets that don't say which topic they are of are told from those of the next one of its name by their time.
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
    /// Topics don't exist any more: what was committed for them goes too, as time passes from now on.
    pub fn topics_deleted(&mut self, topics: impl IntoIterator<Item = TopicName>, now: Now) {
        let topics = topics.into_iter().map(|topic| (topic, now.timestamp));
        self.expiry_round.deleted_topics.extend(topics);
        self.expiry_round.begin_early(now.elapsed);
    }

    /// Lets some of the next group's offsets expire, or ends the round.
    pub(super) fn expire_offsets(&mut self, offsets: &impl CommittedOffsets, turn: &mut Turn) {
        turn.expires();
        let now = turn.now.elapsed;
        let is_regular = now >= self.expiry_round.regular_at;
        let within = self.expiry_round.within.take();
        let last = self.expiry_round.last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut groups = self.groups.range::<GroupId, _>((last, Bound::Unbounded));
        let Some((group_id, group)) = groups.next() else {
            self.expiry_round.deleted_topics.clear();
            return self.expiry_round.begin_at(match is_regular {
                true => now + self.config.offsets_retention_check_interval,
                false => self.expiry_round.regular_at,
            });
        };
        let expiry = group.offset_expiry();
        let retention = self.config.offsets_retention;
        let within = within.filter(|within| within.group_id == *group_id);
        let page = offsets.page_of_group(group_id, within.as_ref().map(|within| &within.after));
        // What was seen on an earlier page may not be all by now: such a group is for the next round.
        let mut may_have_offsets_left = within.is_some();
        for (partition, committed) in page.offsets {
            let topic = &partition.topic;
            if expiry.is_expired(topic, &committed, retention, turn.now.timestamp)
                || self.expiry_round.is_of_deleted_topic(topic, &committed, &*self.topics)
            {
                turn.append(tombstone(group_id, partition));
            } else {
                may_have_offsets_left = true;
            }
        }
        if let Some(after) = page.next_after {
            let group_id = group_id.clone();
            self.expiry_round.within = Some(Within { group_id, after });
            return;
        }
        if is_regular && !may_have_offsets_left && group.is_empty() {
            group.tombstones().into_iter().for_each(|record| turn.append(record));
        }
        self.expiry_round.last = Some(group_id.clone());
    }
}
