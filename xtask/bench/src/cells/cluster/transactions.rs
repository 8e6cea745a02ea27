//! Transactional producers in both protocols: the rate and commit latency of small transactions,
//! and the throughput that a stream loses by committing.

use super::{start, wait_for_transaction_log};
use crate::bench::{Bench, Side, TOPIC};
use crate::cell::Cell;
use crate::cluster::{Cluster, NODES};
use crate::load::Latencies;
use crate::measure::{Aim, Quantity};
use crate::payload::Payload;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use client::{
    ClusterOptions, Env, Producer, ProducerOptions, ProducerRecord, TransactionOptions,
    TransactionalProducer,
};
use protocol::{PartitionIndex, TopicName, TransactionProtocol};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

const PARTITIONS: i32 = 6;
const RECORD_BYTES: u16 = 1000;

const PROTOCOLS: [(u8, TransactionProtocol); 2] =
    [(1, TransactionProtocol::V1), (2, TransactionProtocol::V2)];

/// The time from the start of a stream's commit to the start of the next.
const COMMIT_INTERVAL: Duration = Duration::from_millis(100);

const STREAM_BATCH_BYTES: usize = 256 << 10;

/// A commit first flushes the buffer. With the default size, that alone would take an interval.
const STREAM_BUFFER_BYTES: usize = 8 << 20;

const SMALL: [Quantity; 3] = [
    Quantity::new("transactions", "1/s"),
    Quantity::new("p50 of a commit", "ms"),
    Quantity::new("p99 of a commit", "ms"),
];

const STREAM: [Quantity; 5] = [
    Quantity::new("idempotent", "MB/s"),
    Quantity::new("protocol 1", "% of idempotent").aim(Aim::AtLeast(90.0)),
    Quantity::new("its commits", "1/s"),
    Quantity::new("protocol 2", "% of idempotent").aim(Aim::AtLeast(90.0)),
    Quantity::new("its commits", "1/s"),
];

pub(super) fn cells() -> Vec<Cell> {
    let mut cells = Vec::new();
    for (who, count) in [("1 producer", 1), ("100 producers", 100)] {
        for (number, protocol) in PROTOCOLS {
            let name = format!("transactions of one record, {who}, protocol {number}");
            cells.push(Cell::new(name, move |bench| {
                bench.repeat(&SMALL, bench.repeats, || small_transactions(bench, count, protocol))
            }));
        }
    }
    cells.push(Cell::new("a stream with a transaction every 100 ms", |bench| {
        bench.repeat(&STREAM, bench.repeats, || streams(bench))
    }));
    cells
}

fn small_transactions(
    bench: &Bench,
    count: usize,
    protocol: TransactionProtocol,
) -> Result<[f64; 3]> {
    let (nodes, runtime) = start_with_runtime(bench)?;
    let duration = Duration::from_secs(if bench.quick { 1 } else { 3 });
    runtime.block_on(async {
        let options = ProducerOptions { linger: Duration::ZERO, ..ProducerOptions::default() };
        let mut producers = Vec::new();
        for (number, record) in records().take(count).enumerate() {
            let mut producer = transactional(&nodes, number, protocol, options.clone()).await?;
            // The first transaction also opens the connections.
            commit_one(&mut producer, record.clone()).await?;
            producers.push((producer, record));
        }
        let started_at = Instant::now();
        let spawn = |(mut producer, record): (TransactionalProducer, ProducerRecord)| {
            tokio::spawn(async move {
                let mut latencies = Latencies::default();
                while started_at.elapsed() < duration {
                    latencies.record(commit_one(&mut producer, record.clone()).await?);
                }
                anyhow::Ok(latencies)
            })
        };
        let mut all = Latencies::default();
        for task in producers.into_iter().map(spawn).collect::<Vec<_>>() {
            all.add(&task.await.context("a producer panicked")??);
        }
        let per_second = all.count() as f64 / started_at.elapsed().as_secs_f64();
        Ok([per_second, all.milliseconds(0.5), all.milliseconds(0.99)])
    })
}

/// Runs a transaction of one record. Returns when its commit was requested.
async fn commit_one(
    producer: &mut TransactionalProducer,
    record: ProducerRecord,
) -> Result<Instant> {
    producer.begin()?;
    producer.send(record).await?;
    let requested_at = Instant::now();
    producer.commit().await?;
    Ok(requested_at)
}

