//! Lost write: a sent value was never polled, though a later one was.
//!
//! For each key, the bound is the greatest first index of any value that an ok poll returned. Every
//! value whose last index is within the bound must have been read: it is lost if its send must have
//! committed and no ok poll returned it. First and last index differ only with inconsistent offsets
//! or duplicates, where this choice avoids false positives.

use std::fmt;

use crate::brief::Brief;
use crate::facts::{Facts, Partition};
use crate::op::{Key, Op, Value};

/// A value that a poll should have returned.
#[derive(Debug, Clone)]
pub struct LostWrite<'h> {
    pub key: Key,
    pub value: Value,
    /// The value's first index in the log.
    pub index: usize,
    pub writer: &'h Op,
    /// The greatest index that was read.
    pub max_read_index: usize,
    /// The operation that read that index.
    pub max_read: &'h Op,
}

pub(super) fn find<'h>(facts: &Facts<'h>) -> Vec<LostWrite<'h>> {
    facts.partitions().flat_map(|(key, partition)| find_in_key(facts, key, partition)).collect()
}

fn find_in_key<'h>(facts: &Facts<'h>, key: Key, partition: &Partition<'h>) -> Vec<LostWrite<'h>> {
    let order = partition.order();
    let first_index =
        |value| order.appearance(value).map(|appearance| (appearance.first_index, value));
    let Some((max_read_index, greatest)) = partition.values_read().filter_map(first_index).max()
    else {
        return Vec::new();
    };
    let Some(max_read) = partition.ok_reader_of(greatest) else { return Vec::new() };
    let mut lost: Vec<_> = order
        .by_value()
        .iter()
        .filter(|(value, appearance)| {
            appearance.last_index <= max_read_index && !partition.is_read(*value)
        })
        .filter_map(|(value, appearance)| {
            let writer = partition.writer_of(*value)?;
            let (value, index) = (*value, appearance.first_index);
            let lost = LostWrite { key, value, index, writer, max_read_index, max_read };
            facts.must_have_committed(writer).then_some((appearance.last_index, lost))
        })
        .collect();
    lost.sort_by_key(|(last_index, _)| *last_index);
    lost.into_iter().map(|(_, lost)| lost).collect()
}

impl fmt::Display for LostWrite<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, value, index, max_read_index, .. } = self;
        write!(f, "key {key}: value {value} at index {index} was never polled, ")?;
        write!(f, "but index {max_read_index} was")?;
        write!(f, "\n  {}\n  {}", Brief(self.writer), Brief(self.max_read))
    }
}
