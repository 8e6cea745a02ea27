//! A controller or a broker whose disk is restored from an earlier snapshot.

use std::{fs, path::Path, process::Command};

use bytes::Bytes;
use protocol::records::{BatchBuilder, BatchOptions};

use crate::{
    cluster::{
        self, create_on, find_topic, produce_until_acknowledged, read, voter, wait_for,
        wait_for_brokers, wait_for_isr,
    },
    health::wait_for_response,
    node::{Host, TestNode, files},
    operators::open_admin_port,
    records::{now, records},
};

/// Replaces `to` with a copy of `from`.
pub(crate) fn copy(from: &Path, to: &Path) {
    let _missing = fs::remove_dir_all(to);
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

/// A dedicated controller, which is the only voter, and brokers with ids from 11.
pub(crate) fn hosts(brokers: i32, settings: &[&str]) -> Vec<Host> {
    let mut controller = Host::new(&["process.roles=controller", "node.id=1"]);
    controller.set(&format!("listeners=CONTROLLER://127.0.0.1:{}", controller.controller_port()));
    let voters = format!("controller.quorum.voters={}", voter(1, &controller));
    let broker = |id: i32| {
        let mut host = Host::new(settings);
        host.set("process.roles=broker");
        host.set(&format!("node.id={id}"));
        host.set(&format!("listeners=PLAINTEXT://127.0.0.1:{}", host.broker_port()));
        host
    };
    let mut hosts: Vec<_> =
        [controller].into_iter().chain((11..11 + brokers).map(broker)).collect();
    hosts.iter_mut().for_each(|host| host.set(&voters));
    cluster::format(&hosts);
    hosts
}

#[tokio::test]
async fn broker_keeps_its_logs_when_the_controller_is_restored() {
    let mut hosts = hosts(1, &[]);
    let admin_port = open_admin_port(&mut hosts[1]);
    let [controller, broker] = <[TestNode; 2]>::try_from(cluster::start(hosts).await).ok().unwrap();
    let controller = controller.stop().await;
    let snapshot = controller.metadata_dir().with_file_name("snapshot");
    copy(&controller.metadata_dir(), &snapshot);
    let controller = controller.start().await;
    let topic = create_on(&broker, "newer", &[&[11]], &[]).await;
    produce_until_acknowledged(&broker, &topic, 0, "kept").await;

    let controller = controller.stop().await;
    let latest = snapshot.with_file_name("latest");
    copy(&controller.metadata_dir(), &latest);
    copy(&snapshot, &controller.metadata_dir());
    let controller = controller.start().await;
    broker.log().wait_for_line(&["ottla recover"]).await;
    wait_for_response(admin_port, "/readyz", "503").await;
    assert!(find_topic(&broker, "newer").await.is_some());

    // The broker has stored its position, so a new process refuses the metadata too.
    let (log, host) = (broker.log().clone(), broker.kill().await);
    log.clear();
    let replace_controller = async {
        log.wait_for_line(&["ottla recover"]).await;
        let controller = controller.stop().await;
        copy(&latest, &controller.metadata_dir());
        controller.start().await
    };
    let (broker, _controller) = tokio::join!(host.start(), replace_controller);
    produce_until_acknowledged(&broker, &topic, 0, "new").await;
    assert_eq!(read(&broker, &topic, 0).await, ["kept", "new"]);
}

pub(crate) fn keyed(key: &str, value: Option<&str>) -> Bytes {
    let mut builder = BatchBuilder::new();
    builder.append(now(), Some(key.as_bytes()), value.map(str::as_bytes), &[]);
    builder.finish(&BatchOptions::default())
}

fn contains(node: &TestNode, text: &str) -> bool {
    files(&node.partition_dir("keys", 0), ".log").iter().any(|segment| {
        let bytes = fs::read(segment).unwrap_or_default();
        bytes.windows(text.len()).any(|window| window == text.as_bytes())
    })
}

#[tokio::test]
async fn restored_replica_that_missed_a_tombstone_is_rebuilt() {
    let mut nodes = cluster::start(hosts(2, &["log.cleaner.backoff.ms=50"])).await;
    wait_for_brokers(&nodes[1], &[11, 12]).await;
    let configs = [
        ("cleanup.policy", "compact"),
        ("segment.ms", "50"),
        ("delete.retention.ms", "50"),
        ("min.cleanable.dirty.ratio", "0.01"),
    ];
    let topic = create_on(&nodes[1], "keys", &[&[11, 12]], &configs).await;
    produce_until_acknowledged(&nodes[1], &topic, 0, "first").await;
    let mut client = nodes[1].connect().await;
    client.append(&topic, keyed("erased", Some("secret"))).await;
    let follower = nodes.pop().unwrap().stop().await;
    let snapshot = follower.log_dir().with_file_name("snapshot");
    copy(&follower.log_dir(), &snapshot);
    let follower = follower.start().await;
    wait_for_isr(&nodes[1], &topic, 0, &[11, 12]).await;

    client.append(&topic, keyed("erased", None)).await;
    wait_for("compaction removes the tombstone", async || {
        client.append(&topic, keyed("other", Some("value"))).await;
        // A fetch, because the files lack a segment while the cleaner swaps it.
        let fetched = records(client.fetch(&topic, 0).await.records.as_ref());
        (fetched.get(1)?.key.as_deref() == Some(b"other")).then_some(())
    })
    .await;
    let follower = follower.kill().await;
    copy(&snapshot, &follower.log_dir());
    let follower = follower.start().await;
    follower.log().wait_for_line(&["missed tombstones"]).await;
    wait_for_isr(&nodes[1], &topic, 0, &[11, 12]).await;
    wait_for("the follower has its copy", async || contains(&follower, "other").then_some(()))
        .await;
    assert!(!contains(&follower, "secret"));
    assert!(!read(&nodes[1], &topic, 0).await.contains(&"secret".to_owned()));
}
