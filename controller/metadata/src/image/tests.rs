use protocol::{BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, PartitionEpoch, Uuid};

use super::*;
use crate::{
    record::{
        ConfigRecord, FeatureLevelRecord, PartitionChangeRecord, RemoveTopicRecord, TopicRecord,
    },
    test_cluster::{TestCluster, topic},
};

fn rebuilt(image: &ClusterImage) -> ClusterImage {
    let mut rebuilt = ClusterImage::default();
    image.to_records().iter().for_each(|record| rebuilt.replay(record));
    rebuilt
}

/// A cluster with brokers, topics, configs, a fenced broker and allocated producer ids.
fn populated() -> TestCluster {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_with("orders", &[&[1, 2, 3], &[2, 3, 1]], &[("min.insync.replicas", "2")]);
    cluster.create_on("trucks", &[&[3]]);
    cluster.fence(3);
    cluster.commit(vec![
        ProducerIdsRecord { next_producer_id: ProducerId(3000), ..Default::default() }.into(),
    ]);
    cluster
}

#[test]
fn snapshot_rebuilds_the_image() {
    for cluster in [TestCluster::empty(), TestCluster::with_brokers(1), populated()] {
        let rebuilt = rebuilt(&cluster.image);
        assert_eq!(rebuilt, cluster.image);
        assert_eq!(rebuilt.digest(), cluster.image.digest());
    }
}

#[test]
fn snapshot_of_an_empty_image_is_empty() {
    assert_eq!(rebuilt(&ClusterImage::default()), ClusterImage::default());
}

#[test]
fn digest_changes_with_the_image() {
    let mut cluster = populated();
    let before = cluster.image.digest();
    cluster.fence(2);
    assert_ne!(cluster.image.digest(), before);
}

#[test]
fn epoch_of_an_unregistered_broker_survives_a_snapshot() {
    let mut cluster = TestCluster::with_brokers(2);
    let old_epoch = cluster.epoch(2);
    cluster
        .decide(|image, context| image.unregister_broker(BrokerId(2), context.settings))
        .unwrap();
    cluster.image = rebuilt(&cluster.image);
    assert_eq!(cluster.image.brokers().last_epoch(), old_epoch);
    cluster.join(2);
    assert!(cluster.epoch(2) > old_epoch);
}

#[test]
fn clone_shares_unchanged_parts() {
    let mut cluster = populated();
    let published = cluster.image.clone();
    let trucks = cluster.image.topics().get("trucks").unwrap().id;
    cluster.commit(vec![
        PartitionChangeRecord { topic_id: trucks, ..PartitionChangeRecord::default() }.into(),
    ]);
    let same = |name| {
        let (older, newer) = (published.topics().get(name), cluster.image.topics().get(name));
        std::ptr::eq(older.unwrap(), newer.unwrap())
    };
    assert!(same("orders"));
    assert!(!same("trucks"));
    assert!(Arc::ptr_eq(&published.brokers, &cluster.image.brokers));
    assert!(Arc::ptr_eq(&published.configs, &cluster.image.configs));
}

#[test]
fn changes_bump_the_partition_epoch_and_elections_the_leader_epoch() {
    let mut cluster = TestCluster::with_brokers(1);
    let topic_id = cluster.create_on("t", &[&[1]]);
    let nothing = PartitionChangeRecord { topic_id, ..PartitionChangeRecord::default() };
    let same_leader = PartitionChangeRecord { leader: Some(BrokerId(1)), ..nothing.clone() };
    let epochs = |cluster: &TestCluster| {
        let partition = cluster.partition("t", 0);
        (partition.leader_epoch, partition.partition_epoch)
    };
    assert_eq!(epochs(&cluster), (LeaderEpoch(0), PartitionEpoch(0)));
    cluster.commit(vec![nothing.into()]);
    assert_eq!(epochs(&cluster), (LeaderEpoch(0), PartitionEpoch(1)));
    cluster.commit(vec![same_leader.into()]);
    assert_eq!(epochs(&cluster), (LeaderEpoch(1), PartitionEpoch(2)));
}

#[test]
fn removing_a_topic_removes_its_configuration() {
    let mut cluster = populated();
    let topic_id = cluster.image.topics().get("orders").unwrap().id;
    cluster.commit(vec![RemoveTopicRecord { topic_id }.into()]);
    assert!(cluster.image.configs().of(&ConfigResource::topic("orders")).is_empty());
    let again = cluster.create(topic("orders", 1, 1, &[]));
    assert_eq!(again.error_code, ErrorCode::None);
    assert_ne!(again.topic_id, topic_id);
    assert_eq!(cluster.image.topics().by_id(topic_id), None);
}

#[test]
fn null_config_value_removes_the_override() {
    let mut cluster = populated();
    let unset = ConfigRecord {
        resource_type: 2,
        resource_name: "orders".to_owned(),
        name: "min.insync.replicas".to_owned(),
        value: None,
    };
    cluster.commit(vec![unset.into()]);
    assert_eq!(cluster.image.configs().resources().len(), 0);
}

#[test]
#[should_panic(expected = "producer ids below 3000 are already allocated")]
fn decreasing_next_producer_id_panics() {
    populated().commit(vec![
        ProducerIdsRecord { next_producer_id: ProducerId(2000), ..Default::default() }.into(),
    ]);
}

#[test]
#[should_panic(expected = "has a duplicate id")]
fn duplicate_topic_id_panics() {
    let mut cluster = populated();
    let topic_id = cluster.image.topics().get("orders").unwrap().id;
    cluster.commit(vec![TopicRecord { name: "other".into(), topic_id }.into()]);
}

#[test]
#[should_panic(expected = "leader is not in the ISR")]
fn leader_outside_the_isr_panics() {
    let mut cluster = populated();
    let topic_id = cluster.image.topics().get("orders").unwrap().id;
    let leader = Some(BrokerId(3));
    cluster.commit(vec![PartitionChangeRecord { topic_id, leader, ..Default::default() }.into()]);
}

#[test]
#[should_panic(expected = "this build does not support metadata.version 99")]
fn unsupported_metadata_version_panics() {
    let mut cluster = populated();
    let name = MetadataVersion::FEATURE.to_owned();
    cluster.commit(vec![FeatureLevelRecord::new(name, 99).into()]);
}

#[test]
#[should_panic(expected = "wrong epoch in the registration change of broker 1")]
fn registration_change_with_a_wrong_epoch_panics() {
    let change = crate::record::BrokerRegistrationChangeRecord {
        broker_id: BrokerId(1),
        broker_epoch: BrokerEpoch(77),
        ..Default::default()
    };
    populated().commit(vec![change.into()]);
}

#[test]
fn only_replicas_have_a_directory() {
    let cluster = populated();
    let partition = cluster.partition("trucks", 0);
    assert_eq!(partition.directory(BrokerId(3)), Some(crate::test_cluster::directory(3, 1)));
    assert_eq!(partition.directory(BrokerId(1)), None);
    assert!(cluster.image.brokers().get(BrokerId(1)).unwrap().has_online(Uuid::ZERO));
}
