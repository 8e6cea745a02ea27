use protocol::BrokerId;

use super::*;
use crate::test_cluster::TestCluster;

fn request(cluster: &TestCluster, id: i32) -> AllocateProducerIdsRequest {
    AllocateProducerIdsRequest { broker_id: BrokerId(id), broker_epoch: cluster.epoch(id) }
}

/// The start of a new block for broker 1.
fn allocate(cluster: &mut TestCluster, random: u8) -> i64 {
    let request = request(cluster, 1);
    let block =
        cluster.decide(|image, _| image.allocate_producer_ids(&request, Uuid([random; 16])));
    assert_eq!(block.producer_id_len, BLOCK_LENGTH);
    block.producer_id_start.0
}

#[test]
fn blocks_increase_even_without_a_gap() {
    let mut cluster = TestCluster::with_brokers(1);
    let starts = [0, 0, 0].map(|random| allocate(&mut cluster, random) - COUNTED_END);
    assert_eq!(starts, [0, 1000, 2000]);
}

#[test]
fn clusters_start_far_from_each_other_and_from_zero() {
    let starts = [1, 255].map(|random| allocate(&mut TestCluster::with_brokers(1), random));

    assert!(starts.iter().all(|start| (COUNTED_END..COUNTED_END + RANGE_STARTS).contains(start)));
    assert!((starts[0] - starts[1]).abs() > 100 * BLOCK_GAP_MAX, "{starts:?}");
}

#[test]
fn rolled_back_cluster_does_not_repeat_its_lost_block() {
    let mut cluster = TestCluster::with_brokers(1);
    allocate(&mut cluster, 1);
    let snapshot = cluster.image.clone();
    let lost = allocate(&mut cluster, 2);

    cluster.image = snapshot;

    assert!((allocate(&mut cluster, 3) - lost).abs() >= i64::from(BLOCK_LENGTH));
}

#[test]
fn only_blocks_that_were_counted_from_zero_are_dropped() {
    let mut cluster = TestCluster::with_brokers(1);
    let next_producer_id = ProducerId(1000);
    cluster.commit(vec![ProducerIdsRecord { next_producer_id, ..Default::default() }.into()]);
    assert!(!cluster.image.has_left_producer_id(ProducerId(7)));

    let own = allocate(&mut cluster, 1);
    allocate(&mut cluster, 2);

    assert!(cluster.image.has_left_producer_id(ProducerId(7)));
    assert!(!cluster.image.has_left_producer_id(ProducerId(own)));
}

#[test]
fn stale_broker_epoch_is_rejected() {
    let cluster = TestCluster::with_brokers(1);
    let mut request = request(&cluster, 1);
    request.broker_epoch.0 -= 1;
    let decision = cluster.image.allocate_producer_ids(&request, Uuid::ZERO);
    assert_eq!(decision.response.error_code, ErrorCode::StaleBrokerEpoch);
    assert_eq!(decision.records, []);
}

#[test]
fn allocation_fails_when_ids_are_exhausted() {
    let mut cluster = TestCluster::with_brokers(1);
    let next_producer_id = ProducerId(i64::MAX - 999);
    cluster.commit(vec![ProducerIdsRecord { next_producer_id, ..Default::default() }.into()]);
    let decision = cluster.image.allocate_producer_ids(&request(&cluster, 1), Uuid::ZERO);
    assert_eq!(decision.response.error_code, ErrorCode::UnknownServerError);
}
