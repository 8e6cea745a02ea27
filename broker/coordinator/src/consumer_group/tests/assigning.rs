//! Tests of the server-side assignors.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use protocol::{GroupInstanceId, MemberId, PartitionIndex, TopicId, Uuid};

use crate::consumer_group::{
    assignment::Assignment,
    assignor::{Assignor, Subscriber, TopicSizes},
};

fn topic(number: u8) -> TopicId {
    Uuid([number; 16])
}

/// Each member's subscribed topics.
type Subscriptions = BTreeMap<MemberId, BTreeSet<TopicId>>;

/// Runs an assignor, given the previous assignments.
fn assign(
    assignor: Assignor,
    subscriptions: &Subscriptions,
    previous: &BTreeMap<MemberId, Assignment>,
    sizes: &TopicSizes,
) -> BTreeMap<MemberId, Assignment> {
    let empty = Assignment::new();
    let to_subscriber = |(member_id, topics): (_, &BTreeSet<TopicId>)| {
        let target = previous.get(member_id).unwrap_or(&empty);
        (member_id, Subscriber { instance: None, topics: topics.clone(), target })
    };
    assignor.assign(&subscriptions.iter().map(to_subscriber).collect(), sizes)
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
    let sizes = TopicSizes::from([(topic(1), 3)]);
    let instances = ["1", "2"].map(GroupInstanceId::from);
    let empty = Assignment::new();
    for ids in [["x", "y", "a"], ["y", "x", "a"]] {
        let ids = ids.map(MemberId::from);
        let subscriber =
            |instance| Subscriber { instance, topics: BTreeSet::from([topic(1)]), target: &empty };
        let subscribers = BTreeMap::from([
            (&ids[0], subscriber(Some(&instances[0]))),
            (&ids[1], subscriber(Some(&instances[1]))),
            (&ids[2], subscriber(None)),
        ]);
        let assigned = Assignor::Range.assign(&subscribers, &sizes);
        assert_eq!(ids.map(|id| numbers(&assigned[&id])), [[0], [1], [2]]);
    }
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
