use protocol::api::broker_registration::Listener;

use super::*;
use crate::{
    record::FeatureLevelRecord,
    test_cluster::{TestCluster, directory},
};

fn register(
    cluster: &mut TestCluster,
    request: &BrokerRegistrationRequest,
    session_is_alive: bool,
) -> BrokerRegistrationResponse {
    cluster.decide(|image, context| image.register_broker(request, session_is_alive, context))
}

#[test]
fn new_broker_is_fenced_and_gets_the_highest_epoch() {
    let mut cluster = TestCluster::with_brokers(2);
    let request = cluster.registration(3);
    let response = register(&mut cluster, &request, false);
    let broker = cluster.image.brokers().get(BrokerId(3)).unwrap();
    assert!(broker.fenced);
    assert_eq!(broker.epoch, response.broker_epoch);
    assert!(broker.epoch > cluster.epoch(2) && broker.epoch > cluster.epoch(1));
    assert_eq!(broker.endpoint("PLAINTEXT").unwrap().port, 9092);
    assert_eq!(broker.endpoint("SSL"), None);
}

#[test]
fn same_incarnation_keeps_its_epoch_and_state() {
    let mut cluster = TestCluster::empty();
    let mut request = cluster.registration(1);
    let first = register(&mut cluster, &request, false);
    cluster.unfence(1);
    cluster.create_on("t", &[&[1]]);
    request.listeners.push(Listener { name: "SECOND".to_owned(), ..Listener::default() });
    let again = register(&mut cluster, &request, true);
    assert_eq!(again.broker_epoch, first.broker_epoch);
    let broker = cluster.image.brokers().get(BrokerId(1)).unwrap();
    assert!(!broker.fenced && broker.endpoint("SECOND").is_some());
    assert_eq!(cluster.partition("t", 0).leader, Some(BrokerId(1)));
}

#[test]
fn duplicate_id_is_rejected_while_the_session_is_alive() {
    let mut cluster = TestCluster::with_brokers(1);
    let request = cluster.registration(1);
    let response = register(&mut cluster, &request, true);
    assert_eq!(response.error_code, ErrorCode::DuplicateBrokerRegistration);
    assert_eq!(response.broker_epoch, BrokerEpoch(-1));
    let response = register(&mut cluster, &request, false);
    assert_eq!(response.error_code, ErrorCode::None);
}

#[test]
fn broker_in_controlled_shutdown_can_be_replaced_immediately() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_on("t", &[&[1]]);
    cluster.heartbeat(1, |request| request.want_shut_down = true);
    let request = cluster.registration(1);
    assert_eq!(register(&mut cluster, &request, true).error_code, ErrorCode::None);
    let broker = cluster.image.brokers().get(BrokerId(1)).unwrap();
    assert!(broker.fenced && !broker.in_controlled_shutdown);
}

#[test]
fn invalid_registrations_are_rejected() {
    type Corrupt = fn(&mut BrokerRegistrationRequest);
    let cases: [(Corrupt, ErrorCode); 7] = [
        (|request| request.cluster_id = "other".to_owned(), ErrorCode::InconsistentClusterId),
        (|request| request.listeners.clear(), ErrorCode::InvalidRegistration),
        (|request| request.broker_id = BrokerId(-1), ErrorCode::InvalidRegistration),
        (|request| request.log_dirs.push(request.log_dirs[0]), ErrorCode::InvalidRegistration),
        (|request| request.features.clear(), ErrorCode::UnsupportedVersion),
        (|request| request.features[0].min_supported_version = 99, ErrorCode::UnsupportedVersion),
        (|request| request.features[1].max_supported_version = 1, ErrorCode::UnsupportedVersion),
    ];
    for (corrupt, error) in cases {
        let mut cluster = TestCluster::with_brokers(1);
        let before = cluster.image.clone();
        let mut request = cluster.registration(2);
        corrupt(&mut request);
        assert_eq!(register(&mut cluster, &request, false).error_code, error);
        assert_eq!(cluster.image, before);
    }
}

#[test]
fn every_finalised_feature_must_be_supported() {
    let mut cluster = TestCluster::empty();
    let name = "kraft.version".to_owned();
    cluster.commit(vec![FeatureLevelRecord::new(name, 1).into()]);
    assert_eq!(cluster.register(1, BrokerEpoch(-1)), Err(ErrorCode::UnsupportedVersion));
}

#[test]
fn unregistered_broker_loses_leadership_and_its_epoch_is_not_reused() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_on("t", &[&[2, 1]]);
    let gone = cluster.epoch(2);
    let response =
        cluster.decide(|image, context| image.unregister_broker(BrokerId(2), context.settings));
    assert_eq!(response, Ok(()));
    assert_eq!(cluster.partition("t", 0).leader, Some(BrokerId(1)));
    assert_eq!(cluster.image.brokers().get(BrokerId(2)), None);
    cluster.join(2);
    assert!(cluster.epoch(2) > gone);
    cluster.check();
}

#[test]
fn unknown_broker_cannot_be_unregistered() {
    let mut cluster = TestCluster::empty();
    let response =
        cluster.decide(|image, context| image.unregister_broker(BrokerId(2), context.settings));
    let refusal = response.unwrap_err();
    assert_eq!(refusal.error, ErrorCode::BrokerIdNotRegistered);
    assert_eq!(refusal.message, "Broker ID 2 is not currently registered");
}

/// Restarts broker 1 cleanly, with directories 1 and 3.
fn restart_with_new_directory(cluster: &mut TestCluster) {
    let previous_broker_epoch = cluster.epoch(1);
    let request = BrokerRegistrationRequest {
        previous_broker_epoch,
        log_dirs: vec![directory(1, 1), directory(1, 3)],
        ..cluster.registration(1)
    };
    assert_eq!(register(cluster, &request, false).error_code, ErrorCode::None);
    cluster.unfence(1);
}

#[test]
fn replica_in_a_replaced_directory_leaves_the_elr_despite_a_clean_shutdown() {
    let mut cluster = TestCluster::empty();
    let request = BrokerRegistrationRequest {
        log_dirs: vec![directory(1, 1), directory(1, 2)],
        ..cluster.registration(1)
    };
    register(&mut cluster, &request, false);
    cluster.unfence(1);
    cluster.join(2);
    // Broker 1 has not reported yet which of its two directories holds these replicas.
    cluster.create_on("shared", &[&[1, 2]]);
    cluster.create_on("alone", &[&[1]]);
    restart_with_new_directory(&mut cluster);
    assert_eq!(cluster.partition("shared", 0).leader, Some(BrokerId(2)));
    let alone = cluster.partition("alone", 0);
    assert_eq!(alone.leader_recovery_state, crate::LeaderRecoveryState::Recovering);
    cluster.check();
}

#[test]
fn replica_in_a_surviving_directory_is_elected_cleanly() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_on("t", &[&[1]]);
    assert_eq!(cluster.partition("t", 0).directories, [directory(1, 1)]);
    restart_with_new_directory(&mut cluster);
    let partition = cluster.partition("t", 0);
    assert_eq!(partition.leader, Some(BrokerId(1)));
    assert_eq!(partition.leader_recovery_state, crate::LeaderRecoveryState::Recovered);
    cluster.check();
}
