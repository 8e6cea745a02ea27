//! The time of a leader change, and the brokers' memory, with many remote segments and with few.

use super::log::wait_for_earliest_offset;
use super::remote_log::{RemoteLog, SEGMENT_PARTS};
use super::store::{Store, settle};
use crate::bench::{Bench, Side, TOPIC};
use crate::cell::CellResults;
use crate::cluster::{Cluster, NODES};
use crate::connection::Connection;
use crate::fetcher::Fetcher;
use crate::load::{produce_once, retry};
use crate::measure::{Aim, Measure, Quantity};
use crate::prepared::Shape;
use crate::topics::{TopicLayout, elect_preferred_leaders, leaders, reassign, restore_topic};
use anyhow::{Context, Result, ensure};
use protocol::{BrokerId, TopicName};
use std::time::Instant;

const LAYOUT: TopicLayout = TopicLayout { partitions: 1, replicas: NODES };

/// The ceiling's segments fit in the manifest, without a page.
const SEGMENTS: [(Side, u32); 2] = [(Side::Ceiling, 100), (Side::Ottla, 100_000)];

/// The Java consumer's default for `fetch.max.wait.ms`.
const FETCH_WAIT_MS: i32 = 500;

const TIMES: [Quantity; 2] = [
    Quantity::new("the first remote record after", "s").aim(Aim::AtMost(1.0)),
    Quantity::new("ListOffsets(earliest) after", "s"),
];

const MEMORY: [Quantity; 3] = [
    Quantity::new("resident memory of all nodes, without the topic", "MiB"),
    Quantity::new("the same before the leader changes", "MiB"),
    Quantity::new("the same after them", "MiB"),
];

pub(super) fn run(bench: &Bench) -> Result<CellResults> {
    let (mut times, mut memory) = (TIMES.map(Measure::new), MEMORY.map(Measure::new));
    let topic = TopicName::from(TOPIC);
    for (side, segments) in SEGMENTS {
        let store = Store::start(bench)?;
        let log = RemoteLog::build(&topic, segments, SEGMENT_PARTS)?;
        store.upload(&log.objects)?;
        let mut cluster = Cluster::start(store.layout(bench, NODES.unsigned_abs()), |_| ())?;
        memory[0].add(side, resident_mebibytes(&cluster)?);
        let mut replicas = restore(&mut cluster, &topic, &log)?;
        memory[1].add(side, resident_mebibytes(&cluster)?);
        // Each node takes over at most once, so its chunk cache is empty.
        for _ in 0..bench.repeats.min(replicas.len()) {
            settle();
            replicas.rotate_left(1);
            let values = change_leader(&mut cluster, &topic, &replicas);
            let values = values.with_context(|| format!("{segments} segments"))?;
            times.iter_mut().zip(values).for_each(|(measure, value)| measure.add(side, value));
        }
        settle();
        memory[2].add(side, resident_mebibytes(&cluster)?);
    }
    Ok(times.into_iter().chain(memory).collect::<Vec<_>>().into())
}

/// Creates the topic from the bucket, and appends a record. Returns the replicas, leader first.
fn restore(cluster: &mut Cluster, topic: &TopicName, log: &RemoteLog) -> Result<Vec<BrokerId>> {
    let mut connection = cluster.connect()?;
    restore_topic(&mut connection, topic, LAYOUT, log.source())?;
    let (_, leader) = leaders(&mut connection, topic)?.pop().context("the topic has no leader")?;
    let mut connection = Connection::open(cluster.node(leader)?.address)?;
    let shape = Shape { topic: topic.clone(), batch_bytes: 0, acks: -1, ..Shape::default() };
    let mut requests = shape.requests_for(&[0]);
    retry(|| produce_once(&mut connection, &mut requests[0]))?;
    let mut replicas: Vec<_> = cluster.addresses().into_iter().map(|(id, _)| id).collect();
    replicas.sort_by_key(|id| *id != leader);
    Ok(replicas)
}

/// Makes the first of `replicas` the leader, and reads from it as a new consumer does.
fn change_leader(
    cluster: &mut Cluster,
    topic: &TopicName,
    replicas: &[BrokerId],
) -> Result<[f64; 2]> {
    let mut connection = Connection::open(cluster.node(replicas[0])?.address)?;
    let started_at = Instant::now();
    reassign(&mut connection, topic, replicas.to_vec())?;
    elect_preferred_leaders(&mut connection, std::slice::from_ref(topic), LAYOUT)?;
    wait_for_earliest_offset(&mut connection, topic)?;
    let listed = started_at.elapsed();
    let mut fetcher = Fetcher::over(connection, topic.clone(), [0]);
    retry(|| {
        ensure!(fetcher.poll(FETCH_WAIT_MS)?.records > 0, "the fetch returned no records");
        Ok(())
    })?;
    Ok([started_at.elapsed().as_secs_f64(), listed.as_secs_f64()])
}

fn resident_mebibytes(cluster: &Cluster) -> Result<f64> {
    let nodes = cluster.nodes().iter().map(|node| Ok(node.memory()?.resident));
    Ok(nodes.sum::<Result<u64>>()? as f64 / f64::from(1 << 20))
}
