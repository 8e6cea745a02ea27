//! The SASL settings of each listener. A setting that cannot be honoured stops the start.
//!
//! As in Kafka, `listener.name.NAME.MECHANISM.KEY` overrides `listener.name.NAME.KEY`, which
//! overrides `KEY`.

mod jaas;
mod kerberos;
mod lookup;
mod oauth;

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, time::Duration};

use sasl::{Mechanism, jaas::Entry, plain};

use super::{
    ConfigError,
    endpoints::Endpoints,
    jvm_options::{DefaultTrust, JvmOptions},
    listener::parse_protocols,
    sources::Settings,
};
pub use jaas::client_jaas;
use jaas::{JaasFile, Modules};
pub(super) use kerberos::node_settings as kerberos_login;
use lookup::Lookup;
pub(crate) use oauth::{JwksSource, OAuthSettings};

const MECHANISMS: &str = "sasl.enabled.mechanisms";

/// The keys that name a Java class, each with Kafka's own classes whose behaviour is built in.
/// Names are relative to [`KAFKA_PACKAGE`].
const CLASSES: [(&str, &[&str]); 5] = [
    (
        "sasl.server.callback.handler.class",
        &[
            "authenticator.SaslServerCallbackHandler",
            "plain.internals.PlainServerCallbackHandler",
            "scram.internals.ScramServerCallbackHandler",
            "oauthbearer.OAuthBearerValidatorCallbackHandler",
            "oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
        ],
    ),
    (
        "sasl.client.callback.handler.class",
        &[
            "authenticator.SaslClientCallbackHandler",
            "kerberos.KerberosClientCallbackHandler",
            "oauthbearer.internals.OAuthBearerSaslClientCallbackHandler",
        ],
    ),
    (
        "sasl.login.class",
        &[
            "authenticator.DefaultLogin",
            "kerberos.KerberosLogin",
            "oauthbearer.internals.OAuthBearerRefreshingLogin",
        ],
    ),
    (
        "sasl.login.callback.handler.class",
        &[
            "oauthbearer.OAuthBearerLoginCallbackHandler",
            "oauthbearer.secured.OAuthBearerLoginCallbackHandler",
        ],
    ),
    (
        "sasl.oauthbearer.jwt.validator.class",
        &["oauthbearer.DefaultJwtValidator", "oauthbearer.BrokerJwtValidator"],
    ),
];

const KAFKA_PACKAGE: &str = "org.apache.kafka.common.security.";

/// A node's SASL settings.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SaslSettings {
    /// The node's own listeners that use SASL, by name.
    #[doc(hidden)]
    pub listeners: BTreeMap<String, SaslListener>,
    /// The JAAS entry with which the node logs in to other nodes, or the reason why there is none.
    node_jaas: BTreeMap<(String, Mechanism), Result<Entry, String>>,
    /// The trust store that replaces the system's roots towards an identity provider.
    pub(super) default_trust: DefaultTrust,
    /// `ottla.mirror.kerberos.keytabs`.
    #[doc(hidden)]
    pub mirror_keytabs: Vec<String>,
    /// The time from a connection's start within which it must log in.
    #[doc(hidden)]
    pub login_timeout: Duration,
    /// `connection.failed.authentication.delay.ms`.
    #[doc(hidden)]
    pub failure_delay: Duration,
}

/// The logins that one listener accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SaslListener {
    /// The enabled mechanisms, each with its `connections.max.reauth.ms`.
    pub mechanisms: BTreeMap<Mechanism, Option<Duration>>,
    pub plain_users: plain::Users,
    /// Present if OAUTHBEARER is enabled.
    pub oauth: Option<OAuthSettings>,
    /// Present if GSSAPI is enabled.
    pub kerberos: Option<::kerberos::Acceptor>,
    /// The size limit of a request before the login.
    pub receive_bytes_max: usize,
}

impl SaslSettings {
    pub(super) fn from_settings(
        settings: &mut Settings,
        endpoints: &Endpoints,
        jvm: JvmOptions<'_>,
    ) -> Result<Self, ConfigError> {
        let overrides = settings.overrides();
        let file = JaasFile::new(jvm);
        let mut listeners = BTreeMap::new();
        for listener in endpoints.listeners.iter().filter(|own| own.protocol.uses_sasl()) {
            let lookup = Lookup::new(&overrides, &listener.name);
            let own = SaslListener::new(lookup, &file, &mut settings.warnings);
            listeners.insert(listener.name.clone(), own.map_err(ConfigError::Rule)?);
        }

        let protocols = settings.text("listener.security.protocol.map").unwrap_or_default();
        let protocols = parse_protocols(&protocols).map_err(ConfigError::Rule)?;
        let mut node_jaas = BTreeMap::new();
        for name in endpoints.controller_listeners.iter().chain([&endpoints.inter_broker_listener])
        {
            if protocols.get(name).is_some_and(|protocol| protocol.uses_sasl()) {
                for mechanism in Mechanism::ALL {
                    let lookup = Lookup::new(&overrides, name).with(mechanism);
                    let entry = check_classes(lookup)
                        .and_then(|()| Modules::find(lookup, mechanism, &file))
                        .and_then(|modules| modules.node_entry(mechanism));
                    node_jaas.insert((name.clone(), mechanism), entry);
                }
            }
        }

        if listeners.is_empty() && node_jaas.is_empty() {
            let unused = overrides.keys().filter(|key| {
                key.ends_with(MECHANISMS) || key.ends_with(jaas::KEY) || key.ends_with(oauth::URL)
            });
            let warning = |key| format!("{key} has no effect: no listener uses SASL");
            settings.warnings.extend(unused.map(warning));
        } else {
            settings.warnings.extend(jaas::unprefixed_warnings(&overrides));
        }
        Ok(Self {
            listeners,
            node_jaas,
            default_trust: jvm.default_trust(),
            mirror_keytabs: settings.list("ottla.mirror.kerberos.keytabs"),
            login_timeout: settings.millis("ottla.sasl.login.timeout.ms")?,
            failure_delay: settings.millis("connection.failed.authentication.delay.ms")?,
        })
    }

