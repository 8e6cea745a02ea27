//! OffsetFetch, OffsetDelete and DeleteGroups: batched lookups, commit metadata and deletion of
//! committed offsets.

use protocol::{
    ErrorCode, GroupId, LeaderEpoch, Offset, PartitionIndex,
    api::{
        delete_groups::DeleteGroupsRequest,
        offset_commit::OffsetCommitRequestPartition,
        offset_delete::{
            OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
        },
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
            OffsetFetchResponseGroup,
        },
    },
};

use crate::{
    client::{Client, Topic},
    cluster::wait_for,
    groups::{SINGLE_NODE, commit_as_non_member, list_groups, wait_for_coordinator},
    node::TestNode,
    restored_disks::copy,
};

/// Commits the same offset for each partition, with a leader epoch and metadata.
async fn commit(client: &mut Client, group: &str, topic: &Topic, partitions: &[i32], offset: i64) {
    let partition = |index: &i32| OffsetCommitRequestPartition {
        partition_index: PartitionIndex(*index),
        committed_offset: Offset(offset),
        committed_leader_epoch: LeaderEpoch(0),
        committed_metadata: Some(format!("said by {group}")),
    };
    let partitions = partitions.iter().map(partition).collect();
    let results = commit_as_non_member(client, group, topic, partitions).await.partitions;
    assert!(results.iter().all(|partition| partition.error_code.is_none()), "{results:?}");
}

/// Returns each partition's index, committed offset, leader epoch and metadata.
fn committed(group: &OffsetFetchResponseGroup) -> Vec<(i32, i64, i32, &str)> {
    assert_eq!(group.error_code, ErrorCode::None);
    let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
    let rows = partitions.map(|partition| {
        let metadata = partition.metadata.as_deref().unwrap();
        let (offset, epoch) = (partition.committed_offset.0, partition.committed_leader_epoch.0);
        (partition.partition_index.0, offset, epoch, metadata)
    });
    rows.collect()
}

#[tokio::test]
async fn offset_fetch_returns_offsets_and_metadata_of_several_groups() {
    let node = TestNode::start(SINGLE_NODE).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 2, &[]).await;
    for (group, offset) in [("g", 7), ("h", 8)] {
        wait_for_coordinator(&mut client, group).await;
        commit(&mut client, group, &topic, &[1], offset).await;
    }
    let request_group = |group: &str| OffsetFetchRequestGroup {
        group_id: GroupId::from(group),
        topics: Some(vec![OffsetFetchRequestTopic {
            name: topic.name.clone(),
            partition_indexes: vec![PartitionIndex(0), PartitionIndex(1)],
            ..Default::default()
        }]),
        ..Default::default()
    };
    let request = OffsetFetchRequest {
        groups: vec![request_group("g"), request_group("h"), request_group("g")],
        require_stable: true,
        ..Default::default()
    };
    let found = client.call(9, &request).await.groups;
    // A group that is requested twice appears once in the response.
    let names: Vec<_> = found.iter().map(|group| group.group_id.as_str()).collect();
    assert_eq!(names, ["g", "h"]);
    assert_eq!(committed(&found[0]), [(0, -1, -1, ""), (1, 7, 0, "said by g")]);
    assert_eq!(committed(&found[1]), [(0, -1, -1, ""), (1, 8, 0, "said by h")]);
}

#[tokio::test]
async fn group_is_deleted_when_its_tombstones_exceed_one_batch() {
    const PARTITIONS: i32 = 60;
    let node = TestNode::start(&[SINGLE_NODE, &["message.max.bytes=1000"]].concat()).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", PARTITIONS, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    for index in 0..PARTITIONS {
        commit(&mut client, "g", &topic, &[index], 5).await;
    }
    let groups_names = vec![GroupId::from("g")];
    let deleted = client.call(2, &DeleteGroupsRequest { groups_names }).await;
    assert_eq!(deleted.results[0].error_code, ErrorCode::None);
    let all = OffsetFetchRequestGroup { group_id: GroupId::from("g"), ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![all], ..Default::default() };
    assert_eq!(committed(&client.call(9, &request).await.groups[0]), []);
}