fn streams(bench: &Bench) -> Result<[f64; 5]> {
    let (idempotent, _) = stream(bench, None)?;
    let (first, first_commits) = stream(bench, Some(TransactionProtocol::V1))?;
    let (second, second_commits) = stream(bench, Some(TransactionProtocol::V2))?;
    let percent = |throughput: f64| throughput / idempotent * 100.0;
    Ok([idempotent, percent(first), first_commits, percent(second), second_commits])
}

/// Writes at full speed to a new cluster, after a warm-up. Without a protocol, the producer is only
/// idempotent. Returns MB/s and commits per second.
fn stream(bench: &Bench, protocol: Option<TransactionProtocol>) -> Result<(f64, f64)> {
    let (nodes, runtime) = start_with_runtime(bench)?;
    let bytes = bench.gigabytes(1);
    let count = usize::try_from(bytes / u64::from(RECORD_BYTES))?;
    let options = ProducerOptions {
        batch_bytes: STREAM_BATCH_BYTES,
        buffer_bytes: STREAM_BUFFER_BYTES,
        ..ProducerOptions::default()
    };
    runtime.block_on(async {
        let mut writer = match protocol {
            None => Writer::Idempotent(Producer::new(connect(&nodes).await?, options)),
            Some(protocol) => {
                Writer::Transactional(transactional(&nodes, 0, protocol, options).await?)
            }
        };
        bench.pretouch_memory(bytes * u64::try_from(NODES)?)?;
        writer.write(count / 10).await?;
        let started_at = Instant::now();
        let commits = writer.write(count).await?;
        let seconds = started_at.elapsed().as_secs_f64();
        Ok((bytes as f64 / 1e6 / seconds, f64::from(commits) / seconds))
    })
}

enum Writer {
    Idempotent(Producer),
    Transactional(TransactionalProducer),
}

impl Writer {
    /// Writes `count` records, and waits until they are acknowledged or committed. Returns the
    /// number of commits.
    async fn write(&mut self, count: usize) -> Result<u32> {
        let mut records = records().take(count).peekable();
        let mut commits = 0;
        match self {
            Self::Idempotent(producer) => {
                let mut deliveries = Vec::with_capacity(count);
                for record in records {
                    deliveries.push(producer.queue(record).await?);
                }
                producer.flush().await;
                for delivery in deliveries {
                    delivery.delivery().await?;
                }
            }
            Self::Transactional(producer) => {
                let mut due = Instant::now() + COMMIT_INTERVAL;
                while records.peek().is_some() {
                    producer.begin()?;
                    for record in records.by_ref() {
                        // The commit fails if any record does.
                        drop(producer.queue(record).await?);
                        if Instant::now() >= due {
                            break;
                        }
                    }
                    due = Instant::now() + COMMIT_INTERVAL;
                    producer.commit().await?;
                    commits += 1;
                }
            }
        }
        Ok(commits)
    }
}

/// An endless sequence of records that go to the partitions in rotation.
fn records() -> impl Iterator<Item = ProducerRecord> {
    let topic = TopicName::from(TOPIC);
    let value = Payload::Noise.values(RECORD_BYTES.into()).next().map(Bytes::from);
    (0..PARTITIONS).cycle().map(move |partition| ProducerRecord {
        value: value.clone(),
        ..ProducerRecord::to(topic.clone()).with_partition(PartitionIndex(partition))
    })
}

fn start_with_runtime(bench: &Bench) -> Result<(Cluster, Runtime)> {
    let nodes = start(bench, Side::Ottla, PARTITIONS)?;
    wait_for_transaction_log(&nodes)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    Ok((nodes, runtime.context("building the runtime")?))
}

async fn connect(nodes: &Cluster) -> Result<client::Cluster> {
    Ok(client::Cluster::connect(Env::system(), nodes.endpoints(), ClusterOptions::default())
        .await?)
}

/// Initializes a producer that has its own connections, like a separate application.
async fn transactional(
    nodes: &Cluster,
    number: usize,
    protocol: TransactionProtocol,
    producer: ProducerOptions,
) -> Result<TransactionalProducer> {
    let mut options = TransactionOptions::new(format!("producer-{number}"));
    options.protocol_max = protocol;
    options.producer = producer;
    let producer = TransactionalProducer::init(connect(nodes).await?, options).await?;
    ensure!(producer.protocol() == protocol, "the cluster does not offer {protocol:?}");
    Ok(producer)
}
