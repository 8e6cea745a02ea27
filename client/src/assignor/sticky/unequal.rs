//! Sticky assignment for members with different subscriptions.
//!
//! A member can only own partitions of topics that it subscribes to, so the counts may differ by
//! more than one. The result is balanced in that no partition can move to a member with at least
//! two fewer than its owner.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{MemberId, TopicName, TopicPartition};

use super::{Assignment, Claims, Members, Topics};
use crate::assignor::{empty_assignment, partitions_of};

/// Assigns free partitions to the least loaded members, then moves partitions while that improves
/// the balance.
pub(super) fn assign_balanced(
    topics: &Topics,
    members: &Members,
    claims: &Claims<'_>,
) -> Assignment {
    let mut balancer = Balancer::new(members);
    let mut must_move = false;
    for (partition, member) in claims.owned() {
        if members.get(member).is_some_and(|member| member.topics.contains(&partition.topic)) {
            balancer.set_owner(partition.clone(), member);
        } else {
            must_move = true;
        }
    }
    // Assign the topics with the fewest subscribers first, as they are the most constrained.
    let subscribers =
        |topic: &TopicName| members.values().filter(|member| member.topics.contains(topic)).count();
    let mut topics: Vec<_> = topics.iter().map(|topic| (subscribers(topic.0), topic)).collect();
    topics.retain(|(subscribers, _)| *subscribers > 0);
    topics.sort();
    let all: Vec<_> = topics.into_iter().flat_map(|(_, topic)| partitions_of(topic)).collect();

    let is_free = |partition: &&TopicPartition| !balancer.owners.contains_key(*partition);
    let free: Vec<_> = all.iter().filter(is_free).cloned().collect();
    for partition in &free {
        let member = balancer.least_loaded(&partition.topic);
        balancer.set_owner(partition.clone(), member);
    }
    if !must_move {
        // Move the newly assigned partitions first, which costs nothing.
        balancer.balance(&free, claims);
    }
    balancer.balance(&all, claims);
    balancer.assignment()
}

/// The current owner of each partition and the load of each member.
struct Balancer<'a> {
    members: &'a Members,
    owners: BTreeMap<TopicPartition, &'a MemberId>,
    counts: BTreeMap<&'a MemberId, usize>,
    /// The members, ordered by partition count.
    by_count: BTreeSet<(usize, &'a MemberId)>,
    /// The original and current owner of each moved partition.
    moves: BTreeMap<TopicPartition, (&'a MemberId, &'a MemberId)>,
}

impl<'a> Balancer<'a> {
    fn new(members: &'a Members) -> Self {
        Self {
            members,
            owners: BTreeMap::new(),
            counts: members.keys().map(|id| (id, 0)).collect(),
            by_count: members.keys().map(|id| (0, id)).collect(),
            moves: BTreeMap::new(),
        }
    }

    fn set_owner(&mut self, partition: TopicPartition, to: &'a MemberId) {
        if let Some(from) = self.owners.insert(partition, to) {
            self.update_count(from, |count| count - 1);
        }
        self.update_count(to, |count| count + 1);
    }

    fn update_count(&mut self, member: &'a MemberId, change: impl FnOnce(usize) -> usize) {
        let count = self.counts.get_mut(member).expect("every member has a count");
        self.by_count.remove(&(*count, member));
        *count = change(*count);
        self.by_count.insert((*count, member));
    }

    /// The subscriber of `topic` with the fewest partitions.
    fn least_loaded(&self, topic: &TopicName) -> &'a MemberId {
        let subscribes = |id: &MemberId| self.members[id].topics.contains(topic);
        let least_loaded = self.by_count.iter().find(|(_, member)| subscribes(member));
        least_loaded.expect("only topics with subscribers are assigned").1
    }

    /// Moves `partitions` until no move improves the balance. Terminates because every move
    /// strictly improves it.
    fn balance(&mut self, partitions: &[TopicPartition], claims: &Claims<'_>) {
        loop {
            let mut has_moved = false;
            for partition in partitions {
                let owner = self.owners[partition];
                // Prefer the partition's previous owner.
                let previous = claims.previous_owner(partition).and_then(|id| {
                    let (id, member) = self.members.get_key_value(id)?;
                    member.topics.contains(&partition.topic).then_some(id)
                });
                let to = previous
                    .filter(|to| self.improves_balance(owner, to))
                    .unwrap_or_else(|| self.least_loaded(&partition.topic));
                if self.improves_balance(owner, to) {
                    self.relocate(partition, owner, to);
                    has_moved = true;
                }
            }
            if !has_moved {
                return;
            }
        }
    }

    /// Whether moving one partition between these members improves the balance.
    fn improves_balance(&self, from: &MemberId, to: &MemberId) -> bool {
        self.counts[from] > self.counts[to] + 1
    }

    /// Moves a partition. If one of the same topic moved the opposite way earlier, moves that one
    /// back instead, so that the two members do not swap partitions.
    fn relocate(&mut self, partition: &TopicPartition, from: &'a MemberId, to: &'a MemberId) {
        let first = TopicPartition { topic: partition.topic.clone(), partition: i32::MIN.into() };
        let of_topic = self.moves.range(first..).take_while(|(at, _)| at.topic == partition.topic);
        let mut opposite =
            of_topic.filter(|(_, direction)| **direction == (to, from)).map(|(at, _)| at);
        let partition = opposite.next().unwrap_or(partition).clone();
        let origin = self.moves.remove(&partition).map_or(from, |(origin, _)| origin);
        if origin != to {
            self.moves.insert(partition.clone(), (origin, to));
        }
        self.set_owner(partition, to);
    }

    fn assignment(self) -> Assignment {
        let mut assignment = empty_assignment(self.members);
        for (partition, member) in self.owners {
            assignment.entry(member.clone()).or_default().insert(partition);
        }
        assignment
    }
}
