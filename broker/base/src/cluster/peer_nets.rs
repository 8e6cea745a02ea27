//! The networks on which this node connects to other nodes, each with the TLS settings and the login
//! of its listener.

use std::{io, sync::Arc};

use client::{
    Security,
    net::{Listener, Login, Net, Stream},
};
use controller::{BrokerAccess, RequestRoute};
use futures_util::{FutureExt as _, future::BoxFuture};

use super::controller_net::ControllerNet;
use crate::{
    config::{BrokerConfig, ConfigError, NodeLogin, PeerListener, SecurityProtocol},
    error::Error,
    runtime::{Env, blocking, log::info},
    security::NodeTls,
};

#[derive(Clone, Debug)]
pub struct PeerNets {
    /// For the inter-broker listener. On a controller-only node without its credentials, every
    /// connection fails with the reason.
    pub brokers: Arc<dyn Net>,
    /// For the controller listeners.
    pub controllers: Arc<dyn Net>,
    /// The controller's access to the brokers.
    pub broker_access: BrokerAccess,
}

impl PeerNets {
    /// For a command that connects with a node's identity, without starting the node.
    ///
    /// # Errors
    /// If the certificates or a login cannot be loaded.
    pub async fn for_command(config: &BrokerConfig, env: &client::Env) -> Result<Self, Error> {
        let tls = NodeTls::load(config, &Arc::default()).await?;
        Self::load(config, env, &tls).await
    }

    /// # Errors
    /// If a login that the node needs cannot be loaded.
    pub async fn load(
        config: &BrokerConfig,
        env: &client::Env,
        tls: &NodeTls,
    ) -> Result<Self, Error> {
        let refused = |reason| Error::Config(ConfigError::Rule(reason));
        let mut listeners = Vec::new();
        for listener in &config.peers.controllers {
            match net_of(listener, env, tls).await {
                Ok(net) => listeners.push((listener.protocol, net)),
                Err(reason) if listeners.is_empty() => return Err(refused(reason)),
                Err(reason) => {
                    crate::runtime::log::warn!(
                        listener = listener.name,
                        reason,
                        "cannot connect to this controller listener"
                    );
                }
            }
        }
        let controllers = ControllerNet::over(listeners, config.controllers());

        let inter_broker = match &config.peers.inter_broker {
            Ok(listener) => net_of(listener, env, tls).await.map(|net| (listener, net)),
            Err(reason) => Err(reason.clone()),
        };
        let (brokers, requests) = match inter_broker {
            Ok((PeerListener { protocol: SecurityProtocol::Plaintext, .. }, net)) => {
                (net, RequestRoute::Plaintext)
            }
            Ok((PeerListener { name, .. }, net)) => {
                (Arc::clone(&net), RequestRoute::Secured { listener: name.clone(), net })
            }
            Err(reason) if config.roles.broker => return Err(refused(reason)),
            Err(reason) => {
                info!(
                    reason,
                    "this controller cannot send requests to brokers, so it fences a frozen one only \
                     after broker.session.timeout.ms"
                );
                (Arc::new(NoCredentials(reason)) as Arc<dyn Net>, RequestRoute::Closed)
            }
        };
        let transport = Arc::new(WithFallback(Arc::clone(&env.net)));
        let broker_access = BrokerAccess { transport, requests };
        Ok(Self { brokers, controllers, broker_access })
    }

    /// The network that has this node's credentials for one of its own listeners, if any does.
    #[cfg(feature = "cli")]
    pub fn for_own_listener(&self, config: &BrokerConfig, name: &str) -> Option<&dyn Net> {
        if config.controller_listener_names.first().is_some_and(|first| first == name) {
            return Some(&*self.controllers);
        }
        (name == config.inter_broker_listener_name).then_some(&*self.brokers)
    }
}

impl Env {
    /// The parts that a client needs. Its network has no security yet.
    #[doc(hidden)]
    pub fn for_client(&self) -> client::Env {
        client::Env {
            net: Arc::clone(&self.net),
            clock: Arc::clone(&self.clock),
            entropy: Arc::clone(&self.entropy),
        }
    }
}

/// The error is one line that names the setting.
async fn net_of(
    listener: &PeerListener,
    env: &client::Env,
    tls: &NodeTls,
) -> Result<Arc<dyn Net>, String> {
    if listener.protocol == SecurityProtocol::Plaintext {
        return Ok(Arc::new(WithFallback(Arc::clone(&env.net))));
    }

    let name = &listener.name;
    let mut security = match listener.login.clone() {
        None => Security::plaintext(),
        Some(NodeLogin::Password(login)) => Security::plaintext().with_sasl(login.into()),
        Some(NodeLogin::Kerberos(settings)) => {
            let initiator = kerberos::Initiator::new(settings.clone());
            let checked = blocking::spawn(move || initiator.check())
                .await
                .expect("checking a keytab doesn't panic");
            checked.map_err(|error| {
                format!("this node's Kerberos login to the listener {name}: {}", error.message)
            })?;
            Security::plaintext().with_sasl(settings.into())
        }
        Some(NodeLogin::OAuth(properties)) => {
            let pairs = properties.into_iter().map(|(key, value)| (key, value.expose().clone()));
            let loaded = blocking::spawn(move || Security::from_properties(pairs)).await;
            let loaded = loaded.expect("loading a login doesn't panic");
            loaded.map_err(|error| format!("this node's login to the listener {name}: {error}"))?
        }
    };
    if listener.protocol.uses_tls() {
        let connector = tls.connector(name);
        let connector = connector
            .ok_or_else(|| format!("this node has no TLS settings for the listener {name}"))?;
        security = security.with_tls(connector.into());
    }
    Ok(env.clone().with_security(security).net)
}

/// A network that uses a host's earlier addresses in an outage of DNS, for connections without
/// credentials. A stranger at such an address gains nothing from a PLAINTEXT listener's traffic that it
/// could not get by connecting to that listener.
#[derive(Debug)]
struct WithFallback(Arc<dyn Net>);

impl Net for WithFallback {
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        self.0.listen(host, port)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        self.0.connect_with_fallback(host, port)
    }

    fn login(&self, host: &str, port: u16) -> Option<Login> {
        self.0.login(host, port)
    }
}

/// A network whose connections all fail, so that nothing falls back to plaintext.
#[derive(Debug)]
struct NoCredentials(String);

impl NoCredentials {
    fn fail<T: Send + 'static>(&self) -> BoxFuture<'static, io::Result<T>> {
        let reason = format!("this node has no credentials for the brokers: {}", self.0);
        std::future::ready(Err(io::Error::other(reason))).boxed()
    }
}

impl Net for NoCredentials {
    fn listen(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        self.fail()
    }

    fn connect(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Stream>> {
        self.fail()
    }
}
