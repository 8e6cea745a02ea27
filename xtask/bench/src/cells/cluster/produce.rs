//! CPU cost and throughput of acks=all with three replicas.

use super::start;
use crate::bench::{Bench, Side};
use crate::cell::Cell;
use crate::cluster::NODES;
use crate::connection::Connection;
use crate::load::leaders::LeaderRequests;
use crate::measure::{Aim, Quantity};
use crate::prepared::Shape;
use anyhow::Result;
use std::thread;
use std::time::Duration;

const LARGE_BATCH_BYTES: usize = 1_000_000;
const SMALL_BATCH_BYTES: usize = 16_384;

/// Two connections per node.
const CONNECTIONS: usize = 6;

const SATURATION: [Quantity; 2] = [
    Quantity::new("CPU of the three", "s/GB").aim(Aim::TimesCeiling(1.5)),
    Quantity::new("throughput", "MB/s").aim(Aim::FractionOfCeiling(0.7)),
];

pub(super) fn cells() -> Vec<Cell> {
    let shape = |batch_bytes| Shape { batch_bytes, acks: -1, ..Shape::default() };
    vec![
        cell("3 replicas, acks=all, 1 KB, 6 partitions, 1 MB batches", shape(LARGE_BATCH_BYTES), 2),
        cell(
            "3 replicas, acks=all, 1 KB, 6 partitions, 16 KB batches",
            shape(SMALL_BATCH_BYTES),
            1,
        ),
    ]
}

fn cell(name: &str, shape: Shape, gigabytes: u64) -> Cell {
    Cell::new(name, move |bench| {
        let bytes = bench.gigabytes(gigabytes);
        bench.alternate(&SATURATION, |side| measure(bench, side, &shape, bytes))
    })
}

fn measure(bench: &Bench, side: Side, shape: &Shape, bytes: u64) -> Result<[f64; 2]> {
    let cluster = start(bench, side, shape.partitions.end)?;
    bench.pretouch_memory(bytes * u64::try_from(NODES)?)?;
    let leaders = cluster.leaders(&shape.topic, shape.partitions.clone())?;
    let requests = LeaderRequests::new(&leaders, shape);
    requests.saturate(&Connection::open, CONNECTIONS, bytes / 10)?;
    let before = cluster.cpu()?;
    let volume = requests.saturate(&Connection::open, CONNECTIONS, bytes)?;
    // Let the followers finish their remaining work.
    thread::sleep(Duration::from_millis(100));
    let used = cluster.cpu()? - before;
    Ok([volume.seconds_per_gigabyte(used), volume.megabytes_per_second()])
}
