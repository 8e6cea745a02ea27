//! `/api/groups` and `/api/group`: groups of every type, their members and their lag.

mod description;
mod offsets;
mod streams;

use std::collections::{BTreeMap, BTreeSet};

use base::{
    config::group_layers,
    security::{Operation, Resource},
};
use metadata::config::{DeadLetterTopic, ShareDelivery};
use protocol::{
    BrokerId, GroupId, TopicPartition,
    api::{list_groups::ListGroupsRequest, list_offsets::LATEST},
};
use serde::Serialize;
use serde_json::{Value, json};

use self::{
    description::{Group, describe_groups},
    offsets::{Offsets, committed_offsets, start_offsets},
    streams::{Tasks, topology_page},
};
use super::{
    error::ApiError,
    listing::{Listing, Long, PartitionSet},
    logs::{ByPartition, Logs, READ_UNCOMMITTED},
    query::Query,
    source::Source,
};
use crate::coordinators::group::{OFFSETS_TOPIC, partition_for};

/// The limit on the groups whose members and offsets one request fetches.
const DESCRIBED_MAX: usize = 5_000;

type ByCoordinator = BTreeMap<BrokerId, Vec<GroupId>>;

#[derive(Serialize)]
struct GroupRow {
    id: String,
    state: String,
    /// `classic`, `consumer` (KIP-848), `share` or `streams`.
    protocol: String,
    coordinator: i32,
    members: Option<usize>,
    /// The partitions with a committed offset or a start offset.
    partitions: Option<PartitionSet>,
    lag: Option<Long>,
}

#[derive(Serialize)]
struct OffsetRow<'a> {
    topic: &'a str,
    partition: i32,
    /// In a share group, the start offset.
    committed: Option<Long>,
    end: Option<Long>,
    lag: Option<Long>,
    /// The age of a share group's oldest unfinished record.
    age_ms: Option<i64>,
    /// The number of members that are assigned the partition. The next two fields name the only one.
    members: usize,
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
    /// Unset in a share group, whose members share their partitions' lag.
    lag: Option<Long>,
    tasks: Option<&'a Tasks>,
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
    let [mut all, mut sharing, mut committing] = [const { ByCoordinator::new() }; 3];
    for row in rows.iter().filter(|row| source.viewer.sees_group(&row.id)) {
        for groups in
            [&mut all, if row.protocol == "share" { &mut sharing } else { &mut committing }]
        {
            groups.entry(BrokerId(row.coordinator)).or_default().push(row.id.as_str().into());
        }
    }
    let (described, mut offsets, started) = tokio::join!(
        describe_groups(source, &all),
        committed_offsets(source, &committing),
        start_offsets(source, &sharing),
    );
    offsets.extend(started);
    for offsets in offsets.values_mut() {
        offsets.by_partition.retain(|at, _| topic.is_none_or(|topic| at.topic.as_str() == topic));
    }
    let partitions: BTreeSet<_> = offsets.values().flat_map(Offsets::needs_ends).cloned().collect();
    let ends = Logs::new(source, partitions).offsets(LATEST, READ_UNCOMMITTED).await;
    for row in rows {
        let group = described.get(row.id.as_str()).and_then(Option::as_ref);
        row.members = group.map(|group| group.description.members.len());
        if let Some(offsets) = offsets.get(row.id.as_str()) {
            row.partitions = Some(PartitionSet::new(offsets.by_partition.keys().cloned()));
            row.lag = offsets.total_lag(offsets.by_partition.keys(), &ends);
        }
    }
}

/// A group as its coordinator has described it.
pub(super) struct Found {
    pub(super) coordinator: BrokerId,
    pub(super) group: Group,
    pub(super) offsets: Offsets,
}

/// Looks up a group that the viewer may describe. The refusal is the same whether or not it exists.
pub(super) async fn find(source: &Source<'_>, id: &GroupId) -> Result<Found, ApiError> {
    source.require(Operation::Describe, Resource::Group(id.as_str()))?;
    let missing = || ApiError::not_found(format!("group {id} does not exist"));
    let shard = partition_for(&source.image, id).ok_or_else(missing)?;
    let coordinator = source.leader(&shard).ok_or_else(|| {
        ApiError::unavailable(format!("the group has no coordinator: {shard} is offline"))
    })?;
    let groups = ByCoordinator::from([(coordinator, vec![id.clone()])]);
    let unavailable = || {
        let cause = "is unreachable or still loading";
        ApiError::unavailable(format!("the group's coordinator, broker {coordinator}, {cause}"))
    };
    let described = describe_groups(source, &groups).await.remove(id);
    let group = described.ok_or_else(unavailable)?.ok_or_else(missing)?;
    let offsets = match group.is_share() {
        // These depend on other brokers too. Without them, the page has the members and a warning.
        true => start_offsets(source, &groups).await.remove(id).unwrap_or_default(),
        false => committed_offsets(source, &groups).await.remove(id).ok_or_else(unavailable)?,
    };
    Ok(Found { coordinator, group, offsets })
}