    /// Settings with which no SASL listener starts.
    pub(super) fn without_logins() -> Self {
        Self {
            listeners: BTreeMap::new(),
            node_jaas: BTreeMap::new(),
            default_trust: Vec::new(),
            mirror_keytabs: Vec::new(),
            login_timeout: Duration::ZERO,
            failure_delay: Duration::ZERO,
        }
    }

    /// The JAAS entry with which this node logs in to the inter-broker listener or a controller
    /// listener of other nodes. The node need not listen on that name itself.
    ///
    /// # Errors
    /// One line that names the key to set.
    #[doc(hidden)]
    pub fn node_jaas(&self, listener: &str, mechanism: Mechanism) -> Result<&Entry, String> {
        match self.node_jaas.get(&(listener.to_owned(), mechanism)) {
            Some(entry) => entry.as_ref().map_err(Clone::clone),
            None => Err(format!("nodes do not use SASL on the listener {listener}")),
        }
    }
}

impl SaslListener {
    fn new(
        lookup: Lookup<'_>,
        file: &JaasFile<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Self, String> {
        let size = "sasl.server.max.receive.size";
        let receive_bytes_max = usize::try_from(lookup.number(size)).ok().filter(|max| *max > 0);
        let mut listener = Self {
            mechanisms: BTreeMap::new(),
            plain_users: plain::Users::default(),
            oauth: None,
            kerberos: None,
            receive_bytes_max: receive_bytes_max
                .ok_or_else(|| format!("{}: the value must be positive", lookup.key(size)))?,
        };
        for mechanism in mechanisms(lookup)? {
            let lookup = lookup.with(mechanism);
            check_classes(lookup)?;
            let modules = Modules::find(lookup, mechanism, file)?;
            if mechanism == Mechanism::Plain {
                listener.plain_users = modules.plain_users(warnings)?;
            } else if mechanism == Mechanism::Gssapi {
                listener.kerberos = Some(kerberos::acceptor(lookup, &modules)?);
            } else if mechanism == Mechanism::OAuthBearer {
                listener.oauth =
                    Some(OAuthSettings::new(lookup, &modules, file.jvm.default_trust(), warnings)?);
            }
            let lifetime = lookup.millis("connections.max.reauth.ms");
            listener.mechanisms.insert(mechanism, lifetime.filter(|max| !max.is_zero()));
        }
        Ok(listener)
    }
}

fn mechanisms(lookup: Lookup<'_>) -> Result<Vec<Mechanism>, String> {
    let (key, listener) = (lookup.key(MECHANISMS), lookup.listener);
    let advice = "list one or more of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER and GSSAPI";
    let names = lookup.list(MECHANISMS);
    if names.is_empty() {
        return Err(format!(
            "{key}: listener {listener} uses SASL, but has no mechanism; {advice}"
        ));
    }
    let parse = |name: &String| {
        Mechanism::from_name(name).ok_or_else(|| {
            format!("{key}: unknown mechanism {name} for listener {listener}; {advice}")
        })
    };
    names.iter().map(parse).collect()
}

/// Refuses a class of the user's own. Without it, the listener would accept other logins than it
/// does in Kafka.
fn check_classes(lookup: Lookup<'_>) -> Result<(), String> {
    for (key, built_in) in CLASSES {
        let Some(class) = lookup.text(key) else { continue };
        if class.strip_prefix(KAFKA_PACKAGE).is_some_and(|name| built_in.contains(&name)) {
            continue;
        }
        let key = lookup.key(key);
        return Err(match class.contains("OAuthBearerUnsecured") {
            true => format!("{key}: unsecured JWTs are never accepted; remove the key"),
            false => format!(
                "{key}: the Java class {class} can't be loaded; remove the key to use the built-in \
                 PLAIN, SCRAM, OAUTHBEARER or Kerberos login"
            ),
        });
    }
    Ok(())
}
