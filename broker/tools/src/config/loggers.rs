//! The log levels of one node: Kafka's `broker-loggers` resource (KIP-412).
//!
//! No node forwards these requests, so the command connects to the node itself. That may be a
//! fenced broker, or a controller without the broker role.

use client::{
    Admin, Connection, ConnectionOptions, Endpoint,
    admin::{ConfigChange, Operation},
};
use metadata::near_miss::nearest;
use protocol::{
    ApiKey, BrokerId, ErrorCode,
    api::{
        describe_cluster::{DescribeClusterBroker, DescribeClusterRequest, ENDPOINT_CONTROLLERS},
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResource,
            DescribeConfigsResourceResult as Logger, RESOURCE_BROKER_LOGGER,
        },
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, DELETE, IncrementalAlterConfigsRequest, SET,
        },
    },
};

use super::change::as_pair;
use crate::{Error, connect::Connect};

const ROOT: &str = "root";

/// A connection to a node, and its loggers in alphabetical order, the root first.
pub(super) struct Loggers {
    node: BrokerId,
    connection: Connection,
    loggers: Vec<Logger>,
}

impl Loggers {
    pub(super) async fn of(connect: &Connect, node: BrokerId) -> Result<Self, Error> {
        let connection = open(connect, &locate(connect, node).await?).await?;
        let too_old = || {
            Error::Cluster(format!("node {node} cannot change its log levels at run time"))
                .with_tip("upgrade the node, or restart it with --log FILTER")
        };
        connection.version_of::<DescribeConfigsRequest>().map_err(|_| too_old())?;
        let resource = DescribeConfigsResource {
            resource_type: RESOURCE_BROKER_LOGGER,
            resource_name: node.to_string(),
            configuration_keys: None,
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        let result = connection.call(&request).await?.results.pop();
        let result = result.ok_or_else(|| no_result(node))?;
        if result.error_message.as_ref().is_some_and(|it| it.starts_with("Unsupported resource")) {
            return Err(too_old());
        }
        check(node, result.error_code, result.error_message)?;
        let mut loggers = result.configs;
        loggers.sort_by_cached_key(|logger| (logger.name != ROOT, logger.name.clone()));
        Ok(Self { node, connection, loggers })
    }

    pub(super) fn all(&self) -> Vec<&Logger> {
        self.loggers.iter().collect()
    }

    /// The root, and the loggers whose level differs from their parent's.
    pub(super) fn distinct(&self) -> Vec<&Logger> {
        let differs = |logger: &&Logger| {
            parent(&self.loggers, &logger.name).is_none_or(|parent| parent.value != logger.value)
        };
        self.loggers.iter().filter(differs).collect()
    }

    /// Looks up a logger, also by the spelling in a text log line, which has `::` for each dot.
    pub(super) fn find(&self, name: &str) -> Result<&Logger, Error> {
        let (node, dotted) = (self.node, name.replace("::", "."));
        self.loggers.iter().find(|logger| logger.name == dotted).ok_or_else(|| {
            let tip = match nearest(&dotted, self.loggers.iter().map(|it| it.name.as_str())) {
                Some(meant) => format!("did you mean {meant}?"),
                None => format!("`ottla config describe broker-loggers {node} --all` lists them"),
            };
            Error::NotFound(format!("node {node} has no logger {name}")).with_tip(tip)
        })
    }

    /// Applies the changes atomically. Returns them in the node's spelling.
    pub(super) async fn alter(
        &self,
        changes: &[ConfigChange],
        validate_only: bool,
    ) -> Result<Vec<ConfigChange>, Error> {
        let respell = |change| {
            let (name, level) = as_pair(change);
            let logger = &self.find(name)?.name;
            match level {
                Some(level) => Ok(ConfigChange::set(logger, level.to_ascii_uppercase())),
                None if logger == ROOT => {
                    Err(Error::Usage("the root logger always has a level".to_owned())
                        .with_tip("set it to the default instead: root=INFO"))
                }
                None => Ok(ConfigChange::delete(logger)),
            }
        };
        let changes: Vec<_> = changes.iter().map(respell).collect::<Result<_, _>>()?;
        let config = |change: &ConfigChange| AlterableConfig {
            name: change.key.clone(),
            config_operation: if change.operation == Operation::Delete { DELETE } else { SET },
            value: as_pair(change).1.map(str::to_owned),
        };
        let resources = vec![AlterConfigsResource {
            resource_type: RESOURCE_BROKER_LOGGER,
            resource_name: self.node.to_string(),
            configs: changes.iter().map(config).collect(),
        }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only };
        let result = self.connection.call(&request).await?.responses.pop();
        let result = result.ok_or_else(|| no_result(self.node))?;
        check(self.node, result.error_code, result.error_message)?;
        Ok(changes)
    }
}

/// The nearest logger above a name. `None` for the root.
fn parent<'a>(loggers: &'a [Logger], name: &str) -> Option<&'a Logger> {
    let ancestors = name.rmatch_indices('.').map(|(at, _)| &name[..at]);
    let mut ancestors = ancestors.chain((name != ROOT).then_some(ROOT));
    ancestors.find_map(|ancestor| loggers.iter().find(|logger| logger.name == ancestor))
}

