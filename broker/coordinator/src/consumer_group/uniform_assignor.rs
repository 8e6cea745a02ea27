//! The `uniform` assignor: partition counts differ by at most one, and members keep their
//! partitions where possible. With differing subscriptions, the balance is as good as those allow.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{MemberId, PartitionIndex, TopicId};

use super::{
    assignment::{Assignment, Partition},
    assignor::{Subscriber, TopicSizes},
};

/// The limit on balancing passes over all topics. One is enough for equal subscriptions; any
/// imbalance left at the limit isn't worth more coordinator time.
const ROUNDS_MAX: usize = 16;

pub(super) fn assign(
    subscribers: &BTreeMap<&MemberId, Subscriber<'_>>,
    topics: &TopicSizes,
) -> BTreeMap<MemberId, Assignment> {
    let mut sharing = Sharing::new(subscribers, topics);
    sharing.assign_the_rest(topics);
    for _ in 0..ROUNDS_MAX {
        if !sharing.even_out() {
            break;
        }
    }
    let to_owned = |(member_id, assignment): (&MemberId, _)| (member_id.clone(), assignment);
    sharing.assignments.into_iter().map(to_owned).collect()
}

/// An assignment under construction.
struct Sharing<'a> {
    assignments: BTreeMap<&'a MemberId, Assignment>,
    /// The subscribers of each topic. Topics with the most partitions per subscriber come first, so
    /// that later topics can correct the imbalance they leave.
    readers: Vec<(TopicId, Vec<&'a MemberId>)>,
}

impl<'a> Sharing<'a> {
    /// Starts with each member keeping its partitions of the topics that it still subscribes to.
    fn new(subscribers: &BTreeMap<&'a MemberId, Subscriber<'a>>, topics: &TopicSizes) -> Self {
        let mut readers: BTreeMap<TopicId, Vec<&MemberId>> = BTreeMap::new();
        let mut assignments = BTreeMap::new();
        for (member_id, subscriber) in subscribers {
            for topic_id in &subscriber.topics {
                readers.entry(*topic_id).or_default().push(*member_id);
            }
            let is_kept = |(topic_id, partition): &&Partition| {
                subscriber.topics.contains(topic_id)
                    && topics.get(topic_id).is_some_and(|size| partition.0 < *size)
            };
            let kept: Assignment = subscriber.target.iter().filter(is_kept).copied().collect();
            assignments.insert(*member_id, kept);
        }
        let mut readers: Vec<_> = readers.into_iter().collect();
        let per_reader = |topic_id: &TopicId, readers: &Vec<&MemberId>| {
            let size = topics.get(topic_id).copied().unwrap_or(0);
            size / i32::try_from(readers.len()).unwrap_or(i32::MAX)
        };
        readers.sort_by_key(|(topic_id, readers)| {
            (std::cmp::Reverse(per_reader(topic_id, readers)), readers.len(), *topic_id)
        });
        Self { assignments, readers }
    }

    fn load(&self, member_id: &MemberId) -> usize {
        self.assignments[member_id].len()
    }

    /// Assigns each unassigned partition to the least loaded subscriber.
    fn assign_the_rest(&mut self, topics: &TopicSizes) {
        let mut rest: Assignment = topics.iter().flat_map(partitions_of).collect();
        for assignment in self.assignments.values() {
            assignment.iter().for_each(|partition| {
                rest.remove(partition);
            });
        }
        for (topic_id, readers) in &self.readers {
            let mut by_load: BTreeSet<(usize, &MemberId)> =
                readers.iter().map(|member_id| (self.load(member_id), *member_id)).collect();
            for partition in rest.range(all_of(*topic_id)) {
                let (load, member_id) =
                    by_load.pop_first().expect("every listed topic has a subscriber");
                let assignment =
                    self.assignments.get_mut(member_id).expect("every member has an entry");
                assignment.insert(*partition);
                by_load.insert((load + 1, member_id));
            }
        }
    }

    /// Moves each topic's partitions from the most loaded subscribers to the least loaded. Returns
    /// whether any moved.
    fn even_out(&mut self) -> bool {
        let mut has_moved = false;
        for (topic_id, readers) in &self.readers {
            let loads = readers.iter().map(|member_id| (self.load(member_id), *member_id));
            let mut by_load: BTreeSet<(usize, &MemberId)> = loads.collect();
            let gives = |(_, member_id): &&(usize, &MemberId)| {
                self.assignments[member_id].range(all_of(*topic_id)).next().is_some()
            };
            let mut givers: BTreeSet<(usize, &MemberId)> =
                by_load.iter().filter(gives).copied().collect();
            while let (Some(fewest), Some(most)) = (by_load.first(), givers.last())
                && fewest.0 + 1 < most.0
            {
                let (fewest, most) = (*fewest, *most);
                let giver = self.assignments.get_mut(most.1).expect("every member has an entry");
                let partition = *giver
                    .range(all_of(*topic_id))
                    .next_back()
                    .expect("a donor has a partition of the topic");
                giver.remove(&partition);
                let still_gives = giver.range(all_of(*topic_id)).next().is_some();
                let taker = self.assignments.get_mut(fewest.1).expect("every member has an entry");
                taker.insert(partition);

                for (before, after) in [(most, most.0 - 1), (fewest, fewest.0 + 1)] {
                    by_load.remove(&before);
                    by_load.insert((after, before.1));
                    givers.remove(&before);
                }
                givers.insert((fewest.0 + 1, fewest.1));
                if still_gives {
                    givers.insert((most.0 - 1, most.1));
                }
                has_moved = true;
            }
        }
        has_moved
    }
}

fn partitions_of((topic_id, size): (&TopicId, &i32)) -> impl Iterator<Item = Partition> {
    let topic_id = *topic_id;
    (0..*size).map(move |partition| (topic_id, PartitionIndex(partition)))
}

fn all_of(topic_id: TopicId) -> std::ops::RangeInclusive<Partition> {
    (topic_id, PartitionIndex(0))..=(topic_id, PartitionIndex(i32::MAX))
}
