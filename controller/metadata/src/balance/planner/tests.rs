//! Examples of the planner's goals, and the layouts that its property tests also use.

use std::collections::BTreeSet;

use protocol::{BrokerId, PartitionIndex};

use super::*;
use crate::{
    balance::{BrokerLayout, BrokerLoad, BrokerState, MoveReason, Obstacle, PartitionLayout},
    test_cluster::brokers,
};

pub(super) const GIB: u64 = 1 << 30;

/// Open brokers from id 1, one for each character, which is its rack. `-` stands for no rack.
pub(super) fn cluster(racks: &str) -> Layout {
    let brokers = (1..).zip(racks.chars()).map(|(id, rack)| {
        let rack = (rack != '-').then(|| rack.to_string());
        (BrokerId(id), BrokerLayout { rack, state: BrokerState::Open, free_bytes: None })
    });
    Layout { brokers: brokers.collect(), ..Layout::default() }
}

pub(super) fn add(layout: &mut Layout, topic: &str, replicas: &[i32], bytes: u64) {
    let partitions = layout.topics.entry(topic.into()).or_default();
    partitions.push(PartitionLayout {
        index: PartitionIndex(i32::try_from(partitions.len()).unwrap()),
        replicas: brokers(replicas),
        isr: brokers(replicas),
        is_reassigning: false,
        bytes,
    });
}

/// Adds a topic whose partitions go round brokers 1 to `ring`.
fn add_ring(layout: &mut Layout, topic: &str, partitions: i32, factor: i32, ring: i32, bytes: u64) {
    for index in 0..partitions {
        let replicas: Vec<_> = (0..factor).map(|step| (index + step) % ring + 1).collect();
        add(layout, topic, &replicas, bytes);
    }
}

pub(super) fn broker(layout: &mut Layout, id: i32) -> &mut BrokerLayout {
    layout.brokers.entry(BrokerId(id)).or_default()
}

fn partition<'a>(layout: &'a mut Layout, topic: &str, index: usize) -> &'a mut PartitionLayout {
    &mut layout.topics.get_mut(topic).unwrap()[index]
}

/// The layout once all moves have completed.
pub(super) fn after(layout: &Layout, planned: &Plan) -> Layout {
    let mut after = layout.clone();
    for it in &planned.moves {
        let index = usize::try_from(it.partition.partition.0).unwrap();
        let partition = partition(&mut after, it.partition.topic.as_str(), index);
        assert_eq!(partition.replicas, it.from);
        partition.isr.retain(|id| it.to.contains(id));
        partition.isr.extend(it.added());
        partition.replicas.clone_from(&it.to);
    }
    after
}

pub(super) fn copies(planned: &Plan) -> usize {
    planned.moves.iter().map(|it| it.added().count()).sum()
}

fn loads<T>(planned: &Plan, field: impl Fn(&BrokerLoad) -> T) -> Vec<T> {
    planned.loads.values().map(|(_, after)| field(after)).collect()
}

fn obstacles(layout: &Layout, goals: &Goals) -> Vec<Obstacle> {
    plan(layout, goals).blocked.iter().map(|it| it.obstacle).collect()
}

#[test]
fn new_brokers_take_their_share_of_each_topic() {
    for racks in ["------", "abcabc"] {
        let mut layout = cluster(racks);
        add_ring(&mut layout, "hot", 12, 3, 3, 0);
        add_ring(&mut layout, "idle", 50, 3, 3, 0);
        let planned = plan(&layout, &Goals::REBALANCE);
        assert_eq!(copies(&planned), 18 + 75, "{racks}");
        assert_eq!(loads(&planned, |it| it.replicas), [31; 6]);

        let mut hot = after(&layout, &planned);
        hot.topics.remove("idle");
        let hot = plan(&hot, &Goals::EVACUATE);
        assert_eq!(loads(&hot, |it| (it.replicas, it.leaders)), [(6, 2); 6], "{racks}");
    }
}

