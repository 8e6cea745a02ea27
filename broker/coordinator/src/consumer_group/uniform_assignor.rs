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
    let mut builder = AssignmentBuilder::new(subscribers, topics);
    builder.assign_remaining(topics);
    for _ in 0..ROUNDS_MAX {
        if !builder.balance() {
            break;
        }
    }
    let to_owned = |(member_id, assignment): (&MemberId, _)| (member_id.clone(), assignment);
    builder.assignments.into_iter().map(to_owned).collect()
}

/// An assignment under construction.
struct AssignmentBuilder<'a> {
    assignments: BTreeMap<&'a MemberId, Assignment>,
    /// The subscribers of each topic. Topics with the most partitions per subscriber come first, so
    /// that later topics can correct the imbalance they leave.
    topic_subscribers: Vec<(TopicId, Vec<&'a MemberId>)>,
}

impl<'a> AssignmentBuilder<'a> {
    /// Starts with each member keeping its partitions of the topics that it still subscribes to.
    fn new(subscribers: &BTreeMap<&'a MemberId, Subscriber<'a>>, topics: &TopicSizes) -> Self {
        let mut topic_subscribers: BTreeMap<TopicId, Vec<&MemberId>> = BTreeMap::new();
        let mut assignments = BTreeMap::new();
        for (member_id, subscriber) in subscribers {
            for topic_id in &subscriber.topics {
                topic_subscribers.entry(*topic_id).or_default().push(*member_id);
            }
            let is_kept = |(topic_id, partition): &&Partition| {
                subscriber.topics.contains(topic_id)
                    && topics.get(topic_id).is_some_and(|size| partition.0 < *size)
            };
            let kept: Assignment = subscriber.target.iter().filter(is_kept).copied().collect();
            assignments.insert(*member_id, kept);
        }
        let mut topic_subscribers: Vec<_> = topic_subscribers.into_iter().collect();
        let per_subscriber = |topic_id: &TopicId, topic_subscribers: &Vec<&MemberId>| {
            let size = topics.get(topic_id).copied().unwrap_or(0);
            size / i32::try_from(topic_subscribers.len()).unwrap_or(i32::MAX)
        };
        topic_subscribers.sort_by_key(|(topic_id, topic_subscribers)| {
            (
                std::cmp::Reverse(per_subscriber(topic_id, topic_subscribers)),
                topic_subscribers.len(),
                *topic_id,
            )
        });
        Self { assignments, topic_subscribers }
    }

    fn load(&self, member_id: &MemberId) -> usize {
        self.assignments[member_id].len()
    }

    /// Assigns each unassigned partition to the least loaded subscriber.
    fn assign_remaining(&mut self, topics: &TopicSizes) {
        let mut unassigned: Assignment = topics.iter().flat_map(partitions_of).collect();
        for assignment in self.assignments.values() {
            assignment.iter().for_each(|partition| {
                unassigned.remove(partition);
            });
        }
        for (topic_id, topic_subscribers) in &self.topic_subscribers {
            let mut by_load: BTreeSet<(usize, &MemberId)> = topic_subscribers
                .iter()
                .map(|member_id| (self.load(member_id), *member_id))
                .collect();
            for partition in unassigned.range(topic_range(*topic_id)) {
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
    fn balance(&mut self) -> bool {
        let mut has_moved = false;
        for (topic_id, topic_subscribers) in &self.topic_subscribers {
            let loads =
                topic_subscribers.iter().map(|member_id| (self.load(member_id), *member_id));
            let mut by_load: BTreeSet<(usize, &MemberId)> = loads.collect();
            let can_donate = |(_, member_id): &&(usize, &MemberId)| {
                self.assignments[member_id].range(topic_range(*topic_id)).next().is_some()
            };
            let mut donors: BTreeSet<(usize, &MemberId)> =
                by_load.iter().filter(can_donate).copied().collect();
            while let (Some(fewest), Some(most)) = (by_load.first(), donors.last())
                && fewest.0 + 1 < most.0
            {
                let (fewest, most) = (*fewest, *most);
                let donor = self.assignments.get_mut(most.1).expect("every member has an entry");
                let partition = *donor
                    .range(topic_range(*topic_id))
                    .next_back()
                    .expect("a donor has a partition of the topic");
                donor.remove(&partition);
                let can_still_donate = donor.range(topic_range(*topic_id)).next().is_some();
                let recipient =
                    self.assignments.get_mut(fewest.1).expect("every member has an entry");
                recipient.insert(partition);

                for (before, after) in [(most, most.0 - 1), (fewest, fewest.0 + 1)] {
                    by_load.remove(&before);
                    by_load.insert((after, before.1));
                    donors.remove(&before);
                }
                donors.insert((fewest.0 + 1, fewest.1));
                if can_still_donate {
                    donors.insert((most.0 - 1, most.1));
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

fn topic_range(topic_id: TopicId) -> std::ops::RangeInclusive<Partition> {
    (topic_id, PartitionIndex(0))..=(topic_id, PartitionIndex(i32::MAX))
}
