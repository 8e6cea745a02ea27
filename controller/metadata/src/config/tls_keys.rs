//! The TLS keys that a broker's dynamic configuration may hold.

/// The keys that can change at run time, with the prefix of a listener, for one broker.
pub const TLS_STORE_KEYS: [&str; 10] = [
    "ssl.keystore.type",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.key.password",
    "ssl.keystore.key",
    "ssl.keystore.certificate.chain",
    "ssl.truststore.type",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.certificates",
];

fn is_tls_key(key: &str) -> bool {
    key.starts_with("ssl.") || key == "principal.builder.class"
}

/// For a TLS key of one listener, the key without its `listener.name.NAME.` prefix.
#[must_use]
pub fn listener_tls_key(name: &str) -> Option<&str> {
    let (_, key) = name.strip_prefix("listener.name.")?.split_once('.')?;
    is_tls_key(key).then_some(key)
}

/// The reason to refuse a dynamic value of a TLS key. Storing a value that no broker applies would
/// make a listener look stricter than it is.
pub(crate) fn dynamic_tls_refusal(name: &str, is_cluster_default: bool) -> Option<String> {
    let key = listener_tls_key(name).unwrap_or(name);
    let reason = match key {
        _ if !is_tls_key(key) => return None,
        _ if !TLS_STORE_KEYS.contains(&key) => "Cannot update these configs dynamically",
        _ if is_cluster_default => "Cannot update these configs at default cluster level",
        _ if key == name || name.contains(char::is_uppercase) => {
            "These security configs can be dynamically updated only per-listener using the \
             listener prefix, in lower case"
        }
        _ => return None,
    };
    Some(format!("{reason}: Set({name})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_stores_of_one_listener_of_one_broker_are_dynamic() {
        let store = "listener.name.a.ssl.keystore.location";
        assert_eq!(dynamic_tls_refusal(store, false), None);
        assert_eq!(dynamic_tls_refusal("listener.name.ssl.max.connections", true), None);
        for (name, is_cluster_default, expected) in [
            (store, true, "default cluster level"),
            ("ssl.keystore.location", false, "listener prefix"),
            ("listener.name.A.ssl.keystore.location", false, "lower case"),
            ("listener.name.a.ssl.client.auth", false, "Cannot update"),
            ("principal.builder.class", false, "Cannot update"),
        ] {
            assert!(dynamic_tls_refusal(name, is_cluster_default).unwrap().contains(expected));
        }
    }
}
