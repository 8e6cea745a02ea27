//! The rights that the console's actions need, and the Envelope that carries them to a broker.

use bytes::Bytes;
use protocol::{
    CorrelationId, ErrorCode, Request, Stored as _,
    acl::{
        Acl,
        Operation::{Alter, AlterConfigs, Create, Delete, Describe, Read, Write},
        ResourceType,
    },
    api::{envelope::EnvelopeRequest, fetch::FetchRequest},
};
use serde_json::json;

use super::{
    requests,
    support::{grant, host, on_group, on_topic},
    world::{CONSUMER_GROUP, EMPTY_SHARE_GROUP, GROUP, TOPIC, World},
};
use crate::{
    admin_port::actions::{ACTIONS_ON, Console, destroy, reset, with},
    client::{Topic, encode},
    cluster::{find_topic, produce_until_acknowledged, wait_for},
    node::TestNode,
    operators::open_admin_port,
    security_fixture::ADMIN,
};

protocol::stored! {
    /// A principal in an Envelope.
    type 1, versions 0..=0;
    ForwardedPrincipal {
        kind: String { 0.. },
        name: String { 0.. },
    }
}

/// Alice has no right, Bob may describe everything, and Carol has the right for each action.
#[tokio::test]
async fn each_action_needs_the_right_of_its_api() {
    let mut host = host(&[
        ACTIONS_ON,
        "delegation.token.secret.key=key",
        "share.coordinator.state.topic.num.partitions=1",
        "share.coordinator.state.topic.replication.factor=1",
        "share.coordinator.state.topic.min.isr=1",
    ]);
    let port = open_admin_port(&mut host);
    let node = host.start().await;
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(|it| Console { port, user: Some(it) });
    let mut admin = node.connect().await;
    let world = World::create(&mut admin).await;
    let mut topics = Vec::new();
    for name in ["written", "configured", "extended", "doomed"] {
        topics.push(admin.create_topic(name, 1, &[]).await);
        produce_until_acknowledged(&node, topics.last().unwrap(), 0, "first").await;
    }
    let acls = vec![
        on_topic("bob", Describe, "*"),
        on_group("bob", Describe, "*"),
        // The broker sees the browser's address, which is not this one.
        on_topic("bob", Write, "written").with_host("127.0.0.2"),
        on_topic("carol", Write, "written").with_host("127.0.0.1"),
        on_topic("carol", Create, "created"),
        on_topic("carol", AlterConfigs, "configured"),
        on_topic("carol", Alter, "extended"),
        on_topic("carol", Delete, "doomed"),
        on_topic("carol", Read, TOPIC),
        Acl::allow("User:carol", Read, ResourceType::Group, "table-").prefixed(),
    ];
    grant(&mut admin, acls).await;

    let produce = json!({ "topic": "written" });
    Console { port, user: None }.refuses("produce", &produce, 401, "log in").await;
    let from = json!({ "topic": TOPIC, "partition": 0, "offset": "0" });
    let configs = json!({ "segment.ms": "1d" });
    for (action, body, right) in [
        ("produce", produce, "Write on Topic written"),
        ("resend", json!({ "from": from, "topic": "written" }), "Read on Topic table-topic"),
        ("create-topic", json!({ "topic": "created" }), "Create on Topic created"),
        ("configure-topic", json!({ "topic": "configured", "configs": configs }), "AlterConfigs"),
        ("add-partitions", json!({ "topic": "extended", "partitions": 2 }), "Alter on Topic"),
        ("empty-topic", destroy(&topics[3]), "Delete on Topic doomed"),
        ("delete-topic", destroy(&topics[3]), "Delete on Topic doomed"),
        ("reset-offsets", reset(GROUP, &world.topic, "1"), "Read on Group table-group"),
        ("reset-offsets", reset(EMPTY_SHARE_GROUP, &world.topic, "1"), "Read on Group"),
    ] {
        node.log().clear();
        bob.refuses(action, &body, 403, &format!("User:bob lacks {right}")).await;
        node.log().wait_for_line(&["console action", "User:bob", action, "outcome=denied"]).await;
        carol.act(action, &body).await;
        node.log().wait_for_line(&["console action", "User:carol", action, "outcome=done"]).await;
    }
    assert!(find_topic(&node, "created").await.is_some());
    assert!(find_topic(&node, "doomed").await.is_none());
    for group in [GROUP, EMPTY_SHARE_GROUP] {
        let preview =
            carol.act("preview-offsets", &json!({ "group": group, "to": "earliest" })).await;
        assert_eq!(preview["offsets"][0]["old_offset"], "1", "{group}");
    }
    carol.refuses("resend", &json!({ "from": from, "topic": TOPIC }), 403, "lacks Write").await;
    carol.refuses("reset-offsets", &reset(GROUP, &topics[0], "0"), 403, "Read on Topic").await;
    carol.refuses("reset-offsets", &reset(CONSUMER_GROUP, &world.topic, "0"), 409, "members").await;

    // The refusals are the same for a name that exists and for one that does not.
    let bodies = |topic: &Topic, group: &str| {
        let name = topic.name.as_str();
        [
            ("produce", json!({ "topic": name, "partition": 7 })),
            ("create-topic", json!({ "topic": name })),
            ("configure-topic", json!({ "topic": name, "configs": configs })),
            ("add-partitions", json!({ "topic": name, "partitions": 1 })),
            ("empty-topic", destroy(topic)),
            ("delete-topic", destroy(topic)),
            ("preview-offsets", json!({ "group": group, "to": "latest" })),
            ("reset-offsets", reset(group, topic, "0")),
        ]
    };
    let missing = bodies(&World::missing().topic, "table-missing");
    for ((action, body), (_, missing)) in bodies(&world.topic, GROUP).iter().zip(&missing) {
        let (status, refusal) = alice.post(action, body).await;
        let renamed = refusal.replace(TOPIC, "table-missing").replace(GROUP, "table-missing");
        assert_eq!((status, alice.post(action, missing).await), (403, (403, renamed)), "{action}");
    }

    // The rate limit, of ten lines for one source, drops no line of a change.
    node.log().clear();
    for _ in 0..12 {
        carol.act("produce", &json!({ "topic": "written" })).await;
    }
    assert_eq!(node.log().to_string().matches("outcome=done").count(), 12);

    only_a_node_may_enclose_a_request_of_an_action(&node).await;
}

