//! The time that a broker with an empty disk takes to rejoin every ISR, with and without tiering.
//!
//! The cluster has two nodes and two replicas, so that more data fits on the machine's disk. The
//! first node leads every partition, and is the only controller.

use super::log::{LARGE_BATCH_BYTES, Log, Tiers};
use super::store::Store;
use crate::bench::{Bench, Side};
use crate::cell::CellResults;
use crate::cluster::Cluster;
use crate::control;
use crate::load::{in_parallel, retry};
use crate::measure::{Aim, Measure, Quantity};
use crate::topics::{TopicLayout, wait_for_full_isr, wait_for_isr_without};
use anyhow::{Context, Result};
use protocol::BrokerId;
use std::time::Instant;

const LAYOUT: TopicLayout = TopicLayout { partitions: 1, replicas: 2 };
const REPLACED: BrokerId = BrokerId(2);
const TOPICS: u8 = 4;

/// The segments of each topic. The active one is full too, so 95 % of the bytes are tiered.
const SEGMENTS: u64 = 20;

/// The segments between two waits for the copy, which bound the disk space of a tiered topic.
const SEGMENTS_PER_STEP: u64 = 5;

const QUANTITIES: [Quantity; 3] = [
    Quantity::new("in every ISR after", "s").aim(Aim::TimesCeiling(0.1)),
    Quantity::new("the broker serves after", "s"),
    Quantity::new("copied from the leader", "MB"),
];

pub(super) fn run(bench: &Bench) -> Result<CellResults> {
    let mut measures = QUANTITIES.map(Measure::new);
    // A new disk receives all topics, so each side needs its own cluster.
    for (side, tiers) in [(Side::Ceiling, Tiers::Local), (Side::Ottla, Tiers::Remote)] {
        let store = Store::start(bench)?;
        let layout = store.layout(bench, LAYOUT.replicas.unsigned_abs());
        let cluster_id = layout.cluster_id.clone();
        let mut cluster = Cluster::start(layout, |_| ())?;
        let logs = fill(bench, &cluster, tiers).with_context(|| format!("{side:?}"))?;
        for _ in 0..bench.repeats {
            let values = replace(bench, &mut cluster, &cluster_id, &logs);
            let values = values.with_context(|| format!("{side:?}"))?;
            measures.iter_mut().zip(values).for_each(|(measure, value)| measure.add(side, value));
        }
    }
    Ok(measures.to_vec().into())
}

fn fill(bench: &Bench, cluster: &Cluster, tiers: Tiers) -> Result<Vec<Log>> {
    let segment_batches = if bench.quick { 4 } else { 30 };
    in_parallel(0..TOPICS, |number| {
        let name = format!("log-{number}");
        let log = Log::create(cluster, &name, tiers, LARGE_BATCH_BYTES, segment_batches)?;
        for _ in 0..SEGMENTS / SEGMENTS_PER_STEP {
            log.append(SEGMENTS_PER_STEP * segment_batches)?;
            log.wait_until_tiered()?;
        }
        Ok(log)
    })
}

/// Measures from the start of the process on its new disk.
fn replace(
    bench: &Bench,
    cluster: &mut Cluster,
    cluster_id: &str,
    logs: &[Log],
) -> Result<[f64; 3]> {
    let topics: Vec<_> = logs.iter().map(|log| log.shape.topic.clone()).collect();
    let bytes_on = |broker| logs.iter().map(|log| log.local_bytes(broker)).sum::<Result<u64>>();
    let mut connection = cluster.connect()?;
    cluster.node(REPLACED)?.replace_disk(cluster_id)?;
    wait_for_isr_without(&mut connection, &topics, LAYOUT, REPLACED)?;
    // Old segments are on a real leader's disk, and not in its page cache. It may remove a
    // directory during the walk.
    let leader = &cluster.nodes()[0];
    retry(|| control::evict(leader.directory()))?;
    bench.pretouch_memory(bytes_on(leader.address)?)?;

    let node = cluster.node(REPLACED)?;
    let started_at = Instant::now();
    node.restart()?;
    node.wait_until_ready(LAYOUT.replicas.unsigned_abs().into())?;
    let serving = started_at.elapsed();
    wait_for_full_isr(&mut connection, &topics, LAYOUT)?;
    let in_sync = started_at.elapsed();
    Ok([in_sync.as_secs_f64(), serving.as_secs_f64(), bytes_on(node.address)? as f64 / 1e6])
}
