//! The console's actions without an authorizer: their guards, their effects and their audit lines.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use client::partitioner::partition_of;
use protocol::{
    ApiKey, ErrorCode, Offset,
    api::{
        api_versions::ApiVersionsRequest,
        envelope::EnvelopeRequest,
        list_offsets::{EARLIEST, LATEST},
    },
    quota::{QuotaEntity, QuotaKey},
};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;

use super::connect;
use crate::{
    client::{Client, Topic},
    cluster::{self, create_on, find_topic, produce_until_acknowledged, wait_for},
    node::{TestNode, free_port},
    operators::{http, open_admin_port},
    quotas,
    records::records,
    security_fixture::{password_of, secured_host},
};

pub(crate) const ACTIONS_ON: &str = "ottla.console.actions.access=loopback";

const HEADERS: &str = "Host: localhost\r\nContent-Type: application/json\r\nX-Ottla-Action: 1\r\n";

/// A client of a node's console.
#[derive(Clone, Copy)]
pub(crate) struct Console<'a> {
    pub(crate) port: u16,
    pub(crate) user: Option<&'a str>,
}

impl Console<'_> {
    /// The Authorization header, if there is a user.
    fn login(self) -> String {
        let login = self.user.map(|user| STANDARD.encode(format!("{user}:{}", password_of(user))));
        login.map(|it| format!("Authorization: Basic {it}\r\n")).unwrap_or_default()
    }

    fn request(self, headers: &str, action: &str, body: &Value) -> String {
        let (login, body) = (self.login(), body.to_string());
        let length = format!("Content-Length: {}", body.len());
        format!("POST /api/actions/{action} HTTP/1.1\r\n{headers}{login}{length}\r\n\r\n{body}")
    }

    /// Returns the status and the body.
    pub(crate) async fn post(self, action: &str, body: &Value) -> (u16, String) {
        let response = http(self.port, &self.request(HEADERS, action, body)).await;
        (response[9..12].parse().unwrap(), response.split_once("\r\n\r\n").unwrap().1.to_owned())
    }

    /// Runs an action that must succeed. It is repeated only while nothing was changed, such as
    /// while a new leader or coordinator loads.
    pub(crate) async fn act(self, action: &str, body: &Value) -> Value {
        wait_for(&format!("{action} succeeds"), async || {
            let (status, response) = self.post(action, body).await;
            assert!(status == 200 || status == 503, "{action} {body}: {status} {response}");
            (status == 200).then(|| serde_json::from_str(&response).unwrap())
        })
        .await
    }

    /// Reads a route of `/api/`, which must succeed.
    pub(crate) async fn get(self, route: &str) -> Value {
        let request = format!("GET /api/{route} HTTP/1.1\r\n{HEADERS}{}\r\n", self.login());
        let response = http(self.port, &request).await;
        assert_eq!(&response[9..12], "200", "{route}: {response}");
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    pub(crate) async fn refuses(self, action: &str, body: &Value, status: u16, part: &str) {
        let response = self.post(action, body).await;
        assert!(response.0 == status && response.1.contains(part), "{action} {body}: {response:?}");
    }
}

pub(crate) fn destroy(topic: &Topic) -> Value {
    let name = topic.name.as_str();
    json!({ "topic": name, "topic_id": topic.id.to_string(), "confirm": name })
}

pub(crate) fn reset(group: &str, topic: &Topic, offset: &str) -> Value {
    let (name, id) = (topic.name.as_str(), topic.id.to_string());
    let offsets = json!([{ "topic": name, "topic_id": id, "partition": 0, "offset": offset }]);
    json!({ "group": group, "confirm": group, "offsets": offsets })
}

pub(crate) fn with(mut body: Value, field: &str, value: impl Into<Value>) -> Value {
    body[field] = value.into();
    body
}

