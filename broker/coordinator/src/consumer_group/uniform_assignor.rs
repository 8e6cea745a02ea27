//! The `uniform` assignor: partition counts differ by at most one, and members keep their
//! partitions where possible. With differing subscriptions, the balance is as good as those allow.
//!
//! A member is its index among the subscribers. A pass over a topic visits its partitions and its
//! distinct subscriptions, but not its subscribers.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use protocol::{PartitionIndex, TopicId};

use super::{
    assignment::Assignment,
    assignor::{SubscribedTopics, Subscriber, subscription_count},
};

/// The limit on balancing passes over all topics. One is enough for equal subscriptions; any
/// imbalance left at the limit isn't worth more coordinator time.
const ROUNDS_MAX: usize = 16;

pub(super) fn assign(subscribers: &[Subscriber<'_>], topics: &SubscribedTopics) -> Vec<Assignment> {
    let mut placements = keep_previous(subscribers, topics);
    let mut loads = Loads::new(subscribers, &placements);

    // Topics with the most partitions per subscriber come first, so that later topics can correct
    // the imbalance they leave.
    placements.sort_by_cached_key(|topic| {
        let members = loads.subscribers(topic.subscriptions);
        (Reverse(topic.owners.len() / members.max(1)), members, topic.id)
    });

    for topic in &mut placements {
        topic.assign_remaining(&mut loads);
    }
    for _ in 0..ROUNDS_MAX {
        let mut has_moved = false;
        for topic in &mut placements {
            has_moved |= topic.balance(&mut loads);
        }
        if !has_moved {
            break;
        }
    }

    let mut assignments = vec![Assignment::new(); subscribers.len()];
    for topic in &placements {
        for (index, owner) in (0_i32..).zip(&topic.owners) {
            let owner = owner.expect("every partition was assigned");
            assignments[owner].insert((topic.id, PartitionIndex(index)));
        }
    }
    assignments
}

/// Starts with each member keeping its partitions of the topics that it still subscribes to.
fn keep_previous<'a>(
    subscribers: &[Subscriber<'_>],
    topics: &'a SubscribedTopics,
) -> Vec<Placement<'a>> {
    let mut placements = BTreeMap::new();
    for (id, topic) in topics {
        let owners = vec![None; usize::try_from(topic.partitions).unwrap_or(0)];
        placements.insert(*id, Placement { id: *id, subscriptions: &topic.subscriptions, owners });
    }

    for (member, subscriber) in subscribers.iter().enumerate() {
        for (topic_id, partition) in subscriber.target {
            if let Some(topic) = placements.get_mut(topic_id)
                && topic.subscriptions.binary_search(&subscriber.subscription).is_ok()
                && let Ok(index) = usize::try_from(partition.0)
                && let Some(owner) = topic.owners.get_mut(index)
            {
                *owner = Some(member);
            }
        }
    }
    placements.into_values().collect()
}

/// A member with its number of partitions. The least loaded member sorts first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Load {
    partitions: usize,
    member: usize,
}

/// The least loaded member of each subscription that includes one topic.
type Candidates = BTreeSet<Load>;

/// The loads of all members.
struct Loads {
    partitions: Vec<usize>,
    subscription_of: Vec<usize>,
    by_subscription: Vec<BTreeSet<Load>>,
}

impl Loads {
    fn new(subscribers: &[Subscriber<'_>], placements: &[Placement<'_>]) -> Self {
        let mut partitions = vec![0; subscribers.len()];
        for owner in placements.iter().flat_map(|topic| topic.owners.iter().flatten()) {
            partitions[*owner] += 1;
        }

        let mut by_subscription = vec![BTreeSet::new(); subscription_count(subscribers)];
        for (member, subscriber) in subscribers.iter().enumerate() {
            let load = Load { partitions: partitions[member], member };
            by_subscription[subscriber.subscription].insert(load);
        }

        let subscription_of = subscribers.iter().map(|member| member.subscription).collect();
        Self { partitions, subscription_of, by_subscription }
    }

    fn of(&self, member: usize) -> Load {
        Load { partitions: self.partitions[member], member }
    }

    /// The number of members with one of these subscriptions.
    fn subscribers(&self, subscriptions: &[usize]) -> usize {
        subscriptions.iter().map(|number| self.by_subscription[*number].len()).sum()
    }

    /// The least loaded member of each of these subscriptions.
    fn least_loaded(&self, subscriptions: &[usize]) -> impl Iterator<Item = Load> {
        subscriptions.iter().filter_map(|number| self.by_subscription[*number].first().copied())
    }

    /// Sets the load of a subscriber of the topic that `candidates` are for.
    fn set(&mut self, member: usize, partitions: usize, candidates: &mut Candidates) {
        let before = self.of(member);
        let peers = &mut self.by_subscription[self.subscription_of[member]];
        if let Some(least) = peers.first() {
            candidates.remove(least);
        }

        peers.remove(&before);
        peers.insert(Load { partitions, member });
        candidates.extend(peers.first().copied());
        self.partitions[member] = partitions;
    }
}

/// A topic in an assignment under construction.
struct Placement<'a> {
    id: TopicId,
    subscriptions: &'a [usize],
    /// The member that has each partition.
    owners: Vec<Option<usize>>,
}

impl Placement<'_> {
    /// Assigns each unassigned partition to the least loaded subscriber.
    fn assign_remaining(&mut self, loads: &mut Loads) {
        if !self.owners.contains(&None) {
            return;
        }

        let mut candidates: Candidates = loads.least_loaded(self.subscriptions).collect();
        for owner in self.owners.iter_mut().filter(|owner| owner.is_none()) {
            let least = *candidates.first().expect("every listed topic has a subscriber");
            *owner = Some(least.member);
            loads.set(least.member, least.partitions + 1, &mut candidates);
        }
    }

    /// Moves partitions from the most loaded owners to the least loaded subscribers. Returns whether any
    /// moved.
    fn balance(&mut self, loads: &mut Loads) -> bool {
        let least = loads.least_loaded(self.subscriptions).min();
        let most = self.owners.iter().flatten().map(|owner| loads.of(*owner)).max();
        if !least.zip(most).is_some_and(|(least, most)| is_imbalanced(least, most)) {
            return false;
        }

        let mut held: BTreeMap<usize, BTreeSet<usize>> = BTreeMap::new();
        for (index, owner) in self.owners.iter().enumerate() {
            if let Some(owner) = owner {
                held.entry(*owner).or_default().insert(index);
            }
        }
        let mut donors: BTreeSet<Load> = held.keys().map(|owner| loads.of(*owner)).collect();
        let mut candidates: Candidates = loads.least_loaded(self.subscriptions).collect();

        while let Some((least, most)) = candidates.first().copied().zip(donors.last().copied())
            && is_imbalanced(least, most)
        {
            let donated = held.entry(most.member).or_default();
            let index = donated.pop_last().expect("a donor has a partition of the topic");
            let can_still_donate = !donated.is_empty();
            held.entry(least.member).or_default().insert(index);
            self.owners[index] = Some(least.member);

            loads.set(most.member, most.partitions - 1, &mut candidates);
            loads.set(least.member, least.partitions + 1, &mut candidates);

            donors.remove(&most);
            donors.remove(&least);
            donors.insert(loads.of(least.member));
            if can_still_donate {
                donors.insert(loads.of(most.member));
            }
        }
        true
    }
}

/// Whether moving a partition from `most` to `least` narrows the gap between them.
fn is_imbalanced(least: Load, most: Load) -> bool {
    least.partitions + 1 < most.partitions
}
