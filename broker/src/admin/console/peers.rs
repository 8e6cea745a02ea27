//! The console's connections to the nodes of its cluster, its own node included.
//!
//! The admin client is not used: it retries until a whole operation succeeds, and its FindCoordinator
//! requests create the internal topics. Here a request is sent once, to the node that the local image
//! names.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use base::{cluster::PeerNets, network::ListenerKind};
use client::{Cluster, ClusterOptions, Connection, ConnectionOptions, Endpoint};
use protocol::{Request, sync::Mutex};
use tokio::time::timeout;

/// The timeout of one request, with connecting. A page needs at most three in sequence.
const CALL_TIMEOUT: Duration = Duration::from_millis(2500);

/// The limit on idle connections to one address.
const IDLE_MAX: usize = 4;

const RESPONSE_BYTES_MAX: usize = 64 << 20;

pub(super) struct Peers {
    nets: PeerNets,
    options: ConnectionOptions,
    /// A connection carries one request at a time, so that a slow one delays no other page.
    idle: Mutex<BTreeMap<Endpoint, Vec<Connection>>>,
}

impl Peers {
    pub(super) fn new(nets: PeerNets) -> Self {
        let options = ConnectionOptions {
            client_id: Some("ottla-console".to_owned()),
            response_bytes_max: RESPONSE_BYTES_MAX,
            ..ConnectionOptions::default()
        };
        Self { nets, options, idle: Mutex::default() }
    }

    /// Sends a request. The error is a message for the page.
    pub(super) async fn call<R: Request>(
        &self,
        kind: ListenerKind,
        to: &Endpoint,
        request: &R,
    ) -> Result<R::Response, String> {
        match timeout(CALL_TIMEOUT, Box::pin(self.exchange(kind, to, request))).await {
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(_) => Err(format!("no response from {to} within {CALL_TIMEOUT:?}")),
        }
    }

    /// A client with its own connections, for code that the console shares with the commands. It
    /// creates no topic, and does not retry.
    pub(super) async fn cluster(
        &self,
        env: client::Env,
        bootstrap: Vec<Endpoint>,
    ) -> Result<Cluster, client::Error> {
        let env = client::Env { net: Arc::clone(&self.nets.brokers), ..env };
        let options = ClusterOptions {
            connection: self.options.clone(),
            retry_for: Duration::ZERO,
            allow_auto_topic_creation: false,
            ..ClusterOptions::default()
        };
        Box::pin(Cluster::connect(env, bootstrap, options)).await
    }

    async fn exchange<R: Request>(
        &self,
        kind: ListenerKind,
        to: &Endpoint,
        request: &R,
    ) -> Result<R::Response, client::Error> {
        let net = match kind {
            ListenerKind::Broker => &self.nets.brokers,
            ListenerKind::Controller => &self.nets.controllers,
        };
        let connection = match self.take_idle(to) {
            Some(connection) => connection,
            None => Connection::open(&**net, &to.host, to.port, &self.options).await?,
        };
        let response = connection.call(request).await?;
        let mut idle = self.idle.lock();
        let connections = idle.entry(to.clone()).or_default();
        if connections.len() < IDLE_MAX {
            connections.push(connection);
        }
        Ok(response)
    }

    fn take_idle(&self, to: &Endpoint) -> Option<Connection> {
        let mut idle = self.idle.lock();
        idle.retain(|_, connections| {
            connections.retain(|connection| connection.ended().is_none());
            !connections.is_empty()
        });
        idle.get_mut(to)?.pop()
    }
}
