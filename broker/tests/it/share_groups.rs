//! Share groups over the wire: sessions, durability, dead letters, offsets and bad input.

mod defaults;

use bytes::Bytes;
use protocol::{
    ErrorCode, MemberEpoch, Offset, PartitionIndex, Timestamp,
    api::{
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
            AlterShareGroupOffsetsRequestTopic,
        },
        delete_groups::DeleteGroupsRequest,
        delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
        describe_configs::{RESOURCE_GROUP, RESOURCE_TOPIC},
        describe_share_group_offsets::{
            DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
        },
        read_share_group_state_summary::{ReadShareGroupStateSummaryRequest, ReadStateSummaryData},
        share_fetch::{
            ACKNOWLEDGE_ACCEPT as ACCEPT, ACKNOWLEDGE_REJECT as REJECT,
            ACKNOWLEDGE_RELEASE as RELEASE, ACQUIRE_MODE_RECORD_LIMIT, AcknowledgementBatch,
            FetchPartition, FetchTopic, PartitionData, ShareFetchRequest, ShareFetchResponse,
        },
        share_group_heartbeat::ShareGroupHeartbeatRequest,
        update_features::SAFE_DOWNGRADE,
    },
    quota::QuotaKey::ConsumerByteRate,
    records::{BatchBuilder, BatchOptions},
};

use crate::{
    client::{Client, Topic},
    cluster::wait_for,
    dynamic_keys::change,
    groups::wait_for_coordinator,
    node::TestNode,
    quotas,
    records::{batch, now, records},
};

const GROUP: &str = "workers";
const NO_BACKOFF: (&str, &str) = ("ottla.share.redelivery.backoff.ms", "0");

const SMALL_TOPICS: [&str; 2] =
    ["offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"];

/// A node with the topic `jobs`, for which the group has state and no member.
async fn queue(settings: &[&str], group: &[(&str, &str)]) -> (TestNode, Client, Topic) {
    queue_on(TestNode::start(&[&SMALL_TOPICS, settings].concat()).await, group).await
}

async fn queue_on(node: TestNode, group: &[(&str, &str)]) -> (TestNode, Client, Topic) {
    let mut client = node.connect().await;
    let topic = client.create_topic("jobs", 1, &[]).await;
    wait_for_coordinator(&mut client, GROUP).await;
    for (key, value) in group {
        change(&mut client, (RESOURCE_GROUP, GROUP), key, Some(value)).await;
    }
    join_and_leave(&mut client).await;
    (node, client, topic)
}

fn join() -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: "first".into(),
        subscribed_topic_names: Some(vec!["jobs".into()]),
        ..Default::default()
    }
}

async fn join_and_leave(client: &mut Client) {
    wait_for("the member has an assignment", async || {
        client.call(1, &join()).await.assignment.filter(|it| !it.topic_partitions.is_empty())
    })
    .await;
    let leave = ShareGroupHeartbeatRequest { member_epoch: MemberEpoch(-1), ..join() };
    assert_eq!(client.call(1, &leave).await.error_code, ErrorCode::None);
}

/// An acknowledged or acquired range: its first and last offset, and its type or delivery count.
type Range<T> = (i64, i64, T);

/// A share session on its own connection.
struct Session {
    client: Client,
    request: ShareFetchRequest,
}

impl Session {
    async fn new(node: &TestNode, topic: &Topic, member: &str) -> Self {
        let request = ShareFetchRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(member.into()),
            max_records: 100,
            batch_size: 100,
            share_acquire_mode: ACQUIRE_MODE_RECORD_LIMIT,
            topics: vec![FetchTopic {
                topic_id: topic.id,
                partitions: vec![FetchPartition::default()],
            }],
            ..Default::default()
        };
        Self { client: node.connect().await, request }
    }

    async fn call(&mut self, acknowledged: &[Range<i8>]) -> ShareFetchResponse {
        let batch = |&(first, last, kind): &Range<i8>| AcknowledgementBatch {
            first_offset: Offset(first),
            last_offset: Offset(last),
            acknowledge_types: vec![kind],
        };
        self.request.topics[0].partitions[0].acknowledgement_batches =
            acknowledged.iter().map(batch).collect();
        let response = self.client.call(2, &self.request).await;
        self.request.share_session_epoch += i32::from(response.error_code.is_none());
        response
    }

    async fn partition(&mut self, acknowledged: &[Range<i8>]) -> PartitionData {
        let mut response = self.call(acknowledged).await;
        assert_eq!(response.error_code, ErrorCode::None, "{:?}", response.error_message);
        response.responses.remove(0).partitions.remove(0)
    }

    /// Acknowledges and fetches, which must both succeed.
    async fn fetch(&mut self, acknowledged: &[Range<i8>]) -> Vec<Range<i16>> {
        let data = self.partition(acknowledged).await;
        assert_eq!(
            (data.error_code, data.acknowledge_error_code),
            (ErrorCode::None, ErrorCode::None)
        );
        let acquired = data.acquired_records.iter();
        acquired.map(|it| (it.first_offset.0, it.last_offset.0, it.delivery_count)).collect()
    }

    /// Fetches until there are records. A share-partition may be reloaded meanwhile.
    async fn wait_for_records(&mut self) -> Vec<Range<i16>> {
        let data = wait_for("records are acquired", async || {
            Some(self.partition(&[]).await.acquired_records).filter(|it| !it.is_empty())
        });
        data.await
            .iter()
            .map(|it| (it.first_offset.0, it.last_offset.0, it.delivery_count))
            .collect()
    }
}

