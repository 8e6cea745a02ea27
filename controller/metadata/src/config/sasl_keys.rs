//! The names of the SASL keys, which only a node's own configuration may set.

/// Whether a key configures SASL, with or without the prefix of a listener or a mechanism. Such a
/// key may name a file, a URL or a login module, so no request may set it (CVE-2025-27817).
#[must_use]
pub fn is_sasl_key(name: &str) -> bool {
    fn after_prefix(name: &str) -> &str {
        name.split_once('.').map_or("", |(_, rest)| rest)
    }
    let name = name.strip_prefix("listener.name.").map_or(name, after_prefix);
    let is_sasl = |key: &str| key.starts_with("sasl.") || key == "connections.max.reauth.ms";
    is_sasl(name) || is_sasl(after_prefix(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_may_be_named_sasl() {
        for name in [
            "sasl.jaas.config",
            "listener.name.a.sasl.enabled.mechanisms",
            "listener.name.sasl.scram-sha-256.sasl.jaas.config",
            "listener.name.a.plain.connections.max.reauth.ms",
        ] {
            assert!(is_sasl_key(name), "{name}");
        }
        for name in ["listener.name.sasl.max.connections", "listener.name.sasl.ssl.client.auth"] {
            assert!(!is_sasl_key(name), "{name}");
        }
    }
}
