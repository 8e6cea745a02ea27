//! Benchmark reports: tables, and JSON with stable keys.
//!
//! MB and GB are 1,000,000 and 1,000,000,000 bytes, counting only keys and values.

use std::{io, time::Duration};

use serde::Serialize;

use super::latencies::Percentiles;
use crate::{
    Error,
    output::{Output, Table},
};

/// A report that can be printed as tables or as JSON.
pub(super) trait Report: Serialize {
    fn tables(&self) -> Vec<Table>;
}

pub(super) fn print<R: Report>(
    report: &R,
    output: &Output,
    out: &mut dyn io::Write,
) -> Result<(), Error> {
    output.print_text(out, report, |report| {
        let tables: Vec<_> = report.tables().iter().map(Table::to_string).collect();
        tables.join("\n")
    })
}

/// The volume, rate and client CPU cost of a run.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct Throughput {
    pub(super) records: u64,
    pub(super) bytes: u64,
    pub(super) seconds: f64,
    pub(super) records_per_second: f64,
    pub(super) mb_per_second: f64,
    /// The CPU time of this process only, without the brokers'.
    pub(super) client_cpu_seconds: f64,
    pub(super) client_cpu_us_per_record: Option<f64>,
    pub(super) client_cpu_seconds_per_gb: Option<f64>,
}

impl Throughput {
    pub(super) fn new(records: u64, bytes: u64, elapsed: Duration, cpu: Duration) -> Self {
        let seconds = elapsed.as_secs_f64();
        let per_second = |amount: f64| if seconds > 0.0 { amount / seconds } else { 0.0 };
        let cpu_seconds = cpu.as_secs_f64();
        let cost_per = |amount: f64, cost: f64| (amount > 0.0).then(|| rounded(cost / amount, 3));
        Self {
            records,
            bytes,
            seconds: rounded(seconds, 3),
            records_per_second: rounded(per_second(float(records)), 1),
            mb_per_second: rounded(per_second(float(bytes) / 1e6), 3),
            client_cpu_seconds: rounded(cpu_seconds, 3),
            client_cpu_us_per_record: cost_per(float(records), cpu_seconds * 1e6),
            client_cpu_seconds_per_gb: cost_per(float(bytes) / 1e9, cpu_seconds),
        }
    }

    /// The table cells: records, seconds, records per second, MB per second, and CPU microseconds
    /// per record. The cost per record stays meaningful for small records and low rates.
    fn cells(&self) -> [String; 5] {
        let cpu = self.client_cpu_us_per_record;
        [
            self.records.to_string(),
            format!("{:.3}", self.seconds),
            format!("{:.0}", self.records_per_second),
            format!("{:.3}", self.mb_per_second),
            cpu.map_or_else(|| "-".to_owned(), |micros| format!("{micros:.2}")),
        ]
    }
}

/// The report of `perf produce`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct ProduceReport {
    pub(super) topic: String,
    #[serde(flatten)]
    pub(super) throughput: Throughput,
    pub(super) failed: u64,
    /// The latency from a record's due time until the producer accepted it, which shows how far the
    /// generator lagged. `None` without `--rate`.
    pub(super) sent: Option<Percentiles>,
    /// The latency from the due time until the acknowledgement.
    pub(super) acknowledged: Option<Percentiles>,
    pub(super) interrupted: bool,
}

impl Report for ProduceReport {
    fn tables(&self) -> Vec<Table> {
        let mut table = Table::new([
            "TOPIC",
            "RECORDS",
            "FAILED",
            "SECONDS",
            "RECORDS/S",
            "MB/S",
            "CPU US/RECORD",
        ]);
        let [records, seconds, rate, mb, cpu] = self.throughput.cells();
        table.row([self.topic.clone(), records, self.failed.to_string(), seconds, rate, mb, cpu]);
        vec![table, latencies([("sent", self.sent), ("acknowledged", self.acknowledged)])]
    }
}

/// The report of `perf consume`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct ConsumeReport {
    pub(super) topic: String,
    pub(super) partitions: usize,
    #[serde(flatten)]
    pub(super) throughput: Throughput,
    /// The time until the first record, including the lookup of leaders and start offsets.
    pub(super) first_record_us: Option<u64>,
    pub(super) interrupted: bool,
}

impl Report for ConsumeReport {
    fn tables(&self) -> Vec<Table> {
        let mut table = Table::new([
            "TOPIC",
            "PARTITIONS",
            "RECORDS",
            "SECONDS",
            "RECORDS/S",
            "MB/S",
            "CPU US/RECORD",
            "FIRST MS",
        ]);
        let [records, seconds, rate, mb, cpu] = self.throughput.cells();
        let first = self.first_record_us.map_or_else(|| "-".to_owned(), millis);
        let partitions = self.partitions.to_string();
        table.row([self.topic.clone(), partitions, records, seconds, rate, mb, cpu, first]);
        vec![table]
    }
}

/// The report of `perf e2e`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct EndToEndReport {
    pub(super) topic: String,
    /// Counts only acknowledged records.
    #[serde(flatten)]
    pub(super) throughput: Throughput,
    pub(super) failed: u64,
    /// Records that were acknowledged but never received.
    pub(super) lost: u64,
    /// Receipts of records that had been received before.
    pub(super) duplicated: u64,
    pub(super) sent: Option<Percentiles>,
    pub(super) acknowledged: Option<Percentiles>,
    pub(super) received: Option<Percentiles>,
    pub(super) interrupted: bool,
}

impl Report for EndToEndReport {
    fn tables(&self) -> Vec<Table> {
        let mut table = Table::new([
            "TOPIC",
            "RECORDS",
            "FAILED",
            "LOST",
            "DUPLICATED",
            "SECONDS",
            "RECORDS/S",
            "MB/S",
            "CPU US/RECORD",
        ]);
        let [records, seconds, rate, mb, cpu] = self.throughput.cells();
        let [failed, lost, duplicated] =
            [self.failed, self.lost, self.duplicated].map(|count| count.to_string());
        let topic = self.topic.clone();
        table.row([topic, records, failed, lost, duplicated, seconds, rate, mb, cpu]);
        let stages =
            [("sent", self.sent), ("acknowledged", self.acknowledged), ("received", self.received)];
        vec![table, latencies(stages)]
    }
}

/// A table with a row of percentiles for each stage.
fn latencies<const N: usize>(stages: [(&str, Option<Percentiles>); N]) -> Table {
    let mut table = Table::new(["MS UNTIL", "P50", "P90", "P99", "P99.9", "MAX"]);
    for (stage, percentiles) in stages {
        if let Some(percentiles) = percentiles {
            let [p50, p90, p99, p999, max] = percentiles.cells();
            table.row([stage.to_owned(), p50, p90, p99, p999, max]);
        }
    }
    table
}

/// Formats microseconds as milliseconds.
fn millis(micros: u64) -> String {
    format!("{}.{:03}", micros / 1000, micros % 1000)
}

/// Converts a count for computing rates. Counts above 2^53 lose precision.
#[allow(clippy::cast_precision_loss)]
pub(crate) fn float(count: u64) -> f64 {
    count as f64
}

pub(super) fn rounded(number: f64, digits: i32) -> f64 {
    let scale = 10_f64.powi(digits);
    (number * scale).round() / scale
}

#[cfg(test)]
mod tests;
