//! Classic consumer groups over the wire: coordinator lookup, membership and durability of
//! committed offsets.

use std::{ops::Range, path::Path, time::Duration};

use protocol::{
    ErrorCode, GroupId, MemberId, Offset, PartitionIndex, Request,
    api::{
        describe_groups::DescribeGroupsRequest,
        find_coordinator::{FindCoordinatorRequest, KEY_GROUP},
        heartbeat::HeartbeatRequest,
        join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse},
        leave_group::{LeaveGroupRequest, MemberIdentity},
        list_groups::{ListGroupsRequest, ListedGroup},
        metadata::MetadataRequest,
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
            OffsetCommitResponseTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic},
        sync_group::{SyncGroupRequest, SyncGroupRequestAssignment},
    },
};

use crate::{
    client::{Client, Topic},
    cluster::wait_for,
    node::TestNode,
    records::batch,
};

pub(crate) const SINGLE_NODE: &[&str] =
    &["offsets.topic.replication.factor=1", "group.initial.rebalance.delay.ms=0"];

/// Waits until the group has a coordinator that has loaded its `__consumer_offsets` partition.
pub(crate) async fn wait_for_coordinator(client: &mut Client, group: &str) {
    let request = FindCoordinatorRequest {
        key_type: KEY_GROUP,
        coordinator_keys: vec![group.to_owned()],
        ..Default::default()
    };
    for _ in 0..1000 {
        let found = client.call(6, &request).await.coordinators.remove(0);
        if found.error_code.is_none() && fetch(client, group).await.is_ok() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("no coordinator for group {group}");
}

/// Lists the groups. The response is an error until every partition of `__consumer_offsets` is loaded.
pub(crate) async fn list_groups(client: &mut Client) -> Vec<ListedGroup> {
    for _ in 0..1000 {
        let response = client.call(5, &ListGroupsRequest::default()).await;
        if response.error_code != ErrorCode::CoordinatorLoadInProgress {
            assert_eq!(response.error_code, ErrorCode::None);
            return response.groups;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("the group coordinator is still loading");
}

async fn commit(client: &mut Client, group: &str, topic: &Topic, offset: i64) -> ErrorCode {
    commit_partitions(client, group, topic, 0..1, offset).await
}

/// Commits the same offset for each partition.
async fn commit_partitions(
    client: &mut Client,
    group: &str,
    topic: &Topic,
    partitions: Range<i32>,
    offset: i64,
) -> ErrorCode {
    let partition = |index| OffsetCommitRequestPartition {
        partition_index: PartitionIndex(index),
        committed_offset: Offset(offset),
        ..Default::default()
    };
    let partitions = partitions.map(partition).collect();
    commit_as_non_member(client, group, topic, partitions).await.partitions[0].error_code
}

/// Commits offsets without a member id or generation.
pub(crate) async fn commit_as_non_member(
    client: &mut Client,
    group: &str,
    topic: &Topic,
    partitions: Vec<OffsetCommitRequestPartition>,
) -> OffsetCommitResponseTopic {
    let request_topic =
        OffsetCommitRequestTopic { name: topic.name.clone(), partitions, ..Default::default() };
    let request = OffsetCommitRequest {
        group_id: GroupId::from(group),
        topics: vec![request_topic],
        ..Default::default()
    };
    client.call(9, &request).await.topics.remove(0)
}

/// All offsets that a group has committed.
async fn fetch(client: &mut Client, group: &str) -> Result<Vec<i64>, ErrorCode> {
    let request_group =
        OffsetFetchRequestGroup { group_id: GroupId::from(group), ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![request_group], ..Default::default() };
    let found = client.call(9, &request).await.groups.remove(0);
    if !found.error_code.is_none() {
        return Err(found.error_code);
    }
    let partitions = found.topics.into_iter().flat_map(|topic| topic.partitions);
    Ok(partitions.map(|partition| partition.committed_offset.0).collect())
}

#[tokio::test]
async fn committed_offsets_survive_a_crash_and_a_restart() {
    let node = TestNode::start(SINGLE_NODE).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    assert_eq!(fetch(&mut client, "g").await, Ok(vec![]));
    assert_eq!(commit(&mut client, "g", &topic, 7).await, ErrorCode::None);
    assert_eq!(fetch(&mut client, "g").await, Ok(vec![7]));

    let node = node.kill().await.start().await;
    let mut client = node.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    assert_eq!(fetch(&mut client, "g").await, Ok(vec![7]));
    assert_eq!(commit(&mut client, "g", &topic, 8).await, ErrorCode::None);

    let node = node.restart().await;
    let mut client = node.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    assert_eq!(fetch(&mut client, "g").await, Ok(vec![8]));
}

/// Applies `damage` to the offsets view between two starts. The view is derived from the log, so no
/// offset may be lost.
async fn assert_view_is_rebuilt_after(damage: impl FnOnce(&Path)) {
    let node = TestNode::start(SINGLE_NODE).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    assert_eq!(commit(&mut client, "g", &topic, 7).await, ErrorCode::None);
    let host = node.stop().await;
    damage(&host.log_dir().join("groups"));
    let node = host.start().await;
    let mut client = node.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    assert_eq!(fetch(&mut client, "g").await, Ok(vec![7]));
}

#[tokio::test]
async fn lost_view_is_rebuilt_from_the_log() {
    assert_view_is_rebuilt_after(|view| std::fs::remove_dir_all(view).unwrap()).await;
}

#[tokio::test]
async fn corrupt_view_is_rebuilt_from_the_log() {
    assert_view_is_rebuilt_after(|view| std::fs::write(view.join("CURRENT"), "nothing\n").unwrap())
        .await;
}

#[tokio::test]
async fn offsets_log_is_compacted() {
    let settings = [
        SINGLE_NODE,
        &[
            "offsets.topic.num.partitions=1",
            "offsets.topic.segment.bytes=1048576",
            "log.cleaner.backoff.ms=100",
        ],
    ];
    let node = TestNode::start(&settings.concat()).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1000, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    for offset in 1..=1000 {
        let error = commit_partitions(&mut client, "g", &topic, 0..1000, offset).await;
        assert_eq!(error, ErrorCode::None);
    }
    let size = || node.log_size("__consumer_offsets", 0);
    // The cleaner skips the active segment, and waits for a dirty ratio of one half.
    for _ in 0..1000 {
        if size() < 3 * 1_048_576 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(size() < 3 * 1_048_576, "{} bytes are left", size());
    assert_eq!(fetch(&mut client, "g").await, Ok(vec![1000; 1000]));
}

/// Every offset record repeats the group id, so a small request with a long group id and many
/// partitions expands to gigabytes.
#[tokio::test]
async fn commit_that_expands_beyond_the_batch_limit_is_rejected() {
    let node = TestNode::start(SINGLE_NODE).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let group = "g".repeat(30_000);
    wait_for_coordinator(&mut client, &group).await;
    let partition = OffsetCommitRequestPartition {
        partition_index: PartitionIndex(0),
        committed_offset: Offset(1),
        ..Default::default()
    };
    let request_topic = OffsetCommitRequestTopic {
        name: topic.name.clone(),
        partitions: vec![partition; 60_000],
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: group.as_str().into(),
        generation_id_or_member_epoch: -1,
        topics: vec![request_topic],
        ..Default::default()
    };
    let refused = client.call(8, &request).await;
    assert_eq!(refused.topics[0].partitions[0].error_code, ErrorCode::UnknownServerError);
    node.log().wait_for_line(&["max.message.bytes of __consumer_offsets", group.as_str()]).await;
    assert_eq!(commit(&mut client, &group, &topic, 2).await, ErrorCode::None);
}

#[tokio::test]
async fn offsets_topic_is_not_created_with_too_few_brokers() {
    let node = TestNode::start(&["offsets.topic.replication.factor=3"]).await;
    let mut client = node.connect().await;
    let request = FindCoordinatorRequest { key: "g".to_owned(), ..Default::default() };
    let found = client.call(2, &request).await;
    assert_eq!(found.error_code, ErrorCode::CoordinatorNotAvailable);
    assert_eq!(fetch(&mut client, "g").await, Err(ErrorCode::NotCoordinator));
    assert!(!node.host().log_dir().join("__consumer_offsets-0").exists());
}

/// Builds the JoinGroup request of a new consumer.
pub(crate) fn join(group: &str) -> JoinGroupRequest {
    JoinGroupRequest {
        group_id: GroupId::from(group),
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![JoinGroupRequestProtocol {
            name: "range".to_owned(),
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Sends the request at the supported version closest to `max_version`.
async fn call<R: Request>(client: &mut Client, max_version: i16, request: &R) -> R::Response {
    client.call(max_version.clamp(*R::VERSIONS.start(), *R::VERSIONS.end()), request).await
}

#[tokio::test]
async fn member_joins_commits_and_leaves_at_every_version() {
    let node = TestNode::start(SINGLE_NODE).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    for version in 0..=10 {
        let group_id = GroupId::from(format!("g{version}").as_str());
        wait_for_coordinator(&mut client, group_id.as_str()).await;
        let mut request = join(group_id.as_str());
        let mut joined = call(&mut client, version, &request).await;
        if version >= 4 {
            assert_eq!(joined.error_code, ErrorCode::MemberIdRequired);
            request.member_id = joined.member_id;
            joined = call(&mut client, version, &request).await;
        }
        let JoinGroupResponse { error_code, member_id, generation_id, leader, .. } = joined;
        assert_eq!((error_code, &leader), (ErrorCode::None, &member_id), "joined at {version}");

        let assignment = format!("assigned at {version}");
        let synced = call(
            &mut client,
            version,
            &SyncGroupRequest {
                group_id: group_id.clone(),
                generation_id,
                member_id: member_id.clone(),
                assignments: vec![SyncGroupRequestAssignment {
                    member_id: member_id.clone(),
                    assignment: assignment.clone().into(),
                }],
                ..Default::default()
            },
        )
        .await;
        assert_eq!((synced.error_code, synced.assignment), (ErrorCode::None, assignment.into()));
        let heartbeat = HeartbeatRequest {
            group_id: group_id.clone(),
            generation_id,
            member_id: member_id.clone(),
            ..Default::default()
        };
        assert_eq!(call(&mut client, version, &heartbeat).await.error_code, ErrorCode::None);

        let partition = OffsetCommitRequestPartition {
            committed_offset: Offset(version.into()),
            ..Default::default()
        };
        let commit = OffsetCommitRequest {
            group_id: group_id.clone(),
            generation_id_or_member_epoch: generation_id.0,
            member_id: member_id.clone(),
            topics: vec![OffsetCommitRequestTopic {
                name: topic.name.clone(),
                topic_id: topic.id,
                partitions: vec![partition],
            }],
            ..Default::default()
        };
        let committed = call(&mut client, version, &commit).await.topics.remove(0);
        assert_eq!(committed.partitions[0].error_code, ErrorCode::None, "committed at {version}");
        let request_topics = Some(vec![OffsetFetchRequestTopic {
            name: topic.name.clone(),
            topic_id: topic.id,
            partition_indexes: vec![PartitionIndex(0)],
        }]);
        let group = OffsetFetchRequestGroup {
            group_id: group_id.clone(),
            topics: request_topics.clone(),
            ..Default::default()
        };
        let fetch = OffsetFetchRequest {
            group_id: group_id.clone(),
            topics: request_topics,
            groups: vec![group],
            ..Default::default()
        };
        let mut found = call(&mut client, version, &fetch).await;
        let mut topics = match found.groups.pop() {
            Some(group) => group.topics,
            None => found.topics,
        };
        let offset = topics.remove(0).partitions[0].committed_offset;
        assert_eq!(offset, Offset(version.into()), "found at {version}");

        let leave = LeaveGroupRequest {
            group_id,
            member_id: member_id.clone(),
            members: vec![MemberIdentity { member_id, ..Default::default() }],
        };
        let left = call(&mut client, version, &leave).await;
        let errors = left.members.iter().map(|member| member.error_code).chain([left.error_code]);
        assert!(errors.into_iter().all(ErrorCode::is_none), "left at {version}");
    }
}

/// A JoinGroup request that waits out the initial rebalance delay must not hang or delay the
/// shutdown.
#[tokio::test]
async fn pending_join_gets_not_coordinator_on_shutdown() {
    let settings = ["offsets.topic.replication.factor=1", "group.initial.rebalance.delay.ms=60000"];
    let node = TestNode::start(&settings).await;
    let mut client = node.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    let mut request = join("g");
    let JoinGroupResponse { error_code, member_id, .. } = client.call(9, &request).await;
    assert_eq!(error_code, ErrorCode::MemberIdRequired);
    assert_ne!(member_id, MemberId::default());
    request.member_id = member_id;
    let id = client.send(9, &request).await;
    let describe = DescribeGroupsRequest { groups: vec!["g".into()], ..Default::default() };
    wait_for("the request has reached the coordinator", async || {
        node.connect().await.call(5, &describe).await.groups[0].members.pop()
    })
    .await;
    let (response, _site) = tokio::join!(client.receive::<JoinGroupRequest>(9, id), node.stop());
    assert_eq!(response.error_code, ErrorCode::NotCoordinator);
}

#[tokio::test]
async fn clients_cannot_produce_to_the_offsets_topic() {
    let node = TestNode::start(SINGLE_NODE).await;
    let mut client = node.connect().await;
    wait_for_coordinator(&mut client, "g").await;
    let all = client.call(13, &MetadataRequest::default()).await.topics;
    let offsets = all.into_iter().find(|topic| topic.is_internal).unwrap();
    let topic = Topic { name: offsets.name.unwrap(), id: offsets.topic_id };
    let refused = client.produce(&topic, batch(&["value"])).await;
    assert_eq!(refused.error_code, ErrorCode::InvalidTopicException);
}
