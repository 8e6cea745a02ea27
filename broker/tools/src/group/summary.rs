//! The number of members and the total lag of many groups, with a few requests for each broker.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use client::{Cluster, metadata_cache::Topic};
use controller::join::join_all;
use futures_util::future::join;
use metadata::health;
use protocol::{
    BrokerId, ErrorCode, GroupId, TopicName, TopicPartition,
    api::{
        consumer_group_describe::ConsumerGroupDescribeRequest,
        describe_groups::DescribeGroupsRequest,
        describe_share_group_offsets::{
            DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
            DescribeShareGroupOffsetsResponseTopic,
        },
        list_groups::ListGroupsRequest,
        list_offsets::LATEST,
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponseTopic},
        share_group_describe::ShareGroupDescribeRequest,
        streams_group_describe::StreamsGroupDescribeRequest,
    },
};
use tokio::time::timeout;

use crate::best_effort::{BestEffort, Known, Leaders};

const GROUPS_PER_REQUEST_MAX: usize = 500;

/// The first OffsetFetch version that takes several groups (KIP-709).
const BATCHED_FETCH_FROM: i16 = 8;

/// The last OffsetFetch version that has topic names, and not ids.
const FETCH_BY_NAME_MAX: i16 = 9;

/// The values that are known. A group without offsets has no lag.
#[derive(Debug, Default)]
pub(super) struct Summaries {
    pub(super) members: BTreeMap<GroupId, usize>,
    pub(super) lags: BTreeMap<GroupId, i64>,
    committed: Vec<(GroupId, Vec<OffsetFetchResponseTopic>)>,
    /// The share groups of each coordinator.
    sharing: BTreeMap<BrokerId, Vec<GroupId>>,
}

type Topics = BTreeMap<TopicName, Arc<Topic>>;

impl Summaries {
    /// `limit` is the command's timeout.
    pub(super) async fn of(cluster: &Cluster, limit: Duration) -> Self {
        let mut brokers = BestEffort::new(cluster.clone(), limit);
        let ids = cluster.brokers().into_iter().map(|broker| broker.id);
        let parts = join_all(ids.map(|id| Self::of_coordinator(&brokers, id)));
        let (parts, topics) = join(parts, timeout(limit / 2, cluster.all_topics())).await;
        let mut all = Self::default();
        for part in parts {
            all.members.extend(part.members);
            all.sharing.extend(part.sharing);
            all.committed.extend(part.committed);
        }
        let Ok(Ok(topics)) = topics else { return all };
        let topics: Topics = topics.into_iter().map(|it| (it.name.clone(), it)).collect();
        let read = all.committed.iter().flat_map(|(_, committed)| committed);
        let leaders = Leaders::of(read.filter_map(|it| topics.get(&it.name)));
        brokers.restart(cluster);
        let ends = brokers.offsets(&leaders, LATEST).await;
        for (group, committed) in &all.committed {
            all.lags.extend(lag(committed, &topics, &ends).map(|lag| (group.clone(), lag)));
        }
        // Last, because a coordinator asks other brokers for these, and may wait for a dead one.
        let lags = all.sharing.iter().map(|(id, groups)| share_lags(&brokers, *id, groups));
        all.lags.extend(join_all(lags).await.into_iter().flatten());
        all
    }

    /// A broker lists the groups that it coordinates, so no FindCoordinator is needed.
    async fn of_coordinator(brokers: &BestEffort, id: BrokerId) -> Self {
        let mut part = Self::default();
        let Some(listed) = brokers.call(id, &ListGroupsRequest::default()).await else {
            return part;
        };
        let mut active: BTreeMap<String, Vec<GroupId>> = BTreeMap::new();
        let (mut sharing, mut committing) = (Vec::new(), Vec::new());
        for group in listed.groups {
            let kind = group.group_type.to_ascii_lowercase();
            if kind == "share" { &mut sharing } else { &mut committing }
                .push(group.group_id.clone());
            if &*group.group_state == "Empty" {
                part.members.insert(group.group_id, 0);
            } else {
                active.entry(kind).or_default().push(group.group_id);
            }
        }
        for (kind, groups) in &active {
            for groups in groups.chunks(GROUPS_PER_REQUEST_MAX) {
                let counts = count_members(brokers, id, kind, groups.to_vec()).await;
                let known = counts.into_iter().flatten().filter(|(code, ..)| code.is_none());
                part.members.extend(known.map(|(_, group, count)| (group, count)));
            }
        }
        part.fetch_offsets(brokers, id, &committing).await;
        part.sharing.insert(id, sharing);
        part
    }