/// Node 1 serves the console, node 2 leads the topics, and node 3 is only a controller.
#[tokio::test]
async fn actions_are_guarded_and_reach_the_leader_on_another_node() {
    let small = ["offsets.topic.num.partitions=1", "offsets.topic.replication.factor=1"];
    let mut hosts = cluster::three_hosts(&[ACTIONS_ON, small[0], small[1]]);
    let [console, on_controller] =
        [0, 2].map(|index| Console { port: open_admin_port(&mut hosts[index]), user: None });
    let (clients, own) = (free_port(), hosts[0].broker_port());
    let listeners =
        [0, 2].map(|it| format!("CONTROLLER://127.0.0.1:{}", hosts[it].controller_port()));
    let brokers = format!("PLAINTEXT://127.0.0.1:{own},CLIENTS://127.0.0.1:{clients}");
    hosts[0].set(&format!("listeners={brokers},{}", listeners[0]));
    hosts[0].set(
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT",
    );
    hosts[2].set("process.roles=controller");
    hosts[2].set(&format!("listeners={}", listeners[1]));
    cluster::format(&hosts);
    let nodes = cluster::start(hosts).await;
    cluster::wait_for_brokers(&nodes[0], &[1, 2]).await;
    let topic = create_on(&nodes[0], "t", &[&[2, 1], &[1, 2], &[2, 1]], &[]).await;
    for (index, leader) in [(0, 1), (1, 0), (2, 1)] {
        produce_until_acknowledged(&nodes[leader], &topic, index, "first").await;
    }

    guards_refuse_before_the_body_is_read(console, &nodes[0]).await;
    records_are_produced_and_resent(console, &nodes, &topic).await;
    offsets_are_previewed_and_reset(console, &nodes, &topic).await;
    topics_are_changed(console, &nodes, &topic).await;

    let create = json!({ "topic": "from-controller", "replicas": 1 });
    on_controller.act("create-topic", &create).await;
    nodes[2].log().wait_for_line(&["console action", "from-controller", "outcome=done"]).await;

    // A Kafka client needs no login here, but only a broker knows that.
    let user = json!({ "user": "dave", "password": password_of("dave") });
    on_controller.refuses("set-user", &user, 403, "in a broker's console").await;
    console.act("set-user", &user).await;

    let mut client = Client::connect(clients).await;
    let served = client.call(0, &ApiVersionsRequest::default()).await.api_keys;
    assert!(served.iter().all(|api| api.api_key != ApiKey::Envelope as i16));
    let refused = client.call(0, &EnvelopeRequest::default()).await;
    assert_eq!(refused.error_code, ErrorCode::ClusterAuthorizationFailed);

    let topic = create_on(&nodes[0], "limited", &[&[1]], &[]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "first").await;
    let entity = QuotaEntity::client_id("ottla-console");
    quotas::set(&nodes[0], &entity, QuotaKey::ProducerByteRate, Some(1.0)).await;
    wait_for("the quota throttles the console's user", async || {
        (console.post("produce", &json!({ "topic": "limited" })).await.0 == 429).then_some(())
    })
    .await;
}

#[tokio::test]
async fn users_acls_and_quotas_need_the_login_that_the_listeners_demand() {
    for access in [ACTIONS_ON, "ottla.console.actions.access=all"] {
        let mut host = secured_host(&[access]);
        let port = open_admin_port(&mut host);
        let node = host.start().await;
        let [anonymous, alice, dave] =
            [None, Some("alice"), Some("dave")].map(|user| Console { port, user });

        let user = json!({ "user": "dave", "password": password_of("dave") });
        for action in ["set-user", "delete-user", "create-acls", "delete-acls", "alter-quotas"] {
            anonymous.refuses(action, &user, 401, "to change users, ACLs or quotas, log in").await;
        }
        dave.refuses("set-user", &user, 401, "invalid user name or password").await;
        assert_eq!(alice.get("users").await["total"], 0);

        alice.act("set-user", &user).await;
        node.log().wait_for_line(&["User:alice", "set-user", "outcome=done"]).await;

        let create = json!({ "topic": "open", "replicas": 1 });
        if access == ACTIONS_ON {
            anonymous.refuses("create-topic", &create, 401, "log in").await;
        } else {
            anonymous.act("create-topic", &create).await;
        }
    }
}