#[test]
fn leaders_are_evened_through_a_chain_of_reorders() {
    let mut layout = cluster("---");
    for replicas in [[1, 2], [1, 3], [2, 3]] {
        add(&mut layout, "t", &replicas, GIB);
    }
    let planned = plan(&layout, &Goals::REBALANCE);
    assert_eq!(loads(&planned, |it| it.leaders), [1, 1, 1]);
    assert!(planned.moves.iter().all(|it| it.reason == MoveReason::Leader));

    // Broker 3 has no replica in common with broker 1.
    let mut layout = cluster("----");
    for replicas in [[1, 2], [1, 4], [2, 3], [4, 3]] {
        add(&mut layout, "t", &replicas, GIB);
    }
    let planned = plan(&layout, &Goals::REBALANCE);
    assert_eq!(loads(&planned, |it| it.leaders), [1, 1, 1, 1]);
    assert_eq!((planned.moves.len(), copies(&planned)), (2, 0));
}

#[test]
fn replicas_that_share_a_rack_are_spread() {
    let mut layout = cluster("aabb");
    add(&mut layout, "t", &[1, 2], 0);
    add(&mut layout, "t", &[3, 4], 0);
    let planned = plan(&layout, &Goals::REBALANCE);
    assert_eq!((copies(&planned), loads(&planned, |it| it.replicas)), (2, vec![1; 4]));
    assert!(planned.moves.iter().all(|it| it.reason == MoveReason::Racks));
}

#[test]
fn sole_broker_of_a_rack_keeps_a_replica_of_every_partition() {
    let mut layout = cluster("abcab");
    add_ring(&mut layout, "t", 12, 3, 3, 0);
    assert_eq!(loads(&plan(&layout, &Goals::REBALANCE), |it| it.replicas), [6, 6, 12, 6, 6]);
}

#[test]
fn bytes_are_exchanged_only_beyond_the_tolerance() {
    let layout = |sizes: [u64; 4]| {
        let mut layout = cluster("--");
        for (id, size) in [1, 1, 2, 2].into_iter().zip(sizes) {
            add(&mut layout, "t", &[id], size);
        }
        layout
    };
    let planned = plan(&layout([9 * GIB, 9 * GIB, GIB, GIB]), &Goals::REBALANCE);
    assert_eq!(loads(&planned, |it| (it.replicas, it.bytes)), [(2, 10 * GIB); 2]);
    assert!(planned.evens_bytes);
    for sizes in [
        // Within a fifth; too small to matter; an exchange would only reverse the gap.
        [11 * GIB, 11 * GIB, 9 * GIB, 9 * GIB],
        [9000, 9000, 1, 1],
        [50 * GIB, GIB, GIB, GIB],
    ] {
        assert_eq!(plan(&layout(sizes), &Goals::REBALANCE).moves, [], "{sizes:?}");
    }
}

#[test]
fn target_keeps_headroom_and_counts_moves_in_progress() {
    let mut layout = cluster("--");
    add_ring(&mut layout, "t", 20, 1, 1, GIB);
    broker(&mut layout, 2).free_bytes = Some(5 * GIB);
    assert_eq!(copies(&plan(&layout, &Goals::REBALANCE)), 4);
    let moving = partition(&mut layout, "t", 0);
    (moving.replicas, moving.is_reassigning) = (brokers(&[2]), true);
    assert_eq!(copies(&plan(&layout, &Goals::REBALANCE)), 3);
    broker(&mut layout, 2).free_bytes = Some(0);
    assert_eq!(plan(&layout, &Goals::REBALANCE).moves, []);
}

#[test]
fn evacuation_moves_only_the_leaving_replicas_and_the_smallest_isr_first() {
    let mut layout = cluster("-----");
    add_ring(&mut layout, "t", 8, 3, 4, 0);
    broker(&mut layout, 1).state = BrokerState::Leaving;
    partition(&mut layout, "t", 7).isr = brokers(&[4]);
    let planned = plan(&layout, &Goals::EVACUATE);
    assert_eq!((copies(&planned), planned.moves.len()), (6, 6));
    assert_eq!(loads(&planned, |it| it.replicas), [0, 6, 6, 6, 6]);
    assert_eq!(planned.moves[0].partition.partition, PartitionIndex(7));
}