/// One group, with a page of its offsets, or with `view` of its members or its topology.
pub(super) async fn describe(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let view = query.choice("view", &["offsets", "members", "topology"])?;
    let listing = match view {
        "members" => Listing::parse(query, &["client", "partitions", "lag"])?,
        "topology" => Listing::parse(query, &["id"])?,
        _ => Listing::parse(query, &["partition", "client", "lag", "age"])?,
    };
    let id = GroupId::from(query.required("id")?);
    let Found { coordinator, group, offsets } = find(source, &id).await?;
    let description = &group.description;
    let mut partitions: BTreeSet<_> = offsets.by_partition.keys().cloned().collect();
    for member in description.members.values() {
        partitions.extend(member.assignment.iter().cloned());
    }
    let logs = Logs::new(source, partitions.clone());
    let (ends, ages) =
        tokio::join!(logs.offsets(LATEST, READ_UNCOMMITTED), offsets.ages(source, &id));
    let mut body = match view {
        "members" => members_page(&listing, &group, &offsets, &ends),
        "topology" => topology_page(&listing, &group),
        _ => offsets_page(&listing, &group, &partitions, &offsets, &ends, &ages),
    };
    let delivery = group.is_share().then(|| visible_delivery(source, &id)).flatten();
    let destination = delivery.map(|delivery| delivery.dead_letter_topic);
    let is_automatic = destination == Some(Some(DeadLetterTopic::Automatic));
    body["group"] = json!({
        "id": id.as_str(),
        "type": group.type_name(),
        "state": description.state,
        "protocol_type": description.protocol_type,
        "assignor": description.assignor,
        "coordinator": coordinator.0,
        "members": description.members.len(),
        "partitions": partitions.len(),
        "lag": offsets.total_lag(offsets.by_partition.keys(), &ends),
        // A partition whose age is unknown may have the oldest record.
        "age_ms": ages.values().max().filter(|_| ages.len() == offsets.by_partition.len()),
        "dead_letter_topic": destination.map(|topic| match topic {
            Some(DeadLetterTopic::Named(name)) => name,
            _ => String::new(),
        }),
        "automatic_dead_letter_topics": is_automatic.then(|| automatic_topics(source, &partitions)),
    });
    Ok(body)
}

/// `None` if the viewer may not see the group's configuration.
fn visible_delivery(source: &Source<'_>, id: &GroupId) -> Option<ShareDelivery> {
    source.viewer.may_see(Operation::DescribeConfigs, Resource::Group(id.as_str())).then(|| {
        let layers = group_layers(&source.broker.config, &source.image, id.as_str());
        ShareDelivery::resolve(&layers).within_levels(&source.image)
    })
}

/// The dead-letter topics that exist for a group's partitions, and that the viewer may describe.
fn automatic_topics(source: &Source<'_>, partitions: &BTreeSet<TopicPartition>) -> Vec<String> {
    let topics: BTreeSet<_> = partitions.iter().map(|at| at.topic.as_str()).collect();
    topics
        .into_iter()
        .filter_map(|topic| source.image.dead_letter_topic(topic))
        .filter(|topic| source.viewer.may_see(Operation::Describe, Resource::Topic(&topic.name)))
        .map(|topic| topic.name.to_string())
        .collect()
}

fn offsets_page(
    listing: &Listing,
    group: &Group,
    partitions: &BTreeSet<TopicPartition>,
    offsets: &Offsets,
    ends: &ByPartition,
    ages: &ByPartition,
) -> Value {
    let mut owners = BTreeMap::<_, Vec<_>>::new();
    for (id, member) in &group.description.members {
        for at in &member.assignment {
            owners.entry(at).or_default().push((id, member));
        }
    }
    let mut rows = Vec::new();
    for at in partitions.iter().filter(|at| listing.matches(&at.to_string())) {
        let owners = owners.get(at).map(Vec::as_slice).unwrap_or_default();
        let owner = owners.last().filter(|_| owners.len() == 1 || !group.is_share()).copied();
        rows.push(OffsetRow {
            topic: at.topic.as_str(),
            partition: at.partition.0,
            committed: offsets.by_partition.get(at).copied().map(Long),
            end: ends.get(at).copied().map(Long),
            lag: offsets.lag(at, ends),
            age_ms: ages.get(at).copied(),
            members: owners.len(),
            member: owner.map(|(id, _)| id.as_str()),
            client_id: owner.map(|(_, member)| member.client_id.as_str()),
        });
    }
    json!(listing.page(rows, |a, b| match listing.sort {
        "client" => a.client_id.cmp(&b.client_id),
        "lag" => a.lag.cmp(&b.lag),
        "age" => a.age_ms.cmp(&b.age_ms),
        _ => (a.topic, a.partition).cmp(&(b.topic, b.partition)),
    }))
}

fn members_page(listing: &Listing, group: &Group, offsets: &Offsets, ends: &ByPartition) -> Value {
    let mut rows = Vec::new();
    for (id, member) in &group.description.members {
        let texts = [id.as_str(), &member.client_id, &member.client_host];
        if texts.iter().any(|text| listing.matches(text)) {
            rows.push(MemberRow {
                id: id.as_str(),
                instance_id: member.instance_id.as_ref().map(|id| id.as_str()),
                client_id: &member.client_id,
                host: &member.client_host,
                assignment: PartitionSet::new(member.assignment.iter().cloned()),
                lag: offsets
                    .total_lag(member.assignment.iter().filter(|_| !group.is_share()), ends),
                tasks: group.streams().and_then(|streams| streams.tasks.get(id)),
            });
        }
    }
    json!(listing.page(rows, |a, b| match listing.sort {
        "partitions" => a.assignment.count.cmp(&b.assignment.count),
        "lag" => a.lag.cmp(&b.lag),
        _ => a.client_id.cmp(b.client_id),
    }))
}
