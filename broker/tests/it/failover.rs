//! How quickly a broker is fenced after a crash or a controlled shutdown.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::{start_three, wait_for_brokers};

/// Shorter than the broker session timeout, so fencing within this time cannot come from session
/// expiry.
const FENCING_TIME_MAX: Duration = Duration::from_secs(5);

#[tokio::test]
async fn killed_broker_is_fenced_before_its_session_expires() {
    let mut nodes = start_three(&[]).await;
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }
    // Kill each node in turn, so that one of the victims is the active controller.
    for victim in 0..3 {
        let host = nodes.remove(victim).kill().await;
        let id = i32::try_from(victim).unwrap() + 1;
        let rest: Vec<_> = (1..=3).filter(|other| *other != id).collect();
        for node in &nodes {
            let took = wait_for_brokers(node, &rest).await;
            assert!(took < FENCING_TIME_MAX, "fenced after {took:?}");
        }
        nodes.insert(victim, host.start().await);
        for node in &nodes {
            wait_for_brokers(node, &[1, 2, 3]).await;
        }
    }
}

#[tokio::test]
async fn controlled_shutdown_fences_the_broker_promptly() {
    let mut nodes = start_three(&[]).await;
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let started_at = Instant::now();
    let host = nodes.pop().unwrap().stop().await;
    assert!(
        started_at.elapsed() < FENCING_TIME_MAX,
        "controlled shutdown was slow with no partitions to move"
    );
    wait_for_brokers(&nodes[0], &[1, 2]).await;
    nodes.push(host.start().await);
    wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
}
