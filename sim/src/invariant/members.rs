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
    workload::members::{ConsumerId, Event, News, Record},
};

const SKIPPED: &str = "group reads";

/// For this long after a commit, a deposed coordinator may still serve the previous offset, and
/// commit responses may arrive out of order.
const UNCERTAIN: Duration = Duration::from_secs(20);

/// Checks the events that a group's members recorded.
///
/// # Errors
/// One of the guarantees is violated.
pub fn check(record: &Record) -> Result<(), Violation> {
    let mut group = Known::default();
    let told = record.diary.iter().try_for_each(|event| group.hear(event));
    let judged = told.and_then(|()| group.has_read(&record.committed));
    judged.map_err(|Finding { property, details }| Violation {
        property,
        partition: None,
        details: format!("group {}: {details}", record.group.name),
    })
}

/// The state of the group, derived from the events so far.
#[derive(Default)]
struct Known {
    instances: BTreeMap<ConsumerId, Option<u32>>,
    /// Each consumer's last generation. It starts as the group's highest one when the consumer is
    /// created.
    generations: BTreeMap<ConsumerId, GenerationId>,
    latest: GenerationId,
    /// The start time of each consumer, a lower bound for its join time.
    began: BTreeMap<ConsumerId, Duration>,
    /// The owners of each partition, ordered by generation and then by assignment time.
    tenures: BTreeMap<TopicPartition, BTreeSet<Tenure>>,
    /// The first offset of each partition that has not been delivered yet.
    next: BTreeMap<TopicPartition, Offset>,
    commits: BTreeMap<TopicPartition, Commits>,
    commit_by_hand: BTreeSet<ConsumerId>,
    /// For each consumer and partition: the time of the assignment, and the last offset delivered
    /// since.
    given: BTreeMap<(ConsumerId, TopicPartition), (Duration, Option<Offset>)>,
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
    fn is_forgotten(&self, told: Offset, now: Duration) -> Option<Offset> {
        let certain = self.acknowledged.iter().rposition(|(at, _)| *at + UNCERTAIN <= now)?;
        let since = &self.acknowledged[certain..];
        let least = since.iter().map(|(_, offset)| *offset).min()?;
        let may_come = |(at, offset): &(Duration, Offset)| {
            *offset == told && *at + UNCERTAIN >= self.acknowledged[certain].0
        };
        (told < least && !self.in_doubt.iter().any(may_come)).then_some(least)
    }
}

/// The assignment of a partition to a consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Tenure {
    generation: GenerationId,
    since: Duration,
    owner: ConsumerId,
}

