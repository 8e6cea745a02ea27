//! Client quotas over the wire. The limits are so low that a delay lasts minutes, so a test ends one
//! by changing the quota, and never waits for it.

use std::time::Duration;

use client::{Admin, NewTopic};
use protocol::{
    BrokerId, ErrorCode, Offset,
    api::{
        alter_client_quotas::{AlterClientQuotasRequest, EntryData, OpData},
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        create_topics::{CreatableTopic, CreateTopicsRequest},
        delete_topics::DeleteTopicsRequest,
        describe_client_quotas::DescribeClientQuotasRequest,
        fetch::FetchRequest,
        metadata::{MetadataRequest, MetadataRequestTopic},
        produce::ProduceRequest,
    },
    quota::{
        EntityName, QuotaEntity,
        QuotaKey::{self, *},
    },
};

use crate::{
    client::{Client, UNSYNCED, fetch_request, only_partition, produce_request},
    node::TestNode,
    records::{batch, batch_of_size, headers},
    security_fixture::{AUTHORIZER, start_secured},
};

/// Long enough for a connection that is not muted to respond, on most runs.
const SILENCE: Duration = Duration::from_millis(100);

const EXCEEDED: ErrorCode = ErrorCode::ThrottlingQuotaExceeded;

/// The client id of the raw test client.
pub(crate) fn this_client() -> QuotaEntity {
    QuotaEntity::client_id("it")
}

async fn alter(
    client: &mut Client,
    entity: &QuotaEntity,
    key: QuotaKey,
    limit: Option<f64>,
) -> ErrorCode {
    let op = OpData { key: key.to_string(), value: limit.unwrap_or(0.0), remove: limit.is_none() };
    let entries = vec![EntryData { entity: entity.to_wire(), ops: vec![op] }];
    let request = AlterClientQuotasRequest { entries, validate_only: false };
    client.call(1, &request).await.entries[0].error_code
}

pub(crate) async fn set(node: &TestNode, entity: &QuotaEntity, key: QuotaKey, limit: Option<f64>) {
    assert_eq!(alter(&mut node.connect().await, entity, key, limit).await, ErrorCode::None);
}

fn create_request(topics: &[(&str, i32)]) -> CreateTopicsRequest {
    let topics = topics.iter().map(|(name, num_partitions)| CreatableTopic {
        name: (*name).into(),
        num_partitions: *num_partitions,
        replication_factor: 1,
        ..Default::default()
    });
    CreateTopicsRequest { topics: topics.collect(), ..Default::default() }
}

#[tokio::test]
async fn throttled_producer_is_answered_at_once_and_muted_until_its_quota_changes() {
    let node = TestNode::start(&["connections.max.idle.ms=1000"]).await;
    let topic = node.connect().await.create_topic("t", 1, &[]).await;
    set(&node, &this_client(), ProducerByteRate, Some(10.0)).await;
    let mut producer = node.connect().await;
    let request = produce_request(-1, &topic, &[(0, batch_of_size(4000))]);
    let response = producer.call(13, &request).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::None);
    // About 4,100 bytes at 10 per second, less the window's 10 s.
    assert!((390_000..410_000).contains(&response.throttle_time_ms), "{response:?}");
    node.log().wait_for_line(&["client throttled", "producer_byte_rate"]).await;

    let id = producer.send(13, &request).await;
    set(&node, &QuotaEntity::client_id("other"), ProducerByteRate, Some(1.0)).await;
    // This connection is newer than the muted one, and its idle timeout passes.
    assert!(node.connect().await.is_closed().await);
    assert!(producer.is_silent_for(SILENCE).await);
    set(&node, &this_client(), ProducerByteRate, Some(1e9)).await;
    let response = producer.receive::<ProduceRequest>(13, id).await;
    assert_eq!(response.responses[0].partition_responses[0].base_offset, Offset(1));
    assert_eq!(response.throttle_time_ms, 0);
}

