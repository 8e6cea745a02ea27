//! The changes of a share group's state at the share coordinator, other than by a subscription.

use protocol::{GroupEpoch, Offset, PartitionIndex, TopicId};

use super::{
    ShareGroup,
    state_partitions::{StateChange, StatePartitions},
};
use crate::{
    CopyConflict, SourceOffset, Topic, Topics, consumer_group::assignment::Partition,
    effects::EffectsBuilder,
};

impl ShareGroup {
    pub(crate) fn epoch(&self) -> GroupEpoch {
        self.epoch
    }

    /// Whether any partition has state, or a deletion that is not complete.
    pub(crate) fn has_state(&self) -> bool {
        !self.partitions.entries.is_empty()
    }

    /// The partitions that have state, or are about to.
    pub(crate) fn state_partitions(&self) -> impl Iterator<Item = Partition> {
        let topics = self.partitions.names.keys();
        topics.flat_map(|topic_id| self.partitions.live(*topic_id).map(|(partition, _)| *partition))
    }

    pub(crate) fn state_changes(&self) -> impl Iterator<Item = (Partition, StateChange)> {
        self.partitions.changes()
    }

    /// Whether the group has state for a topic that is deleted, and cannot be undeleted.
    pub(crate) fn has_deleted_topics(&self, topics: &dyn Topics) -> bool {
        let is_deleted = |id: &TopicId| !topics.exists_or_is_restorable(*id);
        self.partitions
            .names
            .keys()
            .any(|id| is_deleted(id) && self.partitions.live(*id).next().is_some())
    }

    /// The topic of each start offset on a mirror topic, and whether it is a copy.
    pub(crate) fn mirrored_starts(&self) -> impl Iterator<Item = (TopicId, bool)> {
        self.partitions.mirrored.iter().map(|((id, _), start)| (*id, start.is_some()))
    }

    /// Replaces the state of partitions by start offsets. This creates the group if it is new.
    pub(crate) fn alter_offsets(
        &self,
        offsets: &[(Topic, PartitionIndex, Offset)],
        topics: &dyn Topics,
        sequence: i64,
        effects: &mut EffectsBuilder,
    ) {
        self.restart_partitions(effects, |partitions| {
            for (topic, index, start_offset) in offsets {
                // The other partitions would otherwise count as added later, and start at 0.
                if partitions.live(topic.id).next().is_none() {
                    partitions.initialize_missing(topic, sequence);
                }
                partitions.initialize((topic.id, *index), &topic.name, *start_offset, sequence);
                partitions
                    .mirrored
                    .extend(topics.is_mirrored(topic.id).then_some(((topic.id, *index), None)));
            }
        });
    }

    /// Takes the start offsets of a mirror's source, each with the one here. Members that began at an earlier copy have
    /// skipped nothing, so their progress stays.
    pub(crate) fn copy_starts(
        &self,
        copies: &[(SourceOffset, Offset)],
        sequence: i64,
        effects: &mut EffectsBuilder,
    ) -> Option<CopyConflict> {
        let (mut conflict, mut changes) = (None, Vec::new());
        for (copy, local) in copies {
            let at = (copy.topic_id, copy.partition.partition);
            let earlier = self.partitions.mirrored.get(&at).copied();
            // An earlier copy was below the high watermark, so a lower one is a stale report.
            let start =
                copy.offset.min(copy.high_watermark.max(earlier.flatten().unwrap_or(Offset(0))));
            match earlier {
                Some(None) => conflict = conflict.max(Some(CopyConflict::Reset)),
                Some(Some(earlier))
                    if earlier <= start && (start <= earlier.max(*local) || !self.is_empty()) =>
                {
                    conflict = conflict.max((*local > copy.offset).then_some(CopyConflict::Ahead));
                }
                _ if !self.is_empty() => conflict = Some(CopyConflict::InUse),
                _ => changes.push((at, &copy.partition.topic, start)),
            }
        }
        if !changes.is_empty() {
            self.restart_partitions(effects, |partitions| {
                for (at, name, start) in changes {
                    partitions.initialize(at, name, start, sequence);
                    partitions.mirrored.insert(at, Some(start));
                }
            });
        }
        conflict
    }

    /// The new group epoch becomes the state epoch of the changed partitions.
    fn restart_partitions(
        &self,
        effects: &mut EffectsBuilder,
        change: impl FnOnce(&mut StatePartitions),
    ) {
        let epoch = GroupEpoch(self.epoch.0 + 1);
        effects.append(self.epoch_record(epoch, self.metadata_hash));
        effects.append(self.assignment_epoch_record(epoch));
        self.change_partitions(effects, change);
    }

    /// Deletes the state of the topics for which `is_deleted` holds.
    pub(crate) fn delete_state(
        &self,
        is_deleted: impl Fn(TopicId) -> bool,
        sequence: i64,
        effects: &mut EffectsBuilder,
    ) {
        self.change_partitions(effects, |partitions| partitions.delete(is_deleted, sequence));
    }

    /// Records the changes that the share coordinator has committed.
    pub(crate) fn complete_state_changes(
        &self,
        changes: &[(Partition, StateChange)],
        effects: &mut EffectsBuilder,
    ) {
        self.change_partitions(effects, |partitions| {
            changes.iter().for_each(|(partition, change)| partitions.complete(*partition, *change));
        });
    }

    /// Appends the partitions' record if `change` changes them. Returns whether it did.
    pub(super) fn change_partitions(
        &self,
        effects: &mut EffectsBuilder,
        change: impl FnOnce(&mut StatePartitions),
    ) -> bool {
        let mut next = self.partitions.clone();
        change(&mut next);
        let is_changed = next != self.partitions;
        if is_changed {
            effects.append(self.partitions_record(Some(next.to_record())));
        }
        is_changed
    }
}
