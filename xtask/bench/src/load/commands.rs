//! The `produce`, `paced` and `fetch` commands, which run a single load against any broker for
//! profiling.

use super::{DEPTH, Latencies, Volume, paced as run_paced, read_all, saturate, total_in_parallel};
use crate::command_line::CommandLine;
use crate::fetcher::Fetcher;
use crate::payload::Payload;
use crate::prepared::Shape;
use crate::schedule::Schedule;
use crate::topics::{TopicLayout, create_topic};
use crate::usage;
use anyhow::{Context, Result, bail};
use protocol::TopicName;
use protocol::records::Compression;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::{Duration, Instant};

pub(crate) fn produce(mut line: CommandLine) -> Result<()> {
    let address = bootstrap(&mut line)?;
    let shape = shape(&mut line)?;
    let layout = layout(&mut line, &shape)?;
    let connections = line.number("connections", 2)?;
    let depth = line.number("depth", DEPTH)?;
    let megabytes: u64 = line.number("megabytes", 2000)?;
    let cpu = Cpu::from_args(&mut line)?;
    line.finish()?;
    let requests = shape.requests();
    create_topic(address, &shape.topic, layout, &[])?;
    let before = cpu.used()?;
    let volume = saturate(address, &requests, connections, depth, megabytes * 1_000_000)?;
    report(&volume, cpu.used()?.zip(before));
    Ok(())
}

pub(crate) fn paced(mut line: CommandLine) -> Result<()> {
    let address = bootstrap(&mut line)?;
    let shape = shape(&mut line)?;
    let layout = layout(&mut line, &shape)?;
    let rate = line.number("rate", 1000)?;
    let seconds = line.number("seconds", 5)?;
    let cpu = Cpu::from_args(&mut line)?;
    line.finish()?;
    create_topic(address, &shape.topic, layout, &[])?;
    let schedule = Schedule::steady(rate, Duration::from_secs(seconds));
    let before = cpu.used()?;
    let latencies = run_paced(address, shape.requests(), &schedule, Instant::now())?;
    print_latencies(&latencies[0]);
    if let Some((after, before)) = cpu.used()?.zip(before) {
        let per_request = (after - before).as_secs_f64() * 1e6 / latencies[0].count() as f64;
        println!("{per_request:.1} us of broker CPU per request");
    }
    Ok(())
}

pub(crate) fn fetch(mut line: CommandLine) -> Result<()> {
    let address = bootstrap(&mut line)?;
    let topic: TopicName = line.optional("topic").unwrap_or_else(|| "load".to_owned()).into();
    let partitions = line.number("partitions", 6)?;
    let consumers: usize = line.number("consumers", 1)?;
    let cpu = Cpu::from_args(&mut line)?;
    line.finish()?;
    let before = cpu.used()?;
    let total = total_in_parallel(0..consumers, |_| {
        read_all(&mut Fetcher::open(address, topic.clone(), 0..partitions)?)
    })?;
    report(&total, cpu.used()?.zip(before));
    Ok(())
}

/// Reads the broker's CPU time, if `--pid` was given.
struct Cpu(Option<u32>);

impl Cpu {
    fn from_args(line: &mut CommandLine) -> Result<Self> {
        let pid = line.number("pid", 0)?;
        Ok(Self((pid > 0).then_some(pid)))
    }

    fn used(&self) -> Result<Option<Duration>> {
        self.0.map(usage::cpu).transpose()
    }
}

fn report(volume: &Volume, used: Option<(Duration, Duration)>) {
    println!(
        "{:.0} MB/s, {:.0} records/s, {} records in {:.2} s",
        volume.megabytes_per_second(),
        volume.records_per_second(),
        volume.records,
        volume.elapsed.as_secs_f64(),
    );
    if let Some((after, before)) = used {
        let used = after - before;
        println!(
            "{:.3} s of broker CPU per GB ({:.2} s)",
            volume.seconds_per_gigabyte(used),
            used.as_secs_f64(),
        );
    }
}

fn print_latencies(latencies: &Latencies) {
    let [p50, p99, p999, max] = [0.5, 0.99, 0.999, 1.0].map(|q| latencies.milliseconds(q));
    println!(
        "acknowledgement latency in ms: p50 {p50:.3}, p99 {p99:.3}, p99.9 {p999:.3}, max {max:.3}"
    );
}

fn bootstrap(line: &mut CommandLine) -> Result<SocketAddr> {
    let text = line.required("bootstrap")?;
    let mut addresses = text.to_socket_addrs().with_context(|| format!("--bootstrap {text}"))?;
    addresses.find(SocketAddr::is_ipv4).with_context(|| format!("{text} has no IPv4 address"))
}

fn shape(line: &mut CommandLine) -> Result<Shape> {
    let default = Shape::default();
    let compression = compression(&line.optional("compression").unwrap_or_default())?;
    Ok(Shape {
        topic: line.optional("topic").map_or(default.topic, TopicName::from),
        partitions: 0..line.number("partitions", default.partitions.end)?,
        payload: match compression {
            Compression::None => Payload::Noise,
            _ => Payload::Json,
        },
        record_bytes: line.number("record-bytes", default.record_bytes)?,
        batch_bytes: line.number("batch-bytes", default.batch_bytes)?,
        batches_per_request: line.number("batches-per-request", default.batches_per_request)?,
        compression,
        acks: line.number("acks", default.acks)?,
    })
}

/// The layout with which the topic is created if it does not exist.
fn layout(line: &mut CommandLine, shape: &Shape) -> Result<TopicLayout> {
    Ok(TopicLayout { partitions: shape.partitions.end, replicas: line.number("replicas", 1)? })
}

fn compression(name: &str) -> Result<Compression> {
    Ok(match name {
        "" | "none" => Compression::None,
        "gzip" => Compression::Gzip,
        "snappy" => Compression::Snappy,
        "lz4" => Compression::Lz4,
        "zstd" => Compression::Zstd,
        unknown => bail!("unknown codec {unknown:?}"),
    })
}
