//! Transactions on the wire, in both protocols: the requests that clients send, and those that a
//! correct client never does.

mod bad_input;
mod damage;
mod deleted_topics;
mod failover;
mod hanging;
mod lifecycle;
mod offsets;
mod partition;
mod pending_offsets;
mod producer;
pub(crate) mod released_data;

use std::collections::BTreeSet;

use bytes::Bytes;
use protocol::{
    ErrorCode, TransactionProtocol,
    api::fetch::FetchRequest,
    records::{Batch, Batches},
};

pub(crate) use self::offsets::fetch_offset_of;
use crate::{
    client::{Client, Topic, fetch_request, only_partition},
    cluster::wait_for,
    node::TestNode,
};

const PROTOCOLS: [TransactionProtocol; 2] = [TransactionProtocol::V1, TransactionProtocol::V2];

const SMALL_INTERNAL_TOPICS: &[&str] = &[
    "transaction.state.log.num.partitions=1",
    "offsets.topic.num.partitions=1",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms=50",
];

/// A single node with the topic `orders`, which has one partition.
async fn node_with_topic(settings: &[&str]) -> (TestNode, Topic) {
    let node = TestNode::start(&[SMALL_INTERNAL_TOPICS, settings].concat()).await;
    let topic = node.connect().await.create_topic("orders", 1, &[]).await;
    (node, topic)
}

/// The values that a `read_committed` consumer gets from partition 0, and whether the last stable
/// offset has reached the high watermark. `None` if the node cannot serve the partition.
pub(crate) async fn read_committed(
    client: &mut Client,
    topic: &Topic,
) -> Option<(Vec<String>, bool)> {
    let (mut aborting, mut values, mut position) = (BTreeSet::new(), Vec::new(), 0);
    // A response ends at the end of a segment.
    loop {
        let request = FetchRequest { isolation_level: 1, ..fetch_request(topic, &[(0, position)]) };
        let data = only_partition(client.call(18, &request).await);
        if data.error_code != ErrorCode::None {
            return None;
        }
        let (aborted, records) = (data.aborted_transactions.unwrap(), data.records.unwrap());
        for batch in Batches::new(&records) {
            let (header, bytes) = batch.unwrap();
            let producer = header.producer_id;
            position = header.last_offset().0 + 1;
            if aborted
                .iter()
                .any(|it| (it.producer_id, it.first_offset) == (producer, header.base_offset))
            {
                aborting.insert(producer);
            }
            if header.attributes.is_control() {
                aborting.remove(&producer);
            } else if !aborting.contains(&producer) {
                let batch = Batch::decode(&Bytes::copy_from_slice(bytes), 1 << 20).unwrap();
                let value = |record: protocol::records::Record| record.value.unwrap().to_vec();
                let decoded = batch.owned_records().map(|record| value(record.unwrap()));
                values.extend(decoded.map(|value| String::from_utf8(value).unwrap()));
            }
        }
        if records.is_empty() || position >= data.last_stable_offset.0 {
            return Some((values, data.last_stable_offset == data.high_watermark));
        }
    }
}

/// The committed values, once no transaction is open on the partition.
async fn stable_values(node: &TestNode, topic: &Topic) -> Vec<String> {
    let mut client = node.connect().await;
    wait_for("the last stable offset reaches the high watermark", async || {
        let (values, is_stable) = read_committed(&mut client, topic).await?;
        is_stable.then_some(values)
    })
    .await
}
