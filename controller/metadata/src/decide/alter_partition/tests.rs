use std::collections::BTreeMap;

use protocol::{
    BrokerEpoch, LeaderEpoch, PartitionEpoch, TopicId,
    api::{alter_partition::AlterPartitionTopic, broker_registration::BrokerRegistrationRequest},
};

use super::*;
use crate::test_cluster::{TestCluster, brokers, directory};

const VERSION: i16 = 3;

/// Partition 0 of topic `t` on brokers 1 to 3, with leader 1 and `min.insync.replicas=2`.
fn cluster() -> (TestCluster, TopicId) {
    let mut cluster = TestCluster::with_brokers(3);
    let id = cluster.create_with("t", &[&[1, 2, 3]], &[("min.insync.replicas", "2")]);
    (cluster, id)
}

/// A proposal of this ISR, with the current epochs.
fn propose_isr(cluster: &TestCluster, isr: &[i32]) -> AlterPartitionPartition {
    let partition = cluster.partition("t", 0);
    let state =
        |id: &i32| BrokerState { broker_id: BrokerId(*id), broker_epoch: cluster.epoch(*id) };
    AlterPartitionPartition {
        leader_epoch: partition.leader_epoch,
        partition_epoch: partition.partition_epoch,
        leader_recovery_state: partition.leader_recovery_state.into(),
        new_isr_with_epochs: isr.iter().map(state).collect(),
        ..AlterPartitionPartition::default()
    }
}

fn request(
    cluster: &TestCluster,
    sender: i32,
    topic_id: TopicId,
    partitions: Vec<AlterPartitionPartition>,
) -> AlterPartitionRequest {
    AlterPartitionRequest {
        broker_id: BrokerId(sender),
        broker_epoch: cluster.epoch(sender),
        topics: vec![AlterPartitionTopic { topic_id, partitions }],
    }
}

fn send(cluster: &mut TestCluster, request: &AlterPartitionRequest) -> AlterPartitionResponse {
    cluster.decide(|image, context| image.alter_partition(request, VERSION, context.settings))
}

/// Sends a change for the only partition, and returns its result.
fn alter(
    cluster: &mut TestCluster,
    sender: i32,
    id: TopicId,
    wanted: AlterPartitionPartition,
) -> AlterPartitionPartitionResult {
    let request = request(cluster, sender, id, vec![wanted]);
    let response = send(cluster, &request);
    assert_eq!(response.error_code, ErrorCode::None);
    cluster.check();
    response.topics.into_iter().next().unwrap().partitions.into_iter().next().unwrap()
}

#[test]
fn leader_shrinks_and_expands_the_isr() {
    let (mut cluster, id) = cluster();
    let shrink = propose_isr(&cluster, &[1, 2]);
    let result = alter(&mut cluster, 1, id, shrink);
    let expected = AlterPartitionPartitionResult {
        leader_id: BrokerId(1),
        leader_epoch: LeaderEpoch(0),
        isr: brokers(&[1, 2]),
        partition_epoch: PartitionEpoch(1),
        ..AlterPartitionPartitionResult::default()
    };
    assert_eq!(result, expected);
    assert_eq!(cluster.partition("t", 0).elr, brokers(&[]));
    let expand = propose_isr(&cluster, &[1, 2, 3]);
    assert_eq!(alter(&mut cluster, 1, id, expand).partition_epoch, PartitionEpoch(2));
    assert_eq!(cluster.partition("t", 0).isr, brokers(&[1, 2, 3]));
}

#[test]
fn replicas_removed_below_min_isr_stay_in_the_elr_until_it_is_met() {
    let (mut cluster, id) = cluster();
    let shrink = propose_isr(&cluster, &[1]);
    alter(&mut cluster, 1, id, shrink);
    assert_eq!(cluster.partition("t", 0).elr, brokers(&[2, 3]));
    let expand = propose_isr(&cluster, &[1, 3]);
    alter(&mut cluster, 1, id, expand);
    assert_eq!(cluster.partition("t", 0).elr, brokers(&[]));
}

#[test]
fn unchanged_isr_keeps_the_partition_epoch() {
    let (mut cluster, id) = cluster();
    let same = propose_isr(&cluster, &[1, 2, 3]);
    let result = alter(&mut cluster, 1, id, same);
    assert_eq!((result.error_code, result.partition_epoch), (ErrorCode::None, PartitionEpoch(0)));
}

