//! Splits a sample into records, and groups the records into batches.

use std::num::NonZeroUsize;

use protocol::{Timestamp, records::BatchBuilder};

use crate::perf::payload::lines;

/// How the sample is split into records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Split {
    /// One record per line, without the line ending.
    Lines,
    /// Records of this many bytes. The last one may be shorter.
    FixedSize(NonZeroUsize),
}

impl Split {
    pub(super) fn records(self, sample: &[u8]) -> Box<dyn Iterator<Item = &[u8]> + '_> {
        match self {
            Self::Lines => Box::new(lines(sample)),
            Self::FixedSize(size) => Box::new(sample.chunks(size.get())),
        }
    }
}

/// Fills batches as a producer does: a record that does not fit starts the next batch, and an
/// oversized record gets a batch of its own.
pub(super) fn batches<'a>(
    values: impl Iterator<Item = &'a [u8]>,
    batch_bytes_max: usize,
) -> Vec<BatchBuilder> {
    let mut batches = Vec::new();
    let mut batch = BatchBuilder::new();
    for value in values {
        let record_bytes = BatchBuilder::size_in_bytes_max(None, Some(value), &[]);
        if !batch.is_empty() && batch.size_in_bytes() + record_bytes > batch_bytes_max {
            batches.push(std::mem::take(&mut batch));
        }
        batch.append(Timestamp(0), None, Some(value), &[]);
    }
    if !batch.is_empty() {
        batches.push(batch);
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(split: Split, sample: &str) -> Vec<String> {
        let text = |record: &[u8]| String::from_utf8(record.to_vec()).unwrap();
        split.records(sample.as_bytes()).map(text).collect()
    }

    #[test]
    fn splits_by_line_or_by_size() {
        assert_eq!(records(Split::Lines, "a\n\nbc\n"), ["a", "", "bc"]);
        let three = Split::FixedSize(NonZeroUsize::new(3).unwrap());
        assert_eq!(records(three, "abcdefg"), ["abc", "def", "g"]);
        assert!(records(Split::Lines, "").is_empty() && records(three, "").is_empty());
    }

    #[test]
    fn batches_keep_their_limit_unless_one_record_exceeds_it() {
        let values = [&[b'x'; 100][..]; 10].into_iter().chain([&[b'y'; 1000][..], b"z"]);
        let batches = batches(values, 400);
        let count = batches.iter().map(BatchBuilder::record_count).sum::<i32>();
        assert_eq!(count, 12);
        let too_large = |batch: &&BatchBuilder| batch.size_in_bytes() > 400;
        let too_large: Vec<_> = batches.iter().filter(too_large).collect();
        assert_eq!(too_large.len(), 1);
        assert_eq!(too_large[0].record_count(), 1);
        assert!(batches[0].record_count() > 1);
    }
}
