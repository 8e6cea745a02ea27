//! The TLS settings of each listener. `listener.name.NAME.KEY` overrides `KEY`, and a broker's
//! dynamic value overrides both. No file is read here: see `security::NodeTls`.

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Component, Path, PathBuf},
    time::Duration,
};

use metadata::config::{Overrides, TLS_STORE_KEYS};
use protocol::Secret;

use super::{
    ConfigError, SecurityProtocol,
    endpoints::Endpoints,
    jvm_options::{DefaultTrust, JvmOptions},
    listener::parse_protocols,
    sources::Settings,
};

/// The admin port's name in key prefixes, logs and metrics.
const ADMIN: &str = "admin";

const CLIENT_AUTH: &str = "ssl.client.auth";
const ALLOW_DN_CHANGES: &str = "ssl.allow.dn.changes";
const ALLOW_SAN_CHANGES: &str = "ssl.allow.san.changes";
const STORE_DIRS: &str = "ottla.ssl.dynamic.store.dirs";
const PRINCIPAL_BUILDER: &str = "principal.builder.class";
const LOCATIONS: [&str; 2] = ["ssl.keystore.location", "ssl.truststore.location"];
const TRUST_SOURCES: [&str; 2] = ["ssl.truststore.location", "ssl.truststore.certificates"];

/// A key that names a store's file, and a key that holds the store inline. Setting one of a pair
/// cancels an inherited value of the other.
const ALTERNATIVES: [(&str, &str); 3] = [
    ("ssl.keystore.location", "ssl.keystore.key"),
    ("ssl.keystore.location", "ssl.keystore.certificate.chain"),
    ("ssl.truststore.location", "ssl.truststore.certificates"),
];

/// A node's TLS settings.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TlsSettings {
    /// The listeners with TLS that the node serves or connects to, by name.
    #[doc(hidden)]
    pub listeners: BTreeMap<String, TlsListener>,
    pub(crate) admin: Option<TlsListener>,
    /// The time from a connection's start within which its handshake must complete.
    pub(crate) handshake_timeout: Duration,
    /// The interval between checks of the stores' files. `None` disables them.
    pub(crate) reload_interval: Option<Duration>,
}

/// The TLS settings of one listener name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsListener {
    pub name: String,
    /// Whether this node accepts connections on it.
    pub(crate) is_served: bool,
    /// Whether nodes connect to it: it is the inter-broker listener or a controller listener.
    pub(crate) is_for_nodes: bool,
    /// Whether a client's certificate gives the principal. With SASL, the login does.
    pub(crate) names_principal: bool,
    pub(crate) advertised_host: Option<String>,
    dynamic_values: DynamicValues,
    values: Values,
    /// The keys whose static value has the listener's prefix.
    prefixed: BTreeSet<&'static str>,
    /// Whether the trust store is that of the JVM options.
    has_default_trust: bool,
    store_dirs: Vec<PathBuf>,
}

/// The effect of a dynamic value with a listener's prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DynamicValues {
    Applied,
    /// The node needs the listener before it has metadata.
    Refused,
    /// For the admin port, if a listener is named ADMIN too: the value is meant for that listener.
    Ignored,
}

type Values = BTreeMap<&'static str, Secret<String>>;

