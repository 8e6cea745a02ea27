//! The kernel's socket buffers stay within their share of a small node's memory.
#![cfg(target_os = "linux")]

use std::time::Duration;

use protocol::CorrelationId;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

use crate::{
    client::{encode, fetch_request, frame},
    dynamic_keys::eventually,
    node::Host,
    operators::{http, open_admin_port},
    records::batch_of_size,
};

/// The share of a budget of 256 MiB.
const SHARE_BYTES: usize = 24 << 20;

const BATCH_BYTES: usize = 16_000;

async fn socket_bytes(admin_port: u16) -> usize {
    let page = http(admin_port, "GET /metrics HTTP/1.1\r\n\r\n").await;
    let sample = "ottla_memory_share_used_bytes{share=\"sockets\"} ";
    page.lines().find_map(|line| line.strip_prefix(sample)).unwrap().parse().unwrap()
}

#[tokio::test]
async fn stalled_consumers_stay_within_the_share_and_each_gets_records() {
    let mut host = Host::new(&["ottla.memory.bytes=268435456"]);
    let admin_port = open_admin_port(&mut host);
    let node = host.start().await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    for _ in 0..64 {
        client.append(&topic, batch_of_size(BATCH_BYTES)).await;
    }

    // Each consumer fetches 1 MiB, and reads only the response's length.
    let request = frame(&encode(13, CorrelationId(1), &fetch_request(&topic, &[(0, 0)])));
    let mut consumers = Vec::new();
    for _ in 0..100 {
        let address = ("127.0.0.1", node.host().broker_port());
        let mut consumer = TcpStream::connect(address).await.unwrap();
        consumer.write_all(&request).await.unwrap();
        let length = timeout(Duration::from_secs(30), consumer.read_u32()).await.unwrap().unwrap();
        assert!(length as usize > BATCH_BYTES, "consumer {} got no records", consumers.len());
        consumers.push(consumer);
    }

    // The node measures its sockets periodically.
    tokio::time::sleep(Duration::from_millis(400)).await;
    eventually("the buffers count", async || socket_bytes(admin_port).await > 256 << 10).await;
    let used = socket_bytes(admin_port).await;
    assert!(used < SHARE_BYTES, "{used}");

    drop(consumers);
    eventually("the buffers are free", async || socket_bytes(admin_port).await < 64 << 10).await;
}
