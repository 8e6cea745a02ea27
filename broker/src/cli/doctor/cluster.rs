//! Connects to the cluster of a running broker, as that broker, for the checks that need its metadata.

use std::{sync::Arc, time::Duration};

use base::{cluster::PeerNets, config::BrokerConfig};
use client::{Cluster, ClusterOptions, Endpoint, Env};
use controller::rehearsal::GatherError;
use tokio::time::timeout;

use super::NodeState;

/// The limit on reading the cluster's state.
const READ_TIME_MAX: Duration = Duration::from_secs(8);

/// The way to a running broker.
pub(super) struct OwnBroker {
    endpoint: Endpoint,
    env: Env,
}

impl OwnBroker {
    /// `None` unless the node is a running broker with a known address.
    pub(super) fn find(config: &BrokerConfig, node: &NodeState, peers: &PeerNets) -> Option<Self> {
        // The configuration does not have a port that the system has chosen.
        let mut listeners =
            config.advertised_listeners.iter().filter(|listener| listener.port != 0);
        let own = listeners.find(|listener| listener.name == config.inter_broker_listener_name)?;

        (node.is_running && config.roles.broker).then(|| Self {
            endpoint: Endpoint { host: own.host.clone(), port: own.port },
            env: Env { net: Arc::clone(&peers.brokers), ..Env::system() },
        })
    }

    /// Runs `read` on the cluster, or says why that gave no result.
    pub(super) async fn read<T>(
        &self,
        read: impl AsyncFnOnce(&Cluster) -> Result<T, GatherError>,
    ) -> Result<T, String> {
        let options = ClusterOptions {
            retry_for: Duration::ZERO,
            allow_auto_topic_creation: false,
            ..ClusterOptions::default()
        };
        let reading = async {
            let cluster =
                Cluster::connect(self.env.clone(), vec![self.endpoint.clone()], options).await?;
            read(&cluster).await
        };

        match timeout(READ_TIME_MAX, Box::pin(reading)).await {
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(_) => Err(format!("no verdict in {} s", READ_TIME_MAX.as_secs())),
        }
    }
}