impl TlsSettings {
    pub(super) fn from_settings(
        settings: &mut Settings,
        endpoints: &Endpoints,
        default_trust: &DefaultTrust,
    ) -> Result<Self, ConfigError> {
        let overrides = settings.overrides();
        let protocols = settings.text("listener.security.protocol.map").unwrap_or_default();
        let protocols = parse_protocols(&protocols).map_err(ConfigError::Rule)?;
        check_principal_builder(settings, &overrides, endpoints)?;
        let store_dirs = store_dirs(settings)?;

        let mut listeners = BTreeMap::new();
        for (name, protocol) in protocols.iter().filter(|(_, protocol)| protocol.uses_tls()) {
            let is_controller = endpoints.controller_listeners.contains(name);
            let is_served = endpoints.listeners.iter().any(|own| own.name == *name);
            let advertised = endpoints.advertised.iter().find(|own| own.name == *name);
            let listener = TlsListener {
                is_served,
                is_for_nodes: is_controller || *name == endpoints.inter_broker_listener,
                names_principal: !protocol.uses_sasl(),
                advertised_host: advertised.map(|own| own.host.clone()),
                dynamic_values: match is_served && !is_controller {
                    true => DynamicValues::Applied,
                    false => DynamicValues::Refused,
                },
                store_dirs: store_dirs.clone(),
                ..TlsListener::new(
                    name,
                    &overrides,
                    default_trust,
                    *protocol == SecurityProtocol::Ssl,
                )
            };
            if listener.is_served || listener.is_for_nodes {
                listeners.insert(name.clone(), listener);
            }
        }
        let has_admin = ["ottla.admin.listener", "ottla.registry.listener"]
            .iter()
            .any(|key| settings.text(key).is_some())
            && settings.text("ottla.admin.security.protocol").is_some_and(|it| it == "SSL");
        let mut admin = TlsListener::new(ADMIN, &overrides, default_trust, false);
        if listeners.contains_key(&ADMIN.to_ascii_uppercase()) {
            admin.dynamic_values = DynamicValues::Ignored;
        }
        let this = Self {
            listeners,
            admin: has_admin.then_some(admin),
            handshake_timeout: settings.millis("ottla.ssl.handshake.timeout.ms")?,
            reload_interval: Some(settings.millis("ottla.ssl.reload.interval.ms")?)
                .filter(|interval| !interval.is_zero()),
        };
        for listener in this.all() {
            let warnings = listener.check(&overrides).map_err(ConfigError::Rule)?;
            settings.warnings.extend(warnings);
        }
        settings.warnings.extend(this.unused_key_warnings(&overrides));
        let mut seen = BTreeSet::new();
        settings.warnings.retain(|warning| seen.insert(warning.clone()));
        Ok(this)
    }

    /// Whether the admin port serves HTTPS.
    #[must_use]
    pub fn has_admin_tls(&self) -> bool {
        self.admin.is_some()
    }

    fn all(&self) -> impl Iterator<Item = &TlsListener> {
        self.listeners.values().chain(&self.admin)
    }

    fn unused_key_warnings(&self, overrides: &Overrides) -> Vec<String> {
        let mut warnings = Vec::new();
        for key in overrides.keys() {
            let is_read = |listener: &TlsListener| {
                key.strip_prefix(&listener.prefix()).is_some_and(|rest| rest.starts_with("ssl."))
            };
            if key.starts_with("ssl.") && self.all().next().is_none() {
                warnings.push(format!("{key} has no effect: no listener uses TLS"));
            } else if key.starts_with("listener.name.")
                && keys().any(|own| key.ends_with(own))
                && !self.all().any(is_read)
            {
                warnings.push(format!("{key} has no effect: no listener of that name uses TLS"));
            }
        }
        warnings
    }
}

impl TlsListener {
    /// As in Kafka, a listener that has SASL does not inherit `ssl.client.auth`. Nor does the admin
    /// port, whose probes have no certificate.
    fn new(
        name: &str,
        overrides: &Overrides,
        default_trust: &DefaultTrust,
        inherits_client_auth: bool,
    ) -> Self {
        let mut listener = Self {
            name: name.to_owned(),
            is_served: true,
            is_for_nodes: false,
            names_principal: true,
            advertised_host: None,
            dynamic_values: DynamicValues::Refused,
            values: layer(overrides, ""),
            prefixed: BTreeSet::new(),
            has_default_trust: false,
            store_dirs: Vec::new(),
        };
        if !inherits_client_auth {
            listener.values.remove(CLIENT_AUTH);
        }
        let own = layer(overrides, &listener.prefix());
        listener.prefixed = own.keys().copied().collect();
        overlay(&mut listener.values, own);
        if !default_trust.is_empty() && listener.static_trust_key().is_none() {
            listener.values.extend(default_trust.iter().cloned());
            listener.has_default_trust = true;
        }
        listener
    }

