//! Transactions that 0.1.0 wrote are read back, and its open ones can be continued or aborted.
//!
//! `tests/fixtures/README.md` describes the data set. Never regenerate it with a later build.

use protocol::{
    ErrorCode, Timestamp, TransactionProtocol,
    api::{describe_transactions::DescribeTransactionsRequest, find_coordinator::KEY_TRANSACTION},
};

use super::{
    offsets::fetch_offset_of,
    producer::{Producer, coordinator},
    read_committed,
};
use crate::{
    client::Topic,
    cluster::{self, find_topic, leader_and_isr, wait_for, wait_for_brokers, wait_for_isr},
    data_set::DataSet,
    node::{Host, TestNode},
};

pub(crate) const DATA_SET: DataSet = DataSet {
    archive: "tests/fixtures/cluster-0.1.0-transactions.tar.gz",
    ended_at: Timestamp(1_798_549_405_405),
};

/// The start of each protocol's transactional ids, and the next sequence of its `-open` producer in
/// `orders`. Protocol 2 starts every transaction with a new epoch.
const PRODUCERS: [(&str, TransactionProtocol, i32); 2] =
    [("v1", TransactionProtocol::V1, 3), ("v2", TransactionProtocol::V2, 1)];

const COMPACTED: &str = "v1-only-0 v2-only-0 v1-only-1 v2-only-1 v1-committed-2 v1-only-2 \
                         v2-committed-2 v2-only-2 plain roll";

#[tokio::test]
async fn transactions_of_0_1_0_are_read_back_and_completed() {
    let mut hosts = DATA_SET.unpack(&[]);
    for host in &mut hosts {
        // A broker with a new port can register only when its stored session has expired.
        host.set("broker.session.timeout.ms=2000");
        host.set("broker.heartbeat.interval.ms=200");
        // The committed values would otherwise replace the compacted ones during the test.
        host.set("log.cleaner.backoff.ms=3600000");
    }
    let nodes = start(hosts).await;
    let orders = find_topic(&nodes[0], "orders").await.unwrap();
    assert_committed(&nodes, "orders", "v1-committed v2-committed", false).await;
    assert_committed(&nodes, "compacted", COMPACTED, false).await;

    for (name, protocol, sequence) in PRODUCERS {
        let (open, abandoned) = (format!("{name}-open"), format!("{name}-abandoned"));
        for (group, committed) in [(&open, 10), (&abandoned, -1)] {
            let fetch =
                async |is_stable| fetch_offset_of(&nodes[0], group, &orders, is_stable).await;
            assert_eq!(fetch(false).await, Ok(committed));
            assert_eq!(fetch(true).await, Err(ErrorCode::UnstableOffsetCommit));
        }
        resume(&nodes[0], &format!("{name}-idle"), protocol, "CompleteAbort").await;
        let mut producer = resume(&nodes[0], &open, protocol, "Ongoing").await;
        producer.sequence = sequence;
        producer.send(leader(&nodes, &orders).await, &orders, &format!("{name}-new")).await;
        producer.end(true).await;
        // A new producer with the id aborts the transaction of the old one.
        Producer::init(&nodes[0], &abandoned, protocol).await;
    }
    assert_completed(&nodes, &orders).await;

    // The files now mix the writes of both builds.
    let mut hosts = Vec::new();
    for node in nodes {
        hosts.push(node.kill().await);
    }
    assert_completed(&start(hosts).await, &orders).await;
}

async fn start(hosts: Vec<Host>) -> Vec<TestNode> {
    let nodes = cluster::start(hosts).await;
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }
    for name in ["orders", "compacted", "__consumer_offsets", "__transaction_state"] {
        let topic = find_topic(&nodes[0], name).await.unwrap();
        for partition in 0..if name.starts_with("__") { 2 } else { 1 } {
            wait_for_isr(&nodes[0], &topic, partition, &[1, 2, 3]).await;
        }
    }
    nodes
}

/// The producer of a transactional id, with the producer id and epoch that its coordinator has.
async fn resume(node: &TestNode, id: &str, protocol: TransactionProtocol, state: &str) -> Producer {
    let request = DescribeTransactionsRequest { transactional_ids: vec![id.into()] };
    let (stored, coordinator) = wait_for("the coordinator has loaded", async || {
        let (_, mut coordinator) = coordinator(node, KEY_TRANSACTION, id).await;
        let stored = coordinator.call(0, &request).await.transaction_states.remove(0);
        (!stored.error_code.is_retriable()).then_some((stored, coordinator))
    })
    .await;
    assert_eq!(stored.transaction_state, state, "{stored:?}");
    let (transactional_id, id, epoch) = (id.to_owned(), stored.producer_id, stored.producer_epoch);
    Producer { transactional_id, protocol, id, epoch, sequence: 0, coordinator }
}

async fn leader<'a>(nodes: &'a [TestNode], topic: &Topic) -> &'a TestNode {
    wait_for("the partition has a leader", async || {
        let (leader, _) = leader_and_isr(&nodes[0], topic, 0).await?;
        nodes.get(usize::try_from(leader - 1).ok()?)
    })
    .await
}

/// Waits until the leader serves as many committed values as expected, and compares them.
async fn assert_committed(nodes: &[TestNode], name: &str, expected: &str, is_stable: bool) {
    let topic = find_topic(&nodes[0], name).await.unwrap();
    let values = wait_for(&format!("{name} has {expected}"), async || {
        let mut client = leader(nodes, &topic).await.connect().await;
        let (values, found_stable) = read_committed(&mut client, &topic).await?;
        (values.len() >= expected.split(' ').count() && found_stable == is_stable).then_some(values)
    })
    .await;
    assert_eq!(values.join(" "), expected);
}

async fn assert_completed(nodes: &[TestNode], orders: &Topic) {
    let expected = "v1-committed v2-committed v1-open v2-open plain v1-new v2-new";
    assert_committed(nodes, "orders", expected, true).await;
    assert_committed(nodes, "compacted", &format!("{COMPACTED} v1-open v2-open"), true).await;
    for (name, ..) in PRODUCERS {
        for (suffix, expected) in [("open", 30), ("abandoned", -1)] {
            let group = format!("{name}-{suffix}");
            let stable = async || fetch_offset_of(&nodes[0], &group, orders, true).await.ok();
            assert_eq!(wait_for("no offset is pending", stable).await, expected, "{group}");
        }
    }
}
