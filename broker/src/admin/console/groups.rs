//! `/api/groups` and `/api/group`: consumer groups, their members and their lag.

use std::collections::{BTreeMap, BTreeSet};

use client::admin::GroupDescription;
use protocol::{
    BrokerId, ErrorCode, GroupId, TopicPartition,
    api::{
        consumer_group_describe::ConsumerGroupDescribeRequest,
        describe_groups::DescribeGroupsRequest,
        list_groups::ListGroupsRequest,
        list_offsets::LATEST,
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup},
    },
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    error::ApiError,
    listing::{Listing, Long, PartitionSet},
    logs::{ByPartition, Logs, READ_UNCOMMITTED},
    query::Query,
    source::Source,
};
use crate::{
    coordinators::group::{OFFSETS_TOPIC, partition_for},
    security::{Operation, Resource},
};

/// The limit on the groups whose members and offsets one request fetches.
const DESCRIBED_MAX: usize = 5_000;

type ByCoordinator = BTreeMap<BrokerId, Vec<GroupId>>;

#[derive(Serialize)]
struct GroupRow {
    id: String,
    state: String,
    /// `classic` or `consumer` (KIP-848).
    protocol: String,
    coordinator: i32,
    members: Option<usize>,
    /// The partitions with a committed offset.
    partitions: Option<PartitionSet>,
    lag: Option<Long>,
}

#[derive(Serialize)]
struct OffsetRow<'a> {
    topic: &'a str,
    partition: i32,
    committed: Option<Long>,
    end: Option<Long>,
    lag: Option<Long>,
    member: Option<&'a str>,
    client_id: Option<&'a str>,
}

#[derive(Serialize)]
struct MemberRow<'a> {
    id: &'a str,
    instance_id: Option<&'a str>,
    client_id: &'a str,
    host: &'a str,
    assignment: PartitionSet,
    lag: Option<Long>,
}

/// With `topic`, lists only the groups that have offsets in that topic, and their lag in it.
pub(super) async fn list(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let listing = Listing::parse(query, &["id", "state", "members", "lag"])?;
    let show = query.choice("show", &["all", "active", "empty"])?;
    let topic = query.text("topic");
    let mut requests = Vec::new();
    for coordinator in source.coordinators(OFFSETS_TOPIC) {
        requests.push((coordinator, ListGroupsRequest::default()));
    }
    // While a coordinator moves, two brokers may list a group.
    let mut by_id = BTreeMap::new();
    for (coordinator, response) in source.call_each(requests).await {
        source.is_ok(coordinator, "ListGroups", response.error_code);
        for group in response.groups {
            let is_shown = show == "all" || (show == "empty") == (&*group.group_state == "Empty");
            let id = group.group_id.as_str();
            // As in ListGroups, Describe on the cluster lists every group, without its details.
            let may_list = source.viewer.sees_cluster() || source.viewer.sees_group(id);
            if may_list && is_shown && listing.matches(id) {
                let row = GroupRow {
                    id: group.group_id.to_string(),
                    state: group.group_state.to_string(),
                    protocol: group.group_type.to_lowercase(),
                    coordinator: coordinator.0,
                    members: None,
                    partitions: None,
                    lag: None,
                };
                by_id.insert(group.group_id, row);
            }
        }
    }
    let mut rows: Vec<_> = by_id.into_values().collect();
    let describes_all = topic.is_some() || matches!(listing.sort, "members" | "lag");
    if describes_all {
        if rows.len() > DESCRIBED_MAX {
            return Err(ApiError::bad_request(format!(
                "this view compares at most {DESCRIBED_MAX} groups, and {} match: filter them by id",
                rows.len()
            )));
        }
        add_details(source, &mut rows, topic).await;
    }
    if topic.is_some() {
        rows.retain(|row| row.partitions.as_ref().is_some_and(|it| it.count > 0));
    }
    let mut page = listing.page(rows, |a, b| match listing.sort {
        "state" => a.state.cmp(&b.state),
        "members" => a.members.cmp(&b.members),
        "lag" => a.lag.cmp(&b.lag),
        _ => a.id.cmp(&b.id),
    });
    if !describes_all {
        add_details(source, &mut page.rows, None).await;
    }
    Ok(json!(page))
}

