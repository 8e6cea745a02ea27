//! Partial network partitions: the isolated broker leaves the ISR or is fenced, and the other
//! brokers keep serving.

use std::time::Duration;

use protocol::ErrorCode;

use crate::{
    client::Topic,
    cluster::{
        self, active_controller, create_on, leader_and_isr, produce, produce_until_acknowledged,
        read, until, until_brokers_are, until_isr_is, until_led_by_another,
    },
    links::Links,
    node::TestNode,
};

/// The timeout of a produce request that is expected to fail.
const SHORTLY: Duration = Duration::from_secs(1);

/// Timeouts below the defaults, so that an unreachable peer is detected quickly.
const SETTINGS: [&str; 3] = [
    "replica.lag.time.max.ms=3000",
    "replica.socket.timeout.ms=2000",
    "socket.connection.setup.timeout.ms=2000",
];

/// Starts three nodes whose links the test can block.
async fn three_linked() -> (Vec<TestNode>, Links) {
    let links = Links::default();
    let mut sites = cluster::formatted(&SETTINGS);
    for (id, site) in (1..).zip(&mut sites) {
        let net = links.of(id);
        site.set_doors(move |doors| doors.net = net.clone());
    }
    let nodes = cluster::start(sites).await;
    until_brokers_are(&nodes[0], &[1, 2, 3]).await;
    (nodes, links)
}

/// Creates two partitions led by brokers 1 and 3, with three replicas and `min.insync.replicas=2`.
async fn two_partitions(nodes: &[TestNode]) -> Topic {
    let replicas: [&[i32]; 2] = [&[1, 2, 3], &[3, 1, 2]];
    let topic = create_on(&nodes[0], "t", &replicas, &[("min.insync.replicas", "2")]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "before").await;
    produce_until_acknowledged(&nodes[2], &topic, 1, "before").await;
    topic
}

/// Asserts that both partitions regain a full ISR, accept writes and still have their first record.
async fn assert_healed(nodes: &[TestNode], topic: &Topic) {
    for index in 0..2 {
        until_isr_is(&nodes[1], topic, index, &[1, 2, 3]).await;
        let leader = until("the partition has a leader", async || {
            let (leader, _) = leader_and_isr(&nodes[1], topic, index).await?;
            usize::try_from(leader - 1).ok()
        });
        let leader = &nodes[leader.await];
        produce_until_acknowledged(leader, topic, index, "healed").await;
        let values = read(leader, topic, index).await;
        assert_eq!(values.first().map(String::as_str), Some("before"));
        assert_eq!(values.last().map(String::as_str), Some("healed"));
    }
}

#[tokio::test]
async fn broker_isolated_from_its_peers_leaves_the_isr_and_cannot_commit() {
    let (nodes, links) = three_linked().await;
    let topic = two_partitions(&nodes).await;
    let lonely = &nodes[2];
    for (id, peer) in [(1, &nodes[0]), (2, &nodes[1])] {
        links.cut(3, peer.site().broker_port());
        links.cut(id, lonely.site().broker_port());
    }

    // Broker 3 falls behind with the first new record and leaves the ISR of the partition that it
    // follows.
    produce_until_acknowledged(&nodes[0], &topic, 0, "without 3").await;
    until_isr_is(&nodes[0], &topic, 0, &[1, 2]).await;
    // Broker 3's own partition has no followers, so the produce times out. The controllers are
    // reachable, so the ISR then shrinks below the minimum.
    let waits_in_vain = produce(lonely, &topic, 1, "unanswered", SHORTLY).await;
    assert_eq!(waits_in_vain.error_code, ErrorCode::RequestTimedOut);
    until_isr_is(lonely, &topic, 1, &[3]).await;
    for _ in 0..3 {
        let answer = produce(lonely, &topic, 1, "alone", SHORTLY).await;
        assert_eq!(answer.error_code, ErrorCode::NotEnoughReplicas);
    }
    // Its heartbeats still reach the controller, so it stays unfenced and remains the leader.
    until_brokers_are(&nodes[0], &[1, 2, 3]).await;
    assert_eq!(leader_and_isr(&nodes[0], &topic, 1).await, Some((3, vec![3])));
    nodes.iter().for_each(|node| node.log().assert_nobody_was_fenced());
    // Both sides log the leader that they cannot reach.
    let own = format!("127.0.0.1:{}", nodes[0].site().broker_port());
    lonely.log().line(&["WARN", "fetching failed", "leader=1", &own]).await;
    let theirs = format!("127.0.0.1:{}", lonely.site().broker_port());
    nodes[0].log().line(&["WARN", "fetching failed", "leader=3", &theirs]).await;

    links.mend_all();
    assert_healed(&nodes, &topic).await;
    let alone = read(lonely, &topic, 1).await;
    assert!(!alone.contains(&"alone".to_owned()), "a rejected record is in the log: {alone:?}");
}

#[tokio::test]
async fn broker_isolated_from_the_controllers_is_fenced_and_cannot_commit() {
    let (nodes, links) = three_linked().await;
    let topic = two_partitions(&nodes).await;
    let zombie = &nodes[2];
    for (id, other) in [(1, &nodes[0]), (2, &nodes[1])] {
        links.cut(3, other.site().controller_port());
        links.cut(id, zombie.site().controller_port());
    }

    let leader = until_led_by_another(&nodes[0], &topic, 1, 3).await;
    until_brokers_are(&nodes[0], &[1, 2]).await;
    let active = usize::try_from(active_controller(&nodes[0]).await).unwrap();
    nodes[active - 1].log().line(&["broker is silent, and fenced", "broker=3"]).await;
    zombie.log().line(&["WARN", "heartbeat not answered"]).await;

    // The zombie's metadata is stale, and its followers have moved to the new leader.
    assert_eq!(leader_and_isr(zombie, &topic, 1).await, Some((3, vec![1, 2, 3])));
    for _ in 0..3 {
        let answer = produce(zombie, &topic, 1, "zombie", SHORTLY).await;
        assert_eq!(answer.error_code, ErrorCode::RequestTimedOut);
    }
    let leader = &nodes[usize::try_from(leader).unwrap() - 1];
    produce_until_acknowledged(leader, &topic, 1, "without 3").await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "without 3").await;

    links.mend_all();
    until_brokers_are(&nodes[0], &[1, 2, 3]).await;
    assert_healed(&nodes, &topic).await;
    let values = read(leader, &topic, 1).await;
    assert!(values.contains(&"without 3".to_owned()), "{values:?}");
    assert!(!values.contains(&"zombie".to_owned()), "{values:?}");
}
