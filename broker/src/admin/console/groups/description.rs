//! Describes groups of every type at their coordinators, in one form.

use std::collections::BTreeMap;

use client::admin::{GroupDescription, MemberDescription};
use metadata::Feature;
use protocol::{
    BrokerId, ErrorCode, GroupId, TopicPartition,
    api::{
        consumer_group_describe::ConsumerGroupDescribeRequest,
        describe_groups::DescribeGroupsRequest,
        share_group_describe::{self, ShareGroupDescribeRequest},
        streams_group_describe::StreamsGroupDescribeRequest,
    },
};

use super::{ByCoordinator, streams::Streams};
use crate::{admin::console::source::Source, coordinators::share::share_version};

/// A group of any type.
pub(in crate::admin::console) struct Group {
    pub(in crate::admin::console) description: GroupDescription,
    pub(super) kind: Kind,
}

pub(super) enum Kind {
    Classic,
    Consumer,
    Share,
    Streams(Streams),
}

impl Group {
    /// The type, as ListGroups names it.
    pub(super) fn type_name(&self) -> &'static str {
        match self.kind {
            Kind::Classic => "classic",
            Kind::Consumer => "consumer",
            Kind::Share => "share",
            Kind::Streams(_) => "streams",
        }
    }

    pub(in crate::admin::console) fn is_share(&self) -> bool {
        matches!(self.kind, Kind::Share)
    }

    pub(super) fn streams(&self) -> Option<&Streams> {
        match &self.kind {
            Kind::Streams(streams) => Some(streams),
            _ => None,
        }
    }
}

/// Each API describes the groups of one type, and reports the others as not found.
struct Search<'a> {
    source: &'a Source<'a>,
    found: BTreeMap<GroupId, Group>,
    /// The groups for the next API.
    missing: ByCoordinator,
}

/// The groups whose coordinators responded, with `None` for one that does not exist. They have only
/// the topics that the viewer may describe.
pub(super) async fn describe_groups(
    source: &Source<'_>,
    groups: &ByCoordinator,
) -> BTreeMap<GroupId, Option<Group>> {
    let mut search = Search { source, found: BTreeMap::new(), missing: groups.clone() };
    search.classic_groups().await;
    search.consumer_groups().await;
    // Until a feature is enabled, a coordinator may lack its API.
    if share_version(&source.image) > 0 {
        search.share_groups().await;
    }
    if source.image.features().level(Feature::STREAMS_VERSION.name) > 0 {
        search.streams_groups().await;
    }
    let mut described: BTreeMap<_, _> =
        search.missing.into_values().flatten().map(|id| (id, None)).collect();
    for (id, mut group) in search.found {
        for member in group.description.members.values_mut() {
            member.assignment.retain(|at| source.viewer.sees_topic(&at.topic));
        }
        described.insert(id, Some(group));
    }
    described
}

impl Search<'_> {
    async fn classic_groups(&mut self) {
        let requests =
            self.requests(|groups| DescribeGroupsRequest { groups, ..Default::default() });
        for (from, response) in self.source.call_each(requests).await {
            for group in response.groups {
                let is_dead = group.error_code.is_none() && group.group_state == "Dead";
                let code = if is_dead { ErrorCode::GroupIdNotFound } else { group.error_code };
                self.add(from, "DescribeGroups", group.group_id.clone(), code, || Group {
                    description: group.into(),
                    kind: Kind::Classic,
                });
            }
        }
    }

    async fn consumer_groups(&mut self) {
        let requests = self
            .requests(|group_ids| ConsumerGroupDescribeRequest { group_ids, ..Default::default() });
        for (from, response) in self.source.call_each(requests).await {
            for group in response.groups {
                let (id, code) = (group.group_id.clone(), group.error_code);
                self.add(from, "ConsumerGroupDescribe", id, code, || Group {
                    description: group.into(),
                    kind: Kind::Consumer,
                });
            }
        }
    }

    async fn share_groups(&mut self) {
        let requests = self
            .requests(|group_ids| ShareGroupDescribeRequest { group_ids, ..Default::default() });
        for (from, response) in self.source.call_each(requests).await {
            for group in response.groups {
                let (id, code) = (group.group_id.clone(), group.error_code);
                self.add(from, "ShareGroupDescribe", id, code, || share_group(group));
            }
        }
    }

    async fn streams_groups(&mut self) {
        let source = self.source;
        let requests = self
            .requests(|group_ids| StreamsGroupDescribeRequest { group_ids, ..Default::default() });
        for (from, response) in source.call_each(requests).await {
            for group in response.groups {
                let (id, code) = (group.group_id.clone(), group.error_code);
                self.add(from, "StreamsGroupDescribe", id, code, || Streams::group(source, group));
            }
        }
    }

    /// Takes the missing groups, as one request for each coordinator.
    fn requests<R>(&mut self, request: impl Fn(Vec<GroupId>) -> R) -> Vec<(BrokerId, R)> {
        let missing = std::mem::take(&mut self.missing);
        missing.into_iter().map(|(coordinator, ids)| (coordinator, request(ids))).collect()
    }

    fn add(
        &mut self,
        from: BrokerId,
        api: &str,
        id: GroupId,
        code: ErrorCode,
        group: impl FnOnce() -> Group,
    ) {
        // The configuration may disable a type of group, and only a classic group can have an empty id.
        if matches!(
            code,
            ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion | ErrorCode::InvalidGroupId
        ) {
            self.missing.entry(from).or_default().push(id);
        } else if self.source.is_ok(from, api, code) {
            self.found.insert(id, group());
        }
    }
}

fn share_group(group: share_group_describe::DescribedGroup) -> Group {
    let member = |member: share_group_describe::Member| {
        let assignment = member.assignment.topic_partitions.into_iter().flat_map(|topic| {
            let at = move |partition| TopicPartition { topic: topic.topic_name.clone(), partition };
            topic.partitions.into_iter().map(at)
        });
        let description = MemberDescription {
            instance_id: None,
            client_id: member.client_id,
            client_host: member.client_host,
            assignment: assignment.collect(),
        };
        (member.member_id, description)
    };
    let description = GroupDescription {
        state: group.group_state,
        protocol_type: "share".to_owned(),
        assignor: group.assignor_name,
        members: group.members.into_iter().map(member).collect(),
    };
    Group { description, kind: Kind::Share }
}