/// Waits until the group has this start offset and lag.
async fn wait_for_position(client: &mut Client, expected: (i64, i64)) {
    let group = DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics: None };
    let request = DescribeShareGroupOffsetsRequest { groups: vec![group] };
    wait_for(&format!("the start offset and the lag are {expected:?}"), async || {
        let partition =
            client.call(1, &request).await.groups.pop()?.topics.pop()?.partitions.pop()?;
        ((partition.start_offset.0, partition.lag) == expected).then_some(())
    })
    .await;
}

async fn alter(client: &mut Client, topic: &Topic, offset: i64) -> ErrorCode {
    let partition_index = PartitionIndex(0);
    let partitions = vec![AlterShareGroupOffsetsRequestPartition {
        partition_index,
        start_offset: Offset(offset),
    }];
    let topics =
        vec![AlterShareGroupOffsetsRequestTopic { topic_name: topic.name.clone(), partitions }];
    let response =
        client.call(0, &AlterShareGroupOffsetsRequest { group_id: GROUP.into(), topics }).await;
    response.responses.first().map_or(response.error_code, |topic| topic.partitions[0].error_code)
}

#[tokio::test]
async fn confirmed_acknowledgements_and_delivery_counts_survive_a_crash() {
    let (node, mut client, topic) = queue(&[], &[NO_BACKOFF]).await;
    client.append(&topic, batch(&["a", "b", "c", "d"])).await;
    let mut session = Session::new(&node, &topic, "one").await;
    assert_eq!(session.fetch(&[]).await, [(0, 3, 1)]);
    assert_eq!(
        session.fetch(&[(0, 0, ACCEPT), (1, 1, RELEASE), (3, 3, REJECT)]).await,
        [(1, 1, 2)]
    );
    wait_for_position(&mut client, (1, 2)).await;

    let node = node.kill().await.start().await;
    let mut session = Session::new(&node, &topic, "two").await;
    assert_eq!(session.wait_for_records().await, [(1, 1, 2), (2, 2, 1)]);
}

#[tokio::test]
async fn idle_consumer_that_reconnects_under_latest_skips_no_record() {
    let (node, mut client, topic) =
        queue(&["ottla.group.share.auto.offset.reset=latest"], &[]).await;
    client.append(&topic, batch(&["before"])).await;
    assert_eq!(Session::new(&node, &topic, "one").await.fetch(&[]).await, []);
    let node = node.kill().await.start().await;
    let mut client = node.connect().await;
    wait_for_position(&mut client, (1, 0)).await;
    client.append(&topic, batch(&["while away"])).await;
    assert_eq!(Session::new(&node, &topic, "one").await.wait_for_records().await, [(1, 1, 1)]);
}

#[tokio::test]
async fn closed_connection_releases_its_records_to_a_waiting_fetch() {
    let (node, mut client, topic) = queue(&[], &[]).await;
    client.append(&topic, batch(&["a"])).await;
    let mut first = Session::new(&node, &topic, "one").await;
    assert_eq!(first.fetch(&[]).await, [(0, 0, 1)]);
    let mut second = Session::new(&node, &topic, "two").await;
    // Longer than the client's timeout, so only a wakeup ends it.
    second.request.max_wait_ms = 600_000;
    let (acquired, ()) = tokio::join!(second.fetch(&[]), async { drop(first) });
    assert_eq!(acquired, [(0, 0, 2)]);
}

#[tokio::test]
async fn fetch_waits_for_min_bytes() {
    let (node, mut client, topic) = queue(&[], &[]).await;
    client.append(&topic, batch(&["small"])).await;
    let mut session = Session::new(&node, &topic, "one").await;
    (session.request.min_bytes, session.request.max_wait_ms) = (1000, 600_000);
    let large = "x".repeat(1000);
    let (acquired, _) = tokio::join!(session.fetch(&[]), client.append(&topic, batch(&[&large])));
    assert_eq!(acquired, [(0, 1, 1)]);
}

