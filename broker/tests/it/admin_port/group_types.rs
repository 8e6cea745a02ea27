//! Share groups and Streams groups in the metrics and the console.

use protocol::{
    ErrorCode, MemberEpoch, Offset, PartitionIndex, Timestamp,
    api::{
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
            AlterShareGroupOffsetsRequestTopic,
        },
        describe_configs::RESOURCE_GROUP,
        find_coordinator::FindCoordinatorRequest,
        offset_commit::OffsetCommitRequestPartition,
        share_acknowledge::{AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest},
        share_fetch::{
            ACKNOWLEDGE_ACCEPT, AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest,
        },
        share_group_heartbeat::ShareGroupHeartbeatRequest,
        streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Subtopology, TopicInfo, Topology},
    },
};
use serde_json::{Value, json};

use crate::{
    client::{Client, Topic},
    cluster::{
        create_on, formatted_hosts, produce_until_acknowledged, start, wait_for, wait_for_brokers,
    },
    dynamic_keys::{change, eventually},
    groups::{commit_as_non_member, wait_for_coordinator},
    node::{Host, TestNode},
    operators::{http, open_admin_port},
    records::{batch, batch_at, now},
};

const SETTINGS: &[&str] = &[
    "offsets.topic.num.partitions=1",
    "offsets.topic.replication.factor=1",
    "share.coordinator.state.topic.num.partitions=3",
    "share.coordinator.state.topic.replication.factor=1",
    "share.coordinator.state.topic.min.isr=1",
];

const GROUP: &str = "g";
const LAG: &str = "ottla_share_group_lag";
const AGE: &str = "ottla_share_group_oldest_unfinished_age_seconds";
const DAY_MS: i64 = 86_400_000;

async fn start_one() -> (TestNode, Client, u16) {
    let mut host = Host::new(SETTINGS);
    let port = open_admin_port(&mut host);
    let node = host.start().await;
    let mut client = node.connect().await;
    wait_for_coordinator(&mut client, GROUP).await;
    (node, client, port)
}

async fn get(port: u16, path: &str) -> String {
    let response = http(port, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n")).await;
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}

fn series(metric: &str, partition: i32) -> String {
    format!("{metric}{{consumergroup=\"{GROUP}\",topic=\"jobs\",partition=\"{partition}\"}}")
}

/// Waits until exactly one of the nodes exports the series, with a value that `is_expected`.
async fn wait_for_series(ports: &[u16], series: &str, is_expected: impl Fn(f64) -> bool) {
    eventually(&format!("one node exports the expected {series}"), async || {
        let mut values = Vec::new();
        for port in ports {
            let page = get(*port, "/metrics").await;
            let found =
                page.lines().filter_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
            values.extend(found.map(|value| value.parse::<f64>().unwrap()));
        }
        matches!(values[..], [value] if is_expected(value))
    })
    .await;
}

async fn wait_for_value(ports: &[u16], series: &str, expected: f64) {
    wait_for_series(ports, series, |value| value == expected).await;
}

/// Waits until a route of the console has this value at a JSON pointer, and no warning.
async fn wait_for_page(port: u16, route: &str, pointer: &str, expected: Value) -> Value {
    wait_for(&format!("{route} has {expected} at {pointer}"), async || {
        let page: Value = serde_json::from_str(&get(port, &format!("/api/{route}")).await).unwrap();
        (page.pointer(pointer) == Some(&expected) && page["warnings"] == json!([])).then_some(page)
    })
    .await
}

/// Sets the start offsets of `jobs`. Returns whether the node did so as the group's coordinator.
async fn set_start_offsets(client: &mut Client, offsets: &[i64]) -> bool {
    let partitions =
        (0..).zip(offsets).map(|(index, offset)| AlterShareGroupOffsetsRequestPartition {
            partition_index: PartitionIndex(index),
            start_offset: Offset(*offset),
        });
    let topic = AlterShareGroupOffsetsRequestTopic {
        topic_name: "jobs".into(),
        partitions: partitions.collect(),
    };
    let request = AlterShareGroupOffsetsRequest { group_id: GROUP.into(), topics: vec![topic] };
    let response = client.call(0, &request).await;
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    response.error_code.is_none() && partitions.all(|it| it.error_code.is_none())
}

/// Opens a share session that acquires records of partition 0, and returns their number.
async fn acquire(client: &mut Client, topic: &Topic) -> i64 {
    let request = ShareFetchRequest {
        group_id: Some(GROUP.into()),
        member_id: Some("m".into()),
        max_wait_ms: 500,
        min_bytes: 1,
        max_records: 100,
        batch_size: 100,
        topics: vec![FetchTopic {
            topic_id: topic.id,
            partitions: vec![FetchPartition {
                partition_index: PartitionIndex(0),
                ..Default::default()
            }],
        }],
        ..Default::default()
    };
    let topics = client.call(2, &request).await.responses;
    let acquired = topics.iter().flat_map(|it| &it.partitions).flat_map(|it| &it.acquired_records);
    acquired.map(|it| it.last_offset.0 - it.first_offset.0 + 1).sum()
}

/// Accepts one record, in the session's request with this epoch.
async fn accept(client: &mut Client, topic: &Topic, share_session_epoch: i32, offset: i64) {
    let partition = AcknowledgePartition {
        partition_index: PartitionIndex(0),
        acknowledgement_batches: vec![AcknowledgementBatch {
            first_offset: Offset(offset),
            last_offset: Offset(offset),
            acknowledge_types: vec![ACKNOWLEDGE_ACCEPT],
        }],
    };
    let request = ShareAcknowledgeRequest {
        group_id: Some(GROUP.into()),
        member_id: Some("m".into()),
        share_session_epoch,
        topics: vec![AcknowledgeTopic { topic_id: topic.id, partitions: vec![partition] }],
        ..Default::default()
    };
    let response = client.call(2, &request).await;
    assert_eq!(response.error_code, ErrorCode::None);
    assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::None);
}

