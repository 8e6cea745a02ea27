//! A mirror follows the source's topics, partitions, configs, group offsets and ACLs.

use protocol::{
    acl::{
        Acl, AclFilter, CLUSTER_NAME,
        Operation::{Alter, Read},
        ResourceType::{Cluster, Group, Topic},
    },
    api::{
        describe_configs::RESOURCE_TOPIC,
        manage_mirror::{ALTER, ManageMirrorRequest},
    },
};

use super::{
    Log, Mirror, admin, append, assert_copied, assert_read_only, commit, committed, create_topic,
    delete_records, entry, let_mirror_run, request, set_partition_count, start, start_with, topic,
};
use crate::{
    cluster::{find_topic, produce_until_acknowledged, wait_for},
    configs::describe,
    dynamic_keys::change,
    node::TestNode,
    records::{batch, batch_at},
    security_fixture::AUTHORIZER,
};

async fn config(node: &TestNode, key: &str) -> Option<String> {
    let mut client = node.connect().await;
    describe(&mut client, 4, RESOURCE_TOPIC, "orders", Some(&[key])).await.configs.pop()?.value
}

async fn wait_for_config(node: &TestNode, key: &str, value: &str) {
    wait_for(&format!("{key} is {value}"), async || {
        config(node, key).await.filter(|it| it == value)
    })
    .await;
}

async fn wait_for_offset(node: &TestNode, group: &str, offset: i64) {
    wait_for(&format!("{group} is at {offset}"), async || {
        committed(node, group, "orders").await.filter(|it| *it == offset)
    })
    .await;
}

#[tokio::test]
async fn selected_topics_and_partitions_appear_and_are_read_only() {
    let (source, destination) = start().await;
    let selection = [("mirror.topics.include", "orders.*"), ("mirror.topics.exclude", ".*-tmp")];
    let mirror = Mirror::create(&source, &destination, &selection).await;
    assert_copied(&source, &destination, "orders", (0, 2)).await;
    for name in ["old-orders", "orders-tmp", "orders-eu"] {
        create_topic(&source, name, &["a"]).await;
    }
    set_partition_count(&source, "orders", 2).await.unwrap();
    produce_until_acknowledged(&source, &topic(&source, "orders").await, 1, "second").await;
    assert_copied(&source, &destination, "orders-eu", (0, 1)).await;
    let second = Log::wait_for(&destination, "orders", 1, (0, 1)).await;
    assert_eq!(Some(second), Log::read(&source, "orders", 1).await);
    let topics = mirror.describe().await.topics;
    let topics = topics.iter().map(|it| (it.name.as_str(), it.partitions.len()));
    assert_eq!(Vec::from_iter(topics), [("orders", 2), ("orders-eu", 1)]);
    assert!(find_topic(&destination, "old-orders").await.is_none());

    assert_read_only(&destination, "orders").await;
    let deletion = delete_records(&destination, "orders", 1).await.unwrap_err();
    assert!(deletion.code().is_some() && !deletion.is_retriable(), "{deletion}");
    let growth = set_partition_count(&destination, "orders", 3).await.unwrap_err();
    assert!(growth.to_string().contains(super::NAME) && !growth.is_retriable(), "{growth}");
    assert_copied(&source, &destination, "orders", (0, 2)).await;
    assert_eq!(mirror.describe().await.topics[0].partitions.len(), 2);
}

#[tokio::test]
async fn configs_follow_except_excluded_keys_and_local_retention_deletes_nothing() {
    let (source, destination) =
        start_with(&["log.retention.ms=-1"], &["log.retention.ms=1000"]).await;
    let mut client = source.connect().await;
    let configs = [
        ("max.message.bytes", "2000000"),
        ("segment.jitter.ms", "7"),
        ("min.insync.replicas", "2"),
        ("leader.replication.throttled.replicas", "*"),
        ("flush.ms", "8"),
    ];
    client.create_topic("orders", 1, &configs).await;
    append(&source, "orders", batch_at(protocol::Timestamp(1), "old")).await;
    let own = [
        ("mirror.topic.properties.exclude", "segment\\..*"),
        ("mirror.topic.config.flush.ms", "9"),
    ];
    let mirror = Mirror::create(&source, &destination, &own).await;
    assert_copied(&source, &destination, "orders", (0, 1)).await;
    for (key, value) in [
        ("max.message.bytes", "2000000"),
        ("retention.ms", "-1"),
        ("flush.ms", "9"),
        ("segment.jitter.ms", "0"),
        ("min.insync.replicas", "1"),
        ("leader.replication.throttled.replicas", ""),
    ] {
        assert_eq!(config(&destination, key).await.as_deref(), Some(value), "{key}");
    }
    change(&mut client, (RESOURCE_TOPIC, "orders"), "max.message.bytes", None).await;
    change(&mut client, (RESOURCE_TOPIC, "orders"), "retention.bytes", Some("123456789")).await;
    wait_for_config(&destination, "retention.bytes", "123456789").await;
    wait_for_config(&destination, "max.message.bytes", "1048588").await;

    let configs = vec![entry("mirror.topic.config.retention.ms", Some("1"))];
    mirror.send(ManageMirrorRequest { configs, ..request(ALTER) }).await;
    wait_for_config(&destination, "retention.ms", "1").await;
    let_mirror_run().await;
    assert_copied(&source, &destination, "orders", (0, 1)).await;
}

