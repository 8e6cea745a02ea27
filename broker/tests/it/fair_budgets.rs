//! Slow clients with large batches stay within the memory budgets, and delay no client with small ones.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use protocol::{
    CorrelationId, Message as _, RequestHeader, Timestamp,
    api::{fetch::FetchRequest, metadata::MetadataRequest},
};

use crate::{
    client::{
        Client, Topic, encode, fetch_request, frame, header, only_partition, produce_request,
    },
    dynamic_keys::eventually,
    node::{Host, TestNode},
    operators::{http, open_admin_port},
    records::batch_of_size,
};

/// Requests and responses get 8 MiB each.
const BUDGET: &str = "ottla.memory.bytes=134217728";

/// More than either share, and than a socket's buffers.
const LARGE_BYTES: usize = 12_000_000;

const SLOW_CLIENTS: usize = 4;

struct Fixture {
    node: TestNode,
    admin_port: u16,
    client: Client,
    large: Topic,
    large_batch: Bytes,
    small: Topic,
}

impl Fixture {
    async fn start(settings: &[&str]) -> Self {
        let mut host = Host::new(settings);
        let admin_port = open_admin_port(&mut host);
        let node = host.start().await;
        let mut client = node.connect().await;
        let large = client.create_topic("large", 1, &[("max.message.bytes", "20000000")]).await;
        let small = client.create_topic("small", 1, &[]).await;
        Self { node, admin_port, client, large, large_batch: batch_of_size(LARGE_BYTES), small }
    }

    async fn used_bytes(&self, share: &str) -> usize {
        let page = http(self.admin_port, "GET /metrics HTTP/1.1\r\n\r\n").await;
        let sample = format!("ottla_memory_share_used_bytes{{share=\"{share}\"}} ");
        page.lines().find_map(|line| line.strip_prefix(sample.as_str())).unwrap().parse().unwrap()
    }
}

#[tokio::test]
async fn consumers_of_a_large_batch_take_turns_and_delay_no_small_one() {
    // With this key, no batch is sent from its file.
    let mut fixture = Fixture::start(&[BUDGET, "ottla.fetch.verify.every.read=true"]).await;
    let small_batch = batch_of_size(100_000);
    fixture.client.append(&fixture.large, fixture.large_batch.clone()).await;
    fixture.client.append(&fixture.small, small_batch.clone()).await;

    let mut slow = Vec::new();
    for _ in 0..SLOW_CLIENTS {
        let mut consumer = fixture.node.connect().await;
        slow.push((consumer.send(18, &fetch_request(&fixture.large, &[(0, 0)])).await, consumer));
    }
    let has_turn = async || fixture.used_bytes("responses").await >= LARGE_BYTES;
    eventually("a consumer has its turn", has_turn).await;

    let fetched = fixture.client.fetch(&fixture.small, 0).await;
    assert_eq!(fetched.records.unwrap().len(), small_batch.len());
    assert!(fixture.used_bytes("responses").await < 2 * LARGE_BYTES);

    let receiving = slow.iter_mut().map(|(id, consumer)| consumer.receive::<FetchRequest>(18, *id));
    for response in futures_util::future::join_all(receiving).await {
        assert_eq!(only_partition(response).records.unwrap().len(), fixture.large_batch.len());
    }
}

#[tokio::test]
async fn lookup_by_time_in_a_large_batch_gets_a_turn_and_returns_it() {
    let mut fixture = Fixture::start(&[BUDGET]).await;
    fixture.client.append(&fixture.large, fixture.large_batch.clone()).await;

    let found = fixture.client.list_offset(11, &fixture.large, Timestamp(0)).await;

    assert_eq!(found.offset.0, 0);
    assert_eq!(fixture.used_bytes("large_reads").await, 0);
}

#[tokio::test]
async fn partial_large_requests_delay_no_smaller_write() {
    let mut fixture = Fixture::start(&[BUDGET]).await;
    let request = produce_request(-1, &fixture.large, &[(0, fixture.large_batch.clone())]);
    let request = Bytes::from(frame(&encode(13, CorrelationId(1), &request)));

    // Each sender keeps its connection, and its last byte.
    let mut senders = Vec::new();
    for _ in 0..SLOW_CLIENTS {
        let (mut sender, partial) =
            (fixture.node.connect().await, request.slice(..request.len() - 1));
        senders.push(tokio::spawn(async move {
            sender.send_bytes(&partial).await;
            sender
        }));
    }
    let has_overdrawn = async || senders.iter().any(tokio::task::JoinHandle::is_finished);
    eventually("a sender has overdrawn the budget", has_overdrawn).await;

    for bytes in [16_000, 900_000] {
        fixture.client.append(&fixture.small, batch_of_size(bytes)).await;
    }
    assert!(!senders.iter().all(tokio::task::JoinHandle::is_finished), "the others still wait");
    senders.iter().for_each(tokio::task::JoinHandle::abort);
}

/// Opens a connection whose first request has this client id.
async fn connect_as(node: &TestNode, client_id: &str) -> Client {
    let id = CorrelationId(1);
    let client_id = Some(client_id.to_owned());
    let mut content = BytesMut::new();
    RequestHeader { client_id, ..header::<MetadataRequest>(13, id) }
        .write::<MetadataRequest>(&mut content);
    MetadataRequest::default().write(13, &mut content);

    let mut client = node.connect().await;
    client.send_frame(&content).await;
    client.receive::<MetadataRequest>(13, id).await;
    client
}

#[tokio::test]
async fn partial_requests_of_the_same_size_delay_no_follower() {
    // One request of about 40 kB takes more than half of the budget, and another all of its reserve.
    let memory = ["queued.max.request.bytes=65536", "socket.request.max.bytes=65536"];
    let fixture = Fixture::start(&memory).await;
    let partitions: Vec<_> = (0..1200).map(|partition| (partition, 0)).collect();
    let request = fetch_request(&fixture.small, &partitions);
    let whole = frame(&encode(18, CorrelationId(1), &request));

    let mut slow = Vec::new();
    for _ in 0..SLOW_CLIENTS {
        let mut sender = fixture.node.connect().await;
        sender.send_bytes(&whole[..whole.len() - 1]).await;
        slow.push(sender);
        let is_low = async || fixture.used_bytes("requests").await > 32_768;
        eventually("half of the budget is used", is_low).await;
    }

    let mut for_clients = connect_as(&fixture.node, "broker-2-registry").await;
    for_clients.send(18, &request).await;

    for client_id in ["broker-2-fetcher", "broker-2-txn-marker-sender"] {
        let response = connect_as(&fixture.node, client_id).await.call(18, &request).await;
        assert_eq!(response.responses[0].partitions.len(), partitions.len());
    }
    assert!(for_clients.is_silent_for(Duration::from_millis(50)).await, "other requests wait");
}