    async fn fetch_offsets(&mut self, brokers: &BestEffort, id: BrokerId, groups: &[GroupId]) {
        let Some(connection) = brokers.connection(id).await else { return };
        let version = connection.version_of::<OffsetFetchRequest>().unwrap_or_default();
        let is_batched = version >= BATCHED_FETCH_FROM;
        for groups in groups.chunks(if is_batched { GROUPS_PER_REQUEST_MAX } else { 1 }) {
            let all_topics = |group: &GroupId| OffsetFetchRequestGroup {
                group_id: group.clone(),
                topics: None,
                ..Default::default()
            };
            let request = OffsetFetchRequest {
                group_id: groups[0].clone(),
                topics: None,
                groups: groups.iter().map(all_topics).collect(),
                require_stable: false,
            };
            let Some(response) = brokers.call_up_to(id, &request, FETCH_BY_NAME_MAX).await else {
                return;
            };
            let known = response.groups.into_iter().filter(|it| it.error_code.is_none());
            self.committed.extend(known.map(|it| (it.group_id, it.topics)));
            if !is_batched && response.error_code.is_none() {
                self.committed.push((request.group_id, response.topics));
            }
        }
    }
}

async fn share_lags(brokers: &BestEffort, id: BrokerId, groups: &[GroupId]) -> Vec<(GroupId, i64)> {
    let mut lags = Vec::new();
    for groups in groups.chunks(GROUPS_PER_REQUEST_MAX) {
        let all_topics =
            |group_id| DescribeShareGroupOffsetsRequestGroup { group_id, topics: None };
        let groups = groups.iter().cloned().map(all_topics).collect();
        let response = brokers.call_briefly(id, &DescribeShareGroupOffsetsRequest { groups }).await;
        let described = response.into_iter().flat_map(|it| it.groups);
        let known = described.filter(|it| it.error_code.is_none());
        lags.extend(known.filter_map(|it| Some((it.group_id, share_lag(&it.topics)?))));
    }
    lags
}

/// Each group type has its own API.
async fn count_members(
    brokers: &BestEffort,
    id: BrokerId,
    kind: &str,
    group_ids: Vec<GroupId>,
) -> Option<Vec<(ErrorCode, GroupId, usize)>> {
    macro_rules! count {
        ($request:expr) => {{
            let groups = brokers.call(id, &$request).await?.groups.into_iter();
            groups.map(|it| (it.error_code, it.group_id, it.members.len())).collect()
        }};
    }
    Some(match kind {
        "consumer" => count!(ConsumerGroupDescribeRequest { group_ids, ..Default::default() }),
        "share" => count!(ShareGroupDescribeRequest { group_ids, ..Default::default() }),
        "streams" => count!(StreamsGroupDescribeRequest { group_ids, ..Default::default() }),
        _ => count!(DescribeGroupsRequest { groups: group_ids, ..Default::default() }),
    })
}

/// Offsets of deleted topics do not count.
fn lag(committed: &[OffsetFetchResponseTopic], topics: &Topics, ends: &Known) -> Option<i64> {
    let mut lags = Vec::new();
    for topic in committed {
        let Some(existing) = topics.get(&topic.name) else { continue };
        for it in &topic.partitions {
            let at = TopicPartition { topic: topic.name.clone(), partition: it.partition_index };
            if !it.error_code.is_none() {
                lags.push(None);
            } else if it.committed_offset.0 >= 0 && existing.partitions.contains_key(&at.partition)
            {
                lags.push(ends.get(&at).map(|end| health::lag(it.committed_offset.0, *end)));
            }
        }
    }
    health::total_lag(lags)
}

/// A partition has no start offset before the group's first fetch, and does not count.
fn share_lag(topics: &[DescribeShareGroupOffsetsResponseTopic]) -> Option<i64> {
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let started = partitions.filter(|it| it.start_offset.0 >= 0 || !it.error_code.is_none());
    health::total_lag(started.map(|it| (it.error_code.is_none() && it.lag >= 0).then_some(it.lag)))
}
