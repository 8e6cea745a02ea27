//! IncrementalAlterConfigs, and AlterConfigs: dynamic configuration of topics, brokers, groups and
//! client metrics subscriptions.

mod broker_limits;
mod groups_and_clients;

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    BrokerId, ErrorCode,
    api::{
        alter_configs::{self, AlterConfigsRequest, AlterConfigsResponse},
        incremental_alter_configs::{
            APPEND, AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig, DELETE,
            IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, SET, SUBTRACT,
        },
    },
};

use super::{Decision, Refusal, Settings};
use crate::{
    ClusterImage, ConfigResource, MetadataRecord, MetadataVersion, ResourceType,
    config::{
        BrokerSynonym, CLIENT_METRICS_KEYS, ConfigDef, ConfigType, GROUP_KEYS, Layers,
        MIN_INSYNC_REPLICAS, Overrides, TopicConfig, Update, is_sasl_key, listener_limit_key,
        topic_key, validate_topic,
    },
    election::ElectionTrigger,
    record::ConfigRecord,
};

/// The maximum length of a value: the limit of a protocol string. A longer value would be truncated
/// when encoded.
const VALUE_BYTES_MAX: usize = 32_767;

/// The maximum length of the name of an unknown broker key.
const UNKNOWN_KEY_BYTES_MAX: usize = 1024;

/// The maximum number of unknown keys for one broker or for the cluster default.
const UNKNOWN_KEYS_MAX: usize = 256;

/// The only topic keys that elections depend on. A change of one triggers an immediate re-evaluation
/// of leaders and ELRs.
pub const ELECTION_KEYS: [&str; 2] = [MIN_INSYNC_REPLICAS, "unclean.leader.election.enable"];

impl ClusterImage {
    /// Decides an IncrementalAlterConfigs request. Each resource succeeds or fails on its own.
    pub fn incremental_alter_configs(
        &self,
        request: &IncrementalAlterConfigsRequest,
        settings: &Settings,
    ) -> Decision<IncrementalAlterConfigsResponse> {
        self.change_configs(request, false, settings)
    }

    /// Only a topic's mirror may change the configs that it copies.
    pub(super) fn change_configs(
        &self,
        request: &IncrementalAlterConfigsRequest,
        is_mirror: bool,
        settings: &Settings,
    ) -> Decision<IncrementalAlterConfigsResponse> {
        let mut requested: BTreeMap<_, usize> = BTreeMap::new();
        for resource in &request.resources {
            *requested.entry((resource.resource_type, &resource.resource_name)).or_default() += 1;
        }
        let (mut records, mut after) = (Vec::new(), self.clone());
        let mut counts = groups_and_clients::ResourceCounts::default();
        let mut response = IncrementalAlterConfigsResponse::default();
        for resource in &request.resources {
            let key = (resource.resource_type, &resource.resource_name);
            // A duplicated resource gets a single result.
            let altered = match requested.remove(&key) {
                None => continue,
                Some(1) => self.alter_resource(resource, &after, is_mirror, &mut counts, settings),
                Some(_) => Err(Refusal::new(
                    ErrorCode::InvalidRequest,
                    "Each resource must appear at most once.",
                )),
            };
            let mut result = AlterConfigsResourceResponse {
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
                ..AlterConfigsResourceResponse::default()
            };
            match altered {
                Ok(changes) => {
                    changes.iter().for_each(|change| after.replay(change));
                    records.extend(changes);
                }
                Err(refusal) => {
                    result.error_code = refusal.error;
                    result.error_message = Some(refusal.message);
                }
            }
            response.responses.push(result);
        }
        if request.validate_only {
            records.clear();
        }
        records.extend(after.elections_after(&records, settings));
        Decision { records, response }
    }

    /// Decides an AlterConfigs request, which replaces the whole configuration of each resource.
    pub fn alter_configs(
        &self,
        request: &AlterConfigsRequest,
        settings: &Settings,
    ) -> Decision<AlterConfigsResponse> {
        // Two copies are enough to reject a duplicated resource. Converting all of them would cost
        // the size of its current configuration per copy.
        let mut named: BTreeMap<_, usize> = BTreeMap::new();
        let mut changes = IncrementalAlterConfigsRequest {
            resources: Vec::new(),
            validate_only: request.validate_only,
        };
        for resource in &request.resources {
            let times = named.entry((resource.resource_type, &resource.resource_name)).or_default();
            *times += 1;
            if *times <= 2 {
                changes.resources.push(self.to_incremental(resource));
            }
        }
        let Decision { records, response } = self.incremental_alter_configs(&changes, settings);
        let responses = response.responses;
        let response = AlterConfigsResponse { responses, ..AlterConfigsResponse::default() };
        Decision { records, response }
    }

