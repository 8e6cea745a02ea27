//! Transactions in a damaged log without another replica. No outcome is guessed.

use protocol::{
    ErrorCode, Offset,
    TransactionProtocol::V1,
    api::{discard_damage::DiscardDamageRequest, fetch::FetchRequest},
};

use super::{node_with_topic, producer::Producer, stable_values};
use crate::{
    client::{Topic, fetch_request, only_partition},
    cluster::wait_for,
    damaged_logs::flip,
    node::TestNode,
};

/// The length and the bytes of an abort marker's key, and the length of its value.
const ABORT_KEY: [u8; 6] = [8, 0, 0, 0, 0, 12];

/// A fetch returns no records while the producer state is replayed after a repair.
async fn expect_only_the_commit(node: &TestNode, topic: &Topic) {
    let values = wait_for("records are served", async || {
        Some(stable_values(node, topic).await).filter(|it| !it.is_empty())
    });
    assert_eq!(values.await, ["b"]);
}

/// One producer aborts, commits and aborts. The first marker, at offset 1, is then damaged after a crash.
async fn with_damaged_marker(mask: u8) -> (TestNode, Topic) {
    // A journal would repair the marker.
    let (node, topic) = node_with_topic(&["ottla.log.journal.bytes=0"]).await;
    let mut producer = Producer::init(&node, "shop", V1).await;
    for (value, committed) in [("a", false), ("b", true), ("c", false)] {
        producer.send(&node, &topic, value).await;
        producer.end(committed).await;
    }
    expect_only_the_commit(&node, &topic).await;
    let (log, host) = (node.partition_dir("orders", 0), node.kill().await);
    flip(&log, &ABORT_KEY, mask);
    (host.start().await, topic)
}

#[tokio::test]
async fn marker_with_one_flipped_bit_is_corrected() {
    let (node, topic) = with_damaged_marker(1).await;
    expect_only_the_commit(&node, &topic).await;
}

#[tokio::test]
async fn lost_marker_blocks_only_its_own_transaction_until_that_is_given_up() {
    let (node, topic) = with_damaged_marker(0xff).await;
    let fetch = async |offset| {
        let request = FetchRequest { isolation_level: 1, ..fetch_request(&topic, &[(0, offset)]) };
        only_partition(node.connect().await.call(18, &request).await)
    };
    let later = wait_for("later records are served", async || {
        Some(fetch(2).await).filter(|it| it.error_code.is_none())
    })
    .await;
    assert_eq!(
        Vec::from_iter(later.aborted_transactions.unwrap().iter().map(|it| it.first_offset.0)),
        [4]
    );
    wait_for("the damage has no copy", async || {
        assert_ne!(fetch(0).await.error_code, ErrorCode::None);
        (fetch(1).await.error_code == ErrorCode::CorruptMessage).then_some(())
    })
    .await;
    let request = DiscardDamageRequest {
        topic_id: topic.id,
        start_offset: Offset(1),
        end_offset: Offset(2),
        ..Default::default()
    };
    node.connect().await.call(0, &request).await;
    expect_only_the_commit(&node, &topic).await;
}
