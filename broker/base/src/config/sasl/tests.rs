//! The SASL settings of whole configurations.

use std::io::Write as _;

use super::*;
use crate::config::{BrokerConfig, Loaded, Sources};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const OAUTH: [&str; 4] = [
    "sasl.enabled.mechanisms=OAUTHBEARER",
    "sasl.oauthbearer.jwks.endpoint.url=file:/etc/jwks.json",
    "sasl.oauthbearer.expected.issuer=idp",
    "sasl.oauthbearer.expected.audience=kafka",
];

/// Loads a node whose listener EXT uses SASL.
fn load(sets: &[&str], jaas_file: Option<&str>) -> Result<Loaded, String> {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(jaas_file.unwrap_or_default().as_bytes()).unwrap();
    let options =
        format!("-Xmx1G -Dpw=secret -Djava.security.auth.login.config={}", file.path().display());
    let listeners = [
        "listeners=INT://127.0.0.1:9091,EXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
        "listener.security.protocol.map=INT:PLAINTEXT,EXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name=INT",
    ];
    let sources = Sources {
        sets: listeners.iter().chain(sets).map(|set| (*set).to_owned()).collect(),
        environment: jaas_file.map(|_| ("KAFKA_OPTS".to_owned(), options)).into_iter().collect(),
        ..Sources::default()
    };
    BrokerConfig::load(&sources).map_err(|error| error.to_string())
}

fn listener(sets: &[&str], jaas_file: Option<&str>) -> SaslListener {
    load(sets, jaas_file).unwrap().config.sasl.listeners["EXT"].clone()
}

#[track_caller]
fn assert_refused(sets: &[&str], jaas_file: Option<&str>, expected: &str) {
    let error = load(sets, jaas_file).unwrap_err();
    assert!(error.contains(expected) && !error.contains("hunter2"), "{sets:?}: {error}");
}

#[test]
fn the_most_specific_key_wins() {
    let sets = [
        "sasl.enabled.mechanisms=GSSAPI",
        "listener.name.ext.sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512",
        "connections.max.reauth.ms=1000",
        "listener.name.ext.connections.max.reauth.ms=2000",
        "listener.name.ext.scram-sha-512.connections.max.reauth.ms=0",
        "listener.name.int.sasl.server.max.receive.size=1",
    ];
    let listener = listener(&sets, None);
    let expected =
        [(Mechanism::ScramSha256, Some(Duration::from_secs(2))), (Mechanism::ScramSha512, None)];
    assert_eq!((listener.mechanisms, listener.receive_bytes_max), (expected.into(), 524_288));
}

#[test]
fn the_key_wins_over_the_listeners_section_and_that_over_kafka_server() {
    let common = format!(
        "KafkaServer {{ {PLAIN} user_a=\"${{pw}}\"; {PLAIN} user_a=later; }};
         Client {{ org.apache.zookeeper.server.auth.DigestLoginModule required; }};"
    );
    let both = format!("{common} ext.KafkaServer {{ {PLAIN} user_b=secret; }};");
    let key = format!("listener.name.ext.plain.sasl.jaas.config={PLAIN} user_c=secret;");
    let plain = "sasl.enabled.mechanisms=PLAIN";
    for (sets, file, user) in
        [(vec![plain], &common, "a"), (vec![plain], &both, "b"), (vec![plain, &key], &both, "c")]
    {
        assert_eq!(
            listener(&sets, Some(file)).plain_users,
            [(user, "secret")].into_iter().collect()
        );
    }
}

