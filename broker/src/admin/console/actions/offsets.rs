//! Resets a group's offsets in two requests. The preview computes the offsets, and the reset commits
//! exactly those that it is given, however the logs have grown since.

use std::collections::{BTreeMap, BTreeSet};

use base::security::{Operation, Resource};
use metadata::{Topic, health};
use protocol::{
    BrokerId, ErrorCode, GroupId, Offset, PartitionIndex, Timestamp, TopicName, TopicPartition,
    api::{
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
            AlterShareGroupOffsetsRequestTopic,
        },
        list_offsets::{EARLIEST, LATEST},
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
    },
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    STRING_BYTES_MAX,
    actor::{Actor, no_result},
    check_confirmation, check_limit,
    failure::{Failure, Results, report},
};
use crate::admin::console::{
    groups::{self, Found},
    listing::Long,
    logs::{ByPartition, Logs, READ_UNCOMMITTED},
};

/// The limit on the partitions of one reset.
const PARTITIONS_MAX: usize = 10_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Preview {
    group: String,
    /// By default, all partitions in which the group has an offset.
    topic: Option<String>,
    /// By default, all of the topic.
    partitions: Option<BTreeSet<i32>>,
    to: Target,
}

/// The new offset. As in `ottla group reset-offsets`, it is clamped to the partition's log.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Target {
    Earliest,
    Latest,
    /// Milliseconds since 1970.
    Time(Long),
    Offset(Long),
    /// Skips the partitions without an offset.
    Shift(Long),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Reset {
    group: String,
    offsets: Vec<NewOffset>,
    confirm: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewOffset {
    topic: String,
    topic_id: String,
    partition: i32,
    offset: Long,
}

/// The new offsets in each topic.
type Plan<'a> = BTreeMap<TopicName, (&'a Topic, BTreeMap<PartitionIndex, Offset>)>;

/// The error and its message for each partition.
type Codes = BTreeMap<TopicPartition, (ErrorCode, Option<String>)>;

pub(super) async fn preview(actor: &Actor<'_>, action: Preview) -> Result<Value, Failure> {
    if let Target::Time(Long(..0)) | Target::Offset(Long(..0)) = action.to {
        return Err(Failure::invalid("a time or an offset cannot be negative"));
    }
    let Found { offsets, .. } = idle_group(actor, &action.group).await?;
    let mut partitions = selected(actor, &action, &offsets.by_partition)?;
    if let Target::Shift(_) = action.to {
        partitions.retain(|at| offsets.by_partition.contains_key(at));
    }
    if partitions.is_empty() {
        return Err(Failure::invalid("the group has no offset in the selected partitions"));
    }
    check_limit("partitions", partitions.len(), PARTITIONS_MAX)?;
    let logs = Logs::new(actor.source, partitions.clone());
    let by_time = async {
        match action.to {
            Target::Time(time) => logs.offsets(Timestamp(time.0), READ_UNCOMMITTED).await,
            _ => ByPartition::new(),
        }
    };
    let (starts, ends, by_time) = tokio::join!(
        logs.offsets(EARLIEST, READ_UNCOMMITTED),
        logs.offsets(LATEST, READ_UNCOMMITTED),
        by_time,
    );
    let mut rows = Vec::new();
    for at in &partitions {
        let unknown = || Failure::unsent(&format!("{at} is offline, or its leader is unreachable"));
        let lookup = |offsets: &ByPartition| offsets.get(at).copied().ok_or_else(unknown);
        let (start, end, old) = (lookup(&starts)?, lookup(&ends)?, offsets.by_partition.get(at));
        let wanted = match action.to {
            Target::Earliest => start,
            Target::Latest => end,
            // No record is that recent if the offset is -1.
            Target::Time(_) => Some(lookup(&by_time)?).filter(|it| *it >= 0).unwrap_or(end),
            Target::Offset(offset) => offset.0,
            Target::Shift(count) => old.unwrap_or(&start).saturating_add(count.0),
        };
        let new = wanted.min(end).max(start);
        rows.push(json!({
            "topic": at.topic.as_str(),
            "topic_id": actor.topic(&at.topic)?.id.to_string(),
            "partition": at.partition.0,
            "old_offset": old.copied().map(Long),
            "old_lag": offsets.lag(at, &ends),
            "offset": Long(new),
            "lag": Long(health::lag(new, end)),
        }));
    }
    Ok(json!({ "offsets": rows }))
}

fn selected(
    actor: &Actor<'_>,
    action: &Preview,
    known: &ByPartition,
) -> Result<Vec<TopicPartition>, Failure> {
    let Some(name) = &action.topic else {
        return match action.partitions {
            None => Ok(known.keys().cloned().collect()),
            Some(_) => Err(Failure::invalid("partitions need a topic")),
        };
    };
    let topic = actor.topic(&name.as_str().into())?;
    let indexes: Vec<_> = match &action.partitions {
        Some(listed) => listed.iter().map(|it| existing(topic, *it)).collect::<Result<_, _>>()?,
        None => topic.partitions().map(|(index, _)| index).collect(),
    };
    let at = |partition| TopicPartition { topic: topic.name.clone(), partition };
    Ok(indexes.into_iter().map(at).collect())
}

fn existing(topic: &Topic, index: i32) -> Result<PartitionIndex, Failure> {
    let missing = || Failure::invalid(format!("topic {} has no partition {index}", topic.name));
    topic.partition(PartitionIndex(index)).map(|_| PartitionIndex(index)).ok_or_else(missing)
}

