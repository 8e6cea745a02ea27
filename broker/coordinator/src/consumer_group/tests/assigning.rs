//! Tests of the server-side assignors.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use protocol::{GroupInstanceId, MemberId, PartitionIndex, TopicId, Uuid};

use crate::consumer_group::{
    assignment::Assignment,
    assignor::{Assignor, SubscribedTopic, SubscribedTopics, Subscriber},
};

fn topic(number: u8) -> TopicId {
    Uuid([number; 16])
}

/// The partition count of each topic.
type TopicSizes = BTreeMap<TopicId, i32>;

/// Each member's subscribed topics.
type Subscriptions = BTreeMap<MemberId, BTreeSet<TopicId>>;

/// Runs an assignor, given the previous assignments.
fn assign(
    assignor: Assignor,
    subscriptions: &Subscriptions,
    previous: &BTreeMap<MemberId, Assignment>,
    sizes: &TopicSizes,
) -> BTreeMap<MemberId, Assignment> {
    let distinct: BTreeSet<&BTreeSet<TopicId>> = subscriptions.values().collect();
    let mut topics = SubscribedTopics::new();
    for (number, subscribed) in distinct.iter().enumerate() {
        for topic_id in *subscribed {
            let topic = topics.entry(*topic_id).or_default();
            topic.partitions = sizes[topic_id];
            topic.subscriptions.push(number);
        }
    }

    let empty = Assignment::new();
    let mut subscribers = Vec::new();
    for (member_id, subscribed) in subscriptions {
        subscribers.push(Subscriber {
            instance: None,
            subscription: distinct.iter().position(|known| *known == subscribed).unwrap(),
            target: previous.get(member_id).unwrap_or(&empty),
        });
    }
    subscriptions.keys().cloned().zip(assignor.assign(&subscribers, &topics)).collect()
}

fn numbers(assignment: &Assignment) -> Vec<i32> {
    assignment.iter().map(|(_, partition)| partition.0).collect()
}

#[test]
fn range_assigns_the_same_range_of_each_topic() {
    let sizes = TopicSizes::from([(topic(1), 5), (topic(2), 5)]);
    let topics = BTreeSet::from([topic(1), topic(2)]);
    let subscriptions: Subscriptions =
        ["a", "b", "c"].map(|name| (name.into(), topics.clone())).into();
    let assigned = assign(Assignor::Range, &subscriptions, &BTreeMap::new(), &sizes);
    assert_eq!(numbers(&assigned["a"]), [0, 1, 0, 1]);
    assert_eq!(numbers(&assigned["b"]), [2, 3, 2, 3]);
    assert_eq!(numbers(&assigned["c"]), [4, 4]);
}

#[test]
fn range_is_stable_for_static_members_with_new_member_ids() {
    let subscribed = SubscribedTopic { partitions: 3, subscriptions: vec![0] };
    let topics = SubscribedTopics::from([(topic(1), subscribed)]);
    let [one, two] = ["1", "2"].map(GroupInstanceId::from);
    let empty = Assignment::new();

    // The members are in the order of their ids.
    for (instances, expected) in [
        ([None, Some(&one), Some(&two)], [[2], [0], [1]]),
        ([None, Some(&two), Some(&one)], [[2], [1], [0]]),
    ] {
        let subscribers =
            instances.map(|instance| Subscriber { instance, subscription: 0, target: &empty });
        let assigned = Assignor::Range.assign(&subscribers, &topics);
        assert_eq!(assigned.iter().map(numbers).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn range_with_few_partitions_takes_the_first_members_of_all_subscriptions() {
    let sizes = TopicSizes::from([(topic(1), 2), (topic(2), 0)]);
    let (one, both) = (BTreeSet::from([topic(1)]), BTreeSet::from([topic(1), topic(2)]));
    let subscriptions: Subscriptions =
        [("a".into(), both.clone()), ("b".into(), one), ("c".into(), both)].into();

    let assigned = assign(Assignor::Range, &subscriptions, &BTreeMap::new(), &sizes);
    assert_eq!(assigned.values().map(numbers).collect::<Vec<_>>(), [vec![0], vec![1], vec![]]);
}

#[test]
fn uniform_moves_the_fewest_partitions() {
    let sizes = TopicSizes::from([(topic(1), 6)]);
    let subscribed = BTreeSet::from([topic(1)]);
    let mut subscriptions: Subscriptions =
        ["a", "b"].map(|name| (name.into(), subscribed.clone())).into();
    let two = assign(Assignor::Uniform, &subscriptions, &BTreeMap::new(), &sizes);
    subscriptions.insert("0".into(), subscribed);
    let three = assign(Assignor::Uniform, &subscriptions, &two, &sizes);
    assert!(three["a"].is_subset(&two["a"]) && three["b"].is_subset(&two["b"]));
    assert_eq!(three.values().map(BTreeSet::len).collect::<Vec<_>>(), [2, 2, 2]);
}

/// Up to 5 topics, and up to 6 members that subscribe to some or all of them.
fn group() -> impl Strategy<Value = (TopicSizes, Subscriptions)> {
    let sizes = prop::collection::btree_map((0..5_u8).prop_map(topic), 0..12_i32, 1..=5);
    let subscribed = prop_oneof![Just(u8::MAX), any::<u8>()];
    (sizes, prop::collection::vec(subscribed, 1..=6)).prop_map(|(sizes, subscribed)| {
        let subscriptions = subscribed.into_iter().enumerate().map(|(number, subscribed)| {
            let topics = sizes.keys().filter(|topic| subscribed & (1 << topic.0[0]) != 0);
            (MemberId::from(format!("m{number}")), topics.copied().collect())
        });
        (sizes.clone(), subscriptions.collect())
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    fn every_partition_has_one_subscribed_owner(
        (before, (sizes, subscriptions)) in (group(), group()),
        assignor in prop::sample::select(Assignor::ALL),
    ) {
        let previous = assign(assignor, &before.1, &BTreeMap::new(), &before.0);
        let assigned = assign(assignor, &subscriptions, &previous, &sizes);
        let mut owned = Assignment::new();
        for (member_id, assignment) in &assigned {
            prop_assert!(assignment.iter().all(|(topic, _)| subscriptions[member_id].contains(topic)));
            prop_assert!(assignment.is_disjoint(&owned), "a partition has two owners");
            owned.extend(assignment);
        }
        let is_subscribed = |topic: &TopicId| subscriptions.values().any(|subscribed| subscribed.contains(topic));
        let read = sizes.iter().filter(|(topic, _)| is_subscribed(topic)).flat_map(|(topic, size)| {
            (0..*size).map(|partition| (*topic, PartitionIndex(partition)))
        });
        prop_assert_eq!(owned, read.collect::<Assignment>());
        prop_assert_eq!(assign(assignor, &subscriptions, &assigned, &sizes), assigned, "not stable");
    }

    #[test]
    fn uniform_is_balanced_for_equal_subscriptions(
        (before, (sizes, mut subscriptions)) in (group(), group()),
    ) {
        subscriptions.values_mut().for_each(|subscribed| *subscribed = sizes.keys().copied().collect());
        let previous = assign(Assignor::Uniform, &before.1, &BTreeMap::new(), &before.0);
        let assigned = assign(Assignor::Uniform, &subscriptions, &previous, &sizes);
        let loads = || assigned.values().map(BTreeSet::len);
        prop_assert!(loads().max() <= loads().min().map(|fewest| fewest + 1));
    }
}