#[tokio::test]
async fn share_group_has_a_lag_and_an_age_with_and_without_consumers() {
    let (node, mut client, port) = start_one().await;
    let topic = client.create_topic("jobs", 2, &[]).await;
    for days in [4, 3, 2, 1] {
        client.append(&topic, batch_at(Timestamp(now().0 - days * DAY_MS), "job")).await;
    }
    eventually("the offsets are set", async || set_start_offsets(&mut client, &[1, 0]).await).await;
    let whole_days = |seconds: f64| (seconds / 86_400.0 + 0.5).floor();
    wait_for_value(&[port], &series(LAG, 0), 3.0).await;
    wait_for_series(&[port], &series(AGE, 0), |age| whole_days(age) == 3.0).await;
    wait_for_value(&[port], &series(LAG, 1), 0.0).await;
    wait_for_value(&[port], &series(AGE, 1), 0.0).await;
    wait_for_value(&[port], r#"ottla_groups{type="share",state="Empty"}"#, 1.0).await;

    let mut heartbeat = ShareGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: "m".into(),
        member_epoch: MemberEpoch(0),
        subscribed_topic_names: Some(vec![topic.name.clone()]),
        ..Default::default()
    };
    eventually("the member has its partitions", async || {
        let response = client.call(1, &heartbeat).await;
        assert_eq!(response.error_code, ErrorCode::None);
        heartbeat.member_epoch = response.member_epoch;
        response.assignment.is_some_and(|it| !it.topic_partitions.is_empty())
    })
    .await;
    eventually("the records are acquired", async || acquire(&mut client, &topic).await == 3).await;
    // The oldest record stays unfinished.
    accept(&mut client, &topic, 1, 2).await;
    wait_for_value(&[port], &series(LAG, 0), 2.0).await;
    wait_for_series(&[port], &series(AGE, 0), |age| whole_days(age) == 3.0).await;
    accept(&mut client, &topic, 2, 1).await;
    wait_for_series(&[port], &series(AGE, 0), |age| whole_days(age) == 1.0).await;
    for (series, value) in [
        (series("ottla_share_partition_unfinished_records", 0).as_str(), 1.0),
        ("ottla_share_sessions", 1.0),
        ("ottla_share_acquired_records_total", 3.0),
        (r#"ottla_share_acknowledged_records_total{type="accept"}"#, 2.0),
    ] {
        wait_for_value(&[port], series, value).await;
    }

    if cfg!(feature = "cli") {
        let key = "errors.deadletterqueue.topic.name";
        change(&mut client, (RESOURCE_GROUP, GROUP), key, Some("dlq.jobs")).await;
        let row =
            &wait_for_page(port, "groups?topic=jobs", "/rows/0/lag", json!("1")).await["rows"][0];
        assert_eq!((&row["protocol"], &row["members"]), (&json!("share"), &json!(1)));
        wait_for_page(port, "group?id=g", "/group/dead_letter_topic", json!("dlq.jobs")).await;
        let row = wait_for("the console has the age", async || {
            let page = wait_for_page(port, "group?id=g", "/group/lag", json!("1")).await;
            page["group"]["age_ms"].is_number().then(|| page["rows"][0].clone())
        })
        .await;
        assert_eq!([&row["committed"], &row["end"], &row["lag"]], ["3", "4", "1"]);
        assert_eq!(whole_days(row["age_ms"].as_f64().unwrap() / 1000.0), 1.0);
        wait_for("the chart has the lag", async || {
            let chart: Value = serde_json::from_str(&get(port, "/api/lag?group=g").await).unwrap();
            (*chart["lag"].as_array()?.last()? == 1).then_some(())
        })
        .await;
        let assignment = json!([["jobs", "0-1"]]);
        wait_for_page(port, "group?id=g&view=members", "/rows/0/assignment/topics", assignment)
            .await;
    }
    node.stop().await;
}

#[tokio::test]
async fn one_broker_exports_each_share_series_and_omits_an_offline_partition() {
    let mut hosts = formatted_hosts(&[
        "offsets.topic.num.partitions=1",
        "share.coordinator.state.topic.num.partitions=3",
    ]);
    let ports: Vec<_> = hosts.iter_mut().map(open_admin_port).collect();
    let mut nodes = start(hosts).await;
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }
    let topic = create_on(&nodes[0], "jobs", &[&[1], &[2], &[3]], &[]).await;
    for (index, node) in (0..).zip(&nodes) {
        produce_until_acknowledged(node, &topic, index, "job").await;
    }
    let find =
        FindCoordinatorRequest { coordinator_keys: vec![GROUP.to_owned()], ..Default::default() };
    eventually("the coordinator sets the offsets", async || {
        let found = nodes[0].connect().await.call(6, &find).await.coordinators.remove(0);
        let Ok(index) = usize::try_from(found.node_id.0 - 1) else { return false };
        set_start_offsets(&mut nodes[index].connect().await, &[0, 0, 0]).await
    })
    .await;
    for index in 0..3 {
        wait_for_series(&ports, &series(LAG, index), |lag| lag >= 1.0).await;
        wait_for_series(&ports, &series(AGE, index), |age| age > 0.0).await;
    }

    let _host = nodes.pop().unwrap().kill().await;
    for index in 0..2 {
        wait_for_series(&ports[..2], &series(AGE, index), |age| age > 0.0).await;
    }
    for port in &ports[..2] {
        assert!(!get(*port, "/metrics").await.contains(&series(LAG, 2)));
    }
}

