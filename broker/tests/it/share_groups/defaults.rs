//! A share group that sets no key: where it starts, its back-off, its dead letters, and retention.

use std::sync::Arc;

use client::{Admin, env::Clock};
use protocol::{
    TopicName,
    acl::{
        Acl, CLUSTER_NAME,
        Operation::{All, ClusterAction, Create, Read},
        ResourceType,
    },
    api::{
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        create_topics::{CreatableTopic, CreateTopicsRequest},
        list_offsets::EARLIEST,
        metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponseTopic},
    },
    records::Record,
};

use super::*;
use crate::{
    cluster::produce_until_acknowledged,
    security_fixture::{ADMIN, AUTHORIZER, start_secured},
};

const DEAD_LETTERS: &str = "__jobs.dead-letters";

/// Asks as a consumer does, which also lets the broker create the topic.
async fn describe(client: &mut Client, name: &str) -> MetadataResponseTopic {
    let topic = MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: true,
        ..Default::default()
    };
    client.call(12, &request).await.topics.remove(0)
}

async fn dead_letter_topics(client: &mut Client) -> Vec<Topic> {
    let request = MetadataRequest { topics: None, ..Default::default() };
    let internal = client.call(12, &request).await.topics.into_iter().filter(|it| it.is_internal);
    internal
        .filter_map(|topic| Some(Topic { name: topic.name?, id: topic.topic_id }))
        .filter(|topic| topic.name.as_str().contains("dead-letters"))
        .collect()
}

/// The records of the only dead-letter topic.
async fn letters(client: &mut Client) -> (Topic, Vec<Record>) {
    let [topic] = dead_letter_topics(client).await.try_into().unwrap();
    let letters = records(client.fetch(&topic, 0).await.records.as_ref());
    (topic, letters)
}

/// Writes the topic's first record, rejects it, and waits until the group has finished it.
async fn reject_first(node: &TestNode, client: &mut Client, topic: &Topic, value: &str) {
    client.append(topic, batch(&[value])).await;
    let mut session = Session::new(node, topic, "one").await;
    assert_eq!(session.wait_for_records().await, [(0, 0, 1)]);
    session.fetch(&[(0, 0, REJECT)]).await;
    wait_for_position(client, (1, 0)).await;
}

#[tokio::test]
async fn waiting_job_is_retried_and_then_kept_as_a_dead_letter() {
    let (node, mut client, topic) = queue(&[], &[("share.delivery.count.limit", "2")]).await;
    client.append(&topic, batch(&["job"])).await;
    let mut session = Session::new(&node, &topic, "one").await;
    assert_eq!(session.fetch(&[]).await, [(0, 0, 1)]);

    // On a busy machine, the back-off may end before the release is confirmed.
    if session.fetch(&[(0, 0, RELEASE)]).await.is_empty() {
        assert_eq!(session.wait_for_records().await, [(0, 0, 2)]);
    }

    let early = describe(&mut client, DEAD_LETTERS).await;
    assert_eq!(early.error_code, ErrorCode::UnknownTopicOrPartition);
    session.fetch(&[(0, 0, RELEASE)]).await;
    wait_for_position(&mut client, (1, 0)).await;

    let (dead, letters) = letters(&mut client).await;
    assert_eq!((dead.name.as_str(), letters.len()), (DEAD_LETTERS, 1));
    assert_eq!(letters[0].value.as_deref(), Some(&b"job"[..]));
    assert!(letters[0].headers.contains(&("__dlq.errors.group".into(), Some(GROUP.into()))));
}

