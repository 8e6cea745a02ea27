//! The actions on a topic: create, configure, add partitions, empty and delete.

use std::collections::BTreeMap;

use base::security::Operation;
use controller::join::join_all;
use metadata::{Topic, config::topic_key};
use protocol::{
    BrokerId, ErrorCode, PartitionIndex, TopicPartition,
    api::{
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest},
        delete_records::{
            DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic, HIGH_WATERMARK,
        },
        delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        describe_configs::RESOURCE_TOPIC,
        describe_replicas::DescribeReplicasRequest,
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, DELETE, IncrementalAlterConfigsRequest, SET,
        },
    },
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    STRING_BYTES_MAX,
    actor::{Actor, WRITE_TIMEOUT_MS, no_result, replaced},
    check_confirmation, check_limit,
    failure::{Failure, Results, report},
};

/// The keys of which another value can delete or lose records.
pub(in crate::admin::console) const DESTRUCTIVE_KEYS: [&str; 12] = [
    "cleanup.policy",
    "delete.retention.ms",
    "local.retention.bytes",
    "local.retention.ms",
    "max.compaction.lag.ms",
    "min.compaction.lag.ms",
    "remote.log.copy.disable",
    "remote.log.delete.on.disable",
    "remote.storage.enable",
    "retention.bytes",
    "retention.ms",
    "unclean.leader.election.enable",
];

/// The limit on the keys in one action, which is above the number that a topic has.
const KEYS_MAX: usize = 100;

/// The limit on the characters of one value in the audit log.
const LOGGED_CHARS_MAX: usize = 200;

