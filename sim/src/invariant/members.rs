//! The guarantees of a consumer group, checked against the events that its members recorded:
//!
//! - No record is skipped: a record is delivered only after all earlier ones were delivered to some
//!   member, and no offset is committed beyond the delivered records. A new owner starts at or
//!   before the highest offset that may have been committed, and continues without gaps.
//! - `committed-offset-durable`: no member starts before the committed offset.
//! - `one-partition-owner`: a partition has one owner per generation.
//! - `commit-fencing`: a member cannot commit offsets of a partition that has a new owner.
//! - `generations-increase`: generations never decrease.
//!
//! Planted bugs `OffsetCommitSkipsFencing` and `AssignBeforeRevocation`.

pub(crate) mod tasks;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{GenerationId, Offset, TopicPartition};

use crate::{
    property::{
        COMMIT_FENCING, COMMITTED_OFFSET_DURABLE, Finding, GENERATIONS_INCREASE,
        ONE_PARTITION_OWNER, Verdict, Violation, demand,
    },
    workload::members::{ConsumerId, Event, EventKind, GroupResult},
};

const SKIPPED: &str = "group-reads";

/// For this long after a commit, a deposed coordinator may still serve the previous offset, and
/// commit responses may arrive out of order.
const UNCERTAINTY_WINDOW: Duration = Duration::from_secs(20);

/// Checks the events that a group's members recorded.
///
/// # Errors
/// One of the guarantees is violated.
pub(crate) fn check(record: &GroupResult) -> Result<(), Violation> {
    let mut group = GroupModel::default();
    let applied = record.events.iter().try_for_each(|event| group.apply(event));
    let result = applied.and_then(|()| group.check_final_offsets(&record.committed));
    result.map_err(|Finding { property, details }| Violation {
        property,
        partition: None,
        details: format!("group {}: {details}", record.group.name),
    })
}

/// The state of the group, derived from the events so far.
#[derive(Default)]
struct GroupModel {
    instances: BTreeMap<ConsumerId, Option<u32>>,
    /// Each consumer's last generation. It starts as the group's highest one when the consumer is
    /// created.
    generations: BTreeMap<ConsumerId, GenerationId>,
    latest: GenerationId,
    /// The start time of each consumer, a lower bound for its join time.
    began: BTreeMap<ConsumerId, Duration>,
    /// The owners of each partition, ordered by generation and then by assignment time.
    ownerships: BTreeMap<TopicPartition, BTreeSet<Ownership>>,
    /// The first offset of each partition that has not been delivered yet.
    next: BTreeMap<TopicPartition, Offset>,
    commits: BTreeMap<TopicPartition, Commits>,
    manual_committers: BTreeSet<ConsumerId>,
    /// For each consumer and partition: the time of the assignment, and the last offset delivered
    /// since.
    assignments: BTreeMap<(ConsumerId, TopicPartition), (Duration, Option<Offset>)>,
}

/// The offset commits of one partition.
#[derive(Default)]
struct Commits {
    /// The highest offset that may have been committed.
    furthest: Offset,
    /// The acknowledged commits, with their times.
    acknowledged: Vec<(Duration, Offset)>,
    /// The commits whose outcome is unknown, with their start times.
    in_doubt: Vec<(Duration, Offset)>,
}

impl Commits {
    fn tried(&mut self, at: Duration, offset: Offset) {
        self.furthest = self.furthest.max(offset);
        self.in_doubt.push((at, offset));
    }

    fn acknowledged(&mut self, at: Duration, offset: Offset) {
        if let Some(tried) = self.in_doubt.iter().position(|(_, tried)| *tried == offset) {
            self.in_doubt.swap_remove(tried);
        }
        self.acknowledged.push((at, offset));
    }

