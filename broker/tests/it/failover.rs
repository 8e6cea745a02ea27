//! A broker is fenced after a crash or a controlled shutdown, without waiting for its session.

use crate::{
    cluster::{describe_quorum, start_three, wait_for, wait_for_brokers},
    node::ENDLESS_SHUTDOWN,
};

/// Far longer than the wait for the brokers, so that no fencing can come from a session's expiry.
const ENDLESS_SESSIONS: &[&str] = &["broker.session.timeout.ms=3600000", ENDLESS_SHUTDOWN];

#[tokio::test]
async fn killed_broker_is_fenced_before_its_session_expires() {
    let mut nodes = start_three(ENDLESS_SESSIONS).await;
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }
    // Kill each node in turn, so that one of the victims is the active controller.
    for victim in 0..3 {
        let host = nodes.remove(victim).kill().await;
        let id = i32::try_from(victim).unwrap() + 1;
        let rest: Vec<_> = (1..=3).filter(|other| *other != id).collect();
        for node in &nodes {
            wait_for_brokers(node, &rest).await;
        }
        nodes.insert(victim, host.start().await);
        for node in &nodes {
            wait_for_brokers(node, &[1, 2, 3]).await;
        }
    }
}

#[tokio::test]
async fn controlled_shutdown_fences_the_broker_before_its_session_expires() {
    let mut nodes = start_three(ENDLESS_SESSIONS).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let host = nodes.pop().unwrap().stop().await;
    wait_for_brokers(&nodes[0], &[1, 2]).await;
    nodes.push(host.start().await);
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
}

#[tokio::test]
async fn stopping_active_controller_hands_over_the_quorum() {
    let mut nodes = start_three(&[]).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let before = describe_quorum(&nodes[0]).await;
    let host = nodes.remove(before.leader_id.0 as usize - 1).stop().await;
    let line = host.log().find_line(&["handing over the quorum's leadership"]).unwrap();
    let successor = wait_for("another controller is active", async || {
        let leader = describe_quorum(&nodes[0]).await.leader_id;
        (leader != before.leader_id).then_some(leader)
    })
    .await;
    assert!(line.contains(&format!("successor={successor}")), "{line}");
}