async fn add_details(source: &Source<'_>, rows: &mut [GroupRow], topic: Option<&str>) {
    let mut groups = ByCoordinator::new();
    for row in rows.iter().filter(|row| source.viewer.sees_group(&row.id)) {
        groups.entry(BrokerId(row.coordinator)).or_default().push(row.id.as_str().into());
    }
    let (described, mut committed) =
        tokio::join!(describe_groups(source, &groups), committed_offsets(source, &groups));
    for offsets in committed.values_mut() {
        offsets.retain(|at, _| topic.is_none_or(|topic| at.topic.as_str() == topic));
    }
    let partitions: BTreeSet<_> = committed.values().flat_map(BTreeMap::keys).cloned().collect();
    let ends = Logs::new(source, partitions).offsets(LATEST, READ_UNCOMMITTED).await;
    for row in rows {
        let group = described.get(row.id.as_str()).and_then(Option::as_ref);
        row.members = group.map(|group| group.members.len());
        if let Some(offsets) = committed.get(row.id.as_str()) {
            row.partitions = Some(PartitionSet::new(offsets.keys().cloned()));
            row.lag = total_lag(offsets.keys(), offsets, &ends);
        }
    }
}

/// One group, with a page of its offsets, or of its members with `view=members`.
pub(super) async fn describe(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let shows_members = query.choice("view", &["offsets", "members"])? == "members";
    let listing = match shows_members {
        true => Listing::parse(query, &["client", "partitions", "lag"])?,
        false => Listing::parse(query, &["partition", "client", "lag"])?,
    };
    let id = GroupId::from(query.required("id")?);
    source.require(Operation::Describe, Resource::Group(id.as_str()))?;
    let missing = || ApiError::not_found(format!("group {id} does not exist"));
    let shard = partition_for(&source.image, &id).ok_or_else(missing)?;
    let coordinator = source.leader(&shard).ok_or_else(|| {
        ApiError::unavailable(format!("the group has no coordinator: {shard} is offline"))
    })?;
    let groups = ByCoordinator::from([(coordinator, vec![id.clone()])]);
    let (mut described, mut committed) =
        tokio::join!(describe_groups(source, &groups), committed_offsets(source, &groups));
    let unavailable = || {
        let cause = "is unreachable or still loading";
        ApiError::unavailable(format!("the group's coordinator, broker {coordinator}, {cause}"))
    };
    let group = described.remove(&id).ok_or_else(unavailable)?.ok_or_else(missing)?;
    let committed = committed.remove(&id).ok_or_else(unavailable)?;
    let mut partitions: BTreeSet<_> = committed.keys().cloned().collect();
    for member in group.members.values() {
        partitions.extend(member.assignment.iter().cloned());
    }
    let ends = Logs::new(source, partitions.clone()).offsets(LATEST, READ_UNCOMMITTED).await;
    let mut body = match shows_members {
        true => members_page(&listing, &group, &committed, &ends),
        false => offsets_page(&listing, &group, &partitions, &committed, &ends),
    };
    body["group"] = json!({
        "id": id.as_str(),
        "state": group.state,
        "protocol_type": group.protocol_type,
        "assignor": group.assignor,
        "coordinator": coordinator.0,
        "members": group.members.len(),
        "partitions": partitions.len(),
        "lag": total_lag(committed.keys(), &committed, &ends),
    });
    Ok(body)
}

fn offsets_page(
    listing: &Listing,
    group: &GroupDescription,
    partitions: &BTreeSet<TopicPartition>,
    committed: &ByPartition,
    ends: &ByPartition,
) -> Value {
    let mut owners = BTreeMap::new();
    for (id, member) in &group.members {
        owners.extend(member.assignment.iter().map(|at| (at, (id, member))));
    }
    let mut rows = Vec::new();
    for at in partitions.iter().filter(|at| listing.matches(&at.to_string())) {
        let owner = owners.get(at).copied();
        rows.push(OffsetRow {
            topic: at.topic.as_str(),
            partition: at.partition.0,
            committed: committed.get(at).copied().map(Long),
            end: ends.get(at).copied().map(Long),
            lag: lag(at, committed, ends),
            member: owner.map(|(id, _)| id.as_str()),
            client_id: owner.map(|(_, member)| member.client_id.as_str()),
        });
    }
    json!(listing.page(rows, |a, b| match listing.sort {
        "client" => a.client_id.cmp(&b.client_id),
        "lag" => a.lag.cmp(&b.lag),
        _ => (a.topic, a.partition).cmp(&(b.topic, b.partition)),
    }))
}

