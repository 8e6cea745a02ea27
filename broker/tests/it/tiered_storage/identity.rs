//! Another store at the URL is an outage, until the right one is back or the operator gives it up.

use std::collections::BTreeMap;

use protocol::api::{
    list_offsets::LATEST,
    manage_remote_logs::{FORGET_STORE, ManageRemoteLogsRequest},
};
use tiering::StoreIdentity;

use super::*;
use crate::operators::wait_for_metrics;

/// A topic that was not tiered from its creation, so that its local log alone does not show a manifest to be missing.
async fn tier_later(client: &mut Client) -> Topic {
    let topic = client.create_topic("t", 1, &[TIERED[1], ONLY_TAIL_IS_LOCAL]).await;
    set(client, &topic, "remote.storage.enable", "true").await;
    fill(client, &topic, 0..25).await;
    wait_for_offset(client, &topic, EARLIEST_LOCAL, 20).await;
    topic
}

async fn assert_outage(node: &TestNode, topic: &Topic, written: Range<i64>) {
    let mut client = node.connect().await;
    wait_for_offset(&mut client, topic, LATEST, written.start).await;
    fill(&mut client, topic, written).await;
    wait_for_metrics(&[admin_port(node)], &[("ottla_remote_problem_partitions", 1)]).await;
    let_tasks_run().await;
    assert_eq!(offset(&mut client, topic, EARLIEST_LOCAL).await, 20);
    assert_ne!(client.fetch(topic, 0).await.error_code, ErrorCode::OffsetOutOfRange);
}

#[tokio::test]
async fn empty_store_is_an_outage_for_a_running_and_for_a_new_leader() {
    let (node, mut client, store) = start().await;
    let topic = tier_later(&mut client).await;
    let right = store.swap(BTreeMap::new());
    assert_outage(&node, &topic, 25..45).await;
    let node = node.restart().await;
    assert_outage(&node, &topic, 45..65).await;
    store.swap(right);
    let mut client = node.connect().await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 60).await;
    assert_readable(&mut client, &topic, 0..65).await;
}

#[tokio::test]
async fn store_is_forgotten_only_while_it_is_gone() {
    let (_node, mut client, store) = start().await;
    let topic = tier_later(&mut client).await;
    let right = store.swap(BTreeMap::new());
    let store_id = right.keys().find_map(|key| StoreIdentity::parse(key)).unwrap().store_id;
    let request = ManageRemoteLogsRequest { action: FORGET_STORE, store_id, ..Default::default() };
    store.swap(right);
    assert!(client.call(0, &request).await.error_message.unwrap().contains("not gone"));
    store.swap(BTreeMap::new());
    assert_eq!(client.call(0, &request).await.error_message, None);
    fill(&mut client, &topic, 25..45).await;
    wait_for_offset(&mut client, &topic, EARLIEST_LOCAL, 40).await;
    assert_eq!(offset(&mut client, &topic, EARLIEST).await, 20);
    assert_readable(&mut client, &topic, 20..45).await;
}
