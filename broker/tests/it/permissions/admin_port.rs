//! The console, the metrics and the probes of a node with an authorizer.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use protocol::{
    acl::{
        Acl,
        Operation::{Describe, DescribeConfigs, Read},
        ResourceType,
    },
    api::{
        alter_client_quotas::{AlterClientQuotasRequest, EntryData, OpData},
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
        },
        describe_configs::RESOURCE_BROKER,
        manage_mirror::{CREATE, ManageMirrorRequest, MirrorConfigEntry},
    },
    quota::{EntityName, QuotaEntity},
};
use sasl::scram::{Algorithm, salted_password};

use super::{
    requests::set_config,
    support::{grant, host, on_cluster, on_group, on_topic, succeed},
    world::{CONSUMER_GROUP, GROUP, TOPIC, TRANSACTION, World},
};
use crate::{
    client::Client,
    cluster::wait_for,
    node::TestNode,
    operators::{http, open_admin_port},
    records::batch,
    security_fixture::{ADMIN, password_of, secured_host},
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
    for path in [
        "/api/cluster",
        "/api/history",
        "/api/events",
        "/api/mirrors",
        "/api/trash",
        "/metrics/clients",
    ] {
        assert_eq!(get_as(port, path, "carol").await.0, 403, "{path}");
        assert_eq!(get_as(port, path, "bob").await.0, 200, "{path}");
    }

    let (traffic, lag) = (format!("/api/traffic?topic={TOPIC}"), format!("/api/lag?group={GROUP}"));
    for (path, allowed, denied) in
        [("/api/traffic", "bob", "carol"), (&traffic, "carol", "bob"), (&lag, "bob", "carol")]
    {
        assert_eq!(get_as(port, path, allowed).await.0, 200, "{path}");
        assert_eq!(get_as(port, path, denied).await.0, 403, "{path}");
    }
    // The group's newest lag is 1, in a topic that is hidden from bob.
    wait_for_parts(port, &lag, &[",1]"]).await;
    let (_, hidden) = get_as(port, &lag, "bob").await;
    assert!(hidden.contains(",0") && !hidden.contains(",1"), "{hidden}");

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

/// Waits until a page, as [`ADMIN`] sees it, has all of these parts.
async fn wait_for_parts(port: u16, path: &str, parts: &[&str]) -> String {
    wait_for(&format!("{path} has {parts:?}"), async || {
        let (_, page) = get_as(port, path, ADMIN).await;
        parts.iter().all(|part| page.contains(part)).then_some(page)
    })
    .await
}

#[tokio::test]
async fn settings_need_the_rights_of_their_apis_and_show_no_secret() {
    let (node, port) = start().await;
    let mut admin = node.connect().await;
    set_scram_password(&mut admin, "dave", "dave-secret").await;
    let entries = [EntityName::Default, "<default>".into()].map(|name| EntryData {
        entity: QuotaEntity::client_id(name).to_wire(),
        ops: vec![OpData { key: "producer_byte_rate".to_owned(), value: 1e9, remove: false }],
    });
    succeed(&mut admin, 0, &new!(AlterClientQuotasRequest { entries: entries.into() })).await;
    let unknown = ("plugin.password", "plugin-secret");
    succeed(&mut admin, 1, &set_config(RESOURCE_BROKER, "", unknown)).await;
    grant(&mut admin, vec![on_cluster("bob", Describe), on_cluster("carol", DescribeConfigs)])
        .await;

    let jaas = "listener.name.broker.plain.sasl.jaas.config";
    let dave = r#""rows":[{"iterations":{"SCRAM-SHA-512":4096},"name":"dave"}]"#;
    for (route, allowed, parts) in [
        ("broker-configs?show=changed", "carol", &[jaas, "delegation.token.secret.key"][..]),
        ("broker-configs?broker=default", "carol", &["plugin.password", "no such key"]),
        ("quotas", "carol", &[r#"{"client-id":null}"#, r#"{"client-id":"<default>"}"#]),
        ("acls?principal=User:carol", "bob", &[r#""total":1,"#, "DescribeConfigs"]),
        ("acls?q=BOB&show=deny", "bob", &[r#""total":0,"#, r#""authorizer":null"#]),
        ("users", "bob", &[dave]),
        ("reassignments", "bob", &[r#""rows":[]"#, r#""throttles":null"#]),
    ] {
        for user in ["alice", "bob", "carol"] {
            let (status, page) = get_as(port, &format!("/api/{route}"), user).await;
            assert_eq!(status, if user == allowed { 200 } else { 403 }, "{user}, {route}: {page}");
            assert!(parts.iter().all(|it| page.contains(it) == (user == allowed)), "{page}");
            assert!(!page.contains("-secret") && !page.contains(r#""value":"key""#), "{page}");
        }
    }
    wait_for_parts(port, "/api/acls", &[r#""super_users":["User:admin","User:node"]"#]).await;
}

#[tokio::test]
async fn rehearsal_needs_the_cluster_and_all_topics() {
    let (node, port) = start().await;
    let mut admin = node.connect().await;
    admin.create_topic("table-first", 1, &[]).await;
    admin.create_topic("table-second", 1, &[]).await;

    let path = "/api/rehearsal?lose=1";
    for (lacks, next_grant) in [
        ("Describe on the cluster", on_cluster("bob", Describe)),
        ("DescribeConfigs on the cluster", on_cluster("bob", DescribeConfigs)),
        ("Describe on some topics", on_topic("bob", Describe, "table-first")),
        ("Describe on some topics", on_topic("bob", Describe, "*")),
        ("DescribeConfigs on some topics", on_topic("bob", DescribeConfigs, "table-first")),
        ("DescribeConfigs on some topics", on_topic("bob", DescribeConfigs, "*")),
    ] {
        let (status, page) = get_as(port, path, "bob").await;
        assert!(status == 403 && page.contains(&format!("User:bob lacks {lacks}")), "{page}");
        assert!(!page.contains("table-"), "{page}");
        grant(&mut admin, vec![next_grant]).await;
    }

    let (status, page) = get_as(port, path, "bob").await;
    assert!(status == 200 && page.contains("table-second-0"), "{page}");
}

#[tokio::test]
async fn mirror_is_shown_without_credentials_and_forbidden_names() {
    let source = secured_host(&[]).start().await;
    let (node, port) = start().await;
    let (mut admin, mut producer) = (node.connect().await, source.connect().await);
    let copied = producer.create_topic("table-copied", 1, &[]).await;
    producer.append(&copied, batch(&["a", "b", "c"])).await;
    // A name that exists in both clusters is a problem of the mirror.
    producer.create_topic("table-taken", 1, &[]).await;
    admin.create_topic("table-taken", 1, &[]).await;
    let acls = vec![on_cluster("bob", Describe), on_topic("carol", Describe, "table-copied")];
    grant(&mut admin, acls).await;
    assert!(!get(port, "/metrics", None).await.1.contains("ottla_mirror_"));
    wait_for_parts(port, "/api/node", &[r#""has_mirrors":false"#]).await;

    let (address, password) =
        (format!("127.0.0.1:{}", source.host().broker_port()), password_of("alice"));
    let login = format!(
        "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" \
         password=\"{password}\";"
    );
    let configs = [
        ("bootstrap.servers", address.as_str()),
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.jaas.config", &login),
    ]
    .map(|(name, value)| MirrorConfigEntry { name: name.into(), value: Some(value.into()) });
    let create = new!(ManageMirrorRequest {
        name: "legacy".into(),
        action: CREATE,
        configs: configs.into()
    });
    succeed(&mut admin, 0, &create).await;

    let copied = r#"ottla_mirror_copied_records_total{mirror="legacy"} 3"#;
    let lag = r#"ottla_mirror_lag_records{mirror="legacy",topic="table-copied"} 0"#;
    let problems = r#"ottla_mirror_problems{mirror="legacy"} 1"#;
    wait_for_parts(port, "/metrics", &[copied, lag, problems]).await;
    // The alerts need no rights.
    let (_, metrics) = get(port, "/metrics", None).await;
    assert!(metrics.contains(r#"ottla_mirror_lag_records{mirror="legacy"} 0"#), "{metrics}");
    assert!(metrics.contains(problems) && !metrics.contains("table-"), "{metrics}");

    let (mirrors, partitions) = ("/api/mirrors", "/api/mirrors?name=table-copied");
    for (path, parts) in [
        (mirrors, &[&address, r#""topic":"table-copied""#, r#""topic":"table-taken""#][..]),
        (partitions, &[r#""partition":0"#, r#""lag_records":"0""#]),
        ("/api/cluster", &["Mirror legacy has a problem: "]),
        ("/api/topic?name=table-copied", &[r#""is_read_only":true"#, r#""mirror":"legacy""#]),
        ("/api/node", &[r#""has_mirrors":true"#]),
    ] {
        assert!(!wait_for_parts(port, path, parts).await.contains(&password), "{path}");
    }
    for path in [mirrors, "/api/cluster"] {
        let (_, page) = get_as(port, path, "bob").await;
        assert!(page.contains("User:bob lacks Describe") && !page.contains("table-"), "{page}");
    }
    assert_eq!(get_as(port, partitions, "bob").await.0, 403);
    for (path, part) in [
        ("/api/node", r#""has_mirrors":false"#),
        ("/api/topic?name=table-copied", r#""is_read_only":true"#),
    ] {
        let (_, page) = get_as(port, path, "carol").await;
        assert!(page.contains(part) && !page.contains("legacy"), "{page}");
    }
}
