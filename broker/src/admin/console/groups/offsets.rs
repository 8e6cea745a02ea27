//! The offsets and the lag of groups: committed offsets, or the start offsets of a share group.

use std::collections::BTreeMap;

use metadata::health;
use protocol::{
    GroupId, Offset, TopicPartition,
    api::{
        describe_share_group_offsets::{
            DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup},
    },
};

use super::ByCoordinator;
use crate::admin::{
    console::{listing::Long, logs::ByPartition, source::Source},
    share_age::{self, Backlog},
};

/// One group's offsets, in topics that exist and that the viewer may describe.
#[derive(Default)]
pub(in crate::admin::console) struct Offsets {
    pub(in crate::admin::console) by_partition: ByPartition,
    /// The lags of a share group, which its coordinator computes.
    share_lags: Option<ByPartition>,
}

impl Offsets {
    /// The partitions whose lag needs an end offset.
    pub(super) fn needs_ends(&self) -> impl Iterator<Item = &TopicPartition> {
        self.by_partition.keys().filter(|_| self.share_lags.is_none())
    }

    pub(in crate::admin::console) fn lag(
        &self,
        at: &TopicPartition,
        ends: &ByPartition,
    ) -> Option<Long> {
        Some(Long(match &self.share_lags {
            Some(lags) => *lags.get(at)?,
            None => health::lag(*self.by_partition.get(at)?, *ends.get(at)?),
        }))
    }

    /// The lag over those of the partitions that have an offset. `None` if none has one.
    pub(super) fn total_lag<'a>(
        &self,
        partitions: impl Iterator<Item = &'a TopicPartition>,
        ends: &ByPartition,
    ) -> Option<Long> {
        let counted = partitions.filter(|at| self.by_partition.contains_key(*at));
        health::total_lag(counted.map(|at| Some(self.lag(at, ends)?.0))).map(Long)
    }

    /// The known ages of a share group's oldest unfinished records, in milliseconds.
    pub(super) async fn ages(&self, source: &Source<'_>, group: &GroupId) -> ByPartition {
        let mut backlogs = Vec::new();
        for (at, &lag) in self.share_lags.iter().flatten() {
            let start_offset = Offset(self.by_partition[at]);
            backlogs.push(Backlog { group: group.clone(), at: at.clone(), start_offset, lag });
        }
        let fetch = |leader, request| async move { source.call(leader, &request).await.ok() };
        let ages = share_age::ages(source.broker, &source.image, &backlogs, fetch).await;
        let known = backlogs.into_iter().zip(ages);
        known.filter_map(|(it, age)| Some((it.at, age?.as_millis().try_into().ok()?))).collect()
    }
}

/// The committed offsets of the groups whose coordinators responded.
pub(super) async fn committed_offsets(
    source: &Source<'_>,
    groups: &ByCoordinator,
) -> BTreeMap<GroupId, Offsets> {
    let mut requests = Vec::new();
    for (coordinator, ids) in groups {
        let groups = ids.iter().map(|id| OffsetFetchRequestGroup {
            group_id: id.clone(),
            topics: None,
            ..Default::default()
        });
        let request = OffsetFetchRequest { groups: groups.collect(), ..Default::default() };
        requests.push((*coordinator, request));
    }
    let mut committed = BTreeMap::new();
    for (coordinator, response) in source.call_each(requests).await {
        for group in response.groups {
            if !source.is_ok(coordinator, "OffsetFetch", group.error_code) {
                continue;
            }
            let mut offsets = ByPartition::new();
            for topic in group.topics {
                // Version 10 has the topic's id in place of its name.
                let topics = source.image.topics();
                let known =
                    topics.by_id(topic.topic_id).or_else(|| topics.get(topic.name.as_str()));
                let Some(known) = known.filter(|it| source.viewer.sees_topic(&it.name)) else {
                    continue;
                };
                for found in topic.partitions.iter().filter(|it| it.committed_offset.0 >= 0) {
                    let (topic, partition) = (known.name.clone(), found.partition_index);
                    offsets.insert(TopicPartition { topic, partition }, found.committed_offset.0);
                }
            }
            committed.insert(group.group_id, Offsets { by_partition: offsets, share_lags: None });
        }
    }
    committed
}

/// The start offsets of the share groups whose coordinators responded for every partition.
pub(super) async fn start_offsets(
    source: &Source<'_>,
    groups: &ByCoordinator,
) -> BTreeMap<GroupId, Offsets> {
    const API: &str = "DescribeShareGroupOffsets";
    let mut requests = Vec::new();
    for (coordinator, ids) in groups {
        let groups = ids
            .iter()
            .map(|id| DescribeShareGroupOffsetsRequestGroup { group_id: id.clone(), topics: None });
        requests
            .push((*coordinator, DescribeShareGroupOffsetsRequest { groups: groups.collect() }));
    }
    let mut started = BTreeMap::new();
    for (coordinator, response) in source.call_each(requests).await {
        for group in response.groups {
            let mut is_complete = source.is_ok(coordinator, API, group.error_code);
            let (mut offsets, mut lags) = (ByPartition::new(), ByPartition::new());
            for topic in group.topics.iter().filter(|it| source.viewer.sees_topic(&it.topic_name)) {
                for found in &topic.partitions {
                    is_complete &= source.is_ok(coordinator, API, found.error_code);
                    if found.start_offset.0 >= 0 {
                        let (topic, partition) = (topic.topic_name.clone(), found.partition_index);
                        let at = TopicPartition { topic, partition };
                        lags.extend((found.lag >= 0).then(|| (at.clone(), found.lag)));
                        offsets.insert(at, found.start_offset.0);
                    }
                }
            }
            if is_complete {
                let offsets = Offsets { by_partition: offsets, share_lags: Some(lags) };
                started.insert(group.group_id, offsets);
            }
        }
    }
    started
}
