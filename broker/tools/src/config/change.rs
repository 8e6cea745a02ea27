//! Applies configuration changes with IncrementalAlterConfigs, and adds tips to rejections.

use std::collections::BTreeMap;

use client::{
    Admin,
    admin::{ConfigChange, ConfigResource, Operation, ResourceId},
};
use protocol::{ErrorCode, TopicName, api::describe_configs::DescribeConfigsResourceResult};
use serde::Serialize;

use crate::{
    Error,
    advice::{Keys, explain_config_error},
};

/// The maximum number of topics in one request. Topics are batched because each request takes seconds
/// while no controller is active.
pub(crate) const TOPICS_PER_REQUEST: usize = 500;

/// A short description of a change.
pub(crate) fn describe_change(ConfigChange { key, operation }: &ConfigChange) -> String {
    match operation {
        Operation::Set(value) => format!("{key} set to {value}"),
        Operation::Delete => format!("{key} unset"),
        Operation::Append(elements) => format!("{elements} added to {key}"),
        Operation::Subtract(elements) => format!("{elements} removed from {key}"),
    }
}

/// An applied change, for JSON output.
#[derive(Debug, Serialize)]
pub(crate) struct Changed<'a> {
    key: &'a str,
    value: Option<&'a str>,
    /// `set`, `unset` or `valid`.
    outcome: &'static str,
}

impl<'a> Changed<'a> {
    pub(crate) fn new(change: &'a ConfigChange, validate_only: bool) -> Self {
        let (key, value) = as_pair(change);
        let outcome = match value {
            _ if validate_only => "valid",
            Some(_) => "set",
            None => "unset",
        };
        Self { key, value, outcome }
    }
}

/// Applies the changes atomically.
pub(crate) async fn alter(
    admin: &Admin,
    resource: &ResourceId,
    keys: Keys<'_>,
    changes: &[ConfigChange],
    validate_only: bool,
) -> Result<(), Error> {
    reject_unknown_keys(admin, resource, keys, changes).await?;
    let result = admin.alter_resource_configs(resource, changes, validate_only).await;
    result.map_err(|error| explain(keys, changes, error))
}

/// Rejects the deletion of an unknown key. Brokers accept it, but it is most likely a typo.
async fn reject_unknown_keys(
    admin: &Admin,
    resource: &ResourceId,
    keys: Keys<'_>,
    changes: &[ConfigChange],
) -> Result<(), Error> {
    for ConfigChange { key, .. } in changes.iter().filter(|c| c.operation == Operation::Delete) {
        // A key that this build lacks may exist in a newer cluster, so check the resource too.
        let Some(tip) = keys.unknown_key_tip(key) else { continue };
        let present = describe(admin, resource, keys).await?;
        if !present.iter().any(|config| config.name == *key) {
            return Err(Error::NotFound(format!("{resource} has no key {key}")).with_tip(tip));
        }
    }
    Ok(())
}

/// Describes all keys of a resource.
pub(super) async fn describe(
    admin: &Admin,
    resource: &ResourceId,
    keys: Keys<'_>,
) -> Result<Vec<DescribeConfigsResourceResult>, Error> {
    let described = admin.describe_resource_configs(resource).await;
    described.map_err(|error| explain(keys, &[], error))
}

/// Describes all keys of each topic, without their documentation.
pub(crate) async fn describe_topics(
    admin: &Admin,
    topics: &[TopicName],
) -> Result<BTreeMap<TopicName, Result<Vec<DescribeConfigsResourceResult>, client::Error>>, Error> {
    let mut described = BTreeMap::new();
    for topics in topics.chunks(TOPICS_PER_REQUEST) {
        let resources: Vec<_> = topics.iter().cloned().map(ConfigResource::Topic).collect();
        for (resource, mut configs) in admin.describe_resources(&resources).await? {
            if let ConfigResource::Topic(name) = resource {
                // Most of the response, and the same for every topic.
                configs.iter_mut().flatten().for_each(|config| config.documentation = None);
                described.insert(name, configs);
            }
        }
    }
    Ok(described)
}

fn explain(keys: Keys<'_>, changes: &[ConfigChange], error: client::Error) -> Error {
    if error.code() == Some(ErrorCode::BrokerIdNotRegistered) {
        return Error::from(error).with_tip("`ottla cluster` lists the brokers");
    }
    explain_config_error(keys, changes.iter().map(as_pair), error)
}

pub(crate) fn as_pair(change: &ConfigChange) -> (&str, Option<&str>) {
    let value = match &change.operation {
        Operation::Set(value) => Some(value.as_str()),
        Operation::Delete | Operation::Append(_) | Operation::Subtract(_) => None,
    };
    (&change.key, value)
}
