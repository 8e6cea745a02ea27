//! Properties of the planner on random layouts.

use std::collections::{BTreeMap, BTreeSet};

use proptest::{collection::vec, prelude::*, sample::select};
use protocol::BrokerId;

use super::{
    tests::{GIB, add, after, broker, cluster, copies},
    *,
};
use crate::balance::{BrokerState, PartitionLayout};

/// Up to four topics, on any subset of the brokers.
fn healthy(racks: &'static [&'static str]) -> impl Strategy<Value = Layout> {
    select(racks).prop_flat_map(|racks| {
        let ids: Vec<i32> = (1..).take(racks.len()).collect();
        let topic = (1..=ids.len(), 1..=3_usize).prop_flat_map(move |(used, factor)| {
            let order = Just(ids[..used].to_vec()).prop_shuffle();
            vec((order.prop_map(move |it| it[..factor.min(used)].to_vec()), 0..8_u64), 1..10)
        });
        vec(topic, 1..=4).prop_map(move |topics| {
            let mut layout = cluster(racks);
            for (name, partitions) in topics.iter().enumerate() {
                for (replicas, size) in partitions {
                    add(&mut layout, &name.to_string(), replicas, size * size * GIB);
                }
            }
            layout
        })
    })
}

fn without_racks() -> impl Strategy<Value = Layout> {
    healthy(&["--", "---", "----", "-----"])
}

/// Any racks and broker states, with offline, lagging and moving partitions.
fn degraded() -> impl Strategy<Value = Layout> {
    let racks = &["-----", "aabb", "abcab", "aaabbc", "abcabca", "a-b-ab"];
    (healthy(racks), vec(0..10, 7), vec(0..16, 40)).prop_map(|(mut layout, states, faults)| {
        for (broker, state) in layout.brokers.values_mut().zip(states) {
            broker.state = match state {
                0 => BrokerState::Down,
                1 => BrokerState::Cordoned,
                2 => BrokerState::Leaving,
                _ => BrokerState::Open,
            };
        }
        for (partition, fault) in layout.topics.values_mut().flatten().zip(faults) {
            match fault {
                0 => partition.isr.clear(),
                1 => partition.isr.truncate(1),
                2 => partition.is_reassigning = true,
                _ => {}
            }
        }
        layout
    })
}

fn counts<'a>(
    layout: &Layout,
    partitions: impl IntoIterator<Item = &'a PartitionLayout>,
) -> Vec<usize> {
    let mut counts: BTreeMap<_, _> = layout.brokers.keys().map(|id| (*id, 0)).collect();
    for id in partitions.into_iter().flat_map(|it| &it.replicas) {
        *counts.get_mut(id).unwrap() += 1;
    }
    counts.into_values().collect()
}

fn spread(counts: &[usize]) -> usize {
    counts.iter().max().unwrap() - counts.iter().min().unwrap()
}

/// The fewest copies of any layout that is even in each topic and in total, by trying all of them.
/// A broker has to copy at least the replicas that it lacks in each topic.
fn copies_lower_bound(layout: &Layout) -> usize {
    let brokers = layout.brokers.len();
    let mut cheapest = BTreeMap::from([(vec![0; brokers], 0)]);
    for partitions in layout.topics.values() {
        let now = counts(layout, partitions);
        let total: usize = now.iter().sum();
        let mut next: BTreeMap<Vec<usize>, usize> = BTreeMap::new();
        for extras in
            (0..1_usize << brokers).filter(|it| it.count_ones() as usize == total % brokers)
        {
            let quota = |broker: usize| total / brokers + ((extras >> broker) & 1);
            let cost: usize = (0..brokers).map(|it| quota(it).saturating_sub(now[it])).sum();
            for (totals, before) in &cheapest {
                let totals = (0..brokers).map(|it| totals[it] + quota(it)).collect();
                let best = next.entry(totals).or_insert(usize::MAX);
                *best = (before + cost).min(*best);
            }
        }
        cheapest = next;
    }
    cheapest.into_iter().filter(|(totals, _)| spread(totals) <= 1).map(|it| it.1).min().unwrap()
}

fn racks(layout: &Layout, ids: &[BrokerId]) -> usize {
    ids.iter().map(|id| &layout.brokers[id].rack).collect::<BTreeSet<_>>().len()
}

