//! Measures one codec at one level over all batches.

use std::time::Duration;

use protocol::records::{Batch, BatchBuilder, BatchOptions, Compression};
use serde::Serialize;

use crate::perf::{
    cpu::thread_time,
    pacer::StopFlag,
    report::{float, rounded},
};

/// The batches are processed repeatedly for at least this long. One pass over a small file would
/// finish before the CPU has warmed up.
const TRIAL_TIME_MIN: Duration = Duration::from_millis(500);

/// The compression ratio and speed of one codec and level.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Trial {
    codec: &'static str,
    /// `None` for a codec without levels.
    level: Option<i32>,
    /// The compressed size of the batches.
    bytes: u64,
    /// The uncompressed size divided by the compressed size.
    ratio: f64,
    compress_mb_per_second: f64,
    decompress_mb_per_second: f64,
}

impl Trial {
    /// Computes the results. The durations are totals over `rounds` passes.
    pub(super) fn new(
        (codec, level): (Compression, Option<i32>),
        (raw_bytes, bytes): (u64, u64),
        rounds: u64,
        (compressing, decompressing): (Duration, Duration),
    ) -> Self {
        let megabytes = float(raw_bytes) * float(rounds) / 1e6;
        // The CPU clock may be too coarse for a tiny batch, and report zero.
        let per_second = |time: Duration| megabytes / time.as_secs_f64().max(1e-9);
        Self {
            codec: codec.name(),
            level,
            bytes,
            ratio: rounded(float(raw_bytes) / float(bytes), 3),
            compress_mb_per_second: rounded(per_second(compressing), 1),
            decompress_mb_per_second: rounded(per_second(decompressing), 1),
        }
    }

    /// The table row: codec, level, bytes, ratio, and both speeds.
    pub(super) fn cells(&self) -> [String; 6] {
        [
            self.codec.to_owned(),
            self.level.map_or_else(|| "-".to_owned(), |level| level.to_string()),
            self.bytes.to_string(),
            format!("{:.2}", self.ratio),
            format!("{:.0}", self.compress_mb_per_second),
            format!("{:.0}", self.decompress_mb_per_second),
        ]
    }
}

/// Encodes and decodes all batches, in several passes if needed. `None` if it was stopped early.
pub(super) fn run(
    codec: Compression,
    level: Option<i32>,
    batches: &[BatchBuilder],
    stop_flag: &StopFlag,
) -> Option<Trial> {
    let options =
        BatchOptions { compression: codec, compression_level: level, ..BatchOptions::default() };
    let (mut compressing, mut decompressing) = (Duration::ZERO, Duration::ZERO);
    let (mut raw_bytes, mut bytes, mut rounds) = (0, 0, 0);
    while rounds == 0 || compressing + decompressing < TRIAL_TIME_MIN {
        (raw_bytes, bytes) = (0, 0);
        for batch in batches {
            if stop_flag.is_set() {
                return None;
            }
            let (builder, size) = (batch.clone(), batch.size_in_bytes());
            let start = thread_time();
            let encoded = builder.finish(&options);
            let encoded_at = thread_time();
            let decoded = Batch::decode(&encoded, size);
            decompressing += thread_time() - encoded_at;
            compressing += encoded_at - start;
            let decoded = decoded.expect("an encoded batch must decode");
            assert_eq!(
                decoded.header().record_count,
                batch.record_count(),
                "decoding must return all records"
            );
            raw_bytes += super::size(size);
            bytes += super::size(encoded.len());
        }
        rounds += 1;
    }
    Some(Trial::new((codec, level), (raw_bytes, bytes), rounds, (compressing, decompressing)))
}
