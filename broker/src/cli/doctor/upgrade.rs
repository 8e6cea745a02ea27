//! Names the settings that have another effect than in 0.1.0, and can stop a cluster that worked with
//! it. The other checks fail if this node is at fault, but they can't see its clients.

use base::config::{BrokerConfig, Sources, has_jvm_trust_store};

use super::finding::Finding;

pub(super) fn check(config: &BrokerConfig, sources: &Sources) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut note =
        |subject: &str, text: String| findings.push(Finding::of("upgrade", subject).ok(text));
    if !config.tls.listeners.is_empty() {
        let text = "unlike 0.1.0, this build refuses a peer's certificate that Java refuses";
        note("", format!("{text}: see docs/secure/tls.md#refused-certificates"));
    }
    if has_jvm_trust_store(&sources.environment) {
        let text = "replaces the system's roots, which 0.1.0 trusted instead";
        note("-Djavax.net.ssl.trustStore", text.to_owned());
    }
    for listener in config.listeners.iter().filter(|it| it.name.contains(['_', '-'])) {
        let prefix = format!("LISTENER_NAME_{}_", listener.name.replace('-', "_").to_uppercase());
        for (variable, _) in sources.environment.iter().filter(|it| it.0.contains(&prefix)) {
            note(variable, format!("applies to {}, but 0.1.0 ignored it", listener.name));
        }
    }
    // Without a lookup of the full name, as 0.1.0 loaded it.
    let before = BrokerConfig::load(sources).map(|loaded| loaded.config.advertised_listeners);
    for (now, before) in config.advertised_listeners.iter().zip(before.unwrap_or_default()) {
        if now.host != before.host {
            let (full, short) = (&now.host, before.host);
            note(&now.name, format!("advertises {full}, where 0.1.0 advertised {short}"));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_changed_setting_is_named() {
        let load = |sources: &Sources| BrokerConfig::load(sources).unwrap().config;
        assert_eq!(check(&load(&Sources::default()), &Sources::default()), []);
        let environment = [
            ("KAFKA_OPTS", "-Djavax.net.ssl.trustStore=ca.jks"),
            ("KAFKA_LISTENERS", "IN_TLS://:9092"),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "IN_TLS:SSL,CONTROLLER:PLAINTEXT"),
            ("KAFKA_INTER_BROKER_LISTENER_NAME", "IN_TLS"),
            ("KAFKA_LISTENER_NAME_IN_TLS_SSL_KEYSTORE_LOCATION", "node.p12"),
        ];
        let environment = environment.map(|(name, value)| (name.into(), value.into())).to_vec();
        let sources = Sources { environment, hostname: "a".into(), ..Sources::default() };
        let config = load(&Sources { hostname: "a.example".into(), ..sources.clone() });
        let messages: Vec<_> = check(&config, &sources).into_iter().map(|it| it.message).collect();
        let expected = ["Java refuses", "system's roots", "applies to IN_TLS", "a.example, where"];
        assert_eq!(messages.len(), expected.len(), "{messages:?}");
        assert!(
            messages.iter().zip(expected).all(|(it, words)| it.contains(words)),
            "{messages:?}"
        );
    }
}
