//! Periodic deletion of expired offsets, and of empty groups that have no offsets left.
//!
//! A partition with a pending offset does not expire, and neither does its group (KAFKA-19163).

use std::{cell::LazyCell, collections::BTreeMap, ops::Bound, time::Duration};

use protocol::{GroupId, TopicName, TopicPartition};

use super::Groups;
use crate::{
    committed_offsets::{CommittedOffsets, only_pending, tombstone},
    effects::EffectsBuilder,
    group::Group,
    offset_expiry::OffsetExpiry,
};

/// The progress of an expiration round. Each step handles one page of one group's offsets, so that
/// requests aren't held up.
#[derive(Debug, Default)]
pub(super) struct ExpiryRound {
    next_at: Duration,
    /// The last group completed in this round.
    last: Option<GroupId>,
    /// Set while a group's offsets are partly scanned.
    cursor: Option<GroupCursor>,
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

    /// Schedules a round, starting from the first group.
    pub(super) fn schedule(&mut self, time: Duration) {
        *self = Self { next_at: time, ..Self::default() };
    }
}

impl Groups {
    /// Expires one page of the next group's offsets, or ends the round.
    pub(super) fn expire_offsets(
        &mut self,
        offsets: &impl CommittedOffsets,
        effects: &mut EffectsBuilder,
    ) {
        effects.mark_expiry();
        let last = self.expiry_round.last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let next = self.groups.range::<GroupId, _>((last, Bound::Unbounded)).next();
        let Some(group_id) = &next.map(|(group_id, _)| group_id.clone()) else {
            let interval = self.config.offsets_retention_check_interval;
            self.expiry_round.schedule(effects.now.elapsed + interval);
            return self.schedule_missed_purges(effects.now);
        };

        // The offsets of a deleted topic are parked before they can expire.
        if self.take_settling_step(group_id, offsets, effects) {
            return;
        }

        let group = &self.groups[group_id];
        let cursor = self.expiry_round.cursor.take();
        // The group's rule lists its subscribed topics, and most pages have no offset that needs it.
        let expiry = LazyCell::new(|| group.offset_expiry());
        let earliest_expiry = OffsetExpiry::since_commit();
        let least_retention = self.config.offsets_retention;
        let mut retentions = BTreeMap::new();
        let cursor = cursor.filter(|cursor| cursor.group_id == *group_id);
        let page =
            offsets.group_offsets_page(group_id, cursor.as_ref().map(|cursor| &cursor.after));
        // Earlier pages may have gained offsets since, so a multi-page group is deleted in a later
        // round.
        let mut may_have_offsets_left = cursor.is_some();
        let pending = offsets.pending();
        for (partition, committed) in page.offsets {
            let (topic, now) = (&partition.topic, effects.now.expiry_time);
            let mut retention = || {
                *retentions.entry(topic.clone()).or_insert_with(|| self.offsets_retention(topic))
            };
            let is_expired = earliest_expiry.is_expired(topic, &committed, least_retention, now)
                && expiry.is_expired(topic, &committed, retention(), now)
                && !pending.contains(group_id, &partition);
            if is_expired {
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
        may_have_offsets_left |= only_pending(offsets, group_id).next().is_some();

        // A share group never expires: its position is at the share coordinator.
        let may_expire = group.is_empty() && !matches!(group, Group::Share(_));
        if !may_have_offsets_left && may_expire {
            group.tombstones().into_iter().for_each(|record| effects.append(record));
        }
        self.expiry_round.last = Some(group_id.clone());
    }

    /// How long a group that no longer reads this topic keeps its offsets.
    fn offsets_retention(&self, topic: &TopicName) -> Duration {
        let configured = self.config.offsets_retention;
        if !self.config.extends_offsets_retention {
            return configured;
        }
        self.configs.topic_retention(topic).extend(configured)
    }
}
