//! A setting that restricts access is either applied or stops the start.

use metadata::config::Overrides;

use super::*;

const TLS: [(&str, &str); 5] = [
    ("KAFKA_LISTENERS", "SASL_SSL://:9092"),
    ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "SASL_SSL:SSL,CONTROLLER:PLAINTEXT"),
    ("KAFKA_INTER_BROKER_LISTENER_NAME", "SASL_SSL"),
    ("KAFKA_SSL_KEYSTORE_LOCATION", "node.p12"),
    ("KAFKA_SSL_TRUSTSTORE_LOCATION", "ca.pem"),
];

fn sources(variables: &[(&str, &str)]) -> Sources {
    let environment = variables.iter().map(|&(name, value)| (name.into(), value.into())).collect();
    Sources { environment, hostname: "here".to_owned(), ..Sources::default() }
}

fn with_tls(variable: (&str, &str)) -> Result<Loaded, ConfigError> {
    BrokerConfig::load(&sources(&[&TLS[..], &[variable]].concat()))
}

fn tls_settings(variable: (&str, &str)) -> Result<::tls::Settings, impl std::fmt::Debug> {
    with_tls(variable).unwrap().config.tls.listeners["SASL_SSL"].settings(&Overrides::new())
}

#[test]
fn open_controller_listener_beside_logins_must_be_asked_for() {
    let load = |listeners| {
        let own = [
            ("KAFKA_LISTENERS", listeners),
            ("KAFKA_SSL_CLIENT_AUTH", "required"),
            ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@here:9093"),
        ];
        BrokerConfig::load(&sources(&[&TLS[1..], &own[..]].concat()))
    };

    let implied = load("SASL_SSL://:9092").err().unwrap().to_string();
    assert!(implied.contains("can administer the cluster"), "{implied}");

    let listed = load("SASL_SSL://:9092,CONTROLLER://:9093").unwrap();
    assert!(listed.warnings.iter().any(|warning| warning.contains("can administer the cluster")));
}

#[test]
fn variable_applies_to_a_listener_with_an_underscore() {
    let settings = tls_settings(("KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH", "required"));
    assert_eq!(settings.unwrap().client_auth(), ::tls::ClientAuth::Required);
}

#[test]
fn restriction_without_an_effect_stops_the_start() {
    for (variable, words) in [
        (("KAFKA_LISTENER_NAME_OUTER_SSL_CLIENT_AUTH", "required"), "none of the listeners"),
        (("KAFKA_SSL_CLIENT_AUHT", "required"), "did you mean ssl.client.auth"),
        (("KAFKA_CREATE_TOPIC_POLICY_CLASS_NAME", "a.Policy"), "restrict them with ACLs"),
        (("KAFKA_OPTS", "-Dcom.sun.net.ssl.checkRevocation=true"), "revocation is not checked"),
        (("JAVA_TOOL_OPTIONS", "-Xmx1g -Djava.security.manager"), "has no JVM"),
    ] {
        let error = with_tls(variable).unwrap_err().to_string();
        assert!(error.contains(words), "{variable:?}: {error}");
    }
    with_tls(("KAFKA_LISTENER_NAME_OUTER_SSL_CLIENT_AUTH", "none")).unwrap();
    with_tls(("KAFKA_OPTS", "-Dcom.sun.net.ssl.checkRevocation=false")).unwrap();
}

#[test]
fn other_jvm_options_only_warn_and_without_their_values() {
    let options = "-Djava.security.egd=file:/secret -javaagent:jmx.jar -Xmx1g -Down=1";
    let warnings = BrokerConfig::load(&sources(&[("KAFKA_OPTS", options)])).unwrap().warnings;
    let expected = "KAFKA_OPTS: -Djava.security.egd, -javaagent has no effect: Ottla has no JVM";
    assert_eq!(warnings, [expected]);
}

#[test]
fn only_format_works_without_the_logins() {
    let sources = sources(&[
        ("KAFKA_LISTENERS", "SASL_PLAINTEXT://:9092"),
        ("KAFKA_INTER_BROKER_LISTENER_NAME", "SASL_PLAINTEXT"),
        ("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN"),
        ("KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL", "PLAIN"),
    ]);
    BrokerConfig::load(&sources).unwrap_err();
    let warnings = BrokerConfig::load_with(&sources, Logins::Optional).unwrap().warnings;
    assert!(warnings.iter().any(|it| it.contains("will need its logins")), "{warnings:?}");
}
