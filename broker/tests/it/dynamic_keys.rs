//! Broker keys that change at run time: the effect of each, and its end when the key is deleted.

use std::time::Duration;

use protocol::{
    CorrelationId, ErrorCode, Offset,
    api::{
        describe_configs::RESOURCE_BROKER,
        incremental_alter_configs::{DELETE, SET},
        metadata::MetadataRequest,
    },
    records::BatchOptions,
};
use tokio::time::{Instant, sleep};

use crate::{
    client::{Client, Topic, encode},
    configs::{alter, describe},
    node::{Host, TestNode},
    operators::{open_admin_port, wait_for_metrics},
    records::{batch_with, sequenced, values},
};

const TIME_MAX: Duration = Duration::from_secs(30);

/// How long a test watches for something that must not happen.
const QUIET: Duration = Duration::from_millis(60);

/// The resource names of the test's broker, and of the cluster default.
const BROKER: &str = "1";
const CLUSTER: &str = "";

/// Sets or deletes a key. The read barrier of DescribeConfigs waits until the broker has applied it.
pub(crate) async fn change(client: &mut Client, resource: (i8, &str), key: &str, to: Option<&str>) {
    let ((kind, name), operation) = (resource, if to.is_some() { SET } else { DELETE });
    assert_eq!(alter(client, 1, kind, name, (key, operation, to)).await, ErrorCode::None, "{key}");
    let described = describe(client, 4, kind, name, Some(&[key])).await;
    assert!(described.configs.iter().all(|it| !it.read_only && !it.is_sensitive), "{key}");
}

async fn set(client: &mut Client, broker: &str, key: &str, value: &str) {
    change(client, (RESOURCE_BROKER, broker), key, Some(value)).await;
}

async fn unset(client: &mut Client, broker: &str, key: &str) {
    change(client, (RESOURCE_BROKER, broker), key, None).await;
}

pub(crate) async fn eventually(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TIME_MAX;
    while !condition().await {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        sleep(Duration::from_millis(10)).await;
    }
}

/// Whether a new connection gets a response, instead of being closed.
async fn is_admitted(node: &TestNode) -> bool {
    let mut client = node.connect().await;
    client.send_frame(&encode(13, CorrelationId(1), &MetadataRequest::default())).await;
    client.receive_frame().await.is_some()
}

#[tokio::test]
async fn max_connections_holds_back_and_releases_a_connection() {
    let mut host = Host::new(&[]);
    let port = open_admin_port(&mut host);
    let node = host.start().await;
    let mut admin = node.connect().await;
    let limit = r#"ottla_connections_limit{listener="PLAINTEXT"}"#;
    set(&mut admin, CLUSTER, "max.connections", "9").await;
    for key in ["max.connections", "listener.name.plaintext.max.connections"] {
        set(&mut admin, BROKER, key, "1").await;
        wait_for_metrics(&[port], &[(limit, 1)]).await;
        let mut waiting = node.connect().await;
        let id = waiting.send(13, &MetadataRequest::default()).await;
        assert!(waiting.is_silent_for(QUIET).await, "{key}");
        unset(&mut admin, BROKER, key).await;
        waiting.receive::<MetadataRequest>(13, id).await;
        wait_for_metrics(&[port], &[(limit, 9)]).await;
    }
}

#[tokio::test]
async fn per_address_limits_refuse_and_admit_connections() {
    let (per_ip, overrides) = ("max.connections.per.ip", "max.connections.per.ip.overrides");
    let node = TestNode::start(&[]).await;
    let mut admin = node.connect().await;
    set(&mut admin, CLUSTER, per_ip, "1").await;
    assert!(!is_admitted(&node).await);
    set(&mut admin, BROKER, overrides, "127.0.0.1:50").await;
    assert!(is_admitted(&node).await);
    unset(&mut admin, BROKER, overrides).await;
    assert!(!is_admitted(&node).await);
    set(&mut admin, BROKER, overrides, "localhost:50").await;
    eventually("the host is resolved", async || is_admitted(&node).await).await;
    unset(&mut admin, BROKER, overrides).await;
    eventually("the host's limit is gone", async || !is_admitted(&node).await).await;
    unset(&mut admin, CLUSTER, per_ip).await;
    assert!(is_admitted(&node).await);
}

#[tokio::test]
async fn creation_rate_delays_connections_until_it_is_deleted() {
    let node = TestNode::start(&[]).await;
    let mut admin = node.connect().await;
    let key = "max.connection.creation.rate";
    set(&mut admin, BROKER, key, "1").await;
    // At one per second, the last of these would wait for longer than any test.
    let mut waiting = Vec::new();
    for _ in 0..100 {
        waiting.push(node.connect().await);
    }
    let last = waiting.last_mut().unwrap();
    let id = last.send(13, &MetadataRequest::default()).await;
    assert!(last.is_silent_for(QUIET).await);
    unset(&mut admin, BROKER, key).await;
    last.receive::<MetadataRequest>(13, id).await;
}

/// Starts a node with a log that is due for compaction.
async fn with_dirty_log(setting: &str) -> (TestNode, Client, Topic) {
    let checkpoints = "replica.high.watermark.checkpoint.interval.ms=10";
    let node = TestNode::start(&[checkpoints, "log.cleaner.backoff.ms=5", setting]).await;
    let mut client = node.connect().await;
    let configs =
        [("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")];
    let topic = client.create_topic("t", 1, &configs).await;
    overwrite(&mut client, &topic).await;
    (node, client, topic)
}

/// Writes one key three times, each in its own segment.
async fn overwrite(client: &mut Client, topic: &Topic) {
    for _ in 0..3 {
        client.append(topic, batch_with(&["v"], &BatchOptions::default())).await;
        sleep(Duration::from_millis(5)).await;
    }
}

async fn first_offset(client: &mut Client, topic: &Topic) -> Option<Offset> {
    values(client.fetch(topic, 0).await.records.as_ref()).first().map(|(offset, _)| *offset)
}

#[tokio::test]
async fn cleaner_keys_start_a_held_back_compaction() {
    for (key, fixed, dynamic) in [
        ("log.cleaner.threads", "0", "2"),
        ("log.cleaner.backoff.ms", "3600000", "5"),
        ("log.cleaner.io.max.bytes.per.second", "0.01", "1e9"),
    ] {
        let (_node, mut client, topic) = with_dirty_log(&format!("{key}={fixed}")).await;
        sleep(QUIET).await;
        assert_eq!(first_offset(&mut client, &topic).await, Some(Offset(0)), "{key}");
        set(&mut client, CLUSTER, key, dynamic).await;
        eventually(key, async || first_offset(&mut client, &topic).await > Some(Offset(0))).await;
    }
}

#[tokio::test]
async fn producer_id_expiration_changes() {
    let node = TestNode::start(&["producer.id.expiration.check.interval.ms=10"]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let id = client.producer_id().await;
    client.append(&topic, sequenced(id, 0, 0)).await;
    let mut admin = node.connect().await;
    // A gap is accepted once the producer's state has expired.
    let mut accepts_gap =
        async || client.produce(&topic, sequenced(id, 0, 50)).await.error_code.is_none();
    assert!(!accepts_gap().await);
    set(&mut admin, BROKER, "producer.id.expiration.ms", "1").await;
    eventually("the producer has expired", accepts_gap).await;
}