#[tokio::test]
async fn rejected_record_stays_unfinished_until_its_dead_letter_is_written_with_its_headers() {
    let dead_letters = [
        ("errors.deadletterqueue.topic.name", "dlq.jobs"),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ];
    let (node, mut client, topic) = queue(&[], &dead_letters).await;
    let (mut builder, created_at) = (BatchBuilder::new(), Timestamp(now().0 - 5000));
    builder.append(
        created_at,
        Some(b"key"),
        Some(b"bad"),
        &[("trace".to_owned(), Some(Bytes::from("7")))],
    );
    builder.append(created_at, None, Some(b"good"), &[]);
    client.append(&topic, builder.finish(&BatchOptions::default())).await;
    let mut session = Session::new(&node, &topic, "one").await;
    session.fetch(&[]).await;
    assert_eq!(session.fetch(&[(0, 0, REJECT), (1, 1, ACCEPT)]).await, []);
    let dead = client.create_topic("dlq.jobs", 1, &[]).await;
    wait_for_position(&mut client, (0, 1)).await;

    let consent = "errors.deadletterqueue.group.enable";
    change(&mut client, (RESOURCE_TOPIC, "dlq.jobs"), consent, Some("true")).await;
    wait_for_position(&mut client, (2, 0)).await;
    let copies = records(client.fetch(&dead, 0).await.records.as_ref());
    assert_eq!((copies.len(), copies[0].value.as_deref()), (1, Some(&b"bad"[..])));
    assert!(copies[0].timestamp.0 >= created_at.0 + 5000);
    let header = |(name, value): &(String, Option<Bytes>)| {
        format!("{name}={}", String::from_utf8_lossy(value.as_deref().unwrap()))
    };
    let expected = [
        "trace=7",
        "__dlq.errors.topic=jobs",
        "__dlq.errors.partition=0",
        "__dlq.errors.offset=0",
        "__dlq.errors.group=workers",
        "__dlq.errors.delivery.count=1",
        "__dlq.errors.message=Offset rejected by client.",
        &format!("__dlq.errors.timestamp={created_at}"),
    ];
    assert_eq!(Vec::from_iter(copies[0].headers.iter().map(header)), expected);
}

#[tokio::test]
async fn altered_offsets_reach_a_leader_that_still_has_the_old_state() {
    let (node, mut client, topic) = queue(&[], &[]).await;
    client.append(&topic, batch(&["a", "b", "c"])).await;
    let mut lingering = Session::new(&node, &topic, "one").await;
    lingering.fetch(&[]).await;
    lingering.fetch(&[(0, 2, ACCEPT)]).await;
    assert_eq!(alter(&mut client, &topic, 4).await, ErrorCode::OffsetOutOfRange);
    assert_eq!(alter(&mut client, &topic, 1).await, ErrorCode::None);
    assert_eq!(Session::new(&node, &topic, "two").await.wait_for_records().await, [(1, 2, 1)]);

    let delete = DeleteGroupsRequest { groups_names: vec![GROUP.into()] };
    assert_eq!(client.call(2, &delete).await.results[0].error_code, ErrorCode::None);
    join_and_leave(&mut client).await;
    assert_eq!(Session::new(&node, &topic, "three").await.wait_for_records().await, [(0, 2, 1)]);
}

#[tokio::test]
async fn deleted_records_leave_the_lag_and_are_not_delivered() {
    let (node, mut client, topic) = queue(&[], &[]).await;
    client.append(&topic, batch(&["a", "b", "c"])).await;
    assert_eq!(alter(&mut client, &topic, 0).await, ErrorCode::None);
    wait_for_position(&mut client, (0, 3)).await;
    let partitions =
        vec![DeleteRecordsPartition { partition_index: PartitionIndex(0), offset: Offset(2) }];
    let topics = vec![DeleteRecordsTopic { name: topic.name.clone(), partitions }];
    client.call(2, &DeleteRecordsRequest { topics, timeout_ms: 10_000 }).await;
    wait_for_position(&mut client, (2, 1)).await;
    assert_eq!(Session::new(&node, &topic, "one").await.fetch(&[]).await, [(2, 2, 1)]);
    node.log().wait_for_line(&["deleted before a share group had finished", "count=2"]).await;
}

