//! A cluster handle that is connected to the controller listeners (KIP-919).
//!
//! Controllers do not serve Metadata. DescribeCluster takes its place, so the handle's list of
//! brokers holds the controllers.

use futures_util::future::BoxFuture;
use protocol::{
    ErrorCode,
    api::{
        describe_cluster::{DescribeClusterRequest, ENDPOINT_CONTROLLERS},
        metadata::{MetadataResponse, MetadataResponseBroker},
    },
};
use tokio::time::Instant;

use super::{Cluster, ClusterOptions, Env};
use crate::{connection::Connection, endpoint::Endpoint, error::Error};

impl Cluster {
    /// Bootstraps from controller listeners, like Kafka's `bootstrap.controllers`.
    ///
    /// The handle serves the [`Admin`](crate::Admin) operations that controllers offer, and sends
    /// them to the active controller. [`Cluster::brokers`] lists the controllers. An operation that
    /// needs a topic's metadata fails with [`Error::UnsupportedVersion`].
    ///
    /// # Panics
    /// If `bootstrap` is empty.
    ///
    /// # Errors
    /// As [`Cluster::connect`], or if an endpoint is a broker listener.
    pub async fn connect_to_controllers(
        env: Env,
        bootstrap: Vec<Endpoint>,
        options: ClusterOptions,
    ) -> Result<Self, Error> {
        let cluster = Self::new(env, bootstrap, options, true);
        cluster.retry(|| cluster.refresh(&[])).await?;
        Ok(cluster)
    }

    /// Whether the handle comes from [`Cluster::connect_to_controllers`].
    pub(crate) fn is_of_controllers(&self) -> bool {
        self.shared.is_of_controllers
    }

    /// Refreshes the list of controllers, and moves `open` to the active one if that is reachable.
    pub(super) fn describe_controllers<'a>(
        &'a self,
        open: &'a mut Option<Connection>,
    ) -> BoxFuture<'a, Result<MetadataResponse, Error>> {
        Box::pin(async move {
            let connection = self.reuse_or_connect(open).await?;
            let request = DescribeClusterRequest {
                endpoint_type: ENDPOINT_CONTROLLERS,
                ..Default::default()
            };
            let limit = self.options().connection.connect_timeout;
            let Some(described) = connection.within(limit, connection.call(&request)).await else {
                *open = None;
                return Err(Error::from_code(ErrorCode::RequestTimedOut, "DescribeCluster", None));
            };
            let described = match described {
                Ok(described) => described,
                Err(error) => return Err(self.explain_disconnect(&connection, error).await),
            };
            let message = described.error_message.as_deref();
            Error::check(described.error_code, connection.address(), message)?;

            let controllers = described.brokers.into_iter().map(|node| MetadataResponseBroker {
                node_id: node.broker_id,
                host: node.host,
                port: node.port,
                rack: node.rack,
            });
            let response = MetadataResponse {
                brokers: controllers.collect(),
                cluster_id: Some(described.cluster_id),
                controller_id: described.controller_id,
                ..Default::default()
            };
            self.cache().update(&response, Instant::now());

            let active = self.brokers().into_iter().find(|node| node.id == response.controller_id);
            if active.is_none() {
                // This controller may be cut off from a majority that has a leader.
                self.maybe_switch_broker();
            }

            // If the active controller is unreachable under its address, the bootstrap address may
            // still lead to it. If not, the request fails with NOT_CONTROLLER and is retried.
            if let Some(endpoint) = active.map(|node| node.endpoint)
                && connection.address() != format!("{}:{}", endpoint.host, endpoint.port)
                && let Ok(to_active) = self.open(&endpoint).await
            {
                *open = Some(to_active);
            }
            Ok(response)
        })
    }
}
