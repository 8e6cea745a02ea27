//! Tests of the partitioners.

use std::collections::BTreeSet;

use protocol::{BrokerId, LeaderEpoch};

use super::*;
use crate::{
    env::SystemEntropy,
    metadata_cache::{Partition, Topic},
};

fn topic(leaders: &[i32]) -> Topic {
    let partition = |leader: i32| Partition {
        leader: Some(BrokerId(leader)).filter(|id| id.0 >= 0),
        leader_epoch: LeaderEpoch(0),
        replicas: Vec::new(),
        isr: Vec::new(),
        offline_replicas: Vec::new(),
    };
    Topic {
        name: "orders".into(),
        id: None,
        is_internal: false,
        partitions: (0..).map(PartitionIndex).zip(leaders.iter().copied().map(partition)).collect(),
    }
}

/// Partitions one keyless record.
fn choose(
    partitioner: &dyn Partitioner,
    topic: &Topic,
    value_bytes: usize,
) -> Option<PartitionIndex> {
    let record = ProducerRecord::new("orders", vec![0; value_bytes]);
    let entropy = &SystemEntropy;
    partitioner.partition(&PartitionContext { record: &record, topic, batch_bytes: 1000, entropy })
}

// The expected hashes come from Kafka's UtilsTest.testMurmur2.
#[test]
fn murmur2_matches_kafka() {
    for (key, hash) in [
        ("21", -973_932_308_i32),
        ("foobar", -790_332_482),
        ("a-little-bit-long-string", -985_981_536),
        ("a-little-bit-longer-string", -1_486_304_829),
        ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
        ("abc", 479_470_107),
    ] {
        assert_eq!(murmur2(key.as_bytes()), hash.cast_unsigned(), "{key}");
    }
}

#[test]
fn negative_hash_gives_a_valid_partition() {
    for count in 1..50 {
        let partition = partition_of(b"21", count);
        assert!((0..i32::try_from(count).unwrap()).contains(&partition.0));
    }
}

#[test]
fn key_always_maps_to_the_same_partition() {
    let (by_key, topic) = (ByKey::default(), topic(&[1, -1, 1]));
    for _ in 0..20 {
        for key in ["21", "foobar", "abc"] {
            let record = ProducerRecord::new("orders", vec![0; 600]).with_key(key);
            let (record, topic) = (&record, &topic);
            let context =
                PartitionContext { record, topic, batch_bytes: 1000, entropy: &SystemEntropy };
            assert_eq!(by_key.partition(&context), Some(partition_of(key.as_bytes(), 3)));
        }
    }
}

#[test]
fn keyless_records_stick_for_one_batch() {
    let topic = topic(&[1; 100]);
    let by_key = ByKey::default();
    let first = choose(&by_key, &topic, 60).unwrap();
    for _ in 1..10 {
        assert_eq!(choose(&by_key, &topic, 60), Some(first));
    }
    let chosen: BTreeSet<_> = (0..200).map(|_| choose(&by_key, &topic, 1000).unwrap()).collect();
    assert!(chosen.len() > 20, "{chosen:?}");
}

#[test]
fn leaderless_partitions_are_avoided_if_possible() {
    for partitioner in [&ByKey::default() as &dyn Partitioner, &RoundRobin::default()] {
        for _ in 0..50 {
            let chosen = choose(partitioner, &topic(&[-1, 1, -1]), 1000);
            assert_eq!(chosen, Some(PartitionIndex(1)));
        }
        assert!(choose(partitioner, &topic(&[-1, -1]), 1000).is_some());
        assert_eq!(choose(partitioner, &topic(&[]), 1000), None);
    }
}

#[test]
fn round_robin_cycles_through_partitions() {
    let round_robin = RoundRobin::default();
    let chosen = (0..7).map(|_| choose(&round_robin, &topic(&[1, 1, -1, 1]), 10).unwrap().0);
    assert_eq!(chosen.collect::<Vec<_>>(), [0, 1, 3, 0, 1, 3, 0]);
}