#[tokio::test]
async fn offset_delete_removes_only_the_requested_partitions() {
    let node = TestNode::start(SINGLE_NODE).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 3, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    commit(&mut client, "g", &topic, &[0, 1, 2], 5).await;

    let request_topic = |name: &str, partitions: &[i32]| OffsetDeleteRequestTopic {
        name: name.into(),
        partitions: partitions
            .iter()
            .map(|index| OffsetDeleteRequestPartition { partition_index: PartitionIndex(*index) })
            .collect(),
    };
    let request = OffsetDeleteRequest {
        group_id: GroupId::from("g"),
        topics: vec![
            request_topic("t", &[0, 7]),
            request_topic("nobody-created-this", &[0]),
            request_topic("t", &[2]),
        ],
    };
    let deleted = client.call(0, &request).await;
    assert_eq!(deleted.error_code, ErrorCode::None);
    let mut responses = Vec::new();
    for topic in &deleted.topics {
        for partition in &topic.partitions {
            responses.push((
                topic.name.as_str(),
                partition.partition_index.0,
                partition.error_code,
            ));
        }
    }
    responses.sort_unstable_by_key(|(topic, partition, _)| (*topic, *partition));
    let unknown = ErrorCode::UnknownTopicOrPartition;
    let expected =
        [("nobody-created-this", 0, unknown), ("t", 0, ErrorCode::None), ("t", 2, ErrorCode::None)];
    assert_eq!(responses, [&expected[..], &[("t", 7, unknown)]].concat());

    let all = OffsetFetchRequestGroup { group_id: GroupId::from("g"), ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![all], ..Default::default() };
    let remaining = client.call(9, &request).await.groups.remove(0);
    assert_eq!(committed(&remaining), [(1, 5, 0, "said by g")]);
}

#[tokio::test]
async fn restored_view_revives_no_group_whose_tombstones_are_removed() {
    let cleaner = [
        "offsets.topic.num.partitions=1",
        "log.roll.ms=50",
        "log.cleaner.backoff.ms=50",
        "log.cleaner.delete.retention.ms=50",
        "log.cleaner.min.cleanable.ratio=0",
        "replica.high.watermark.checkpoint.interval.ms=50",
    ];
    let node = TestNode::start(&[SINGLE_NODE, &cleaner].concat()).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    wait_for_coordinator(&mut client, "erased").await;
    commit(&mut client, "erased", &topic, &[0], 7).await;
    let node = node.restart().await;
    wait_for_coordinator(&mut node.connect().await, "erased").await;
    let host = node.stop().await;
    let (view, backup) = (host.log_dir().join("groups"), host.log_dir().with_file_name("backup"));
    copy(&view, &backup);

    let node = host.start().await;
    let mut client = node.connect().await;
    wait_for_coordinator(&mut client, "erased").await;
    client.call(2, &DeleteGroupsRequest { groups_names: vec!["erased".into()] }).await;
    wait_for("compaction removes the tombstones", async || {
        // Tombstones go so soon here that even the current view may be rebuilt, and refuse a commit.
        commit_as_non_member(
            &mut client,
            "other",
            &topic,
            vec![OffsetCommitRequestPartition::default()],
        )
        .await;
        let first = node.partition_dir("__consumer_offsets", 0).join(format!("{:020}.log", 0));
        let text = String::from_utf8_lossy(&std::fs::read(first).ok()?).into_owned();
        (text.contains("other") && !text.contains("erased")).then_some(())
    })
    .await;
    let host = node.stop().await;
    copy(&backup, &view);
    let node = host.start().await;
    let mut client = node.connect().await;
    let groups = wait_for("the groups are loaded", async || {
        Some(list_groups(&mut client).await).filter(|it| !it.is_empty())
    })
    .await;
    assert_eq!(Vec::from_iter(groups.iter().map(|it| it.group_id.as_str())), ["other"]);
}
