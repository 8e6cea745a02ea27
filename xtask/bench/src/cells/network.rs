//! Cells whose brokers are limited by their links: a cluster grows from three brokers to six, and
//! the controller balances it under a throttle.
//!
//! The links are slow, so that the bandwidth and not the CPU of one small machine is the limit.

mod nodes;

use crate::bench::{Bench, TOPIC};
use crate::cell::Cell;
use crate::load::Latencies;
use crate::measure::{Aim, Quantity};
use crate::payload::Payload;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use client::{
    Admin, Cluster, ClusterOptions, Env, NewTopic, Producer, ProducerOptions, ProducerRecord,
};
use nodes::Nodes;
use protocol::{BrokerId, PartitionIndex, TopicName};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};

/// The bandwidth of a broker's link in each direction.
const LINK_BYTES_PER_SECOND: u64 = 2_000_000;
const THROTTLE_BYTES_PER_SECOND: u64 = LINK_BYTES_PER_SECOND / 4;

const BROKERS_BEFORE: u8 = 3;
const BROKERS_AFTER: u8 = 6;
const PARTITIONS: u8 = 24;
const REPLICAS: u8 = 3;

const RECORD_BYTES: u16 = 4000;

/// The unacknowledged records of each partition at full speed.
const RECORDS_IN_FLIGHT: usize = 4;

/// The pause between the records of the paced load, which takes a fifth of a link.
const RECORD_INTERVAL: Duration = Duration::from_millis(10);

/// The start of a load at full speed that is not measured.
const WARM_UP: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(300);

const SCALE_OUT: [Quantity; 9] = [
    Quantity::new("throughput of 3 brokers", "MB/s"),
    Quantity::new("throughput of 6 brokers", "MB/s"),
    Quantity::new("throughput of 6 over 3", "times").aim(Aim::AtLeast(1.8)),
    Quantity::new("p50 before the move", "ms"),
    Quantity::new("p50 during the move", "ms"),
    Quantity::new("p99 before the move", "ms"),
    Quantity::new("p99 during the move", "ms"),
    Quantity::new("p99 during over before", "times").aim(Aim::AtMost(2.0)),
    Quantity::new("time of the move", "s"),
];

pub(super) fn cells() -> Vec<Cell> {
    vec![Cell::new("3 to 6 brokers with automatic balancing, links of 2 MB/s", |bench| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.context("building the runtime")?;
        bench.repeat(&SCALE_OUT, 1, || runtime.block_on(Box::pin(scale_out(bench))))
    })]
}

fn settings() -> Vec<String> {
    vec![
        "min.insync.replicas=2".to_owned(),
        format!("ottla.reassignment.throttle.bytes.per.second={THROTTLE_BYTES_PER_SECOND}"),
        "ottla.balancer.enable=true".to_owned(),
        "ottla.balancer.settle.ms=2000".to_owned(),
    ]
}

async fn scale_out(bench: &Bench) -> Result<[f64; 9]> {
    let duration = Duration::from_secs(if bench.quick { 5 } else { 15 });
    let directory = bench.cluster_directory();
    let mut nodes = Nodes::start(&bench.ottla, &directory, LINK_BYTES_PER_SECOND, settings())?;
    nodes.grow_to(BROKERS_BEFORE)?;
    let connect = || Cluster::connect(Env::system(), nodes.endpoints(), ClusterOptions::default());
    let admin = Admin::new(connect().await?);
    let options = ProducerOptions { linger: Duration::ZERO, ..ProducerOptions::default() };
    let producer = Arc::new(Producer::new(connect().await?, options));
    create_topic(&admin).await?;

    let throughput_before = saturate(&producer, duration).await?;
    let before = paced(&producer, async {
        sleep(2 * duration).await;
        Ok(())
    });
    let before = before.await?;

    nodes.grow_to(BROKERS_AFTER)?;
    wait_until("the balancer starts a move", async || is_moving(&admin).await).await?;
    let started_at = Instant::now();
    let during = paced(&producer, wait_until_balanced(&admin, BROKERS_AFTER)).await?;
    let move_time = started_at.elapsed();
    let throughput_after = saturate(&producer, duration).await?;

    let [p99_before, p99_during] = [before.milliseconds(0.99), during.milliseconds(0.99)];
    Ok([
        throughput_before,
        throughput_after,
        throughput_after / throughput_before,
        before.milliseconds(0.5),
        during.milliseconds(0.5),
        p99_before,
        p99_during,
        p99_during / p99_before,
        move_time.as_secs_f64(),
    ])
}

