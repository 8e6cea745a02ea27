//! The offsets of deleted topics: they are parked while the topic can be undeleted, return under its
//! present name, and are removed once it is gone for good.
//!
//! A group's offsets are *settled* if each is stored where the current topics require. The moves
//! follow from that comparison alone, so a coordinator needs no events that it may have missed. A
//! request that writes offsets must wait until they are settled: it could overwrite one that has yet
//! to be parked, or be overwritten by one that returns.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use protocol::{
    ErrorCode, GroupId, Timestamp, TopicId, TopicName, TopicPartition,
    group_record::{CoordinatorRecord, OffsetCommitValue},
    sometimes,
};

use super::{Groups, offset_index::StoredTopic};
use crate::{
    CommittedOffsets, Effects, Now, OffsetRecord, RequestId, Response,
    committed_offsets::tombstone, effects::EffectsBuilder, group::Group,
    offset_record::parked_name,
};

/// The pause in the background work after a refused append.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// A move of all offsets that a group has for a topic.
#[derive(Clone, Debug)]
struct Move {
    from: StoredTopic,
    /// `None` removes the offsets.
    to: Option<StoredTopic>,
}

impl Move {
    fn is_return(&self) -> bool {
        self.to.as_ref().is_some_and(|to| !to.is_parked())
    }
}

/// The moves that settle one group.
#[derive(Debug, Default)]
struct Plan {
    /// The version of the topics that the moves follow from.
    topics_version: Option<i64>,
    moves: VecDeque<Move>,
    /// Whether the first move has copied offsets. It is completed even if the topics change.
    has_begun: bool,
}

/// The work on the offsets of deleted and undeleted topics.
#[derive(Debug, Default)]
pub(super) struct OffsetMoves {
    plans: BTreeMap<GroupId, Plan>,
    /// The groups to settle in the background.
    due: BTreeSet<GroupId>,
    due_at: Duration,
    /// The topics whose offsets the due groups remove. A topic that the metadata merely lacks keeps
    /// its offsets: a disaster recovery may yet adopt it.
    purged: BTreeSet<TopicId>,
}

impl OffsetMoves {
    /// When the next background step is due.
    pub(super) fn next_at(&self) -> Duration {
        if self.due.is_empty() { Duration::MAX } else { self.due_at }
    }

    pub(super) fn back_off(&mut self, now: Now) {
        self.due_at = now.elapsed + RETRY_BACKOFF;
    }

    pub(super) fn remove_group(&mut self, group_id: &GroupId) {
        self.plans.remove(group_id);
    }

    pub(super) fn schedule(&mut self, group_id: &GroupId) {
        self.due.insert(group_id.clone());
        if let Some(plan) = self.plans.get_mut(group_id) {
            plan.topics_version = None;
        }
    }
}

impl Groups {
    /// Schedules the work for topics that were deleted, undeleted or purged. The current
    /// [`Topics`](crate::Topics) must already show the change.
    pub fn deleted_topics_changed(&mut self, topic_ids: &BTreeSet<TopicId>, now: Now) {
        for &topic_id in topic_ids {
            if !self.topics.exists_or_is_restorable(topic_id) {
                self.moves.purged.insert(topic_id);
            }
            self.index.groups_of(topic_id).for_each(|group_id| self.moves.schedule(group_id));
        }
        self.index.unindexed().for_each(|group_id| self.moves.schedule(group_id));
        if self.moves.due.is_empty() {
            self.moves.purged.clear();
        }

        for (group_id, group) in &mut self.groups {
            if let Group::Share(group) = group {
                group.topics_deleted(now.elapsed);
                self.wakeups.set(group_id, group.deadline());
            }
        }
    }

    /// Removes the parked offsets of topics that were purged while the partition had no coordinator.
    pub(super) fn schedule_missed_purges(&mut self, now: Now) {
        let is_purged = |id: &TopicId| !self.topics.exists_or_is_restorable(*id);
        let purged: BTreeSet<_> = self.index.parked_topics().filter(is_purged).collect();
        if !purged.is_empty() && self.topics.is_complete() {
            self.deleted_topics_changed(&purged, now);
        }
    }

    /// Whether a request may write the group's offsets. If not, call [`Groups::settle_offsets`].
    pub fn are_offsets_settled(&mut self, group_id: &GroupId) -> bool {
        !self.needs_index(group_id) && self.planned_moves(group_id).next().is_none()
    }

    /// Whether the group may have offsets of an undeleted topic that OffsetFetch would not find yet.
    /// If so, call [`Groups::settle_offsets`].
    pub fn awaits_returning_offsets(&mut self, group_id: &GroupId) -> bool {
        if self.needs_index(group_id) || self.planned_moves(group_id).any(Move::is_return) {
            return true;
        }

        // A move that has begun holds back the plan for newer topics.
        let topics_version = Some(self.topics.version());
        self.moves.plans.get(group_id).is_some_and(|plan| plan.topics_version != topics_version)
    }

