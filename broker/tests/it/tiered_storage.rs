//! Tiered storage, with an object store in memory that the tests break.
//!
//! Most tests write with [`fill`]: each record's value is its offset, and ten records fill a segment.

mod configs;
mod identity;
mod objects;
mod outages;
mod reads;
mod replicas;
mod restore;
mod retention;
mod rollback;
mod store;

use std::{ops::Range, sync::Arc, time::Duration};

use protocol::{
    ErrorCode, Offset, PartitionIndex, Timestamp,
    api::{
        delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
        describe_configs::RESOURCE_TOPIC,
        fetch::{FetchRequest, PartitionData},
        list_offsets::{EARLIEST, EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD, LATEST_TIERED},
    },
};
use tokio::time::sleep;

use self::store::MemoryStore;
use crate::{
    client::{Client, Topic, fetch_request, only_partition},
    cluster::wait_for,
    dynamic_keys::change,
    node::{Host, TestNode},
    operators::open_admin_port,
    records::{batch_at, now, values},
};

const SETTINGS: &[&str] = &[
    "remote.log.storage.system.enable=true",
    // The injected store replaces it.
    "ottla.remote.storage.url=file:///unused",
    "remote.log.manager.task.interval.ms=20",
    "remote.log.manager.task.retry.backoff.ms=10",
    "remote.log.manager.task.retry.backoff.max.ms=50",
    "remote.fetch.max.wait.ms=50",
    "ottla.remote.orphan.grace.ms=100",
    // With these, a segment has five chunks in two parts, and five segments need two pages.
    "ottla.remote.chunk.bytes=250",
    "ottla.remote.page.segments=2",
    "log.retention.check.interval.ms=20",
    "log.segment.delete.delay.ms=0",
    "replica.fetch.backoff.ms=20",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
];

/// A segment holds ten of the 111-byte batches of [`fill`].
const TIERED: [(&str, &str); 2] =
    [("remote.storage.enable", "true"), ("internal.segment.bytes", "1150")];

/// Deletes every copied segment from the disk.
const ONLY_TAIL_IS_LOCAL: (&str, &str) = ("local.retention.bytes", "1");

/// Makes a host tier to `store`.
fn enable_tiering(host: &mut Host, store: &Arc<MemoryStore>) {
    SETTINGS.iter().for_each(|setting| host.set(setting));
    host.set_object_store(store.clone());
}

/// Starts a single node with an admin port and an empty store.
async fn start() -> (TestNode, Client, Arc<MemoryStore>) {
    let (mut host, store) = (Host::new(&[]), Arc::default());
    enable_tiering(&mut host, &store);
    open_admin_port(&mut host);
    let node = host.start().await;
    let client = node.connect().await;
    (node, client, store)
}

fn admin_port(node: &TestNode) -> u16 {
    node.node().admin_address().unwrap().port()
}

async fn create_tiered(client: &mut Client, name: &str, configs: &[(&str, &str)]) -> Topic {
    client.create_topic(name, 1, &[&TIERED, configs].concat()).await
}

/// Creates a topic with `count` records, of which only the active segment's are local.
async fn create_offloaded(client: &mut Client, name: &str, count: i64) -> Topic {
    let topic = create_tiered(client, name, &[ONLY_TAIL_IS_LOCAL]).await;
    fill(client, &topic, 0..count).await;
    wait_for_offset(client, &topic, EARLIEST_LOCAL, (count - 1) / 10 * 10).await;
    topic
}

async fn set(client: &mut Client, topic: &Topic, key: &str, value: &str) {
    change(client, (RESOURCE_TOPIC, topic.name.as_str()), key, Some(value)).await;
}

fn value_at(offset: i64) -> String {
    format!("{offset:040}")
}

/// Appends one batch for each offset.
async fn fill(client: &mut Client, topic: &Topic, offsets: Range<i64>) {
    fill_at(client, topic, offsets, now()).await;
}

async fn fill_at(client: &mut Client, topic: &Topic, offsets: Range<i64>, timestamp: Timestamp) {
    for offset in offsets {
        let appended = client.append(topic, batch_at(timestamp, &value_at(offset))).await;
        assert_eq!(appended, Offset(offset));
    }
}

/// Repeats a fetch of one partition until it returns records or an error.
async fn fetch_with(client: &mut Client, request: FetchRequest) -> PartitionData {
    let request = FetchRequest { min_bytes: 1, max_wait_ms: 100, ..request };
    wait_for("a fetch returns records or an error", async || {
        let data = only_partition(client.call(18, &request).await);
        let is_loading = data.error_code == ErrorCode::ReplicaNotAvailable;
        (has_records(&data) || !(data.error_code.is_none() || is_loading)).then_some(data)
    })
    .await
}

async fn fetch(client: &mut Client, topic: &Topic, offset: i64) -> PartitionData {
    fetch_with(client, fetch_request(topic, &[(0, offset)])).await
}

fn has_records(data: &PartitionData) -> bool {
    data.records.as_ref().is_some_and(|records| !records.is_empty())
}

/// Consumes `offsets` as a client that retries, and compares the records with those of [`fill`].
async fn assert_readable(client: &mut Client, topic: &Topic, offsets: Range<i64>) {
    let mut next = offsets.start;
    while next < offsets.end {
        let data = wait_for(&format!("offset {next} of {} is read", topic.name), async || {
            Some(fetch(client, topic, next).await).filter(|data| !data.error_code.is_retriable())
        })
        .await;
        assert_eq!(data.error_code, ErrorCode::None, "at offset {next}");
        for record in values(data.records.as_ref()) {
            assert_eq!(record, (Offset(next), value_at(next)));
            next += 1;
        }
    }
}

/// The result of ListOffsets, once it is no error.
async fn offset(client: &mut Client, topic: &Topic, query: Timestamp) -> i64 {
    wait_for(&format!("ListOffsets {query} of {} succeeds", topic.name), async || {
        let found = client.list_offset(11, topic, query).await;
        found.error_code.is_none().then_some(found.offset.0)
    })
    .await
}

async fn wait_for_offset(client: &mut Client, topic: &Topic, query: Timestamp, expected: i64) {
    wait_for(&format!("ListOffsets {query} of {} is {expected}", topic.name), async || {
        (offset(client, topic, query).await == expected).then_some(())
    })
    .await;
}

/// The earliest, earliest local, latest tiered and earliest pending upload offsets.
async fn tier_offsets(client: &mut Client, topic: &Topic) -> Vec<i64> {
    let mut offsets = Vec::new();
    for query in [EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD] {
        offsets.push(offset(client, topic, query).await);
    }
    offsets
}

/// Sends DeleteRecords, and returns the low watermark.
async fn delete_records(
    client: &mut Client,
    topic: &Topic,
    before: i64,
    timeout_ms: i32,
) -> Result<i64, ErrorCode> {
    let partition =
        DeleteRecordsPartition { partition_index: PartitionIndex(0), offset: Offset(before) };
    let topics = vec![DeleteRecordsTopic { name: topic.name.clone(), partitions: vec![partition] }];
    let mut response = client.call(2, &DeleteRecordsRequest { topics, timeout_ms }).await;
    let deleted = response.topics.remove(0).partitions.remove(0);
    deleted.error_code.is_none().then_some(deleted.low_watermark.0).ok_or(deleted.error_code)
}

/// Gives the tasks time for a step that they must not take. A slow machine only weakens the check.
async fn let_tasks_run() {
    sleep(Duration::from_millis(300)).await;
}
