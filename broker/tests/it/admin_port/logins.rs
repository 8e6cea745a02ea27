//! The login of the admin port on nodes whose listeners demand one, without an authorizer.

use base64::{Engine as _, engine::general_purpose::STANDARD};

use crate::{
    cluster::{self, wait_for},
    operators::{http, open_admin_port},
    records::batch,
    security_fixture::{password_of, secure, secured_host},
};

const TOPIC: &str = "merger";
const RECORDS: &str = "/api/records?topic=merger";

/// Returns the status, and the whole response.
async fn get(port: u16, path: &str, user: Option<&str>) -> (u16, String) {
    let login = user.map(|user| STANDARD.encode(format!("{user}:{}", password_of(user))));
    let header = login.map(|login| format!("Authorization: Basic {login}\r\n")).unwrap_or_default();
    let response =
        http(port, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n")).await;
    (response[9..12].parse().unwrap(), response)
}

#[tokio::test]
async fn names_and_records_need_a_login_unless_a_key_opens_them() {
    let opened = "ottla.admin.login.required=false";
    let (records, actions) =
        ("ottla.console.records.access=all", "ottla.console.actions.access=all");

    // The statuses of the topics' list and of the records, and whether the metrics have names.
    for (settings, expected) in [
        (&[][..], (401, 401, false)),
        (&[opened], (200, 200, true)),
        (&[records], (200, 200, false)),
        (&[actions], (200, 401, false)),
        (&[records, "ottla.admin.login.required=true"], (401, 401, false)),
    ] {
        let mut host = secured_host(settings);
        let port = open_admin_port(&mut host);
        let node = host.start().await;
        let mut client = node.connect().await;
        let topic = client.create_topic(TOPIC, 1, &[]).await;
        client.append(&topic, batch(&["a"])).await;

        let (status, metrics) = get(port, "/metrics", None).await;
        assert!(status == 200 && metrics.contains("underreplicatedpartitions 0"), "{metrics}");
        let topics = get(port, "/api/topics", None).await.0;
        let found = (topics, get(port, RECORDS, None).await.0, metrics.contains(TOPIC));
        assert_eq!(found, expected, "{settings:?}");
        assert_eq!(get(port, "/metrics/clients", None).await.0 == 200, expected.2);
        assert_eq!(get(port, "/healthz", None).await.0, 200);

        assert!(get(port, "/metrics", Some("alice")).await.1.contains(TOPIC));
        assert_eq!(get(port, RECORDS, Some("alice")).await.0, 200);
    }
}

#[tokio::test]
async fn controller_with_an_open_listener_demands_the_login_of_its_brokers() {
    let mut hosts = cluster::three_hosts(&[]);
    for host in &mut hosts {
        secure(
            host,
            &["listener.security.protocol.map=BROKER:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"],
        );
    }
    let port = open_admin_port(&mut hosts[2]);
    let listener = format!("listeners=CONTROLLER://127.0.0.1:{}", hosts[2].controller_port());
    hosts[2].set("process.roles=controller");
    hosts[2].set(&listener);
    cluster::format(&hosts);
    let _nodes = cluster::start(hosts).await;

    wait_for("the controller knows its brokers", async || {
        (get(port, "/api/topics", None).await.0 == 401).then_some(())
    })
    .await;
}
