//! Describes and alters topic and broker configurations.

use std::{collections::BTreeMap, fmt};

use protocol::{
    BrokerId, TopicName,
    api::{
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
            DescribeConfigsResult, RESOURCE_BROKER, RESOURCE_TOPIC,
        },
        incremental_alter_configs::{
            APPEND, AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig, DELETE,
            IncrementalAlterConfigsRequest, SET, SUBTRACT,
        },
    },
};

use super::{Admin, ResourceResult};
use crate::{Connection, cluster::Pool, error::Error};

/// A resource that has a configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigResource {
    /// A topic.
    Topic(TopicName),
    /// One broker. The cluster-wide defaults apply to it too.
    Broker(BrokerId),
    /// The cluster-wide defaults for all brokers.
    EveryBroker,
}

impl ConfigResource {
    /// The resource type and name on the wire.
    fn key(&self) -> (i8, String) {
        match self {
            Self::Topic(name) => (RESOURCE_TOPIC, name.to_string()),
            Self::Broker(id) => (RESOURCE_BROKER, id.to_string()),
            Self::EveryBroker => (RESOURCE_BROKER, String::new()),
        }
    }

    /// The broker that must receive the request, or `None` if any broker can serve it.
    fn broker(&self) -> Option<BrokerId> {
        match self {
            // A broker can describe only its own configuration.
            Self::Broker(id) => Some(*id),
            Self::Topic(_) | Self::EveryBroker => None,
        }
    }
}

impl fmt::Display for ConfigResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "topic {name}"),
            Self::Broker(id) => write!(f, "broker {id}"),
            Self::EveryBroker => f.write_str("every broker"),
        }
    }
}

/// A change to one configuration key.
///
/// ```
/// use client::admin::ConfigChange;
///
/// let changes = [
///     ConfigChange::set("retention.ms", "86400000"),
///     ConfigChange::append("cleanup.policy", "compact"),
///     ConfigChange::delete("segment.bytes"),
/// ];
/// # let _ = changes;
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct ConfigChange {
    /// The configuration key.
    pub key: String,
    /// The operation on its value.
    pub operation: Operation,
}

impl fmt::Debug for ConfigChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfigChange")
            .field("key", &self.key)
            .field("operation", protocol::debug_config_value(&self.key, &self.operation))
            .finish()
    }
}

/// An IncrementalAlterConfigs operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Sets the value.
    Set(String),
    /// Removes the override, so that the default applies again.
    Delete,
    /// Adds these comma-separated elements to a list value.
    Append(String),
    /// Removes these comma-separated elements from a list value.
    Subtract(String),
}

impl ConfigChange {
    /// Sets a value.
    pub fn set(key: impl Into<String>, value: impl Into<String>) -> Self {
        Self { key: key.into(), operation: Operation::Set(value.into()) }
    }

    /// Removes an override.
    pub fn delete(key: impl Into<String>) -> Self {
        Self { key: key.into(), operation: Operation::Delete }
    }

    /// Adds elements to a list.
    pub fn append(key: impl Into<String>, elements: impl Into<String>) -> Self {
        Self { key: key.into(), operation: Operation::Append(elements.into()) }
    }

    /// Removes elements from a list.
    pub fn subtract(key: impl Into<String>, elements: impl Into<String>) -> Self {
        Self { key: key.into(), operation: Operation::Subtract(elements.into()) }
    }

    pub(super) fn alterable(&self) -> AlterableConfig {
        let (config_operation, value) = match &self.operation {
            Operation::Set(value) => (SET, Some(value)),
            Operation::Delete => (DELETE, None),
            Operation::Append(elements) => (APPEND, Some(elements)),
            Operation::Subtract(elements) => (SUBTRACT, Some(elements)),
        };
        AlterableConfig { name: self.key.clone(), config_operation, value: value.cloned() }
    }
}

/// A resource's configuration entries, with their values and sources.
type Configs = Vec<DescribeConfigsResourceResult>;

impl Admin {
    /// Describes all configuration keys of a resource, with documentation if the broker has it.
    ///
    /// ```no_run
    /// use client::{admin::ConfigResource, protocol::api::describe_configs::SOURCE_TOPIC};
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let positions = ConfigResource::Topic("positions".into());
    /// for config in admin.describe_configs(&positions).await? {
    ///     if config.config_source == SOURCE_TOPIC {
    ///         println!("{} = {:?}", config.name, config.value);
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If the resource does not exist, or no broker responds.
    pub async fn describe_configs(&self, resource: &ConfigResource) -> Result<Configs, Error> {
        let mut configs = self.describe_resources(std::slice::from_ref(resource)).await?;
        configs.remove(resource).expect("every resource has a result")
    }

    /// [`Admin::describe_configs`] for several resources.
    ///
    /// # Errors
    /// If no broker responds. Errors of single resources are in the result.
    pub async fn describe_resources(
        &self,
        resources: &[ConfigResource],
    ) -> Result<BTreeMap<ConfigResource, Result<Configs, Error>>, Error> {
        let pool = Pool::new(self.cluster.clone());
        let mut results = BTreeMap::new();
        for (broker, resources) in by_broker(resources) {
            let send = |remaining| self.send_describe_configs(&pool, broker, remaining);
            results.extend(self.call_per_resource(resources, ToString::to_string, send).await?);
        }
        Ok(results)
    }

