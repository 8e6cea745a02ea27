//! The rules that a row cannot express: hosts, side effects, sessions, and details of responses.

use bytes::{Bytes, BytesMut};
use protocol::{
    BrokerId, CorrelationId, ErrorCode, Message as _, RequestHeader, TopicId,
    acl::Operation::{Alter, ClusterAction, Create, Describe, DescribeConfigs, Read, Write},
    api::{
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        describe_metadata::DescribeMetadataRequest,
        describe_topic_partitions::DescribeTopicPartitionsRequest,
        fetch::FetchRequest,
        find_coordinator::{KEY_GROUP, KEY_TRANSACTION},
        list_groups::ListGroupsRequest,
        metadata::MetadataRequest,
        produce::ProduceRequest,
    },
};

use super::{
    requests,
    row::errors_in,
    support::{contains, errors, grant, on_cluster, on_group, on_topic, start, succeed},
};
use crate::{
    client::{Client, Topic, fetch_request, header, produce_request},
    cluster::wait_for,
    records::batch,
    security_fixture::password_of,
};

const DENIED: [ErrorCode; 1] = [ErrorCode::TopicAuthorizationFailed];

async fn topic_names(client: &mut Client) -> Vec<String> {
    let topics = client.call(12, &MetadataRequest::default()).await.topics;
    topics.into_iter().map(|topic| topic.name.unwrap().to_string()).collect()
}

#[tokio::test]
async fn forwarded_request_is_authorized_for_the_clients_host() {
    let node = start(&[]).await;
    let create_from = |user, host: &str| on_cluster(user, Create).with_host(host);
    let acls = vec![create_from("alice", "127.0.0.2"), create_from("bob", "127.0.0.1")];
    grant(&mut node.connect().await, acls).await;
    // The broker forwards from 127.0.0.1.
    for (user, expected) in [("alice", &[][..]), ("bob", &DENIED[..])] {
        let mut client = Client::connect_from_host([127, 0, 0, 2], node.host().broker_port()).await;
        assert!(client.try_log_in(user, &password_of(user)).await.error_code.is_none());
        let request = requests::create_topic(user, false);
        assert_eq!(errors(&mut client, 4, &request).await, expected, "{user}");
    }
    node.log().wait_for_line(&["authorization denied", "User:bob", "127.0.0.2"]).await;
}

#[tokio::test]
async fn only_an_authorized_lookup_creates_an_internal_topic_and_needs_no_create() {
    let node = start(&[]).await;
    let (mut admin, mut alice) = (node.connect().await, node.connect_as("alice").await);
    for key_type in [KEY_GROUP, KEY_TRANSACTION] {
        assert_eq!(errors(&mut alice, 4, &requests::find(key_type, "g")).await.len(), 1);
    }
    assert_eq!(topic_names(&mut admin).await, [""; 0]);
    grant(&mut admin, vec![on_group("alice", Read, "g")]).await;
    succeed(&mut alice, 4, &requests::find(KEY_GROUP, "g")).await;
    assert_eq!(topic_names(&mut admin).await, ["__consumer_offsets"]);
}

#[tokio::test]
async fn admin_client_id_opens_internal_topics_only_to_an_operator() {
    let node = start(&[]).await;
    let mut admin = node.connect().await;
    succeed(&mut admin, 4, &requests::find(KEY_GROUP, "g")).await;
    let writes = |user| on_topic(user, Write, "*");
    let operates = |user| on_cluster(user, Alter);
    grant(&mut admin, vec![writes("alice"), writes("bob"), operates("bob"), operates("carol")])
        .await;
    let topic = Topic { name: "__consumer_offsets".into(), id: TopicId::ZERO };
    // An empty batch passes every check of the topic, and then appends nothing.
    let request = produce_request(-1, &topic, &[(0, Bytes::new())]);
    for (user, client_id, expected) in [
        ("alice", "__admin_client", ErrorCode::TopicAuthorizationFailed),
        ("carol", "__admin_client", ErrorCode::TopicAuthorizationFailed),
        ("bob", "other", ErrorCode::InvalidTopicException),
        ("bob", "__admin_client", ErrorCode::InvalidRecord),
    ] {
        let (id, mut frame) = (CorrelationId(1), BytesMut::new());
        let client_id = Some(client_id.to_owned());
        RequestHeader { client_id, ..header::<ProduceRequest>(12, id) }
            .write::<ProduceRequest>(&mut frame);
        request.write(12, &mut frame);
        let mut client = node.connect_as(user).await;
        client.send_frame(&frame).await;
        let response = client.receive::<ProduceRequest>(12, id).await;
        assert_eq!(errors_in(&response, 12), [expected], "{user}");
    }
}