    /// The committed offset that was lost if a fetch at `now` returned `fetched`. `None` if a
    /// recent or indeterminate commit explains the result.
    fn lost_commit(&self, fetched: Offset, now: Duration) -> Option<Offset> {
        let certain =
            self.acknowledged.iter().rposition(|(at, _)| *at + UNCERTAINTY_WINDOW <= now)?;
        let since = &self.acknowledged[certain..];
        let least = since.iter().map(|(_, offset)| *offset).min()?;
        let may_come = |(at, offset): &(Duration, Offset)| {
            *offset == fetched && *at + UNCERTAINTY_WINDOW >= self.acknowledged[certain].0
        };
        (fetched < least && !self.in_doubt.iter().any(may_come)).then_some(least)
    }
}

/// The assignment of a partition to a consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Ownership {
    generation: GenerationId,
    since: Duration,
    owner: ConsumerId,
}

impl GroupModel {
    fn apply(&mut self, Event { at, consumer, kind }: &Event) -> Verdict {
        match kind {
            EventKind::Began { instance, commits_by_hand } => {
                if *commits_by_hand {
                    self.manual_committers.insert(*consumer);
                }
                self.instances.insert(*consumer, *instance);
                self.began.insert(*consumer, *at);
                self.generations.insert(*consumer, self.latest);
                Ok(())
            }
            EventKind::Assigned { generation, partitions } => {
                let before = self.generations.insert(*consumer, *generation).unwrap_or_default();
                demand!(
                    *generation >= before,
                    GENERATIONS_INCREASE,
                    "{consumer:?} joined generation {generation} after generation {before}"
                );
                self.latest = self.latest.max(*generation);
                for partition in partitions {
                    self.assignments.insert((*consumer, partition.clone()), (*at, None));
                }
                let ownership = Ownership { generation: *generation, since: *at, owner: *consumer };
                partitions.iter().try_for_each(|partition| self.assign(partition, ownership))
            }
            EventKind::Delivered { partition, offset } => {
                self.check_delivery(*consumer, partition, *offset, *at)?;
                let next = self.next.entry(partition.clone()).or_default();
                demand!(
                    *offset <= *next,
                    SKIPPED,
                    "{consumer:?} received offset {offset} of {partition}, but no member \
                     received {next}"
                );
                *next = offset.plus(1).max(*next);
                Ok(())
            }
            EventKind::Commits { offsets } => {
                for (partition, offset) in offsets {
                    self.commits_of(partition).tried(*at, *offset);
                }
                Ok(())
            }
            EventKind::Committed { began, offsets } => {
                for (partition, offset) in offsets {
                    self.commits_of(partition).acknowledged(*at, *offset);
                }
                offsets.keys().try_for_each(|at| self.check_commit(*consumer, at, *began))
            }
        }
    }

    fn commits_of(&mut self, partition: &TopicPartition) -> &mut Commits {
        self.commits.entry(partition.clone()).or_default()
    }

    /// Checks at-least-once delivery: a new owner resumes from the committed offset, and offsets
    /// are consecutive afterwards.
    fn check_delivery(
        &mut self,
        to: ConsumerId,
        partition: &TopicPartition,
        offset: Offset,
        at: Duration,
    ) -> Verdict {
        let (since, last) = self.assignments.entry((to, partition.clone())).or_default();
        let (since, before) = (*since, last.replace(offset));
        let commits_by_hand = self.manual_committers.contains(&to);
        let commits = self.commits_of(partition);
        let furthest = commits.furthest;
        demand!(
            before.map_or(offset <= furthest, |before| offset == before.plus(1)),
            SKIPPED,
            "{to:?} received offset {offset} of {partition} after {before:?}; the highest \
             commit is {furthest}"
        );
        let forgotten = commits.lost_commit(offset, since).filter(|_| before.is_none());
        demand!(
            forgotten.is_none(),
            COMMITTED_OFFSET_DURABLE,
            "{to:?} starts at offset {offset} of {partition}, but {forgotten:?} was committed"
        );
        if !commits_by_hand {
            commits.tried(at, offset.plus(1));
        }
        Ok(())
    }

