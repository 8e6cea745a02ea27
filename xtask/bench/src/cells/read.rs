//! Fetch performance: from the page cache, and at the log's tail.

use crate::bench::{Bench, Setup, Side, TOPIC};
use crate::cell::{Cell, CellResults};
use crate::fetcher::Fetcher;
use crate::load::{self, DEPTH, Latencies, paced, read_all, saturate};
use crate::measure::Quantity;
use crate::prepared::Shape;
use crate::schedule::Schedule;
use crate::server::Server;
use anyhow::{Context, Result};
use std::thread;
use std::time::{Duration, Instant};

const PARTITIONS: i32 = 6;

const READ: [Quantity; 2] =
    [Quantity::new("broker CPU", "s/GB"), Quantity::new("throughput", "MB/s")];

const FAN_OUT: [Quantity; 2] =
    [Quantity::new("broker CPU", "s/GB delivered"), Quantity::new("p99 of a batch", "ms")];

/// 50 MB/s, in batches of 64 KB.
const TAIL_BATCH_BYTES: usize = 64_000;
const TAIL_BATCHES_PER_SECOND: u64 = 800;

pub(crate) fn cells() -> Vec<Cell> {
    let mut cells = vec![Cell::new("catch-up read, warm, 6 partitions", warm)];
    for consumers in [1, 3, 8] {
        let name = format!("tail at 50 MB/s, consumers: {consumers}");
        cells.push(Cell::new(name, move |bench| fan_out(bench, consumers)));
    }
    cells
}

fn warm(bench: &Bench) -> Result<CellResults> {
    let bytes = bench.gigabytes(2);
    bench.alternate(&READ, |side| {
        let server = start_filled(bench, side, bytes)?;
        let mut fetcher = Fetcher::open(server.address, TOPIC.into(), 0..PARTITIONS)?;
        let before = server.cpu()?;
        let volume = read_all(&mut fetcher)?;
        let used = server.cpu()? - before;
        Ok([volume.seconds_per_gigabyte(used), volume.megabytes_per_second()])
    })
}

/// One producer at a fixed rate, and consumers that each read every record.
fn fan_out(bench: &Bench, consumers: usize) -> Result<CellResults> {
    let shape = Shape { batch_bytes: TAIL_BATCH_BYTES, ..Shape::default() };
    let requests = shape.requests();
    let duration = Duration::from_secs(if bench.quick { 1 } else { 2 });
    let schedule = Schedule::steady(TAIL_BATCHES_PER_SECOND, duration);
    let records_per_batch =
        i64::try_from(requests[0].records).context("record count out of range")?;
    let batches = i64::try_from(schedule.requests()).context("request count out of range")?;
    bench.alternate(&FAN_OUT, |side| {
        let setup = Setup { keep_all: true, ..Setup::partitions(PARTITIONS) };
        let server = bench.start(side, setup)?;
        let starts_at = Instant::now() + Duration::from_millis(100);
        let consume = || -> Result<(u64, Latencies)> {
            let mut fetcher = Fetcher::open(server.address, TOPIC.into(), 0..PARTITIONS)?;
            let (mut bytes, mut latencies, mut seen) = (0, Latencies::default(), 0);
            while seen < batches {
                bytes += fetcher.poll(500)?.bytes;
                // Batches go to the partitions round-robin, so the count identifies the ones that
                // arrived.
                let batches_read = fetcher.position() / records_per_batch;
                for number in seen..batches_read {
                    let number = u64::try_from(number).context("negative batch number")?;
                    let (due, _) =
                        schedule.due(number).context("fetched a batch that was not sent")?;
                    latencies.record(starts_at + due);
                }
                seen = batches_read;
            }
            Ok((bytes, latencies))
        };
        let before = server.cpu()?;
        let delivered = thread::scope(|scope| {
            let consumers: Vec<_> = (0..consumers).map(|_| scope.spawn(consume)).collect();
            paced(server.address, requests.clone(), &schedule, starts_at)?;
            consumers.into_iter().map(load::join).collect::<Result<Vec<_>>>()
        })?;
        let used = server.cpu()? - before;
        let mut latencies = Latencies::default();
        delivered.iter().for_each(|(_, consumers)| latencies.add(consumers));
        let bytes: u64 = delivered.iter().map(|(bytes, _)| bytes).sum();
        Ok([used.as_secs_f64() / (bytes as f64 / 1e9), latencies.milliseconds(0.99)])
    })
}

/// Starts a broker with `bytes` of records in six partitions.
fn start_filled(bench: &Bench, side: Side, bytes: u64) -> Result<Server> {
    let setup = Setup { keep_all: true, ..Setup::partitions(PARTITIONS) };
    let server = bench.start(side, setup)?;
    bench.pretouch_memory(bytes)?;
    saturate(server.address, &Shape::default().requests(), 2, DEPTH, bytes)?;
    Ok(server)
}
