//! The state that the SASL logins of a node's connections share.

use std::{collections::BTreeMap, sync::Arc};

use sasl::Mechanism;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinHandle,
};

use super::{Principal, Sessions, jwks::JwksCache};
use crate::{
    config::{BrokerConfig, ConfigError, SaslListener},
    metrics::Counter,
    runtime::{Supervisor, blocking},
};

/// The listeners that use SASL, by name.
#[derive(Debug)]
pub struct Authenticator(BTreeMap<String, Arc<ListenerAuthenticator>>);

/// The logins of one listener.
#[derive(Debug)]
pub struct ListenerAuthenticator {
    pub settings: SaslListener,
    /// Present if OAUTHBEARER is enabled.
    pub jwks: Option<Arc<JwksCache>>,
    pub metrics: LoginMetrics,
    pub sessions: Sessions,
    /// One expensive check at a time for first logins, so that a flood takes at most one core.
    login_checks: Arc<Semaphore>,
    /// Connected clients have their own queue, or a flood would make their sessions expire.
    reauthentication_checks: Arc<Semaphore>,
}

#[derive(Debug, Default)]
pub struct LoginMetrics {
    pub logins: BTreeMap<Mechanism, Counter>,
    pub failed_logins: Counter,
    pub reauthentications: Counter,
    pub failed_reauthentications: Counter,
    /// Connections that were closed for a request after their session's expiry.
    pub expired_sessions: Counter,
}

impl Authenticator {
    /// Fetches the JWKS of each listener that has OAUTHBEARER, and checks the keytabs.
    ///
    /// # Errors
    /// If a listener could never get a key to verify a token with.
    pub async fn load(config: &BrokerConfig) -> Result<Self, ConfigError> {
        let mut listeners = BTreeMap::new();
        for listener in config.listeners.iter().filter(|own| own.protocol.uses_sasl()) {
            let name = &listener.name;
            // A program can change `listeners` after loading. The listener must not become open.
            let settings = config.sasl.listeners.get(name).cloned().ok_or_else(|| {
                ConfigError::Rule(format!("listener {name} uses SASL, but has no SASL settings"))
            })?;
            let jwks = match &settings.oauth {
                Some(oauth) => Some(JwksCache::load(oauth).await.map_err(ConfigError::Rule)?),
                None => None,
            };
            if let Some(acceptor) = settings.kerberos.clone() {
                let subject = format!("listener {name}, keytab {}", acceptor.keytab);
                let checked = blocking::spawn(move || acceptor.check())
                    .await
                    .expect("checking a keytab doesn't panic");
                checked
                    .map_err(|error| ConfigError::Rule(format!("{subject}: {}", error.message)))?;
            }
            let logins = settings.mechanisms.keys().map(|it| (*it, Counter::default())).collect();
            let listener = ListenerAuthenticator {
                sessions: Sessions::default(),
                settings,
                jwks,
                metrics: LoginMetrics { logins, ..LoginMetrics::default() },
                login_checks: Arc::new(Semaphore::new(1)),
                reauthentication_checks: Arc::new(Semaphore::new(1)),
            };
            listeners.insert(name.clone(), Arc::new(listener));
        }
        Ok(Self(listeners))
    }

    /// `None` if the listener does not use SASL.
    pub fn listener(&self, name: &str) -> Option<&Arc<ListenerAuthenticator>> {
        self.0.get(name)
    }

    pub fn listeners(&self) -> impl Iterator<Item = (&str, &ListenerAuthenticator)> {
        self.0.iter().map(|(name, listener)| (name.as_str(), &**listener))
    }

    /// Starts the tasks that refresh each JWKS.
    pub fn start(&self, supervisor: &Supervisor) -> Vec<JoinHandle<()>> {
        let caches = self.0.values().filter_map(|listener| listener.jwks.clone());
        caches.map(|it| supervisor.spawn("JWKS refresh", move || Arc::clone(&it).run())).collect()
    }
}

/// The principal with which this node connects to controllers, if it logs in with a user name.
pub fn node_principal(config: &BrokerConfig) -> Option<Principal> {
    let mechanism = config.static_overrides.get("sasl.mechanism.controller.protocol")?;
    let listener = config.controller_listener_names.first()?;
    let login = config.sasl.node_jaas(listener, Mechanism::from_name(mechanism)?).ok()?;
    login.option("username").map(Principal::user)
}

impl ListenerAuthenticator {
    /// Waits for the turn to verify a bearer token or a ticket, or to derive a delegation token's credential.
    /// A connection waits here at most once at a time, and a new one no longer than its login timeout.
    pub async fn check_permit(&self, is_reauthentication: bool) -> OwnedSemaphorePermit {
        let checks = match is_reauthentication {
            true => &self.reauthentication_checks,
            false => &self.login_checks,
        };
        Arc::clone(checks).acquire_owned().await.expect("never closed")
    }
}
