//! The CPU cost of copying a backlog, into three replicas and into one. Both sides copy the same
//! records, in full fetches and full batches.

use super::destination::{Cpu, Destination, rounds, warm_up};
use super::source::Source;
use crate::bench::{Bench, Side, TOPIC};
use crate::cell::CellResults;
use crate::cluster::NODES;
use crate::comparison::target::Topic;
use crate::connection::Connection;
use crate::fetcher::Fetcher;
use crate::load::leaders::LeaderRequests;
use crate::load::{Volume, read_all, total_in_parallel};
use crate::measure::{Aim, Quantity};
use crate::payload::Payload;
use crate::prepared::Shape;
use anyhow::{Context, Result, ensure};
use protocol::records::Compression;
use std::time::Instant;

const PARTITIONS: u16 = 6;

/// The record bytes of one turn, before compression.
const TURN_BYTES: u64 = 200_000_000;
const TURN_BYTES_QUICK: u64 = 10_000_000;

/// The default of a producer's `batch.size`.
const BATCH_BYTES: usize = 16_384;

/// The load repeats one batch. It must exceed lz4's window of 64 KiB, or MirrorMaker's larger
/// batches would compress to almost nothing.
const LZ4_BATCH_BYTES: usize = 131_072;

const A_FIFTH: Aim = Aim::TimesBetterThan(Side::MirrorMaker, 5.0);

const THREE_REPLICAS: [Quantity; 4] = [
    Quantity::new("3 replicas: CPU", "s/GB").aim(A_FIFTH),
    Quantity::new("3 replicas: the brokers' part", "s/GB"),
    Quantity::new("3 replicas: the source's CPU", "s/GB"),
    Quantity::rate("3 replicas: throughput", "MB/s"),
];

const ONE_REPLICA: [Quantity; 4] = [
    Quantity::new("1 replica: CPU", "s/GB").aim(A_FIFTH),
    Quantity::new("1 replica: the brokers' part", "s/GB"),
    Quantity::new("1 replica: the source's CPU", "s/GB"),
    Quantity::rate("1 replica: throughput", "MB/s"),
];

pub(super) fn run(bench: &Bench, compression: Compression) -> Result<CellResults> {
    let (codec, payload, batch_bytes) = match compression {
        Compression::Lz4 => ("compression.type = lz4", Payload::Json, LZ4_BATCH_BYTES),
        _ => ("compression.type = none", Payload::Noise, BATCH_BYTES),
    };
    let turn_bytes = if bench.quick { TURN_BYTES_QUICK } else { TURN_BYTES };
    let source = Source::start(bench)?;
    let create =
        |replicas| source.create_topic(format!("{TOPIC}-{replicas}").into(), PARTITIONS.into());
    let (replicated, single) = (create(NODES)?, create(1)?);
    let topics = [(&replicated, NODES), (&single, 1)];
    let pair = Destination::pair(bench, &source, &topics, &[codec, "linger.ms = 50"])?;
    let [mirror, mirror_maker] = &pair;
    let fill = |topic: &Topic, bytes| {
        let batches_per_request = PARTITIONS.into();
        let shape = Shape { payload, compression, batches_per_request, ..topic.shape(batch_bytes) };
        LeaderRequests::new(&topic.leaders, &shape).saturate(&Connection::open, 1, bytes).map(drop)
    };

    let mut results = CellResults::default();
    warm_up(bench, &mut results, || {
        fill(&single, turn_bytes / 2)?;
        Ok(copy(&source, mirror_maker, &single)?.1)
    })?;
    copy(&source, mirror, &single)?;

    for ((topic, replicas), quantities) in topics.into_iter().zip([THREE_REPLICAS, ONE_REPLICA]) {
        let prepare = || {
            fill(topic, turn_bytes)?;
            // The kernel would otherwise write earlier rounds back during this one.
            let directory = std::fs::File::open(source.cluster.nodes()[0].directory())?;
            rustix::fs::syncfs(directory).context("syncing the data")
        };
        results.measures.extend(rounds(bench, &pair, &quantities, prepare, |destination| {
            bench.pretouch_memory(turn_bytes * u64::from(replicas.unsigned_abs()))?;
            let (volume, cpu) = copy(&source, destination, topic)?;
            ensure!(volume.bytes >= turn_bytes, "a part of the backlog was copied before its turn");
            let [total, brokers, source] = [cpu.total(), cpu.brokers, cpu.source]
                .map(|used| volume.seconds_per_gigabyte(used));
            Ok([total, brokers, source, volume.megabytes_per_second()])
        })?);
    }

    let records = u64::try_from(source.end_offsets(&replicated)?.values().sum::<i64>())?;
    let [mirrored, produced] =
        [read_back(mirror, &replicated, records)?, read_back(mirror_maker, &replicated, records)?];
    results.notes.push(format!(
        "With {codec}, {records} records take {mirrored:.0} MB in the mirror, and {produced:.0} MB \
         in MirrorMaker's copy."
    ));
    Ok(results)
}

/// Lets a side copy all records that it lacks. The volume counts them before compression.
fn copy(source: &Source, destination: &Destination, topic: &Topic) -> Result<(Volume, Cpu)> {
    let (had, wanted) = (destination.end_offsets(topic)?, source.end_offsets(topic)?);
    let records = u64::try_from(wanted.values().sum::<i64>() - had.values().sum::<i64>())?;
    let bytes = records * u64::try_from(topic.shape(0).record_bytes)?;
    let (elapsed, cpu) = destination.metered(source, || {
        let started_at = Instant::now();
        destination.running(topic, || {
            destination.wait_for(topic, &wanted)?;
            Ok(started_at.elapsed())
        })
    })?;
    Ok((Volume { records, bytes, elapsed }, cpu))
}

/// Checks that a consumer gets `records` from the copy, and returns their megabytes as stored.
fn read_back(destination: &Destination, topic: &Topic, records: u64) -> Result<f64> {
    let read = total_in_parallel(destination.leaders(topic)?, |(leader, partitions)| {
        read_all(&mut Fetcher::open(leader, topic.name.clone(), partitions)?)
    })?;
    let side = destination.side().name();
    ensure!(read.records == records, "{side} has {} of {records} records", read.records);
    Ok(read.bytes as f64 / 1e6)
}