#[tokio::test]
async fn state_is_deleted_when_its_topic_is_purged() {
    let (_node, mut client, topic) = queue(&[], &[]).await;
    assert_eq!(alter(&mut client, &topic, 0).await, ErrorCode::None);
    let topics =
        vec![ReadStateSummaryData { topic_id: topic.id, partitions: vec![Default::default()] }];
    let request = ReadShareGroupStateSummaryRequest { group_id: GROUP.into(), topics };
    let start_offset = async |client: &mut Client| {
        let summary = client.call(1, &request).await.results.remove(0).partitions.remove(0);
        assert_eq!(summary.error_code, ErrorCode::None);
        summary.start_offset
    };
    assert_eq!(start_offset(&mut client).await, Offset(0));
    crate::topics::purge(&mut client, &topic).await;
    wait_for("the state is deleted", async || {
        (start_offset(&mut client).await == Offset(-1)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn throttled_fetch_costs_no_record_an_attempt() {
    let (node, mut client, topic) = queue(&["quota.window.num=100"], &[]).await;
    for _ in 0..2 {
        client.append(&topic, batch(&[&"x".repeat(100_000)])).await;
    }
    quotas::set(&node, &quotas::this_client(), ConsumerByteRate, Some(10.0)).await;
    let mut session = Session::new(&node, &topic, "one").await;
    assert_eq!(session.fetch(&[]).await, [(0, 0, 1)]);
    let throttled = session.call(&[(0, 0, ACCEPT)]).await;
    let partition = &throttled.responses[0].partitions[0];
    assert!(throttled.throttle_time_ms > 0 && partition.acquired_records.is_empty());
    assert_eq!(partition.acknowledge_error_code, ErrorCode::None);
    quotas::set(&node, &quotas::this_client(), ConsumerByteRate, None).await;
    assert_eq!(session.fetch(&[]).await, [(1, 1, 1)]);
}

#[tokio::test]
async fn bad_sessions_and_acknowledgements_get_kafkas_errors() {
    let (node, mut client, topic) = queue(&["group.share.max.share.sessions=2"], &[]).await;
    client.append(&topic, batch(&["a", "b", "c"])).await;
    let (mut one, mut two) =
        (Session::new(&node, &topic, "one").await, Session::new(&node, &topic, "two").await);
    assert_eq!(one.call(&[(0, 0, ACCEPT)]).await.error_code, ErrorCode::InvalidRequest);
    assert_eq!(one.fetch(&[]).await, [(0, 2, 1)]);
    two.fetch(&[]).await;
    let foreign = two.partition(&[(0, 0, ACCEPT)]).await;
    assert_eq!(foreign.acknowledge_error_code, ErrorCode::InvalidRecordState);
    let invalid: [&[Range<i8>]; 4] = [
        &[(0, 1, ACCEPT), (1, 2, ACCEPT)],
        &[(2, 0, ACCEPT)],
        &[(0, i64::MAX, ACCEPT)],
        &[(0, 0, 4)],
    ];
    for ranges in invalid {
        let error = one.partition(ranges).await.acknowledge_error_code;
        assert_eq!(error, ErrorCode::InvalidRequest, "{ranges:?}");
    }
    two.request.share_session_epoch -= 1;
    assert_eq!(two.call(&[]).await.error_code, ErrorCode::InvalidShareSessionEpoch);

    let mut three = Session::new(&node, &topic, "three").await;
    assert_eq!(three.call(&[]).await.error_code, ErrorCode::ShareSessionLimitReached);
    three.request.share_session_epoch = 1;
    assert_eq!(three.call(&[]).await.error_code, ErrorCode::ShareSessionNotFound);
    one.request.share_session_epoch = -1;
    assert_eq!(one.fetch(&[(0, 1, ACCEPT)]).await, []);
    (three.request.share_session_epoch, three.request.group_id) = (0, Some("unknown".into()));
    assert_eq!(three.partition(&[]).await.error_code, ErrorCode::UnknownServerError);
    two.request.share_session_epoch += 1;
    assert_eq!(two.wait_for_records().await, [(2, 2, 2)]);
}

#[tokio::test]
async fn share_version_0_refuses_share_groups_and_names_the_remedy() {
    let (node, mut client, topic) = queue(&[], &[]).await;
    client.set_feature("share.version", 0, SAFE_DOWNGRADE).await;
    let refused = wait_for("share groups are disabled", async || {
        Some(client.call(1, &join()).await)
            .filter(|it| it.error_code == ErrorCode::UnsupportedVersion)
    });
    assert!(refused.await.error_message.unwrap().contains("ottla cluster upgrade"));
    let fetched = Session::new(&node, &topic, "one").await.call(&[]).await;
    assert_eq!(fetched.error_code, ErrorCode::UnsupportedVersion);
}
