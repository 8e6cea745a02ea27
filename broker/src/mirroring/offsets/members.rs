//! Finds the groups that have members in a mirror's source, and the topics that those members read.
//!
//! Each type of group has its own describe request, and ListGroups names the type only since Kafka 3.8.
//! So each request gets the groups that the earlier ones did not find. Subscriptions count as well as
//! assignments, which are empty during a rebalance.

use std::collections::{BTreeMap, BTreeSet};

use client::Connection;
use protocol::{
    ErrorCode, GroupId, Request, TopicName, Versioned as _,
    api::{
        consumer_group_describe::{self, ConsumerGroupDescribeRequest},
        describe_groups::{self, DescribeGroupsRequest},
        streams_group_describe::{self, StreamsGroupDescribeRequest},
    },
    consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription},
};

use super::source_groups::refused;
use crate::mirroring::{Problem, source::failed};

/// The state of a group whose members have their assignments.
const STABLE: &str = "Stable";

/// A group in any of the three responses.
#[derive(Debug)]
struct Described {
    group: GroupId,
    error: ErrorCode,
    has_members: bool,
    reads: Reads,
}

/// The topics that a group's members read.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Reads {
    pub(super) topics: BTreeSet<TopicName>,
    /// Whether they read no other. A rebalance, or a subscription that cannot be decoded, may hide some.
    pub(super) is_complete: bool,
}

/// The search among the groups of one coordinator.
#[derive(Debug, Default)]
struct Search {
    not_found: Vec<GroupId>,
    consumed: BTreeMap<GroupId, Reads>,
}

/// Those of `groups` that have members, with the topics that the members read.
pub(super) async fn consumed_topics(
    coordinator: &Connection,
    groups: Vec<GroupId>,
) -> Result<BTreeMap<GroupId, Reads>, Problem> {
    let mut search = Search { not_found: groups, ..Search::default() };
    let request = |groups| DescribeGroupsRequest { groups, ..Default::default() };
    if let Some(response) = search.call(coordinator, request).await? {
        search.add(response.groups.into_iter().map(classic))?;
    }
    let request = |group_ids| ConsumerGroupDescribeRequest { group_ids, ..Default::default() };
    if let Some(response) = search.call(coordinator, request).await? {
        search.add(response.groups.into_iter().map(consumer))?;
    }
    let request = |group_ids| StreamsGroupDescribeRequest { group_ids, ..Default::default() };
    if let Some(response) = search.call(coordinator, request).await? {
        search.add(response.groups.into_iter().map(streams))?;
    }
    Ok(search.consumed)
}

impl Search {
    /// `None` if no group is left, or the source lacks this type of group.
    async fn call<R: Request>(
        &self,
        coordinator: &Connection,
        request: impl FnOnce(Vec<GroupId>) -> R,
    ) -> Result<Option<R::Response>, Problem> {
        if self.not_found.is_empty() || coordinator.version_of::<R>().is_err() {
            return Ok(None);
        }
        let response = coordinator.call(&request(self.not_found.clone())).await;
        response.map(Some).map_err(|error| failed(&error))
    }

    fn add(&mut self, response: impl Iterator<Item = Described>) -> Result<(), Problem> {
        let mut response: BTreeMap<_, _> = response.map(|it| (it.group.clone(), it)).collect();
        for group in std::mem::take(&mut self.not_found) {
            let omitted = || refused(&group, ErrorCode::UnknownServerError);
            let described = response.remove(&group).ok_or_else(omitted)?;
            match described.error {
                ErrorCode::None if !described.has_members => {}
                // Kafka hides the members if they read a topic that the mirror may not describe.
                ErrorCode::None | ErrorCode::TopicAuthorizationFailed => {
                    self.consumed.insert(group, described.reads);
                }
                ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion => {
                    self.not_found.push(group)
                }
                error => return Err(refused(&group, error)),
            }
        }
        Ok(())
    }
}

