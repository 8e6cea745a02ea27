//! The console, the metrics and the probes of a node with an authorizer.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use protocol::{
    acl::{
        Acl,
        Operation::{Describe, DescribeConfigs, Read},
        ResourceType,
    },
    api::alter_user_scram_credentials::{
        AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
    },
};
use sasl::scram::{Algorithm, salted_password};

use super::{
    support::{grant, host, on_cluster, on_group, on_topic, succeed},
    world::{CONSUMER_GROUP, GROUP, TOPIC, TRANSACTION, World},
};
use crate::{
    client::Client,
    node::TestNode,
    operators::{http, open_admin_port},
    security_fixture::{ADMIN, password_of},
};

/// Returns the status, and the whole response.
pub(super) async fn get(port: u16, path: &str, login: Option<(&str, &str)>) -> (u16, String) {
    let login = login.map(|(name, password)| STANDARD.encode(format!("{name}:{password}")));
    let header = login.map(|login| format!("Authorization: Basic {login}\r\n")).unwrap_or_default();
    let response =
        http(port, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n")).await;
    (response[9..12].parse().unwrap(), response)
}

async fn get_as(port: u16, path: &str, user: &str) -> (u16, String) {
    get(port, path, Some((user, &password_of(user)))).await
}

async fn start() -> (TestNode, u16) {
    let mut host = host(&["delegation.token.secret.key=key"]);
    let port = open_admin_port(&mut host);
    (host.start().await, port)
}

async fn set_scram_password(admin: &mut Client, name: &str, password: &str) {
    let (algorithm, salt) = (Algorithm::Sha512, Bytes::from_static(b"salt"));
    let upsertion = ScramCredentialUpsertion {
        name: name.to_owned(),
        mechanism: algorithm.code(),
        iterations: 4096,
        salted_password: salted_password(algorithm, password.as_bytes(), &salt, 4096),
        salt,
    };
    succeed(admin, 0, &new!(AlterUserScramCredentialsRequest { upsertions: vec![upsertion] }))
        .await;
}

#[tokio::test]
async fn console_needs_a_current_password() {
    let (node, port) = start().await;
    for path in ["/", "/console/main.js", "/api/node", "/api/topics", "/api/no-such-route"] {
        let (status, response) = get(port, path, None).await;
        assert!(status == 401 && response.contains("Basic realm="), "{path}: {response}");
    }
    assert!(get_as(port, "/api/node", "alice").await.1.contains(r#""user":"User:alice""#));
    let wrong_password = get(port, "/", Some(("alice", "wrong"))).await;
    assert_eq!(wrong_password.0, 401);
    assert_eq!(get(port, "/", Some(("nobody", "wrong"))).await, wrong_password);
    node.log().wait_for_line(&["authentication failed", "User:alice", "Basic"]).await;

    let mut admin = node.connect().await;
    set_scram_password(&mut admin, "dave", "first").await;
    // Far more requests than the derivations that the rate limit allows.
    for _ in 0..50 {
        assert_eq!(get(port, "/api/node", Some(("dave", "first"))).await.0, 200);
    }
    set_scram_password(&mut admin, "dave", "second").await;
    assert_eq!(get(port, "/api/node", Some(("dave", "first"))).await.0, 401);
    assert_eq!(get(port, "/api/node", Some(("dave", "second"))).await.0, 200);
}

#[tokio::test]
async fn admin_port_shows_only_the_names_that_its_user_may_see() {
    let (node, port) = start().await;
    let mut admin = node.connect().await;
    World::create(&mut admin).await;
    let acls = vec![
        // Everything but the topic.
        on_cluster("bob", Describe),
        on_group("bob", Describe, "*"),
        Acl::allow("User:bob", Describe, ResourceType::TransactionalId, "*"),
        on_topic("carol", Describe, TOPIC),
    ];
    grant(&mut admin, acls).await;

    let (group, consumers) =
        (format!("/api/group?id={GROUP}"), format!("/api/group?id={CONSUMER_GROUP}"));
    let members = format!("{consumers}&view=members");
    for (path, name, alices_status) in [
        ("/api/topics?show=all", TOPIC, 200),
        ("/api/groups", GROUP, 200),
        ("/api/transactions", TRANSACTION, 200),
        (&group, GROUP, 403),
        (&consumers, CONSUMER_GROUP, 403),
        (&members, CONSUMER_GROUP, 403),
        ("/metrics", GROUP, 200),
    ] {
        let (_, all) = get_as(port, path, ADMIN).await;
        assert!(all.contains(name) && all.contains(TOPIC), "{path}: {all}");
        let (status, none) = get_as(port, path, "alice").await;
        assert_eq!(status, alices_status, "{path}: {none}");
        assert!(status == 403 || !none.contains("table-"), "{path}: {none}");
        let (status, some) = get_as(port, path, "bob").await;
        assert!(status == 200 && !some.contains(TOPIC), "{path}: {some}");
    }
    for path in ["/api/cluster", "/api/history", "/api/events", "/metrics/clients"] {
        assert_eq!(get_as(port, path, "carol").await.0, 403, "{path}");
        assert_eq!(get_as(port, path, "bob").await.0, 200, "{path}");
    }

    for name in [TOPIC, "missing"] {
        assert_eq!(get_as(port, &format!("/api/topic?name={name}"), "alice").await.0, 403);
    }
    let (_, topic) = get_as(port, &format!("/api/topic?name={TOPIC}"), "carol").await;
    assert!(
        topic.contains(r#""retention_ms":null"#) && topic.contains(r#""size":null"#),
        "{topic}"
    );
    for (route, right) in [("configs?name", DescribeConfigs), ("records?topic", Read)] {
        let path = format!("/api/{route}={TOPIC}");
        assert_eq!(get_as(port, &path, "carol").await.0, 403, "{path}");
        grant(&mut admin, vec![on_topic("carol", right, TOPIC)]).await;
        assert_eq!(get_as(port, &path, "carol").await.0, 200, "{path}");
    }

    // Prometheus and the probes work without a login, and an ACL gives them the names.
    let (status, metrics) = get(port, "/metrics", None).await;
    assert!(status == 200 && metrics.contains("ottla_build_info") && !metrics.contains("table-"));
    assert_eq!(get(port, "/metrics/clients", None).await.0, 403);
    assert_eq!(get(port, "/healthz", None).await.0, 200);
    let (status, report) = get(port, "/can-stop", None).await;
    assert!(status == 503 && report.contains("partitions would be offline"), "{report}");
    assert!(!report.contains("table-") && !report.contains("__consumer"), "{report}");
    assert!(get_as(port, "/can-stop", "bob").await.1.contains("__consumer_offsets"));
    grant(&mut admin, vec![on_topic("ANONYMOUS", Describe, "*").with_host("127.0.0.1")]).await;
    assert!(get(port, "/metrics", None).await.1.contains(TOPIC));
}
