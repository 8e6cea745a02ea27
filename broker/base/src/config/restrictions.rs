//! Settings that are meant to restrict access, but would have no effect. They stop the start, where
//! any other setting without an effect only warns.

use sasl::Mechanism;

use super::{ConfigError, endpoints::Endpoints, keys, sources::Settings};

/// The keys that restrict access once they differ from their default.
const KEYS: [&str; 17] = [
    "authorizer.class.name",
    "connections.max.reauth.ms",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "principal.builder.class",
    "sasl.enabled.mechanisms",
    "sasl.kerberos.principal.to.local.rules",
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
    "sasl.server.callback.handler.class",
    "security.inter.broker.protocol",
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.principal.mapping.rules",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
];

/// The keys whose Java classes refuse requests in Kafka.
const POLICIES: [&str; 2] = ["create.topic.policy.class.name", "alter.config.policy.class.name"];

/// Whether a value of a key of the tables restricts access.
pub(super) fn is_restriction(key: &str, text: &str) -> bool {
    let is_default = keys::key(key).is_some_and(|def| def.parse(text).ok() == def.default_value());
    KEYS.iter().chain(&POLICIES).any(|own| *own == key) && !text.trim().is_empty() && !is_default
}

pub(super) fn check(settings: &Settings, endpoints: &Endpoints) -> Result<(), ConfigError> {
    if let Some(key) = POLICIES.into_iter().find(|key| settings.text(key).is_some()) {
        return Err(ConfigError::Rule(format!(
            "{}: the policy would refuse requests, but Java classes can't be loaded; restrict them \
             with ACLs, and remove the key",
            settings.describe(key)
        )));
    }
    settings.overrides().iter().try_for_each(|(key, text)| check_prefix(key, text, endpoints))
}

/// Refuses a restriction whose prefix names no listener or no mechanism. A listener that only other
/// nodes serve counts, because nodes often share their settings.
fn check_prefix(key: &str, text: &str, endpoints: &Endpoints) -> Result<(), ConfigError> {
    let parts = KEYS.into_iter().find_map(|own| {
        Some((key.strip_prefix("listener.name.")?.strip_suffix(own)?.strip_suffix('.')?, own))
    });
    let Some((prefix, own)) = parts.filter(|(_, own)| is_restriction(own, text)) else {
        return Ok(());
    };
    let is_mechanism = |name: &str| {
        let name = name.to_ascii_uppercase();
        !own.starts_with("ssl.") && Mechanism::from_name(&name).is_some()
    };
    let names: Vec<_> = endpoints.listener_names().map(str::to_ascii_lowercase).collect();
    let is_known = names.iter().map(String::as_str).chain(["admin"]).any(|name| {
        prefix
            .strip_prefix(name)
            .is_some_and(|rest| rest.is_empty() || rest.strip_prefix('.').is_some_and(is_mechanism))
    });
    if is_known {
        return Ok(());
    }
    Err(ConfigError::Rule(format!(
        "{key} would restrict access, but {prefix} is none of the listeners ({}); correct the name, \
         or remove the key",
        names.join(", ")
    )))
}
