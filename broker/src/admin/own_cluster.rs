//! An admin client for the broker's own cluster, for metrics that need the state of other brokers.

use std::sync::Arc;

use client::{Admin, Cluster, ClusterOptions, Endpoint};
use protocol::ErrorCode;

use crate::api::Broker;

/// Connects a client that bootstraps from this broker's inter-broker listener.
pub(super) async fn connect(broker: &Broker) -> Result<Admin, client::Error> {
    let listener = &broker.config.inter_broker_listener_name;
    let image = broker.cluster.metadata.owned_image();
    let own = image.brokers().get(broker.id()).and_then(|own| own.endpoint(listener));
    let bootstrap = own.map(|own| Endpoint { host: own.host.clone(), port: own.port });
    let bootstrap = bootstrap.ok_or_else(|| client::Error::Answer {
        subject: format!("broker {}", broker.id()).into(),
        code: ErrorCode::BrokerIdNotRegistered,
        message: None,
    })?;
    let env = client::Env { net: Arc::clone(&broker.peers.brokers), ..broker.env.for_client() };
    let options = ClusterOptions { allow_auto_topic_creation: false, ..ClusterOptions::default() };
    Ok(Admin::new(Cluster::connect(env, vec![bootstrap], options).await?))
}
