//! A node's certificates: one [`ListenerTls`] for each listener name that uses TLS, and the task
//! that reloads them.

mod listener;
mod loaded;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use metadata::config::{Overrides, listener_tls_key};
use protocol::Secret;
use tokio::{
    sync::{Mutex, Notify},
    task::JoinHandle,
    time::timeout,
};

use super::Audit;
use crate::{
    config::{BrokerConfig, ConfigError},
    runtime::{Supervisor, blocking, log::warn},
};
pub use listener::ListenerTls;

/// The TLS state of a node. Without a listener that uses TLS, it starts no task and reads no file.
#[derive(Debug, Default)]
pub struct NodeTls {
    listeners: BTreeMap<String, Arc<ListenerTls>>,
    admin: Option<Arc<ListenerTls>>,
    reload_interval: Option<Duration>,
    /// The TLS keys of this broker's dynamic configuration.
    dynamic: ArcSwap<Secret<Overrides>>,
    dynamic_changed: Notify,
    /// Held while stores are read, so that at most one blocking thread does so.
    reading: Arc<Mutex<()>>,
}

impl NodeTls {
    /// Reads the stores of all listeners.
    ///
    /// # Errors
    /// The setting that cannot be honoured.
    pub async fn load(config: &BrokerConfig, audit: &Arc<Audit>) -> Result<Arc<Self>, ConfigError> {
        // A program can change `listeners` after loading. The listener must not become plaintext.
        for own in config.listeners.iter().filter(|own| own.protocol.uses_tls()) {
            if !config.tls.listeners.get(&own.name).is_some_and(|it| it.is_served) {
                let message = format!("listener {} uses TLS, but has no TLS settings", own.name);
                return Err(ConfigError::Rule(message));
            }
        }
        if config.tls.listeners.is_empty() && config.tls.admin.is_none() {
            return Ok(Arc::default());
        }
        let (config, audit) = (config.clone(), Arc::clone(audit));
        let loaded = blocking::spawn(move || Self::read(&config, &audit)).await;
        loaded.expect("reading stores doesn't panic").map(Arc::new).map_err(ConfigError::Rule)
    }

    fn read(config: &BrokerConfig, audit: &Arc<Audit>) -> Result<Self, String> {
        let timeout = config.tls.handshake_timeout;
        let load = |own| ListenerTls::load(own, timeout, Arc::clone(audit)).map(Arc::new);
        let mut listeners = BTreeMap::new();
        for (name, own) in &config.tls.listeners {
            match load(own.clone()) {
                Ok(loaded) => drop(listeners.insert(name.clone(), loaded)),
                // Kafka's controllers never connect to brokers, so they may lack these stores.
                Err(error) if !config.roles.broker && !config.is_controller_listener(name) => {
                    warn!("this controller can't probe brokers: {error}");
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Self {
            listeners,
            admin: config.tls.admin.clone().map(load).transpose()?,
            reload_interval: config.tls.reload_interval,
            ..Self::default()
        })
    }

    /// `None` if the listener does not use TLS.
    pub fn listener(&self, name: &str) -> Option<&Arc<ListenerTls>> {
        self.listeners.get(name)
    }

    /// `None` if the admin port does not use TLS.
    pub fn admin(&self) -> Option<&Arc<ListenerTls>> {
        self.admin.as_ref()
    }

    /// The connector for the inter-broker listener or a controller listener of other nodes. It
    /// follows reloads. `None` if the listener does not use TLS, or if this is only a controller and
    /// has no stores for the inter-broker listener.
    pub(crate) fn connector(&self, listener: &str) -> Option<tls::Connector> {
        self.listeners.get(listener)?.connector()
    }

    pub fn all(&self) -> impl Iterator<Item = &Arc<ListenerTls>> {
        self.listeners.values().chain(&self.admin)
    }

    pub fn is_used(&self) -> bool {
        self.all().next().is_some()
    }

    /// Takes this broker's dynamic configuration from a new image. The stores are read later.
    pub fn set_dynamic(&self, overrides: &Overrides) {
        if !self.is_used() {
            return;
        }
        let own = overrides.iter().filter(|(key, _)| listener_tls_key(key).is_some());
        let own: Overrides = own.map(|(key, value)| (key.clone(), value.clone())).collect();
        if own != *self.dynamic.load().expose() {
            self.dynamic.store(Arc::new(Secret::new(own)));
            self.dynamic_changed.notify_one();
        }
    }

    /// Checks the stores that the listeners `is_affected` would have with a new dynamic
    /// configuration.
    ///
    /// # Errors
    /// A message that may be sent to the client.
    pub async fn validate(
        self: &Arc<Self>,
        dynamic: Overrides,
        is_affected: impl Fn(&str) -> bool + Send + 'static,
    ) -> Result<(), String> {
        self.with_stores(move |this| {
            let mut affected = this.all().filter(|own| is_affected(&own.config.prefix()));
            affected.try_for_each(|own| own.validate(&dynamic))
        })
        .await
    }

    /// Brings all listeners up to date with the dynamic configuration and the stores' files.
    pub async fn reload(self: &Arc<Self>) {
        if self.is_used() {
            self.with_stores(|this| {
                let dynamic = this.dynamic.load_full();
                this.all().for_each(|own| own.reload(dynamic.expose()));
            })
            .await;
        }
    }

    /// Applies the dynamic configuration before the broker's listeners accept connections.
    ///
    /// # Errors
    /// A dynamic trust store can't be used. The static one may hold a CA that it has withdrawn.
    pub async fn apply_at_start(self: &Arc<Self>) -> Result<(), ConfigError> {
        self.reload().await;
        let dynamic = self.dynamic.load_full();
        for own in self.all() {
            if let Some(reason) = own.reload_failure()
                && let Some(key) = own.config.dynamic_trust_key(dynamic.expose())
            {
                return Err(ConfigError::Rule(format!(
                    "this broker's dynamic {key} can't be applied: {reason}; restore the stores, \
                     or delete the dynamic value through a controller"
                )));
            }
        }
        Ok(())
    }

    async fn with_stores<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        let (reading, this) = (Arc::clone(&self.reading).lock_owned().await, Arc::clone(self));
        let done = blocking::spawn(move || {
            let _reading = reading;
            work(&this)
        });
        done.await.expect("reading stores doesn't panic")
    }

    /// Starts the task that reloads the stores.
    pub fn start(self: &Arc<Self>, supervisor: &Supervisor) -> Option<JoinHandle<()>> {
        let this = Arc::clone(self);
        self.is_used().then(|| supervisor.spawn("TLS reload", move || Arc::clone(&this).run()))
    }

    async fn run(self: Arc<Self>) {
        loop {
            let changed = self.dynamic_changed.notified();
            match self.reload_interval {
                Some(interval) => _ = timeout(interval, changed).await,
                None => changed.await,
            }
            self.reload().await;
        }
    }
}
