//! TLS on the client, inter-broker and controller listeners, and on the admin port.

use protocol::{
    ErrorCode,
    api::metadata::{MetadataRequest, MetadataRequestTopic},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::{
    client::{Client, fetch_request, only_partition},
    cluster::{self, wait_for},
    operators::{http, open_admin_port, wait_for_metrics},
    records::batch_of_size,
    security_fixture::AUTHORIZER,
    tls_fixture::{LOOPBACK, NODE, Pki, handshake, is_admitted},
};

const TESTDATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../client/tls/testdata");

#[tokio::test]
async fn three_nodes_replicate_over_mutual_tls() {
    let pki = Pki::new();
    let mut hosts = cluster::three_hosts(&[]);
    let settings = [AUTHORIZER, "super.users=User:CN=node", "min.insync.replicas=3"];
    hosts.iter_mut().for_each(|host| pki.secure(host, &settings));
    cluster::format(&hosts);
    let nodes = cluster::start(hosts).await;
    let topic = cluster::create_on(&nodes[0], "orders", &[&[1, 2, 3]], &[]).await;
    cluster::produce_until_acknowledged(&nodes[0], &topic, 0, "a").await;
    assert!(nodes.iter().all(|node| node.log_size("orders", 0) > 0));
}

#[tokio::test]
async fn mapped_subject_is_the_principal() {
    let pki = Pki::new();
    let rules = "ssl.principal.mapping.rules=RULE:^CN=([^,]*)(,OU=Staff)?$/$1/L";
    let node = pki.host(&[AUTHORIZER, "super.users=User:node;User:admin", rules]).start().await;
    let port = node.host().broker_port();
    let mut admin = pki.connect_as(port, "CN=Admin,OU=Staff").await;
    let topic = admin.create_topic("orders", 1, &[]).await;

    let mut alice = pki.connect_as(port, "CN=Alice").await;
    let named = MetadataRequestTopic { name: Some(topic.name.clone()), ..Default::default() };
    let request = MetadataRequest { topics: Some(vec![named]), ..Default::default() };
    assert_eq!(
        alice.call(12, &request).await.topics[0].error_code,
        ErrorCode::TopicAuthorizationFailed
    );
    node.log().wait_for_line(&["authorization denied", "User:alice"]).await;

    let unmapped = pki.connector(Some(&pki.issue("CN=admin,OU=Guests")));
    assert!(!is_admitted(&unmapped, port).await);
    node.log().wait_for_line(&["CN=admin,OU=Guests", "no rule of ssl.principal.mapping"]).await;

    // A response of many TLS records is flushed to its last byte.
    let large = batch_of_size(900_000);
    admin.append(&topic, large.clone()).await;
    let fetched = only_partition(admin.call(17, &fetch_request(&topic, &[(0, 0)])).await);
    assert_eq!(fetched.records.unwrap().len(), large.len());
}

#[tokio::test]
async fn failed_handshakes_are_counted_and_explained() {
    let pki = Pki::new();
    let mut host = pki.host(&[]);
    let admin_port = open_admin_port(&mut host);
    let node = host.start().await;
    let port = node.host().broker_port();
    let mut bystander = pki.connect_as(port, "CN=alice").await;

    // A TCP probe is no failure.
    drop(TcpStream::connect((LOOPBACK, port)).await.unwrap());
    let mut plaintext = Client::connect(port).await;
    plaintext.send(13, &MetadataRequest::default()).await;
    assert!(plaintext.is_closed().await);
    node.log().wait_for_line(&["authentication failed", "plaintext to a TLS listener"]).await;
    assert!(!is_admitted(&pki.connector(None), port).await);
    node.log().wait_for_line(&["listener=\"SSL\"", "presented no certificate"]).await;
    assert!(!is_admitted(&pki.connector(Some(&Pki::new().issue("CN=mallory"))), port).await);
    node.log().wait_for_line(&["CN=mallory", "no valid signature"]).await;

    let failed = r#"ottla_tls_failed_handshakes_total{listener="SSL"}"#;
    wait_for_metrics(&[admin_port], &[(failed, 3)]).await;
    bystander.assert_served().await;
}

#[tokio::test]
async fn stalled_handshakes_keep_nobody_out() {
    let pki = Pki::new();
    let node = pki.host(&["ottla.ssl.handshake.timeout.ms=3600000"]).start().await;
    let port = node.host().broker_port();
    let mut stalled = Vec::new();
    for _ in 0..64 {
        let mut client = Client::connect(port).await;
        client.send_bytes(b"\x16\x03\x01\x02\x00\x01").await;
        stalled.push(client);
    }
    pki.connect_as(port, "CN=alice").await.assert_served().await;
    // Nor do they delay a shutdown.
    node.stop().await;
}

#[tokio::test]
async fn stalled_handshake_is_closed_at_its_deadline() {
    let pki = Pki::new();
    let node = pki
        .host(&[
            "ottla.ssl.handshake.timeout.ms=50",
            "listener.security.protocol.map=SSL:SSL,CONTROLLER:PLAINTEXT",
        ])
        .start()
        .await;
    let mut client = Client::connect(node.host().broker_port()).await;
    client.send_bytes(b"\x16\x03").await;
    assert!(client.is_closed().await);
    node.log().wait_for_line(&["no TLS handshake within ottla.ssl.handshake.timeout.ms"]).await;
}

#[tokio::test]
async fn certificate_that_nodes_would_refuse_stops_the_start() {
    let pki = Pki::new();
    for (file, words) in [
        ("server-only.pem", "lacks clientAuth"),
        ("self-signed.pem", "which is not trusted"),
        ("missing.pem", "can't be read"),
    ] {
        let error = pki
            .host(&[
                &format!("listener.name.ssl.ssl.keystore.location={TESTDATA}/{file}"),
                &format!("listener.name.ssl.ssl.truststore.location={TESTDATA}/ca.pem"),
            ])
            .start_error()
            .await;
        assert!(error.starts_with("listener.name.ssl.ssl.keystore.location: "), "{error}");
        assert!(error.contains(words), "{error}");
    }
}

#[tokio::test]
async fn node_waits_until_its_certificate_is_valid() {
    let (pki, delay) = (Pki::new(), std::time::Duration::from_secs(5));
    let issued = pki.authority.issue_postdated(NODE, &[LOOPBACK], delay).unwrap();
    pki.write("node.pem", &issued.keystore_pem());
    let node = pki.host(&[]).start().await;
    let (connector, port) = (pki.connector(Some(&pki.issue(NODE))), node.host().broker_port());
    wait_for("a client connects", async || is_admitted(&connector, port).await.then_some(())).await;
}

#[tokio::test]
async fn trust_store_of_the_jvm_replaces_the_roots_of_the_system() {
    let pki = Pki::new();
    let mut host = pki.host(&["ssl.truststore.location="]);
    let path = pki.path("ca.pem");
    host.set_env_var("KAFKA_OPTS", &format!("-Djavax.net.ssl.trustStore={}", path.display()));
    let (node, other) = (host.start().await, Pki::new());
    let port = node.host().broker_port();
    assert!(is_admitted(&pki.connector(Some(&pki.issue("CN=own"))), port).await);
    assert!(!is_admitted(&pki.connector(Some(&other.issue("CN=other"))), port).await);
}

#[tokio::test]
async fn node_verifies_the_host_name_of_another_node() {
    let pki = Pki::new();
    let mut hosts = cluster::three_hosts(&[]);
    hosts.iter_mut().for_each(|host| pki.secure(host, &[]));
    let elsewhere = pki.authority.issue("CN=node", &["other.example.com"]).unwrap();
    pki.write("elsewhere.pem", &elsewhere.keystore_pem());
    let path = pki.path("elsewhere.pem");
    hosts[1].set(&format!("listener.name.ssl.ssl.keystore.location={}", path.display()));
    cluster::format(&hosts);
    let nodes = cluster::start(hosts).await;
    nodes[1].log().wait_for_line(&["some peers will refuse", "not valid for 127.0.0.1"]).await;
    cluster::create_on(&nodes[0], "orders", &[&[2, 1]], &[]).await;
    nodes[0].log().wait_for_line(&["not valid for 127.0.0.1", "DNS:other.example.com"]).await;
}

#[tokio::test]
async fn admin_port_serves_mutual_tls() {
    let pki = Pki::new();
    let mut host = pki.host(&[
        "ottla.admin.security.protocol=SSL",
        "listener.name.admin.ssl.client.auth=required",
    ]);
    let port = open_admin_port(&mut host);
    let _node = host.start().await;
    let get = async |connector: tls::Connector| {
        let mut stream = handshake(&connector, port).await?;
        stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n").await?;
        stream.flush().await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await.map(|_| response)
    };
    let page = get(pki.connector(Some(&pki.issue("CN=prometheus")))).await.unwrap();
    let expiry = "ottla_tls_certificate_expiry_timestamp_seconds";
    for labels in [
        r#"{listener="admin",role="own",subject="CN=node"}"#,
        r#"{listener="CONTROLLER",role="issuer",subject="CN=test-ca"}"#,
    ] {
        assert!(page.contains(&format!("{expiry}{labels} ")), "{page}");
    }
    assert!(tls::is_refusal(&get(pki.connector(None)).await.unwrap_err()));
    let plain = http(port, "GET /metrics HTTP/1.1\r\n\r\n").await;
    assert!(plain.starts_with("HTTP/1.1 400 ") && plain.contains("use https"), "{plain}");
}
