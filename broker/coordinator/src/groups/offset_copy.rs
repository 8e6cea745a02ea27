//! Stores the offsets that a mirror has read from its source cluster.
//!
//! A copied offset is marked in its record. It follows the source in both directions, whereas an offset
//! that the group committed here is only ever raised.

use protocol::{
    ErrorCode, GroupId, LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition,
    group_record::{CoordinatorRecord, OffsetCommitKey, OffsetCommitValue},
};

use super::Groups;
use crate::{
    CommittedOffsets, Effects, Now, RequestId, Response, effects::EffectsBuilder, group::Group,
};

/// How often an unchanged copy is rewritten within `offsets.retention.minutes`. After a failover,
/// the group then has most of the retention left to return.
const REFRESHES_PER_RETENTION: u32 = 10;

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

impl Groups {
    /// Copies offsets that the caller began to read from the source at `read_at`. The response
    /// waits until they are committed, also if an earlier call wrote them.
    ///
    /// It is NON_EMPTY_GROUP if an offset stays behind the source's because the group is in use
    /// here, and INCONSISTENT_GROUP_PROTOCOL for a share group.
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
            effects.respond(request_id, Response::OffsetCopy(ErrorCode::InconsistentGroupProtocol));
            return effects.build();
        }
        let has_members = group.is_some_and(|group| !group.is_empty());
        let mut result = ErrorCode::None;
        for copy in copies {
            // If a divided write fails halfway, the group is not created. Writing again creates it.
            let local = group.and_then(|_| offsets.get(group_id, &copy.partition));
            // The offset of a deleted topic of the same name may not be removed yet.
            let local = local.filter(|it| [copy.topic_id, TopicId::ZERO].contains(&it.topic_id));
            let Some(offset) = self.offset_to_write(&copy, local.as_ref(), now) else { continue };
            // A commit since the read may already follow a promotion.
            let is_newer = |local: &OffsetCommitValue| {
                !local.is_copied && (read_at..=now.timestamp).contains(&local.commit_timestamp)
            };
            if has_members
                || local.as_ref().is_some_and(is_newer)
                || offsets.pending().contains(group_id, &copy.partition)
            {
                if local.is_none_or(|local| local.offset < offset) {
                    result = ErrorCode::NonEmptyGroup;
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
            };
            effects.append(CoordinatorRecord::OffsetCommit(key, Some(value)));
        }
        effects.mark_divisible();
        effects.respond_when_committed(request_id, Response::OffsetCopy(result));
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