/// Alice has no right, Bob may read the subject, and Carol may write it.
#[tokio::test]
async fn schema_is_registered_as_previewed() {
    let mut host = host(&[
        ACTIONS_ON,
        "ottla.registry.listener=127.0.0.1:0",
        "offsets.topic.replication.factor=1",
    ]);
    let port = open_admin_port(&mut host);
    let node = host.start().await;
    let [admin, alice, bob, carol] =
        [ADMIN, "alice", "bob", "carol"].map(|user| Console { port, user: Some(user) });
    let acls = vec![on_topic("bob", Read, "orders"), on_topic("carol", Write, "orders")];
    grant(&mut node.connect().await, acls).await;
    wait_for("the registry is on", async || {
        (admin.get("node").await["registry_topic"] == "_schemas").then_some(())
    })
    .await;

    let offer = |schema: &str| json!({ "subject": "orders-value", "schema": schema });
    let [int, long, string] = [r#""int""#, r#""long""#, r#""string""#].map(offer);
    alice.refuses("preview-schema", &int, 403, "Read on the topic orders").await;
    bob.refuses("register-schema", &int, 403, "Write on the topic orders").await;
    node.log().wait_for_line(&["register-schema", "User:bob", "outcome=denied"]).await;
    carol.refuses("preview-schema", &with(int.clone(), "subject", ""), 400, "is empty").await;

    let first = bob.act("preview-schema", &int).await;
    assert_eq!(json!([first["latest"], first["lines"]]), json!([null, [r#"+ "int""#]]));
    assert_eq!(json!([first["is_compatible"], first["level"]]), json!([true, null]));
    assert_eq!(carol.act("register-schema", &int).await["version"], 1);
    node.log().wait_for_line(&["User:carol", "outcome=done", "orders-value", "version=1"]).await;
    assert_eq!(carol.act("preview-schema", &int).await["registered_as"], 1);

    for (refused, part) in [(&string, "BACKWARD"), (&offer("{"), "invalid schema")] {
        let preview = carol.act("preview-schema", refused).await;
        assert_eq!(preview["is_compatible"], false);
        assert!(preview["problems"][0].as_str().unwrap().contains(part), "{preview}");
    }
    carol.refuses("register-schema", &with(string, "latest", 1), 409, "BACKWARD").await;

    let second = admin.act("preview-schema", &long).await;
    assert_eq!(second["lines"], json!([r#"- "int""#, r#"+ "long""#]));
    assert_eq!(json!([second["latest"], second["level"]]), json!([1, "BACKWARD"]));
    carol.refuses("register-schema", &long, 409, "another latest version").await;
    assert_eq!(carol.act("register-schema", &with(long, "latest", 1)).await["version"], 2);

    assert_eq!(admin.get("topics").await["total"], 0);
    assert_eq!(admin.get("topic?name=_schemas").await["topic"]["is_internal"], true);
    admin.refuses("produce", &json!({ "topic": "_schemas" }), 400, "internal topic").await;
}

async fn only_a_node_may_enclose_a_request_of_an_action(node: &TestNode) {
    fn envelope<R: Request>(request: &R, user: &str, host: &'static [u8]) -> EnvelopeRequest {
        let principal = ForwardedPrincipal { kind: "User".to_owned(), name: user.to_owned() };
        EnvelopeRequest {
            request_data: encode(*R::VERSIONS.end(), CorrelationId(1), request).freeze(),
            request_principal: Some(principal.to_bytes()),
            client_host_address: Bytes::from_static(host),
        }
    }
    const LOCAL: &[u8] = &[127, 0, 0, 1];
    let create = envelope(&requests::create_topic("enclosed", false), ADMIN, LOCAL);
    let refused = node.connect_as("carol").await.call(0, &create).await;
    assert_eq!(refused.error_code, ErrorCode::ClusterAuthorizationFailed);
    let mut admin = node.connect().await;
    for other in [envelope(&create, ADMIN, LOCAL), envelope(&FetchRequest::default(), ADMIN, LOCAL)]
    {
        assert_eq!(admin.call(0, &other).await.error_code, ErrorCode::InvalidRequest);
    }
    assert!(find_topic(node, "enclosed").await.is_none());

    // The controller authorizes the enclosed host, and not that of a node.
    grant(&mut admin, vec![on_topic("bob", Create, "enclosed").with_host("192.0.2.7")]).await;
    for (host, is_created) in [(LOCAL, false), (&[192, 0, 2, 7], true)] {
        admin.call(0, &envelope(&requests::create_topic("enclosed", false), "bob", host)).await;
        assert_eq!(find_topic(node, "enclosed").await.is_some(), is_created);
    }
}