#[test]
fn stale_and_invalid_proposals_are_rejected() {
    let (mut cluster, id) = cluster();
    let shrink = propose_isr(&cluster, &[1, 2]);
    alter(&mut cluster, 1, id, shrink);
    let change = propose_isr(&cluster, &[1]);
    let epochs = |leader, partition| AlterPartitionPartition {
        leader_epoch: LeaderEpoch(leader),
        partition_epoch: PartitionEpoch(partition),
        ..change.clone()
    };
    let recovering = AlterPartitionPartition { leader_recovery_state: 1, ..change.clone() };
    let invalid_state = AlterPartitionPartition { leader_recovery_state: 7, ..change.clone() };
    let unknown_partition =
        AlterPartitionPartition { partition_index: PartitionIndex(1), ..change.clone() };
    let with_epochs = propose_isr;
    let cases = [
        (1, epochs(1, 1), ErrorCode::NotController),
        (1, epochs(0, 2), ErrorCode::NotController),
        (1, epochs(-1, 1), ErrorCode::FencedLeaderEpoch),
        (1, epochs(0, 0), ErrorCode::InvalidUpdateVersion),
        (2, change.clone(), ErrorCode::InvalidRequest),
        (1, with_epochs(&cluster, &[]), ErrorCode::InvalidRequest),
        (1, with_epochs(&cluster, &[2]), ErrorCode::InvalidRequest),
        (1, with_epochs(&cluster, &[1, 1]), ErrorCode::InvalidRequest),
        (1, with_epochs(&cluster, &[1, 4]), ErrorCode::InvalidRequest),
        (1, recovering, ErrorCode::InvalidRequest),
        (1, invalid_state, ErrorCode::InvalidRequest),
        (1, unknown_partition, ErrorCode::UnknownTopicOrPartition),
    ];
    let before = cluster.image.clone();
    for (sender, wanted, error) in cases {
        let result = alter(&mut cluster, sender, id, wanted.clone());
        assert_eq!(result.error_code, error, "broker {sender} proposed {wanted:?}");
    }
    let result = alter(&mut cluster, 1, TopicId::ZERO, change);
    assert_eq!(result.error_code, ErrorCode::UnknownTopicId);
    assert_eq!(cluster.image, before);
}

#[test]
fn stale_broker_epoch_is_rejected() {
    let (mut cluster, id) = cluster();
    let change = propose_isr(&cluster, &[1]);
    let mut request = request(&cluster, 1, id, vec![change]);
    request.broker_epoch = BrokerEpoch(request.broker_epoch.0 - 1);
    assert_eq!(send(&mut cluster, &request).error_code, ErrorCode::StaleBrokerEpoch);
}

#[test]
fn duplicate_partition_is_changed_once() {
    let (mut cluster, id) = cluster();
    let changes = vec![propose_isr(&cluster, &[1, 2]), propose_isr(&cluster, &[1])];
    let request = request(&cluster, 1, id, changes);
    let response = send(&mut cluster, &request);
    let codes: Vec<_> = response.topics[0].partitions.iter().map(|p| p.error_code).collect();
    assert_eq!(codes, [ErrorCode::None, ErrorCode::InvalidUpdateVersion]);
    assert_eq!(cluster.partition("t", 0).isr, brokers(&[1, 2]));
}

#[test]
fn fenced_or_shutting_down_replica_cannot_join_the_isr() {
    let (mut cluster, id) = cluster();
    cluster.fence(3);
    let expand = propose_isr(&cluster, &[1, 2, 3]);
    let result = alter(&mut cluster, 1, id, expand);
    assert_eq!(result.error_code, ErrorCode::IneligibleReplica);
    cluster.unfence(3);
    cluster.create_on("u", &[&[3, 1]]);
    cluster.heartbeat(3, |request| request.want_shut_down = true);
    let expand = propose_isr(&cluster, &[1, 2, 3]);
    let result = alter(&mut cluster, 1, id, expand);
    assert_eq!(result.error_code, ErrorCode::IneligibleReplica);
}

