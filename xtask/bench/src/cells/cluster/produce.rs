//! CPU cost and throughput of acks=all with three replicas.

use super::start;
use crate::bench::{Bench, Side};
use crate::cell::Cell;
use crate::cluster::{Cluster, NODES};
use crate::load::{DEPTH, Volume, join, saturate};
use crate::measure::{Aim, Quantity};
use crate::prepared::Shape;
use anyhow::Result;
use std::thread;
use std::time::{Duration, Instant};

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
    produce(&cluster, shape, bytes / 10)?;
    let before = cluster.cpu()?;
    let volume = produce(&cluster, shape, bytes)?;
    // Let the followers finish their remaining work.
    thread::sleep(Duration::from_millis(100));
    let used = cluster.cpu()? - before;
    Ok([volume.seconds_per_gigabyte(used), volume.megabytes_per_second()])
}

/// Produces to all leaders concurrently, in proportion to their partitions.
fn produce(cluster: &Cluster, shape: &Shape, bytes: u64) -> Result<Volume> {
    let leaders = cluster.leaders(&shape.topic, shape.partitions.clone())?;
    let connections = CONNECTIONS / leaders.len();
    let total: usize = leaders.values().map(Vec::len).sum();
    let started_at = Instant::now();
    let volumes = thread::scope(|scope| {
        let produce = |(address, partitions): (_, Vec<i32>)| {
            let requests = shape.requests_for(&partitions);
            let share = bytes * u64::try_from(partitions.len())? / u64::try_from(total)?;
            saturate(address, &requests, connections, DEPTH, share)
        };
        let spawn = |led| scope.spawn(move || produce(led));
        leaders.into_iter().map(spawn).collect::<Vec<_>>().into_iter().map(join).collect::<Vec<_>>()
    });
    let mut sum = Volume::default();
    for volume in volumes {
        let volume = volume?;
        sum.records += volume.records;
        sum.bytes += volume.bytes;
    }
    Ok(Volume { elapsed: started_at.elapsed(), ..sum })
}