#[tokio::test]
async fn largest_job_is_kept_beside_a_users_topic_of_the_same_name() {
    let value = "x".repeat(5000);
    let limit = format!("message.max.bytes={}", batch(&[&value]).len());
    let (node, mut client, topic) = queue(&[&limit, "auto.create.topics.enable=false"], &[]).await;
    let users = client.create_topic(DEAD_LETTERS, 1, &[]).await;

    reject_first(&node, &mut client, &topic, &value).await;

    let (dead, letters) = letters(&mut client).await;
    assert_ne!(dead.name, users.name);
    assert_eq!(letters[0].value.as_deref(), Some(value.as_bytes()));
    assert_eq!(client.fetch(&users, 0).await.high_watermark, Offset(0));
}

#[tokio::test]
async fn job_that_is_queued_again_has_only_the_headers_of_its_last_failure() {
    let (node, mut client, topic) = queue(&[], &[]).await;
    reject_first(&node, &mut client, &topic, "job").await;
    let first = letters(&mut client).await.1.remove(0);

    let mut again = BatchBuilder::new();
    again.append(now(), None, first.value.as_deref(), &first.headers);
    client.append(&topic, again.finish(&BatchOptions::default())).await;
    let mut session = Session::new(&node, &topic, "two").await;
    assert_eq!(session.wait_for_records().await, [(1, 1, 1)]);
    session.fetch(&[(1, 1, REJECT)]).await;
    wait_for_position(&mut client, (2, 0)).await;

    let second = letters(&mut client).await.1.remove(1);
    assert_eq!(second.headers.len(), first.headers.len());
    assert!(second.headers.contains(&("__dlq.errors.offset".into(), Some("1".into()))));
}

#[tokio::test]
async fn empty_topic_name_drops_a_rejected_job() {
    let (node, mut client, topic) = queue(&[], &[("errors.deadletterqueue.topic.name", "")]).await;
    reject_first(&node, &mut client, &topic, "job").await;
    assert!(dead_letter_topics(&mut client).await.is_empty());
}

#[tokio::test]
async fn rejected_dead_letter_stays_in_its_topic_and_gets_no_copy() {
    let (node, mut client, topic) = queue(&[], &[]).await;
    reject_first(&node, &mut client, &topic, "job").await;
    let (dead, _) = letters(&mut client).await;

    assert_eq!(alter(&mut client, &dead, 0).await, ErrorCode::None);
    let mut session = Session::new(&node, &dead, "two").await;
    assert_eq!(session.wait_for_records().await, [(0, 0, 1)]);
    session.fetch(&[(0, 0, REJECT)]).await;
    node.log().wait_for_line(&["dead letters failed again", DEAD_LETTERS]).await;

    assert_eq!(letters(&mut client).await.1.len(), 1);
}

#[tokio::test]
async fn dead_letters_have_the_readers_of_their_source() {
    let node = start_secured(&[&SMALL_TOPICS[..], &[AUTHORIZER]].concat()).await;
    let (node, mut client, topic) = queue_on(node, &[]).await;
    let acls = [
        Acl::allow("User:alice", All, ResourceType::Topic, "jobs"),
        Acl::allow("User:bob", All, ResourceType::Topic, "*"),
        Acl::allow("User:bob", Create, ResourceType::Cluster, CLUSTER_NAME),
        Acl::deny("User:bob", All, ResourceType::Topic, "jobs"),
        Acl::allow("User:carol", Read, ResourceType::Topic, DEAD_LETTERS),
        Acl::allow("User:carol", ClusterAction, ResourceType::Cluster, CLUSTER_NAME),
    ];
    let created = Admin::new(node.cluster_as(ADMIN).await).create_acls(&acls).await.unwrap();
    assert!(created.iter().all(Result::is_ok), "{created:?}");
    let (mut alice, denied) = (node.connect_as("alice").await, ErrorCode::TopicAuthorizationFailed);
    let early = describe(&mut alice, DEAD_LETTERS).await;
    assert_eq!(early.error_code, ErrorCode::UnknownTopicOrPartition);

    let forged = CreatableTopic {
        name: DEAD_LETTERS.into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![forged], ..Default::default() };
    assert_eq!(node.connect_as("bob").await.call(7, &request).await.topics[0].error_code, denied);

    reject_first(&node, &mut client, &topic, "secret").await;

    let (dead, letters) = letters(&mut alice).await;
    assert_eq!((&dead.name, letters.len()), (&TopicName::from(DEAD_LETTERS), 1));
    for user in ["bob", "carol"] {
        let mut other = node.connect_as(user).await;
        assert_eq!(other.fetch(&dead, 0).await.error_code, denied, "{user}");
        assert!(dead_letter_topics(&mut other).await.is_empty(), "{user}");
    }

    // A broker needs no right but ClusterAction.
    assert_eq!(alice.produce(&dead, batch(&["forged"])).await.error_code, denied);
    node.connect_as("carol").await.append(&dead, batch(&["letter"])).await;
}

