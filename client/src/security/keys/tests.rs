//! Tests of Kafka's client properties.

use tls::generate::Authority;

use super::*;

const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

/// Parses `key=value` pairs that `|` separates.
fn parsed(text: &str) -> Result<Security, SecurityError> {
    Security::from_properties(text.split('|').map(|pair| pair.split_once('=').unwrap()))
}

fn summary(text: &str) -> String {
    let security = parsed(text).unwrap();
    assert!(!format!("{security:?}").contains("hunter2"), "{security:?}");
    format!("{} {}", security.protocol(), security.sasl.as_ref().map_or("-", Sasl::mechanism))
}

#[test]
fn keys_of_both_clients_select_the_protocol_and_mechanism() {
    let sasl = "security.protocol=sasl_plaintext";
    let oauth = format!("{sasl}|sasl.mechanism=OAUTHBEARER|{TOKEN_URL}=http://example.com/token");
    let table = [
        ("acks=all|bootstrap.servers=a:1|ssl.truststore.location=".to_owned(), "PLAINTEXT -"),
        ("security.protocol=PLAINTEXT|sasl.mechanism=GSSAPI".to_owned(), "PLAINTEXT -"),
        (
            format!("{sasl}|sasl.mechanisms=PLAIN|sasl.username=a|sasl.password=hunter2"),
            "SASL_PLAINTEXT PLAIN",
        ),
        (
            format!(
                "{sasl}|sasl.mechanism=SCRAM-SHA-512|sasl.kerberos.service.name=kafka|\
                 {JAAS}={SCRAM} username=a password=\"hunter2\" tokenauth=true;"
            ),
            "SASL_PLAINTEXT SCRAM-SHA-512",
        ),
        (
            format!(
                "{oauth}|sasl.oauthbearer.method=oidc|sasl.oauthbearer.client.id=a|\
                 sasl.oauthbearer.client.secret=hunter2|sasl.oauthbearer.extensions=a=b, c=d"
            ),
            "SASL_PLAINTEXT OAUTHBEARER",
        ),
        (
            format!(
                "{oauth}|sasl.login.callback.handler.class=\
                 org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler|\
                 {JAAS}={} required clientId=a clientSecret=hunter2;",
                Mechanism::OAuthBearer.login_module()
            ),
            "SASL_PLAINTEXT OAUTHBEARER",
        ),
    ];
    for (text, expected) in table {
        assert_eq!(summary(&text), expected, "{text}");
    }
}

#[test]
fn certificates_load_by_the_keys_of_both_clients() {
    let authority = Authority::new("test").unwrap();
    let issued = authority.issue("CN=alice", &[]).unwrap();
    let (ca, chain, key) =
        (authority.certificate_pem(), &issued.certificate_pem, issued.key_pem.expose());
    for keys in [
        format!(
            "ssl.ca.pem={ca}|ssl.certificate.pem={chain}|ssl.key.pem={key}|\
             ssl.endpoint.identification.algorithm=none"
        ),
        format!(
            "ssl.truststore.type=PEM|ssl.truststore.certificates={ca}|ssl.keystore.type=PEM|\
             ssl.keystore.certificate.chain={chain}|ssl.keystore.key={key}"
        ),
    ] {
        assert_eq!(summary(&format!("security.protocol=SSL|{keys}")), "SSL -");
    }
}

#[test]
fn key_that_cannot_be_honoured_is_named_without_its_value() {
    let (ssl, sasl) = ("security.protocol=SSL", "security.protocol=SASL_PLAINTEXT");
    let plain = format!("{sasl}|sasl.mechanism=PLAIN");
    let table = [
        ("security.protocol=hunter2".to_owned(), "security.protocol: expected"),
        ("sasl.password=hunter2".to_owned(), "sasl.password: it has no effect without"),
        (format!("{ssl}|ssl.crl.location=hunter2"), "ssl.crl.location: this client does not"),
        (format!("{ssl}|ssl.truststore.pasword=hunter2"), "ssl.truststore.pasword: this client"),
        (format!("{ssl}|enable.ssl.certificate.verification=false"), "enable.ssl.certificate."),
        (format!("{ssl}|ssl.ca.location=/nonexistent"), "ssl.ca.location: cannot read"),
        (format!("{ssl}|ssl.key.pem=hunter2"), "ssl.certificate.location: the key needs"),
        (format!("{ssl}|ssl.ca.pem=a|ssl.truststore.location=b"), "ssl.truststore.location: conf"),
        (sasl.to_owned(), "sasl.mechanism: it is not set"),
        (format!("{sasl}|sasl.mechanisms=AWS_MSK_IAM"), "sasl.mechanisms: expected PLAIN"),
        (format!("{plain}|sasl.mechanisms=SCRAM-SHA-256"), "sasl.mechanism: conflicts"),
        (plain.clone(), "sasl.jaas.config: PLAIN needs it"),
        (format!("{plain}|sasl.username=a"), "sasl.password: "),
        (format!("{plain}|{JAAS}={SCRAM} password=hunter2"), "sasl.jaas.config: line 1"),
        (format!("{plain}|{JAAS}={SCRAM} password=hunter2;"), "sasl.jaas.config: the login"),
        (format!("{plain}|sasl.login.callback.handler.class=com.example.H"), "sasl.login.callback"),
        (format!("{plain}|config.providers=f|sasl.password=${{f:a:b}}"), "sasl.password: this"),
        (format!("{sasl}|sasl.mechanism=OAUTHBEARER"), TOKEN_URL),
        (format!("{sasl}|sasl.mechanism=OAUTHBEARER|{TOKEN_URL}=file:/nonexistent"), TOKEN_URL),
    ];
    for (text, expected) in table {
        let message = parsed(&text).unwrap_err().to_string();
        assert!(message.starts_with(expected) && !message.contains("hunter2"), "{text}: {message}");
    }
}
