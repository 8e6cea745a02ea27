//! A transaction that its coordinator has lost is reported, and an operator can abort it.

use protocol::{ErrorCode, TransactionProtocol::V2, api::delete_topics::DeleteTopicsRequest};

use super::{
    SMALL_INTERNAL_TOPICS,
    producer::{Producer, write_marker},
    stable_values,
};
use crate::{
    node::Host,
    operators::{open_admin_port, wait_for_metrics},
    records::batch,
};

const HANGING: &str = "ottla_hanging_transactions";

#[tokio::test]
async fn transaction_without_a_coordinator_is_reported_until_it_is_aborted() {
    let mut host = Host::new(SMALL_INTERNAL_TOPICS);
    host.set("ottla.transaction.hanging.check.interval.ms=20");
    let ports = [open_admin_port(&mut host)];
    let node = host.start().await;
    let mut client = node.connect().await;
    let topic = client.create_topic("orders", 1, &[]).await;
    let mut lost = Producer::init(&node, "lost", V2).await;
    lost.send(&node, &topic, "committed").await;
    lost.end(true).await;
    lost.send(&node, &topic, "hanging").await;
    client.append(&topic, batch(&["plain"])).await;
    let commits = "ottla_transactions_ended_total{outcome=\"commit\"}";
    wait_for_metrics(&ports, &[("ottla_transactions_ongoing", 1), (commits, 1), (HANGING, 0)])
        .await;

    let topic_names = vec!["__transaction_state".into()];
    let deleted = client.call(5, &DeleteTopicsRequest { topic_names, ..Default::default() }).await;
    assert_eq!(deleted.responses[0].error_code, ErrorCode::None);
    let mut healthy = Producer::init(&node, "healthy", V2).await;
    healthy.send(&node, &topic, "healthy").await;
    wait_for_metrics(&ports, &[(HANGING, 1)]).await;
    node.log().wait_for_line(&["WARN", "hanging transaction", "orders-0", "first_offset=2"]).await;

    assert_eq!(write_marker(&node, lost.abort_marker(&topic)).await, ErrorCode::None);
    wait_for_metrics(&ports, &[(HANGING, 0)]).await;
    healthy.end(true).await;
    assert_eq!(stable_values(&node, &topic).await, ["committed", "plain", "healthy"]);
}
