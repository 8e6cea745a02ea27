//! The TLS state of one listener name: accepts its handshakes, and replaces its stores.

use std::{
    collections::BTreeMap,
    fmt::Display,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use arc_swap::{ArcSwap, ArcSwapOption};
use client::net::Stream;
use metadata::config::Overrides;
use tls::{HandshakeError, Settings};
use tokio::time::timeout;

use super::loaded::{LoadError, Loaded};
use crate::{
    config::TlsListener,
    metrics::Counter,
    runtime::log::{info, warn},
    security::{Audit, FailedLogin, Principal},
};

#[derive(Debug)]
pub struct ListenerTls {
    pub config: TlsListener,
    pub handshakes: Counter,
    pub failed_handshakes: Counter,
    pub reloads: Counter,
    /// The acceptor and connector that the node uses. Each reload replaces their configuration.
    acceptor: Option<tls::Acceptor>,
    connector: Option<tls::Connector>,
    current: ArcSwap<Loaded>,
    /// The reason why the current stores are not those that the configuration and the files give.
    failure: ArcSwapOption<String>,
    /// Whether the listener has yet to accept connections. Until then it may take any certificate.
    is_starting: AtomicBool,
    handshake_timeout: Duration,
    audit: Arc<Audit>,
}

impl ListenerTls {
    /// Reads the stores of the static configuration. It blocks.
    pub(super) fn load(
        config: TlsListener,
        handshake_timeout: Duration,
        audit: Arc<Audit>,
    ) -> Result<Self, String> {
        let settings = config.settings(&Overrides::new())?;
        let loaded = Loaded::read(&config, settings).map_err(LoadError::into_text)?;
        log_certificates(&config, &loaded, "TLS stores loaded");
        Ok(Self {
            handshakes: Counter::default(),
            failed_handshakes: Counter::default(),
            reloads: Counter::default(),
            acceptor: loaded.acceptor.clone(),
            connector: loaded.connector.clone(),
            current: ArcSwap::from_pointee(loaded),
            failure: ArcSwapOption::empty(),
            is_starting: AtomicBool::new(config.is_served),
            config,
            handshake_timeout,
            audit,
        })
    }

    pub(super) fn connector(&self) -> Option<tls::Connector> {
        self.connector.clone()
    }

    /// Called before the first connection is accepted.
    pub fn begin_serving(&self) {
        self.is_starting.store(false, Ordering::Relaxed);
    }

    /// Performs the handshake within its deadline. Returns the stream, and the principal if a
    /// certificate gives one. A failure is counted and audited.
    pub async fn accept(
        &self,
        stream: Stream,
        host: IpAddr,
    ) -> Option<(Stream, Option<Principal>)> {
        let failed = |user: Option<&str>, reason: &dyn Display| {
            self.failed_handshakes.increment();
            let listener = self.config.name.as_str();
            self.audit.login_failed(&FailedLogin {
                listener,
                host,
                mechanism: "TLS",
                user,
                reason,
            });
        };
        let accepting = self.acceptor.as_ref()?.accept(stream);
        let accepted = match timeout(self.handshake_timeout, accepting).await {
            Ok(Ok(accepted)) => accepted,
            Ok(Err(HandshakeError::Unused)) => return None,
            Ok(Err(error)) => {
                failed(None, &error);
                return None;
            }
            Err(_) => {
                failed(None, &"no TLS handshake within ottla.ssl.handshake.timeout.ms");
                return None;
            }
        };
        let mut principal = None;
        if let Some(peer) = accepted.certificate.filter(|_| self.config.names_principal) {
            let name = self.current.load().settings.principal_mapping().apply(peer.subject());
            let Some(name) = name else {
                failed(Some(peer.subject()), &"no rule of ssl.principal.mapping.rules matches");
                return None;
            };
            principal = Some(Principal::user(&name));
        }
        self.handshakes.increment();
        Some((Box::new(accepted.stream), principal))
    }

    /// Checks the stores that a dynamic configuration would give. It blocks.
    ///
    /// The error goes to a client, so it is the same for every file that can't be used, whether it
    /// is missing, no store, or has another password.
    pub(super) fn validate(&self, dynamic: &Overrides) -> Result<(), String> {
        let listener = &self.config.name;
        match self.read_replacement(self.config.settings(dynamic)?) {
            Ok(_) => Ok(()),
            Err(LoadError::Refused(reason)) => Err(reason),
            Err(LoadError::Unreadable(reason)) => {
                warn!(listener, reason, "dynamic TLS configuration refused");
                Err(format!(
                    "the stores of listener {listener} can't be loaded; the broker's log has the \
                     reason"
                ))
            }
        }
    }

    /// Loads the stores again if their settings or files have changed. It blocks. Stores that fail
    /// a check leave the current ones in use.
    pub(super) fn reload(&self, dynamic: &Overrides) {
        let failure = self.config.settings(dynamic).and_then(|it| self.switch_to(it)).err();
        if let Some(reason) = &failure {
            if self.failure.load().as_deref() != Some(reason) {
                let listener = &self.config.name;
                warn!(listener, reason, "TLS stores not reloaded: the previous ones stay in use");
            }
            // A bad dynamic value must not keep a renewed file from being loaded.
            let settings = self.current.load().settings.clone();
            let _reported_above = self.switch_to(settings);
        }
        self.failure.store(failure.map(Arc::new));
    }

    fn switch_to(&self, settings: Settings) -> Result<(), String> {
        let current = self.current.load_full();
        if settings == current.settings && !current.stores.have_files_changed() {
            return Ok(());
        }
        let loaded = self.read_replacement(settings).map_err(LoadError::into_text)?;
        if let Some((own, newer)) = self.acceptor.as_ref().zip(loaded.acceptor.as_ref()) {
            own.replace(newer);
        }
        if let Some((own, newer)) = self.connector.as_ref().zip(loaded.connector.as_ref()) {
            own.replace(newer);
        }
        log_certificates(&self.config, &loaded, "TLS stores reloaded");
        self.current.store(Arc::new(loaded));
        self.reloads.increment();
        Ok(())
    }

    fn read_replacement(&self, settings: Settings) -> Result<Loaded, LoadError> {
        let loaded = Loaded::read(&self.config, settings)?;
        if !self.is_starting.load(Ordering::Relaxed) {
            loaded.check_replaces(&self.current.load(), &self.config).map_err(|reason| {
                LoadError::Refused(format!("listener {}: {reason}", self.config.name))
            })?;
        }
        Ok(loaded)
    }

    /// The reason why the last reload left the previous stores in use.
    pub fn reload_failure(&self) -> Option<Arc<String>> {
        self.failure.load_full()
    }

    /// The defects for which some peers would refuse the certificate in use.
    #[cfg(feature = "cli")]
    pub fn defects(&self) -> Vec<String> {
        self.current.load().defects(&self.config)
    }

    /// The certificates in use that are not valid yet, each with its date.
    #[cfg(feature = "cli")]
    pub fn future_certificates(&self) -> Vec<String> {
        let current = self.current.load();
        let future = current.stores.own_certificates().filter(|own| own.is_not_valid_yet());
        future.filter_map(|own| own.check_dates().err()).collect()
    }

    /// The expiry of the certificates in use, by role and subject, in seconds since the Unix epoch.
    pub fn expiries(&self) -> BTreeMap<(&'static str, String), i64> {
        self.current.load().expiries()
    }
}

fn log_certificates(config: &TlsListener, loaded: &Loaded, event: &str) {
    let (listener, own) = (&config.name, loaded.stores.own_certificates().next());
    info!(
        listener,
        subject = own.map(tls::Certificate::subject),
        expires = own.map(tls::Certificate::expiry_text),
        trusted = loaded.stores.trusted_certificates().len(),
        "{event}"
    );
    for reason in loaded.stores.own_certificates().filter_map(|own| own.check_dates().err()) {
        warn!(listener, "peers refuse this listener's certificate until it is valid: {reason}");
    }
    for warning in loaded.defects(config) {
        warn!(listener, "some peers will refuse this listener's certificate: {warning}");
    }
}