    /// Converts a replacement into incremental changes: SET for the given keys, DELETE for all
    /// others.
    fn to_incremental(
        &self,
        resource: &alter_configs::AlterConfigsResource,
    ) -> AlterConfigsResource {
        let change = |name: &String, config_operation, value| AlterableConfig {
            name: name.clone(),
            config_operation,
            value,
        };
        let given = &resource.configs;
        let mut configs: Vec<_> =
            given.iter().map(|config| change(&config.name, SET, config.value.clone())).collect();
        if let Some(kind) = ResourceType::from_code(resource.resource_type) {
            let current = ConfigResource { kind, name: resource.resource_name.clone() };
            let is_given = |key: &&String| given.iter().any(|config| config.name == **key);
            let others = self.configs().of(&current).keys().filter(|key| !is_given(key));
            configs.extend(others.map(|key| change(key, DELETE, None)));
        }
        AlterConfigsResource {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            configs,
        }
    }

    /// Returns a record that makes this node's static `min.insync.replicas` the cluster default,
    /// unless one is already set. Below level 8, leaders know the controller's value only from it.
    pub(super) fn init_cluster_min_insync_replicas(
        &self,
        settings: &Settings,
    ) -> Option<MetadataRecord> {
        let cluster_default = ConfigResource::every_broker();
        if self.configs().of(&cluster_default).contains_key(MIN_INSYNC_REPLICAS) {
            return None;
        }
        let static_broker = &settings.static_config;
        let config = TopicConfig::resolve(&Layers { static_broker, ..Layers::default() });
        let record = ConfigRecord {
            resource_type: cluster_default.kind.code(),
            resource_name: cluster_default.name,
            name: MIN_INSYNC_REPLICAS.to_owned(),
            value: Some(config.min_insync_replicas.unwrap_or(1).to_string()),
        };
        Some(record.into())
    }

    /// `after` has the changes of the request's earlier resources. The rules of tiered storage span
    /// topics and brokers, so they are checked on it.
    fn alter_resource(
        &self,
        request: &AlterConfigsResource,
        after: &Self,
        is_mirror: bool,
        counts: &mut groups_and_clients::ResourceCounts,
        settings: &Settings,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let resource = self.resolve_resource(request)?;
        let current = self.configs().of(&resource);

        let mut desired = current.clone();
        let mut named = BTreeSet::new();
        for change in &request.configs {
            if !named.insert(change.name.as_str()) {
                return Err(Refusal::new(
                    ErrorCode::InvalidRequest,
                    "Error due to duplicate config keys",
                ));
            }
            apply(change, &resource, &mut desired, settings)?;
        }

        let mut remote_log = None;
        match resource.kind {
            ResourceType::Topic => {
                let layers = after.configs().layers(&resource.name, &settings.static_config);
                // A key that a newer version has stored must not block changes to the others.
                let mut checked = desired.clone();
                checked.retain(|key, value| {
                    topic_key(key).is_some() || current.get(key) != Some(&*value)
                });
                validate_topic(&Layers { topic: &checked, ..layers })?;

                let topic = self.topics().get(&resource.name).expect("the resource was resolved");
                if !is_mirror {
                    self.check_unmirrored_configs(topic, current, &desired)?;
                    crate::dead_letters::check_source_unchanged(&resource.name, current, &desired)?;
                }
                self.check_schema_configs(&topic.name, &desired)?;
                remote_log =
                    after.remote_log_change((&topic.name, topic.id), &desired, settings)?;
            }
            ResourceType::Broker => {
                if self.metadata_version() < MetadataVersion::CURRENT
                    && current.contains_key(MIN_INSYNC_REPLICAS)
                    && !desired.contains_key(MIN_INSYNC_REPLICAS)
                {
                    let message = format!(
                        "Cluster-level {MIN_INSYNC_REPLICAS} cannot be removed while ELR is enabled."
                    );
                    return Err(Refusal::new(ErrorCode::InvalidConfig, message));
                }

                let changed =
                    desired.iter().filter(|(key, value)| current.get(*key) != Some(value));
                for (key, value) in changed {
                    check_broker_key(key, value, &resource, settings)?;
                }

                let unknown = desired.keys().filter(|key| (settings.broker_key)(key).is_none());
                if unknown.count() > UNKNOWN_KEYS_MAX {
                    let message =
                        format!("A broker can have at most {UNKNOWN_KEYS_MAX} unknown configs.");
                    return Err(Refusal::new(ErrorCode::InvalidConfig, message));
                }

                self.check_broker_limits(&resource, &desired, settings)?;
                after.check_remote_defaults(&resource, &desired, settings)?;
            }
            ResourceType::Group | ResourceType::ClientMetrics => {
                self.check_group_or_subscription(&resource, &desired, counts, settings)?;
            }
        }

        let changes = diff_records(&resource, current, &desired).into_iter();
        Ok(changes.map(MetadataRecord::from).chain(remote_log.map(MetadataRecord::from)).collect())
    }