    fn static_trust_key(&self) -> Option<&'static str> {
        let is_set =
            |key: &&str| self.values.get(*key).is_some_and(|it| !it.expose().trim().is_empty());
        TRUST_SOURCES.into_iter().find(is_set)
    }

    /// `listener.name.NAME.`
    pub(crate) fn prefix(&self) -> String {
        format!("listener.name.{}.", self.name.to_ascii_lowercase())
    }

    /// Validates the static values, and returns warnings.
    fn check(&self, overrides: &Overrides) -> Result<Vec<String>, String> {
        let settings = self.settings(&Overrides::new())?;
        if self.is_served && !settings.has_key_store() {
            return Err(format!(
                "listener {} uses TLS, but has no private key; set ssl.keystore.location, or \
                 ssl.keystore.key and ssl.keystore.certificate.chain",
                self.name
            ));
        }

        let asks_for_certificates = settings.client_auth() != tls::ClientAuth::None;
        if self.is_served && asks_for_certificates && !settings.has_trust_store() {
            return Err(format!(
                "listener {} has no trust store, so any public CA could issue a client certificate \
                 for one of your users; set ssl.truststore.location to your CA's certificate, or to \
                 the system's bundle if you do trust all of those",
                self.name
            ));
        }

        let mut warnings: Vec<_> = settings.warnings().iter().map(|it| self.explain(it)).collect();
        if self.is_served
            && !self.values.contains_key(CLIENT_AUTH)
            && !self.names_principal
            && overrides.get(CLIENT_AUTH).is_some_and(|value| value != "none")
        {
            warnings.push(format!(
                "{CLIENT_AUTH} does not apply to the SASL_SSL listener {}; set {}{CLIENT_AUTH}",
                self.name,
                self.prefix()
            ));
        }
        Ok(warnings)
    }

    /// The effective settings, given this broker's dynamic configuration.
    ///
    /// # Errors
    /// One line that names the key. It depends on no file.
    pub fn settings(&self, dynamic: &Overrides) -> Result<tls::Settings, String> {
        let (prefix, changes) = (self.prefix(), self.changes(dynamic));
        for (key, value) in &changes {
            if !TLS_STORE_KEYS.contains(key) {
                return Err(format!("{prefix}{key} can't be changed dynamically"));
            }
            // A type selects nothing, and tools send it along with an unchanged location.
            if self.dynamic_values == DynamicValues::Refused && !key.ends_with(".type") {
                return Err(format!(
                    "{prefix}{key} can't be changed dynamically, because the node needs this \
                     listener before it has metadata; replace the store's file instead"
                ));
            }
            let path = value.expose().trim();
            if LOCATIONS.contains(key) && !path.is_empty() && !self.may_read(Path::new(path)) {
                return Err(format!(
                    "{prefix}{key} must name a file beside one of this listener's configured \
                     stores, or below a directory of {STORE_DIRS}"
                ));
            }
        }
        let mut values = self.values.clone();
        overlay(&mut values, changes);
        let settings =
            tls::Settings::from_lookup(|key| values.get(key).map(|value| value.expose().clone()))
                .map_err(|error| self.explain(&error))?;
        match self.static_trust_key() {
            Some(key) if !settings.has_trust_store() => Err(format!(
                "{prefix}{key} can't be emptied dynamically, because the listener would then \
                 trust every CA of this system"
            )),
            _ => Ok(settings),
        }
    }

    /// The key by which a dynamic configuration replaces the static trust store, if it does.
    pub(crate) fn dynamic_trust_key(&self, dynamic: &Overrides) -> Option<String> {
        let changes = self.changes(dynamic);
        let key = TRUST_SOURCES.into_iter().find(|key| changes.contains_key(key))?;
        (self.dynamic_values == DynamicValues::Applied).then(|| format!("{}{key}", self.prefix()))
    }

    /// The dynamic values that are meant for this listener, and differ from its static ones.
    fn changes(&self, dynamic: &Overrides) -> Values {
        let mut changes = layer(dynamic, &self.prefix());
        changes.retain(|key, value| {
            self.dynamic_values != DynamicValues::Ignored && self.values.get(key) != Some(&*value)
        });
        changes
    }

    /// Whether a path that arrived over the network may be opened (CVE-2024-31141, CVE-2025-27817).
    /// The decision uses only its text, so that a refusal reveals nothing about any file.
    fn may_read(&self, path: &Path) -> bool {
        let configured = LOCATIONS.iter().filter_map(|key| self.values.get(key));
        let mut configured = configured.map(|store| Path::new(store.expose()));
        let is_beside =
            path.file_name().is_some() && configured.any(|store| store.parent() == path.parent());
        let is_below = !path.components().any(|part| part == Component::ParentDir)
            && self.store_dirs.iter().any(|dir| path.starts_with(dir));
        is_beside || is_below
    }

    /// Words an error with the listener, and with the key as the operator wrote it.
    pub(crate) fn explain(&self, error: &tls::Error) -> String {
        format!("{}: {} (listener {})", self.written_key(error.key), error.reason, self.name)
    }

    /// A key with the listener's prefix, or the JVM option in its place, if the operator wrote it so.
    pub(crate) fn written_key(&self, key: &str) -> String {
        match JvmOptions::property_of(key).filter(|_| self.has_default_trust) {
            Some(property) => format!("-D{property}"),
            None if self.prefixed.contains(key) => format!("{}{key}", self.prefix()),
            None => key.to_owned(),
        }
    }

    /// Whether a client needs a certificate.
    pub fn requires_certificates(&self) -> bool {
        self.values
            .get(CLIENT_AUTH)
            .is_some_and(|it| it.expose().trim().eq_ignore_ascii_case("required"))
    }

    /// Whether a client's certificate can name its principal.
    #[doc(hidden)]
    #[must_use]
    pub fn logs_in_by_certificate(&self) -> bool {
        let client_auth = self.values.get(CLIENT_AUTH).map(|value| value.expose().trim());
        let asks_for_one = client_auth.is_some_and(|value| !value.eq_ignore_ascii_case("none"));
        self.is_served && self.names_principal && asks_for_one
    }

    pub(crate) fn allows_dn_changes(&self) -> bool {
        self.is_true(ALLOW_DN_CHANGES)
    }

    pub(crate) fn allows_san_changes(&self) -> bool {
        self.is_true(ALLOW_SAN_CHANGES)
    }

    fn is_true(&self, key: &str) -> bool {
        self.values.get(key).is_some_and(|value| value.expose().eq_ignore_ascii_case("true"))
    }
}