/// Stands for the broker's default number of partitions or replicas.
const DEFAULT: i16 = -1;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Create {
    topic: String,
    partitions: Option<i32>,
    replicas: Option<i16>,
    #[serde(default)]
    configs: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Configure {
    topic: String,
    /// Null deletes a key, so that its default applies.
    configs: BTreeMap<String, Option<String>>,
    confirm: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AddPartitions {
    topic: String,
    /// The new total.
    partitions: i32,
}

/// The body that empties or deletes a topic.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Destroy {
    topic: String,
    topic_id: String,
    confirm: Option<String>,
}

pub(super) async fn create(actor: &Actor<'_>, action: Create) -> Result<Value, Failure> {
    let name = actor.target(&action.topic)?;
    let num_partitions = action.partitions.unwrap_or_else(|| DEFAULT.into());
    let replication_factor = action.replicas.unwrap_or(DEFAULT);
    actor.entry.add(format!("partitions={num_partitions} replicas={replication_factor}"));
    check_limit("keys", action.configs.len(), KEYS_MAX)?;
    let mut configs = Vec::new();
    for (name, value) in action.configs {
        let value = config_value(actor, &name, Some(&value))?;
        configs.push(CreatableTopicConfig { name, value });
    }
    let topic = CreatableTopic {
        name: name.clone(),
        num_partitions,
        replication_factor,
        configs,
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: WRITE_TIMEOUT_MS,
        validate_only: false,
    };
    let response = actor.send(actor.forwarder()?, &request).await?;
    let result = response.topics.first().ok_or_else(no_result)?;
    actor.check(result.error_code, result.error_message.as_deref(), Operation::Create, &name)?;
    actor.entry.add(format!("topic_id={}", result.topic_id));
    Ok(json!({ "topic_id": result.topic_id.to_string() }))
}

pub(super) async fn configure(actor: &Actor<'_>, action: Configure) -> Result<Value, Failure> {
    let topic = actor.target(&action.topic)?;
    check_limit("keys", action.configs.len(), KEYS_MAX)?;
    let mut configs = Vec::new();
    for (name, value) in action.configs {
        let value = config_value(actor, &name, value.as_deref())?;
        let config_operation = if value.is_some() { SET } else { DELETE };
        configs.push(AlterableConfig { name, config_operation, value });
    }
    if configs.is_empty() {
        return Err(Failure::invalid("no key is changed"));
    }
    if let Some(config) = configs.iter().find(|it| DESTRUCTIVE_KEYS.contains(&it.name.as_str())) {
        let effect = format!("a change of {} may delete records", config.name);
        check_confirmation(action.confirm.as_deref(), &action.topic, &effect)?;
    }
    let resource = AlterConfigsResource {
        resource_type: RESOURCE_TOPIC,
        resource_name: action.topic,
        configs,
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let response = actor.send(actor.forwarder()?, &request).await?;
    let result = response.responses.first().ok_or_else(no_result)?;
    let message = result.error_message.as_deref();
    actor.check(result.error_code, message, Operation::AlterConfigs, &topic)?;
    Ok(json!({}))
}

/// Expands the units of a value, and adds the change to the audit line. No key of a topic is a
/// secret, but an unknown key may be one that was pasted by mistake.
fn config_value(
    actor: &Actor<'_>,
    key: &str,
    value: Option<&str>,
) -> Result<Option<String>, Failure> {
    check_limit("bytes in a key", key.len(), STRING_BYTES_MAX)?;
    check_limit("bytes in a value", value.map_or(0, str::len), STRING_BYTES_MAX)?;
    if topic_key(key).is_none() {
        let unknown = Failure::invalid(format!("{key} is not a key of a topic"));
        return Err(unknown.logged_as("unknown key"));
    }
    let expanded = value.map(|value| tools::expand_units(key, value)).transpose();
    let value = expanded
        .map_err(|cause| Failure::invalid(cause).logged_as(format!("invalid value of {key}")))?;
    // White space and long values must not hide or imitate another key in the line.
    let shown = value.as_deref().unwrap_or("(default)").chars().filter(|c| !c.is_whitespace());
    actor.entry.add(format!("{key}={}", String::from_iter(shown.take(LOGGED_CHARS_MAX))));
    Ok(value)
}

pub(super) async fn add_partitions(
    actor: &Actor<'_>,
    action: AddPartitions,
) -> Result<Value, Failure> {
    let name = actor.target(&action.topic)?;
    actor.entry.add(format!("partitions={}", action.partitions));
    let topic =
        CreatePartitionsTopic { name: name.clone(), count: action.partitions, assignments: None };
    let request = CreatePartitionsRequest {
        topics: vec![topic],
        timeout_ms: WRITE_TIMEOUT_MS,
        validate_only: false,
    };
    let response = actor.send(actor.forwarder()?, &request).await?;
    let result = response.results.first().ok_or_else(no_result)?;
    actor.check(result.error_code, result.error_message.as_deref(), Operation::Alter, &name)?;
    Ok(json!({}))
}

/// Deletes by id, so the controller itself spares a topic that was created again.
pub(super) async fn delete(actor: &Actor<'_>, action: Destroy) -> Result<Value, Failure> {
    let topic = confirmed_topic(actor, &action)?;
    let request = DeleteTopicsRequest {
        topics: vec![DeleteTopicState { name: None, topic_id: topic.id }],
        timeout_ms: WRITE_TIMEOUT_MS,
        ..Default::default()
    };
    let response = actor.send(actor.forwarder()?, &request).await?;
    let result = response.responses.first().ok_or_else(no_result)?;
    actor.check(
        result.error_code,
        result.error_message.as_deref(),
        Operation::Delete,
        &topic.name,
    )?;
    Ok(json!({}))
}

pub(super) async fn empty(actor: &Actor<'_>, action: Destroy) -> Result<Value, Failure> {
    let topic = confirmed_topic(actor, &action)?;
    actor.entry.add(format!("partitions={}", topic.partition_count()));
    let at = |partition| TopicPartition { topic: topic.name.clone(), partition };
    let (mut results, mut by_leader) = (Results::new(), BTreeMap::<_, Vec<_>>::new());
    for (index, partition) in topic.partitions() {
        match partition.leader {
            Some(leader) => by_leader.entry(leader).or_default().push(index),
            None => {
                drop(results.insert(at(index), Err(Failure::unsent("the partition is offline"))))
            }
        }
    }
    let mut calls = Vec::new();
    for (leader, indexes) in &by_leader {
        calls.push(delete_records(actor, topic, *leader, indexes));
    }
    for (indexes, codes) in by_leader.values().zip(join_all(calls).await) {
        for index in indexes {
            let result = codes.as_ref().map_err(Failure::clone).and_then(|codes| {
                let code = *codes.get(index).ok_or_else(no_result)?;
                actor.check(code, None, Operation::Delete, &topic.name)
            });
            results.insert(at(*index), result);
        }
    }
    report(&results)
}

async fn delete_records(
    actor: &Actor<'_>,
    topic: &Topic,
    leader: BrokerId,
    indexes: &[PartitionIndex],
) -> Result<BTreeMap<PartitionIndex, ErrorCode>, Failure> {
    // DeleteRecords has no topic id, and this node's metadata may be behind the leader's.
    let probe = DescribeReplicasRequest { topic_id: topic.id, ..Default::default() };
    match actor.source.call(leader, &probe).await.map(|response| response.error_code) {
        Ok(ErrorCode::None) => {}
        Ok(ErrorCode::UnknownTopicId) => return Err(replaced(&topic.name)),
        _ => return Err(Failure::unsent(&format!("broker {leader} is unreachable"))),
    }
    let to_end = |index: &PartitionIndex| DeleteRecordsPartition {
        partition_index: *index,
        offset: HIGH_WATERMARK,
    };
    let partitions = indexes.iter().map(to_end).collect();
    let topics = vec![DeleteRecordsTopic { name: topic.name.clone(), partitions }];
    let request = DeleteRecordsRequest { topics, timeout_ms: WRITE_TIMEOUT_MS };
    let response = actor.send(leader, &request).await?;
    let results = response.topics.into_iter().flat_map(|topic| topic.partitions);
    Ok(results.map(|result| (result.partition_index, result.error_code)).collect())
}

fn confirmed_topic<'a>(actor: &'a Actor<'_>, action: &Destroy) -> Result<&'a Topic, Failure> {
    let name = actor.target(&action.topic)?;
    check_confirmation(action.confirm.as_deref(), &action.topic, "this deletes every record")?;
    let topic = actor.same_topic(&name, &action.topic_id)?;
    actor.entry.add(format!("topic_id={}", topic.id));
    Ok(topic)
}

#[cfg(test)]
mod tests {
    use metadata::config::{ConfigType, TOPIC_KEYS};

    use super::*;

    #[test]
    fn destructive_keys_exist_and_no_key_is_a_secret() {
        assert!(DESTRUCTIVE_KEYS.iter().all(|key| topic_key(key).is_some()));
        assert!(TOPIC_KEYS.iter().all(|key| key.kind != ConfigType::Password));
    }
}
