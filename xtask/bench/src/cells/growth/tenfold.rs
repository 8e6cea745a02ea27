//! The same load on two clusters, of which one has ten times as much of something.

use crate::cell::Cell;
use crate::cells::compare::requests::{commits, single_records};
use crate::comparison::meter::{Generator, metered};
use crate::comparison::target::{Target, Topology};
use crate::comparison::{Comparison, Sample, Sides, Workload};
use crate::connection::Connection;
use crate::fetcher::Fetcher;
use crate::load::produce_once;
use crate::measure::{Aim, Quantity};
use anyhow::{Context, Result, ensure};
use std::time::Instant;

const QUANTITIES: [Quantity; 3] = [
    Quantity::new("CPU at the larger size", "µs each"),
    Quantity::new("CPU at the smaller size", "µs each"),
    Quantity::new("growth of the cost", "times").aim(Aim::AtMost(1.2)),
];

/// Both sizes have the same bytes. Ten times the data would measure the caches, and not the segments.
const LOG_BYTES: u64 = 1000 << 20;
const BATCH_BYTES: u16 = 16_384;

/// A prime step between the offsets of two reads, which is larger than any segment.
const OFFSET_STEP: u64 = 104_729;

/// Prepares a load at a size. The first value of its samples is the CPU time of an operation.
type Prepare = fn(&mut Target, u16) -> Result<Workload>;

pub(super) fn cells() -> Vec<Cell> {
    vec![
        cell("single records", "partitions", 100, Topology::Cluster, partitions),
        cell("an append and an old read", "segments", 100, Topology::SingleNode, segments),
        cell("offset commits", "groups", 1000, Topology::Cluster, |target, count| {
            commits(target, count.into())
        }),
        cell("single records", "connections", 500, Topology::SingleNode, connections),
    ]
}

fn cell(load: &str, noun: &str, usual: u16, topology: Topology, prepare: Prepare) -> Cell {
    let name = format!("{load}: {} {noun} instead of {usual}", usual * 10);
    Comparison::new(topology, Sides::Builds, &QUANTITIES).cell(name, move |bench, target| {
        let usual = if bench.quick { usual / 10 } else { usual };
        let mut smaller_target = Target::start(bench, target.side, topology, "-smaller")?;
        let mut smaller = prepare(&mut smaller_target, usual)?;
        let mut larger = prepare(target, usual * 10)?;
        Ok(Box::new(move |target| {
            let before = smaller(&mut smaller_target)?.values[0];
            let Sample { values, usage } = larger(target)?;
            Ok(Sample { values: vec![values[0], before, values[0] / before], usage })
        }))
    })
}

fn partitions(target: &mut Target, count: u16) -> Result<Workload> {
    let topic = target.create_topic(count.into(), &[])?;
    Ok(Box::new(move |target| {
        let (latencies, usage) = single_records(target, &topic)?;
        Ok(Sample::new([usage.microseconds_each(latencies.count())], usage))
    }))
}

/// Appends a record to a partition of `count` segments, and reads a batch from any of them.
fn segments(target: &mut Target, count: u16) -> Result<Workload> {
    let topic = target
        .create_topic(1, &[("segment.bytes", &(LOG_BYTES / u64::from(count)).to_string())])?;
    let shape = topic.shape(BATCH_BYTES.into());
    let records = target.fill(&topic.leaders, &shape, LOG_BYTES)?.records;
    let mut request = topic.shape(0).requests().remove(0);
    let mut connection = Connection::open(target.address())?;
    let mut fetcher = Fetcher::open(target.address(), topic.name, 0..1)?;
    fetcher.partition_bytes_max = BATCH_BYTES.into();
    let mut offset = 0;
    Ok(Box::new(move |target| {
        repeat(target, || {
            produce_once(&mut connection, &mut request)?;
            offset = (offset + OFFSET_STEP) % records;
            fetcher.seek(i64::try_from(offset)?);
            ensure!(fetcher.poll(0)?.records > 0, "no records at offset {offset}");
            Ok(())
        })
    }))
}

/// Sends one record on each of `count` connections in rotation.
fn connections(target: &mut Target, count: u16) -> Result<Workload> {
    let mut request = target.create_topic(1, &[])?.shape(0).requests().remove(0);
    Ok(Box::new(move |target| {
        // The connections of all sides together would exceed a usual limit of open files.
        let open = |number| {
            let mut connection = Connection::open(target.address())?;
            produce_once(&mut connection, &mut request)
                .with_context(|| format!("connection {number}"))?;
            Ok(connection)
        };
        let mut connections: Vec<Connection> = (0..count).map(open).collect::<Result<_>>()?;
        let mut next = 0;
        repeat(target, || {
            next = (next + 1) % connections.len();
            produce_once(&mut connections[next], &mut request)
        })
    }))
}

/// Repeats an operation for the time of a turn.
fn repeat(target: &Target, mut operation: impl FnMut() -> Result<()>) -> Result<Sample> {
    let (count, usage) = metered(&target.cluster, Generator::own(1), || {
        let (deadline, mut count) = (Instant::now() + target.turn_time, 0);
        while count == 0 || Instant::now() < deadline {
            operation()?;
            count += 1;
        }
        Ok(count)
    })?;
    Ok(Sample::new([usage.microseconds_each(count)], usage))
}
