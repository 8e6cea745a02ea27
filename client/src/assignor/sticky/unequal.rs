//! Sticky assignment for members with different subscriptions.
//!
//! A member can only own partitions of topics that it subscribes to, so the counts may differ by
//! more than one. The result is balanced in that no partition can move to a member with at least
//! two fewer than its owner.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{MemberId, TopicName, TopicPartition};

use super::{Assignment, Claims, Members, Topics};
use crate::assignor::{nothing_for, partitions_of};

/// Assigns free partitions to the least loaded members, then moves partitions while that improves
/// the balance.
pub(super) fn share_out(topics: &Topics, members: &Members, claims: &Claims<'_>) -> Assignment {
    let mut scales = Scales::new(members);
    let mut must_move = false;
    for (partition, member) in claims.owned() {
        if members.get(member).is_some_and(|member| member.topics.contains(&partition.topic)) {
            scales.give(partition.clone(), member);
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

    let is_free = |partition: &&TopicPartition| !scales.owners.contains_key(*partition);
    let free: Vec<_> = all.iter().filter(is_free).cloned().collect();
    for partition in &free {
        let member = scales.lightest(&partition.topic);
        scales.give(partition.clone(), member);
    }
    if !must_move {
        // Move the newly assigned partitions first, which costs nothing.
        scales.balance(&free, claims);
    }
    scales.balance(&all, claims);
    scales.assignment()
}

/// The current owner of each partition and the load of each member.
struct Scales<'a> {
    members: &'a Members,
    owners: BTreeMap<TopicPartition, &'a MemberId>,
    counts: BTreeMap<&'a MemberId, usize>,
    /// The members, ordered by partition count.
    by_count: BTreeSet<(usize, &'a MemberId)>,
    /// The original and current owner of each moved partition.
    moves: BTreeMap<TopicPartition, (&'a MemberId, &'a MemberId)>,
}

impl<'a> Scales<'a> {
    fn new(members: &'a Members) -> Self {
        Self {
            members,
            owners: BTreeMap::new(),
            counts: members.keys().map(|id| (id, 0)).collect(),
            by_count: members.keys().map(|id| (0, id)).collect(),
            moves: BTreeMap::new(),
        }
    }

    fn give(&mut self, partition: TopicPartition, to: &'a MemberId) {
        if let Some(from) = self.owners.insert(partition, to) {
            self.weigh(from, |count| count - 1);
        }
        self.weigh(to, |count| count + 1);
    }

    fn weigh(&mut self, member: &'a MemberId, change: impl FnOnce(usize) -> usize) {
        let count = self.counts.get_mut(member).expect("every member has a count");
        self.by_count.remove(&(*count, member));
        *count = change(*count);
        self.by_count.insert((*count, member));
    }

    /// The subscriber of `topic` with the fewest partitions.
    fn lightest(&self, topic: &TopicName) -> &'a MemberId {
        let subscribes = |id: &MemberId| self.members[id].topics.contains(topic);
        let lightest = self.by_count.iter().find(|(_, member)| subscribes(member));
        lightest.expect("only topics with subscribers are assigned").1
    }

    /// Moves `partitions` until no move improves the balance. Terminates because every move
    /// strictly improves it.
    fn balance(&mut self, partitions: &[TopicPartition], claims: &Claims<'_>) {
        loop {
            let mut has_moved = false;
            for partition in partitions {
                let owner = self.owners[partition];
                // Prefer the partition's previous owner.
                let earlier = claims.earlier(partition).and_then(|id| {
                    let (id, member) = self.members.get_key_value(id)?;
                    member.topics.contains(&partition.topic).then_some(id)
                });
                let to = earlier
                    .filter(|to| self.is_more_equal(owner, to))
                    .unwrap_or_else(|| self.lightest(&partition.topic));
                if self.is_more_equal(owner, to) {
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
    fn is_more_equal(&self, from: &MemberId, to: &MemberId) -> bool {
        self.counts[from] > self.counts[to] + 1
    }

    /// Moves a partition. If one of the same topic moved the opposite way earlier, moves that one
    /// back instead, so that the two members do not swap partitions.
    fn relocate(&mut self, partition: &TopicPartition, from: &'a MemberId, to: &'a MemberId) {
        let first = TopicPartition { topic: partition.topic.clone(), partition: i32::MIN.into() };
        let of_topic = self.moves.range(first..).take_while(|(at, _)| at.topic == partition.topic);
        let mut opposite = of_topic.filter(|(_, way)| **way == (to, from)).map(|(at, _)| at);
        let partition = opposite.next().unwrap_or(partition).clone();
        let origin = self.moves.remove(&partition).map_or(from, |(origin, _)| origin);
        if origin != to {
            self.moves.insert(partition.clone(), (origin, to));
        }
        self.give(partition, to);
    }

    fn assignment(self) -> Assignment {
        let mut assignment = nothing_for(self.members);
        for (partition, member) in self.owners {
            assignment.entry(member.clone()).or_default().insert(partition);
        }
        assignment
    }
}
