//! Gives groups their positions in the restored topics. A position that the cluster has stays.

use std::collections::BTreeMap;

use archive::{Group, Note, NoteKind};
use client::{OffsetAndMetadata, Offsets};
use protocol::{ErrorCode, GroupId, LeaderEpoch, Offset, TopicPartition, limit, variation::Limit};

use super::{
    RestoreReport,
    plan::TopicPlan,
    target::{Target, listed, try_all},
};
use crate::Error;

/// The most groups that are read or written at once.
const CONCURRENCY_MAX: usize = 16;

/// The most offsets in one commit. With 4 KiB of metadata each, they fit a batch of 1 MiB.
const COMMIT_OFFSETS_MAX: Limit = limit!(200, 1..=8);

/// The states of a group without members.
const IDLE_STATES: [&str; 2] = ["Empty", "Dead"];

type Existing = BTreeMap<TopicPartition, Offset>;

/// A group's positions in the topics of this run.
#[derive(Debug)]
pub(super) struct GroupPlan {
    id: GroupId,
    is_share: bool,
    offsets: Offsets,
}

/// The difference between a plan and the cluster.
#[derive(Debug, Default)]
struct Changes {
    missing: Offsets,
    notes: Vec<Note>,
}

/// The positions in the unfinished topics that keep their names.
pub(super) fn plan(groups: Vec<Group>, topics: &[TopicPlan]) -> Vec<GroupPlan> {
    let partitions: BTreeMap<_, _> = topics
        .iter()
        .filter(|plan| !plan.was_finished && plan.topic.name == plan.topic.source_name)
        .map(|plan| (plan.topic.name.as_str(), &plan.partitions))
        .collect();

    let mut plans = Vec::new();
    for Group { group_id, is_share, positions } in groups {
        let mut offsets = Offsets::new();
        for position in positions.into_iter().filter(|position| position.offset >= Offset(0)) {
            let index = usize::try_from(position.partition.0).unwrap_or(usize::MAX);
            let Some(copy) = partitions.get(position.topic.as_str()).and_then(|all| all.get(index))
            else {
                continue;
            };

            let restored = OffsetAndMetadata {
                offset: position.offset.max(copy.start_offset).min(copy.end_offset),
                leader_epoch: LeaderEpoch(-1),
                metadata: position.metadata,
            };
            let at = TopicPartition { topic: position.topic, partition: position.partition };
            offsets.insert(at, restored);
        }
        if !offsets.is_empty() {
            plans.push(GroupPlan { id: group_id, is_share, offsets });
        }
    }
    plans
}

/// Refuses the groups whose members keep them from getting positions, and reports those that would get any.
pub(super) async fn check(
    target: &Target,
    plans: &[GroupPlan],
    report: &mut RestoreReport,
) -> Result<(), Error> {
    if plans.is_empty() {
        return Ok(());
    }
    let mut has_members = BTreeMap::new();
    for group in target.admin.list_groups().await? {
        has_members.insert(group.group_id, !IDLE_STATES.contains(&&*group.group_state));
    }

    let mut active = Vec::new();
    for part in plans.chunks(CONCURRENCY_MAX) {
        let previews = try_all(
            part.iter().map(|plan| plan.preview(target, has_members.contains_key(&plan.id))),
        );
        let previews = previews.await?;
        for (plan, changes) in part.iter().zip(previews) {
            if !changes.missing.is_empty() && has_members.get(&plan.id) == Some(&true) {
                active.push(plan.id.clone());
            }
            changes.report(&plan.id, report);
        }
    }
    if active.is_empty() { Ok(()) } else { Err(members_refusal(&active)) }
}

pub(super) async fn commit(
    target: &Target,
    plans: &[GroupPlan],
    report: &mut RestoreReport,
) -> Result<(), Error> {
    for part in plans.chunks(CONCURRENCY_MAX) {
        let commits = try_all(part.iter().map(|plan| plan.commit(target)));
        let committed = commits.await?;
        for (plan, changes) in part.iter().zip(committed) {
            changes.report(&plan.id, report);
        }
    }
    Ok(())
}

fn members_refusal(groups: &[GroupId]) -> Error {
    Error::refused(
        format!("groups with members cannot get their positions: {}", listed(groups)),
        "stop their consumers and run the command again, or restore with --no-groups",
    )
}

impl GroupPlan {
    /// Sends no request for a group that does not exist: in a new cluster, that would create `__consumer_offsets`.
    async fn preview(&self, target: &Target, exists: bool) -> Result<Changes, Error> {
        let existing = if exists { self.existing(target).await? } else { Existing::new() };
        Ok(self.changes(&existing))
    }

