//! Binds a node's ports, and runs the tasks that accept their connections.

use std::{net::SocketAddr, sync::Arc};

use base::{
    config::{Address, BrokerConfig, Listener},
    error::Error,
    network::{Acceptor, ListenerKind},
    runtime::Env,
    security::NodeTls,
};
use client::net::Listener as Bound;
use tokio::task::JoinHandle;
use tracing::error;

use crate::api::{Broker, RequestHandler};

/// The node's listeners. They are bound early, so that a port conflict is reported before the logs
/// and the controller start.
pub(super) struct Listeners {
    pub(super) controllers: Vec<Acceptor>,
    pub(super) brokers: Vec<Acceptor>,
}

impl Listeners {
    pub(super) async fn bind(
        config: &BrokerConfig,
        env: &Env,
        node_tls: &NodeTls,
    ) -> Result<Self, Error> {
        let mut listeners = Self { controllers: Vec::new(), brokers: Vec::new() };
        for listener in &config.listeners {
            let name = listener.name.clone();
            let tls = node_tls.listener(&name).filter(|_| listener.protocol.uses_tls()).cloned();
            if config.is_controller_listener(&listener.name) {
                let net = Arc::clone(&env.net);
                let (host, port) = (listener.host.clone(), listener.port);
                let bound = env.quorum_runtime.spawn(async move { net.listen(&host, port).await });
                let bound = bound.await.expect("listening doesn't panic");
                let bound = with_listen_context(bound, listener)?;
                let kind = ListenerKind::Controller;
                listeners.controllers.push(Acceptor::new(bound, name, kind, tls));
            } else {
                let bound = env.net.listen(&listener.host, listener.port).await;
                let bound = with_listen_context(bound, listener)?;
                let kind = ListenerKind::Broker;
                listeners.brokers.push(Acceptor::new(bound, name, kind, tls));
            }
        }
        Ok(listeners)
    }

    pub(super) fn addresses(&self) -> Vec<(String, SocketAddr)> {
        let all = self.brokers.iter().chain(&self.controllers);
        all.map(|acceptor| (acceptor.name.clone(), acceptor.listener.local_addr())).collect()
    }
}

fn with_listen_context(
    bound: std::io::Result<Box<dyn Bound>>,
    listener: &Listener,
) -> Result<Box<dyn Bound>, Error> {
    bound.map_err(|source| Error::Listen {
        listener: listener.name.clone(),
        host: listener.host.clone(),
        port: listener.port,
        source,
    })
}

/// Binds the HTTP listener of a key, if it is set.
pub(super) async fn bind_http(
    key: &str,
    address: Option<&Address>,
    env: &Env,
) -> Result<Option<Box<dyn Bound>>, Error> {
    let Some(Address { host, port }) = address else { return Ok(None) };
    env.net.listen(host, *port).await.map(Some).map_err(|source| Error::Listen {
        listener: key.to_owned(),
        host: host.clone(),
        port: *port,
        source,
    })
}

/// Serves the broker's APIs on a listener until shutdown.
pub(super) fn serve(acceptor: Acceptor, broker: &Arc<Broker>) -> impl Future<Output = ()> + use<> {
    let (server, shutdown) = (broker.socket_server.clone(), broker.shutdown.draining.clone());
    let broker = Arc::clone(broker);
    let new_handler = move |connection| RequestHandler::new(Arc::clone(&broker), connection);
    acceptor.run(server, new_handler, shutdown)
}

/// The tasks that accept connections.
#[derive(Debug, Default)]
pub(super) struct Acceptors {
    /// The acceptors of the controller listeners.
    pub(super) controller_listeners: Vec<JoinHandle<()>>,
    pub(super) broker_listeners: Vec<JoinHandle<()>>,
}

/// Waits for acceptors to finish after shutdown was requested. Each limits the wait for its
/// connections.
pub(super) async fn join_acceptors(acceptors: Vec<JoinHandle<()>>) {
    for acceptor in acceptors {
        if acceptor.await.is_err() {
            error!("a listener task panicked");
        }
    }
}
