//! Lists, describes and alters configuration resources of every type, including the groups and
//! client metrics subscriptions that [`ConfigResource`] cannot name.

use std::fmt;

use protocol::{
    BrokerId, Message,
    api::{
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
            RESOURCE_BROKER, RESOURCE_BROKER_LOGGER, RESOURCE_CLIENT_METRICS, RESOURCE_GROUP,
            RESOURCE_TOPIC,
        },
        incremental_alter_configs::{AlterConfigsResource, IncrementalAlterConfigsRequest},
        list_config_resources::{self, ListConfigResourcesRequest},
    },
};

use super::{Admin, ConfigChange, ConfigResource, ResourceResult, missing_from_response};
use crate::error::Error;

/// The first ListConfigResources version that lists more than client metrics subscriptions.
const ALL_KINDS_FROM: i16 = 1;

/// The type of a configuration resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
#[repr(i8)]
pub enum ResourceKind {
    /// A topic.
    Topic = RESOURCE_TOPIC,
    /// A broker. The empty name stands for the cluster-wide defaults.
    Broker = RESOURCE_BROKER,
    /// A broker's log levels.
    BrokerLoggers = RESOURCE_BROKER_LOGGER,
    /// A subscription to client metrics (KIP-714).
    ClientMetrics = RESOURCE_CLIENT_METRICS,
    /// A group.
    Group = RESOURCE_GROUP,
}

impl ResourceKind {
    const ALL: [Self; 5] =
        [Self::Topic, Self::Broker, Self::BrokerLoggers, Self::ClientMetrics, Self::Group];
}

impl fmt::Display for ResourceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Topic => "topic",
            Self::Broker => "broker",
            Self::BrokerLoggers => "broker-loggers",
            Self::ClientMetrics => "client-metrics",
            Self::Group => "group",
        })
    }
}

/// A configuration resource of any type.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct ResourceId {
    /// The resource's type.
    pub kind: ResourceKind,
    /// The resource's name or id.
    pub name: String,
}

impl ResourceId {
    /// Names a resource.
    pub fn new(kind: ResourceKind, name: impl Into<String>) -> Self {
        Self { kind, name: name.into() }
    }

    /// The broker that must receive the request, or `None` if any broker can serve it.
    fn broker(&self) -> Option<BrokerId> {
        let is_broker = matches!(self.kind, ResourceKind::Broker | ResourceKind::BrokerLoggers);
        self.name.parse().ok().filter(|_| is_broker).map(BrokerId)
    }
}

impl From<&ConfigResource> for ResourceId {
    fn from(resource: &ConfigResource) -> Self {
        match resource {
            ConfigResource::Topic(name) => Self::new(ResourceKind::Topic, name.as_str()),
            ConfigResource::Broker(id) => Self::new(ResourceKind::Broker, id.to_string()),
            ConfigResource::EveryBroker => Self::new(ResourceKind::Broker, ""),
        }
    }
}

impl fmt::Display for ResourceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            ResourceKind::Broker if self.name.is_empty() => f.write_str("every broker"),
            kind => write!(f, "{kind} {}", self.name),
        }
    }
}

impl Admin {
    /// The resources of these kinds, or of all if `kinds` is empty, in order of kind and name. A
    /// group or a subscription is listed if it sets a key.
    ///
    /// # Errors
    /// If no broker responds, or the broker is too old: before Kafka 4.1, it lists only
    /// subscriptions.
    pub async fn list_config_resources(
        &self,
        kinds: &[ResourceKind],
    ) -> Result<Vec<ResourceId>, Error> {
        let resource_types = kinds.iter().map(|kind| *kind as i8).collect();
        let request = ListConfigResourcesRequest { resource_types };
        let version_min = if kinds == [ResourceKind::ClientMetrics] { 0 } else { ALL_KINDS_FROM };
        let list = || async {
            let connection = self.cluster.any().await?;
            let versions = version_min..=*ListConfigResourcesRequest::VERSIONS.end();
            let version = connection.version_within::<ListConfigResourcesRequest>(versions)?;
            let response = connection.call_at(&request, version).await?;
            Error::check(response.error_code, "ListConfigResources", None)?;
            Ok(response.config_resources)
        };
        let known = |listed: list_config_resources::ConfigResource| {
            let mut kinds = ResourceKind::ALL.into_iter();
            let kind = kinds.find(|kind| *kind as i8 == listed.resource_type)?;
            Some(ResourceId::new(kind, listed.resource_name))
        };
        let listed = self.cluster.retry(list).await?;
        let mut resources: Vec<_> = listed.into_iter().filter_map(known).collect();
        resources.sort();
        Ok(resources)
    }

    /// [`Admin::describe_configs`] for a resource of any type.
    ///
    /// # Errors
    /// If the broker does not know the resource or its type, or no broker responds.
    pub async fn describe_resource_configs(
        &self,
        resource: &ResourceId,
    ) -> Result<Vec<DescribeConfigsResourceResult>, Error> {
        let request = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                resource_type: resource.kind as i8,
                resource_name: resource.name.clone(),
                configuration_keys: None,
            }],
            include_synonyms: true,
            include_documentation: true,
        };
        let pool = self.pool();
        self.call_for(resource, || async {
            let connection = self.connection_to(&pool, resource.broker()).await?;
            let result = connection.call(&request).await?.results.pop();
            Ok(result.map(|it| (it.error_code, it.error_message, it.configs)))
        })
        .await
    }

    /// [`Admin::incremental_alter_configs`] for one resource of any type.
    ///
    /// ```no_run
    /// use client::admin::{ConfigChange, ResourceId, ResourceKind};
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let billing = ResourceId::new(ResourceKind::Group, "billing");
    /// let timeout = ConfigChange::set("consumer.session.timeout.ms", "60000");
    /// admin.alter_resource_configs(&billing, &[timeout], false).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If the broker refuses a change, or no broker responds.
    pub async fn alter_resource_configs(
        &self,
        resource: &ResourceId,
        changes: &[ConfigChange],
        validate_only: bool,
    ) -> Result<(), Error> {
        let resources = vec![AlterConfigsResource {
            resource_type: resource.kind as i8,
            resource_name: resource.name.clone(),
            configs: changes.iter().map(ConfigChange::alterable).collect(),
        }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only };
        // Log levels are not in the metadata, so each controller changes its own.
        let is_of_controller =
            resource.kind == ResourceKind::BrokerLoggers && self.cluster.is_of_controllers();
        let broker = resource.broker().filter(|id| is_of_controller || self.alters_own_config(*id));
        let pool = self.pool();
        self.call_for(resource, || async {
            let connection = self.connection_to(&pool, broker).await?;
            let result = connection.call(&request).await?.responses.pop();
            Ok(result.map(|it| (it.error_code, it.error_message, ())))
        })
        .await
    }

    /// [`Admin::call_per_resource`] for one resource.
    async fn call_for<T, F>(&self, resource: &ResourceId, send: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<Option<(protocol::ErrorCode, Option<String>, T)>, Error>>,
    {
        let send = |_| {
            let sent = send();
            async move {
                let (code, message, value) =
                    sent.await?.ok_or_else(|| missing_from_response(resource))?;
                Ok(vec![ResourceResult { resource: (), code, message, value }])
            }
        };
        let mut results = self.call_per_resource([()], |()| resource.to_string(), send).await?;
        results.remove(&()).expect("the resource has a result")
    }
}
