//! The cells that run on Apache Kafka or on a baseline build too. Cells of one topology are
//! adjacent, so that they share their clusters and Kafka's warm-up.

mod cold;
mod consume;
mod durable;
mod produce;
pub(super) mod requests;
mod share;
mod sustained;

use crate::bench::{Bench, Side};
use crate::cell::{Cell, CellResults};
use crate::comparison::meter::Usage;
use crate::comparison::target::Topology::{self, Cluster, SingleNode, TlsNode};
use crate::comparison::{Comparison, Sample, Sides};
use crate::load::Volume;
use crate::measure::{Aim, Quantity};
use anyhow::{Context, Result};
use protocol::records::Compression;
use std::path::PathBuf;

const PARTITIONS: i32 = 6;
const RECORD_BYTES: u64 = 1000;

/// The default batch sizes of franz-go and librdkafka, and of Java.
const LARGE_BATCH_BYTES: usize = 1_000_000;
const SMALL_BATCH_BYTES: usize = 16_384;

/// The load generator of a cell.
#[derive(Debug, Clone, Copy)]
enum Client {
    /// Sends requests that are encoded once, and reads only batch headers.
    BuiltIn,
    FranzGo,
}

pub(super) fn cells() -> Vec<Cell> {
    use Client::{BuiltIn, FranzGo};
    let produce = |name: &str, comparison: Comparison, client, batch_bytes, compression| {
        comparison.cell(name, move |bench, _| {
            produce::workload(bench, client, batch_bytes, compression, PARTITIONS, &[])
        })
    };
    let plain = |name, times, client, batch_bytes| {
        let comparison = bulk(Cluster, Sides::All, better_than_kafka(times));
        produce(name, comparison, client, batch_bytes, Compression::None)
    };
    let compressed = |name, compression| {
        // The stub does not validate the records of compressed batches.
        let comparison = bulk(SingleNode, Sides::WithoutStub, Aim::None);
        produce(name, comparison, BuiltIn, LARGE_BATCH_BYTES, compression)
    };
    let consume = |name: &str, comparison: Comparison, client| {
        comparison.cell(name, move |bench, target| consume::workload(bench, target, client))
    };
    let cached = |topology, times| bulk(topology, Sides::All, better_than_kafka(times));
    let tls = || bulk(TlsNode, Sides::WithoutStub, Aim::None);
    vec![
        // The most requests per second come first, because they warm a JVM up the fastest.
        plain("produce, 16 KB batches", 10.0, BuiltIn, SMALL_BATCH_BYTES),
        plain("produce, 1 MB batches", 4.0, BuiltIn, LARGE_BATCH_BYTES),
        requests::single_records_cell(),
        consume("consume from the page cache", cached(Cluster, 3.0), BuiltIn),
        with_go(plain("franz-go: produce, 16 KB batches", 10.0, FranzGo, SMALL_BATCH_BYTES)),
        with_go(plain("franz-go: produce, 1 MB batches", 4.0, FranzGo, LARGE_BATCH_BYTES)),
        with_go(consume("franz-go: consume from the page cache", cached(Cluster, 3.0), FranzGo)),
        // These come late, because they leave internal topics of 50 partitions behind.
        requests::commits_cell(),
        with_go(requests::transactions_cell()),
        with_go(share::drain_cell(50, share::Mode::RecordByRecord)),
        with_go(share::drain_cell(1, share::Mode::RecordByRecord)),
        with_go(share::drain_cell(50, share::Mode::Batches)),
        with_go(share::drain_cell(1, share::Mode::Batches)),
        durable::records_cell(PARTITIONS),
        durable::records_cell(500),
        with_go(durable::batches_cell()),
        durable::records_cell(5000),
        sustained::cell(),
        with_go(share::failover_cell()),
        consume("single node: consume from the page cache", cached(SingleNode, 1.5), BuiltIn),
        compressed("single node: produce, validated lz4 batches", Compression::Lz4),
        cold::cell(),
        produce(
            "TLS, single node: produce, 1 MB batches",
            tls(),
            BuiltIn,
            LARGE_BATCH_BYTES,
            Compression::None,
        ),
        consume("TLS, single node: consume from the page cache", tls(), BuiltIn),
    ]
}

fn better_than_kafka(times: f64) -> Aim {
    Aim::TimesBetterThan(Side::Kafka, times)
}

/// A comparison of CPU per gigabyte and of throughput.
fn bulk(topology: Topology, sides: Sides, aim: Aim) -> Comparison {
    let quantities = [Quantity::new("CPU", "s/GB").aim(aim), Quantity::rate("throughput", "MB/s")];
    Comparison::new(topology, sides, &quantities)
}

/// A turn of [`bulk`], which moved `records`.
fn bulk_sample(records: u64, usage: Usage) -> Sample {
    let volume = Volume { records, bytes: records * RECORD_BYTES, elapsed: usage.elapsed };
    Sample::new([volume.seconds_per_gigabyte(usage.brokers), volume.megabytes_per_second()], usage)
}

/// Makes a cell measure nothing, instead of failing, if the franz-go program was not built.
fn with_go(Cell { name, run }: Cell) -> Cell {
    let notes = vec![format!("{name}: not measured, because Go is missing.")];
    Cell::new(name, move |bench| match bench.franz_go {
        Some(_) => run(bench),
        None => Ok(CellResults { notes: notes.clone(), ..CellResults::default() }),
    })
}

impl Client {
    /// The program that generates the load, unless that is this one.
    fn program(self, bench: &Bench) -> Result<Option<PathBuf>> {
        match self {
            Self::BuiltIn => Ok(None),
            Self::FranzGo => franz_go_program(bench).map(Some),
        }
    }
}

fn franz_go_program(bench: &Bench) -> Result<PathBuf> {
    bench.franz_go.clone().context("the franz-go program was not built")
}