#[derive(Debug)]
struct DaysAhead(i64);

impl Clock for DaysAhead {
    fn now(&self) -> Timestamp {
        Timestamp(now().0 + self.0 * 24 * 3_600_000)
    }
}

async fn restart_on_day(node: TestNode, day: i64) -> (TestNode, Client) {
    let mut host = node.stop().await;
    host.override_env(move |env| env.clock = Arc::new(DaysAhead(day)));
    let node = host.start().await;
    let client = node.connect().await;
    (node, client)
}

async fn wait_for_expiry(client: &mut Client, topic: &Topic) {
    wait_for(&format!("the record of {} expires", topic.name), async || {
        (client.list_offset(7, topic, EARLIEST).await.offset == Offset(1)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn default_retention_waits_for_unfinished_jobs_but_not_for_ever() {
    let (node, mut client, jobs) = queue(&["log.retention.check.interval.ms=100"], &[]).await;
    let abandoned = client.create_topic("abandoned", 1, &[]).await;
    let explicit = client.create_topic("explicit", 1, &[("retention.ms", "604800000")]).await;
    let no_queue = client.create_topic("no-queue", 1, &[]).await;
    for topic in [&jobs, &abandoned, &explicit] {
        assert_eq!(alter(&mut client, topic, 0).await, ErrorCode::None);
    }
    for topic in [&jobs, &abandoned, &explicit, &no_queue] {
        client.append(topic, batch(&["job"])).await;
    }

    let (node, mut client) = restart_on_day(node, 10).await;
    wait_for_expiry(&mut client, &explicit).await;
    wait_for_expiry(&mut client, &no_queue).await;
    let mut session = Session::new(&node, &jobs, "one").await;
    assert_eq!(session.wait_for_records().await, [(0, 0, 1)]);
    session.fetch(&[(0, 0, ACCEPT)]).await;
    wait_for_expiry(&mut client, &jobs).await;
    assert_eq!(client.list_offset(7, &abandoned, EARLIEST).await.offset, Offset(0));

    let (_node, mut client) = restart_on_day(node, 36).await;
    wait_for_expiry(&mut client, &abandoned).await;
}

#[tokio::test]
async fn partition_that_is_added_to_an_idle_queue_is_described_and_kept() {
    let (node, mut client, jobs) = queue(&["log.retention.check.interval.ms=100"], &[]).await;
    assert_eq!(alter(&mut client, &jobs, 0).await, ErrorCode::None);
    let more = CreatePartitionsTopic { name: jobs.name.clone(), count: 2, assignments: None };
    let request =
        CreatePartitionsRequest { topics: vec![more], timeout_ms: 10_000, validate_only: false };
    assert_eq!(client.call(3, &request).await.results[0].error_code, ErrorCode::None);
    produce_until_acknowledged(&node, &jobs, 1, "job").await;
    let no_queue = client.create_topic("no-queue", 1, &[]).await;
    client.append(&no_queue, batch(&["record"])).await;

    let (_node, mut client) = restart_on_day(node, 10).await;
    wait_for_expiry(&mut client, &no_queue).await;

    // This is the position in the last partition.
    wait_for_position(&mut client, (0, 1)).await;
}
