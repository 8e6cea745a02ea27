//! The replication factor and the minimum ISR of a cluster that sets neither, or only in some files.

use std::time::Duration;

use broker::{InitialController, InitialControllers, config::Address};
use protocol::{
    BrokerId, ErrorCode, Uuid,
    api::{
        create_topics::{CreatableTopic, CreateTopicsRequest},
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResource, RESOURCE_TOPIC, SOURCE_DEFAULT,
            SOURCE_STATIC_BROKER,
        },
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};

use crate::{
    client::Topic,
    cluster::{
        self, create_on, find_topic, produce, produce_until_acknowledged, wait_for, wait_for_isr,
    },
    node::{Host, TestNode},
    restored_disks::hosts,
};

/// Creates topic `t` with the cluster's defaults. Returns it with its replication factor.
async fn create_with_defaults(node: &TestNode) -> (Topic, i16) {
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: -1,
        replication_factor: -1,
        ..CreatableTopic::default()
    };
    let request =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };

    let created = node.connect().await.call(7, &request).await.topics.remove(0);
    assert_eq!(created.error_code, ErrorCode::None, "{:?}", created.error_message);
    (Topic { name: created.name, id: created.topic_id }, created.replication_factor)
}

/// Waits until DescribeConfigs shows this `min.insync.replicas` for topic `t`.
async fn wait_for_min_isr(node: &TestNode, value: &str, source: i8) {
    let resource = DescribeConfigsResource {
        resource_type: RESOURCE_TOPIC,
        resource_name: "t".to_owned(),
        configuration_keys: Some(vec!["min.insync.replicas".to_owned()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };

    wait_for(&format!("the minimum ISR is {value}, from source {source}"), async || {
        let entry = node.connect().await.call(4, &request).await.results.remove(0).configs.pop()?;
        (entry.value.as_deref() == Some(value) && entry.config_source == source).then_some(())
    })
    .await;
}

async fn assert_refuses_acks_all(leader: &TestNode, topic: &Topic) {
    let response = produce(leader, topic, 0, "refused", Duration::from_secs(5)).await;
    assert_eq!(response.error_code, ErrorCode::NotEnoughReplicas);
}

#[tokio::test]
async fn topics_grow_with_the_cluster_and_then_need_two_copies() {
    let mut hosts = hosts(3, &["offsets.topic.num.partitions=2"]);
    let later = hosts.split_off(2);
    let nodes = cluster::start(hosts).await;
    let first = &nodes[1];

    let (topic, factor) = create_with_defaults(first).await;
    assert_eq!(factor, 1);
    wait_for_min_isr(first, "1", SOURCE_DEFAULT).await;
    produce_until_acknowledged(first, &topic, 0, "early").await;

    let requested =
        MetadataRequestTopic { name: Some("__consumer_offsets".into()), ..Default::default() };
    let request = MetadataRequest { topics: Some(vec![requested]), ..MetadataRequest::default() };
    first.connect().await.call(12, &request).await;
    let offsets =
        wait_for("it is created", async || find_topic(first, "__consumer_offsets").await).await;

    let others = cluster::start(later).await;
    wait_for_isr(first, &topic, 0, &[11, 12, 13]).await;
    wait_for_isr(first, &offsets, 1, &[11, 12, 13]).await;
    wait_for_min_isr(first, "2", SOURCE_DEFAULT).await;
    assert!(others.iter().all(|node| node.log_size("t", 0) == first.log_size("t", 0)));

    for node in others {
        node.stop().await;
    }
    wait_for_isr(first, &topic, 0, &[11]).await;
    assert_refuses_acks_all(first, &topic).await;
}

#[tokio::test]
async fn voter_that_has_never_started_gets_its_replica() {
    let mut hosts: Vec<_> = (1..=3).map(|id| Host::new(&[&format!("node.id={id}")])).collect();
    let servers: Vec<_> =
        hosts.iter().map(|host| format!("127.0.0.1:{}", host.controller_port())).collect();
    let voter = |(id, host): (u8, &Host)| InitialController {
        id: BrokerId(id.into()),
        address: Address::new("127.0.0.1", host.controller_port()),
        directory_id: Uuid([id; 16]),
    };
    let voters = InitialControllers::Known((1..).zip(&hosts).map(voter).collect());
    for host in &mut hosts {
        host.set(&format!("controller.quorum.bootstrap.servers={}", servers.join(",")));
        host.format(cluster::CLUSTER_ID, &voters).unwrap();
    }
    let late = hosts.remove(2);
    let nodes = cluster::start(hosts).await;

    let (topic, factor) = create_with_defaults(&nodes[0]).await;
    assert_eq!(factor, 3);
    cluster::produce_to_current_leader(&nodes, &nodes[0], &topic, 0, "two copies").await;

    let _third = late.start().await;
    wait_for_isr(&nodes[0], &topic, 0, &[1, 2, 3]).await;
}

#[tokio::test]
async fn one_brokers_file_sets_the_minimum_of_the_cluster_until_it_is_edited() {
    let mut hosts = hosts(3, &[]);
    hosts[3].set("min.insync.replicas=3");
    let mut nodes = cluster::start(hosts).await;
    let topic = create_on(&nodes[1], "t", &[&[11, 12, 13]], &[]).await;
    wait_for_min_isr(&nodes[1], "3", SOURCE_STATIC_BROKER).await;

    let mut host = nodes.remove(3).stop().await;
    wait_for_isr(&nodes[1], &topic, 0, &[11, 12]).await;
    assert_refuses_acks_all(&nodes[1], &topic).await;

    host.set("min.insync.replicas=2");
    host.start().await.stop().await;
    wait_for_min_isr(&nodes[1], "2", SOURCE_STATIC_BROKER).await;
    produce_until_acknowledged(&nodes[1], &topic, 0, "accepted").await;
}