#[tokio::test]
async fn regular_expression_matches_only_topics_that_the_member_may_describe() {
    let node = start(&[]).await;
    let (mut admin, mut alice) = (node.connect().await, node.connect_as("alice").await);
    let open = admin.create_topic("open", 1, &[]).await;
    admin.create_topic("secret", 1, &[]).await;
    grant(&mut admin, vec![on_group("alice", Read, "g"), on_topic("alice", Read, "open")]).await;
    succeed(&mut alice, 4, &requests::find(KEY_GROUP, "g")).await;
    let regex = Some(".*".to_owned());
    let mut heartbeat =
        ConsumerGroupHeartbeatRequest { subscribed_topic_regex: regex, ..requests::join("g", "m") };
    let assigned = wait_for("the member has an assignment", async || {
        let response = succeed(&mut alice, 1, &heartbeat).await;
        heartbeat.member_epoch = response.member_epoch;
        response.assignment.map(|it| it.topic_partitions).filter(|topics| !topics.is_empty())
    })
    .await;
    assert_eq!(assigned.iter().map(|topic| topic.topic_id).collect::<Vec<_>>(), [open.id]);
}

#[tokio::test]
async fn fetch_session_belongs_to_its_principal() {
    let node = start(&[]).await;
    let mut admin = node.connect().await;
    let topic = admin.create_topic("secret", 1, &[]).await;
    grant(&mut admin, vec![on_topic("alice", Read, "secret"), on_cluster("carol", ClusterAction)])
        .await;
    let mut alice = node.connect_as("alice").await;
    let opening = FetchRequest { session_epoch: 0, ..fetch_request(&topic, &[(0, 0)]) };
    let session_id = alice.call(12, &opening).await.session_id;
    assert_ne!(session_id, 0);
    admin.append(&topic, batch(&["value"])).await;

    let next = new!(FetchRequest { session_id, session_epoch: 1 });
    let as_follower = FetchRequest { replica_id: BrokerId(2), ..next.clone() };
    for (user, request) in [("bob", &next), ("bob", &as_follower), ("carol", &as_follower)] {
        let mut other = node.connect_as(user).await;
        let response = other.call(12, request).await;
        assert_eq!(response.error_code, ErrorCode::FetchSessionIdNotFound, "{user}");
        assert!(response.responses.is_empty());
        other.call(12, &FetchRequest { session_epoch: -1, ..request.clone() }).await;
    }
    let response = alice.call(12, &next).await;
    assert_eq!((response.error_code, response.responses.len()), (ErrorCode::None, 1));
}

#[tokio::test]
async fn responses_have_only_the_details_that_the_rights_cover() {
    let node = start(&[]).await;
    let mut admin = node.connect().await;
    let topic = admin.create_topic("secret", 1, &[("retention.ms", "123456789")]).await;
    let acls = vec![
        on_topic("bob", Describe, "*"),
        on_cluster("bob", Describe),
        on_topic("carol", Create, "*"),
    ];
    grant(&mut admin, acls).await;
    let mut alice = node.connect_as("alice").await;
    let (mut bob, mut carol) = (node.connect_as("bob").await, node.connect_as("carol").await);

    // Listings are no denials.
    assert_eq!(topic_names(&mut alice).await, [""; 0]);
    alice.call(0, &DescribeTopicPartitionsRequest::default()).await;
    alice.call(5, &ListGroupsRequest::default()).await;
    assert_eq!(node.log().find_line(&["authorization denied"]), None);

    let missing_partition = produce_request(-1, &topic, &[(7, batch(&["value"]))]);
    assert_eq!(errors(&mut alice, 13, &missing_partition).await, DENIED);
    assert_eq!(errors(&mut alice, 17, &fetch_request(&topic, &[(7, 0)])).await, DENIED);

    let topics = vec![DeleteTopicState { name: None, topic_id: topic.id }];
    let by_id = new!(DeleteTopicsRequest { topics });
    for (client, name) in [(&mut alice, None), (&mut bob, Some(topic.name.clone()))] {
        let result = client.call(6, &by_id).await.responses.remove(0);
        assert_eq!((result.error_code, result.name), (DENIED[0], name));
    }
    let missing = errors(&mut bob, 6, &requests::delete_topic("missing")).await;
    assert_eq!(missing, [ErrorCode::UnknownTopicOrPartition]);

    let created = carol.call(7, &requests::create_topic("new", false)).await.topics.remove(0);
    assert_eq!((created.error_code, created.topic_config_error_code), (ErrorCode::None, DENIED[0]));
    assert_eq!((created.configs, created.num_partitions), (Some(Vec::new()), -1));

    let has_value = async |client: &mut Client| {
        let records = client.call(0, &DescribeMetadataRequest::default()).await.records;
        records.iter().any(|record| contains(record, b"123456789"))
    };
    assert!(!has_value(&mut bob).await);
    grant(&mut admin, vec![on_topic("bob", DescribeConfigs, "secret")]).await;
    assert!(has_value(&mut bob).await);
}