    /// Whether the group has parked offsets. Newer metadata may return them under any name.
    #[must_use]
    pub fn has_parked_offsets(&self, group_id: &GroupId) -> bool {
        self.index.topics_of(group_id).any(StoredTopic::is_parked)
    }

    /// Takes one step towards settling a group's offsets. The response is
    /// [`Response::OffsetsMoved`], once the step's records are committed.
    pub fn settle_offsets(
        &mut self,
        request_id: RequestId,
        group_id: &GroupId,
        offsets: &impl CommittedOffsets,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        self.take_settling_step(group_id, offsets, &mut effects);

        let response = Response::OffsetsMoved(ErrorCode::None);
        match effects.has_records() {
            true => effects.respond_when_committed(request_id, response),
            false => effects.respond(request_id, response),
        }
        effects.build()
    }

    /// Responds with [`Response::OffsetsMoved`] once the moves that were appended are committed.
    pub fn await_moved_offsets(&self, request_id: RequestId, now: Now) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        effects.respond_when_committed(request_id, Response::OffsetsMoved(ErrorCode::None));
        effects.build()
    }

    /// Takes one step for the first due group.
    pub(super) fn settle_due_group(
        &mut self,
        offsets: &impl CommittedOffsets,
        effects: &mut EffectsBuilder,
    ) {
        let Some(group_id) = self.moves.due.first().cloned() else { return };
        if !self.take_settling_step(&group_id, offsets, effects) {
            self.moves.due.remove(&group_id);
        }
        if self.moves.due.is_empty() {
            self.moves.purged.clear();
        }
    }

    /// Returns false if the group was indexed and settled already.
    pub(super) fn take_settling_step(
        &mut self,
        group_id: &GroupId,
        offsets: &impl CommittedOffsets,
        effects: &mut EffectsBuilder,
    ) -> bool {
        if !self.index.is_indexed(group_id) {
            self.index.index_page(group_id, offsets);
            return true;
        }
        let Some(next) = self.planned_moves(group_id).next().cloned() else { return false };

        effects.mark_move();
        if let Some(to) = &next.to {
            // A divided write may fail halfway, so the index does not wait for the append.
            self.index.add(group_id, to.clone());
            if let Some(plan) = self.moves.plans.get_mut(group_id) {
                plan.has_begun = true;
            }

            copy_committed(group_id, &next.from, to, offsets, effects);
            if !effects.has_records() {
                copy_pending(group_id, &next.from, to, offsets, effects);
            }
        }

        // The tombstones come last, so any coordinator can complete a move that was interrupted.
        if !effects.has_records() {
            remove_offsets(group_id, &next.from, offsets, effects);
        }
        if !effects.has_records() {
            sometimes!("the offsets of an undeleted topic return", next.is_return());
            self.complete_move(group_id, &next.from);
        }
        true
    }

    /// The name under which a commit is stored. The caller may have resolved `name` by older
    /// metadata, and the name may belong to another topic by now.
    pub(super) fn name_for_commit(&self, name: &TopicName, topic_id: TopicId) -> TopicName {
        match self.topics.by_id(topic_id) {
            Some(topic) => topic.name,
            None if self.topics.is_restorable(topic_id) => parked_name(topic_id),
            None => name.clone(),
        }
    }

    /// Appends a tombstone for each of a group's parked offsets.
    pub(super) fn remove_parked_offsets(
        &self,
        group_id: &GroupId,
        offsets: &impl CommittedOffsets,
        effects: &mut EffectsBuilder,
    ) {
        for topic in self.index.topics_of(group_id).filter(|topic| topic.is_parked()) {
            remove_offsets(group_id, topic, offsets, effects);
        }
    }

    /// Whether a request must wait for the group's index. Without any deletion it need not.
    fn needs_index(&self, group_id: &GroupId) -> bool {
        !self.index.is_indexed(group_id)
            && (self.topics.has_trash() || self.moves.due.contains(group_id))
    }

    fn complete_move(&mut self, group_id: &GroupId, from: &StoredTopic) {
        self.index.remove(group_id, from);
        if let Some(plan) = self.moves.plans.get_mut(group_id) {
            plan.moves.pop_front();
            plan.has_begun = false;
        }
    }

    /// The group's remaining moves. They are planned again when the topics have changed.
    fn planned_moves(&mut self, group_id: &GroupId) -> impl Iterator<Item = &Move> {
        let topics_version = Some(self.topics.version());
        let is_current = |plan: &Plan| plan.has_begun || plan.topics_version == topics_version;

        if !self.index.is_indexed(group_id) || self.index.topics_of(group_id).next().is_none() {
            self.moves.plans.remove(group_id);
        } else if !self.moves.plans.get(group_id).is_some_and(is_current) {
            let moves = self.plan_moves(group_id);
            if !moves.is_empty() {
                self.moves.due.insert(group_id.clone());
            }
            let plan = Plan { topics_version, moves, has_begun: false };
            self.moves.plans.insert(group_id.clone(), plan);
        }
        self.moves.plans.get(group_id).into_iter().flat_map(|plan| &plan.moves)
    }

    /// Offsets change their name by way of parking, and all leave before any returns. So two topics
    /// can also swap their names.
    fn plan_moves(&self, group_id: &GroupId) -> VecDeque<Move> {
        let stored = || self.index.topics_of(group_id);
        let present = |topic: &StoredTopic| {
            let name = self.topics.by_id(topic.id)?.name;
            (name != topic.name).then_some(StoredTopic { id: topic.id, name })
        };
        let returning: BTreeSet<_> = stored().filter_map(present).collect();
        let claimed_names: BTreeSet<_> = returning.iter().map(|topic| &topic.name).collect();

        let mut moves = VecDeque::new();
        for topic in stored() {
            // An unknown topic's offsets also make way: this broker's metadata may be behind.
            let must_leave = claimed_names.contains(&topic.name)
                || self.topics.is_restorable(topic.id)
                || present(topic).is_some();

            if self.moves.purged.contains(&topic.id) {
                moves.push_back(Move { from: topic.clone(), to: None });
            } else if must_leave && !topic.is_parked() {
                let to = (topic.id != TopicId::ZERO).then(|| StoredTopic::parked(topic.id));
                moves.push_back(Move { from: topic.clone(), to });
            }
        }

        let returns = returning
            .iter()
            .map(|topic| Move { from: StoredTopic::parked(topic.id), to: Some(topic.clone()) });
        moves.extend(returns);
        moves
    }
}

