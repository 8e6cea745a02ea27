//! Partial network partitions: the isolated broker leaves the ISR or is fenced, and the other
//! brokers keep serving.

use std::time::Duration;

use protocol::ErrorCode;

use crate::{
    client::Topic,
    cluster::{
        self, active_controller, create_on, leader_and_isr, produce, produce_until_acknowledged,
        read, wait_for, wait_for_brokers, wait_for_isr, wait_for_new_leader,
    },
    links::Links,
    node::TestNode,
};

/// The timeout of a produce request that is expected to fail.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeouts below the defaults, so that an unreachable peer is detected quickly.
const SETTINGS: [&str; 3] = [
    "replica.lag.time.max.ms=3000",
    "replica.socket.timeout.ms=2000",
    "socket.connection.setup.timeout.ms=2000",
];

/// Starts three nodes whose links the test can block.
async fn start_with_links(further_settings: &[&str]) -> (Vec<TestNode>, Links) {
    let links = Links::default();
    let mut hosts = cluster::formatted_hosts(&[&SETTINGS[..], further_settings].concat());
    for (id, host) in (1..).zip(&mut hosts) {
        let net = links.net_for(id);
        host.override_env(move |env| env.net = net.clone());
    }
    let nodes = cluster::start(hosts).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    (nodes, links)
}

/// Creates two partitions led by brokers 1 and 3, with three replicas and `min.insync.replicas=2`.
async fn create_two_partitions(nodes: &[TestNode]) -> Topic {
    let replicas: [&[i32]; 2] = [&[1, 2, 3], &[3, 1, 2]];
    let topic = create_on(&nodes[0], "t", &replicas, &[("min.insync.replicas", "2")]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "before").await;
    produce_until_acknowledged(&nodes[2], &topic, 1, "before").await;
    topic
}

/// Asserts that both partitions regain a full ISR, accept writes and still have their first record.
async fn assert_healed(nodes: &[TestNode], topic: &Topic) {
    for index in 0..2 {
        wait_for_isr(&nodes[1], topic, index, &[1, 2, 3]).await;
        let leader = wait_for("the partition has a leader", async || {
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
    // With the detection, a follower would take over.
    let (nodes, links) =
        start_with_links(&["ottla.unresponsive.broker.detection.enable=false"]).await;
    let topic = create_two_partitions(&nodes).await;
    let isolated = &nodes[2];
    for (id, peer) in [(1, &nodes[0]), (2, &nodes[1])] {
        links.block(3, peer.host().broker_port());
        links.block(id, isolated.host().broker_port());
    }

    // Broker 3 falls behind with the first new record and leaves the ISR of the partition that it
    // follows.
    produce_until_acknowledged(&nodes[0], &topic, 0, "without 3").await;
    wait_for_isr(&nodes[0], &topic, 0, &[1, 2]).await;
    // Broker 3's own partition has no followers, so the produce times out. The controllers are
    // reachable, so the ISR then shrinks below the minimum.
    let timed_out = produce(isolated, &topic, 1, "unanswered", SHORT_TIMEOUT).await;
    assert_eq!(timed_out.error_code, ErrorCode::RequestTimedOut);
    wait_for_isr(isolated, &topic, 1, &[3]).await;
    for _ in 0..3 {
        let response = produce(isolated, &topic, 1, "alone", SHORT_TIMEOUT).await;
        assert_eq!(response.error_code, ErrorCode::NotEnoughReplicas);
    }
    // Its heartbeats still reach the controller, so it stays unfenced and remains the leader.
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    assert_eq!(leader_and_isr(&nodes[0], &topic, 1).await, Some((3, vec![3])));
    nodes.iter().for_each(|node| node.log().assert_no_fencing());
    // Both sides log the leader that they cannot reach.
    let address_1 = format!("127.0.0.1:{}", nodes[0].host().broker_port());
    isolated.log().wait_for_line(&["WARN", "replica fetch failed", "leader=1", &address_1]).await;
    let address_3 = format!("127.0.0.1:{}", isolated.host().broker_port());
    nodes[0].log().wait_for_line(&["WARN", "replica fetch failed", "leader=3", &address_3]).await;

    links.restore_all();
    assert_healed(&nodes, &topic).await;
    let alone = read(isolated, &topic, 1).await;
    assert!(!alone.contains(&"alone".to_owned()), "a rejected record is in the log: {alone:?}");
}

#[tokio::test]
async fn broker_isolated_from_the_controllers_is_fenced_and_cannot_commit() {
    let (nodes, links) = start_with_links(&[]).await;
    let topic = create_two_partitions(&nodes).await;
    let zombie = &nodes[2];
    for (id, other) in [(1, &nodes[0]), (2, &nodes[1])] {
        links.block(3, other.host().controller_port());
        links.block(id, zombie.host().controller_port());
    }

    let leader = wait_for_new_leader(&nodes[0], &topic, 1, 3).await;
    wait_for_brokers(&nodes[0], &[1, 2]).await;
    let active = usize::try_from(active_controller(&nodes[0]).await).unwrap();
    nodes[active - 1]
        .log()
        .wait_for_line(&["fencing broker: heartbeat session expired", "broker=3"])
        .await;
    zombie.log().wait_for_line(&["WARN", "heartbeat to the controller failed"]).await;

    // The zombie's metadata is stale, and its followers have moved to the new leader. It soon lets its clients go.
    wait_for("the zombie refuses its clients", async || {
        let error = produce(zombie, &topic, 1, "zombie", SHORT_TIMEOUT).await.error_code;
        assert!(matches!(error, ErrorCode::RequestTimedOut | ErrorCode::NotLeaderOrFollower));
        (error == ErrorCode::NotLeaderOrFollower).then_some(())
    })
    .await;
    zombie.log().wait_for_line(&["cut off from the quorum and the followers"]).await;
    assert_eq!(leader_and_isr(zombie, &topic, 1).await, Some((-1, vec![1, 2, 3])));
    let leader = &nodes[usize::try_from(leader).unwrap() - 1];
    produce_until_acknowledged(leader, &topic, 1, "without 3").await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "without 3").await;

    links.restore_all();
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    assert_healed(&nodes, &topic).await;
    let values = read(leader, &topic, 1).await;
    assert!(values.contains(&"without 3".to_owned()), "{values:?}");
    assert!(!values.contains(&"zombie".to_owned()), "{values:?}");
}
