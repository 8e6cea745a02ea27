//! What a consumer group promises, by what its members were told:
//!
//! - Nothing is skipped: a record is handed out only when all before it have been, to one member or
//!   another. So nothing is committed that nobody was given. Whoever is given a partition begins no later
//!   than where somebody may have committed it, and goes on record by record.
//! - What was committed holds: nobody begins before it.
//! - `one-partition-owner`: in one generation a partition has one owner.
//! - `commit-fencing`: nobody commits offsets of a partition that is somebody else's by then.
//! - `generations-increase`: generations rise.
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

/// What was committed less than so long ago may not be known to whoever still takes itself for the coordinator,
/// and news of it may come out of order.
const UNCERTAIN: Duration = Duration::from_secs(20);

/// Judges what a group's members were told.
///
/// # Errors
/// A broken promise.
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

/// What follows from the news so far.
#[derive(Default)]
struct Known {
    instances: BTreeMap<ConsumerId, Option<u32>>,
    /// The highest generation when each consumer was new, and its own last one.
    generations: BTreeMap<ConsumerId, GenerationId>,
    latest: GenerationId,
    /// When each consumer began: it can't have joined before.
    began: BTreeMap<ConsumerId, Duration>,
    /// Who had a partition, by generation, and by when it was told so within one.
    tenures: BTreeMap<TopicPartition, BTreeSet<Tenure>>,
    /// The next record of each partition that nobody was given.
    next: BTreeMap<TopicPartition, Offset>,
    commits: BTreeMap<TopicPartition, Commits>,
    commit_by_hand: BTreeSet<ConsumerId>,
    /// When each consumer got each partition that is still its own, and what it was given of it last.
    given: BTreeMap<(ConsumerId, TopicPartition), (Duration, Option<Offset>)>,
}

/// How far a partition was read, as members have said.
#[derive(Default)]
struct Commits {
    /// The furthest that anybody may have committed.
    furthest: Offset,
    /// What was acknowledged, and when.
    acknowledged: Vec<(Duration, Offset)>,
    /// What may or may not be committed, and since when.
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

    /// What is committed, if somebody who asks at that time can't be told so, nor of what came later, nor of
    /// what was in doubt then.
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

/// A partition was given to somebody.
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
                    "{consumer:?} is in generation {generation}, and there was {before} before"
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
                    "{consumer:?} is given {offset} of {partition}, and nobody was given {next}"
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

    /// At least once: what was handed out and not committed comes again, and nothing before it.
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
            "{to:?} is given {offset} of {partition} after {before:?}, and no more than {furthest} was committed"
        );
        let forgotten = commits.is_forgotten(offset, since).filter(|_| before.is_none());
        demand!(
            forgotten.is_none(),
            COMMITTED_OFFSET_DURABLE,
            "{to:?} begins at {offset} of {partition}, and {forgotten:?} was committed"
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
            "{partition} is given to {:?} in generation {}, and {:?} has it",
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
            "{who:?} has committed an offset of {at} since {began:?}, which was another's: {heir:?}"
        );
        Ok(())
    }

    /// Whether somebody was surely given a partition after another one had it. In one generation both are
    /// processes of a static member. Either may have thrown out the other, and hear late of what it has, so
    /// that only one that had yet to begin when the other was told is sure to have come later.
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
                "{committed} is committed of {at}, and nobody was given {next}"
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

    /// One thing after the other, a second each.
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
    fn one_member_goes_on_where_another_left_off() {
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
        assert_eq!(begin_at(2), Some("group reads"), "1 wasn't committed");
    }

    #[test]
    fn a_group_that_forgets_what_was_committed_is_caught() {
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
        assert_eq!(begins_at(10, 0), None, "another coordinator may not have known it yet");
    }

    #[test]
    fn a_member_that_leaves_something_out_is_caught() {
        let began = began(None);
        let news = [(1, began), (1, assigned(1)), (1, delivered(0)), (1, delivered(0))];
        assert_eq!(judge(&news), Some("group reads"));
    }

    #[test]
    fn a_record_that_nobody_was_given_is_missed() {
        assert_eq!(judge(&[(1, delivered(0)), (2, delivered(2))]), Some("group reads"));
    }

    #[test]
    fn two_owners_in_one_generation_are_caught() {
        let two = |instance| {
            let began = [(1, began(instance)), (2, began(instance))];
            judge(&[&began[..], &[(1, assigned(1)), (2, assigned(1))]].concat())
        };
        assert_eq!(two(None), Some(ONE_PARTITION_OWNER));
        assert_eq!(two(Some(1)), None, "the same static member, started again");
    }

    #[test]
    fn a_zombie_that_commits_is_caught() {
        let news = |commit| [(1, assigned(1)), (2, assigned(2)), (1, commit)];
        assert_eq!(judge(&news(committed(1, 2))), Some(COMMIT_FENCING));
        assert_eq!(judge(&news(committed(1, 1))), None, "it had asked for it before");
    }

    #[test]
    fn a_static_members_old_process_that_commits_is_caught_unless_it_may_have_come_back() {
        let (old, new) = (began(Some(1)), began(Some(1)));
        let replaced = [(1, old), (1, assigned(1)), (2, new), (2, assigned(1))];
        let then = |news: &[(u32, News)]| judge(&[&replaced[..], news].concat());
        assert_eq!(then(&[(1, committed(1, 5))]), Some(COMMIT_FENCING));
        assert_eq!(then(&[(2, committed(1, 5))]), None);
        // It was frozen, and is told late; or it has thrown out the new one.
        assert_eq!(then(&[(1, assigned(1)), (2, committed(1, 6))]), None);
        assert_eq!(then(&[(1, assigned(1)), (1, committed(1, 6))]), None);
    }

    #[test]
    fn generations_that_fall_are_caught() {
        let news = [(1, assigned(2)), (2, began(None)), (2, assigned(1))];
        assert_eq!(judge(&news), Some(GENERATIONS_INCREASE));
    }
}
