//! The restore of a topic from another cluster's objects, through CreateTopics.

use ::client::Admin;
use protocol::{
    ErrorCode, LeaderEpoch, ProducerId,
    acl::{Acl, CLUSTER_NAME, Operation, ResourceType},
    api::{
        create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, RestoreSource},
        list_offsets::{EARLIEST_LOCAL, LATEST},
    },
};
use tiering::ObjectKey;

use super::{
    ONLY_TAIL_IS_LOCAL, TIERED, assert_readable, create_offloaded, delete_records, enable_tiering,
    fill, let_tasks_run, offset, start, wait_for_offset,
};
use crate::{
    client::Topic,
    dynamic_keys::eventually,
    security_fixture::{ADMIN, AUTHORIZER, secured_host},
    topics,
};

#[tokio::test]
async fn restore_needs_alter_on_the_cluster_and_leaves_the_source_unchanged() {
    let (old_node, mut client, store) = start().await;
    let old = create_offloaded(&mut client, "orders", 35).await;
    old_node.kill().await;
    let objects = store.objects(&old, "");
    let source = ObjectKey::parse(objects.keys().next().unwrap()).unwrap().directory.prefix;

    let mut host = secured_host(&[AUTHORIZER]);
    enable_tiering(&mut host, &store);
    let node = host.start().await;
    let config = |(name, value): (&str, &str)| CreatableTopicConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
    };
    let topic = CreatableTopic {
        name: old.name.clone(),
        num_partitions: 1,
        replication_factor: 1,
        configs: TIERED.into_iter().chain([ONLY_TAIL_IS_LOCAL]).map(config).collect(),
        restore: RestoreSource {
            source: source.to_owned(),
            owned: Vec::new(),
            leader_epoch: LeaderEpoch(1),
            next_producer_id: ProducerId(0),
            source_partitions: None,
        },
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let (admin, mut alice) =
        (Admin::new(node.cluster_as(ADMIN).await), node.connect_as("alice").await);
    let mut restore_with = async |operation| {
        let acl = Acl::allow("User:alice", operation, ResourceType::Cluster, CLUSTER_NAME);
        admin.create_acls(&[acl]).await.unwrap().remove(0).unwrap();
        alice.call(7, &request).await.topics.remove(0)
    };
    let refused = restore_with(Operation::Create).await;
    assert_eq!(refused.error_code, ErrorCode::ClusterAuthorizationFailed);
    let created = restore_with(Operation::Alter).await;
    assert_eq!(created.error_code, ErrorCode::None, "{:?}", created.error_message);

    let (mut client, topic) =
        (node.connect().await, Topic { name: created.name, id: created.topic_id });
    assert_eq!(offset(&mut client, &topic, LATEST).await, 30);
    fill(&mut client, &topic, 30..45).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 40).await;
    assert_readable(&mut client, &topic, 0..45).await;

    assert_eq!(delete_records(&mut client, &topic, 25, 10_000).await, Ok(25));
    let_tasks_run().await;
    topics::purge(&mut client, &topic).await;
    eventually("the new objects are deleted", async || store.objects(&topic, "").is_empty()).await;
    assert_eq!(store.objects(&old, ""), objects);
}
