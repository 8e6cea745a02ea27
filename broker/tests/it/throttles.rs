//! Replication throttles. A rate of 0 stops a catch-up, so these tests measure no time; the
//! simulator checks the rates.

use std::collections::BTreeMap;

use ::client::{Admin, admin::ReassignmentOptions};
use protocol::{BrokerId, ErrorCode, PartitionIndex, TopicPartition};

use crate::{
    client::Topic,
    cluster::{
        create_on, format, leader_and_isr, produce_until_acknowledged, start, three_hosts,
        wait_for, wait_for_brokers, wait_for_isr,
    },
    configs::alter,
    follower_reads::connect,
    node::TestNode,
    operators::{open_admin_port, wait_for_metrics},
};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;

const REASSIGNMENT_RATE: &str = "ottla.reassignment.throttle.bytes.per.second";

/// Sets a key, or deletes it.
async fn set(node: &TestNode, (kind, name): (i8, &str), key: &str, value: Option<&str>) {
    let change = (key, i8::from(value.is_none()), value);
    assert_eq!(alter(&mut node.connect().await, 1, kind, name, change).await, ErrorCode::None);
}

fn series(name: &str, side: &str, throttle: &str) -> String {
    format!("ottla_replication_{name}{{side=\"{side}\",throttle=\"{throttle}\"}}")
}

/// Writes a record to a new topic on broker 1, and starts to add broker 2 to it.
async fn start_move(nodes: &[TestNode], name: &str, configs: &[(&str, &str)]) -> Topic {
    let topic = create_on(&nodes[0], name, &[&[1]], configs).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "backlog").await;
    let at = TopicPartition { topic: topic.name.clone(), partition: PartitionIndex(0) };
    let targets = BTreeMap::from([(at, Some(vec![BrokerId(1), BrokerId(2)]))]);
    let admin = Admin::new(connect(nodes).await);
    let results = admin.alter_partition_reassignments(&targets, ReassignmentOptions::default());
    assert!(results.await.unwrap().values().all(Result::is_ok));
    let has_replica = async || nodes[1].partition_dir(name, 0).exists().then_some(());
    wait_for("the new replica is opened", has_replica).await;
    topic
}

#[tokio::test]
async fn each_throttle_holds_back_a_new_replica_but_no_isr_member() {
    let mut hosts = three_hosts(&[]);
    let ports: Vec<u16> = hosts.iter_mut().map(open_admin_port).collect();
    format(&hosts);
    let nodes = start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let listed = [
        ("leader.replication.throttled.replicas", "0:1"),
        ("follower.replication.throttled.replicas", "0:2"),
    ];
    let in_sync = create_on(&nodes[0], "in-sync", &[&[1, 2]], &listed).await;

    for (side, throttle, key, lifted) in [
        ("leader", "replication", "leader.replication.throttled.rate", None),
        ("follower", "replication", "follower.replication.throttled.rate", None),
        ("leader", "reassignment", REASSIGNMENT_RATE, Some("-1")),
        ("follower", "reassignment", REASSIGNMENT_RATE, Some("1000000")),
    ] {
        let (index, broker) = if side == "leader" { (0, "1") } else { (1, "2") };
        let (node, port) = (&nodes[index], &ports[index..=index]);
        set(node, (BROKER, broker), key, Some("0")).await;
        let name = format!("{side}-{throttle}");
        let moved = start_move(&nodes, &name, &listed).await;
        wait_for_metrics(port, &[(&series("throttle_bytes_per_second", side, throttle), 0)]).await;

        // Each acknowledgement takes two fetches of broker 2 from the same leader.
        let size_before = nodes[0].log_size("in-sync", 0);
        for _ in 0..3 {
            produce_until_acknowledged(&nodes[0], &in_sync, 0, "value").await;
        }
        if throttle == "replication" {
            let counted = i64::try_from(nodes[0].log_size("in-sync", 0) - size_before).unwrap();
            let bytes = series("throttled_bytes_total", side, throttle);
            wait_for_metrics(port, &[(&bytes, counted)]).await;
        }
        assert_eq!(leader_and_isr(&nodes[0], &in_sync, 0).await, Some((1, vec![1, 2])), "{name}");
        assert_eq!(nodes[1].log_size(&name, 0), 0, "{name}");

        set(node, (BROKER, broker), key, lifted).await;
        wait_for_isr(&nodes[0], &moved, 0, &[1, 2]).await;
        assert_eq!(nodes[1].log_size(&name, 0), nodes[0].log_size(&name, 0), "{name}");
    }
}

#[tokio::test]
async fn invalid_throttle_settings_are_refused() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    client.create_topic("t", 1, &[]).await;
    for (kind, name, key, value) in [
        (BROKER, "", "leader.replication.throttled.rate", "-1"),
        (BROKER, "", "follower.replication.throttled.rate", "fast"),
        (BROKER, "", REASSIGNMENT_RATE, "-2"),
        (TOPIC, "t", "leader.replication.throttled.replicas", "0:1,*"),
    ] {
        let error = alter(&mut client, 1, kind, name, (key, 0, Some(value))).await;
        assert!(
            matches!(error, ErrorCode::InvalidConfig | ErrorCode::InvalidRequest),
            "{key}: {error}"
        );
    }
}
