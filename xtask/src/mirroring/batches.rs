//! Reads record batches from segment files, which have the same format in Kafka and in Ottla. The
//! comparison of a mirror with its source thus depends on no client.

use anyhow::{Context, Result, ensure};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// The positions of the fields in a batch's header.
const LENGTH: usize = 8;
const LEADER_EPOCH: usize = 12;
const ATTRIBUTES: usize = 21;
const LAST_OFFSET_DELTA: usize = 23;
const PRODUCER_ID: usize = 43;
const HEADER_BYTES: usize = 61;

const TRANSACTIONAL: u16 = 1 << 4;
const CONTROL: u16 = 1 << 5;

/// The batches of one partition, by their last offsets.
#[derive(Debug, Default)]
pub(super) struct Batches(BTreeMap<u64, Vec<u8>>);

impl Batches {
    /// The batches that any of these log directories has. Kafka's LocalTieredStorage is one too: it
    /// only adds the topic id to the name of a partition's directory.
    pub(super) fn read(log_dirs: &[PathBuf], partition: &str) -> Result<Self> {
        let mut batches = Self::default();
        let is_own = |name: &str| name == partition || name.starts_with(&format!("{partition}-"));
        for log_dir in log_dirs {
            for directory in entries(log_dir, is_own)? {
                for file in entries(&directory, |name| name.ends_with(".log"))? {
                    batches
                        .add(&std::fs::read(&file).with_context(|| format!("reading {file:?}"))?);
                }
            }
        }
        Ok(batches)
    }

    /// A kill can leave an incomplete batch at the end of a segment.
    fn add(&mut self, mut segment: &[u8]) {
        while segment.len() >= HEADER_BYTES {
            let size = LEADER_EPOCH + u32::from_be_bytes(field(segment, LENGTH)) as usize;
            let Some(batch) = segment.split_off(..size).filter(|it| it.len() >= HEADER_BYTES)
            else {
                return;
            };
            let delta = u32::from_be_bytes(field(batch, LAST_OFFSET_DELTA));
            self.0.insert(u64::from_be_bytes(field(batch, 0)) + u64::from(delta), batch.to_vec());
        }
    }

    pub(super) fn end(&self) -> u64 {
        self.0.last_key_value().map_or(0, |(last, _)| last + 1)
    }

    /// Fails unless `copy` has the same bytes for these offsets. Returns the number of batches.
    pub(super) fn compare(&self, copy: &Self, offsets: Range<u64>) -> Result<usize> {
        let [expected, found] = [self, copy].map(|it| Vec::from_iter(it.0.range(offsets.clone())));
        let end = expected.last().map_or(offsets.start, |(last, _)| **last + 1);
        ensure!(end == offsets.end, "the source's batches end at {end}, not at {}", offsets.end);
        for (index, batch @ (last, _)) in expected.iter().enumerate() {
            ensure!(
                found.get(index) == Some(batch),
                "the batch that ends at offset {last} differs"
            );
        }
        Ok(expected.len())
    }

    /// The number of transactions without a marker below `end`.
    pub(super) fn open_transactions(&self, end: u64) -> usize {
        let mut open = BTreeSet::<[u8; 8]>::new();
        for batch in self.0.range(..end).map(|(_, batch)| batch) {
            let attributes = u16::from_be_bytes(field(batch, ATTRIBUTES));
            if attributes & CONTROL != 0 {
                open.remove(&field(batch, PRODUCER_ID));
            } else if attributes & TRANSACTIONAL != 0 {
                open.insert(field(batch, PRODUCER_ID));
            }
        }
        open.len()
    }
}

fn field<const N: usize>(batch: &[u8], position: usize) -> [u8; N] {
    std::array::from_fn(|index| batch[position + index])
}

fn entries(directory: &Path, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in directory.read_dir().with_context(|| format!("listing {directory:?}"))? {
        let entry = entry?;
        paths.extend(is_wanted(&entry.file_name().to_string_lossy()).then(|| entry.path()));
    }
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Batches of two records each, with these attributes, and then half a batch.
    fn log(attributes: &[u16]) -> Batches {
        let mut segment = Vec::new();
        for (index, attributes) in (0u64..).zip(attributes.iter().chain([&0])) {
            let mut batch = [0; HEADER_BYTES + 2];
            batch[..LENGTH].copy_from_slice(&(2 * index).to_be_bytes());
            batch[LEADER_EPOCH - 1] = u8::try_from(batch.len() - LEADER_EPOCH).unwrap();
            batch[ATTRIBUTES..LAST_OFFSET_DELTA].copy_from_slice(&attributes.to_be_bytes());
            batch[LAST_OFFSET_DELTA + 3] = 1;
            segment.extend(batch);
        }
        let mut batches = Batches::default();
        batches.add(&segment[..segment.len() - 1]);
        batches
    }

    #[test]
    fn changed_and_missing_batches_are_found_within_the_range() {
        let source = log(&[0, 0, 0]);
        assert_eq!(source.compare(&log(&[1, 0, 0, 1]), 3..6).unwrap(), 2);
        assert!(source.compare(&log(&[1, 0, 0]), 1..6).is_err());
        assert!(source.compare(&log(&[0, 0]), 0..6).is_err());
        assert!(source.compare(&log(&[0, 0, 0, 0]), 0..8).is_err());
    }

    #[test]
    fn transaction_is_open_until_its_marker() {
        let log = log(&[0, TRANSACTIONAL, TRANSACTIONAL | CONTROL]);
        assert_eq!([2, 4, 6].map(|end| log.open_transactions(end)), [0, 1, 0]);
    }
}