fn keys() -> impl Iterator<Item = &'static str> {
    tls::KEYS.iter().copied().chain([ALLOW_DN_CHANGES, ALLOW_SAN_CHANGES])
}

/// The TLS keys that `overrides` sets with a prefix.
fn layer(overrides: &Overrides, prefix: &str) -> Values {
    let value = |key| overrides.get(&format!("{prefix}{key}")).cloned().map(Secret::new);
    keys().filter_map(|key| Some((key, value(key)?))).collect()
}

fn overlay(values: &mut Values, higher: Values) {
    let is_set = |key: &str| higher.get(key).is_some_and(|it| !it.expose().trim().is_empty());
    for (file, inline) in ALTERNATIVES {
        for (set, cancelled) in [(file, inline), (inline, file)] {
            if is_set(set) {
                values.remove(cancelled);
            }
        }
    }
    values.extend(higher);
}

fn store_dirs(settings: &Settings) -> Result<Vec<PathBuf>, ConfigError> {
    let dirs: Vec<PathBuf> = settings.list(STORE_DIRS).into_iter().map(PathBuf::from).collect();
    if dirs.iter().all(|dir| dir.is_absolute()) {
        return Ok(dirs);
    }
    Err(ConfigError::Rule(format!("{}: the paths must be absolute", settings.describe(STORE_DIRS))))
}

/// Another builder would give other principals than those that the ACLs were written for.
fn check_principal_builder(
    settings: &mut Settings,
    overrides: &Overrides,
    endpoints: &Endpoints,
) -> Result<(), ConfigError> {
    let default = super::keys::key(PRINCIPAL_BUILDER).and_then(|def| def.default);
    let is_custom = |(key, value): &(&String, &String)| {
        key.ends_with(PRINCIPAL_BUILDER) && !value.is_empty() && Some(value.as_str()) != default
    };
    let Some((key, _)) = overrides.iter().find(is_custom) else { return Ok(()) };
    let has_principals = settings.text("authorizer.class.name").is_some()
        || endpoints.listeners.iter().any(|own| own.protocol != SecurityProtocol::Plaintext);
    if has_principals {
        return Err(ConfigError::Rule(format!(
            "{key}: Java classes can't be loaded; remove the key, and map certificates to users \
             with ssl.principal.mapping.rules"
        )));
    }
    settings.warnings.push(format!("{key} has no effect: Java classes can't be loaded"));
    Ok(())
}