    fn assign(&mut self, partition: &TopicPartition, ownership: Ownership) -> Verdict {
        let ownerships = self.ownerships.entry(partition.clone()).or_default();
        let instance_of = |owner| self.instances.get(&owner).copied().flatten();
        let is_another = |other: &&Ownership| {
            let same_instance = instance_of(other.owner).is_some()
                && instance_of(other.owner) == instance_of(ownership.owner);
            other.generation == ownership.generation
                && other.owner != ownership.owner
                && !same_instance
        };
        let other = ownerships.iter().find(is_another);
        demand!(
            other.is_none(),
            ONE_PARTITION_OWNER,
            "{partition} is assigned to {:?} in generation {}, but {:?} already owns it",
            ownership.owner,
            ownership.generation,
            other.map(|other| other.owner)
        );
        ownerships.insert(ownership);
        Ok(())
    }

    fn check_commit(&self, consumer: ConsumerId, at: &TopicPartition, began: Duration) -> Verdict {
        let before =
            || self.ownerships.get(at).into_iter().flatten().filter(|had| had.since < began);
        let own = before().filter(|ownership| ownership.owner == consumer).max();
        let successor = before().find(|other| other.owner != consumer && self.succeeds(other, own));
        demand!(
            successor.is_none(),
            COMMIT_FENCING,
            "{consumer:?} started a successful commit for {at} at {began:?}, but the owner was {successor:?}"
        );
        Ok(())
    }

    /// Whether `later` definitely came after `earlier`.
    ///
    /// Two owners in one generation are processes of the same static member. Either may have fenced
    /// the other, and may receive its assignment late. The order is certain only if one process
    /// started after the other's assignment.
    fn succeeds(&self, later: &Ownership, earlier: Option<&Ownership>) -> bool {
        let Some(earlier) = earlier else { return true };
        let began = self.began.get(&later.owner).copied().unwrap_or_default();
        later.generation > earlier.generation
            || later.generation == earlier.generation && began > earlier.since
    }

