//! Tests of cordons: how they are recorded, and their effect on new partitions.

use protocol::{
    ErrorCode,
    api::{
        broker_registration::BrokerRegistrationRequest,
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
    },
};

use super::*;
use crate::{
    ConfigResource,
    record::ConfigRecord,
    test_cluster::{TestCluster, assigned, directory, topic},
};

fn report(cluster: &mut TestCluster, id: i32, numbers: &[u8]) {
    let dirs = numbers.iter().map(|number| directory(id, *number)).collect();
    cluster.heartbeat(id, |request| request.cordoned_log_dirs = Some(dirs));
}

fn register_with(cluster: &mut TestCluster, id: i32, numbers: &[u8]) {
    let log_dirs = numbers.iter().map(|number| directory(id, *number)).collect();
    let request = BrokerRegistrationRequest { log_dirs, ..cluster.registration(id) };
    let response = cluster.decide(|image, context| image.register_broker(&request, false, context));
    assert_eq!(response.error_code, ErrorCode::None);
}

fn set_dynamic(cluster: &mut TestCluster, id: i32, value: Option<&str>) {
    let resource = ConfigResource::broker(BrokerId(id));
    let record = ConfigRecord {
        resource_type: resource.kind.code(),
        resource_name: resource.name,
        name: CORDONED_LOG_DIRS.to_owned(),
        value: value.map(str::to_owned),
    };
    cluster.commit(vec![record.into()]);
}

fn is_cordoned(cluster: &TestCluster, id: i32) -> bool {
    cluster.image.is_cordoned(BrokerId(id))
}

#[test]
fn value_is_a_wildcard_or_a_list_of_paths() {
    assert_eq!(Cordon::parse(" *, "), Ok(Cordon::All));
    assert_eq!(Cordon::parse("/a, /b"), Ok(Cordon::Paths(vec!["/a", "/b"])));
    assert_eq!(Cordon::parse(""), Ok(Cordon::Paths(Vec::new())));
    assert!(Cordon::parse("*,/a").is_err());
}

#[test]
fn broker_is_cordoned_once_all_its_online_directories_are() {
    let mut cluster = TestCluster::empty();
    register_with(&mut cluster, 1, &[1, 2]);
    report(&mut cluster, 1, &[1, 9]);
    assert!(!is_cordoned(&cluster, 1));
    cluster.heartbeat(1, |request| request.offline_log_dirs = vec![directory(1, 2)]);
    assert!(is_cordoned(&cluster, 1), "a heartbeat without the field changes no cordon");
    report(&mut cluster, 1, &[]);
    assert!(!is_cordoned(&cluster, 1));
}

#[test]
fn cordon_outlasts_a_registration_unless_a_directory_is_added() {
    let mut cluster = TestCluster::with_brokers(1);
    report(&mut cluster, 1, &[1]);
    register_with(&mut cluster, 1, &[1]);
    assert!(is_cordoned(&cluster, 1));
    register_with(&mut cluster, 1, &[1, 2]);
    assert!(!is_cordoned(&cluster, 1));
}

#[test]
fn new_partitions_avoid_a_cordoned_broker_even_while_it_is_down() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_on("old", &[&[3, 1]]);
    cluster.fence(3);
    set_dynamic(&mut cluster, 3, Some("*"));
    assert_eq!(cluster.create(topic("new", 6, 2, &[])).error_code, ErrorCode::None);
    let more = CreatePartitionsTopic { name: "old".into(), count: 6, assignments: None };
    let request = CreatePartitionsRequest { topics: vec![more], ..Default::default() };
    cluster.decide(|image, _| image.create_partitions(&request));
    for (name, index) in (1..6).flat_map(|index| [("old", index), ("new", index)]) {
        assert!(!cluster.partition(name, index).replicas.contains(&BrokerId(3)));
    }

    let wide = cluster.create(topic("wide", 1, 3, &[]));
    assert_eq!(wide.error_code, ErrorCode::InvalidReplicationFactor);
    assert!(wide.error_message.unwrap().ends_with("of broker(s) 3 are cordoned."));
    let manual = cluster.create(assigned("manual", &[&[1, 3]], &[]));
    assert_eq!(manual.error_code, ErrorCode::InvalidReplicaAssignment);
    assert!(manual.error_message.unwrap().contains("broker 3, but all its log directories"));

    set_dynamic(&mut cluster, 3, None);
    assert_eq!(cluster.create(topic("wide", 1, 3, &[])).error_code, ErrorCode::None);
}
