//! Consumer offsets in transactions (KIP-447).

use protocol::{
    ErrorCode, Message, PartitionIndex,
    TransactionProtocol::V1,
    api::{
        find_coordinator::KEY_GROUP,
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic},
        txn_offset_commit::TxnOffsetCommitRequest,
    },
};

use super::{
    PROTOCOLS, node_with_topic,
    producer::{GROUP, Producer, coordinator},
};
use crate::{client::Topic, cluster::wait_for, node::TestNode};

/// The group's offset for partition 0, or that partition's error.
pub(super) async fn fetch_offset(
    node: &TestNode,
    topic: &Topic,
    require_stable: bool,
) -> Result<i64, ErrorCode> {
    fetch_offset_of(node, GROUP, topic, require_stable).await
}

pub(crate) async fn fetch_offset_of(
    node: &TestNode,
    group: &str,
    topic: &Topic,
    require_stable: bool,
) -> Result<i64, ErrorCode> {
    let (name, partition_indexes) = (topic.name.clone(), vec![PartitionIndex(0)]);
    let topics =
        Some(vec![OffsetFetchRequestTopic { name, partition_indexes, ..Default::default() }]);
    let request =
        OffsetFetchRequest { group_id: group.into(), topics, require_stable, ..Default::default() };
    let response = wait_for("the group's coordinator has loaded", async || {
        let (_, mut client) = coordinator(node, KEY_GROUP, group).await;
        Some(client.call(7, &request).await).filter(|it| it.error_code.is_none())
    })
    .await;
    let partition = &response.topics[0].partitions[0];
    match partition.error_code {
        ErrorCode::None => Ok(partition.committed_offset.0),
        error => Err(error),
    }
}

pub(super) async fn stable_offset(node: &TestNode, topic: &Topic) -> i64 {
    wait_for("no offset is pending", async || fetch_offset(node, topic, true).await.ok()).await
}

#[tokio::test]
async fn offset_is_pending_until_the_marker_also_across_a_restart() {
    for protocol in PROTOCOLS {
        let (node, topic) = node_with_topic(&[]).await;
        let mut producer = Producer::init(&node, "shop", protocol).await;
        producer.send_offset(&node, &topic, 10).await;
        let node = node.restart().await;
        producer.coordinator = node.connect().await;
        assert_eq!(fetch_offset(&node, &topic, true).await, Err(ErrorCode::UnstableOffsetCommit));
        assert_eq!(fetch_offset(&node, &topic, false).await, Ok(-1));
        producer.end(true).await;
        assert_eq!(stable_offset(&node, &topic).await, 10);
        producer.send_offset(&node, &topic, 20).await;
        producer.end(false).await;
        assert_eq!(stable_offset(&node, &topic).await, 10);
    }
}

#[tokio::test]
async fn offset_commits_at_every_version_but_only_inside_a_transaction() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut producer = Producer::init(&node, "shop", V1).await;
    for version in TxnOffsetCommitRequest::VERSIONS {
        let offset = version.into();
        if version < 5 {
            let expected = if version < 4 {
                ErrorCode::InvalidTxnState
            } else {
                ErrorCode::TransactionAbortable
            };
            assert_eq!(producer.commit_offset_at(version, &node, &topic, offset).await, expected);
            assert_eq!(producer.add_offsets_at(version).await, ErrorCode::None);
        }
        assert_eq!(
            producer.commit_offset_at(version, &node, &topic, offset).await,
            ErrorCode::None
        );
        assert_eq!(producer.end_at(version.min(5), true).await, ErrorCode::None);
        assert_eq!(stable_offset(&node, &topic).await, offset);
    }
}