#[tokio::test]
async fn streams_group_has_a_lag_tasks_and_a_topology() {
    let (node, mut client, port) = start_one().await;
    let topic = client.create_topic("jobs", 2, &[]).await;
    client.create_topic("g-counts-changelog", 2, &[]).await;
    client.append(&topic, batch(&["a", "b", "c"])).await;
    let offset = OffsetCommitRequestPartition {
        partition_index: PartitionIndex(0),
        committed_offset: Offset(1),
        ..Default::default()
    };
    let committed = commit_as_non_member(&mut client, GROUP, &topic, vec![offset]).await;
    assert_eq!(committed.partitions[0].error_code, ErrorCode::None);
    let key = "streams.initial.rebalance.delay.ms";
    change(&mut client, (RESOURCE_GROUP, GROUP), key, Some("0")).await;

    let subtopology = Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: vec![topic.name.clone()],
        state_changelog_topics: vec![TopicInfo {
            name: "g-counts-changelog".into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let member = StreamsGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: "m".into(),
        ..Default::default()
    };
    let mut heartbeat = StreamsGroupHeartbeatRequest {
        member_epoch: MemberEpoch(0),
        rebalance_timeout_ms: 60_000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some("p".to_owned()),
        ..member.clone()
    };
    eventually("the member has its tasks", async || {
        let response = client.call(0, &heartbeat).await;
        assert_eq!(response.error_code, ErrorCode::None, "{:?}", response.error_message);
        heartbeat =
            StreamsGroupHeartbeatRequest { member_epoch: response.member_epoch, ..member.clone() };
        response.active_tasks.is_some_and(|tasks| !tasks.is_empty())
    })
    .await;
    wait_for_value(&[port], &series("kafka_consumergroup_lag", 0), 2.0).await;
    wait_for_value(&[port], r#"ottla_groups{type="streams",state="Stable"}"#, 1.0).await;

    if cfg!(feature = "cli") {
        let row = &wait_for_page(port, "groups", "/rows/0/lag", json!("2")).await["rows"][0];
        assert_eq!((&row["protocol"], &row["members"]), (&json!("streams"), &json!(1)));
        let page = wait_for_page(port, "group?id=g&view=members", "/rows/0/lag", json!("2")).await;
        assert_eq!(page["rows"][0]["tasks"]["active"]["topics"], json!([["0", "0-1"]]));
        let page =
            wait_for_page(port, "group?id=g&view=topology", "/rows/0/sources", json!(["jobs"]))
                .await;
        assert_eq!(page["rows"][0]["changelogs"], json!(["g-counts-changelog"]));
        let error = get(port, "/api/group?id=other").await;
        assert!(error.contains("group other does not exist"), "{error}");
    }
    node.stop().await;
}
