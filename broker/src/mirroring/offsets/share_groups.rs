//! Reads the share groups of a mirror's source (KIP-932). Only their start offsets are visible to a client, so the records
//! that a group has finished above them are delivered again.

use std::collections::BTreeMap;

use client::Connection;
use protocol::{
    ErrorCode, GroupId, Offset, TopicPartition,
    api::{
        describe_configs::RESOURCE_GROUP,
        describe_share_group_offsets::{
            DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
            DescribeShareGroupOffsetsResponseGroup,
        },
        share_group_describe::ShareGroupDescribeRequest,
    },
};

use super::source_groups::{Results, SourceGroup, Topics, refused};
use crate::mirroring::{
    Problem,
    source::{self, failed},
};

pub(super) async fn read(
    coordinator: &Connection,
    groups: Vec<GroupId>,
    topics: &Topics,
    is_final: bool,
) -> Result<Results<SourceGroup>, Problem> {
    let (mut results, mut members) = (Results::new(), BTreeMap::new());
    if groups.is_empty() {
        return Ok(results);
    }
    if is_final {
        let request = ShareGroupDescribeRequest { group_ids: groups.clone(), ..Default::default() };
        for group in coordinator.call(&request).await.map_err(|it| failed(&it))?.groups {
            match group.error_code {
                ErrorCode::None | ErrorCode::GroupIdNotFound if group.members.is_empty() => {}
                // Kafka hides the members if they read a topic that the mirror may not describe.
                ErrorCode::None | ErrorCode::TopicAuthorizationFailed => {
                    let subscribed =
                        group.members.into_iter().flat_map(|it| it.subscribed_topic_names);
                    members.insert(
                        group.group_id,
                        subscribed.filter(|it| topics.contains_key(it)).collect(),
                    );
                }
                error => {
                    _ = results.insert(group.group_id.clone(), Err(refused(&group.group_id, error)))
                }
            }
        }
    }
    let groups = groups
        .into_iter()
        .map(|group_id| DescribeShareGroupOffsetsRequestGroup { group_id, topics: None });
    let request = DescribeShareGroupOffsetsRequest { groups: groups.collect() };
    for group in coordinator.call(&request).await.map_err(|it| failed(&it))?.groups {
        let consumed = members.remove(&group.group_id);
        let read = start_offsets(coordinator, &group, topics).await;
        results.entry(group.group_id).or_insert_with(|| Ok(SourceGroup { consumed, ..read? }));
    }
    Ok(results)
}

async fn start_offsets(
    coordinator: &Connection,
    group: &DescribeShareGroupOffsetsResponseGroup,
    topics: &Topics,
) -> Result<SourceGroup, Problem> {
    let (id, mut unstarted) = (&group.group_id, Vec::new());
    let mut read = SourceGroup { is_share: true, ..SourceGroup::default() };
    if !matches!(group.error_code, ErrorCode::None | ErrorCode::GroupIdNotFound) {
        return Err(refused(id, group.error_code));
    }
    for topic in group.topics.iter().filter(|it| topics.contains_key(&it.topic_name)) {
        for entry in &topic.partitions {
            let at = TopicPartition {
                topic: topic.topic_name.clone(),
                partition: entry.partition_index,
            };
            match entry.error_code {
                ErrorCode::None if entry.start_offset < Offset(0) => unstarted.push(at),
                ErrorCode::None => _ = read.offsets.insert(at, (entry.start_offset, String::new())),
                error => return Err(refused(id, error)),
            }
        }
    }
    // The configs of groups are not copied, so the source's policy becomes an offset. One beyond the
    // end is capped at the high watermark.
    if !unstarted.is_empty() {
        match source::config(
            coordinator,
            (RESOURCE_GROUP, id.to_string()),
            "share.auto.offset.reset",
        )
        .await
        .as_deref()
        {
            Some(policy) => {
                let start = if policy == "latest" { Offset(i64::MAX) } else { Offset(0) };
                read.offsets.extend(unstarted.into_iter().map(|at| (at, (start, String::new()))));
            }
            None => read.unstarted = unstarted.pop(),
        }
    }
    Ok(read)
}