#[test]
fn evacuation_names_its_obstacle() {
    let mut layout = cluster("aba");
    add(&mut layout, "t", &[1, 2], GIB);
    broker(&mut layout, 2).state = BrokerState::Leaving;
    assert_eq!(obstacles(&layout, &Goals::EVACUATE), [Obstacle::TooFewRacks]);
    let goals = Goals { allows_fewer_racks: true, ..Goals::EVACUATE };
    assert_eq!(plan(&layout, &goals).moves[0].to, brokers(&[1, 3]));

    broker(&mut layout, 3).free_bytes = Some(GIB - 1);
    assert_eq!(obstacles(&layout, &goals), [Obstacle::NoSpace { bytes: GIB }]);
    for state in [BrokerState::Cordoned, BrokerState::Down] {
        broker(&mut layout, 3).state = state;
        assert_eq!(obstacles(&layout, &goals), [Obstacle::TooFewBrokers { replication_factor: 2 }]);
    }
    partition(&mut layout, "t", 0).isr.clear();
    assert_eq!(obstacles(&layout, &goals), [Obstacle::Offline]);
}

#[test]
fn malformed_partitions_are_left_out() {
    let mut layout = cluster("--");
    for replicas in [&[][..], &[1, 1], &[1, 1], &[7], &[7]] {
        add(&mut layout, "t", replicas, u64::MAX);
    }
    layout.topics.insert("empty".into(), Vec::new());
    assert_eq!(plan(&layout, &Goals::REBALANCE).moves, []);
}

#[test]
fn partial_plans_add_up_to_a_balanced_cluster() {
    let mut layout = cluster("------");
    add_ring(&mut layout, "t", 120, 2, 3, 0);
    let goals = Goals { work_max: 2000, ..Goals::REBALANCE };
    let mut planned = plan(&layout, &goals);
    assert!(planned.is_partial);
    let mut total = 0;
    while !planned.moves.is_empty() {
        total += copies(&planned);
        layout = after(&layout, &planned);
        planned = plan(&layout, &goals);
    }
    assert_eq!((total, loads(&planned, |it| it.replicas)), (120, vec![40; 6]));
}

/// Ten new brokers join 90 in three racks.
#[test]
#[ignore = "takes about half a minute without optimization"]
fn hundred_brokers_with_100_000_partitions_fit_the_work_limit() {
    for (topics, partitions) in [(1_i32, 100_000_i32), (1000, 100), (100_000, 1)] {
        let mut layout = cluster(&"abc".repeat(34)[..100]);
        for index in 0..topics * partitions {
            let replicas = [0, 1, 2].map(|step| (index + step) % 90 + 1);
            let bytes = u64::from(index.unsigned_abs() % 7) * GIB;
            add(&mut layout, &format!("t{}", index / partitions), &replicas, bytes);
        }
        let planned = plan(&layout, &Goals::REBALANCE);
        assert!(!planned.is_partial, "{topics} topics");
        let counts = BTreeSet::from_iter(loads(&planned, |it| it.replicas));
        assert!(counts.iter().all(|count| (2941..=3031).contains(count)), "{counts:?}");
        let filled: usize = loads(&planned, |it| it.replicas)[90..].iter().sum();
        assert_eq!(copies(&planned), filled, "{topics} topics");
    }
}

#[test]
fn move_that_cannot_be_redirected_is_replaced_without_a_further_copy() {
    let mut layout = cluster("---");
    for size in [25, 25, 16, 25, 9, 49, 0, 9] {
        add(&mut layout, "a", &[1], size * GIB);
    }
    for size in [0, 9] {
        add(&mut layout, "b", &[1], size * GIB);
    }
    let sizes = [16, 25, 9, 25, 25, 25, 16];
    let replicas = [[1, 2], [1, 2], [2, 3], [1, 2], [3, 2], [1, 2], [2, 3]];
    for (replicas, size) in replicas.iter().zip(sizes) {
        add(&mut layout, "c", replicas, size * GIB);
    }
    assert_eq!(copies(&plan(&layout, &Goals { bytes_gap_min: None, ..Goals::REBALANCE })), 8);
}

#[test]
fn exchange_returns_a_larger_replica_if_the_smallest_would_only_reverse_the_gap() {
    let mut layout = cluster("--");
    for (broker, size) in [(1, 49), (1, 49), (2, 1), (2, 17), (1, 0), (2, 32)] {
        add(&mut layout, "a", &[broker], size * GIB);
    }
    let planned = plan(&layout, &Goals::REBALANCE);
    assert_eq!(loads(&planned, |load| load.bytes / GIB), [81, 67]);
}