    fn check_final_offsets(&self, committed: &BTreeMap<TopicPartition, Offset>) -> Verdict {
        for (at, committed) in committed {
            let next = self.next.get(at).copied().unwrap_or_default();
            demand!(
                *committed <= next,
                SKIPPED,
                "offset {committed} of {at} is committed, but no member received {next}"
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use protocol::PartitionIndex;

    use super::*;
    use crate::workload::members::{Group, RebalanceProtocol};

    fn first() -> TopicPartition {
        TopicPartition { topic: "orders".into(), partition: PartitionIndex(0) }
    }

    fn began(instance: Option<u32>) -> EventKind {
        EventKind::Began { instance, commits_by_hand: true }
    }

    fn assigned(generation: i32) -> EventKind {
        EventKind::Assigned { generation: GenerationId(generation), partitions: vec![first()] }
    }

    fn delivered(offset: i64) -> EventKind {
        EventKind::Delivered { partition: first(), offset: Offset(offset) }
    }

    fn committed(offset: i64, began: u64) -> EventKind {
        let offsets = BTreeMap::from([(first(), Offset(offset))]);
        EventKind::Committed { began: Duration::from_secs(began), offsets }
    }

    /// Checks consecutive events that are one second apart.
    fn violated_property(steps: &[(u32, EventKind)]) -> Option<&'static str> {
        let event = |(second, (consumer, kind)): (u64, &(u32, EventKind))| Event {
            at: Duration::from_secs(second),
            consumer: ConsumerId(*consumer),
            kind: kind.clone(),
        };
        let events = (0..).zip(steps).map(event).collect();
        let group = Group { name: "group", protocol: RebalanceProtocol::Eager, size: 2 };
        let record = GroupResult { group, events, committed: BTreeMap::new() };
        check(&record).err().map(|violation| violation.property)
    }

    #[test]
    fn new_owner_resumes_from_the_committed_offset() {
        let commits = EventKind::Commits { offsets: BTreeMap::from([(first(), Offset(1))]) };
        let begin_at = |offset| {
            violated_property(&[
                (1, began(None)),
                (1, assigned(1)),
                (1, delivered(0)),
                (1, delivered(1)),
                (1, commits.clone()),
                (1, committed(1, 4)),
                (2, began(None)),
                (2, assigned(2)),
                (2, delivered(offset)),
                (2, delivered(offset + 1)),
            ])
        };
        assert_eq!(begin_at(1), None);
        assert_eq!(begin_at(2), Some("group-reads"), "offset 1 was skipped");
    }

    #[test]
    fn lost_committed_offset_is_detected() {
        let begins_at = |second: u64, offset| {
            let mut steps = vec![
                (1, began(None)),
                (1, assigned(1)),
                (1, delivered(0)),
                (1, delivered(1)),
                (1, EventKind::Commits { offsets: BTreeMap::from([(first(), Offset(1))]) }),
                (1, committed(1, 4)),
            ];
            steps.resize(usize::try_from(second).unwrap(), (2, began(None)));
            steps.extend([(2, assigned(2)), (2, delivered(offset))]);
            violated_property(&steps)
        };
        assert_eq!(begins_at(30, 0), Some(COMMITTED_OFFSET_DURABLE));
        assert_eq!(begins_at(30, 1), None);
        assert_eq!(begins_at(10, 0), None, "a deposed coordinator may serve a stale offset");
    }

    #[test]
    fn non_consecutive_delivery_is_detected() {
        let began = began(None);
        let steps = [(1, began), (1, assigned(1)), (1, delivered(0)), (1, delivered(0))];
        assert_eq!(violated_property(&steps), Some("group-reads"));
    }

    #[test]
    fn undelivered_record_is_detected() {
        assert_eq!(violated_property(&[(1, delivered(0)), (2, delivered(2))]), Some("group-reads"));
    }

    #[test]
    fn two_owners_in_one_generation_are_detected() {
        let two = |instance| {
            let began = [(1, began(instance)), (2, began(instance))];
            violated_property(&[&began[..], &[(1, assigned(1)), (2, assigned(1))]].concat())
        };
        assert_eq!(two(None), Some(ONE_PARTITION_OWNER));
        assert_eq!(two(Some(1)), None, "a restarted static member is the same owner");
    }

    #[test]
    fn commit_of_a_previous_owner_is_detected() {
        let steps = |commit| [(1, assigned(1)), (2, assigned(2)), (1, commit)];
        assert_eq!(violated_property(&steps(committed(1, 2))), Some(COMMIT_FENCING));
        assert_eq!(
            violated_property(&steps(committed(1, 1))),
            None,
            "the commit started before the handover"
        );
    }

    #[test]
    fn commit_of_a_replaced_static_member_is_detected_unless_it_rejoined() {
        let (old, new) = (began(Some(1)), began(Some(1)));
        let replaced = [(1, old), (1, assigned(1)), (2, new), (2, assigned(1))];
        let then = |steps: &[(u32, EventKind)]| violated_property(&[&replaced[..], steps].concat());
        assert_eq!(then(&[(1, committed(1, 5))]), Some(COMMIT_FENCING));
        assert_eq!(then(&[(2, committed(1, 5))]), None);
        // The old process was paused and received its assignment late, or it fenced the new one.
        assert_eq!(then(&[(1, assigned(1)), (2, committed(1, 6))]), None);
        assert_eq!(then(&[(1, assigned(1)), (1, committed(1, 6))]), None);
    }

    #[test]
    fn decreasing_generation_is_detected() {
        let steps = [(1, assigned(2)), (2, began(None)), (2, assigned(1))];
        assert_eq!(violated_property(&steps), Some(GENERATIONS_INCREASE));
    }
}