proptest! {
    #[test]
    fn replicas_are_evened_with_the_fewest_copies(layout in without_racks()) {
        let planned = plan(&layout, &Goals { bytes_gap_min: None, ..Goals::REBALANCE });
        prop_assert_eq!(copies(&planned), copies_lower_bound(&layout));
    }

    #[test]
    fn each_topic_and_the_totals_become_even(layout in without_racks()) {
        let planned = plan(&layout, &Goals::REBALANCE);
        let result = after(&layout, &planned);
        prop_assert!(spread(&counts(&result, result.topics.values().flatten())) <= 1);
        for partitions in result.topics.values() {
            prop_assert!(spread(&counts(&result, partitions)) <= 1);
            let leads = |id: &BrokerId| partitions.iter().filter(|it| it.replicas[0] == *id).count();
            for partition in partitions {
                let most = leads(&partition.replicas[0]);
                prop_assert!(partition.replicas.iter().all(|id| leads(id) + 1 >= most));
            }
        }
    }

    #[test]
    fn partitions_use_as_many_racks_as_they_can(layout in healthy(&["aabb", "abcab", "aaabbc"])) {
        let result = after(&layout, &plan(&layout, &Goals::REBALANCE));
        let all = racks(&layout, &Vec::from_iter(layout.brokers.keys().copied()));
        for partition in result.topics.values().flatten() {
            prop_assert_eq!(racks(&layout, &partition.replicas), all.min(partition.replicas.len()));
        }
    }

    #[test]
    fn plan_for_the_result_is_empty(layout in degraded()) {
        for goals in [Goals::REBALANCE, Goals::EVACUATE] {
            let planned = plan(&layout, &goals);
            prop_assert_eq!(&planned, &plan(&layout, &goals));
            prop_assert_eq!(plan(&after(&layout, &planned), &goals).moves, []);
        }
    }

    #[test]
    fn moves_are_safe(mut layout in degraded(), free in vec(0..100_u64, 7)) {
        for (id, free) in (1..).zip(&free).take(layout.brokers.len()) {
            broker(&mut layout, id).free_bytes = Some(free * GIB);
        }
        let planned = plan(&layout, &Goals::REBALANCE);
        let state = |id: &BrokerId| layout.brokers[id].state;
        let mut space: BTreeMap<_, _> = layout.brokers.iter().map(|(id, it)| (*id, it.free_bytes)).collect();
        for it in &planned.moves {
            let index = usize::try_from(it.partition.partition.0).unwrap();
            let partition = &layout.topics[&it.partition.topic][index];
            prop_assert!(!partition.is_reassigning && !partition.isr.is_empty());
            prop_assert_eq!(BTreeSet::from_iter(&it.to).len(), it.from.len());
            prop_assert!(it.added().all(|id| state(&id) == BrokerState::Open));
            let removed = || it.from.iter().filter(|id| !it.to.contains(id));
            prop_assert!(removed().all(|id| state(id) != BrokerState::Down));
            prop_assert!(removed().all(|id| partition.isr.contains(id) || state(id) == BrokerState::Leaving));
            if removed().all(|id| layout.brokers[id].rack.is_some()) {
                prop_assert!(racks(&layout, &it.to) >= racks(&layout, &it.from));
            }
            for id in it.added() {
                space.insert(id, space[&id].and_then(|left| left.checked_sub(it.bytes)));
            }
        }
        prop_assert!(space.values().all(Option::is_some));
    }

    #[test]
    fn evacuation_copies_each_leaving_replica_once_or_reports_it(layout in degraded()) {
        let planned = plan(&layout, &Goals::EVACUATE);
        let leaving = |layout: &Layout| {
            let movable = layout.topics.values().flatten().filter(|it| !it.is_reassigning);
            let replicas = movable.flat_map(|it| &it.replicas);
            replicas.filter(|id| layout.brokers[*id].state == BrokerState::Leaving).count()
        };
        prop_assert_eq!(leaving(&after(&layout, &planned)), planned.blocked.len());
        prop_assert_eq!(copies(&planned) + planned.blocked.len(), leaving(&layout));
    }
}
