//! Stores the offsets that a mirror has read from its source cluster.
//!
//! A copied offset is marked in its record. It follows the source in both directions, whereas an offset
//! that the group committed here is only ever raised, and one that was moved back here is left alone.

use std::{cmp::Ordering, collections::BTreeSet};

use protocol::{
    GroupId, LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition,
    group_record::{CoordinatorRecord, OffsetCommitKey, OffsetCommitValue},
};

use super::Groups;
use crate::{
    CommittedOffsets, Effects, Now, RequestId, Response, effects::EffectsBuilder, group::Group,
    share_group::ShareGroup,
};

/// How often an unchanged copy is rewritten within `offsets.retention.minutes`. After a failover,
/// the group then has most of the retention left to return.
const REFRESHES_PER_RETENTION: u32 = 10;

/// The `rewound_from` of a commit that no copy has preceded.
const STARTED_HERE: Offset = Offset(-1);

/// The same if the group had no members, as in a reset.
const SET_HERE: Offset = Offset(-2);

/// A group's offset in the source of a mirror.
#[derive(Clone, Debug)]
pub struct SourceOffset {
    /// The partition, which has the same name in both clusters.
    pub partition: TopicPartition,
    /// The id of the topic in this cluster.
    pub topic_id: TopicId,
    /// The offset that the group committed in the source.
    pub offset: Offset,
    /// The client's metadata in that commit.
    pub metadata: String,
    /// The end of the records that are committed here. A consumer beyond it would be reset, or
    /// would skip the first records after a failover.
    pub high_watermark: Offset,
}

/// Why a group's position in this cluster is not the source's. The later ones are the more severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CopyConflict {
    /// The group has read further here.
    Ahead,
    /// An administrator has moved it here.
    Reset,
    /// It was moved back here, and has since gone on in the source.
    ResetOutdated,
    /// It began here before its first copy, and is beyond the source's position, so it may have skipped records.
    StartedHere,
    /// It has members here, and needs the source's position.
    InUse,
    /// It is a share group in only one of the clusters.
    OtherType,
}

impl Groups {
    /// Copies offsets that the caller began to read from the source at `read_at`. The response
    /// waits until they are committed, also if an earlier call wrote them.
    ///
    /// It has the most severe conflict.
    pub fn copy_offsets(
        &self,
        request_id: RequestId,
        group_id: &GroupId,
        (copies, read_at): (Vec<SourceOffset>, Timestamp),
        offsets: &impl CommittedOffsets,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        let group = self.groups.get(group_id);
        if matches!(group, Some(Group::Share(_))) {
            effects.respond(request_id, Response::OffsetCopy(Ok(Some(CopyConflict::OtherType))));
            return effects.build();
        }
        let has_members = group.is_some_and(|group| !group.is_empty());
        let mut conflict = None;
        for copy in copies {
            // If a divided write fails halfway, the group is not created. Writing again creates it.
            let local = group.and_then(|_| offsets.get(group_id, &copy.partition));
            // The offset of a deleted topic of the same name may not be removed yet.
            let local = local.filter(|it| [copy.topic_id, TopicId::ZERO].contains(&it.topic_id));
            if let Some(kept) = local.as_ref().and_then(|local| reason_to_keep(local, &copy)) {
                conflict = conflict.max(Some(kept));
                continue;
            }
            let Some(offset) = self.offset_to_write(&copy, local.as_ref(), now) else { continue };
            // A commit since the read may already follow a promotion.
            let is_newer = |local: &OffsetCommitValue| {
                !local.is_copied && (read_at..=now.timestamp).contains(&local.commit_timestamp)
            };
            if has_members
                || local.as_ref().is_some_and(is_newer)
                || offsets.pending().contains(group_id, &copy.partition)
            {
                if local.is_none_or(|local| local.offset != offset) {
                    conflict = Some(CopyConflict::InUse);
                }
                continue;
            }
            let TopicPartition { topic, partition } = copy.partition;
            let key = OffsetCommitKey { group: group_id.clone(), topic, partition };
            let value = OffsetCommitValue {
                offset,
                // A capped offset has no known epoch in the source.
                leader_epoch: LeaderEpoch(-1),
                metadata: copy.metadata,
                commit_timestamp: now.timestamp,
                expire_timestamp: Timestamp(-1),
                topic_id: copy.topic_id,
                is_copied: true,
                rewound_from: Offset(0),
            };
            effects.append(CoordinatorRecord::OffsetCommit(key, Some(value)));
        }
        effects.mark_divisible();
        effects.respond_when_committed(request_id, Response::OffsetCopy(Ok(conflict)));
        effects.build()
    }

