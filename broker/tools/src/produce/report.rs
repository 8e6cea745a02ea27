//! The delivery report of `ottla produce`.

use std::{
    collections::BTreeMap,
    io::{self, BufWriter, Write},
    pin::pin,
};

use client::Delivery;
use futures_util::FutureExt as _;
use protocol::{Offset, PartitionIndex, TopicName};
use serde::Serialize;

use crate::{
    Context, Error,
    output::{Format, Output, Table, ignore_broken_pipe, optional_cell},
};

/// The size of the output buffer.
const WRITE_BYTES: usize = 64 << 10;

/// Prints and counts deliveries.
pub(super) struct Report<'a> {
    out: BufWriter<&'a mut Box<dyn Write + Send>>,
    detail: Detail,
    is_terminal: bool,
    partitions: BTreeMap<PartitionIndex, Tally>,
}

/// The level of detail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Detail {
    Nothing,
    /// One line with the record count.
    Total,
    /// A table with the record count of each partition.
    Partitions,
    /// One JSON line for each record.
    Records,
}

/// The record count and offset range of one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Tally {
    count: u64,
    first: Option<Offset>,
    last: Option<Offset>,
}

/// One record's delivery, for JSON output.
#[derive(Serialize)]
struct DeliveryView<'a> {
    topic: &'a str,
    partition: i32,
    offset: Option<i64>,
    timestamp: i64,
}

impl<'a> Report<'a> {
    /// Silent by default, as is usual in a pipeline. On a terminal, a summary line is printed.
    pub(super) fn new(context: &'a mut Context, output: &Output, is_verbose: bool) -> Self {
        let detail = match (output.format, is_verbose, context.output_is_terminal) {
            (Format::Json, ..) => Detail::Records,
            (_, true, _) => Detail::Partitions,
            (_, _, true) => Detail::Total,
            _ => Detail::Nothing,
        };
        let is_terminal = context.output_is_terminal;
        let out = BufWriter::with_capacity(WRITE_BYTES, &mut context.output);
        Self { out, detail, is_terminal, partitions: BTreeMap::new() }
    }

    /// Whether nothing is printed to a terminal before the end, so that a progress bar can be
    /// shown.
    pub(super) fn allows_progress_bar(&self) -> bool {
        !(self.is_terminal && self.detail == Detail::Records)
    }

    /// Counts a delivered record, and prints it in JSON mode.
    pub(super) fn delivered(&mut self, delivery: &Delivery) -> Result<(), Error> {
        let Delivery { topic, partition, offset, timestamp } = delivery;
        let tally = self.partitions.entry(*partition).or_default();
        tally.count += 1;
        tally.first = tally.first.or(*offset);
        tally.last = offset.or(tally.last);
        if self.detail != Detail::Records {
            return Ok(());
        }
        let view = DeliveryView {
            topic: topic.as_str(),
            partition: partition.0,
            offset: offset.map(|offset| offset.0),
            timestamp: timestamp.0,
        };
        // Sending continues even if the output pipe is closed.
        ignore_broken_pipe(self.print_line(&view).map_err(Error::from))
    }

    /// Awaits a future. If it is not ready, the buffered output is flushed first.
    pub(super) async fn wait<T>(&mut self, future: impl Future<Output = T>) -> Result<T, Error> {
        let mut future = pin!(future);
        if let Some(done) = future.as_mut().now_or_never() {
            return Ok(done);
        }
        self.flush()?;
        Ok(future.await)
    }

    /// Whether no record has been delivered.
    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Prints the summary, and flushes the output.
    pub(super) fn finish(mut self, topic: &TopicName) -> Result<(), Error> {
        let total: u64 = self.partitions.values().map(|tally| tally.count).sum();
        let printed = match self.detail {
            Detail::Nothing | Detail::Records => Ok(()),
            Detail::Total => writeln!(self.out, "{total} records sent to {topic}"),
            Detail::Partitions => write!(self.out, "{}", table(&self.partitions)),
        };
        ignore_broken_pipe(printed.map_err(Error::from))?;
        self.flush()
    }

    fn print_line(&mut self, value: &impl Serialize) -> io::Result<()> {
        serde_json::to_writer(&mut self.out, value)?;
        self.out.write_all(b"\n")
    }

    fn flush(&mut self) -> Result<(), Error> {
        ignore_broken_pipe(self.out.flush().map_err(Error::from))
    }
}

fn table(partitions: &BTreeMap<PartitionIndex, Tally>) -> Table {
    let mut table = Table::new(["PARTITION", "RECORDS", "FIRST OFFSET", "LAST OFFSET"]);
    for (partition, Tally { count, first, last }) in partitions {
        table.row([
            partition.to_string(),
            count.to_string(),
            optional_cell(*first),
            optional_cell(*last),
        ]);
    }
    table
}
