//! Tenants whose large requests and responses cross slow links, and so stay in the broker's memory.

use super::{ONE_PARTITION, scaled};
use crate::bench::Bench;
use crate::comparison::neighbours::Load;
use crate::comparison::target::{Target, Topic};
use crate::connection::Connection;
use crate::fetcher::Fetcher;
use crate::load::in_parallel;
use crate::load::leaders::LeaderRequests;
use crate::measure::{Quantity, Rank};
use crate::prepared::{Shape, check_response};
use crate::topics::{self, TopicLayout};
use anyhow::{Context, Result};
use std::io::{self, Read, Write};
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

const THROUGHPUT: Quantity = Quantity::rate("the tenant's MB/s", Rank::Detail);

const LARGE_RECORD_BYTES: usize = 16_000_000;
const LARGE_RECORD_CONFIG: (&str, &str) = ("max.message.bytes", "17000000");

/// A response with the default limits has about 1 MB of each partition.
const BACKLOG_LAYOUT: TopicLayout = TopicLayout { partitions: 8, replicas: 1 };
const BACKLOG_BATCH_BYTES: usize = 100_000;
const BACKLOG_BATCHES: usize = 12;

/// `Topic::create` has written offset 0.
const FIRST_OFFSET: i64 = 1;
const FETCH_WAIT_MS: i32 = 500;

/// A client transfers one chunk, and then pauses.
const CHUNKS_PER_SECOND: u32 = 20;

/// Clients with the same speed.
#[derive(Debug, Clone, Copy)]
struct Clients {
    count: usize,
    bytes_per_second: usize,
}

pub(crate) fn fast_readers(bench: &Bench, target: &Target) -> Result<Load> {
    let topic = topic_with_large_record(target, "scans-fast")?;
    readers(bench, target, &topic, Clients { count: 24, bytes_per_second: 10_000_000 })
}

pub(crate) fn slow_readers(bench: &Bench, target: &Target) -> Result<Load> {
    let topic = topic_with_large_record(target, "scans-slow")?;
    readers(bench, target, &topic, Clients { count: 16, bytes_per_second: 500_000 })
}

pub(crate) fn backlog_readers(bench: &Bench, target: &Target) -> Result<Load> {
    let topic = Topic::create(&target.cluster, "backlog".into(), BACKLOG_LAYOUT, &[])?;
    let requests = LeaderRequests::new(&topic.leaders, &topic.shape(BACKLOG_BATCH_BYTES));
    (0..BACKLOG_BATCHES).try_for_each(|_| requests.send_each())?;

    readers(bench, target, &topic, Clients { count: 200, bytes_per_second: 80_000 })
}

pub(crate) fn slow_senders(bench: &Bench, target: &Target) -> Result<Load> {
    let topic = topic_with_large_record(target, "scans-sent")?;
    let request = large_record(&topic).requests().remove(0).bytes(0).to_vec();

    let clients = Clients { count: 16, bytes_per_second: 3_000_000 };
    load(bench, target, clients, move |connection, link| {
        link.transfer(request.len(), |range| connection.sender.write_all(&request[range]))?;
        if link.is_open() {
            let response = connection.receiver.next().context("waiting for an acknowledgement")?;
            check_response(response, 0)?;
        }
        Ok(())
    })
}

fn large_record(topic: &Topic) -> Shape {
    Shape { record_bytes: LARGE_RECORD_BYTES, ..topic.shape(0) }
}

fn topic_with_large_record(target: &Target, name: &str) -> Result<Topic> {
    let topic = Topic::create(&target.cluster, name.into(), ONE_PARTITION, &[LARGE_RECORD_CONFIG])?;
    LeaderRequests::new(&topic.leaders, &large_record(&topic)).send_each()?;
    Ok(topic)
}

/// Each client fetches the same records again and again.
fn readers(bench: &Bench, target: &Target, topic: &Topic, clients: Clients) -> Result<Load> {
    let mut fetcher = Fetcher::open(target.address(), topic.name.clone(), 0..topic.partitions)?;
    fetcher.seek(FIRST_OFFSET);
    let request = fetcher.encoded_request(FETCH_WAIT_MS);

    load(bench, target, clients, move |connection, link| {
        // The connection's receiver would read a whole response at once.
        let socket = &mut connection.sender;
        socket.write_all(&request).context("sending a fetch")?;
        let mut length = [0; 4];
        socket.read_exact(&mut length).context("waiting for a fetch response")?;

        let mut chunk = vec![0; link.chunk_bytes];
        let length = usize::try_from(u32::from_be_bytes(length))?;
        link.transfer(length, |range| socket.read_exact(&mut chunk[..range.len()]))
    })
}

/// Each client repeats `exchange` on its own connection, until the time is over.
fn load(
    bench: &Bench,
    target: &Target,
    clients: Clients,
    exchange: impl Fn(&mut Connection, &mut SlowLink) -> Result<()> + Sync + 'static,
) -> Result<Load> {
    let connect = |_| topics::accepted_connection(target.address());
    let connections: Vec<_> =
        (0..scaled(bench, clients.count)).map(connect).collect::<Result<_>>()?;
    let chunk_bytes = clients.bytes_per_second / usize::try_from(CHUNKS_PER_SECOND)?;

    Ok(Box::new(move |duration: Duration| {
        let started_at = Instant::now();
        // A client closes its connection when it ends, so the broker can serve those that wait.
        let transferred = in_parallel(connections, |mut connection| {
            let mut link = SlowLink { chunk_bytes, closes_at: started_at + duration, bytes: 0 };
            while link.is_open() {
                exchange(&mut connection, &mut link)?;
            }
            Ok(link.bytes)
        })?;

        let megabytes = transferred.iter().sum::<usize>() as f64 / 1e6;
        Ok(vec![(THROUGHPUT, megabytes / duration.as_secs_f64())])
    }))
}

/// Limits the speed of one client.
#[derive(Debug)]
struct SlowLink {
    chunk_bytes: usize,
    closes_at: Instant,
    /// The total of all transfers.
    bytes: usize,
}

impl SlowLink {
    fn is_open(&self) -> bool {
        Instant::now() < self.closes_at
    }

    /// Calls `move_chunk` with each chunk's range in a message. It stops early if the link closes.
    fn transfer(
        &mut self,
        length: usize,
        mut move_chunk: impl FnMut(Range<usize>) -> io::Result<()>,
    ) -> Result<()> {
        let mut start = 0;
        while start < length && self.is_open() {
            let end = length.min(start + self.chunk_bytes);
            move_chunk(start..end).context("transferring a large message")?;

            self.bytes += end - start;
            start = end;
            thread::sleep(Duration::from_secs(1) / CHUNKS_PER_SECOND);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::SlowLink;
    use std::time::{Duration, Instant};

    fn chunks(open_for: Duration) -> Vec<std::ops::Range<usize>> {
        let mut link = SlowLink { chunk_bytes: 4, closes_at: Instant::now() + open_for, bytes: 0 };
        let mut chunks = Vec::new();
        link.transfer(6, |range| {
            chunks.push(range);
            Ok(())
        })
        .unwrap();
        chunks
    }

    #[test]
    fn message_is_moved_in_chunks_while_the_link_is_open() {
        assert_eq!(chunks(Duration::from_secs(3600)), [0..4, 4..6]);
        assert!(chunks(Duration::ZERO).is_empty());
    }
}