#[tokio::test]
async fn muted_producer_without_acks_loses_nothing_when_it_closes() {
    let node = TestNode::start(&[]).await;
    let mut consumer = node.connect().await;
    let topic = consumer.create_topic("t", 1, &[UNSYNCED]).await;
    set(&node, &this_client(), ProducerByteRate, Some(1.0)).await;
    let mut producer = node.connect().await;
    for _ in 0..3 {
        producer.send(13, &produce_request(0, &topic, &[(0, batch(&["v"]))])).await;
    }
    producer.finish_sending().await;
    node.log().wait_for_line(&["client throttled"]).await;
    assert!(producer.is_silent_for(SILENCE).await);
    assert_eq!(consumer.fetch(&topic, 0).await.high_watermark, Offset(1));
    set(&node, &this_client(), ProducerByteRate, None).await;
    assert!(producer.is_closed().await);
    assert_eq!(consumer.fetch(&topic, 0).await.high_watermark, Offset(3));
}

#[tokio::test]
async fn consumer_gets_one_oversized_batch_and_then_empty_responses_in_its_session() {
    let node = TestNode::start(&["quota.window.num=100"]).await;
    let mut consumer = node.connect().await;
    let topic = consumer.create_topic("t", 1, &[]).await;
    for _ in 0..2 {
        consumer.append(&topic, batch_of_size(4000)).await;
    }
    set(&node, &this_client(), ConsumerByteRate, Some(10.0)).await;
    let in_session = |session_id, session_epoch, offset| FetchRequest {
        session_id,
        session_epoch,
        ..fetch_request(&topic, &[(0, offset)])
    };
    let first = consumer.call(18, &in_session(0, 0, 0)).await;
    let session = first.session_id;
    assert!(session != 0 && first.throttle_time_ms == 0);
    assert_eq!(headers(only_partition(first).records.as_ref()).len(), 1);

    let empty = consumer.call(18, &in_session(session, 1, 1)).await;
    assert_eq!((empty.error_code, empty.session_id), (ErrorCode::None, session));
    assert!(empty.responses.is_empty() && empty.throttle_time_ms > 0, "{empty:?}");
    let full = node.connect().await.call(18, &in_session(0, 0, 0)).await;
    assert!(full.responses.is_empty() && full.throttle_time_ms > 0 && full.session_id == 0);

    // A follower with the same principal and client id is exempt.
    let follower = FetchRequest { replica_id: BrokerId(2), ..fetch_request(&topic, &[(0, 0)]) };
    let replicated = node.connect().await.call(12, &follower).await;
    assert_eq!((replicated.throttle_time_ms, replicated.responses.len()), (0, 1));

    set(&node, &this_client(), ConsumerByteRate, None).await;
    let rest = FetchRequest { topics: Vec::new(), ..in_session(session, 2, 1) };
    let rest = only_partition(consumer.call(18, &rest).await);
    assert_eq!(headers(rest.records.as_ref())[0].base_offset, Offset(1));
}

#[tokio::test]
async fn request_time_throttles_any_api_for_one_sample_at_most() {
    let node = TestNode::start(&["quota.window.size.seconds=100"]).await;
    set(&node, &this_client(), RequestPercentage, Some(1e-12)).await;
    let metadata = node.connect().await.call(13, &MetadataRequest::default()).await;
    assert_eq!(metadata.throttle_time_ms, 100_000);
    let created = node.connect().await.call(7, &create_request(&[("t", 1)])).await;
    assert_eq!(
        (created.topics[0].error_code, created.throttle_time_ms),
        (ErrorCode::None, 100_000)
    );
    // Version 0 has no field for the delay, and is muted all the same.
    let mut old = node.connect().await;
    old.call(0, &MetadataRequest::default()).await;
    old.send(0, &MetadataRequest::default()).await;
    assert!(old.is_silent_for(SILENCE).await);
}

