//! Connection limits, the idle timeout, and open connections during shutdown.

use std::time::Duration;

use protocol::{
    CorrelationId, ErrorCode,
    api::{fetch::FetchRequest, join_group::JoinGroupRequest, metadata::MetadataRequest},
};
use tokio::time::Instant;

use crate::{
    client::{encode, fetch_request, frame, only_partition},
    groups::{join, wait_for_coordinator},
    node::TestNode,
};

#[tokio::test]
async fn connections_per_ip_are_limited() {
    // The controller listener counts its connections separately.
    let node = TestNode::start(&["max.connections.per.ip=2"]).await;
    let (mut first, mut second) = (node.connect().await, node.connect().await);
    first.assert_served().await;
    second.assert_served().await;
    assert!(node.connect().await.is_closed().await);
    node.log().wait_for_line(&["WARN", "limit=2", "max.connections.per.ip"]).await;
    first.assert_served().await;
    drop(second);
    // The broker notices the closed connection asynchronously, so retry.
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        let mut third = node.connect().await;
        third.send_bytes(&frame(&encode(13, CorrelationId(1), &MetadataRequest::default()))).await;
        if third.receive_frame().await.is_some() {
            break;
        }
        assert!(Instant::now() < deadline);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn new_connections_wait_at_max_connections() {
    let node = TestNode::start(&["max.connections=2"]).await;
    let (mut first, mut second) = (node.connect().await, node.connect().await);
    first.assert_served().await;
    second.assert_served().await;
    let mut third = node.connect().await;
    let id = third.send(13, &MetadataRequest::default()).await;
    assert!(third.is_silent_for(Duration::from_millis(60)).await);
    node.log().wait_for_line(&["WARN", "limit=2", "max.connections"]).await;
    drop(first);
    third.receive::<MetadataRequest>(13, id).await;
    second.assert_served().await;
}

#[tokio::test]
async fn idle_connection_is_closed_unless_a_request_is_pending() {
    let settings = [
        "connections.max.idle.ms=400",
        "offsets.topic.replication.factor=1",
        "group.initial.rebalance.delay.ms=1200",
    ];
    let node = TestNode::start(&settings).await;
    let mut idle = node.connect().await;
    idle.assert_served().await;
    let mut waiting = node.connect().await;
    wait_for_coordinator(&mut waiting, "g").await;
    // JoinGroup v3 is the last version without the MEMBER_ID_REQUIRED round trip.
    let id = waiting.send(3, &join("g")).await;
    assert!(idle.is_closed().await);
    let joined = waiting.receive::<JoinGroupRequest>(3, id).await;
    assert_eq!(joined.error_code, ErrorCode::None);
}

#[tokio::test]
async fn shutdown_completes_pending_fetches() {
    let node = TestNode::start(&[]).await;
    let (mut idle, mut waiting) = (node.connect().await, node.connect().await);
    let topic = waiting.create_topic("t", 1, &[]).await;
    idle.assert_served().await;
    let request =
        FetchRequest { max_wait_ms: i32::MAX, min_bytes: 1, ..fetch_request(&topic, &[(0, 0)]) };
    let id = waiting.send(18, &request).await;
    assert!(waiting.is_silent_for(Duration::from_millis(60)).await);
    node.stop().await;
    // A fetch that outlasted the listener's grace period would have no response.
    only_partition(waiting.receive::<FetchRequest>(18, id).await);
    assert!(waiting.is_closed().await);
    assert!(idle.is_closed().await);
}
