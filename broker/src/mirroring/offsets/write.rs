//! Writes one group's copied positions to its coordinator, and explains the conflicts.

use coordinator::{CopyConflict, ShareStateStep, SourceOffset};
use metadata::ClusterImage;
use protocol::{
    ErrorCode, GroupId, Timestamp, TopicId, limit, share_record::ShareSnapshotKey, variation::Limit,
};

use crate::{
    coordinators::{
        group::{GroupShard, ShardTerm},
        runtime::Shard,
    },
    mirroring::{Mirror, Problem, problem},
};

/// The offsets in one write, which bounds how long the write holds the shard's lock.
const WRITE_OFFSETS_MAX: Limit = limit!(500, 1..=2);

/// A group's offsets, or a share group's start offsets.
pub(super) struct GroupCopy {
    pub(super) group: GroupId,
    pub(super) is_share: bool,
    pub(super) offsets: Vec<SourceOffset>,
}

impl GroupCopy {
    /// Returns the most severe conflict.
    pub(super) async fn write(
        &self,
        mirror: &Mirror,
        shard: &Shard<GroupShard>,
        term: ShardTerm,
        read_at: Timestamp,
    ) -> Result<Option<CopyConflict>, ErrorCode> {
        let (group, states, mut conflict) = (&self.group, &mirror.context.groups.share_state, None);

        for part in self.offsets.chunks(WRITE_OFFSETS_MAX.get()) {
            let mut starts = Vec::new();
            for copy in part.iter().filter(|_| self.is_share) {
                let key = ShareSnapshotKey {
                    group_id: group.clone(),
                    topic_id: copy.topic_id,
                    partition: copy.partition.partition,
                };
                starts.push((copy.clone(), states.start_offset(&key).await?));
            }
            let is_allowed = || may_write(mirror, part.iter().map(|it| it.topic_id));
            let writing =
                shard.copy_offsets(term, group, is_allowed, |groups, id, offsets, now| match self
                    .is_share
                {
                    true => groups.copy_start_offsets(id, group, &starts, now),
                    false => groups.copy_offsets(id, group, (part.to_vec(), read_at), offsets, now),
                });
            conflict = conflict.max(writing.await?);
        }

        if self.is_share && conflict != Some(CopyConflict::OtherType) {
            states.apply(shard, group, ShareStateStep::List).await?;
        }
        Ok(conflict)
    }
}

pub(super) fn explain(group: &GroupId, conflict: CopyConflict) -> Problem {
    let cause = match conflict {
        CopyConflict::Ahead => {
            "has read further in this cluster than in the source, and keeps that position"
        }
        CopyConflict::Reset => "was reset in this cluster, and keeps that position",
        CopyConflict::ResetOutdated => {
            "was moved back in this cluster, and has since gone on in the source"
        }
        CopyConflict::StartedHere => {
            "began here before its offsets were copied, and may have skipped records"
        }
        CopyConflict::InUse => "is in use in this cluster, and lacks its position in the source",
        CopyConflict::OtherType => "is a share group in only one of the clusters",
    };
    let remedy = match conflict {
        CopyConflict::InUse => "stop its members in this cluster until its position is copied",
        _ => "to take the source's position, delete the group in this cluster",
    };
    problem(format!("group {group} {cause}"), remedy)
}

/// The `Mirror` that replaces this one has its own lock, so a round of this one must not write any more.
/// The image shows a new epoch before the replacement starts.
pub(super) fn is_current(mirror: &Mirror, image: &ClusterImage) -> bool {
    let ours = &mirror.record;
    let running = mirror.context.running.lock();
    running.get(&ours.name).is_some_and(|it| std::ptr::eq(&raw const **it, mirror))
        && image
            .mirrors()
            .get(&ours.name)
            .is_some_and(|it| (it.id, it.epoch) == (ours.id, ours.epoch))
}

fn may_write(mirror: &Mirror, mut topics: impl Iterator<Item = TopicId>) -> bool {
    let image = mirror.context.cluster.metadata.image();
    is_current(mirror, &image) && topics.all(|id| mirror.read_only_topic(&image, id).is_some())
}
