use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

/// A placer for brokers 1, 2, 3, ... in these racks.
fn placer_for(racks: &[Option<&str>]) -> ReplicaPlacer {
    let place = |(id, rack): (i32, &Option<&str>)| Candidate {
        broker: BrokerId(id),
        rack: rack.map(str::to_owned),
        preferred_leader_count: 0,
    };
    let active = interleave_racks((1..).zip(racks).map(place).collect());
    ReplicaPlacer {
        active,
        unavailable: Vec::new(),
        shut_down: Vec::new(),
        starting: Vec::new(),
        cordoned: Vec::new(),
    }
}

fn place(placer: &ReplicaPlacer, partitions: usize, replication_factor: usize) -> Vec<Vec<i32>> {
    let ids = |replicas: Vec<BrokerId>| replicas.into_iter().map(|id| id.0).collect();
    (0..partitions).map(|position| ids(placer.replicas(position, replication_factor))).collect()
}

#[test]
fn six_partitions_over_three_brokers_are_led_by_1_2_3_1_2_3() {
    let leaders: Vec<i32> =
        place(&placer_for(&[None; 3]), 6, 1).into_iter().map(|r| r[0]).collect();
    assert_eq!(leaders, [1, 2, 3, 1, 2, 3]);
}

#[test]
fn followers_rotate_on_each_pass() {
    let placed = place(&placer_for(&[None; 3]), 6, 2);
    assert_eq!(placed, [[1, 2], [2, 3], [3, 1], [1, 3], [2, 1], [3, 2]]);
}

#[test]
fn small_topics_spread_as_evenly_as_a_large_one() {
    let mut placer = placer_for(&[None; 3]);
    let mut placed = Vec::new();
    for _ in 0..9 {
        let replicas = placer.replicas(placer.start(), 2);
        placer.record_placement(&replicas);
        placed.push(replicas);
    }
    let large = place(&placer, 9, 2);
    assert_eq!(
        placed,
        large.iter().map(|ids| crate::test_cluster::brokers(ids)).collect::<Vec<_>>()
    );
}

#[test]
fn topic_starts_at_the_broker_with_the_fewest_leaders() {
    let mut placer = placer_for(&[None; 3]);
    [1, 1, 2].iter().for_each(|id| placer.record_placement(&[BrokerId(*id)]));
    assert_eq!(placer.replicas(placer.start(), 1), [BrokerId(3)]);
    placer.record_placement(&[BrokerId(3)]);
    assert_eq!(placer.replicas(placer.start(), 1), [BrokerId(2)]);
}

#[test]
fn racks_alternate_among_leaders() {
    let placer = placer_for(&[Some("a"), Some("a"), Some("b"), Some("b")]);
    let leaders: Vec<i32> = place(&placer, 4, 1).into_iter().map(|r| r[0]).collect();
    assert_eq!(leaders, [1, 3, 2, 4]);
}

#[test]
fn replicas_are_spread_across_racks() {
    let racks = [Some("a"), Some("a"), Some("a"), Some("b"), Some("c")];
    for replicas in place(&placer_for(&racks), 30, 3) {
        let used: BTreeSet<_> =
            replicas.iter().map(|id| racks[usize::try_from(*id).unwrap() - 1]).collect();
        assert_eq!(used.len(), 3, "{replicas:?}");
    }
}

#[test]
fn unavailable_broker_is_used_only_as_a_last_follower() {
    let mut placer = placer_for(&[None; 2]);
    placer.unavailable.push(Candidate {
        broker: BrokerId(9),
        rack: None,
        preferred_leader_count: 0,
    });
    assert!(place(&placer, 4, 2).iter().flatten().all(|id| *id != 9));
    for replicas in place(&placer, 4, 3) {
        assert_eq!(replicas.last(), Some(&9));
    }
}

#[test]
fn rack_gets_a_replica_while_its_only_broker_restarts() {
    let mut placer = placer_for(&[Some("a"); 2]);
    placer.shut_down.push(Candidate {
        broker: BrokerId(9),
        rack: Some("b".to_owned()),
        preferred_leader_count: 0,
    });
    assert_eq!(place(&placer, 2, 2), [[1, 9], [2, 9]]);
}

#[test]
fn too_few_brokers_is_rejected_with_kafka_messages() {
    let refusal = placer_for(&[None]).check(3).unwrap_err();
    assert_eq!(refusal.error, ErrorCode::InvalidReplicationFactor);
    assert_eq!(
        refusal.message,
        "Unable to replicate the partition 3 time(s): The target replication factor of 3 cannot \
         be reached because only 1 broker(s) are registered."
    );
    let refusal = placer_for(&[]).check(1).unwrap_err();
    assert_eq!(
        refusal.message,
        "Unable to replicate the partition 1 time(s): All brokers are currently fenced."
    );
}

proptest! {
    #[test]
    fn every_placement_is_even(
        racks in 1_usize..4,
        brokers_per_rack in 1_usize..4,
        replication_factor in 1_usize..5,
        start in any::<u32>(),
        rounds in 1_usize..4,
    ) {
        const NAMES: [&str; 3] = ["a", "b", "c"];
        let brokers = racks * brokers_per_rack;
        let replication_factor = replication_factor.min(brokers);
        let racks_of: Vec<_> = (0..brokers).map(|broker| Some(NAMES[broker % racks])).collect();
        let placer = placer_for(&racks_of);
        let start = start as usize / brokers * brokers;
        let mut led = vec![0; brokers];
        let mut held = vec![0; brokers];
        for position in start..start + brokers * rounds {
            let replicas = placer.replicas(position, replication_factor);
            let distinct: BTreeSet<_> = replicas.iter().collect();
            prop_assert_eq!(distinct.len(), replication_factor);
            let place_of = |id: &BrokerId| usize::try_from(id.0).unwrap() - 1;
            led[place_of(&replicas[0])] += 1;
            replicas.iter().for_each(|id| held[place_of(id)] += 1);
            let used: BTreeSet<_> = replicas.iter().map(|id| racks_of[place_of(id)]).collect();
            prop_assert_eq!(used.len(), replication_factor.min(racks));
        }
        prop_assert!(led.iter().all(|count| *count == rounds));
        prop_assert!(held.iter().all(|count| *count == rounds * replication_factor));
    }
}