    /// Validates the request's resource type and name, and checks that the resource exists.
    fn resolve_resource(&self, request: &AlterConfigsResource) -> Result<ConfigResource, Refusal> {
        let name = request.resource_name.as_str();
        match ResourceType::from_code(request.resource_type) {
            Some(ResourceType::Topic) if name.is_empty() => Err(Refusal::new(
                ErrorCode::InvalidRequest,
                "Default topic resources are not allowed.",
            )),
            Some(ResourceType::Topic) if self.topics().get(name).is_none() => Err(Refusal::new(
                ErrorCode::UnknownTopicOrPartition,
                format!("The topic '{name}' does not exist."),
            )),
            Some(ResourceType::Topic) => Ok(ConfigResource::topic(name)),
            Some(ResourceType::Broker) if name.is_empty() => Ok(ConfigResource::every_broker()),
            Some(ResourceType::Broker) => {
                let id = name.parse().map(BrokerId).map_err(|_| {
                    let message =
                        format!("Unable to parse broker name '{name}' as a base 10 number.");
                    Refusal::new(ErrorCode::InvalidRequest, message)
                })?;
                match self.brokers().get(id) {
                    Some(_) => Ok(ConfigResource::broker(id)),
                    None => Err(Refusal::new(
                        ErrorCode::BrokerIdNotRegistered,
                        format!("No broker with id {id} found."),
                    )),
                }
            }
            Some(kind @ (ResourceType::Group | ResourceType::ClientMetrics)) => {
                self.resolve_group_or_subscription(kind, name)
            }
            None => Err(Refusal::new(
                ErrorCode::InvalidRequest,
                format!("Unsupported config resource type {}.", request.resource_type),
            )),
        }
    }

    /// The partition changes that follow from `changes`, which this image has applied. If the ISR now
    /// meets a lowered `min.insync.replicas`, records can be committed without the ELR members, so the
    /// ELR is cleared. If unclean election has just been enabled, leaderless partitions elect a leader.
    fn elections_after(
        &self,
        changes: &[MetadataRecord],
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        let affects_elections = |change: &MetadataRecord| match change {
            MetadataRecord::Config(change) => ELECTION_KEYS.contains(&change.name.as_str()),
            _ => false,
        };
        if !changes.iter().any(affects_elections) {
            return Vec::new();
        }
        self.partition_changes(&ElectionTrigger::Reevaluate, settings)
    }
}

