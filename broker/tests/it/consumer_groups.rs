//! The consumer group protocol (KIP-848) over the wire.

use protocol::{
    ErrorCode, GroupId, MemberEpoch, MemberId, PartitionIndex,
    api::{
        consumer_group_describe::{ConsumerGroupDescribeRequest, DescribedGroup},
        consumer_group_heartbeat::{
            ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
        },
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup},
        update_features::{SAFE_DOWNGRADE, UPGRADE},
    },
};

use crate::{
    client::{Client, Topic},
    groups::{SINGLE_NODE, list_groups, wait_for_coordinator},
    node::TestNode,
};

pub(crate) fn join_heartbeat(member_id: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: GroupId::from("g"),
        member_id: MemberId::from(member_id),
        rebalance_timeout_ms: 5_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

/// Builds a follow-up heartbeat that reports no change except the owned partitions.
fn next_heartbeat(
    before: &ConsumerGroupHeartbeatResponse,
    owned: Option<Vec<TopicPartitions>>,
) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: GroupId::from("g"),
        member_id: before.member_id.clone().unwrap(),
        member_epoch: before.member_epoch,
        topic_partitions: owned,
        ..Default::default()
    }
}

fn partitions(response: &ConsumerGroupHeartbeatResponse) -> Option<Vec<i32>> {
    let topics = &response.assignment.as_ref()?.topic_partitions;
    Some(topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.0).collect())
}

fn owned(topic: &Topic, partitions: &[i32]) -> Option<Vec<TopicPartitions>> {
    let partitions = partitions.iter().copied().map(PartitionIndex).collect();
    Some(vec![TopicPartitions { topic_id: topic.id, partitions }])
}

async fn describe(client: &mut Client) -> DescribedGroup {
    let request =
        ConsumerGroupDescribeRequest { group_ids: vec![GroupId::from("g")], ..Default::default() };
    client.call(1, &request).await.groups.remove(0)
}

#[tokio::test]
async fn heartbeats_reconcile_the_assignment() {
    let node = TestNode::start(SINGLE_NODE).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 4, &[]).await;
    wait_for_coordinator(&mut client, "g").await;

    let first = client.call(1, &join_heartbeat("first")).await;
    assert_eq!(first.error_code, ErrorCode::None, "{:?}", first.error_message);
    assert_eq!(partitions(&first), Some(vec![0, 1, 2, 3]));
    // In version 0 the coordinator generates the member id.
    let second = client.call(0, &join_heartbeat("")).await;
    assert_ne!(second.member_id.clone().unwrap(), MemberId::default());
    assert_eq!(partitions(&second), Some(vec![]));

    // The first member owns every partition, and must revoke half of them.
    let all = owned(&topic, &[0, 1, 2, 3]);
    let first = client.call(1, &next_heartbeat(&first, all)).await;
    let kept = partitions(&first).unwrap();
    assert_eq!(kept.len(), 2);
    let first = client.call(1, &next_heartbeat(&first, owned(&topic, &kept))).await;
    let second = client.call(0, &next_heartbeat(&second, None)).await;
    let assigned = partitions(&second).unwrap();
    let mut both = [kept, assigned].concat();
    both.sort_unstable();
    assert_eq!(both, [0, 1, 2, 3]);
    assert_eq!(first.member_epoch, second.member_epoch);

    let described = describe(&mut client).await;
    assert_eq!((described.group_state.as_str(), described.members.len()), ("Stable", 2));
    assert!(described.members.iter().all(|member| member.client_host == "/127.0.0.1"));
    let listed = list_groups(&mut client).await.remove(0);
    assert_eq!((&*listed.group_type, &*listed.group_state), ("consumer", "Stable"));
}

#[tokio::test]
async fn added_partition_is_assigned_in_a_later_heartbeat() {
    let node = TestNode::start(SINGLE_NODE).await;
    let mut client = node.connect().await;
    client.create_topic("t", 1, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    let mut member = client.call(1, &join_heartbeat("first")).await;
    assert_eq!(partitions(&member), Some(vec![0]));
    let more = CreatePartitionsTopic { name: "t".into(), count: 2, assignments: None };
    let request =
        CreatePartitionsRequest { topics: vec![more], timeout_ms: 10_000, ..Default::default() };
    assert_eq!(client.call(3, &request).await.results[0].error_code, ErrorCode::None);
    for _ in 0..1000 {
        member = client.call(1, &next_heartbeat(&member, None)).await;
        if partitions(&member) == Some(vec![0, 1]) {
            return;
        }
    }
    panic!("the new partition was never assigned");
}

#[tokio::test]
async fn offset_fetch_validates_member_id_and_epoch() {
    let node = TestNode::start(SINGLE_NODE).await;
    let mut client = node.connect().await;
    client.create_topic("t", 1, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    let member = client.call(1, &join_heartbeat("first")).await;
    let epoch = member.member_epoch;
    for (name, epoch, expected) in [
        (None, MemberEpoch(-1), ErrorCode::None),
        (Some("first"), epoch, ErrorCode::None),
        (Some("first"), MemberEpoch(epoch.0 + 1), ErrorCode::StaleMemberEpoch),
        (Some("nobody"), epoch, ErrorCode::UnknownMemberId),
    ] {
        let group = OffsetFetchRequestGroup {
            group_id: GroupId::from("g"),
            member_id: name.map(MemberId::from),
            member_epoch: epoch,
            ..Default::default()
        };
        let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
        assert_eq!(client.call(9, &request).await.groups[0].error_code, expected, "{name:?}");
    }
}

#[tokio::test]
async fn consumer_protocol_needs_the_feature_and_the_broker_config() {
    let node = TestNode::start(SINGLE_NODE).await;
    let mut client = node.connect().await;
    client.create_topic("t", 1, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    for (level, upgrade_type, expected) in
        [(0, SAFE_DOWNGRADE, ErrorCode::UnsupportedVersion), (1, UPGRADE, ErrorCode::None)]
    {
        client.set_feature("group.version", level, upgrade_type).await;
        assert_eq!(client.call(1, &join_heartbeat("first")).await.error_code, expected);
    }
    let classic_only = [SINGLE_NODE, &["group.coordinator.rebalance.protocols=classic"]].concat();
    let node = TestNode::start(&classic_only).await;
    let mut client = node.connect().await;
    assert_eq!(
        client.call(1, &join_heartbeat("first")).await.error_code,
        ErrorCode::UnsupportedVersion
    );
}