/// Copies the committed offsets that `to` lacks. After an interrupted move both have an offset, and a
/// transaction may have advanced either.
fn copy_committed(
    group_id: &GroupId,
    from: &StoredTopic,
    to: &StoredTopic,
    offsets: &impl CommittedOffsets,
    effects: &mut EffectsBuilder,
) {
    let copies: BTreeMap<_, _> = offsets.topic_offsets(group_id, &to.name).collect();
    for (partition, value) in offsets.topic_offsets(group_id, &from.name) {
        let is_copied = copies
            .get(&partition)
            .is_some_and(|copy| copy.topic_id == to.id && copy.offset >= value.offset);
        if from.owns(&value) && !is_copied {
            let partition = TopicPartition { topic: to.name.clone(), partition };
            effects.append(moved(group_id, partition, to.id, value, effects.now));
        }
    }
}

/// Copies the pending offsets of one producer that `to` lacks, as part of its transaction. The marker
/// then resolves them there.
fn copy_pending(
    group_id: &GroupId,
    from: &StoredTopic,
    to: &StoredTopic,
    offsets: &impl CommittedOffsets,
    effects: &mut EffectsBuilder,
) {
    let pending = offsets.pending();
    let mut writer = None;
    for source in pending.topic_partitions(group_id, &from.name) {
        let target = TopicPartition { topic: to.name.clone(), partition: source.partition };
        let is_copied =
            |producer_id| pending.candidates(group_id, &target).any(|(id, _)| id == producer_id);

        // The copies must keep the order of the log, so only the earliest is ready.
        let mut candidates = pending.candidates(group_id, source);
        let earliest = candidates.find(|(id, value)| from.owns(value) && !is_copied(*id));
        if let Some((producer_id, value)) = earliest
            && *writer.get_or_insert(producer_id) == producer_id
        {
            effects.append(moved(group_id, target, to.id, value.clone(), effects.now));
        }
    }

    if let Some(producer_id) = writer {
        effects.mark_transactional(producer_id);
    }
}

/// Appends the tombstones of a topic's committed and pending offsets.
fn remove_offsets(
    group_id: &GroupId,
    topic: &StoredTopic,
    offsets: &impl CommittedOffsets,
    effects: &mut EffectsBuilder,
) {
    let pending = offsets.pending();
    let mut partitions = BTreeSet::new();
    for (partition, value) in offsets.topic_offsets(group_id, &topic.name) {
        if topic.owns(&value) {
            partitions.insert(TopicPartition { topic: topic.name.clone(), partition });
        }
    }
    for partition in pending.topic_partitions(group_id, &topic.name) {
        if !offsets.contains(group_id, partition) {
            partitions.insert(partition.clone());
        }
    }

    // A tombstone also deletes the offsets that are pending for another topic of this name.
    for partition in partitions {
        if pending.candidates(group_id, &partition).all(|(_, value)| topic.owns(value)) {
            effects.append(tombstone(group_id, partition));
        }
    }
}

/// The record of a moved offset. Its retention starts again, since nobody could commit meanwhile.
fn moved(
    group_id: &GroupId,
    partition: TopicPartition,
    topic_id: TopicId,
    value: OffsetCommitValue,
    now: Now,
) -> CoordinatorRecord {
    let value = OffsetCommitValue {
        topic_id,
        commit_timestamp: now.timestamp,
        expire_timestamp: Timestamp(-1),
        ..value
    };
    OffsetRecord { group_id: group_id.clone(), partition, value: Some(value) }.into()
}
