//! Streams groups (KIP-1071) over the wire.

use std::time::Duration;

use protocol::{
    ErrorCode, GroupId,
    api::{
        streams_group_describe::{
            DESCRIPTION_AVAILABLE, DescribedGroup, StreamsGroupDescribeRequest,
        },
        streams_group_heartbeat::{
            KeyValue, STATUS_MISSING_INTERNAL_TOPICS, StreamsGroupHeartbeatRequest,
            StreamsGroupHeartbeatResponse, Subtopology, TopicInfo, Topology,
        },
        streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest,
        update_features::SAFE_DOWNGRADE,
    },
};
use tokio::time::{Instant, sleep};

use crate::{
    client::{Client, RESPONSE_TIME_MAX},
    groups::{SINGLE_NODE, list_groups, wait_for_coordinator},
    node::TestNode,
};

const SETTINGS: &[&str] = &[
    "auto.create.topics.enable=false",
    "group.streams.initial.rebalance.delay.ms=0",
    "group.streams.assignment.interval.ms=0",
];

/// Starts a node with the source topic `t`, which has two partitions.
async fn start(settings: &[&str]) -> (TestNode, Client) {
    let node = TestNode::start(&[SINGLE_NODE, SETTINGS, settings].concat()).await;
    let mut client = node.connect().await;
    client.create_topic("t", 2, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    (node, client)
}

/// The join of an application that reads `t`, and has one store.
fn join(changelog: &str, replication_factor: i16) -> StreamsGroupHeartbeatRequest {
    let compact = KeyValue { key: "cleanup.policy".to_owned(), value: "compact".to_owned() };
    let (name, topic_configs) = (changelog.into(), vec![compact]);
    let changelog = TopicInfo { name, partitions: 0, replication_factor, topic_configs };
    let subtopology = Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: vec!["t".into()],
        state_changelog_topics: vec![changelog],
        ..Default::default()
    };
    StreamsGroupHeartbeatRequest {
        group_id: GroupId::from("g"),
        member_id: "first".into(),
        rebalance_timeout_ms: 5_000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some("process".to_owned()),
        ..Default::default()
    }
}

/// Joins, and heartbeats until the details of the statuses satisfy `is_done`.
async fn heartbeat_until(
    client: &mut Client,
    version: i16,
    mut request: StreamsGroupHeartbeatRequest,
    is_done: impl Fn(&str) -> bool,
) -> StreamsGroupHeartbeatResponse {
    let deadline = Instant::now() + RESPONSE_TIME_MAX;
    loop {
        let response = client.call(version, &request).await;
        assert_eq!(response.error_code, ErrorCode::None, "{:?}", response.error_message);
        let details: String =
            response.status.iter().flatten().map(|it| it.status_detail.as_str()).collect();
        if is_done(&details) {
            return response;
        }
        assert!(Instant::now() < deadline, "the statuses stay: {details}");
        (request.member_epoch, request.topology) = (response.member_epoch, None);
        sleep(Duration::from_millis(10)).await;
    }
}

async fn describe(client: &mut Client) -> DescribedGroup {
    let request = StreamsGroupDescribeRequest {
        group_ids: vec![GroupId::from("g")],
        include_topology_description: true,
        ..Default::default()
    };
    client.call(1, &request).await.groups.remove(0)
}

#[tokio::test]
async fn group_creates_its_changelog_assigns_tasks_and_survives_a_restart() {
    let (node, mut client) = start(&[]).await;
    assert_eq!(describe(&mut client).await.error_code, ErrorCode::GroupIdNotFound);
    let ready = heartbeat_until(&mut client, 1, join("g-store-changelog", 0), str::is_empty).await;
    assert_eq!(ready.active_tasks.unwrap()[0].partitions.len(), 2);
    assert!(ready.topology_description_required);
    let description = StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: GroupId::from("g"),
        member_id: ready.member_id,
        ..Default::default()
    };
    assert_eq!(client.call(0, &description).await.error_code, ErrorCode::None);

    let before = describe(&mut client).await;
    assert_eq!(before.group_state, "Stable");
    assert_eq!(before.topology_description_status, DESCRIPTION_AVAILABLE);
    let subtopology = before.topology.clone().unwrap().subtopologies.unwrap().remove(0);
    assert_eq!(subtopology.state_changelog_topics[0].partitions, 2);
    let listed = list_groups(&mut client).await.remove(0);
    assert_eq!((&*listed.group_type, &*listed.protocol_type), ("streams", "streams"));

    drop(client);
    let node = node.restart().await;
    let mut client = node.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    assert_eq!(describe(&mut client).await, before);
}

#[tokio::test]
async fn failed_creation_is_reported_in_the_status() {
    let (_node, mut client) = start(&[]).await;
    let has_error = |details: &str| details.contains("Creating g-store-changelog failed");
    let response = heartbeat_until(&mut client, 0, join("g-store-changelog", 3), has_error).await;
    assert_eq!(response.status.unwrap()[0].status_code, STATUS_MISSING_INTERNAL_TOPICS);
    assert_eq!(describe(&mut client).await.group_state, "NotReady");
}

#[tokio::test]
async fn topology_with_an_invalid_or_internal_topic_name_is_refused() {
    let (_node, mut client) = start(&[]).await;
    for name in ["", "two words", "__consumer_offsets", "__transaction_state"] {
        let response = client.call(1, &join(name, 0)).await;
        assert_eq!(response.error_code, ErrorCode::StreamsInvalidTopology, "{name}");
    }
}

#[tokio::test]
async fn streams_protocol_needs_the_feature_and_the_broker_config() {
    let (_node, mut client) = start(&[]).await;
    client.set_feature("streams.version", 0, SAFE_DOWNGRADE).await;
    let (_other, unlisted) = start(&["group.coordinator.rebalance.protocols=classic"]).await;
    for (mut client, cause) in [(client, "streams.version"), (unlisted, "rebalance.protocols")] {
        let response = client.call(1, &join("g-store-changelog", 0)).await;
        assert_eq!(response.error_code, ErrorCode::UnsupportedVersion);
        assert!(response.error_message.unwrap().contains(cause));
        assert_eq!(describe(&mut client).await.error_code, ErrorCode::UnsupportedVersion);
    }
}
