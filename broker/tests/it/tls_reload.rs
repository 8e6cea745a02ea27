//! Replacing a running node's stores: by their files, and by Kafka's dynamic configuration.

use protocol::{
    ErrorCode,
    api::{
        describe_configs::RESOURCE_BROKER,
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, DELETE, IncrementalAlterConfigsRequest, SET,
        },
        metadata::MetadataRequest,
    },
};

use crate::{
    client::Client,
    cluster,
    configs::describe,
    dynamic_keys::eventually,
    operators::{open_admin_port, wait_for_metrics},
    security_fixture::AUTHORIZER,
    tls_fixture::{LOOPBACK, NODE, Pki, is_admitted},
};

const KEYSTORE: &str = "listener.name.ssl.ssl.keystore.location";
const TRUSTSTORE: &str = "listener.name.ssl.ssl.truststore.location";
const FAILING: &str = r#"ottla_tls_reload_failing{listener="SSL"}"#;

/// Sets or deletes a key of broker 1, and returns the error code and message.
async fn alter(client: &mut Client, key: &str, value: Option<&str>) -> (ErrorCode, String) {
    let change = AlterableConfig {
        name: key.to_owned(),
        config_operation: if value.is_some() { SET } else { DELETE },
        value: value.map(str::to_owned),
    };
    let resource = AlterConfigsResource {
        resource_type: RESOURCE_BROKER,
        resource_name: "1".to_owned(),
        configs: vec![change],
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let mut results = client.call(1, &request).await.responses;
    assert_eq!(results.len(), 1);
    let result = results.remove(0);
    (result.error_code, result.error_message.unwrap_or_default())
}

/// The three steps of a CA rotation. The restarted node at the end knows only the new CA, so it
/// joins only if the running nodes have also reloaded the certificate that they present as clients.
#[tokio::test]
async fn changed_files_rotate_the_ca_without_closing_a_connection() {
    let (old, new) = (Pki::new(), Pki::new());
    let mut hosts = cluster::three_hosts(&[]);
    let settings = ["ottla.ssl.reload.interval.ms=20", "min.insync.replicas=2"];
    hosts.iter_mut().for_each(|host| old.secure(host, &settings));
    let admin_ports: Vec<u16> = hosts.iter_mut().map(open_admin_port).collect();
    cluster::format(&hosts);
    let mut nodes = cluster::start(hosts).await;
    let port = nodes[0].host().broker_port();
    let mut connected = old.connect_as(port, "CN=alice").await;

    let both = old.authority.certificate_pem() + &new.authority.certificate_pem();
    let steps = [
        ("ca.pem", both),
        ("node.pem", new.issue(NODE).keystore_pem()),
        ("ca.pem", new.authority.certificate_pem()),
    ];
    for (count, (file, content)) in (1..).zip(steps) {
        old.write(file, &content);
        for &port in &admin_ports {
            let ssl = r#"ottla_tls_reloads_total{listener="SSL"}"#;
            let controller = r#"ottla_tls_reloads_total{listener="CONTROLLER"}"#;
            wait_for_metrics(&[port], &[(ssl, count), (controller, count)]).await;
        }
    }
    assert!(!is_admitted(&new.connector(Some(&old.issue("CN=alice"))), port).await);

    let mut host = nodes.remove(2).stop().await;
    host.set_connector(new.connector(Some(&new.issue("CN=alice"))));
    let restarted = host.start().await;
    let topic = cluster::create_on(&restarted, "orders", &[&[3, 1]], &[]).await;
    cluster::produce_until_acknowledged(&restarted, &topic, 0, "a").await;
    assert!(!connected.call(13, &MetadataRequest::default()).await.brokers.is_empty());
}

#[tokio::test]
async fn bad_file_leaves_the_previous_certificate_in_use() {
    let pki = Pki::new();
    let mut host = pki.host(&["ottla.ssl.reload.interval.ms=20"]);
    let admin_port = open_admin_port(&mut host);
    let node = host.start().await;
    let alice = pki.connector(Some(&pki.issue("CN=alice")));
    for (content, words) in [
        (String::new(), "is empty"),
        (pki.issue("CN=other").keystore_pem(), "ssl.allow.dn.changes"),
        (
            pki.authority.issue(NODE, &["localhost"]).unwrap().keystore_pem(),
            "ssl.allow.san.changes",
        ),
        (pki.authority.issue_expiring(NODE, &[LOOPBACK], -1).unwrap().keystore_pem(), "expired on"),
        (Pki::new().issue(NODE).keystore_pem(), "no valid signature"),
    ] {
        pki.write("node.pem", &content);
        node.log().wait_for_line(&["TLS stores not reloaded", "listener=\"SSL\"", words]).await;
        assert!(is_admitted(&alice, node.host().broker_port()).await);
    }
    wait_for_metrics(&[admin_port], &[(FAILING, 1)]).await;
    let wider = pki.authority.issue(NODE, &[LOOPBACK, "localhost"]).unwrap();
    pki.write("node.pem", &wider.keystore_pem());
    let reloads = r#"ottla_tls_reloads_total{listener="SSL"}"#;
    wait_for_metrics(&[admin_port], &[(FAILING, 0), (reloads, 1)]).await;
}

#[tokio::test]
async fn dynamic_trust_store_applies_survives_a_restart_and_reverts() {
    let (pki, partner) = (Pki::new(), Pki::new());
    let node = pki.host(&["ottla.ssl.reload.interval.ms=0"]).start().await;
    let port = node.host().broker_port();
    let guest = pki.connector(Some(&partner.issue("CN=guest")));
    assert!(!is_admitted(&guest, port).await);

    pki.write(
        "both.pem",
        &(pki.authority.certificate_pem() + &partner.authority.certificate_pem()),
    );
    let both = pki.path("both.pem").display().to_string();
    let mut admin = pki.connect_as(port, "CN=admin").await;
    assert_eq!(alter(&mut admin, TRUSTSTORE, Some(&both)).await.0, ErrorCode::None);
    eventually("the partner's CA is trusted", async || is_admitted(&guest, port).await).await;
    let password = "listener.name.ssl.ssl.key.password";
    assert_eq!(alter(&mut admin, password, Some("hunter2")).await.0, ErrorCode::None);
    let described =
        describe(&mut admin, 4, RESOURCE_BROKER, "1", Some(&[TRUSTSTORE, password])).await;
    let text = format!("{described:?}");
    assert!(text.contains("both.pem") && !text.contains("hunter2"), "{text}");

    // Without its dynamic trust store, the node does not fall back on the static one.
    let host = node.stop().await;
    std::fs::rename(&both, pki.path("away.pem")).unwrap();
    let Err((host, error)) = host.try_start().await else { panic!("the node has started") };
    assert!(error.to_string().contains(&format!("dynamic {TRUSTSTORE} can't be")), "{error}");
    std::fs::rename(pki.path("away.pem"), &both).unwrap();

    let _node = host.start().await;
    assert!(is_admitted(&guest, port).await);
    let mut admin = pki.connect_as(port, "CN=admin").await;
    assert_eq!(alter(&mut admin, TRUSTSTORE, None).await.0, ErrorCode::None);
    eventually("the partner's CA is gone", async || !is_admitted(&guest, port).await).await;
}

#[tokio::test]
async fn setting_the_same_location_reads_the_file_again() {
    let pki = Pki::new();
    let settings = ["ottla.ssl.reload.interval.ms=0", "ssl.allow.dn.changes=true"];
    let node = pki.host(&settings).start().await;
    let mut admin = pki.connect_as(node.host().broker_port(), "CN=admin").await;
    let path = pki.path("node.pem").display().to_string();
    for subject in ["CN=second", "CN=third"] {
        pki.write("node.pem", &pki.issue(subject).keystore_pem());
        assert_eq!(alter(&mut admin, KEYSTORE, Some(&path)).await.0, ErrorCode::None);
        assert!(node.log().find_line(&["TLS stores reloaded", "\"SSL\"", subject]).is_some());
    }
    let narrower = pki.authority.issue("CN=third", &["localhost"]).unwrap();
    pki.write("node.pem", &narrower.keystore_pem());
    let (code, message) = alter(&mut admin, KEYSTORE, Some(&path)).await;
    assert_eq!(code, ErrorCode::InvalidConfig);
    assert!(message.contains("ssl.allow.san.changes"), "{message}");
}

/// CVE-2024-31141, CVE-2025-27817 and CVE-2026-112375.
#[tokio::test]
async fn dynamic_location_reveals_nothing_about_files() {
    let (pki, elsewhere) = (Pki::new(), Pki::new());
    let node = pki.host(&[AUTHORIZER, "super.users=User:CN=node"]).start().await;
    let port = node.host().broker_port();
    let mut admin = pki.connect_as(port, NODE).await;
    pki.write("password.txt", "hunter2");
    for (directory, files, words) in [
        (&elsewhere, ["node.pem", "missing"], "ottla.ssl.dynamic.store.dirs"),
        (&pki, ["password.txt", "missing"], "the broker's log has the reason"),
    ] {
        let mut results = Vec::new();
        for file in files {
            results.push(alter(&mut admin, KEYSTORE, directory.path(file).to_str()).await);
        }
        assert_eq!(results[0], results[1]);
        assert_eq!(results[0].0, ErrorCode::InvalidConfig);
        assert!(results[0].1.contains(words), "{results:?}");
    }
    let mut alice = pki.connect_as(port, "CN=alice").await;
    let (code, _) = alter(&mut alice, KEYSTORE, pki.path("for-alice").to_str()).await;
    assert_eq!(code, ErrorCode::ClusterAuthorizationFailed);
    assert_eq!(node.log().find_line(&["for-alice"]), None);
    assert_eq!(node.log().find_line(&["hunter2"]), None);

    for key in ["listener.name.ssl.ssl.client.auth", "ssl.keystore.password"] {
        assert_eq!(alter(&mut admin, key, Some("none")).await.0, ErrorCode::InvalidConfig, "{key}");
    }
}
