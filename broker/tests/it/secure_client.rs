//! The client library against secured listeners: its logins, and the errors of wrong settings.

use std::time::Duration;

use client::{
    Cluster, ClusterOptions, Endpoint, Env, Error, Producer, ProducerOptions, ProducerRecord, Sasl,
    Security, Tls,
};
use tls::generate::Authority;
use tokio::time::timeout;

use crate::{
    cluster::wait_for,
    node::{Host, TestNode, free_port},
    security_fixture::{ADMIN, password_of, plain_jaas, start_secured},
};

const CONNECT_TIME_MAX: Duration = Duration::from_secs(60);

/// Connects with endless retries, so only a final error returns.
async fn connect(security: Security, host: &str, port: u16) -> Result<Cluster, Error> {
    let options = ClusterOptions { retry_for: Duration::MAX, ..ClusterOptions::default() };
    let bootstrap = vec![Endpoint { host: host.to_owned(), port }];
    let connecting = Cluster::connect(Env::system().with_security(security), bootstrap, options);
    timeout(CONNECT_TIME_MAX, connecting).await.expect("the error is being retried")
}

/// A node with one listener of each protocol, and their ports in the order of Kafka's ids. SSL
/// requires a client certificate.
async fn start_with_all_protocols(authority: &Authority) -> (TestNode, [u16; 4]) {
    let mut host = Host::new(&[]);
    let ports = [host.broker_port(), free_port(), free_port(), free_port()];
    let names = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];
    let listeners =
        names.iter().zip(ports).map(|(name, port)| format!("{name}://127.0.0.1:{port}"));
    let listeners = listeners.collect::<Vec<_>>().join(",");
    let issued = authority.issue("CN=node", &["127.0.0.1"]).unwrap();
    for setting in [
        format!("listeners={listeners},CONTROLLER://127.0.0.1:{}", host.controller_port()),
        "ssl.keystore.type=PEM".to_owned(),
        format!("ssl.keystore.key={}", issued.key_pem.expose()),
        format!("ssl.keystore.certificate.chain={}", issued.certificate_pem),
        "ssl.truststore.type=PEM".to_owned(),
        format!("ssl.truststore.certificates={}", authority.certificate_pem()),
        "listener.name.ssl.ssl.client.auth=required".to_owned(),
        "sasl.enabled.mechanisms=PLAIN".to_owned(),
        format!("listener.name.sasl_plaintext.plain.sasl.jaas.config={}", plain_jaas()),
        format!("listener.name.sasl_ssl.plain.sasl.jaas.config={}", plain_jaas()),
    ] {
        host.set(&setting);
    }
    (host.start().await, ports)
}

/// TLS that trusts one authority, with a client certificate from `issuer`.
fn tls_with(trusted: &Authority, issuer: Option<&Authority>) -> Security {
    let mut tls = Tls::builder().trust_pem(trusted.certificate_pem());
    if let Some(issued) = issuer.map(|issuer| issuer.issue("CN=alice", &[]).unwrap()) {
        tls = tls.identity_pem(&issued.certificate_pem, issued.key_pem.expose());
    }
    Security::tls(tls.build().unwrap())
}

fn admin() -> Sasl {
    Sasl::plain(ADMIN, password_of(ADMIN))
}

#[tokio::test]
async fn each_protocol_works_on_its_listener_and_names_the_difference_on_the_others() {
    let authority = Authority::new("test").unwrap();
    let (_node, ports) = start_with_all_protocols(&authority).await;
    let (plain, tls) = (Security::plaintext(), tls_with(&authority, Some(&authority)));
    let clients = [plain.clone(), tls.clone(), plain.with_sasl(admin()), tls.with_sasl(admin())];
    for (own, security) in clients.iter().enumerate() {
        for (theirs, port) in ports.into_iter().enumerate() {
            let result = connect(security.clone(), "127.0.0.1", port).await;
            let expected = match (own % 2, theirs % 2, own / 2, theirs / 2) {
                (0, 1, ..) => "the listener uses TLS",
                (1, 0, ..) => "the listener does not use TLS",
                (.., 0, 1) => "the listener requires a SASL login (PLAIN)",
                (.., 1, 0) => "the listener does not use SASL",
                _ => {
                    assert_eq!(result.unwrap().brokers()[0].endpoint.port, port);
                    continue;
                }
            };
            let error = result.unwrap_err();
            assert!(matches!(error, Error::ProtocolMismatch { .. }), "{own} {theirs}: {error}");
            assert!(error.to_string().contains(expected), "{own} {theirs}: {error}");
        }
    }
}

#[tokio::test]
async fn wrong_certificates_and_credentials_are_not_retried() {
    let (own, other) = (Authority::new("test").unwrap(), Authority::new("other").unwrap());
    let (_node, [_, ssl, _, sasl_ssl]) = start_with_all_protocols(&own).await;
    for (security, host) in [
        (tls_with(&other, Some(&own)), "127.0.0.1"),
        (tls_with(&own, Some(&own)), "localhost"),
        (tls_with(&own, Some(&other)), "127.0.0.1"),
        (tls_with(&own, None), "127.0.0.1"),
    ] {
        let error = connect(security, host, ssl).await.unwrap_err();
        assert!(matches!(error, Error::Tls { .. }), "{error}");
    }
    for login in [Sasl::plain(ADMIN, "hunter2"), Sasl::scram_sha_256(ADMIN, "hunter2")] {
        let security = tls_with(&own, None).with_sasl(login);
        let error = connect(security, "127.0.0.1", sasl_ssl).await.unwrap_err();
        assert!(matches!(error, Error::Authentication { .. }), "{error}");
        assert!(!format!("{error:?}").contains("hunter2"));
    }
}

#[tokio::test]
async fn connection_outlives_its_first_session() {
    let node = start_secured(&["connections.max.reauth.ms=1000"]).await;
    let connection = node.cluster_as(ADMIN).await.any().await.unwrap();
    // This connection is younger, so the other's first session has ended once it is closed.
    let mut witness = node.connect().await;
    wait_for("the witness's session has ended", async || {
        witness.send(3, &protocol::api::api_versions::ApiVersionsRequest::default()).await;
        witness.receive_frame().await.is_none().then_some(())
    })
    .await;
    let request = protocol::api::metadata::MetadataRequest::default();
    assert_eq!(connection.call(&request).await.unwrap().brokers.len(), 1);
}

#[tokio::test]
async fn producer_fails_its_records_once_its_password_is_refused() {
    let node = start_secured(&[]).await;
    node.connect().await.create_topic("t", 1, &[]).await;
    let options = ProducerOptions { delivery_timeout: Duration::MAX, ..Default::default() };
    let producer = Producer::new(node.cluster_as("alice").await, options);
    producer.send(ProducerRecord::new("t", "first")).await.unwrap();
    let mut host = node.stop().await;
    let jaas = plain_jaas().replace(&password_of("alice"), "changed");
    host.set(&format!("listener.name.broker.plain.sasl.jaas.config={jaas}"));
    let _node = host.start().await;
    for _ in 0..2 {
        let error = producer.send(ProducerRecord::new("t", "later")).await.unwrap_err();
        assert!(matches!(error, Error::Authentication { .. }), "{error}");
    }
}