    /// The value of `rewound_from` for a commit of `offset`.
    pub(super) fn rewound_from(
        &self,
        key: &OffsetCommitKey,
        topic_id: TopicId,
        offset: Offset,
        offsets: &impl CommittedOffsets,
    ) -> Offset {
        if !self.topics.is_mirrored(topic_id) {
            return Offset(0);
        }
        let previous = offsets.get(
            &key.group,
            &TopicPartition { topic: key.topic.clone(), partition: key.partition },
        );
        let origin = match &previous {
            Some(previous) => previous.rewound_from.min(Offset(0)),
            None if self.groups.get(&key.group).is_none_or(Group::is_empty) => SET_HERE,
            None => STARTED_HERE,
        };
        let reached =
            previous.filter(|it| it.topic_id == topic_id).map(|it| it.offset.max(it.rewound_from));
        reached.filter(|reached| *reached > offset).unwrap_or(origin)
    }

    /// Whether a mirror would merely restore these positions after their deletion. Each has its topic, and whether it
    /// is a copy. Deleting a position that was set here is the way to follow the source again.
    pub(super) fn would_be_restored(
        &self,
        group_id: &GroupId,
        positions: impl Iterator<Item = (TopicId, bool)>,
    ) -> bool {
        let mirrored: BTreeSet<_> =
            positions.filter(|(id, _)| self.topics.is_mirrored(*id)).collect();
        mirrored.iter().all(|(_, is_copied)| *is_copied)
            && mirrored.iter().any(|(id, _)| self.topics.mirrors_group(*id, group_id))
    }

    /// Each share group with each topic in which it has a copied start offset.
    #[must_use]
    pub fn share_groups_with_copies(&self) -> BTreeSet<(GroupId, TopicId)> {
        let shared = self.groups.iter().filter_map(|(id, group)| {
            if let Group::Share(it) = group { Some((id, it)) } else { None }
        });
        shared
            .flat_map(|(id, it)| {
                it.mirrored_starts()
                    .filter(|(topic, is_copied)| *is_copied && self.topics.is_mirrored(*topic))
                    .map(|(topic, _)| (id.clone(), topic))
            })
            .collect()
    }

    /// Like [`Self::copy_offsets`], for a share group's start offsets. Each comes with the start offset that the group
    /// has here. The caller then completes the recorded changes.
    pub fn copy_start_offsets(
        &self,
        request_id: RequestId,
        group_id: &GroupId,
        copies: &[(SourceOffset, Offset)],
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        let mut copy_to =
            |group: &ShareGroup| group.copy_starts(copies, self.log_end_offset.0, &mut effects);
        let conflict = match self.groups.get(group_id) {
            Some(Group::Share(group)) => copy_to(group),
            Some(_) => Some(CopyConflict::OtherType),
            None => copy_to(&ShareGroup::new(group_id.clone())),
        };
        effects.respond_when_committed(request_id, Response::OffsetCopy(Ok(conflict)));
        effects.build()
    }

    /// `None` if the local offset needs no record.
    fn offset_to_write(
        &self,
        copy: &SourceOffset,
        local: Option<&OffsetCommitValue>,
        now: Now,
    ) -> Option<Offset> {
        let capped = copy.offset.min(copy.high_watermark);
        let Some(local) = local else { return Some(capped) };
        if !local.is_copied {
            return (capped > local.offset).then_some(capped);
        }
        // An earlier copy was below the high watermark, so a lower one is a stale report.
        let offset = copy.offset.min(copy.high_watermark.max(local.offset));
        let age_ms = now.timestamp.0.saturating_sub(local.commit_timestamp.0);
        let refresh_after = self.config.offsets_retention / REFRESHES_PER_RETENTION;
        let is_old = u128::try_from(age_ms).is_ok_and(|age| age >= refresh_after.as_millis());
        (offset != local.offset || copy.metadata != local.metadata || is_old).then_some(offset)
    }
}

fn reason_to_keep(local: &OffsetCommitValue, copy: &SourceOffset) -> Option<CopyConflict> {
    match local.offset.cmp(&copy.offset) {
        Ordering::Greater if [STARTED_HERE, SET_HERE].contains(&local.rewound_from) => {
            Some(CopyConflict::StartedHere)
        }
        Ordering::Greater if !local.is_copied => Some(CopyConflict::Ahead),
        Ordering::Less if copy.offset <= local.rewound_from || local.rewound_from == SET_HERE => {
            Some(CopyConflict::Reset)
        }
        Ordering::Less if local.rewound_from > Offset(0) => Some(CopyConflict::ResetOutdated),
        _ => None,
    }
}