// After the rejection, the leader may have committed records without the replica.
#[test]
fn duplicate_of_a_rejected_expansion_is_stale() {
    let (mut cluster, id) = cluster();
    cluster.fence(3);
    let expand = propose_isr(&cluster, &[1, 2, 3]);
    let result = alter(&mut cluster, 1, id, expand.clone());
    assert_eq!(result.error_code, ErrorCode::IneligibleReplica);
    cluster.unfence(3);
    let result = alter(&mut cluster, 1, id, expand);
    assert_eq!(result.error_code, ErrorCode::InvalidUpdateVersion);
    let expand = propose_isr(&cluster, &[1, 2, 3]);
    assert_eq!(alter(&mut cluster, 1, id, expand).error_code, ErrorCode::None);
}

#[test]
fn replica_that_lost_its_directory_joins_after_reassignment() {
    let (mut cluster, id) = cluster();
    let log_dirs = vec![directory(3, 2)];
    let request = BrokerRegistrationRequest { log_dirs, ..cluster.registration(3) };
    cluster.decide(|image, context| image.register_broker(&request, false, context));
    cluster.unfence(3);
    let expand = propose_isr(&cluster, &[1, 2, 3]);
    let result = alter(&mut cluster, 1, id, expand);
    assert_eq!(result.error_code, ErrorCode::IneligibleReplica);

    let (broker, epoch) = (BrokerId(3), cluster.epoch(3));
    let assignments = BTreeMap::from([((id, PartitionIndex(0)), directory(3, 2))]);
    let responses = cluster.decide(|image, context| {
        image.assign_directories(broker, epoch, &assignments, context.settings)
    });
    assert_eq!(responses, Ok(vec![ErrorCode::None]));
    let expand = propose_isr(&cluster, &[1, 2, 3]);
    assert_eq!(alter(&mut cluster, 1, id, expand).error_code, ErrorCode::None);
}

// KIP-903: the incarnation that the leader saw fetching may have lost its log since.
#[test]
fn replica_with_a_stale_broker_epoch_cannot_join_the_isr() {
    let (mut cluster, id) = cluster();
    cluster.fence(3);
    cluster.unfence(3);
    let stale = propose_isr(&cluster, &[1, 2, 3]);
    cluster.fence(3);
    cluster.register(3, BrokerEpoch(-1)).unwrap();
    cluster.unfence(3);
    let epochs =
        |partition| AlterPartitionPartition { partition_epoch: partition, ..stale.clone() };
    let stale = epochs(cluster.partition("t", 0).partition_epoch);
    let result = alter(&mut cluster, 1, id, stale.clone());
    assert_eq!(result.error_code, ErrorCode::IneligibleReplica);

    let mut unchecked = stale;
    unchecked.new_isr_with_epochs.iter_mut().for_each(|m| m.broker_epoch = BrokerEpoch(-1));
    assert_eq!(alter(&mut cluster, 1, id, unchecked).error_code, ErrorCode::None);
}

#[test]
fn version_2_has_no_broker_epochs() {
    let (mut cluster, id) = cluster();
    let change =
        AlterPartitionPartition { new_isr: brokers(&[1, 2]), ..propose_isr(&cluster, &[1, 2, 3]) };
    let request = request(&cluster, 1, id, vec![change]);
    cluster.decide(|image, context| image.alter_partition(&request, 2, context.settings));
    assert_eq!(cluster.partition("t", 0).isr, brokers(&[1, 2]));
}

// KIP-704.
#[test]
fn unclean_leader_must_recover_before_expanding_the_isr() {
    let mut cluster = TestCluster::with_brokers(2);
    let id = cluster.create_with("t", &[&[1, 2]], &[("unclean.leader.election.enable", "true")]);
    cluster.fence(2);
    cluster.fence(1);
    cluster.unfence(2);
    cluster.unfence(1);
    let before = cluster.partition("t", 0).clone();
    assert_eq!(before.leader_recovery_state, LeaderRecoveryState::Recovering);
    let too_early = propose_isr(&cluster, &[2, 1]);
    assert_eq!(alter(&mut cluster, 2, id, too_early).error_code, ErrorCode::InvalidRequest);
    let still = propose_isr(&cluster, &[2]);
    assert_eq!(alter(&mut cluster, 2, id, still.clone()).leader_recovery_state, 1);
    let recovered = AlterPartitionPartition { leader_recovery_state: 0, ..still };
    let result = alter(&mut cluster, 2, id, recovered);
    assert_eq!((result.error_code, result.leader_recovery_state), (ErrorCode::None, 0));
    let expand = propose_isr(&cluster, &[2, 1]);
    assert_eq!(alter(&mut cluster, 2, id, expand).isr, brokers(&[2, 1]));
}