async fn create_topic(admin: &Admin) -> Result<()> {
    wait_until("all brokers are up", async || {
        Ok(admin.describe_cluster().await?.brokers.len() == usize::from(BROKERS_BEFORE))
    })
    .await?;
    let topic = NewTopic::new(TOPIC).partitions(i32::from(PARTITIONS));
    let topic = topic.replication_factor(i16::from(REPLICAS));
    for (_, created) in admin.create_topics(&[topic], false).await? {
        created?;
    }
    wait_until_balanced(admin, BROKERS_BEFORE).await
}

/// Whether a partition has more replicas than usual.
async fn is_moving(admin: &Admin) -> Result<bool> {
    let topic = admin.describe_topic(&TopicName::from(TOPIC)).await?;
    Ok(topic.partitions.values().any(|partition| partition.replicas.len() > usize::from(REPLICAS)))
}

/// Waits until each broker has its share of the replicas and of the leaders.
async fn wait_until_balanced(admin: &Admin, brokers: u8) -> Result<()> {
    let share = (PARTITIONS * REPLICAS / brokers, PARTITIONS / brokers);
    wait_until("the cluster is balanced", async || {
        let topic = admin.describe_topic(&TopicName::from(TOPIC)).await?;
        let mut counts: BTreeMap<BrokerId, (u8, u8)> = BTreeMap::new();
        for partition in topic.partitions.values() {
            for replica in &partition.replicas {
                let (replicas, leaders) = counts.entry(*replica).or_default();
                *replicas += 1;
                *leaders += u8::from(partition.leader == Some(*replica));
            }
        }
        Ok(counts.values().all(|count| *count == share))
    })
    .await
}

async fn wait_until(event: &str, mut is_done: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    while !is_done().await? {
        ensure!(Instant::now() < deadline, "timed out waiting until {event}");
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// One record for each partition.
fn records() -> Vec<ProducerRecord> {
    let values = Payload::Noise.values(RECORD_BYTES.into()).map(Bytes::from);
    let record = |(index, value): (u8, Bytes)| {
        ProducerRecord::new(TOPIC, value).with_partition(PartitionIndex(index.into()))
    };
    (0..PARTITIONS).zip(values).map(record).collect()
}

/// Produces to all partitions at full speed. Returns the acknowledged MB/s.
async fn saturate(producer: &Arc<Producer>, duration: Duration) -> Result<f64> {
    let from = Instant::now() + WARM_UP;
    let until = from + duration;
    let mut loops = JoinSet::new();
    for record in records().iter().flat_map(|record| std::iter::repeat_n(record, RECORDS_IN_FLIGHT))
    {
        let (producer, record) = (Arc::clone(producer), record.clone());
        loops.spawn(async move {
            let mut acknowledged = 0_u32;
            while Instant::now() < until {
                producer.send(record.clone()).await?;
                acknowledged += u32::from((from..until).contains(&Instant::now()));
            }
            anyhow::Ok(acknowledged)
        });
    }
    let acknowledged = loops.join_all().await.into_iter().sum::<Result<u32>>()?;
    Ok(f64::from(acknowledged) * f64::from(RECORD_BYTES) / 1e6 / duration.as_secs_f64())
}

/// Produces at a fixed rate until `end` completes. Returns the latencies from each due time.
async fn paced(
    producer: &Arc<Producer>,
    end: impl Future<Output = Result<()>>,
) -> Result<Latencies> {
    let (mut latencies, mut sends, mut end) = (Latencies::default(), JoinSet::new(), pin!(end));
    let (records, mut sent, mut due) = (records(), 0, Instant::now());
    loop {
        tokio::select! {
            biased;
            Some(result) = sends.join_next() => latencies.record(result??),
            ended = &mut end => break ended?,
            () = sleep_until(due.into()) => {
                let (producer, record) = (Arc::clone(producer), records[sent % records.len()].clone());
                sends.spawn(async move { producer.send(record).await.map(|_| due) });
                (sent, due) = (sent + 1, due + RECORD_INTERVAL);
            }
        }
    }
    while let Some(result) = sends.join_next().await {
        latencies.record(result??);
    }
    Ok(latencies)
}
