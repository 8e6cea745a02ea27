//! Fetches that are sent with `sendfile`, over real sockets and files.

use std::{fs, os::unix::fs::FileExt as _, path::Path};

use bytes::Bytes;
use protocol::{ErrorCode, api::fetch::FetchRequest};
use storage::disk::{Disk as _, Mode, OsDisk};

use crate::{
    client::{Client, Topic, fetch_request, only_partition, produce_request},
    node::{Host, TestNode, files},
    operators::{http, open_admin_port},
    records::batch_of_size,
};

const BATCH_BYTES: usize = 100_000;

struct Fixture {
    node: TestNode,
    admin_port: u16,
    client: Client,
    topic: Topic,
}

impl Fixture {
    /// Starts a node with a topic whose partitions have these numbers of batches.
    async fn start(settings: &[&str], batch_counts: &[usize]) -> Self {
        let mut host = Host::new(settings);
        let admin_port = open_admin_port(&mut host);
        let node = host.start().await;
        let mut client = node.connect().await;
        let topic = client.create_topic("t", batch_counts.len().try_into().unwrap(), &[]).await;
        let batch = batch_of_size(BATCH_BYTES);
        for (partition, count) in (0..).zip(batch_counts) {
            for _ in 0..*count {
                let request = produce_request(-1, &topic, &[(partition, batch.clone())]);
                let response = client.call(13, &request).await;
                assert_eq!(
                    response.responses[0].partition_responses[0].error_code,
                    ErrorCode::None
                );
            }
        }
        Self { node, admin_port, client, topic }
    }

    fn log_path(&self, partition: i32) -> std::path::PathBuf {
        files(&self.node.partition_dir("t", partition), ".log").remove(0)
    }

    fn log(&self, partition: i32) -> Bytes {
        fs::read(self.log_path(partition)).unwrap().into()
    }

    async fn zero_copy_bytes(&self) -> usize {
        let page = http(self.admin_port, "GET /metrics HTTP/1.1\r\n\r\n").await;
        let value =
            |line: &str| line.strip_prefix("ottla_fetch_zero_copy_bytes_total ")?.parse().ok();
        page.lines().find_map(value).unwrap()
    }
}

/// Whether the file is cached, and the kernel and the file system can tell.
fn is_cached(path: &Path) -> bool {
    let file = OsDisk.open(path, Mode::Read).unwrap();
    file.is_cached(&(0..file.len().unwrap())) == Some(true)
}

#[tokio::test]
async fn response_mixes_files_and_buffers_unless_every_read_is_verified() {
    for verifies in [false, true] {
        let setting = format!("ottla.fetch.verify.every.read={verifies}");
        let settings = [setting.as_str(), "ottla.fetch.zero.copy.min.bytes=150000"];
        let mut fixture = Fixture::start(&settings, &[3, 1, 0, 2]).await;
        let request = fetch_request(&fixture.topic, &[(0, 0), (1, 0), (2, 0), (3, 0)]);
        for version in [4, 18] {
            let response = fixture.client.call(version, &request).await;
            let partitions = &response.responses[0].partitions;
            for (index, partition) in [(0, 0), (1, 1), (3, 3)] {
                assert!(partitions[index].records == Some(fixture.log(partition)), "{partition}");
            }
        }
        let large = fixture.log(0).len() + fixture.log(3).len();
        let expected = if !verifies && is_cached(&fixture.log_path(0)) { 2 * large } else { 0 };
        assert_eq!(fixture.zero_copy_bytes().await, expected);
    }
}

#[tokio::test]
async fn batch_that_the_device_has_damaged_is_not_sent() {
    let mut fixture = Fixture::start(&[], &[3]).await;
    assert_eq!(fixture.client.fetch(&fixture.topic, 0).await.error_code, ErrorCode::None);
    let path = fixture.log_path(0);
    let file = fs::OpenOptions::new().write(true).open(&path).unwrap();
    file.write_all_at(b"damage", 250_000).unwrap();
    file.sync_all().unwrap();
    // The socket's references keep the pages cached until the kernel has freed its buffers.
    while is_cached(&path) {
        OsDisk.open(&path, Mode::Read).unwrap().evict().unwrap();
        fixture.client.assert_served().await;
    }

    // The first read finds the damage. Once that is recorded, the intact batches are served.
    assert_ne!(fixture.client.fetch(&fixture.topic, 0).await.error_code, ErrorCode::None);
    let again = fixture.client.fetch(&fixture.topic, 0).await;
    let intact_bytes = 2 * batch_of_size(BATCH_BYTES).len();
    assert!(again.records.unwrap_or_default().len() <= intact_bytes);
    assert_ne!(fixture.client.fetch(&fixture.topic, 2).await.error_code, ErrorCode::None);
}

#[tokio::test]
async fn stalled_response_survives_the_eviction_and_removal_of_its_file() {
    // More than the socket buffers hold.
    let mut fixture = Fixture::start(&[], &[160]).await;
    let (path, expected) = (fixture.log_path(0), fixture.log(0));
    let mut request = fetch_request(&fixture.topic, &[(0, 0)]);
    request.topics[0].partitions[0].partition_max_bytes = 50 << 20;
    let is_zero_copy = is_cached(&path);
    let id = fixture.client.send(18, &request).await;
    while is_zero_copy && fixture.zero_copy_bytes().await == 0 {}
    if is_zero_copy {
        let file = OsDisk.open(&path, Mode::Read).unwrap();
        file.sync_data().unwrap();
        file.evict().unwrap();
        fs::remove_file(&path).unwrap();
    }
    let response = fixture.client.receive::<FetchRequest>(18, id).await;
    assert!(response.responses[0].partitions[0].records == Some(expected));
}

#[tokio::test]
async fn cold_read_verifies_ahead_and_still_stops_at_damage() {
    let mut fixture = Fixture::start(&[], &[8]).await;
    let (path, log) = (fixture.log_path(0), fixture.log(0));
    let (fetch_bytes, is_zero_copy) = (log.len() / 4, is_cached(&path));
    let file = fs::OpenOptions::new().write(true).open(&path).unwrap();
    file.write_all_at(b"damage", log.len() as u64 - 1000).unwrap();
    file.sync_all().unwrap();
    while is_cached(&path) {
        OsDisk.open(&path, Mode::Read).unwrap().evict().unwrap();
    }
    for (fetch, expected) in (0..).zip(log.chunks(fetch_bytes)) {
        let mut request = fetch_request(&fixture.topic, &[(0, 2 * fetch)]);
        request.topics[0].partitions[0].partition_max_bytes = fetch_bytes.try_into().unwrap();
        let data = only_partition(fixture.client.call(18, &request).await);
        match fetch {
            3 => assert_ne!(data.error_code, ErrorCode::None),
            _ => assert!(data.records.as_deref() == Some(expected), "fetch {fetch}"),
        }
    }
    let expected = if is_zero_copy { 2 * fetch_bytes } else { 0 };
    assert_eq!(fixture.zero_copy_bytes().await, expected, "only the first fetch is copied");
}
