//! Inconsistent offsets: an offset of a key holds two or more values.

use std::fmt;

use crate::brief::Brief;
use crate::facts::{Facts, Partition};
use crate::op::{Key, Offset, Op, Value};

/// An offset with conflicting values.
#[derive(Debug, Clone)]
pub struct InconsistentOffset<'h> {
    pub key: Key,
    pub offset: Offset,
    /// The dense index: the offset with gaps removed.
    pub index: usize,
    /// Two or more values, in ascending order.
    pub values: Vec<Witness<'h>>,
}

/// A value, and an operation that sent or polled it at the offset.
#[derive(Debug, Clone, Copy)]
pub struct Witness<'h> {
    pub value: Value,
    pub op: &'h Op,
}

pub(super) fn find<'h>(facts: &Facts<'h>) -> Vec<InconsistentOffset<'h>> {
    let mut found = Vec::new();
    for (key, partition) in facts.partitions() {
        for (index, entries) in partition.order().by_offset().enumerate() {
            if let [(offset, _), _, ..] = *entries {
                let witness =
                    |&(_, value): &(Offset, Value)| witness(partition, key, value, offset);
                let values = entries.iter().map(witness).collect();
                found.push(InconsistentOffset { key, offset, index, values });
            }
        }
    }
    found
}

fn witness<'h>(partition: &Partition<'h>, key: Key, value: Value, offset: Offset) -> Witness<'h> {
    let sent_value = |op: &&Op| op.sends().any(|send| send == (key, value, Some(offset)));
    let reader = || partition.reader_at(value, offset);
    let op = partition.writer_of(value).filter(sent_value).or_else(reader);
    Witness { value, op: op.expect("every value in the log was sent or polled") }
}

impl fmt::Display for InconsistentOffset<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (values, offset) = (self.values.len(), self.offset);
        write!(f, "key {}: {values} values at offset {offset}", self.key)?;
        for Witness { value, op } in &self.values {
            write!(f, "\n  {value}: {}", Brief(op))?;
        }
        Ok(())
    }
}