#[test]
fn a_setting_that_cannot_be_honoured_is_named() {
    let (plain, scram) = ("sasl.enabled.mechanisms=PLAIN", "sasl.enabled.mechanisms=SCRAM-SHA-256");
    let key = "listener.name.ext.plain.sasl.jaas.config";
    assert_refused(&[], None, "sasl.enabled.mechanisms: listener EXT would use GSSAPI");
    assert_refused(&["sasl.enabled.mechanisms=PLAIN,GSSAPI"], None, "needs the JAAS entry");
    assert_refused(&["sasl.enabled.mechanisms=AWS_MSK_IAM"], None, "unknown mechanism AWS_MSK_IAM");
    assert_refused(&["sasl.enabled.mechanisms="], None, "has no mechanism");
    assert_refused(&[plain], None, &format!("{key}: PLAIN needs the JAAS entry"));
    for (value, expected) in [
        (format!("{PLAIN} user_a=\"hunter2\""), format!("{key}, line 1, column")),
        ("com.example.Ldap required p=hunter2;".to_owned(), format!("{key}: the login module com")),
    ] {
        assert_refused(&[plain, &format!("{key}={value}")], None, &expected);
    }
    let kerberos = "KafkaServer { com.sun.security.auth.module.Krb5LoginModule required; };";
    assert_refused(&[], Some(kerberos), "in KAFKA_OPTS): Kerberos needs useKeyTab=true");
    assert_refused(&[scram], Some("KafkaServer { hunter2 }"), "in KAFKA_OPTS), line 1, column 23");
    for (class, _) in CLASSES {
        let key = format!("listener.name.ext.scram-sha-256.{class}");
        assert_refused(
            &[scram, &format!("{key}=com.example.Own")],
            None,
            &format!("{key}: the Java"),
        );
    }
}

/// CVE-2026-33557, CVE-2026-110985: without a JWKS, Kafka accepted tokens that anyone can write.
#[test]
fn oauthbearer_needs_a_jwks() {
    assert_refused(&OAUTH[..1], None, "sasl.oauthbearer.jwks.endpoint.url isn't set");
    let handler = |name: &str| {
        format!(
            "listener.name.ext.oauthbearer.sasl.server.callback.handler.class={KAFKA_PACKAGE}\
             oauthbearer.{name}ValidatorCallbackHandler"
        )
    };
    let unsecured = handler("internals.unsecured.OAuthBearerUnsecured");
    assert_refused(
        &[&OAUTH[..], &[&unsecured]].concat(),
        None,
        "unsecured JWTs are never accepted",
    );
    let oauth = listener(&[&OAUTH[..], &[&handler("OAuthBearer")]].concat(), None).oauth.unwrap();
    assert_eq!(oauth.jwks, JwksSource::File("/etc/jwks.json".into()));
}

/// CVE-2026-110952: Kafka checked issuer and audience only if they were configured.
#[test]
fn oauthbearer_needs_an_issuer_and_an_audience_or_a_waiver() {
    for claim in ["issuer", "audience"] {
        let unset = format!("sasl.oauthbearer.expected.{claim}=");
        let sets = [&OAUTH[..], &[&unset]].concat();
        assert_refused(&sets, None, &format!("sasl.oauthbearer.expected.{claim} isn't set"));
        let waiver = format!("sasl.oauthbearer.allow.unverified.{claim}=true");
        let warnings = load(&[&sets[..], &[&waiver]].concat(), None).unwrap().warnings;
        assert!(warnings.iter().any(|warning| warning.starts_with(&waiver)), "{warnings:?}");
    }
}

#[test]
fn a_jaas_entry_that_kafka_ignores_is_ignored_with_a_warning() {
    let entry = format!("listener.name.ext.sasl.jaas.config={PLAIN} user_a=hunter2;");
    let loaded = load(&["sasl.enabled.mechanisms=SCRAM-SHA-256", &entry], None).unwrap();
    let expected = "listener.name.ext.sasl.jaas.config has no effect";
    assert!(loaded.warnings.iter().any(|it| it.starts_with(expected)), "{:?}", loaded.warnings);
}

/// CVE-2026-33558: secrets appeared in logs.
#[test]
fn an_unresolved_variable_does_not_reveal_the_rest_of_a_jaas_entry() {
    let key = "listener.name.ext.plain.sasl.jaas.config";
    let entry = format!("{key}={PLAIN} user_a=hunter2 user_b=\"${{file:/no/such/file:b}}\";");
    let provider =
        "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider";
    assert_refused(&["config.providers=file", provider, &entry], None, &format!("{key}=[hidden]"));
}
