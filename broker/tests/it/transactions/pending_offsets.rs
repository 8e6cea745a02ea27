//! What other group requests do while a transaction has an offset pending.

use protocol::{
    ErrorCode, Offset,
    TransactionProtocol::V2,
    api::{
        delete_groups::DeleteGroupsRequest,
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::OffsetFetchRequest,
    },
};

use super::{
    node_with_topic,
    offsets::{fetch_offset, stable_offset},
    producer::{GROUP, Producer},
};
use crate::{client::Topic, node::TestNode};

/// The result of each partition, in an OffsetFetch for all partitions.
async fn fetch_all(node: &TestNode, require_stable: bool) -> Vec<(i64, ErrorCode)> {
    let (group_id, topics) = (GROUP.into(), None);
    let request = OffsetFetchRequest { group_id, topics, require_stable, ..Default::default() };
    let response = node.connect().await.call(7, &request).await;
    assert_eq!(response.error_code, ErrorCode::None);
    let partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
    partitions.map(|partition| (partition.committed_offset.0, partition.error_code)).collect()
}

async fn commit_plain(node: &TestNode, topic: &Topic, offset: i64) {
    let partition =
        OffsetCommitRequestPartition { committed_offset: Offset(offset), ..Default::default() };
    let (name, partitions) = (topic.name.clone(), vec![partition]);
    let request = OffsetCommitRequest {
        group_id: GROUP.into(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic { name, partitions, ..Default::default() }],
        ..Default::default()
    };
    let response = node.connect().await.call(8, &request).await;
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::None);
}

#[tokio::test]
async fn later_plain_commit_outlasts_the_marker() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut producer = Producer::init(&node, "shop", V2).await;
    producer.send_offset(&node, &topic, 10).await;
    assert_eq!(fetch_all(&node, false).await, []);
    assert_eq!(fetch_all(&node, true).await, [(-1, ErrorCode::UnstableOffsetCommit)]);

    commit_plain(&node, &topic, 5).await;
    assert_eq!(fetch_all(&node, false).await, [(5, ErrorCode::None)]);
    assert_eq!(fetch_all(&node, true).await, [(-1, ErrorCode::UnstableOffsetCommit)]);
    producer.end(true).await;
    assert_eq!(stable_offset(&node, &topic).await, 5);
    assert_eq!(fetch_all(&node, true).await, [(5, ErrorCode::None)]);
}

#[tokio::test]
async fn group_with_only_a_pending_offset_can_be_deleted_after_a_restart() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut producer = Producer::init(&node, "shop", V2).await;
    producer.send_offset(&node, &topic, 10).await;
    let node = node.restart().await;
    producer.coordinator = node.connect().await;
    assert_eq!(fetch_offset(&node, &topic, true).await, Err(ErrorCode::UnstableOffsetCommit));

    let request = DeleteGroupsRequest { groups_names: vec![GROUP.into()] };
    let response = node.connect().await.call(2, &request).await;
    assert_eq!(response.results[0].error_code, ErrorCode::None);
    assert_eq!(fetch_offset(&node, &topic, true).await, Ok(-1));
    producer.end(true).await;
    producer.wait_for_state("CompleteCommit").await;
    assert_eq!(fetch_offset(&node, &topic, true).await, Ok(-1));
}
