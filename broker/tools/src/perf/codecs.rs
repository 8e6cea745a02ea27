//! `ottla perf codecs`: compares the compression codecs on the user's own data, without a broker.

mod sample;
mod trial;

use std::{
    num::NonZeroUsize,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use clap::Args;
use client::ProducerOptions;
use controller::blocking;
use protocol::records::{BatchBuilder, Compression};
use serde::Serialize;

use self::{
    sample::{Split, batches},
    trial::Trial,
};
use super::{
    files,
    pacer::StopFlag,
    report::{self, Report},
    watch::watch,
};
use crate::{
    Context, Error,
    output::{Output, Table},
};

const EXAMPLES: &str = "\
Examples:
  One record per line, with the producer's default batch size:
    ottla perf codecs events.json
  Records of 1000 bytes in large batches, as JSON:
    ottla perf codecs data.bin --record-size 1000 --batch-size 1000000 -o json";

/// The codecs and levels to try. A producer's default level is 6 for gzip and 3 for zstd, as in
/// Kafka (KIP-390).
const CODECS: [(Compression, &[Option<i32>]); 5] = [
    (Compression::None, &[None]),
    (Compression::Gzip, &[Some(1), Some(6), Some(9)]),
    (Compression::Snappy, &[None]),
    (Compression::Lz4, &[None]),
    (Compression::Zstd, &[Some(1), Some(3), Some(9), Some(19)]),
];

/// Compares the codecs' ratio and single-core speed on a file.
///
/// The file is split into records, and the records into batches. Each batch is encoded and decoded
/// with its checksum, as in a producer and a consumer. MB are 1,000,000 bytes of uncompressed
/// batches. No broker is needed.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Codecs {
    /// The data file. Each line is a record, unless --record-size is given.
    file: PathBuf,
    /// Split the file into records of this size.
    #[arg(long, short = 's', value_name = "BYTES")]
    record_size: Option<NonZeroUsize>,
    /// Maximum uncompressed size of a batch.
    #[arg(long, value_name = "BYTES", default_value_t = ProducerOptions::default().batch_bytes)]
    batch_size: usize,
    /// Read at most this many bytes from the start of the file.
    #[arg(long, value_name = "BYTES", default_value_t = 16 << 20)]
    sample: u64,
    #[command(flatten)]
    output: Output,
}

/// The results for all codecs.
#[derive(Clone, Debug, PartialEq, Serialize)]
struct Comparison {
    file: String,
    records: u64,
    batches: usize,
    /// The uncompressed size of the batches.
    bytes: u64,
    codecs: Vec<Trial>,
    interrupted: bool,
}

impl Codecs {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let file = self.file.display().to_string();
        let sample = files::read_start(&self.file, self.sample)?;
        let split = self.record_size.map_or(Split::Lines, Split::FixedSize);
        let batches = batches(split.records(&sample), self.batch_size);
        if batches.is_empty() {
            return Err(Error::Usage(format!("{file} is empty")));
        }

        let mut comparison = Comparison {
            file,
            records: batches
                .iter()
                .map(|batch| u64::from(batch.record_count().unsigned_abs()))
                .sum(),
            batches: batches.len(),
            bytes: batches.iter().map(|batch| size(batch.size_in_bytes())).sum(),
            codecs: Vec::new(),
            interrupted: false,
        };

        let stop_flag = StopFlag::default();
        let tried = Arc::new(AtomicUsize::new(0));
        let line = || format!("codec {} of {}", tried.load(Ordering::Relaxed) + 1, all().count());
        let trials = blocking::spawn({
            let (stop_flag, tried) = (stop_flag.clone(), tried.clone());
            move || try_all(&batches, &tried, &stop_flag)
        });
        let trials = watch(&mut context, &stop_flag, line, trials).await;
        comparison.interrupted = stop_flag.is_set();
        comparison.codecs =
            trials.map_or_else(Vec::new, |all| all.expect("the codec trials panicked"));
        report::print(&comparison, &self.output, &mut *context.output)?;
        stop_flag.result()
    }
}

fn all() -> impl Iterator<Item = (Compression, Option<i32>)> {
    CODECS.into_iter().flat_map(|(codec, levels)| levels.iter().map(move |level| (codec, *level)))
}

fn try_all(batches: &[BatchBuilder], tried: &AtomicUsize, stop_flag: &StopFlag) -> Vec<Trial> {
    let trial = |(codec, level)| {
        let trial = trial::run(codec, level, batches, stop_flag);
        tried.fetch_add(1, Ordering::Relaxed);
        trial
    };
    all().map_while(trial).collect()
}

impl Report for Comparison {
    fn tables(&self) -> Vec<Table> {
        let mut sample = Table::new(["FILE", "RECORDS", "BATCHES", "BYTES"]);
        let counts = [self.records, size(self.batches), self.bytes].map(|count| count.to_string());
        let [records, batches, bytes] = counts;
        sample.row([self.file.clone(), records, batches, bytes]);
        let headings = ["CODEC", "LEVEL", "BYTES", "RATIO", "COMPRESS MB/S", "DECOMPRESS MB/S"];
        let mut codecs = Table::new(headings);
        for trial in &self.codecs {
            codecs.row(trial.cells());
        }
        vec![sample, codecs]
    }
}

fn size(size: usize) -> u64 {
    u64::try_from(size).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