    async fn commit(&self, target: &Target) -> Result<Changes, Error> {
        let mut retries = target.retries();
        let mut changes = self.changes(&self.existing(target).await?);
        loop {
            let Err(error) = self.alter(target, &changes.missing).await else { return Ok(changes) };
            match error.code() {
                Some(ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup) => {
                    return Err(members_refusal(std::slice::from_ref(&self.id)));
                }
                Some(ErrorCode::GroupIdNotFound) => {
                    changes.missing.clear();
                    changes
                        .notes
                        .push(self.note("the cluster has a group of another type with this id"));
                }
                // The coordinator may not know a new topic yet.
                _ => retries.wait_if_retriable(error).await?,
            }
        }
    }

    async fn existing(&self, target: &Target) -> Result<Existing, client::Error> {
        let mut existing = Existing::new();
        let result = if self.is_share {
            target.admin.list_share_group_offsets(&self.id).await.map(|offsets| {
                for (at, progress) in offsets {
                    existing.extend(progress.start_offset.map(|offset| (at, offset)));
                }
            })
        } else {
            target.admin.list_consumer_group_offsets(&self.id).await.map(|offsets| {
                existing.extend(offsets.into_iter().map(|(at, committed)| (at, committed.offset)));
            })
        };

        match result {
            Err(error) if error.code() != Some(ErrorCode::GroupIdNotFound) => Err(error),
            _ => Ok(existing),
        }
    }

    async fn alter(&self, target: &Target, offsets: &Offsets) -> Result<(), client::Error> {
        let all: Vec<_> = offsets.clone().into_iter().collect();
        for part in all.chunks(COMMIT_OFFSETS_MAX.get()) {
            if self.is_share {
                let starts: Existing =
                    part.iter().map(|(at, position)| (at.clone(), position.offset)).collect();
                target.admin.alter_share_group_offsets(&self.id, &starts).await?;
            } else {
                let commits: Offsets = part.iter().cloned().collect();
                target.admin.alter_consumer_group_offsets(&self.id, &commits).await?;
            }
        }
        Ok(())
    }

    fn changes(&self, existing: &Existing) -> Changes {
        let mut changes = Changes::default();
        for (at, wanted) in &self.offsets {
            match existing.get(at) {
                None => _ = changes.missing.insert(at.clone(), wanted.clone()),
                Some(kept) if *kept == wanted.offset => {}
                Some(kept) => changes.notes.push(self.note(&format!(
                    "it keeps its offset {kept} in {at}; the backup has {}",
                    wanted.offset
                ))),
            }
        }
        changes
    }

    fn note(&self, detail: &str) -> Note {
        Note::new(NoteKind::LeftOut, format!("group {}", self.id), detail)
    }
}

impl Changes {
    fn report(self, group: &GroupId, report: &mut RestoreReport) {
        report.groups.extend((!self.missing.is_empty()).then(|| group.clone()));
        report.notes.extend(self.notes);
    }
}

#[cfg(test)]
mod tests {
    use archive::GroupPosition;
    use protocol::PartitionIndex;

    use super::*;
    use crate::restore::plan::tests::planned;

    fn group(positions: &[(&str, i32, i64)]) -> Group {
        let position = |&(topic, partition, offset): &(&str, i32, i64)| GroupPosition {
            topic: topic.into(),
            partition: PartitionIndex(partition),
            offset: Offset(offset),
            metadata: "m".to_owned(),
        };
        let positions = positions.iter().map(position).collect();
        Group { group_id: "g".into(), is_share: false, positions }
    }

    fn at(topic: &str) -> TopicPartition {
        TopicPartition { topic: topic.into(), partition: PartitionIndex(0) }
    }

    #[test]
    fn positions_are_clamped_to_the_restored_offsets() {
        let topics = ["a", "b", "c"].map(|name| planned(name, name));
        let plans = plan(vec![group(&[("a", 0, 3), ("b", 0, 15), ("c", 0, 99)])], &topics);

        let offsets: Vec<_> = plans[0].offsets.values().map(|position| position.offset.0).collect();
        assert_eq!(offsets, [10, 15, 20]);
        assert_eq!(plans[0].offsets[&at("a")].metadata, "m");
    }

    #[test]
    fn renamed_finished_and_absent_partitions_get_no_position() {
        let finished = TopicPlan { was_finished: true, ..planned("b", "b") };
        let topics = [planned("a", "x"), finished, planned("c", "c")];
        let positions =
            [("a", 0, 15), ("x", 0, 15), ("b", 0, 15), ("c", 1, 15), ("c", -1, 15), ("c", 0, -1)];
        assert!(plan(vec![group(&positions)], &topics).is_empty());
    }

    #[test]
    fn existing_position_stays_with_a_note_if_it_differs() {
        let topics = ["a", "b", "c"].map(|name| planned(name, name));
        let plans = plan(vec![group(&[("a", 0, 15), ("b", 0, 15), ("c", 0, 15)])], &topics);

        let existing = Existing::from([(at("a"), Offset(15)), (at("b"), Offset(12))]);
        let Changes { missing, notes } = plans[0].changes(&existing);
        assert_eq!(missing.into_keys().collect::<Vec<_>>(), [at("c")]);
        assert_eq!(notes, [plans[0].note("it keeps its offset 12 in b-0; the backup has 15")]);
    }
}