#[tokio::test]
async fn offsets_follow_up_to_the_end_of_the_copy() {
    let (source, destination) = start().await;
    for (group, offset) in [("skipped", 1), ("billing", 1), ("ahead", 3)] {
        commit(&source, group, "orders", offset).await;
    }
    let mirror =
        Mirror::create(&source, &destination, &[("mirror.groups.exclude", "skip.*")]).await;
    wait_for_offset(&destination, "billing", 1).await;
    wait_for_offset(&destination, "ahead", 2).await;
    append(&source, "orders", batch(&["c", "d"])).await;
    commit(&source, "billing", "orders", 4).await;
    wait_for_offset(&destination, "billing", 4).await;
    wait_for_offset(&destination, "ahead", 3).await;
    // A reset in the source follows too.
    commit(&source, "billing", "orders", 0).await;
    wait_for_offset(&destination, "billing", 0).await;

    // The group has read further here.
    commit(&destination, "ahead", "orders", 4).await;
    for offset in [1, 2] {
        commit(&source, "billing", "orders", offset).await;
        wait_for_offset(&destination, "billing", offset).await;
    }
    assert_eq!(committed(&destination, "ahead", "orders").await, Some(4));
    assert_eq!(committed(&destination, "skipped", "orders").await, None);
    mirror.wait_until("the offsets have an age", |it| it.offsets_age_ms >= 0).await;
    let internal =
        mirror.describe().await.topics.into_iter().find(|it| it.name.as_str() != "orders");
    assert_eq!(internal, None);
}

#[tokio::test]
async fn acls_follow_on_request_and_local_ones_stay() {
    let authorizing = [AUTHORIZER, "super.users=User:ANONYMOUS"];
    let (source, destination) = start_with(&authorizing, &authorizing).await;
    create_topic(&source, "orders", &["a"]).await;
    create_topic(&source, "other", &["a"]).await;
    let allow = |resource, name| Acl::allow("User:alice", Read, resource, name);
    let (orders, group) = (allow(Topic, "orders"), allow(Group, "billing"));
    let (prefix, local) = (allow(Topic, "ord").prefixed(), allow(Group, "local"));
    let cluster = Acl::allow("User:alice", Alter, Cluster, CLUSTER_NAME);
    let (theirs, ours) = (admin(&source).await, admin(&destination).await);
    let all = [orders.clone(), group.clone(), prefix.clone(), allow(Topic, "other"), cluster];
    theirs.create_acls(&all).await.unwrap().into_iter().for_each(Result::unwrap);
    ours.create_acls(std::slice::from_ref(&local)).await.unwrap().remove(0).unwrap();
    let acls = async || ours.describe_acls(&AclFilter::default()).await.unwrap();
    let wait_for_acls = async |expected: &[&Acl]| {
        wait_for(&format!("the ACLs are {expected:?}"), async || {
            let acls = acls().await;
            let are_equal =
                acls.len() == expected.len() && expected.iter().all(|it| acls.contains(it));
            are_equal.then_some(())
        })
        .await;
    };

    let mirror =
        Mirror::create(&source, &destination, &[("mirror.topics.include", "orders")]).await;
    assert_copied(&source, &destination, "orders", (0, 1)).await;
    assert_eq!(acls().await, std::slice::from_ref(&local));
    let configs = vec![entry("mirror.acls.enable", Some("true"))];
    mirror.send(ManageMirrorRequest { configs, ..request(ALTER) }).await;
    wait_for_acls(&[&local, &orders, &group, &prefix]).await;
    theirs.delete_acls(&[orders.into()]).await.unwrap().remove(0).unwrap();
    wait_for_acls(&[&local, &group, &prefix]).await;
}

#[tokio::test]
async fn mirror_keeps_what_a_lowered_retention_of_its_source_removes() {
    let checks_often = ["log.retention.check.interval.ms=50"];
    let (source, destination) = start_with(&[], &checks_often).await;
    create_topic(&source, "orders", &["a", "b"]).await;
    let _mirror = Mirror::create(&source, &destination, &[]).await;
    assert_copied(&source, &destination, "orders", (0, 2)).await;

    let mut client = source.connect().await;
    change(&mut client, (RESOURCE_TOPIC, "orders"), "retention.ms", Some("3600000")).await;
    wait_for_config(&destination, "retention.ms", "3600000").await;

    // To the mirror, this looks like the source's retention.
    delete_records(&source, "orders", 2).await.unwrap();

    crate::retention::wait_for_trashed(&destination, 2).await;
}
