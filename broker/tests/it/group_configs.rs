//! The configuration of groups, ListConfigResources, and the error messages of DeleteGroups.

use protocol::{
    ErrorCode,
    api::{
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        delete_groups::DeleteGroupsRequest,
        describe_configs::{
            RESOURCE_CLIENT_METRICS, RESOURCE_GROUP, SOURCE_DEFAULT, SOURCE_GROUP,
            SOURCE_STATIC_BROKER,
        },
        list_config_resources::ListConfigResourcesRequest,
    },
};

use crate::{
    client::Client,
    configs::describe,
    consumer_groups::join_heartbeat,
    dynamic_keys::{change, eventually},
    groups::wait_for_coordinator,
    node::TestNode,
};

const SETTINGS: &[&str] = &[
    "offsets.topic.num.partitions=1",
    "group.consumer.session.timeout.ms=60000",
    "group.consumer.min.session.timeout.ms=1",
    "group.consumer.min.heartbeat.interval.ms=1",
];

const GROUP: (i8, &str) = (RESOURCE_GROUP, "g");
const SESSION: &str = "consumer.session.timeout.ms";
const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";

async fn heartbeat_interval(client: &mut Client, group: &str) -> i32 {
    let request = ConsumerGroupHeartbeatRequest { group_id: group.into(), ..join_heartbeat("m") };
    let response = client.call(1, &request).await;
    assert_eq!(response.error_code, ErrorCode::None, "{:?}", response.error_message);
    response.heartbeat_interval_ms
}

async fn delete(client: &mut Client) -> (ErrorCode, Option<String>) {
    let request = DeleteGroupsRequest { groups_names: vec!["g".into()] };
    let result = client.call(3, &request).await.results.remove(0);
    (result.error_code, result.error_message)
}

#[tokio::test]
async fn group_has_its_own_heartbeat_interval_and_session_timeout() {
    let node = TestNode::start(SETTINGS).await;
    let mut client = node.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    change(&mut client, GROUP, HEARTBEAT, Some("20")).await;
    assert_eq!(heartbeat_interval(&mut client, "g").await, 20);
    assert_eq!(heartbeat_interval(&mut client, "other").await, 5000);
    let described = describe(&mut client, 4, RESOURCE_GROUP, "g", None).await.configs;
    let described = described.iter().filter(|it| it.name.starts_with("consumer."));
    let described = described.map(|it| (it.value.as_deref().unwrap(), it.config_source));
    let expected = [("0", SOURCE_DEFAULT), ("20", SOURCE_GROUP), ("60000", SOURCE_STATIC_BROKER)];
    assert_eq!(Vec::from_iter(described), expected);

    change(&mut client, GROUP, HEARTBEAT, None).await;
    assert_eq!(heartbeat_interval(&mut client, "g").await, 5000);
    let (error, message) = delete(&mut client).await;
    assert_eq!(error, ErrorCode::NonEmptyGroup);
    assert!(message.unwrap().starts_with("The group is not empty."));

    change(&mut client, GROUP, HEARTBEAT, Some("20")).await;
    change(&mut client, GROUP, SESSION, Some("50")).await;
    // The next coordinator starts the member's session with the group's timeout.
    let node = node.restart().await;
    let mut client = node.connect().await;
    let is_deleted = async || delete(&mut client).await == (ErrorCode::None, None);
    eventually("the member's session has expired", is_deleted).await;
}

#[tokio::test]
async fn resources_are_listed_by_type() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    client.create_topic("t", 1, &[]).await;
    change(&mut client, GROUP, SESSION, Some("50000")).await;
    change(&mut client, (RESOURCE_CLIENT_METRICS, "s"), "metrics", Some("*")).await;
    let mut list = async |version, types: &[i8]| {
        let request = ListConfigResourcesRequest { resource_types: types.to_vec() };
        let response = client.call(version, &request).await;
        let listed = response.config_resources.iter();
        let listed = listed.map(|it| format!("{}:{}", it.resource_type, it.resource_name));
        (response.error_code, listed.collect::<Vec<_>>().join(" "))
    };
    assert_eq!(list(0, &[]).await, (ErrorCode::None, "16:s".to_owned()));
    assert_eq!(list(1, &[]).await.1, "32:g 16:s 8:1 4:1 2:t");
    assert_eq!(list(1, &[2, 32, 2]).await.1, "32:g 2:t");
    assert_eq!(list(1, &[2, 3]).await, (ErrorCode::UnsupportedVersion, String::new()));
}
