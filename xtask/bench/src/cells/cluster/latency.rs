//! Produce latency with acks=all under light load.

use super::start;
use crate::bench::{Bench, Setup, Side, TOPIC};
use crate::cell::{Cell, CellResults};
use crate::load::{Latencies, paced};
use crate::measure::{Measure, Quantity};
use crate::prepared::Shape;
use crate::schedule::Schedule;
use anyhow::{Context, Result};
use protocol::TopicName;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const PER_SECOND: u64 = 1_000;
const QUANTILES: [f64; 3] = [0.5, 0.99, 0.999];

const CLUSTER_LATENCY: [Quantity; 3] =
    [Quantity::new("p50", "ms"), Quantity::new("p99", "ms"), Quantity::new("p99.9", "ms")];
const SINGLE_NODE_LATENCY: [Quantity; 3] = [
    Quantity::new("p50 of a single node", "ms"),
    Quantity::new("p99 of a single node", "ms"),
    Quantity::new("p99.9 of a single node", "ms"),
];

/// The time allowed for connecting before the first record is due.
const START_DELAY: Duration = Duration::from_millis(100);

pub(super) fn cells() -> Vec<Cell> {
    vec![Cell::new("3 replicas, acks=all, 1000 records/s of 1 KB", ack_latency)]
}

fn ack_latency(bench: &Bench) -> Result<CellResults> {
    let replicated = bench.alternate(&CLUSTER_LATENCY, |side| {
        let cluster = start(bench, side, 1)?;
        let leaders = cluster.leaders(&TopicName::from(TOPIC), 0..1)?;
        let (&leader, _) = leaders.first_key_value().context("the partition has no leader")?;
        produce(bench, leader)
    })?;
    let single_node = bench.alternate(&SINGLE_NODE_LATENCY, |side: Side| {
        produce(bench, bench.start(side, Setup::partitions(1))?.address)
    })?;
    let measures: Vec<Measure> =
        replicated.measures.into_iter().chain(single_node.measures).collect();
    Ok(measures.into())
}

fn produce(bench: &Bench, leader: SocketAddr) -> Result<[f64; 3]> {
    let shape = Shape { partitions: 0..1, batch_bytes: 0, acks: -1, ..Shape::default() };
    let duration = Duration::from_secs(if bench.quick { 1 } else { 4 });
    let schedule = Schedule::steady(PER_SECOND, duration);
    let phases = paced(leader, shape.requests(), &schedule, Instant::now() + START_DELAY)?;
    let latencies: &Latencies = phases.first().context("the schedule has no requests")?;
    Ok(QUANTILES.map(|quantile| latencies.milliseconds(quantile)))
}