    async fn send_describe_configs(
        &self,
        pool: &Pool,
        broker: Option<BrokerId>,
        resources: Vec<ConfigResource>,
    ) -> Result<Vec<ResourceResult<ConfigResource, Configs>>, Error> {
        let resource = |resource: &ConfigResource| {
            let (resource_type, resource_name) = resource.key();
            DescribeConfigsResource { resource_type, resource_name, configuration_keys: None }
        };
        let request = DescribeConfigsRequest {
            resources: resources.iter().map(resource).collect(),
            include_synonyms: true,
            include_documentation: true,
        };
        let connection = self.connection_to(pool, broker).await?;
        let results = connection.call(&request).await?.results.into_iter();
        let to_result = |result: DescribeConfigsResult| {
            let key = (result.resource_type, result.resource_name);
            let matching = resources.iter().find(|resource| resource.key() == key)?.clone();
            let (code, message) = (result.error_code, result.error_message);
            Some(ResourceResult { resource: matching, code, message, value: result.configs })
        };
        Ok(results.filter_map(to_result).collect())
    }

    /// Alters the given keys and leaves all others unchanged. The changes to one resource are
    /// atomic. With `validate_only`, only checks them.
    ///
    /// ```no_run
    /// use std::collections::BTreeMap;
    ///
    /// use client::admin::{ConfigChange, ConfigResource};
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let a_day = ConfigChange::set("retention.ms", "86400000");
    /// let changes = BTreeMap::from([(ConfigResource::Topic("positions".into()), vec![a_day])]);
    /// let results = admin.incremental_alter_configs(&changes, false).await?;
    /// assert!(results.values().all(Result::is_ok));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If no broker responds. Errors of single resources are in the result. A request whose
    /// response is lost is retried, which is safe because list operations are idempotent.
    pub async fn incremental_alter_configs(
        &self,
        changes: &BTreeMap<ConfigResource, Vec<ConfigChange>>,
        validate_only: bool,
    ) -> Result<BTreeMap<ConfigResource, Result<(), Error>>, Error> {
        let pool = Pool::new(self.cluster.clone());
        let (mut results, mut failure) = (BTreeMap::new(), None);
        for (broker, resources) in by_broker(changes.keys()) {
            let broker = broker.filter(|id| self.alters_own_config(*id));
            let send = |remaining: Vec<ConfigResource>| {
                let resource = |resource: &ConfigResource| {
                    let (resource_type, resource_name) = resource.key();
                    let configs = changes[resource].iter().map(ConfigChange::alterable).collect();
                    AlterConfigsResource { resource_type, resource_name, configs }
                };
                let resources = remaining.iter().map(resource).collect();
                let request = IncrementalAlterConfigsRequest { resources, validate_only };
                self.alter_configs(&pool, broker, remaining, request)
            };
            match self.call_per_resource(resources.clone(), ToString::to_string, send).await {
                Ok(altered) => results.extend(altered),
                Err(error) => {
                    results.extend(resources.into_iter().map(|it| (it, Err(error.clone()))));
                    failure = Some(error);
                }
            }
        }

        match failure {
            Some(error) if results.values().all(Result::is_err) => Err(error),
            _ => Ok(results),
        }
    }

    async fn alter_configs(
        &self,
        pool: &Pool,
        broker: Option<BrokerId>,
        resources: Vec<ConfigResource>,
        request: IncrementalAlterConfigsRequest,
    ) -> Result<Vec<ResourceResult<ConfigResource, ()>>, Error> {
        let connection = self.connection_to(pool, broker).await?;
        let results = connection.call(&request).await?.responses.into_iter();
        let to_result = |result: AlterConfigsResourceResponse| {
            let key = (result.resource_type, result.resource_name);
            let matching = resources.iter().find(|resource| resource.key() == key)?.clone();
            let (code, message) = (result.error_code, result.error_message);
            Some(ResourceResult { resource: matching, code, message, value: () })
        };
        Ok(results.filter_map(to_result).collect())
    }

    /// Whether a change of a node's configuration goes to that node. Any broker forwards the change
    /// for one that is not in the metadata, and among controllers only the active one accepts it.
    pub(super) fn alters_own_config(&self, id: BrokerId) -> bool {
        !self.cluster.is_of_controllers() && self.cluster.brokers().iter().any(|it| it.id == id)
    }

    /// A connection to `broker`, or to any broker for `None`.
    pub(super) async fn connection_to(
        &self,
        pool: &Pool,
        broker: Option<BrokerId>,
    ) -> Result<Connection, Error> {
        let Some(id) = broker else { return self.cluster.any().await };
        if self.cluster.brokers().iter().all(|known| known.id != id) {
            // The broker may have been fenced, or not yet started, at the last refresh.
            self.cluster.refresh(&[]).await?;
        }
        pool.connection(id).await
    }
}

/// Groups resources by target broker. A broker describes only its own configuration, and Apache
/// Kafka's brokers also refuse to alter another broker's.
fn by_broker<'a>(
    resources: impl IntoIterator<Item = &'a ConfigResource>,
) -> BTreeMap<Option<BrokerId>, Vec<ConfigResource>> {
    let mut by_broker: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for resource in resources {
        by_broker.entry(resource.broker()).or_default().push(resource.clone());
    }
    by_broker
}