/// A group without members. Its coordinator checks that again when it commits.
async fn idle_group(actor: &Actor<'_>, id: &str) -> Result<Found, Failure> {
    check_limit("bytes in a group id", id.len(), STRING_BYTES_MAX)?;
    let found = groups::find(actor.source, &id.into()).await?;
    match found.group.description.members.len() {
        0 => Ok(found),
        count => Err(Failure::conflict(format!(
            "the group has members ({count}), whose commits would overwrite the new offsets: stop \
             them first"
        ))),
    }
}

pub(super) async fn reset(actor: &Actor<'_>, action: Reset) -> Result<Value, Failure> {
    actor.entry.set_resource(Resource::Group(&action.group));
    let effect = "this makes the group skip or repeat records";
    check_confirmation(action.confirm.as_deref(), &action.group, effect)?;
    check_limit("partitions", action.offsets.len(), PARTITIONS_MAX)?;
    let Found { coordinator, group, offsets } = idle_group(actor, &action.group).await?;
    let plan = plan(actor, &action.offsets, &offsets.by_partition)?;
    let id = GroupId::from(action.group.as_str());
    let codes = match group.is_share() {
        true => alter_start_offsets(actor, coordinator, id, &plan).await?,
        false => commit(actor, coordinator, id, &plan).await?,
    };
    let mut results = Results::new();
    for at in partitions_of(&plan) {
        let result = match codes.get(&at) {
            Some((ErrorCode::GroupAuthorizationFailed, _)) => {
                Err(actor.denied(Operation::Read, Resource::Group(&action.group)))
            }
            Some((code, text)) => actor.check(*code, text.as_deref(), Operation::Read, &at.topic),
            None => Err(no_result()),
        };
        results.insert(at, result);
    }
    report(&results)
}

/// Checks the new offsets, and adds them to the audit line with the old ones, which can undo a reset.
fn plan<'a>(
    actor: &'a Actor<'_>,
    offsets: &[NewOffset],
    old: &ByPartition,
) -> Result<Plan<'a>, Failure> {
    actor.entry.add(format!("partitions={}", offsets.len()));
    let mut plan = Plan::new();
    for NewOffset { topic, topic_id, partition, offset: Long(offset) } in offsets {
        let topic = actor.same_topic(&topic.as_str().into(), topic_id)?;
        let partition = existing(topic, *partition)?;
        let at = TopicPartition { topic: topic.name.clone(), partition };
        let (_, planned) = plan.entry(topic.name.clone()).or_insert((topic, BTreeMap::new()));
        if *offset < 0 || planned.insert(partition, Offset(*offset)).is_some() {
            return Err(Failure::invalid(format!("{at} needs one offset that is not negative")));
        }
        let old = old.get(&at).map_or_else(|| "none".to_owned(), i64::to_string);
        actor.entry.add(format!("{at}={old}->{offset}"));
    }
    match plan.is_empty() {
        true => Err(Failure::invalid("no offset is given")),
        false => Ok(plan),
    }
}

fn partitions_of(plan: &Plan<'_>) -> Vec<TopicPartition> {
    let mut partitions = Vec::new();
    for (topic, (_, offsets)) in plan {
        let at =
            |index: &PartitionIndex| TopicPartition { topic: topic.clone(), partition: *index };
        partitions.extend(offsets.keys().map(at));
    }
    partitions
}

async fn commit(
    actor: &Actor<'_>,
    coordinator: BrokerId,
    group_id: GroupId,
    plan: &Plan<'_>,
) -> Result<Codes, Failure> {
    let mut request = OffsetCommitRequest { group_id, ..Default::default() };
    for (name, (topic, offsets)) in plan {
        let partitions = offsets.iter().map(|(index, offset)| OffsetCommitRequestPartition {
            partition_index: *index,
            committed_offset: *offset,
            ..Default::default()
        });
        let (name, topic_id, partitions) = (name.clone(), topic.id, partitions.collect());
        request.topics.push(OffsetCommitRequestTopic { name, topic_id, partitions });
    }
    let mut codes = Codes::new();
    for result in actor.send(coordinator, &request).await?.topics {
        // Version 10 has the topic's id in place of its name.
        let by_id = actor.source.image.topics().by_id(result.topic_id);
        let topic = by_id.map_or(&result.name, |topic| &topic.name);
        for it in &result.partitions {
            let at = TopicPartition { topic: topic.clone(), partition: it.partition_index };
            codes.insert(at, (it.error_code, None));
        }
    }
    Ok(codes)
}

async fn alter_start_offsets(
    actor: &Actor<'_>,
    coordinator: BrokerId,
    group_id: GroupId,
    plan: &Plan<'_>,
) -> Result<Codes, Failure> {
    let mut request = AlterShareGroupOffsetsRequest { group_id, topics: Vec::new() };
    for (name, (_, offsets)) in plan {
        let partitions =
            offsets.iter().map(|(index, offset)| AlterShareGroupOffsetsRequestPartition {
                partition_index: *index,
                start_offset: *offset,
            });
        let (topic_name, partitions) = (name.clone(), partitions.collect());
        request.topics.push(AlterShareGroupOffsetsRequestTopic { topic_name, partitions });
    }
    let response = actor.send(coordinator, &request).await?;
    if !response.error_code.is_none() {
        let error = (response.error_code, response.error_message);
        return Ok(partitions_of(plan).into_iter().map(|at| (at, error.clone())).collect());
    }
    let mut codes = Codes::new();
    for topic in response.responses {
        for it in topic.partitions {
            let (topic, partition) = (topic.topic_name.clone(), it.partition_index);
            codes.insert(TopicPartition { topic, partition }, (it.error_code, it.error_message));
        }
    }
    Ok(codes)
}