/// Applies one SET, DELETE, APPEND or SUBTRACT operation to `values`.
fn apply(
    change: &AlterableConfig,
    resource: &ConfigResource,
    values: &mut Overrides,
    settings: &Settings,
) -> Result<(), Refusal> {
    let key = &change.name;
    if change.config_operation == DELETE {
        values.remove(key);
        return Ok(());
    }
    let Some(value) = &change.value else {
        return Err(Refusal::new(
            ErrorCode::InvalidRequest,
            format!("Null value not supported for : {key}"),
        ));
    };
    let name = match change.config_operation {
        SET => {
            values.insert(key.clone(), value.clone());
            return Ok(());
        }
        APPEND => "APPEND",
        SUBTRACT => "SUBTRACT",
        unknown => {
            let message = format!("Unknown operation type {unknown} for config {key}.");
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
    };
    let def = definition(key, resource, settings);
    let Some(def) = def.filter(|def| def.kind == ConfigType::List) else {
        return Err(Refusal::new(
            ErrorCode::InvalidConfig,
            format!("Can't {name} to key {key} because its type is not LIST."),
        ));
    };
    let current = values.get(key).map(String::as_str).or_else(|| inherited(def, settings));
    let mut elements = split(current.unwrap_or_default());
    for element in split(value) {
        elements.retain(|current| *current != element);
        if change.config_operation == APPEND {
            elements.push(element);
        }
    }
    let joined = elements.join(",");
    if joined.len() > VALUE_BYTES_MAX {
        let message = format!(
            "The list {key} would have {} bytes, more than the limit of {VALUE_BYTES_MAX}.",
            joined.len()
        );
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    }
    values.insert(key.clone(), joined);
    Ok(())
}

/// The value that a list key inherits if the resource does not set it.
fn inherited<'a>(def: &ConfigDef, settings: &'a Settings) -> Option<&'a str> {
    let static_value = |synonym: &BrokerSynonym| settings.static_config.get(synonym.0);
    def.synonyms.iter().find_map(static_value).map(String::as_str).or(def.default)
}

fn split(list: &str) -> Vec<&str> {
    list.split(',').map(str::trim).filter(|element| !element.is_empty()).collect()
}

fn definition(
    key: &str,
    resource: &ConfigResource,
    settings: &Settings,
) -> Option<&'static ConfigDef> {
    match resource.kind {
        ResourceType::Topic => topic_key(key),
        ResourceType::Broker => (settings.broker_key)(key),
        ResourceType::Group => GROUP_KEYS.iter().find(|def| def.name == key),
        ResourceType::ClientMetrics => CLIENT_METRICS_KEYS.iter().find(|def| def.name == key),
    }
}

fn check_broker_key(
    key: &str,
    value: &str,
    resource: &ConfigResource,
    settings: &Settings,
) -> Result<(), Refusal> {
    let invalid = |message: String| Err(Refusal::new(ErrorCode::InvalidConfig, message));
    if value.len() > VALUE_BYTES_MAX {
        return invalid(format!("A config value can have at most {VALUE_BYTES_MAX} bytes."));
    }
    if !(1..=UNKNOWN_KEY_BYTES_MAX).contains(&key.len()) {
        return invalid(format!("A config name must have 1 to {UNKNOWN_KEY_BYTES_MAX} bytes."));
    }
    if is_sasl_key(key) {
        return invalid(format!("Cannot update these configs dynamically: Set({key})"));
    }
    if let Some(reason) = crate::config::dynamic_tls_refusal(key, resource.name.is_empty()) {
        return invalid(reason);
    }
    // Kafka stores unknown keys, which plugins may read.
    let Some(def) = (settings.broker_key)(listener_limit_key(key).unwrap_or(key)) else {
        return Ok(());
    };
    let is_cluster_default = resource.name.is_empty();
    match def.update {
        Update::ReadOnly => {
            return invalid(format!("Cannot update these configs dynamically: Set({key})"));
        }
        Update::PerBroker if is_cluster_default => {
            return invalid(format!(
                "Cannot update these configs at default cluster level: Set({key})"
            ));
        }
        // Brokers with different values would disagree on ELR membership (KIP-966).
        Update::PerBroker | Update::ClusterWide
            if key == MIN_INSYNC_REPLICAS && !is_cluster_default =>
        {
            return invalid(format!("Broker-level {key} cannot be altered while ELR is enabled."));
        }
        Update::PerBroker | Update::ClusterWide => {}
    }
    if key == crate::CORDONED_LOG_DIRS
        && let Err(reason) = crate::Cordon::parse(value)
    {
        return invalid(format!("Invalid value for {key}: {reason}."));
    }
    def.parse(value)?;
    Ok(())
}

/// The records that turn the current overrides into the desired ones.
fn diff_records(
    resource: &ConfigResource,
    current: &Overrides,
    desired: &Overrides,
) -> Vec<ConfigRecord> {
    let keys: BTreeSet<&String> = current.keys().chain(desired.keys()).collect();
    let changed = keys.into_iter().filter(|key| current.get(*key) != desired.get(*key));
    changed
        .map(|key| ConfigRecord {
            resource_type: resource.kind.code(),
            resource_name: resource.name.clone(),
            name: key.clone(),
            value: desired.get(key).cloned(),
        })
        .collect()
}

#[cfg(test)]
mod tests;
