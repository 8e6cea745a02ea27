//! Tests of the precedence of TLS keys, and of the rule for paths that arrive over the network.

use metadata::config::Overrides;
use tls::ClientAuth;

use super::TlsListener;
use crate::config::{BrokerConfig, ConfigError, Loaded, Sources};

const BASE: [&str; 8] = [
    "listeners=A://127.0.0.1:1,B://127.0.0.1:2,CONTROLLER://127.0.0.1:3",
    "listener.security.protocol.map=A:SSL,B:SASL_SSL,CONTROLLER:SSL",
    "inter.broker.listener.name=A",
    "sasl.enabled.mechanisms=SCRAM-SHA-512",
    "listener.name.b.scram-sha-512.sasl.jaas.config=\
     org.apache.kafka.common.security.scram.ScramLoginModule required;",
    "ssl.keystore.location=/etc/ottla/tls/node.p12",
    "ssl.keystore.password=hunter2",
    "ssl.truststore.location=/etc/ottla/tls/ca.pem",
];

fn load(sets: &[&str]) -> Result<Loaded, ConfigError> {
    let sets = BASE.iter().chain(sets).map(|&set| set.to_owned()).collect();
    BrokerConfig::load(&Sources { sets, ..Sources::default() })
}

fn listener(sets: &[&str], name: &str) -> TlsListener {
    load(sets).unwrap().config.tls.listeners[name].clone()
}

fn dynamic(key: &str, value: &str) -> Overrides {
    Overrides::from([(key.to_owned(), value.to_owned())])
}

#[test]
fn only_ssl_listeners_inherit_client_auth() {
    let admin = ["ottla.admin.listener=127.0.0.1:4", "ottla.admin.security.protocol=SSL"];
    let loaded = load(&[&admin[..], &["ssl.client.auth=required"]].concat()).unwrap();
    let of = |listener: &TlsListener| listener.settings(&Overrides::new()).unwrap().client_auth();
    let own = &loaded.config.tls;
    assert_eq!(of(&own.listeners["A"]), ClientAuth::Required);
    assert_eq!(of(&own.listeners["B"]), ClientAuth::None);
    assert_eq!(of(own.admin.as_ref().unwrap()), ClientAuth::None);
    assert!(loaded.warnings.iter().any(|it| it.contains("set listener.name.b.ssl.client.auth")));
    let prefixed = listener(&["listener.name.b.ssl.client.auth=requested"], "B");
    assert_eq!(of(&prefixed), ClientAuth::Requested);
}

#[test]
fn inline_store_of_a_listener_replaces_the_common_file() {
    let sets =
        ["listener.name.a.ssl.keystore.key=k", "listener.name.a.ssl.keystore.certificate.chain=c"];
    let key = |name| listener(&sets, name).settings(&Overrides::new()).unwrap().certificate_key();
    assert_eq!((key("A"), key("B")), ("ssl.keystore.certificate.chain", "ssl.keystore.location"));
}

#[test]
fn settings_that_cannot_be_honoured_stop_the_start() {
    for (set, expected) in [
        ("ssl.keystore.location=", "listener A uses TLS, but has no private key"),
        ("ssl.keystore.type=PKCS11", "ssl.keystore.type: \"PKCS11\" is not supported"),
        ("ssl.provider=BCJSSE", "ssl.provider: "),
        ("ssl.enabled.protocols=TLSv1.1", "ssl.enabled.protocols: only TLSv1.2 and TLSv1.3"),
        ("listener.name.b.ssl.engine.factory.class=x.Y", "listener.name.b.ssl.engine.factory"),
        ("listener.name.a.principal.builder.class=x.Y", "listener.name.a.principal.builder"),
        ("ssl.principal.mapping.rules=RULE:a/b", "ssl.principal.mapping.rules: rule 1 "),
        ("ottla.ssl.dynamic.store.dirs=certs", "must be absolute"),
    ] {
        let error = load(&[set]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn key_of_an_unknown_listener_warns() {
    let warnings = load(&["listener.name.c.ssl.keystore.type=PEM"]).unwrap().warnings;
    assert!(warnings.iter().any(|it| it.starts_with("listener.name.c.ssl.keystore.type has no")));
}

/// CVE-2024-31141 and CVE-2025-27817.
#[test]
fn dynamic_location_stays_in_the_allowed_directories() {
    let listener = listener(&["ottla.ssl.dynamic.store.dirs=/run/certs"], "A");
    for (path, is_allowed) in [
        ("/etc/ottla/tls/next.p12", true),
        ("/run/certs/2027/next.p12", true),
        ("/etc/ottla/tls/sub/next.p12", false),
        ("/etc/ottla/tls/../server.properties", false),
        ("/etc/ottla/tls/..", false),
        ("/run/certs/../secrets/key", false),
        ("/run/certs-other/next.p12", false),
        ("next.p12", false),
        ("${file:/etc/ottla/tls/x:key}", false),
    ] {
        for key in ["keystore", "truststore"] {
            let result =
                listener.settings(&dynamic(&format!("listener.name.a.ssl.{key}.location"), path));
            assert_eq!(result.is_ok(), is_allowed, "{path}");
        }
    }
}

#[test]
fn client_certificates_need_a_trust_store() {
    assert!(load(&["ssl.truststore.location="]).is_ok());

    for mode in ["ssl.client.auth=required", "ssl.client.auth=requested"] {
        let error = load(&["ssl.truststore.location=", mode]).err().unwrap().to_string();
        assert!(error.contains("has no trust store"), "{error}");
    }
}

#[test]
fn dynamic_value_cannot_fall_back_on_the_systems_roots() {
    let emptied = dynamic("listener.name.a.ssl.truststore.location", " ");
    assert!(listener(&[], "A").settings(&emptied).unwrap_err().contains("can't be emptied"));
}

#[test]
fn controller_listener_takes_only_its_static_values() {
    let (listener, key) =
        (listener(&[], "CONTROLLER"), "listener.name.controller.ssl.keystore.location");
    assert!(listener.settings(&dynamic(key, "/etc/ottla/tls/node.p12")).is_ok());
    let error = listener.settings(&dynamic(key, "/etc/ottla/tls/next.p12")).unwrap_err();
    assert!(error.contains("replace the store's file instead"), "{error}");
}

#[test]
fn debug_output_holds_no_password() {
    let sets = ["listener.name.a.ssl.key.password=hunter2", "ssl.keystore.pasword.x=hunter2"];
    let sources = Sources { sets: sets.map(str::to_owned).into(), ..Sources::default() };
    let text = format!("{:?} {sources:?}", load(&sets[..1]).unwrap());
    assert!(text.contains("node.p12") && !text.contains("hunter2"), "{text}");
}
