//! Transactions that are open in a topic while it is deleted and undeleted.

use super::{PROTOCOLS, node_with_topic, producer::Producer, read_committed, stable_values};
use crate::{
    cluster::wait_for,
    topics::{delete, undelete},
};

#[tokio::test]
async fn running_transaction_gets_its_outcome_after_two_changes_of_name() {
    for protocol in PROTOCOLS {
        let (node, mut topic) = node_with_topic(&[]).await;
        let mut committing = Producer::init(&node, "committing", protocol).await;
        let mut aborting = Producer::init(&node, "aborting", protocol).await;
        committing.send(&node, &topic, "committed").await;
        aborting.send(&node, &topic, "aborted").await;

        let mut client = node.connect().await;
        for name in ["second", "third"] {
            delete(&mut client, &topic).await;
            topic = undelete(&mut client, topic.id, name).await;
            let served = async || read_committed(&mut client, &topic).await;
            let (values, is_stable) = wait_for("the partition has a leader", served).await;
            assert!(values.is_empty() && !is_stable, "{values:?}");
        }

        committing.end(true).await;
        aborting.end(false).await;
        assert_eq!(stable_values(&node, &topic).await, ["committed"], "{protocol:?}");
    }
}