/// A node's address. Only the lookup of a controller through a broker needs an active controller.
async fn locate(connect: &Connect, node: BrokerId) -> Result<Endpoint, Error> {
    let endpoint = |listed: Vec<DescribeClusterBroker>| {
        let found = listed.into_iter().find(|listed| listed.broker_id == node)?;
        Some(Endpoint { host: found.host, port: found.port.try_into().ok()? })
    };
    let cluster = match connect.cluster_unless_controller(false).await {
        Ok(cluster) => cluster,
        // The bootstrap address is a controller listener.
        Err(Error::Client(client::Error::UnsupportedVersion {
            address,
            api: ApiKey::Metadata,
            ..
        })) => {
            let controller = address.parse().map_err(|error| Error::Usage(format!("{error}")))?;
            let request = DescribeClusterRequest {
                endpoint_type: ENDPOINT_CONTROLLERS,
                ..Default::default()
            };
            let listed = open(connect, &controller).await?.call(&request).await?.brokers;
            return endpoint(listed).ok_or_else(|| {
                Error::NotFound(format!("the controller at {address} knows no controller {node}"))
                    .with_tip("for a broker, give --bootstrap the address of a broker")
            });
        }
        Err(error) => return Err(error),
    };
    if let Some(broker) = cluster.brokers().into_iter().find(|broker| broker.id == node) {
        return Ok(broker.endpoint);
    }
    let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    let registered = cluster.any().await?.call(&request).await;
    if let Some(fenced) = registered.ok().and_then(|response| endpoint(response.brokers)) {
        return Ok(fenced);
    }
    let mut quorum = Admin::new(cluster).describe_quorum().await?;
    let listener = quorum.nodes.remove(&node).and_then(|listeners| listeners.into_iter().next());
    listener.map(|listener| Endpoint { host: listener.host, port: listener.port }).ok_or_else(
        || {
            Error::NotFound(format!("node {node} is neither a registered broker nor a controller"))
                .with_tip("`ottla cluster status` lists the nodes")
        },
    )
}

async fn open(connect: &Connect, Endpoint { host, port }: &Endpoint) -> Result<Connection, Error> {
    Ok(Connection::open(&*connect.env()?.net, host, *port, &ConnectionOptions::default()).await?)
}

fn check(node: BrokerId, code: ErrorCode, message: Option<String>) -> Result<(), Error> {
    if code.is_none() {
        return Ok(());
    }
    let subject = format!("broker-loggers {node}").into();
    Err(client::Error::Answer { subject, code, message: message.map(Into::into) }.into())
}

fn no_result(node: BrokerId) -> Error {
    Error::Cluster(format!("the response of node {node} has no result for broker-loggers"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parent_is_the_nearest_existing_logger() {
        let logger = |name: &str| Logger { name: name.to_owned(), ..Logger::default() };
        let loggers = [ROOT, "a", "a.b.c", "ab"].map(logger);
        let parent_of = |name| parent(&loggers, name).map(|parent| parent.name.as_str());
        let parents = [ROOT, "a", "a.b.c", "ab"].map(parent_of);
        assert_eq!(parents, [None, Some(ROOT), Some("a"), Some(ROOT)]);
    }
}