fn members_page(
    listing: &Listing,
    group: &GroupDescription,
    committed: &ByPartition,
    ends: &ByPartition,
) -> Value {
    let mut rows = Vec::new();
    for (id, member) in &group.members {
        let texts = [id.as_str(), &member.client_id, &member.client_host];
        if texts.iter().any(|text| listing.matches(text)) {
            rows.push(MemberRow {
                id: id.as_str(),
                instance_id: member.instance_id.as_ref().map(|id| id.as_str()),
                client_id: &member.client_id,
                host: &member.client_host,
                assignment: PartitionSet::new(member.assignment.iter().cloned()),
                lag: total_lag(member.assignment.iter(), committed, ends),
            });
        }
    }
    json!(listing.page(rows, |a, b| match listing.sort {
        "partitions" => a.assignment.count.cmp(&b.assignment.count),
        "lag" => a.lag.cmp(&b.lag),
        _ => a.client_id.cmp(b.client_id),
    }))
}

fn lag(at: &TopicPartition, committed: &ByPartition, ends: &ByPartition) -> Option<Long> {
    Some(Long(ends.get(at)?.saturating_sub(*committed.get(at)?).max(0)))
}

/// The lag over those of the partitions that have a committed offset. `None` if none has one.
fn total_lag<'a>(
    partitions: impl Iterator<Item = &'a TopicPartition>,
    committed: &ByPartition,
    ends: &ByPartition,
) -> Option<Long> {
    let mut counted = partitions.filter(|at| committed.contains_key(*at)).peekable();
    counted.peek()?;
    Long::total(counted.map(|at| lag(at, committed, ends)))
}

/// The groups whose coordinators responded, with `None` for one that does not exist. The
/// assignments have only the topics that the viewer may describe.
async fn describe_groups(
    source: &Source<'_>,
    groups: &ByCoordinator,
) -> BTreeMap<GroupId, Option<GroupDescription>> {
    // Each API describes the groups of one protocol, and reports the others as not found.
    let (mut classic, mut consumer) = (Vec::new(), Vec::new());
    for (coordinator, ids) in groups {
        let request = DescribeGroupsRequest { groups: ids.clone(), ..Default::default() };
        classic.push((*coordinator, request));
        let request = ConsumerGroupDescribeRequest { group_ids: ids.clone(), ..Default::default() };
        consumer.push((*coordinator, request));
    }
    let (classic, consumer) = tokio::join!(source.call_each(classic), source.call_each(consumer));
    let mut described: BTreeMap<_, Option<GroupDescription>> = BTreeMap::new();
    for (coordinator, response) in classic {
        for group in response.groups {
            if group.error_code == ErrorCode::GroupIdNotFound {
                described.insert(group.group_id, None);
            } else if source.is_ok(coordinator, "DescribeGroups", group.error_code) {
                let (id, exists) = (group.group_id.clone(), group.group_state != "Dead");
                described.insert(id, exists.then(|| group.into()));
            }
        }
    }
    for group in consumer.into_iter().flat_map(|(_, response)| response.groups) {
        if group.error_code.is_none() {
            described.insert(group.group_id.clone(), Some(group.into()));
        }
    }
    for member in described.values_mut().flatten().flat_map(|group| group.members.values_mut()) {
        member.assignment.retain(|at| source.viewer.sees_topic(&at.topic));
    }
    described
}

/// The committed offsets of the groups whose coordinators responded, in topics that exist and that
/// the viewer may describe.
async fn committed_offsets(
    source: &Source<'_>,
    groups: &ByCoordinator,
) -> BTreeMap<GroupId, ByPartition> {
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
            committed.insert(group.group_id, offsets);
        }
    }
    committed
}