impl Known {
    fn hear(&mut self, Event { at, consumer, news }: &Event) -> Verdict {
        match news {
            News::Began { instance, commits_by_hand } => {
                if *commits_by_hand {
                    self.commit_by_hand.insert(*consumer);
                }
                self.instances.insert(*consumer, *instance);
                self.began.insert(*consumer, *at);
                self.generations.insert(*consumer, self.latest);
                Ok(())
            }
            News::Assigned { generation, partitions } => {
                let before = self.generations.insert(*consumer, *generation).unwrap_or_default();
                demand!(
                    *generation >= before,
                    GENERATIONS_INCREASE,
                    "{consumer:?} joined generation {generation} after generation {before}"
                );
                self.latest = self.latest.max(*generation);
                for partition in partitions {
                    self.given.insert((*consumer, partition.clone()), (*at, None));
                }
                let tenure = Tenure { generation: *generation, since: *at, owner: *consumer };
                partitions.iter().try_for_each(|partition| self.give(partition, tenure))
            }
            News::Delivered { partition, offset } => {
                self.follows_on(*consumer, partition, *offset, *at)?;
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
            News::Commits { offsets } => {
                for (partition, offset) in offsets {
                    self.commits_of(partition).tried(*at, *offset);
                }
                Ok(())
            }
            News::Committed { began, offsets } => {
                for (partition, offset) in offsets {
                    self.commits_of(partition).acknowledged(*at, *offset);
                }
                offsets.keys().try_for_each(|at| self.may_commit(*consumer, at, *began))
            }
        }
    }

    fn commits_of(&mut self, partition: &TopicPartition) -> &mut Commits {
        self.commits.entry(partition.clone()).or_default()
    }

    /// Checks at-least-once delivery: a new owner resumes from the committed offset, and offsets
    /// are consecutive afterwards.
    fn follows_on(
        &mut self,
        to: ConsumerId,
        partition: &TopicPartition,
        offset: Offset,
        at: Duration,
    ) -> Verdict {
        let (since, last) = self.given.entry((to, partition.clone())).or_default();
        let (since, before) = (*since, last.replace(offset));
        let commits_by_hand = self.commit_by_hand.contains(&to);
        let commits = self.commits_of(partition);
        let furthest = commits.furthest;
        demand!(
            before.map_or(offset <= furthest, |before| offset == before.plus(1)),
            SKIPPED,
            "{to:?} received offset {offset} of {partition} after {before:?}; the highest \
             commit is {furthest}"
        );
        let forgotten = commits.is_forgotten(offset, since).filter(|_| before.is_none());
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

    fn give(&mut self, partition: &TopicPartition, tenure: Tenure) -> Verdict {
        let tenures = self.tenures.entry(partition.clone()).or_default();
        let place = |owner| self.instances.get(&owner).copied().flatten();
        let is_another = |other: &&Tenure| {
            let same_place =
                place(other.owner).is_some() && place(other.owner) == place(tenure.owner);
            other.generation == tenure.generation && other.owner != tenure.owner && !same_place
        };
        let other = tenures.iter().find(is_another);
        demand!(
            other.is_none(),
            ONE_PARTITION_OWNER,
            "{partition} is assigned to {:?} in generation {}, but {:?} already owns it",
            tenure.owner,
            tenure.generation,
            other.map(|other| other.owner)
        );
        tenures.insert(tenure);
        Ok(())
    }

    fn may_commit(&self, who: ConsumerId, at: &TopicPartition, began: Duration) -> Verdict {
        let before = || self.tenures.get(at).into_iter().flatten().filter(|had| had.since < began);
        let own = before().filter(|tenure| tenure.owner == who).max();
        let heir = before().find(|other| other.owner != who && self.follows(other, own));
        demand!(
            heir.is_none(),
            COMMIT_FENCING,
            "{who:?} started a successful commit for {at} at {began:?}, but the owner was {heir:?}"
        );
        Ok(())
    }

    /// Whether `later` definitely came after `earlier`.
    ///
    /// Two owners in one generation are processes of the same static member. Either may have fenced
    /// the other, and may receive its assignment late. The order is certain only if one process
    /// started after the other's assignment.
    fn follows(&self, later: &Tenure, earlier: Option<&Tenure>) -> bool {
        let Some(earlier) = earlier else { return true };
        let began = self.began.get(&later.owner).copied().unwrap_or_default();
        later.generation > earlier.generation
            || later.generation == earlier.generation && began > earlier.since
    }

    fn has_read(&self, committed: &BTreeMap<TopicPartition, Offset>) -> Verdict {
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
    use crate::workload::members::{Group, Sharing};

    fn first() -> TopicPartition {
        TopicPartition { topic: "orders".into(), partition: PartitionIndex(0) }
    }

    fn began(instance: Option<u32>) -> News {
        News::Began { instance, commits_by_hand: true }
    }

    fn assigned(generation: i32) -> News {
        News::Assigned { generation: GenerationId(generation), partitions: vec![first()] }
    }

    fn delivered(offset: i64) -> News {
        News::Delivered { partition: first(), offset: Offset(offset) }
    }

    fn committed(offset: i64, began: u64) -> News {
        let offsets = BTreeMap::from([(first(), Offset(offset))]);
        News::Committed { began: Duration::from_secs(began), offsets }
    }

    /// Checks consecutive events that are one second apart.
    fn judge(news: &[(u32, News)]) -> Option<&'static str> {
        let event = |(second, (consumer, news)): (u64, &(u32, News))| Event {
            at: Duration::from_secs(second),
            consumer: ConsumerId(*consumer),
            news: news.clone(),
        };
        let diary = (0..).zip(news).map(event).collect();
        let group = Group { name: "group", sharing: Sharing::Eager, seats: 2 };
        let record = Record { group, diary, committed: BTreeMap::new() };
        check(&record).err().map(|violation| violation.property)
    }

    #[test]
    fn new_owner_resumes_from_the_committed_offset() {
        let commits = News::Commits { offsets: BTreeMap::from([(first(), Offset(1))]) };
        let begin_at = |offset| {
            judge(&[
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
        assert_eq!(begin_at(2), Some("group reads"), "offset 1 was skipped");
    }

    #[test]
    fn lost_committed_offset_is_detected() {
        let begins_at = |second: u64, offset| {
            let mut news = vec![
                (1, began(None)),
                (1, assigned(1)),
                (1, delivered(0)),
                (1, delivered(1)),
                (1, News::Commits { offsets: BTreeMap::from([(first(), Offset(1))]) }),
                (1, committed(1, 4)),
            ];
            news.resize(usize::try_from(second).unwrap(), (2, began(None)));
            news.extend([(2, assigned(2)), (2, delivered(offset))]);
            judge(&news)
        };
        assert_eq!(begins_at(30, 0), Some(COMMITTED_OFFSET_DURABLE));
        assert_eq!(begins_at(30, 1), None);
        assert_eq!(begins_at(10, 0), None, "a deposed coordinator may serve a stale offset");
    }

    #[test]
    fn non_consecutive_delivery_is_detected() {
        let began = began(None);
        let news = [(1, began), (1, assigned(1)), (1, delivered(0)), (1, delivered(0))];
        assert_eq!(judge(&news), Some("group reads"));
    }

    #[test]
    fn undelivered_record_is_detected() {
        assert_eq!(judge(&[(1, delivered(0)), (2, delivered(2))]), Some("group reads"));
    }

    #[test]
    fn two_owners_in_one_generation_are_detected() {
        let two = |instance| {
            let began = [(1, began(instance)), (2, began(instance))];
            judge(&[&began[..], &[(1, assigned(1)), (2, assigned(1))]].concat())
        };
        assert_eq!(two(None), Some(ONE_PARTITION_OWNER));
        assert_eq!(two(Some(1)), None, "a restarted static member is the same owner");
    }

    #[test]
    fn commit_of_a_previous_owner_is_detected() {
        let news = |commit| [(1, assigned(1)), (2, assigned(2)), (1, commit)];
        assert_eq!(judge(&news(committed(1, 2))), Some(COMMIT_FENCING));
        assert_eq!(judge(&news(committed(1, 1))), None, "the commit started before the handover");
    }

    #[test]
    fn commit_of_a_replaced_static_member_is_detected_unless_it_rejoined() {
        let (old, new) = (began(Some(1)), began(Some(1)));
        let replaced = [(1, old), (1, assigned(1)), (2, new), (2, assigned(1))];
        let then = |news: &[(u32, News)]| judge(&[&replaced[..], news].concat());
        assert_eq!(then(&[(1, committed(1, 5))]), Some(COMMIT_FENCING));
        assert_eq!(then(&[(2, committed(1, 5))]), None);
        // The old process was paused and received its assignment late, or it fenced the new one.
        assert_eq!(then(&[(1, assigned(1)), (2, committed(1, 6))]), None);
        assert_eq!(then(&[(1, assigned(1)), (1, committed(1, 6))]), None);
    }

    #[test]
    fn decreasing_generation_is_detected() {
        let news = [(1, assigned(2)), (2, began(None)), (2, assigned(1))];
        assert_eq!(judge(&news), Some(GENERATIONS_INCREASE));
    }
}
