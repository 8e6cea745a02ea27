//! How quickly a broker is fenced after a crash or a controlled shutdown.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::{three, until_brokers_are};

/// Shorter than the broker session timeout, so fencing within this time cannot come from session
/// expiry.
const SOON: Duration = Duration::from_secs(5);

#[tokio::test]
async fn killed_broker_is_fenced_before_its_session_expires() {
    let mut nodes = three(&[]).await;
    for node in &nodes {
        until_brokers_are(node, &[1, 2, 3]).await;
    }
    // Kill each node in turn, so that one of the victims is the active controller.
    for victim in 0..3 {
        let site = nodes.remove(victim).kill().await;
        let id = i32::try_from(victim).unwrap() + 1;
        let rest: Vec<_> = (1..=3).filter(|other| *other != id).collect();
        for node in &nodes {
            let took = until_brokers_are(node, &rest).await;
            assert!(took < SOON, "fenced after {took:?}");
        }
        nodes.insert(victim, site.start().await);
        for node in &nodes {
            until_brokers_are(node, &[1, 2, 3]).await;
        }
    }
}

#[tokio::test]
async fn controlled_shutdown_fences_the_broker_promptly() {
    let mut nodes = three(&[]).await;
    until_brokers_are(&nodes[0], &[1, 2, 3]).await;
    let began = Instant::now();
    let site = nodes.pop().unwrap().stop().await;
    assert!(began.elapsed() < SOON, "controlled shutdown was slow with no partitions to move");
    until_brokers_are(&nodes[0], &[1, 2]).await;
    nodes.push(site.start().await);
    until_brokers_are(&nodes[0], &[1, 2, 3]).await;
}