async fn guards_refuse_before_the_body_is_read(console: Console<'_>, node: &TestNode) {
    let without = |name: &str| HEADERS.replace(name, "X-Other");
    let plus = |header: &str| format!("{HEADERS}{header}\r\n");
    for (headers, status, part) in [
        (without("X-Ottla-Action"), 403, "needs the headers"),
        (without("Content-Type"), 403, "needs the headers"),
        (HEADERS.replace("application/json", "text/plain; application/json"), 403, "the headers"),
        (HEADERS.replace("localhost", "example.org"), 403, "not a name of this node"),
        (plus("Origin: http://example.org"), 403, "another origin"),
        (plus("Origin: null"), 403, "another origin"),
        (plus("Sec-Fetch-Site: same-site"), 403, "another site"),
        (plus("Sec-Fetch-Site: none"), 403, "another site"),
        (plus("X-Forwarded-For: 192.0.2.7"), 403, "ottla.console.actions.access"),
        (plus("Sec-Fetch-Site: same-origin"), 413, "exceeds the limit"),
    ] {
        // The announced body never arrives.
        let request = format!(
            "POST /api/actions/produce HTTP/1.1\r\n{headers}Content-Length: 4194305\r\n\r\n"
        );
        let response = http(console.port, &request).await;
        assert!(response[9..12] == status.to_string() && response.contains(part), "{response}");
    }
    node.log().wait_for_line(&["console action", "outcome=denied", "another origin"]).await;
    for method in ["GET", "OPTIONS", "PUT"] {
        let request = format!("{method} /api/actions/produce HTTP/1.1\r\n{HEADERS}\r\n");
        let response = http(console.port, &request).await;
        assert!(response.contains("Allow: POST") && !response.contains("Access-"), "{response}");
    }
    for (headers, may_act) in [(HEADERS.to_owned(), true), (plus("Via: 1.1 proxy"), false)] {
        let node = http(console.port, &format!("GET /api/node HTTP/1.1\r\n{headers}\r\n")).await;
        assert!(node.contains(&format!(r#""may_act":{may_act}"#)), "{node}");
    }
    let schema = json!({ "subject": "t-value", "schema": "\"int\"" });
    console.refuses("register-schema", &schema, 404, "no schema registry").await;
    console.refuses("no-such-action", &json!({}), 404, "no such action").await;
}

async fn records_are_produced_and_resent(console: Console<'_>, nodes: &[TestNode], topic: &Topic) {
    let payload = |format: &str, data: &str| json!({ "format": format, "data": data });
    let empty = json!({ "topic": "t" });
    let value = |format, data| with(empty.clone(), "value", payload(format, data));
    for (body, status, part) in [
        (value("int16", "private"), 400, "the value cannot be encoded"),
        (with(empty.clone(), "partition", "private"), 400, "invalid type"),
        (value("hex", "abc"), 400, "hex digits"),
        (with(empty.clone(), "acks", 0), 400, "unknown field `acks`"),
        (with(empty.clone(), "partition", 3), 400, "has no partition 3"),
        (json!({ "topic": "missing" }), 404, "does not exist"),
        (json!({ "topic": "__consumer_offsets" }), 400, "internal topic"),
    ] {
        console.refuses("produce", &body, status, part).await;
    }
    assert!(find_topic(&nodes[0], "missing").await.is_none());

    let headers = json!([{ "name": "a", "value": payload("int32", "258") }, { "name": "a" }]);
    let key = payload("text", "private");
    let record =
        json!({ "topic": "t", "key": key, "value": payload("hex", "00 ff"), "headers": headers });
    let by_key = console.act("produce", &record).await;
    assert_eq!(by_key["partition"], partition_of(b"private", 3).0);
    let from =
        json!({ "topic": "t", "partition": by_key["partition"], "offset": by_key["offset"] });
    let resend = |from| json!({ "from": from, "topic": "t", "partition": 0 });
    let resent = console.act("resend", &resend(from.clone())).await;
    let offset = resent["offset"].as_str().unwrap().parse().unwrap();
    let fetched = nodes[1].connect().await.fetch(topic, offset).await;
    let copy = records(fetched.records.as_ref()).remove(0);
    assert_eq!(
        (copy.key, copy.value),
        (Some("private".into()), Some(Bytes::from_static(b"\0\xff")))
    );
    let number = Bytes::from_static(b"\0\0\x01\x02");
    assert_eq!(copy.headers, [("a".to_owned(), Some(number)), ("a".to_owned(), None)]);
    console.refuses("resend", &resend(with(from, "offset", "99")), 404, "no record").await;

    // The browser leaves before the response, and repeats the request.
    let headers = format!("{HEADERS}X-Ottla-Request-Id: 7\r\n");
    let request = console.request(&headers, "produce", &with(empty, "partition", 2));
    nodes[0].log().wait_for_line(&["action=\"resend\"", "outcome=done", "from=t-"]).await;
    assert_eq!(nodes[0].log().find_line(&["private"]), None);
    nodes[0].log().clear();
    connect(console.port).await.write_all(request.as_bytes()).await.unwrap();
    let line = ["User:ANONYMOUS", "host=127.0.0.1", "resource=\"t\"", "done", "partition=2"];
    nodes[0].log().wait_for_line(&line).await;
    assert!(http(console.port, &request).await.contains("has arrived twice"));
}

async fn offsets_are_previewed_and_reset(console: Console<'_>, nodes: &[TestNode], topic: &Topic) {
    let bootstrap =
        client::Endpoint { host: "127.0.0.1".into(), port: nodes[0].host().broker_port() };
    let cluster =
        client::Cluster::connect(client::Env::system(), vec![bootstrap], Default::default());
    let (admin, group) = (client::Admin::new(cluster.await.unwrap()), "g".into());
    let at = protocol::TopicPartition { topic: topic.name.clone(), partition: 0.into() };
    let offsets = [(at.clone(), Offset(1).into())].into();
    admin.alter_consumer_group_offsets(&group, &offsets).await.unwrap();
    wait_for("node 1 knows the coordinator", async || {
        find_topic(&nodes[0], "__consumer_offsets").await
    })
    .await;
    let end = nodes[1].connect().await.list_offset(7, topic, LATEST).await.offset.0;

    let preview = async |to: Value| {
        let body = json!({ "group": "g", "to": to });
        console.act("preview-offsets", &body).await["offsets"].clone()
    };
    for (to, offset) in [
        (json!("earliest"), 0),
        (json!("latest"), end),
        (json!({ "time": "0" }), 0),
        (json!({ "time": i64::MAX.to_string() }), end),
        (json!({ "offset": "99" }), end),
        (json!({ "shift": "1" }), 2),
        (json!({ "shift": "-5" }), 0),
    ] {
        let expected = json!([{
            "topic": "t", "topic_id": topic.id.to_string(), "partition": 0,
            "old_offset": "1", "old_lag": (end - 1).to_string(),
            "offset": offset.to_string(), "lag": (end - offset).to_string(),
        }]);
        assert_eq!(preview(to.clone()).await, expected, "{to}");
    }
    let some = json!({ "group": "g", "topic": "t", "partitions": [1, 2], "to": "earliest" });
    assert_eq!(console.act("preview-offsets", &some).await["offsets"][1]["partition"], 2);

    let other = Topic { name: topic.name.clone(), ..Topic::unknown() };
    for (body, status, part) in [
        (with(reset("g", topic, "2"), "confirm", "G"), 400, "confirm must repeat"),
        (reset("g", topic, "-1"), 400, "not negative"),
        (reset("g", &other, "2"), 409, "another id"),
        (reset("missing", topic, "2"), 404, "does not exist"),
    ] {
        console.refuses("reset-offsets", &body, status, part).await;
    }
    assert_eq!(console.act("reset-offsets", &reset("g", topic, "2")).await["changed"], 1);
    assert_eq!(admin.list_consumer_group_offsets(&group).await.unwrap()[&at].offset, Offset(2));
    nodes[0].log().wait_for_line(&["resource_type=Group", "outcome=done", "t-0=1->2"]).await;
}

async fn topics_are_changed(console: Console<'_>, nodes: &[TestNode], topic: &Topic) {
    let configs = json!({ "retention.ms": "2d", "max.message.bytes": "1KiB" });
    let create = json!({ "topic": "new", "partitions": 2, "replicas": 2, "configs": configs });
    console.act("create-topic", &create).await;
    console.refuses("create-topic", &create, 409, "TOPIC_ALREADY_EXISTS").await;
    console.act("add-partitions", &json!({ "topic": "new", "partitions": 3 })).await;
    let change = json!({ "topic": "new", "configs": { "retention.ms": null, "segment.ms": "1h" } });
    console.refuses("configure-topic", &change, 400, "may delete records").await;
    let get = async |route: &str| {
        http(console.port, &format!("GET /api/{route} HTTP/1.1\r\n{HEADERS}\r\n")).await
    };
    let before = get("topic?name=new").await;
    assert!(before.contains(r#""retention_ms":172800000"#), "{before}");
    assert!(before.contains(r#""replication_factor":2"#) && before.contains(r#""total":3"#));
    console.act("configure-topic", &with(change, "confirm", "new")).await;
    let after = get("configs?name=new&show=changed").await;
    assert!(after.contains(r#""value":"3600000""#) && after.contains(r#""value":"1024""#));
    assert!(!after.contains(r#""name":"retention.ms""#), "{after}");

    let other = Topic { name: topic.name.clone(), ..Topic::unknown() };
    for action in ["empty-topic", "delete-topic"] {
        console
            .refuses(action, &with(destroy(topic), "confirm", Value::Null), 400, "confirm")
            .await;
        console.refuses(action, &destroy(&other), 409, "another id").await;
    }
    let mut leader = nodes[1].connect().await;
    assert_eq!(leader.list_offset(7, topic, EARLIEST).await.offset, Offset(0));
    let emptied = console.act("empty-topic", &destroy(topic)).await;
    assert_eq!((&emptied["changed"], &emptied["failures"]), (&json!(3), &json!([])));
    assert_eq!(leader.fetch(topic, 0).await.error_code, ErrorCode::OffsetOutOfRange);
    console.act("delete-topic", &destroy(topic)).await;
    assert!(find_topic(&nodes[0], "t").await.is_none());
}
