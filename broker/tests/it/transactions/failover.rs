//! A transaction across three nodes, whose coordinator crashes.

use protocol::api::find_coordinator::KEY_TRANSACTION;

use super::{
    PROTOCOLS, SMALL_INTERNAL_TOPICS,
    offsets::stable_offset,
    producer::{Producer, coordinator},
    stable_values,
};
use crate::cluster::{create_on, start_three, wait_for_brokers};

#[tokio::test]
async fn new_coordinator_commits_the_open_transactions() {
    let mut nodes = start_three(SMALL_INTERNAL_TOPICS).await;
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }
    let (old, _) = coordinator(&nodes[0], KEY_TRANSACTION, "any").await;
    let victim = nodes.remove(usize::try_from(old - 1).unwrap());
    // The two other nodes lead one topic each, so verification and markers cross the network.
    let survivors: Vec<_> = (1..=3).filter(|id| *id != old).collect();
    let topics = [
        create_on(&nodes[0], "first", &[&[survivors[0], survivors[1]]], &[]).await,
        create_on(&nodes[1], "second", &[&[survivors[1], survivors[0]]], &[]).await,
    ];
    let mut producers = Vec::new();
    for protocol in PROTOCOLS {
        let id = format!("{protocol:?}");
        let mut producer = Producer::init(&victim, &id, protocol).await;
        for (node, topic) in nodes.iter().zip(&topics) {
            producer.sequence = 0;
            producer.send(node, topic, &id).await;
        }
        producer.send_offset(&victim, &topics[0], protocol.level().into()).await;
        producers.push(producer);
    }
    victim.kill().await;
    wait_for_brokers(&nodes[0], &survivors).await;
    for producer in &mut producers {
        producer.coordinator = coordinator(&nodes[0], KEY_TRANSACTION, "any").await.1;
        producer.end(!producer.protocol.is_v2()).await;
    }
    for (node, topic) in nodes.iter().zip(&topics) {
        assert_eq!(stable_values(node, topic).await, ["V1"]);
    }
    assert_eq!(stable_offset(&nodes[0], &topics[0]).await, 1);
}
