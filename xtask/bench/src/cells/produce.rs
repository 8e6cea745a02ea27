//! Produce throughput and CPU cost of a single broker.

use crate::bench::{Bench, Setup, Side};
use crate::cell::{Cell, CellResults};
use crate::load::{DEPTH, one_by_one, saturate};
use crate::measure::{Aim, Quantity};
use crate::payload::Payload;
use crate::prepared::Shape;
use anyhow::Result;
use protocol::records::Compression;
use std::time::Duration;

const CONNECTIONS: usize = 2;

/// The default batch sizes of librdkafka (1 MB) and Java (16 KB), both below `message.max.bytes`.
const LARGE_BATCH_BYTES: usize = 1_000_000;
const SMALL_BATCH_BYTES: usize = 16_384;

/// The Java producer sends one batch per ready partition, up to 1 MB per request.
const JAVA_BATCHES_PER_REQUEST: usize = 50;

pub(super) const SATURATION: [Quantity; 2] = [
    Quantity::new("broker CPU", "s/GB").aim(Aim::TimesCeiling(1.5)),
    Quantity::new("throughput", "MB/s").aim(Aim::FractionOfCeiling(0.7)),
];

const SYNCED: [Quantity; 3] = [
    Quantity::new("records acknowledged", "1/s"),
    Quantity::new("p50", "ms"),
    Quantity::new("p99", "ms"),
];

pub(crate) fn cells() -> Vec<Cell> {
    let kilobyte = Shape::default();
    let small = Shape { batch_bytes: SMALL_BATCH_BYTES, ..kilobyte.clone() };
    let with_partitions = |partitions| Shape {
        partitions: 0..partitions,
        batches_per_request: JAVA_BATCHES_PER_REQUEST,
        ..small.clone()
    };
    let lz4 = Shape { payload: Payload::Json, compression: Compression::Lz4, ..kilobyte.clone() };
    vec![
        saturation_cell("produce 1 KB, 6 partitions, 1 MB batches", &kilobyte, 2),
        saturation_cell("produce 1 KB, 6 partitions, 16 KB batches", &small, 1),
        saturation_cell(
            "produce 100 B, 6 partitions, 1 MB batches",
            &Shape { record_bytes: 100, ..kilobyte.clone() },
            1,
        ),
        saturation_cell("produce 1 KB, 100 partitions, 16 KB batches", &with_partitions(100), 1),
        saturation_cell("produce 1 KB, 1000 partitions, 16 KB batches", &with_partitions(1000), 1),
        saturation_cell("produce 1 KB JSON, lz4 (GB before it)", &lz4, 4),
        Cell::new(
            "produce 1 KB, acks=all, flush.messages=1, 32 producers of one record",
            synced(32, kilobyte),
        ),
    ]
}

fn saturation_cell(name: &str, shape: &Shape, gigabytes: u64) -> Cell {
    let shape = shape.clone();
    // `Shape` fills each batch up to `batch_bytes`.
    assert!(shape.batch_bytes <= LARGE_BATCH_BYTES, "batch exceeds the default message.max.bytes");
    Cell::new(name, move |bench| {
        let bytes = bench.gigabytes(gigabytes);
        bench.alternate(&SATURATION, |side| {
            // Rebuild the batches for each run: brokers inspect the records of compressed batches
            // with old timestamps.
            let requests = shape.requests();
            let server = bench.start(side, Setup::partitions(shape.partitions.end))?;
            bench.pretouch_memory(bytes)?;
            saturate(server.address, &requests, CONNECTIONS, DEPTH, bytes / 10)?;
            let before = server.cpu()?;
            let volume = saturate(server.address, &requests, CONNECTIONS, DEPTH, bytes)?;
            let used = server.cpu()? - before;
            Ok([volume.seconds_per_gigabyte(used), volume.megabytes_per_second()])
        })
    })
}

/// Each producer waits for its record to be synced before it sends the next.
fn synced(producers: usize, shape: Shape) -> impl Fn(&Bench) -> Result<CellResults> {
    move |bench| {
        let requests = Shape { batch_bytes: 0, acks: -1, ..shape.clone() }.requests();
        let duration = Duration::from_millis(if bench.quick { 500 } else { 2000 });
        bench.alternate(&SYNCED, |side: Side| {
            let setup = Setup { sync: true, ..Setup::partitions(shape.partitions.end) };
            let server = bench.start(side, setup)?;
            let latencies = one_by_one(server.address, &requests, producers, duration)?;
            Ok([
                latencies.count() as f64 / duration.as_secs_f64(),
                latencies.milliseconds(0.5),
                latencies.milliseconds(0.99),
            ])
        })
    }
}