#[tokio::test]
async fn mutations_in_debt_are_refused_or_delayed_by_version() {
    let node = TestNode::start(&["auto.create.topics.enable=true"]).await;
    set(&node, &this_client(), ControllerMutationRate, Some(0.001)).await;
    let mut client = node.connect().await;
    let trial = CreateTopicsRequest { validate_only: true, ..create_request(&[("a", 5)]) };
    assert_eq!(client.call(7, &trial).await.topics[0].error_code, ErrorCode::None);
    let request = create_request(&[("huge", 1_000_000), ("a", 2), ("b", 1), ("in/valid", 1)]);
    let response = client.call(7, &request).await;
    let code =
        |name| response.topics.iter().find(|it| it.name.as_str() == name).unwrap().error_code;
    let expected =
        [ErrorCode::PolicyViolation, ErrorCode::None, EXCEEDED, ErrorCode::InvalidTopicException];
    assert_eq!(["huge", "a", "b", "in/valid"].map(code), expected);
    assert!(response.throttle_time_ms > 0);

    let topic = CreatePartitionsTopic { name: "a".into(), count: 3, assignments: None };
    let grow = CreatePartitionsRequest { topics: vec![topic], ..Default::default() };
    let delete = DeleteTopicsRequest { topic_names: vec!["a".into()], ..Default::default() };
    assert_eq!(node.connect().await.call(3, &grow).await.results[0].error_code, EXCEEDED);
    assert_eq!(node.connect().await.call(5, &delete).await.responses[0].error_code, EXCEEDED);
    let topic = MetadataRequestTopic { name: Some("automatic".into()), ..Default::default() };
    let auto_create = MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: true,
        ..Default::default()
    };
    let unknown = node.connect().await.call(13, &auto_create).await;
    assert_eq!(unknown.topics[0].error_code, ErrorCode::UnknownTopicOrPartition);

    let grown = node.connect().await.call(2, &grow).await;
    assert!(grown.results[0].error_code.is_none() && grown.throttle_time_ms > 0, "{grown:?}");
    let deleted = node.connect().await.call(4, &delete).await;
    assert!(deleted.responses[0].error_code.is_none() && deleted.throttle_time_ms > 0);
}

#[tokio::test]
async fn address_beyond_its_connection_rate_is_closed() {
    let node = TestNode::start(&["quota.window.num=3"]).await;
    let mut admin = node.connect().await;
    let everyone = QuotaEntity::ip(EntityName::Default);
    assert!(alter(&mut admin, &everyone, ConnectionCreationRate, Some(1.0)).await.is_none());
    let mut connections = Vec::new();
    for _ in 0..40 {
        connections.push(node.connect().await);
    }
    connections[0].assert_served().await;
    node.log().wait_for_line(&["client throttled", "connection_creation_rate"]).await;
    let closings = connections.iter_mut().map(|connection| Box::pin(connection.is_closed()));
    assert!(futures_util::future::select_all(closings).await.0);

    let own = QuotaEntity::ip("127.0.0.1");
    assert!(alter(&mut admin, &own, ConnectionCreationRate, Some(1e6)).await.is_none());
    node.connect().await.assert_served().await;
}

#[tokio::test]
async fn quotas_need_their_rights_apply_by_user_and_survive_a_restart() {
    let node = start_secured(&[AUTHORIZER]).await;
    let (admin_user, key) = (QuotaEntity::user("admin"), ControllerMutationRate);
    let mut alice = node.connect_as("alice").await;
    let denied = ErrorCode::ClusterAuthorizationFailed;
    assert_eq!(alter(&mut alice, &admin_user, key, Some(1.0)).await, denied);
    let described = alice.call(1, &DescribeClientQuotasRequest::default()).await;
    assert_eq!((described.error_code, described.entries), (denied, None));
    let changes = [(admin_user.clone(), [(key, Some(0.001))].into())].into();
    let admin = Admin::new(node.cluster_as("admin").await);
    admin.alter_client_quotas(&changes, false).await.unwrap()[&admin_user].clone().unwrap();

    let node = node.restart().await;
    let admin = Admin::new(node.cluster_as("admin").await);
    let quotas = admin.describe_client_quotas(&QuotaEntity::default()).await.unwrap();
    assert_eq!(quotas, [(admin_user, [(key, 0.001)].into())].into());
    // The delay is longer than the client retries, so it reports the error at once.
    let results = admin.create_topics(&[NewTopic::new("a"), NewTopic::new("b")], false).await;
    let codes: Vec<_> = results.unwrap().into_values().map(|it| it.err()?.code()).collect();
    assert_eq!(codes, [None, Some(EXCEEDED)]);
    let other_user = Admin::new(node.cluster_as("node").await);
    let results = other_user.create_topics(&[NewTopic::new("b")], false).await.unwrap();
    assert!(results.values().all(Result::is_ok));
}
