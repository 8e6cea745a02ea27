//! Rules for the configurations of groups and of client metrics subscriptions.
//!
//! Setting a key creates such a resource, and deleting its last key removes it. Every node holds
//! all of them in memory, so their number is limited.

use std::collections::BTreeMap;

use protocol::ErrorCode;

use super::VALUE_BYTES_MAX;
use crate::{
    ClusterImage, ConfigResource, Refusal, ResourceType, Settings,
    config::{CLIENT_METRICS_KEYS, InvalidConfig, Layers, Overrides, Subscription, validate_group},
};

/// The limit on groups that have a configuration.
const GROUPS_MAX: usize = 10_000;

/// The limit on subscriptions. A broker matches every telemetry request against all of them.
const SUBSCRIPTIONS_MAX: usize = 100;

/// The maximum length of a group id or a subscription name.
const NAME_BYTES_MAX: usize = 1024;

/// The number of resources of each type, including those that the current request creates.
pub(super) type ResourceCounts = BTreeMap<ResourceType, usize>;

/// A type's name in messages, and the limit on its resources.
fn name_and_limit(kind: ResourceType) -> (&'static str, usize) {
    match kind {
        ResourceType::Group => ("group configs", GROUPS_MAX),
        _ => ("client metrics subscriptions", SUBSCRIPTIONS_MAX),
    }
}

impl ClusterImage {
    pub(super) fn resolve_group_or_subscription(
        &self,
        kind: ResourceType,
        name: &str,
    ) -> Result<ConfigResource, Refusal> {
        let message = match (kind, name.len()) {
            (ResourceType::Group, 0) => "Default group resources are not allowed.".to_owned(),
            (_, 0) => "Subscription name can't be empty".to_owned(),
            (_, 1..=NAME_BYTES_MAX) => return Ok(ConfigResource { kind, name: name.to_owned() }),
            _ => format!("The name can have at most {NAME_BYTES_MAX} bytes."),
        };
        Err(Refusal::new(ErrorCode::InvalidRequest, message))
    }

    /// Checks the keys that `desired` changes. A key that a newer version has stored does not block
    /// changes to the others.
    pub(super) fn check_group_or_subscription(
        &self,
        resource: &ConfigResource,
        desired: &Overrides,
        counts: &mut ResourceCounts,
        settings: &Settings,
    ) -> Result<(), Refusal> {
        let (kind, current) = (resource.kind, self.configs().of(resource));
        let is_new = current.is_empty() && !desired.is_empty();
        let count = counts.entry(kind).or_insert_with(|| self.configs().of_type(kind).count());
        let (resources, count_max) = name_and_limit(kind);
        if is_new && *count >= count_max {
            let message = format!("A cluster can have at most {count_max} {resources}.");
            return Err(Refusal::new(ErrorCode::PolicyViolation, message));
        }
        if desired.values().any(|value| value.len() > VALUE_BYTES_MAX) {
            let message = format!("A config value can have at most {VALUE_BYTES_MAX} bytes.");
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        }
        let changed = desired.iter().filter(|(key, value)| current.get(*key) != Some(value));
        let changed: Vec<&str> = changed.map(|(key, _)| key.as_str()).collect();
        if kind == ResourceType::Group {
            let static_broker = &settings.static_config;
            validate_group(
                &Layers { topic: desired, static_broker, ..Layers::default() },
                &changed,
            )?;
        } else {
            check_subscription(desired, &changed)?;
        }
        *count += usize::from(is_new);
        Ok(())
    }
}

/// The error codes are Kafka's: INVALID_REQUEST for an unknown key and for an interval that is out
/// of range, and INVALID_CONFIG otherwise.
fn check_subscription(desired: &Overrides, changed: &[&str]) -> Result<(), Refusal> {
    let is_known = |key: &str| CLIENT_METRICS_KEYS.iter().any(|def| def.name == key);
    if let Some(key) = changed.iter().find(|key| !is_known(key)) {
        let message = format!("Unknown client metrics configuration: {key}");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    Subscription::parse(desired).map(drop).map_err(|invalid| match &invalid {
        InvalidConfig::Value { value, .. } if value.parse::<i32>().is_ok() => {
            Refusal::new(ErrorCode::InvalidRequest, invalid.to_string())
        }
        _ => invalid.into(),
    })
}
