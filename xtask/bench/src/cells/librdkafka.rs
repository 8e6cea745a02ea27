//! Produce throughput with librdkafka as the client, and a check that the built-in generator causes
//! a comparable load.

use super::produce::SATURATION;
use crate::bench::{Bench, Setup, Side, TOPIC};
use crate::cell::{Cell, CellResults};
use crate::load::{DEPTH, Volume, saturate};
use crate::measure::{Measure, median};
use crate::prepared::Shape;
use crate::server::Server;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::process::Command;
use std::time::Duration;

const PARTITIONS: i32 = 6;

/// The settings of librdkafka's own performance tool.
const SETTINGS: [&str; 3] = ["acks=1", "linger.ms=5", "queue.buffering.max.messages=1000000"];

pub(crate) fn cells() -> Vec<Cell> {
    vec![
        Cell::new("librdkafka 1 KB, 6 partitions", |bench| throughput(bench, 1000, &[])),
        Cell::new("librdkafka 1 KB, 6 partitions, 16 KB batches", |bench| {
            throughput(bench, 1000, &["batch.size=16384"])
        }),
        Cell::new("librdkafka 100 B, 6 partitions", |bench| throughput(bench, 100, &[])),
    ]
}

fn throughput(bench: &Bench, record_bytes: u64, settings: &[&str]) -> Result<CellResults> {
    let records = bench.gigabytes(1) / record_bytes;
    let mut findings = bench.alternate(&SATURATION, |side| {
        let server = bench.start(side, Setup::partitions(PARTITIONS))?;
        produce(bench, &server, records / 10, record_bytes, settings)?;
        bench.pretouch_memory(records * record_bytes)?;
        let before = server.cpu()?;
        let volume = produce(bench, &server, records, record_bytes, settings)?;
        let used = server.cpu()? - before;
        Ok([volume.seconds_per_gigabyte(used), volume.megabytes_per_second()])
    })?;
    let note = compare(bench, record_bytes, settings, &findings.measures[0])?;
    findings.notes.push(note);
    Ok(findings)
}

fn produce(
    bench: &Bench,
    server: &Server,
    records: u64,
    record_bytes: u64,
    settings: &[&str],
) -> Result<Volume> {
    let program = bench.rdkafka.as_ref().context("the librdkafka client program was not built")?;
    let output = Command::new(program)
        .args(["perf", &server.address.to_string(), TOPIC])
        .args([records.to_string(), record_bytes.to_string()])
        .args(SETTINGS.iter().chain(settings))
        .output()
        .context("running the librdkafka client program")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "librdkafka: {}", errors.trim_end());
    let result: Value =
        serde_json::from_slice(&output.stdout).context("parsing the librdkafka results")?;
    let seconds = result["seconds"].as_f64().context("no seconds in the librdkafka results")?;
    Ok(Volume { records, bytes: records * record_bytes, elapsed: Duration::from_secs_f64(seconds) })
}

/// Compares the stub's CPU cost under the built-in generator with its cost under librdkafka.
fn compare(
    bench: &Bench,
    record_bytes: u64,
    settings: &[&str],
    librdkafka: &Measure,
) -> Result<String> {
    let size = settings.iter().find_map(|setting| setting.strip_prefix("batch.size="));
    let mut shape = Shape {
        record_bytes: usize::try_from(record_bytes).expect("record size fits in usize"),
        ..Shape::default()
    };
    if let Some(size) = size {
        shape.batch_bytes = size.parse().context("parsing batch.size")?;
    }
    let server = bench.start(Side::Ceiling, Setup::partitions(PARTITIONS))?;
    let requests = shape.requests();
    let bytes = bench.gigabytes(1);
    saturate(server.address, &requests, 1, DEPTH, bytes / 10)?;
    bench.pretouch_memory(bytes)?;
    let before = server.cpu()?;
    let volume = saturate(server.address, &requests, 1, DEPTH, bytes)?;
    let generator_cost = volume.seconds_per_gigabyte(server.cpu()? - before);
    let librdkafka_cost = median(&librdkafka.ceiling).context("no measurement of the stub")?;
    Ok(format!(
        "Generator check, {record_bytes} B records in batches of up to {} B: the stub uses \
         {generator_cost:.2} s/GB with the built-in generator and {librdkafka_cost:.2} s/GB with librdkafka.",
        shape.batch_bytes
    ))
}