fn classic(group: describe_groups::DescribedGroup) -> Described {
    let is_consumer = group.protocol_type == "consumer";
    let (mut topics, mut is_complete) =
        (BTreeSet::new(), is_consumer && group.group_state == STABLE);
    for member in group.members.iter().filter(|_| is_consumer) {
        let subscription = ConsumerProtocolSubscription::from_bytes(member.member_metadata.clone());
        let subscribed: Vec<_> = subscription.into_iter().flat_map(|it| it.topics).collect();
        is_complete &= !subscribed.is_empty();
        topics.extend(subscribed);
        let assignment = ConsumerProtocolAssignment::from_bytes(member.member_assignment.clone());
        topics.extend(
            assignment.into_iter().flat_map(|it| it.assigned_partitions).map(|it| it.topic),
        );
    }
    // Before version 6, a missing group or one of another type is `Dead`.
    let is_missing = group.error_code.is_none() && group.group_state == "Dead";
    let error = if is_missing { ErrorCode::GroupIdNotFound } else { group.error_code };
    let reads = Reads { topics, is_complete };
    Described { group: group.group_id, error, has_members: !group.members.is_empty(), reads }
}

fn consumer(group: consumer_group_describe::DescribedGroup) -> Described {
    let (has_members, mut topics) = (!group.members.is_empty(), BTreeSet::new());
    for member in group.members {
        topics.extend(member.subscribed_topic_names);
        let assignments = [member.assignment, member.target_assignment].into_iter();
        topics.extend(assignments.flat_map(|it| it.topic_partitions).map(|it| it.topic_name));
    }
    // In a stable group, the assignments have the topics of every subscribed regular expression.
    let is_complete = group.error_code.is_none() && group.group_state == STABLE;
    let reads = Reads { topics, is_complete };
    Described { group: group.group_id, error: group.error_code, has_members, reads }
}

fn streams(group: streams_group_describe::DescribedGroup) -> Described {
    let (has_members, mut topics) = (!group.members.is_empty(), BTreeSet::new());
    for subtopology in group.topology.and_then(|it| it.subtopologies).unwrap_or_default() {
        topics.extend(subtopology.source_topics);
        topics.extend(subtopology.repartition_source_topics.into_iter().map(|it| it.name));
    }
    // The description lacks the topology's regular expressions.
    let reads = Reads { topics, is_complete: false };
    Described { group: group.group_id, error: group.error_code, has_members, reads }
}

#[cfg(test)]
mod tests {
    use protocol::api::describe_groups::{DescribedGroup, DescribedGroupMember};

    use super::*;

    fn group(name: &str, state: &str, members: Vec<DescribedGroupMember>) -> Described {
        let (group_state, protocol_type) = (state.to_owned(), "consumer".to_owned());
        classic(DescribedGroup {
            group_id: name.into(),
            group_state,
            protocol_type,
            members,
            ..Default::default()
        })
    }

    #[test]
    fn topics_are_complete_only_if_every_member_shows_its_subscription() {
        let subscription =
            ConsumerProtocolSubscription { topics: vec!["orders".into()], ..Default::default() };
        let member_metadata = subscription.to_bytes(0);
        let member = DescribedGroupMember { member_metadata, ..Default::default() };

        assert!(group("g", STABLE, vec![member.clone()]).reads.is_complete);
        assert!(
            !group("g", STABLE, vec![member, DescribedGroupMember::default()]).reads.is_complete
        );
    }

    #[test]
    fn subscription_counts_without_an_assignment_and_a_dead_group_is_searched_further() {
        let subscription =
            ConsumerProtocolSubscription { topics: vec!["orders".into()], ..Default::default() };
        let member = DescribedGroupMember {
            member_metadata: subscription.to_bytes(0),
            ..Default::default()
        };
        let not_found = vec!["active".into(), "empty".into(), "other".into()];
        let mut search = Search { not_found, ..Search::default() };
        let response = [
            group("active", "CompletingRebalance", vec![member]),
            group("empty", "Empty", Vec::new()),
            group("other", "Dead", Vec::new()),
        ];
        search.add(response.into_iter()).unwrap();
        let reads = Reads { topics: BTreeSet::from(["orders".into()]), is_complete: false };
        let expected = BTreeMap::from([("active".into(), reads)]);
        assert_eq!(search.consumed, expected);
        assert_eq!(search.not_found, [GroupId::from("other")]);
        assert!(search.add(std::iter::empty()).is_err(), "an omitted group may have members");
    }
}
