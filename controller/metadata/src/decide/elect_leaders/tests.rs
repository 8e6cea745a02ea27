use protocol::{BrokerEpoch, BrokerId, LeaderEpoch, api::elect_leaders::ElectLeadersTopic};

use super::*;
use crate::{
    record::LeaderRecoveryState,
    test_cluster::{TestCluster, brokers, no_full_dirs},
};

fn named(topic: &str, partitions: &[i32]) -> ElectLeadersTopic {
    ElectLeadersTopic {
        topic: topic.into(),
        partitions: partitions.iter().copied().map(PartitionIndex).collect(),
    }
}

/// Sends ElectLeaders, and returns the error code of each partition.
fn elect(
    cluster: &mut TestCluster,
    election_type: i8,
    topic_partitions: Option<Vec<ElectLeadersTopic>>,
) -> Vec<(String, ErrorCode)> {
    let request =
        ElectLeadersRequest { election_type, topic_partitions, ..ElectLeadersRequest::default() };
    let response = cluster.decide(|image, context| {
        image.elect_leaders(&request, &Default::default(), context.settings)
    });
    assert_eq!(response.error_code, ErrorCode::None);
    cluster.check();
    let topics = response.replica_election_results.into_iter();
    topics
        .flat_map(|topic| {
            let name = topic.topic;
            let result = move |r: ElectLeadersPartitionResult| {
                assert_eq!(r.error_message.is_some(), !r.error_code.is_none());
                (format!("{name}-{}", r.partition_id), r.error_code)
            };
            topic.partition_result.into_iter().map(result)
        })
        .collect()
}

fn results<const N: usize>(expected: [(&str, ErrorCode); N]) -> Vec<(String, ErrorCode)> {
    expected.map(|(name, code)| (name.to_owned(), code)).to_vec()
}

/// Sets the ISR of partition 0, as an AlterPartition request would.
fn set_isr(cluster: &mut TestCluster, topic: &str, isr: &[i32]) {
    let id = cluster.image.topics().get(topic).unwrap().id;
    let isr = Some(brokers(isr));
    let change = PartitionChangeRecord { topic_id: id, isr, ..Default::default() };
    cluster.commit(vec![change.into()]);
}

/// Three single-partition topics. `a` is led by its second replica and has the preferred one in the
/// ISR. `b` is led by its second replica without the preferred one in the ISR. `c` has its
/// preferred leader.
fn cluster() -> TestCluster {
    let mut cluster = TestCluster::with_brokers(3);
    for (name, replicas) in [("a", [1, 2]), ("b", [1, 3]), ("c", [2, 1])] {
        cluster.create_on(name, &[&replicas]);
    }
    cluster.fence(1);
    cluster.unfence(1);
    set_isr(&mut cluster, "a", &[1, 2]);
    cluster
}

#[test]
fn preferred_election_needs_the_replica_in_the_isr() {
    let mut cluster = cluster();
    let all = vec![named("a", &[0, 7]), named("b", &[0]), named("c", &[0]), named("d", &[0])];
    assert_eq!(
        elect(&mut cluster, ELECTION_PREFERRED, Some(all)),
        results([
            ("a-0", ErrorCode::None),
            ("a-7", ErrorCode::UnknownTopicOrPartition),
            ("b-0", ErrorCode::PreferredLeaderNotAvailable),
            ("c-0", ErrorCode::ElectionNotNeeded),
            ("d-0", ErrorCode::UnknownTopicOrPartition),
        ])
    );
    let elected = cluster.partition("a", 0);
    assert_eq!((elected.leader, elected.leader_epoch), (Some(BrokerId(1)), LeaderEpoch(2)));
    assert_eq!(elected.isr, brokers(&[1, 2]));
}

#[test]
fn election_of_all_partitions_reports_only_those_that_need_one() {
    let mut cluster = cluster();
    assert_eq!(
        elect(&mut cluster, ELECTION_PREFERRED, None),
        results([("a-0", ErrorCode::None), ("b-0", ErrorCode::PreferredLeaderNotAvailable)])
    );
    assert_eq!(elect(&mut cluster, ELECTION_UNCLEAN, None), []);
}

#[test]
fn duplicate_partition_is_elected_once() {
    let mut cluster = cluster();
    let twice = Some(vec![named("a", &[0, 0]), named("a", &[0])]);
    assert_eq!(elect(&mut cluster, ELECTION_PREFERRED, twice), results([("a-0", ErrorCode::None)]));
    assert_eq!(cluster.partition("a", 0).leader_epoch, LeaderEpoch(2));
}

#[test]
fn unclean_election_happens_only_on_request() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_on("t", &[&[1, 2]]);
    cluster.fence(2);
    cluster.fence(1);
    let all = || Some(vec![named("t", &[0])]);
    assert_eq!(
        elect(&mut cluster, ELECTION_UNCLEAN, all()),
        results([("t-0", ErrorCode::EligibleLeadersNotAvailable)])
    );
    cluster.unfence(2);
    assert_eq!(cluster.partition("t", 0).leader, None);
    assert_eq!(
        elect(&mut cluster, ELECTION_PREFERRED, all()),
        results([("t-0", ErrorCode::PreferredLeaderNotAvailable)])
    );
    assert_eq!(elect(&mut cluster, ELECTION_UNCLEAN, all()), results([("t-0", ErrorCode::None)]));
    let elected = cluster.partition("t", 0);
    assert_eq!((elected.leader, &elected.isr), (Some(BrokerId(2)), &brokers(&[2])));
    assert_eq!(elected.leader_recovery_state, LeaderRecoveryState::Recovering);
    assert_eq!(
        elect(&mut cluster, ELECTION_UNCLEAN, all()),
        results([("t-0", ErrorCode::ElectionNotNeeded)])
    );
}

#[test]
fn unknown_election_type_is_rejected() {
    let cluster = cluster();
    let request = ElectLeadersRequest { election_type: 2, ..ElectLeadersRequest::default() };
    let decision = cluster.image.elect_leaders(&request, &Default::default(), &cluster.settings);
    assert_eq!(decision.response.error_code, ErrorCode::InvalidRequest);
    assert_eq!(decision.records, []);
}

#[test]
fn balancing_restores_preferred_leaders() {
    let mut cluster = cluster();
    let balanced =
        cluster.decide(|image, context| image.balance_leaders(context.settings, &no_full_dirs(3)));
    assert_eq!(balanced, 1);
    assert_eq!(cluster.partition("a", 0).leader, Some(BrokerId(1)));
    let balanced =
        cluster.decide(|image, context| image.balance_leaders(context.settings, &no_full_dirs(3)));
    assert_eq!(balanced, 0);
    cluster.register(1, BrokerEpoch(-1)).unwrap();
    let balanced =
        cluster.decide(|image, context| image.balance_leaders(context.settings, &no_full_dirs(3)));
    assert_eq!(balanced, 0);
}

#[test]
fn reevaluation_applies_a_new_controllers_static_configuration() {
    let mut cluster = cluster();
    cluster.fence(3);
    assert_eq!(cluster.partition("b", 0).leader, None, "the other replica is not in the ISR");
    let key = "unclean.leader.election.enable".to_owned();
    for (allowed, leader) in [("false", None), ("true", Some(BrokerId(1)))] {
        cluster.settings.static_config.insert(key.clone(), allowed.to_owned());
        cluster.decide(|image, context| image.reevaluate_partitions(context.settings));
        assert_eq!(cluster.partition("b", 0).leader, leader, "{allowed}");
        cluster.check();
    }
}
